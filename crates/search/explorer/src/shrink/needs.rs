//! The classes of faults that a failure depends on. If a candidate case still fails without one of
//! those classes, it shows a different bug, even if its signature is the same.

use crate::case::erased::AnyCase;
use world::FaultKind::{
    BitRot, Crash, CrashLoop, Duplicate, DuplicateRequest, FailedSync, FullDisk, PowerLoss, Reboot,
    Restart, Retry, TornWrite,
};
use world::Faults;
use world::parts::WALL;

/// The faults that restart a process.
pub(super) const RESTARTS: Faults = Faults::of(&[
    Crash, Restart, CrashLoop, PowerLoss, TornWrite, BitRot, FailedSync, FullDisk, Reboot,
]);

/// The classes of faults that change more than message timing: restarts, duplicates and wall clock
/// errors.
const CAUSES: [Faults; 3] = [RESTARTS, Faults::of(&[Duplicate, Retry, DuplicateRequest]), WALL];

/// Returns the fault classes, out of `CAUSES`, that a case contains.
pub(super) fn causes(case: &AnyCase) -> Vec<Faults> {
    CAUSES.into_iter().filter(|cause| !case.drawn().only(*cause).is_empty()).collect()
}

/// Returns the case without the placed faults of one class.
pub(super) fn without(case: &AnyCase, cause: Faults) -> AnyCase {
    let mut case = case.clone();
    case.faults.retain(|fault| !cause.has(fault.kind.kind()));
    case
}
