//! Engines. The heap engine runs cases in this process. Any other engine takes a case as text and
//! returns its outcome.
//!
//! [`Engine::judge_scenario`] takes an [`AnyScenario`], whose methods take engines in turn. The
//! public API forces this import from a higher layer.

use super::outcome::{Outcome, Record};
use super::shape::Shape;
use crate::any::AnyScenario;
use std::fmt::Debug;
use std::num::NonZero;
use world::{FaultKind, Faults};

/// The name of the engine that runs nodes as processes, which need not be in a build.
pub const REAL: &str = "real";

/// The kinds of faults that it has.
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

/// An engine other than `heap`. Its inputs and outputs are plain data, because it may run in
/// another process.
pub trait Engine: Debug + Send + Sync {
    /// Its name in commands and repros: `madsim`, `real`.
    fn name(&self) -> &'static str;

    /// The kinds of faults that it has.
    fn kinds(&self) -> Faults;

    /// Whether one case always runs the same there.
    fn is_deterministic(&self) -> bool;

    /// Whether faults can be placed at effects and messages. If not, they are placed at times.
    fn sees_effects(&self) -> bool {
        true
    }

    /// Adapts a scenario's shape to this engine, for example with more faults if they hit less
    /// often.
    fn shape(&self, shape: Shape) -> Shape {
        shape
    }

    /// How many cases to run at once, if not one per core.
    fn jobs(&self) -> Option<NonZero<usize>> {
        None
    }

    /// How many faults of each sort had an effect since the engine started.
    fn totals(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }

    /// Runs and checks a case, given as TOML, of the named scenario. The record may be empty unless
    /// `recording` is set. Any error in the run is reported as a verdict.
    fn judge(&self, scenario: &str, case: &str, recording: bool) -> (Outcome, Record);

    /// As [`Engine::judge`], for an engine that needs the scenario itself and not its name.
    fn judge_scenario(
        &self,
        scenario: &dyn AnyScenario,
        case: &str,
        recording: bool,
    ) -> (Outcome, Record) {
        self.judge(&scenario.name(), case, recording)
    }
}
