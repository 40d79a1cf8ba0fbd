//! The interface to the engines that run a protocol outside this process: `madsim` and `real`. The
//! default engine, `heap`, needs none.

use super::erased::AnyCase;
use super::protocol::Erased;
use crate::run::outcome::{Outcome, Record};
use crate::run::shape::Shape;
use std::fmt::Debug;
use std::num::NonZero;
use world::{FaultKind, Faults};

/// The name of the engine that runs nodes as processes. A build may not include it.
pub const REAL: &str = "real";

/// The kinds of faults that the `real` engine supports.
pub const REAL_KINDS: Faults = Faults::of(&[
    FaultKind::Delay,
    FaultKind::Loss,
    FaultKind::Duplicate,
    FaultKind::Corrupt,
    FaultKind::Cut,
    FaultKind::SlowLink,
    FaultKind::Crash,
    FaultKind::Restart,
    FaultKind::CrashLoop,
    FaultKind::Pause,
    FaultKind::Retire,
    FaultKind::Retry,
    FaultKind::DuplicateRequest,
    FaultKind::ClientCrash,
]);

/// An alternative to the heap engine.
pub trait Engine: Debug + Send + Sync {
    /// Returns the name used in commands and saved cases, such as `madsim`.
    fn name(&self) -> &'static str;

    /// Returns the kinds of faults that the engine supports.
    fn kinds(&self) -> Faults;

    /// Returns whether a case always runs the same way. Only then is it shrunk.
    fn is_deterministic(&self) -> bool;

    /// Returns whether a fault can be tied to a node's effect or to a message. If not, each fault
    /// fires at a fixed time.
    fn sees_effects(&self) -> bool {
        true
    }

    /// Adapts a scenario's shape to this engine. For example, an engine whose faults often have no
    /// effect can ask for more of them.
    fn shape(&self, shape: Shape) -> Shape {
        shape
    }

    /// Returns how many cases to run in parallel, or `None` for one per core.
    fn jobs(&self) -> Option<NonZero<usize>> {
        None
    }

    /// Returns counts of the faults that had an effect since the engine started, by label.
    fn totals(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }

    /// Runs and checks a case. The record may be empty unless `recording` is set. Any error in the
    /// run is reported as a verdict.
    fn judge(&self, scenario: &dyn Erased, case: &AnyCase, recording: bool) -> (Outcome, Record);
}
