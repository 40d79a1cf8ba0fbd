//! What a failure needs. A case that fails without it has another bug, whatever its signature says.

use crate::case::erased::AnyCase;
use world::FaultKind::{
    BitRot, Crash, CrashLoop, Duplicate, DuplicateRequest, FailedSync, FullDisk, PowerLoss, Reboot,
    Restart, Retry, TornWrite, WallDrift, WallJump, WallOffset,
};
use world::Faults;

/// Faults that end a process, which then starts again.
pub(super) const ENDS: Faults = Faults::of(&[
    Crash, Restart, CrashLoop, PowerLoss, TornWrite, BitRot, FailedSync, FullDisk, Reboot,
]);

/// Faults that do more than change when messages arrive: a node starts again, something comes
/// twice, a wall clock is wrong.
const CAUSES: [Faults; 3] = [
    ENDS,
    Faults::of(&[Duplicate, Retry, DuplicateRequest]),
    Faults::of(&[WallOffset, WallDrift, WallJump]),
];

/// The causes that a case has.
pub(super) fn causes(case: &AnyCase) -> Vec<Faults> {
    CAUSES.into_iter().filter(|cause| !case.drawn().only(*cause).is_empty()).collect()
}

/// The case without the placed faults of a cause.
pub(super) fn without(case: &AnyCase, cause: Faults) -> AnyCase {
    let mut case = case.clone();
    case.faults.retain(|fault| !cause.has(fault.kind.kind()));
    case
}
