//! Judges the files outside a machine's disk that its power losses could not treat properly.
//!
//! The kernel lets faults reach the files that only one machine writes, except its notes in `/tmp`.
//! A test exempts further paths by listing them in `allow_unchecked`.

use checkers::Verdict;
use std::path::Path;

/// Describes a file that a machine has relied on, and whose unsynced changes a fault could not
/// take. For example, two replicas append to one log in `/tmp`, and read it when they start.
pub(super) fn describe_unreached(path: &str) -> String {
    format!(
        "a machine used {path:?} after a fault that could have damaged it, but faults do not reach \
         that shared file. Keep the data on the machine's own disk, or sync it"
    )
}

/// Returns the verdict of a case that has failed after a machine has read a file in `/tmp` which
/// another's power loss has damaged. The file may be data, or the test's own record of events.
pub(crate) fn doubt_failure(note: &Path, signature: &str) -> Verdict {
    Verdict::Unknown(format!(
        "the case fails with {signature}, but a power loss has damaged {note:?}, which others \
         read too. If that is data, keep it on its machine's own disk. If it is a note, sync it, \
         or set `allow_unchecked = [{note:?}]`"
    ))
}
