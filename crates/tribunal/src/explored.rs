//! The entry points for tests: search a scenario, then shrink, save and report a failure.

use crate::watch::Watch;
use explorer::any::On;
use explorer::{
    AnyScenario, Budget, Drafts, Effort, Exhibit, Expected, Progress, Report, ReproError, Scenario,
    Verdict, page, repro, story,
};
use std::path::{Path, PathBuf};
use std::time::Duration;
use world::Seed;

/// The time limit for shrinking an expected failure.
const EXPECTED_SHRINK_TIME: Duration = Duration::from_secs(10);

/// A finished campaign, with its first failure shrunk.
pub struct Explored {
    /// The campaign's results.
    pub report: Report,
    /// The first failure, shrunk.
    pub exhibit: Option<Exhibit>,
    /// Saved cases that contradict their status, each with its story.
    pub contradicted: Vec<String>,
    repros: PathBuf,
    /// How the user can replay the failure.
    again: Again,
    /// The page's details beyond the trace.
    inside: page::Inside,
}

/// How a failure is shown.
pub(crate) struct Show {
    /// Whether to shrink the failure.
    pub(crate) shrinking: bool,
    pub(crate) again: Again,
    /// If set, only this seed runs, once.
    pub(crate) alone: Option<Seed>,
}

impl Show {
    /// Returns the settings for a test that calls [`explore`].
    fn called() -> Self {
        Self { shrinking: true, again: Again::Call, alone: alone() }
    }
}

/// How the user can replay a failure.
pub(crate) enum Again {
    /// By calling [`replay`] in a test.
    Call,
    /// By rerunning the test with this name.
    #[cfg(feature = "services")]
    Test(String),
}

/// Replays the scenario's saved cases from the package's `tests/repros`, then searches for new
/// failures. Call [`Explored::assert_holds`] on the result.
pub fn explore<S: Scenario>(scenario: &S, budget: Budget) -> Explored {
    trial(scenario, &budget, &repro_dir(), root(), Show::called())
}

/// Like [`explore`], with repros in a directory other than `tests/repros`.
pub fn explore_with<S: Scenario>(scenario: &S, budget: Budget, repros: &Path) -> Explored {
    trial(scenario, &budget, repros, repros.to_owned(), Show::called())
}

pub(crate) fn trial<S: Scenario>(
    scenario: &S,
    budget: &Budget,
    repro_dir: &Path,
    repros: PathBuf,
    show: Show,
) -> Explored {
    let expects_pass =
        budget.narrow.mutant.is_none() && scenario.shape().expected == Expected::Holds;
    let budget = crate::overrides::apply(budget.clone(), expects_pass);
    let budget = &Budget { only: show.alone.or(budget.only), ..budget };
    let engine = budget.narrow.engine.as_ref();
    // A planted bug would change the verdicts of the saved cases.
    let contradicted = match budget.narrow.mutant {
        None if show.alone.is_none() => {
            let paths = saved(scenario, repro_dir);
            paths.iter().filter_map(|path| check_saved(scenario, engine, path).err()).collect()
        }
        _ => Vec::new(),
    };
    let drafts = Drafts::new(&repros, &Scenario::name(scenario), &budget.narrow);
    // An expected failure gets less time for shrinking.
    let usual = Effort::default();
    let time = if expects_pass { usual.time } else { usual.time.min(EXPECTED_SHRINK_TIME) };
    let effort = Effort { time, ..usual };
    let watch = Watch { scenario: Scenario::name(scenario), drafts: &drafts, effort: &effort };
    let progress = Progress::default();
    let (report, exhibit) = watch.during(expects_pass.then_some(&progress), || {
        let report = explorer::explore(scenario, budget, &progress);
        let exhibit = report.findings.first().and_then(|finding| {
            // On other engines each livelocked run lasts until its deadline, too slow to shrink.
            let ends = engine.is_none() || finding.anomaly.class != "livelock";
            let effort = Some(&effort).filter(|_| show.shrinking && ends && show.alone.is_none());
            AnyScenario::exhibit_finding(scenario, finding, &budget.narrow, effort)
        });
        (report, exhibit)
    });
    drafts.clear();
    let inside = exhibit
        .as_ref()
        .filter(|_| expects_pass)
        .map(|exhibit| page::Inside::of(scenario, Path::new("case"), &exhibit.repro));
    let inside = inside.unwrap_or_default();
    Explored { report, exhibit, contradicted, repros, again: show.again, inside }
}

/// Reads `TRIBUNAL_SEED`, which selects a single case to run.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
fn alone() -> Option<Seed> {
    let seed = std::env::var("TRIBUNAL_SEED").ok()?.parse();
    Some(seed.unwrap_or_else(|error| panic!("TRIBUNAL_SEED: {error}")))
}

/// Returns the directory of the package under test.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
fn package() -> PathBuf {
    std::env::var("CARGO_MANIFEST_DIR").map(PathBuf::from).unwrap_or_default()
}

/// Returns the directory of the package's repros.
fn repro_dir() -> PathBuf {
    package().join("tests/repros")
}

/// Returns the directory for new repros. In CI it is below the target directory, to leave the
/// source tree untouched.
pub(crate) fn root() -> PathBuf {
    if !repro::in_ci() {
        return repro_dir();
    }
    target().join("tribunal/repros")
}

/// Returns cargo's target directory.
fn target() -> PathBuf {
    let test = std::env::current_exe().unwrap_or_default();
    let target = test.ancestors().find(|folder| folder.join("CACHEDIR.TAG").is_file());
    target.map_or_else(|| package().join("target"), Path::to_owned)
}

/// Returns a scenario's saved cases, without those of its planted bugs.
fn saved<S: Scenario>(scenario: &S, root: &Path) -> Vec<PathBuf> {
    let folder = repro::folder(root, &Scenario::name(scenario), None);
    let mut paths = repro::below(&folder);
    paths.retain(|path| path.parent() == Some(&folder));
    paths
}

/// Formats a path relative to the package, which is where tests run.
fn shown(path: &Path) -> String {
    path.strip_prefix(package()).unwrap_or(path).display().to_string()
}

impl Explored {
    /// Returns the verdict on the scenario.
    pub fn verdict(&self) -> Verdict {
        self.report.verdict()
    }

    /// Asserts that the scenario holds, and that its saved cases match their status.
    ///
    /// # Panics
    /// Otherwise. The message has the story of the shrunk case, and the file that it is saved in.
    #[track_caller]
    pub fn assert_holds(&self) {
        if let Some(broken) = &self.report.broken {
            panic!("{}: {broken}", self.report.scenario);
        }
        // Report a saved case that fails again only once, and not also as a new failure.
        let is_reported = |exhibit: &&Exhibit| {
            let id = repro::id(&exhibit.repro);
            self.contradicted.iter().any(|why| why.contains(&id))
        };
        let new = self.exhibit.as_ref().filter(|exhibit| !is_reported(exhibit));
        let mut problems: Vec<String> =
            self.contradicted.iter().cloned().chain(new.map(|new| self.tell(new))).collect();
        let verdict = self.verdict();
        // A violation is already reported by its case, but an unknown verdict never is.
        let explained = verdict.holds() || verdict.is_violated() && !problems.is_empty();
        if !explained {
            problems.push(format!("{}: {verdict}", self.report.scenario));
        }
        assert!(problems.is_empty(), "{}", problems.join("\n\n"));
    }

    /// Asserts that a failure was found, as expected of an exhibit or a planted bug. Nothing is
    /// saved.
    ///
    /// # Panics
    /// If no failure was found.
    #[track_caller]
    pub fn assert_violated(&self) -> &Exhibit {
        if let Some(broken) = &self.report.broken {
            panic!("{}: {broken}", self.report.scenario);
        }
        match &self.exhibit {
            Some(exhibit) => exhibit,
            None => panic!(
                "{}: {} in {} cases, expected a violation",
                self.report.scenario,
                self.verdict(),
                self.report.cases
            ),
        }
    }

    /// Saves the first failure, unless an open case with its signature and engine is saved already.
    /// Returns the path.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self) -> Option<Result<PathBuf, ReproError>> {
        let exhibit = self.exhibit.as_ref()?;
        let folder = repro::folder(&self.repros, &exhibit.scenario, exhibit.mutant.as_deref());
        Some(repro::keep(&folder, &exhibit.repro))
    }

    /// Formats the verdict and the story of a shrunk case.
    pub(crate) fn show(exhibit: &Exhibit) -> Vec<String> {
        let Exhibit { scenario, anomaly, nodes, after, story, .. } = exhibit;
        let (seed, digest) = (exhibit.small_seed, repro::hex(exhibit.small_digest));
        let mut lines = vec![
            format!("{scenario}   VIOLATED   {anomaly}"),
            format!(
                "  seed {seed} · digest {digest} · shrunk to {}, {}",
                story::plural(*nodes, "node"),
                story::size(*after)
            ),
        ];
        lines.extend(story.iter().cloned());
        lines
    }

    pub(crate) fn tell(&self, exhibit: &Exhibit) -> String {
        let mut lines = Self::show(exhibit);
        let mut again = String::new();
        match self.save() {
            Some(Ok(path)) => {
                // An earlier case with the same signature is kept instead.
                let same = exhibit.is_saved_as(&path);
                let path = shown(&path);
                again = match &self.again {
                    Again::Call if package().join("src/main.rs").is_file() => {
                        format!("cargo run -- replay {path}")
                    }
                    Again::Call => format!("tribunal::replay(&scenario, {path:?})"),
                    #[cfg(feature = "services")]
                    Again::Test(name) => format!("cargo test {name}"),
                };
                lines.push(match same {
                    true => format!("  saved    {path}"),
                    false => format!("  known    {path}, another case of this signature"),
                });
                lines.push(format!("  replay   {again}"));
                if let Some(path) = again.strip_prefix("cargo run -- replay ") {
                    lines.push(format!("  why      cargo run -- why {path}"));
                }
            }
            Some(Err(error)) => {
                lines.extend([format!("  unsaved  {error}"), exhibit.repro.clone()])
            }
            None => {}
        }
        // Failing to write the page is not a second failure.
        if let Ok(path) = page::save(exhibit, &self.inside, &again, &target().join("tribunal/view"))
        {
            lines.push(format!("  view     {}", path.display()));
        }
        // Files saved in CI are discarded, so print the repro too.
        if repro::in_ci() {
            lines.push(exhibit.repro.clone());
        }
        lines.join("\n")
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
    if let Err(why) = check_saved(scenario, None, path.as_ref()) {
        panic!("{why}");
    }
}

fn check_saved<S: Scenario>(scenario: &S, engine: On<'_>, path: &Path) -> Result<(), String> {
    let replay = repro::read(path)
        .and_then(|text| AnyScenario::replay_on(scenario, engine, path, &text))
        .map_err(|error| error.to_string())?;
    let path = shown(path);
    replay.stands(path.as_ref()).map_err(|why| format!("{why}\n{}", replay.story.join("\n")))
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
    paths.len()
}
