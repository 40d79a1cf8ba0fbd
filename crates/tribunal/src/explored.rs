//! The entry points for tests: search a scenario, then shrink, save and report a failure.

use crate::saved::{
    Owner, check_saved, check_unclaimed, package, regression, repro_dir, saved, shown, warn,
};
use crate::watch::Watch;
use explorer::printable;
use explorer::{
    AnyScenario, Budget, Drafts, Effort, Exhibit, Expected, Progress, Report, ReproError, Scenario,
    SeedToken, Swept, Verdict, invocation, page, repro,
};
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The time limit for shrinking an expected failure.
const EXPECTED_SHRINK_TIME: Duration = Duration::from_secs(10);

/// A service's test with fewer cases runs more, until a fault takes effect or it has run this many.
const MIN_CASES_WITHOUT_EFFECT: u64 = 32;

/// A finished campaign, with its first failure shrunk.
pub struct Explored {
    /// The campaign's results.
    pub report: Report,
    /// The first failure, shrunk.
    pub exhibit: Option<Exhibit>,
    /// Saved cases that contradict their status, each with its story.
    pub contradicted: Vec<String>,
    /// A line for each open case that still fails.
    pub(crate) open: Vec<String>,
    repros: PathBuf,
    /// How the user can replay the failure.
    again: Again,
    /// Which of its test's campaigns this was, counted from 1.
    call: u32,
    /// The page's details beyond the trace.
    inside: page::Inside,
    /// The [`repro::origin`] of each finding.
    origins: Vec<Vec<String>>,
}

/// How a failure is shown.
pub(crate) struct Show {
    /// Whether to shrink the failure.
    pub(crate) shrinking: bool,
    /// Whether cases take so long that an expected failure needs the usual time for shrinking.
    pub(crate) slow: bool,
    pub(crate) again: Again,
    /// If set, only this seed runs, once.
    pub(crate) alone: Option<SeedToken>,
    /// Which of its test's campaigns this is, counted from 1.
    pub(crate) call: u32,
}

impl Show {
    /// Returns the settings for a test that calls [`explore`].
    fn called() -> Self {
        thread_local!(static CALLS: Cell<u32> = const { Cell::new(0) });
        let call = CALLS.get() + 1;
        CALLS.set(call);
        Self { shrinking: true, slow: false, again: Again::Call, alone: alone(call), call }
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
    let budget = &budget;
    let Show { shrinking, slow, again, alone, call } = show;
    if let Err(why) = explorer::logs::filter() {
        eprintln!("{why}");
    }
    if let Some(seed) = alone {
        let rerun = AnyScenario::rerun(scenario, seed, budget);
        let rerun = rerun.unwrap_or_else(|why| panic!("TRIBUNAL_SEED: {why}"));
        if rerun.exhibit.is_none() {
            println!("{}", printable(&rerun.story.join("\n")));
        }
        let (report, exhibit) = (rerun.report, rerun.exhibit);
        let (contradicted, open, inside, origins) = Default::default();
        // The case is not shrunk. In the source tree, it would keep a smaller one from being saved.
        let is_default = repros == crate::saved::repro_dir();
        let repros = if is_default { target().join("tribunal/repros") } else { repros };
        return Explored {
            report,
            exhibit,
            contradicted,
            open,
            repros,
            again,
            call,
            inside,
            origins,
        };
    }
    let engine = budget.narrow.engine.as_ref();
    let (name, is_test) = (Scenario::name(scenario), !matches!(again, Again::Call));
    let (mut contradicted, mut open) = (Vec::new(), Vec::new());
    // A planted bug would change the verdicts of the saved cases.
    if budget.narrow.mutant.is_none() {
        for path in saved(scenario, repro_dir) {
            match check_saved(scenario, engine, &path) {
                Ok(failure) => open.extend(failure),
                Err(why) => contradicted.push(why),
            }
        }
        let owner = if is_test { Owner::Test(&name) } else { Owner::Scenario(&name) };
        let regression = |path: &Path| regression(scenario, engine, path);
        contradicted.extend(check_unclaimed(owner, repro_dir, &regression));
    }
    let drafts = Drafts::for_campaign(&repros, &Scenario::name(scenario), budget);
    // An expected failure gets less time for shrinking.
    let usual = Effort::default();
    let time = if expects_pass || slow { usual.time } else { usual.time.min(EXPECTED_SHRINK_TIME) };
    let effort = Effort { time, ..usual };
    let watch = Watch { scenario: Scenario::name(scenario), drafts: &drafts, effort: &effort };
    let progress = Progress::default();
    let (report, exhibit) = watch.during(expects_pass.then_some(&progress), || {
        let mut report = explorer::explore(scenario, budget, &progress);
        while is_test && budget.time.is_none() && needs_more_cases(&report) {
            let more = Budget { seeds: 2 * report.cases, ..budget.clone() };
            report = explorer::explore(scenario, &more, &progress);
        }
        let first = report.findings.first().filter(|_| report.broken.is_none());
        let exhibit = first.map(|finding| {
            // On other engines each livelocked run lasts until its deadline, too slow to shrink.
            let ends = engine.is_none() || finding.anomaly.class != "livelock";
            let effort = Some(&effort).filter(|_| shrinking && ends);
            scenario.try_exhibit(&report, finding, &budget.narrow, effort)
        });
        let exhibit = exhibit.transpose().unwrap_or_else(|broken| {
            // Real processes are not expected to repeat a failure.
            report.broken = engine.is_none_or(|engine| engine.is_deterministic()).then_some(broken);
            None
        });
        (report, exhibit)
    });
    drafts.clear();
    let inside = exhibit
        .as_ref()
        .filter(|_| expects_pass)
        .map(|exhibit| page::Inside::of(scenario, Path::new("case"), &exhibit.repro));
    let inside = inside.unwrap_or_default();
    let origins = report.findings.iter().map(|it| report.token(it).flags(&budget.narrow)).collect();
    Explored { report, exhibit, contradicted, open, repros, again, call, inside, origins }
}

/// Returns whether a short campaign is inconclusive only because no fault has taken effect yet.
fn needs_more_cases(report: &Report) -> bool {
    (1..MIN_CASES_WITHOUT_EFFECT).contains(&report.cases)
        && report.findings.is_empty()
        && !report.vacuous.is_empty()
        && report.operations.1 > 0
        && report.unknown == 0
        && report.broken.is_none()
        && !report.interrupted
}

/// Reads `TRIBUNAL_SEED`, which selects a single case to run. If a test has several campaigns,
/// `TRIBUNAL_CALL` restricts the seed to one of them.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
fn alone(call: u32) -> Option<SeedToken> {
    let seed = std::env::var("TRIBUNAL_SEED").ok()?.parse();
    let seed = seed.unwrap_or_else(|error| panic!("TRIBUNAL_SEED: {error}"));
    let Ok(chosen) = std::env::var("TRIBUNAL_CALL") else { return Some(seed) };
    let Ok(chosen) = chosen.parse::<u32>() else {
        panic!("TRIBUNAL_CALL={chosen:?}: expected a number")
    };
    (chosen == call).then_some(seed)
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
pub(crate) fn target() -> PathBuf {
    let test = std::env::current_exe().unwrap_or_default();
    let target = test.ancestors().find(|folder| folder.join("CACHEDIR.TAG").is_file());
    target.map_or_else(|| package().join("target"), Path::to_owned)
}

impl Explored {
    /// Returns the verdict on the scenario.
    pub fn verdict(&self) -> Verdict {
        self.report.verdict()
    }

    /// Asserts that the scenario holds, and that its saved cases match their status. After a
    /// sweep, it prints the bound that was exhausted.
    ///
    /// # Panics
    /// Otherwise. The message has the story of the shrunk case, and the file that it is saved in.
    #[track_caller]
    pub fn assert_holds(&self) {
        if let Some(broken) = &self.report.broken {
            panic!("{}: {}", self.report.scenario, printable(&broken.to_string()));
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
        // In a nightly search, a common failure must not hide the rarer ones.
        if crate::overrides::has_time_budget() {
            problems.extend(self.save_later_findings());
        }
        assert!(problems.is_empty(), "{}", printable(&problems.join("\n\n")));
        self.warn_of_open_cases();
        if let Some(bound) = self.report.shown_by_sweep() {
            println!("{}: {bound}\n  {}", printable(&self.report.scenario), Swept::limits());
        }
    }

    /// Names the failures of the open cases, which a test that passes would hide.
    pub(crate) fn warn_of_open_cases(&self) {
        self.open.iter().for_each(|line| warn(&format!("{}: {line}", self.report.scenario)));
    }

    /// Saves a case of each signature after the first, without shrinking it. Returns their reports.
    pub(crate) fn save_later_findings(&self) -> Vec<String> {
        let Report { scenario, mutant, findings, .. } = &self.report;
        let folder = repro::folder(&self.repros, scenario, mutant.as_deref());
        let header = self.exhibit.as_ref().and_then(|it| repro::header(&folder, &it.repro).ok());
        let engine = header.and_then(|header| header.engine);
        let save = |finding: &explorer::Finding, origin| {
            let text = repro::with_origin(&finding.repro(engine.as_deref())?, origin);
            repro::keep(&folder, &text).map_err(|error| error.to_string())
        };
        let reports = findings.iter().zip(&self.origins).skip(1).map(|(finding, origin)| {
            let saved = match save(finding, origin) {
                Ok(path) => format!("saved    {}, not shrunk", shown(&path)),
                Err(error) => format!("unsaved  {error}"),
            };
            let rerun = self.rerun_line(self.report.token(finding));
            format!("{scenario}   VIOLATED   {}\n{rerun}\n  {saved}", finding.anomaly)
        });
        reports.collect()
    }

    /// Asserts that a failure was found, as expected of an exhibit or a planted bug. Nothing is
    /// saved.
    ///
    /// # Panics
    /// If no failure was found.
    #[track_caller]
    pub fn assert_violated(&self) -> &Exhibit {
        if let Some(broken) = &self.report.broken {
            panic!("{}: {}", self.report.scenario, printable(&broken.to_string()));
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
        [exhibit.headline()].into_iter().chain(exhibit.story.iter().cloned()).collect()
    }

    /// Returns the command that runs this test again.
    fn test_command(&self) -> String {
        match &self.again {
            // libtest names each thread after its test.
            Again::Call => {
                invocation::cargo_test(std::thread::current().name().filter(|name| *name != "main"))
            }
            #[cfg(feature = "services")]
            Again::Test(name) => invocation::cargo_test(Some(name)),
        }
    }

    /// Formats the command that runs this seed alone.
    fn rerun_line(&self, seed: SeedToken) -> String {
        let call = (self.call > 1).then(|| format!("TRIBUNAL_CALL={} ", self.call));
        let (call, command) = (call.unwrap_or_default(), self.test_command());
        format!("  rerun    TRIBUNAL_SEED={seed} {call}{command}")
    }

    pub(crate) fn tell(&self, exhibit: &Exhibit) -> String {
        let mut lines = Self::show(exhibit);
        if let Some(seed) = exhibit.token() {
            lines.insert(1, self.rerun_line(seed));
        }
        let run = ["cargo run".to_owned()].into_iter().chain(invocation::build_flags());
        let run = run.collect::<Vec<_>>().join(" ");
        let mut again = String::new();
        match self.save() {
            Some(Ok(path)) => {
                // An earlier case with the same signature is kept instead.
                let same = exhibit.is_saved_as(&path);
                let path = shown(&path);
                again = match &self.again {
                    Again::Call if package().join("src/main.rs").is_file() => {
                        format!("{run} -- replay {path}")
                    }
                    Again::Call => format!("tribunal::replay(&scenario, {path:?})"),
                    #[cfg(feature = "services")]
                    Again::Test(_) => self.test_command(),
                };
                lines.push(match same {
                    true => format!("  saved    {path}"),
                    false => format!("  known    {path}, another case of this signature"),
                });
                lines.push(format!("  replay   {again}"));
                if again.starts_with(&run) {
                    lines.push(format!("  why      {run} -- why {path}"));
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
