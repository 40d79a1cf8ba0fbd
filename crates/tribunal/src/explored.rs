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

/// How long a failure that was expected may be made smaller.
const KNOWN: Duration = Duration::from_secs(10);

/// A finished campaign, with its first failure shrunk.
pub struct Explored {
    /// The campaign's results.
    pub report: Report,
    /// Its first failure.
    pub exhibit: Option<Exhibit>,
    /// Saved cases that contradict their status, each with its story.
    pub contradicted: Vec<String>,
    repros: PathBuf,
    /// How its failure is seen again.
    again: Again,
    /// What its page shows beside the events.
    inside: page::Inside,
}

/// How a failure is shown.
pub(crate) struct Show {
    /// It is made small.
    pub(crate) shrinking: bool,
    pub(crate) again: Again,
    /// Only this case runs, once.
    pub(crate) alone: Option<Seed>,
}

impl Show {
    /// That of a test which calls [`explore`].
    fn called() -> Self {
        Self { shrinking: true, again: Again::Call, alone: alone() }
    }
}

/// How a failure is seen again.
pub(crate) enum Again {
    /// By a call, in a test of one's own.
    Call,
    /// By the test that found it, under that name.
    #[cfg(feature = "services")]
    Test(String),
}

/// Replays the scenario's saved cases from the package's `tests/repros`, then searches for new
/// failures. Call [`Explored::assert_holds`] on the result.
pub fn explore<S: Scenario>(scenario: &S, budget: Budget) -> Explored {
    trial(scenario, &budget, &kept(), root(), Show::called())
}

/// As [`explore`], with repros in another folder than `tests/repros`.
pub fn explore_with<S: Scenario>(scenario: &S, budget: Budget, repros: &Path) -> Explored {
    trial(scenario, &budget, repros, repros.to_owned(), Show::called())
}

pub(crate) fn trial<S: Scenario>(
    scenario: &S,
    budget: &Budget,
    kept: &Path,
    repros: PathBuf,
    show: Show,
) -> Explored {
    let budget = &Budget { only: show.alone.or(budget.only), ..asked(budget.clone()) };
    let engine = budget.narrow.engine.as_ref();
    // A planted bug changes what saved cases come to.
    let contradicted = match budget.narrow.mutant {
        None if show.alone.is_none() => {
            let paths = saved(scenario, kept);
            paths.iter().filter_map(|path| hold(scenario, engine, path).err()).collect()
        }
        _ => Vec::new(),
    };
    let drafts = Drafts::new(&repros, &Scenario::name(scenario), &budget.narrow);
    // What is to be found is no news, and no test should take a minute to say so.
    let is_news = budget.narrow.mutant.is_none() && scenario.shape().expected == Expected::Holds;
    let usual = Effort::default();
    let time = if is_news { usual.time } else { usual.time.min(KNOWN) };
    let effort = Effort { time, ..usual };
    let watch = Watch { scenario: Scenario::name(scenario), drafts: &drafts, effort: &effort };
    let progress = Progress::default();
    let (report, exhibit) = watch.during(is_news.then_some(&progress), || {
        let report = explorer::explore(scenario, budget, &progress);
        let exhibit = report.findings.first().and_then(|finding| {
            // On another engine a run without an end costs its deadline, and shrinking runs many.
            let ends = engine.is_none() || finding.anomaly.class != "livelock";
            let effort = Some(&effort).filter(|_| show.shrinking && ends && show.alone.is_none());
            AnyScenario::exhibit_finding(scenario, finding, &budget.narrow, effort)
        });
        (report, exhibit)
    });
    drafts.clear();
    let inside = exhibit
        .as_ref()
        .filter(|_| is_news)
        .map(|exhibit| page::Inside::of(scenario, Path::new("case"), &exhibit.repro));
    let inside = inside.unwrap_or_default();
    Explored { report, exhibit, contradicted, repros, again: show.again, inside }
}

/// A night tries fresh cases, and more of them: `TRIBUNAL_CAMPAIGN` names their stream, and
/// `TRIBUNAL_SEEDS` says how many.
fn asked(mut budget: Budget) -> Budget {
    if budget.only.is_none() {
        budget.campaign = budget.campaign.or_else(|| number("TRIBUNAL_CAMPAIGN"));
        budget.seeds = number("TRIBUNAL_SEEDS").unwrap_or(budget.seeds);
    }
    budget
}

/// Who looks at one case wants to see it run and no other: `TRIBUNAL_SEED` names it.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
fn alone() -> Option<Seed> {
    let seed = std::env::var("TRIBUNAL_SEED").ok()?.parse();
    Some(seed.unwrap_or_else(|error| panic!("TRIBUNAL_SEED: {error}")))
}

/// A number of the environment's.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
fn number(name: &str) -> Option<u64> {
    let value = std::env::var(name).ok()?;
    match value.parse() {
        Ok(number) => Some(number),
        Err(_) => panic!("{name}={value:?}: expected a number"),
    }
}

/// The package under test.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
fn package() -> PathBuf {
    std::env::var("CARGO_MANIFEST_DIR").map(PathBuf::from).unwrap_or_default()
}

/// Where its repros are kept.
fn kept() -> PathBuf {
    package().join("tests/repros")
}

/// Where new ones go. A CI machine never writes to the source tree: what a failure of it says
/// stands below the folder that cargo builds in.
pub(crate) fn root() -> PathBuf {
    if !repro::in_ci() {
        return kept();
    }
    target().join("tribunal/repros")
}

/// The folder that cargo builds in.
fn target() -> PathBuf {
    let test = std::env::current_exe().unwrap_or_default();
    let target = test.ancestors().find(|folder| folder.join("CACHEDIR.TAG").is_file());
    target.map_or_else(|| package().join("target"), Path::to_owned)
}

/// The saved cases of a scenario, without those of bugs planted in it.
fn saved<S: Scenario>(scenario: &S, root: &Path) -> Vec<PathBuf> {
    let folder = repro::folder(root, &Scenario::name(scenario), None);
    let mut paths = repro::below(&folder);
    paths.retain(|path| path.parent() == Some(&folder));
    paths
}

/// A path as people read and paste it: tests run in the folder of their package.
fn shown(path: &Path) -> String {
    path.strip_prefix(package()).unwrap_or(path).display().to_string()
}

impl Explored {
    /// The verdict on the scenario.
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
        // A saved case that fails again is told as that, and not as a new one.
        let told = |exhibit: &&Exhibit| {
            let id = repro::id(&exhibit.repro);
            self.contradicted.iter().any(|why| why.contains(&id))
        };
        let new = self.exhibit.as_ref().filter(|exhibit| !told(exhibit));
        let mut wrong: Vec<String> =
            self.contradicted.iter().cloned().chain(new.map(|new| self.tell(new))).collect();
        let verdict = self.verdict();
        // A failure is told by its case. That a search has shown nothing is news beside any case.
        let is_told = verdict.holds() || verdict.is_violated() && !wrong.is_empty();
        if !is_told {
            wrong.push(format!("{}: {verdict}", self.report.scenario));
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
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
    /// If it cannot be written.
    pub fn save(&self) -> Option<Result<PathBuf, ReproError>> {
        let exhibit = self.exhibit.as_ref()?;
        let folder = repro::folder(&self.repros, &exhibit.scenario, exhibit.mutant.as_deref());
        Some(repro::keep(&folder, &exhibit.repro))
    }

    /// The verdict on the smallest case, and what happened in it.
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
                // Where a case of its signature was saved before, that one is kept.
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
        // A page that cannot be written is no second failure.
        if let Ok(path) = page::save(exhibit, &self.inside, &again, &target().join("tribunal/view"))
        {
            lines.push(format!("  view     {}", path.display()));
        }
        // What a CI machine saves goes away with it.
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
    if let Err(why) = hold(scenario, None, path.as_ref()) {
        panic!("{why}");
    }
}

fn hold<S: Scenario>(scenario: &S, engine: On<'_>, path: &Path) -> Result<(), String> {
    let replay = repro::read(path)
        .and_then(|text| AnyScenario::replay_on(scenario, engine, path, &text))
        .map_err(|error| error.to_string())?;
    let path = shown(path);
    replay.stands(path.as_ref()).map_err(|why| format!("{why}\n{}", replay.story.join("\n")))
}

/// Runs every saved case of a scenario in the package's `tests/repros`, and says how many.
///
/// # Panics
/// As [`replay`].
#[track_caller]
pub fn replay_all<S: Scenario>(scenario: &S) -> usize {
    let paths = saved(scenario, &kept());
    for path in &paths {
        replay(scenario, path);
    }
    paths.len()
}
