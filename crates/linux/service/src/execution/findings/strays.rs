//! Applies what the kernel knows about the files that machines write outside their disks.

use crate::evidence::Fact;
use crate::evidence::strays::doubt_failure;
use crate::execution::state::findings::Findings;
use checkers::Verdict;
use kernel::{StrayDoubts, control};

/// Records the files that faults could not reach, and withdraws a violation that a damaged note may
/// have caused. `engine::notes` finds out whether it has.
pub(in crate::execution) fn check_strays(findings: &mut Findings, verdict: &mut Verdict) {
    let StrayDoubts { unreached, damaged_notes } = control::stray_doubts();
    for path in &unreached {
        findings.add(Fact::UnreachedFile(path.display().to_string()));
    }
    if let Some((note, anomaly)) = damaged_notes.first().zip(verdict.anomaly()) {
        *verdict = doubt_failure(note, &anomaly.signature());
        for note in &damaged_notes {
            findings.add(Fact::DamagedNote(note.display().to_string()));
        }
    }
}
