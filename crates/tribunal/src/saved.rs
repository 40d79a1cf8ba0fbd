//! Replays saved cases in tests, and notices those that no test runs.

use explorer::any::On;
use explorer::printable;
use explorer::unclaimed::{self, Sources};
use explorer::{AnyScenario, Scenario, Status, repro};
use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, PoisonError};

/// Returns the directory of the package under test.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
pub(crate) fn package() -> PathBuf {
    std::env::var("CARGO_MANIFEST_DIR").map(PathBuf::from).unwrap_or_default()
}

/// Returns the directory of the package's repros.
pub(crate) fn repro_dir() -> PathBuf {
    package().join("tests/repros")
}

/// Formats a path relative to the package, which is where tests run.
pub(crate) fn shown(path: &Path) -> String {
    path.strip_prefix(package()).unwrap_or(path).display().to_string()
}

/// Returns a scenario's saved cases, without those of its planted bugs.
pub(crate) fn saved(scenario: &dyn AnyScenario, root: &Path) -> Vec<PathBuf> {
    let folder = repro::folder(root, &scenario.name(), None);
    let mut paths = repro::below(&folder);
    paths.retain(|path| path.parent() == Some(&folder));
    paths
}

/// Replays a saved case, and checks the result against its status.
pub(crate) fn check_saved(
    scenario: &dyn AnyScenario,
    engine: On<'_>,
    path: &Path,
) -> Result<(), String> {
    let replay = repro::read(path)
        .and_then(|text| scenario.replay_on(engine, path, &text))
        .map_err(|error| error.to_string())?;
    let path = shown(path);
    replay.stands(path.as_ref()).map_err(|why| format!("{why}\n{}", replay.story.join("\n")))
}

/// Warns, once per process, about each saved case whose scenario the package no longer names.
/// Returns those that were fixed, and fail with `scenario`: it was probably renamed.
pub(crate) fn check_unclaimed(
    scenario: &dyn AnyScenario,
    engine: On<'_>,
    root: &Path,
) -> Vec<String> {
    static SOURCES: LazyLock<Sources> = LazyLock::new(|| Sources::of(&package()));
    static WARNED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    let own = scenario.name();
    let mut regressions = Vec::new();
    for (path, name) in unclaimed::saved_cases(root, |name| name == own || SOURCES.name(name)) {
        if path.parent() == Some(&repro::folder(root, &own, None)) {
            continue;
        }
        let warning = unclaimed::describe(shown(&path).as_ref(), &name);
        let replay = repro::read(&path).and_then(|text| scenario.replay_once(engine, &path, &text));
        match replay {
            Ok(replay)
                if replay.status == Status::Fixed && replay.outcome.verdict.is_violated() =>
            {
                let verdict = &replay.outcome.verdict;
                regressions.push(format!("{warning}\nas {own:?}, it fails again: {verdict}"));
            }
            _ if WARNED.lock().unwrap_or_else(PoisonError::into_inner).insert(path) => {
                // The test harness would hide `eprintln!` in a test that passes.
                let _shown = writeln!(std::io::stderr(), "warning: {}", printable(&warning));
            }
            _ => {}
        }
    }
    regressions
}

/// Replays a saved case, and asserts that the result matches its status.
///
/// # Panics
/// If the file cannot be read, an `open` case no longer fails with its signature, or a `fixed` case
/// fails. Also if a fault of a `fixed` case no longer finds its event, because passing then proves
/// nothing.
#[track_caller]
pub fn replay<S: Scenario>(scenario: &S, path: impl AsRef<Path>) {
    if let Err(why) = check_saved(scenario, None, path.as_ref()) {
        panic!("{}", printable(&why));
    }
}

/// Replays every saved case of a scenario in the package's `tests/repros`, and returns their
/// number.
///
/// # Panics
/// See [`replay`].
#[track_caller]
pub fn replay_all<S: Scenario>(scenario: &S) -> usize {
    let paths = saved(scenario, &repro_dir());
    for path in &paths {
        replay(scenario, path);
    }
    let regressions = check_unclaimed(scenario, None, &repro_dir());
    assert!(regressions.is_empty(), "{}", printable(&regressions.join("\n\n")));
    paths.len()
}

/// Replays every saved case in the package's `tests/repros`, each with the scenario that it names,
/// and returns their number. Pass the list that your `main` passes to `tribunal::main`.
///
/// Cases of services and stores are left to their own tests, and those of planted bugs are skipped.
///
/// # Panics
/// See [`replay`]. Also if a case names none of the scenarios, as after a rename.
#[track_caller]
pub fn replay_saved(scenarios: &[Box<dyn AnyScenario>]) -> usize {
    let root = repro_dir();
    let mut paths = repro::below(&root);
    paths.retain(|path| !path.starts_with(root.join("mutants")));
    let check = |path: &PathBuf| {
        let header = repro::read(path).and_then(|text| repro::header(path, &text));
        let header = header.map_err(|error| error.to_string())?;
        let name = &header.case.scenario;
        match scenarios.iter().find(|scenario| scenario.name() == *name) {
            Some(scenario) => check_saved(&**scenario, None, path).map(|()| 1),
            None if matches!(header.engine.as_deref(), Some("service" | "store")) => Ok(0),
            None => Err(unclaimed::describe(shown(path).as_ref(), name)),
        }
    };
    let results: Vec<Result<usize, String>> = paths.iter().map(check).collect();
    let problems: Vec<&str> =
        results.iter().filter_map(|one| one.as_ref().err()).map(|why| &**why).collect();
    assert!(problems.is_empty(), "{}", printable(&problems.join("\n\n")));
    results.into_iter().flatten().sum()
}
