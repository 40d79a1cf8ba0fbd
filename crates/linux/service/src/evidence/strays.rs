//! The warning about writes outside the disks.

use super::Fact;
use crate::options::ClientKind;

/// The maximum number of paths in a warning.
const MAX_PATHS: usize = 5;

/// Returns a warning that lists the paths that nodes changed outside their disks, if there are any.
/// A system's machines are meant to leave notes in `/tmp`, so that counts only `with_notes`.
pub(crate) fn stray_warning<'a>(
    facts: impl IntoIterator<Item = &'a Fact>,
    client_kind: ClientKind,
    with_notes: bool,
) -> Option<String> {
    let is_system = client_kind.is_system();
    let mut paths = facts.into_iter().filter_map(|fact| match fact {
        Fact::StrayWrite(path) if with_notes || !is_system || !path.starts_with("/tmp/") => {
            Some(format!("{path:?}"))
        }
        _ => None,
    });
    let shown: Vec<String> = paths.by_ref().take(MAX_PATHS).collect();
    let more = if paths.next().is_some() { ", …" } else { "" };
    let disk = if is_system { "their own disk, `$HOME`" } else { "`machine.folder()`" };
    (!shown.is_empty()).then(|| {
        format!(
            "outside {disk}, where no fault strikes and all machines share the files: {}{more}",
            shown.join(", ")
        )
    })
}
