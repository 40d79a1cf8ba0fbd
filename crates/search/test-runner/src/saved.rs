//! Replays saved cases in tests, and notices those that no test runs.
//!
//! An *open* case must still fail, and a *fixed* one must pass. A *neighbor* is a slightly changed
//! copy of a case, which is tried if the case passes on changed code. A case is *unclaimed* if no
//! test runs it, usually because its test was renamed.

use crate::caller::Caller;
use explorer::Exceptions as _;
use explorer::printable;
use explorer::subject::{Cases, Checked, Error, MAX_NEIGHBORS, OnEngine, SavedCase};
use explorer::unclaimed::{self, Sources};
use explorer::{Anomaly, AnyScenario, Budget, CaseOptions, Replay, Scenario, Status, field, repro};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{LazyLock, Mutex, PoisonError};

/// Returns the directory of the package under test.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
pub(crate) fn package() -> PathBuf {
    std::env::var("CARGO_MANIFEST_DIR").map_or_default(PathBuf::from)
}

/// Returns the directory of the package's saved cases.
pub(crate) fn repro_dir() -> PathBuf {
    package().join("tests/repros")
}

/// Formats a path relative to the package, which is where tests run.
pub(crate) fn shown(path: &Path) -> String {
    path.trim_prefix(package()).display().to_string()
}

/// Returns a scenario's saved cases, without those of its mutants.
pub(crate) fn saved(name: &str, root: &Path) -> Vec<PathBuf> {
    let folder = repro::folder(root, name, None);
    let mut paths = repro::below(&folder);
    paths.retain(|path| path.parent() == Some(&folder));
    paths
}

/// A saved case that has been replayed.
pub(crate) struct Replayed {
    pub(crate) path: PathBuf,
    /// The path as the user should see it.
    pub(crate) shown: String,
    /// The command that starts Tribunal's CLI, such as `tribunal`, for hints in messages.
    program: String,
    /// The replay, or why the file cannot be read.
    pub(crate) replay: Result<Replay, Error>,
    /// The number of neighbors that were tried.
    pub(crate) tried: usize,
    /// The neighbor that fails although the case passes, as the text of an open saved case.
    pub(crate) neighbor: Option<String>,
    /// The reason why a fixed case no longer tests what it did, if it has drifted but passes.
    #[cfg_attr(not(feature = "processes"), expect(dead_code, reason = "no protocol has anchors"))]
    pub(crate) drift: Option<String>,
}

impl Replayed {
    /// Replays a case, and tries at most `neighbors` similar ones if it passes on changed code.
    pub(crate) fn new(cases: &dyn Cases, path: &Path, caller: &Caller, neighbors: usize) -> Self {
        let case = SavedCase::read(path).map_err(Error::from);
        let checked = case.and_then(|case| cases.check(&case, false, neighbors.min(MAX_NEIGHBORS)));
        let (mut replay, tried, neighbor, drift) = match checked {
            Ok(Checked { replay, tried, neighbor, drift, .. }) => {
                (Ok(replay), tried, neighbor, drift)
            }
            Err(error) => (Err(error), 0, None, None),
        };

        // The events are needed only to write a failure's report files, so free them otherwise.
        if let Ok(replay) = &mut replay
            && !replay.outcome.verdict.is_violated()
        {
            replay.events = Vec::new();
        }
        let shown = caller.shown(path);
        let program = caller.program();
        Self { path: path.to_owned(), shown, program, replay, tried, neighbor, drift }
    }

    /// Saves the neighbor that fails in place of a fixed case, and adds its path to the trace.
    pub(crate) fn save_neighbor(&mut self, folder: &Path, show: impl Fn(&Path) -> String) {
        if let (Some(text), Ok(replay)) = (&self.neighbor, &mut self.replay)
            && replay.status == Status::Fixed
        {
            let saved = match repro::keep(folder, text) {
                Ok(path) => field!("saved", "{}, the similar case, as open", show(&path)),
                Err(error) => field!("unsaved", "{error}"),
            };
            replay.story.push(saved.to_string());
        }
    }

    /// Returns how the case fails now, if it does.
    pub(crate) fn failure(&self) -> Option<&Anomaly> {
        self.replay.as_ref().ok()?.outcome.verdict.anomaly()
    }

    /// Returns whether the case fails in a way that `budget` ignores.
    pub(crate) fn is_ignored(&self, budget: &Budget) -> bool {
        self.failure().is_some_and(|failure| budget.excepts(failure))
    }

    /// Describes the failure of an open case that still fails as saved.
    pub(crate) fn open_failure(&self) -> Option<String> {
        let failure = self.failure()?;
        if self.problem().is_some() {
            return None;
        }
        Some(format!("the open case {} still fails: {failure}", self.shown))
    }

    /// Returns how the case contradicts its status, if it does.
    pub(crate) fn problem(&self) -> Option<String> {
        match &self.replay {
            Ok(replay) => replay.stands_for(self.shown.as_ref(), &self.program).err(),
            Err(error) => Some(error.to_string()),
        }
    }

    /// Like [`Self::problem`], with the trace of a run that does not pass.
    pub(crate) fn problem_with_trace(&self) -> Option<String> {
        let problem = self.problem()?;
        Some(match &self.replay {
            Ok(replay) if replay.replayed != explorer::Replayed::Passes => {
                format!("{problem}\n{}", replay.story.join("\n"))
            }
            _ => problem,
        })
    }
}

/// Replays a saved case, and checks the result against its status.
fn check_saved(cases: &dyn Cases, path: &Path) -> Result<(), String> {
    Replayed::new(cases, path, &Caller::Scenario(1), 0).problem_with_trace().map_or(Ok(()), Err)
}

fn on_heap(scenario: &dyn AnyScenario) -> OnEngine<'_> {
    OnEngine { scenario, narrow: CaseOptions::default() }
}

/// Prints a warning. The test harness would hide `eprintln!` in a test that passes.
pub(crate) fn warn(warning: &str) {
    crate::watch::print(&format!("warning: {warning}"));
}

/// The owner of a folder of saved cases.
#[derive(Clone, Copy)]
pub(crate) enum Owner<'a> {
    /// A scenario, by its name.
    Scenario(&'a str),
    /// A test of this program, by its path.
    Test(&'a str),
    /// A system, by the name of its file.
    System(&'a str),
}

impl<'a> Owner<'a> {
    fn name(self) -> &'a str {
        let (Self::Scenario(name) | Self::Test(name) | Self::System(name)) = self;
        name
    }

    /// Returns whether something runs the saved cases with this scenario name. For the tests of
    /// this program the answer is exact. Otherwise it comes from the package's source.
    fn knows(self, name: &str) -> bool {
        let (Self::Test(own), Some((program, test))) = (self, name.split_once("::")) else {
            return SOURCES.name(name);
        };
        match own.split("::").next() == Some(program) {
            true => TESTS.as_ref().map_or(SOURCES.name(name), |tests| tests.contains(test)),
            false => SOURCES.name(name),
        }
    }
}

/// The source files of the package, in which the names of tests and scenarios are looked up.
static SOURCES: LazyLock<Sources> = LazyLock::new(|| Sources::of(&package()));

/// The tests of this program, as libtest lists them. `None` if listing them fails.
static TESTS: LazyLock<Option<BTreeSet<String>>> = LazyLock::new(|| {
    let mut list = Command::new(std::env::current_exe().ok()?);
    let output = list.args(["--list", "--format", "terse"]).output().ok()?;
    if !output.status.success() {
        return None;
    }
    let text = String::from_utf8(output.stdout).ok()?;
    Some(text.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
});

/// Warns, once per process, about each unclaimed case below `root`.
///
/// Such a case may be `owner`'s own, from before a rename, so it is replayed with `cases`. Returns
/// a message for each one that is marked as fixed but then fails.
pub(crate) fn check_unclaimed(owner: Owner<'_>, root: &Path, cases: &dyn Cases) -> Vec<String> {
    static WARNED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    let own = owner.name();
    let mut regressions = Vec::new();
    for (path, header) in unclaimed::headers(root) {
        let name = &*header.case.scenario;
        let is_of_system = unclaimed::is_of_system(&header);
        if is_of_system && !package().join(name).is_file() {
            warn(&format!("{}: no test runs this saved case: {name} is missing", shown(&path)));
        }
        // Skip cases that the command line runs, since no test of the package claims them. A system
        // skips all cases, because it does not know the package's tests.
        if is_of_system || unclaimed::is_of_command(name) || matches!(owner, Owner::System(_)) {
            continue;
        }
        let Some(warning) = unclaimed_warning(owner, root, &path, &header) else { continue };

        // The case may be the owner's if its test is gone from the source, or has the owner's name
        // in another module. Any other test may just be disabled by a feature in this build.
        let was_own = !SOURCES.name(name) || name.rsplit("::").next() == own.rsplit("::").next();
        if was_own && let Some(anomaly) = regression(cases, &path) {
            regressions.push(format!("{warning}\nas {own:?}, it fails again: {anomaly}"));
        } else if WARNED.lock().unwrap_or_else(PoisonError::into_inner).insert(path) {
            warn(&warning);
        }
    }
    regressions
}

/// Returns the warning about the case at `path`, or `None` if some test runs it.
fn unclaimed_warning(
    owner: Owner<'_>,
    root: &Path,
    path: &Path,
    header: &repro::Header,
) -> Option<String> {
    // A test replays every case in its folder, whatever name the case has.
    if path.parent() == Some(&repro::folder(root, owner.name(), None)) {
        return None;
    }

    // The test of a service or a store finds only the cases in its own folder.
    let name = &*header.case.scenario;
    let folder = repro::folder(root, name, None);
    let is_of_test = header.defined_by() == repro::DefinedBy::Test;
    if is_of_test && path.parent() != Some(&folder) {
        return Some(format!(
            "{}: no test runs this saved case: move it to {}",
            shown(path),
            shown(&folder)
        ));
    }

    // The name of such a test starts with that of its test program.
    let program = name.split_once("::").map_or(name, |(program, _)| program);
    let has_program = !is_of_test || unclaimed::has_test_program(&package(), program);
    if has_program && (name == owner.name() || owner.knows(name)) {
        return None;
    }
    Some(unclaimed::describe(shown(path).as_ref(), name))
}

/// Returns the failure of a saved case, if its status is `fixed`. A case that `cases` cannot read
/// belongs to some other subject, so it has none.
fn regression(cases: &dyn Cases, path: &Path) -> Option<Anomaly> {
    let case = SavedCase::read(path).ok()?;
    let once = true;
    let replay = cases.replay(&case, once).ok()?;
    match replay.status {
        Status::Fixed => replay.outcome.verdict.anomaly().cloned(),
        Status::Open => None,
    }
}

/// Replays a saved case, and asserts that the result matches its status.
///
/// # Panics
/// If the file cannot be read, an `open` case no longer fails with its signature, or a `fixed` case
/// fails. Also if a fault of a `fixed` case no longer finds its event, because passing then proves
/// nothing.
#[track_caller]
pub fn replay<S: Scenario>(scenario: &S, path: impl AsRef<Path>) {
    if let Err(why) = check_saved(&on_heap(scenario), path.as_ref()) {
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
    let paths = saved(&Scenario::name(scenario), &repro_dir());
    for path in &paths {
        replay(scenario, path);
    }
    let name = Scenario::name(scenario);
    let regressions = check_unclaimed(Owner::Scenario(&name), &repro_dir(), &on_heap(scenario));
    assert!(regressions.is_empty(), "{}", printable(&regressions.join("\n\n")));
    paths.len()
}

/// Replays every saved case in the package's `tests/repros`, each with the scenario that it names,
/// and returns their number. Pass the list that your `main` passes to `tribunal::main`.
///
/// Cases of services and stores are left to their own tests, and those of mutants are skipped.
///
/// # Panics
/// See [`replay`]. Also if a case names none of the scenarios, as after a rename.
#[track_caller]
pub fn replay_saved(scenarios: &[Box<dyn AnyScenario>]) -> usize {
    let root = repro_dir();
    let mut paths = repro::below(&root);
    paths.retain(|path| !path.starts_with(root.join("mutants")));

    let mut count = 0;
    let mut problems = Vec::new();
    for path in &paths {
        let header = match repro::read(path).and_then(|text| repro::header(path, &text)) {
            Ok(header) => header,
            Err(error) => {
                problems.push(error.to_string());
                continue;
            }
        };
        let name = &header.case.scenario;
        if let Some(scenario) = scenarios.iter().find(|scenario| scenario.name() == *name) {
            problems.extend(check_saved(&on_heap(&**scenario), path).err());
            count += 1;
        } else if header.defined_by() == repro::DefinedBy::Scenario {
            problems.push(unclaimed::describe(shown(path).as_ref(), name));
        }
    }

    assert!(problems.is_empty(), "{}", printable(&problems.join("\n\n")));
    count
}
