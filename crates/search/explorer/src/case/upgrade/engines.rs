//! Recovers from the engine's name in a saved case what no release has stored in it: which
//! simulation is today's for that case, and what defines its subject.

/// The number of today's simulation of Linux, on which services, systems and stores run.
///
/// Raise it with each change that can alter how a saved case runs. The old behavior is not kept:
/// an open case with a lower number that no longer fails has *drifted*, and can be refitted.
pub const SIMULATION: u32 = 11;

pub(super) const SERVICE: &str = "service";
const STORE: &str = "store";

/// What defines the subject of a saved case, and so can run it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DefinedBy {
    /// A protocol's scenario.
    Scenario,
    /// A `#[tribunal::test]`, or a tested command.
    Test,
    /// A `tribunal.toml`, whose name the case has in place of a test's path.
    File,
}

/// Returns what defines the subject of a case with this engine and this scenario.
pub(crate) fn defined_by(engine: Option<&str>, scenario: &str) -> DefinedBy {
    match engine {
        Some(SERVICE) if !scenario.contains("::") => DefinedBy::File,
        Some(SERVICE | STORE) => DefinedBy::Test,
        _ => DefinedBy::Scenario,
    }
}

/// Returns [`SIMULATION`], if an engine runs its cases on the simulated Linux.
pub(crate) fn simulation(engine: Option<&str>) -> Option<u32> {
    matches!(engine, Some(SERVICE | STORE)).then_some(SIMULATION)
}

/// Removes `--engine service` from the flags that find a failure again. Older files have it, but
/// the name of a test implies it.
pub(crate) fn seed_flags(flags: &[String]) -> &[String] {
    flags.trim_suffix(&["--engine", SERVICE].map(String::from))
}
