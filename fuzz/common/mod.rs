//! Chooses the scenarios and the options of the targets in `fuzz_targets`, from the environment:
//!
//! - `FUZZ_CANARY`, if it is set, gives the target a bug that it must find.
//! - `FUZZ_REPROS` names another directory for the failing cases.

pub mod families;

use explorer::AnyScenario;
use families::{Family, correct_protocols};
use std::env;
use std::path::{Path, PathBuf};
use tribunal::FuzzOptions;

/// The scenarios of a target, as `tribunal::fuzz_with` takes them.
pub type Scenarios = Vec<&'static dyn AnyScenario>;

/// Returns whether the target should search for its canary.
pub fn wants_canary() -> bool {
    env::var_os("FUZZ_CANARY").is_some_and(|value| !value.is_empty())
}

/// Returns the correct protocols that must survive a family's faults, or its canary on request.
pub fn scenarios(family: &Family) -> Scenarios {
    if wants_canary() {
        return leak(vec![(family.canary)()]);
    }

    let mut scenarios = correct_protocols(family.faults);
    // The printed command that replays a canary's case does not set `FUZZ_CANARY`.
    if is_replay() {
        scenarios.push((family.canary)());
    }
    leak(scenarios)
}

/// Keeps scenarios until the process ends.
pub fn leak(scenarios: Vec<Box<dyn AnyScenario>>) -> Scenarios {
    scenarios.leak().iter().map(|scenario| &**scenario).collect()
}

/// Returns the default options, with the directory for failing cases.
pub fn options() -> FuzzOptions {
    let mut options = FuzzOptions::default();
    options.repros = env::var_os("FUZZ_REPROS").map(PathBuf::from);

    // A canary's failure is expected, so it does not belong in `tests/repros`.
    if wants_canary() && options.repros.is_none() {
        options.repros = Some("target/tribunal/repros".into());
    }
    options
}

/// Returns whether the command line names a saved case.
fn is_replay() -> bool {
    env::args_os().any(|argument| Path::new(&argument).extension() == Some("toml".as_ref()))
}
