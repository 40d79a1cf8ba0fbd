//! The entry points for tests: search a scenario, then shrink, save and report a failure.

use crate::caller::Caller;
use crate::failures::Failures;
use crate::overview::{Reported, Source};
use crate::saved::{Owner, Replayed, check_unclaimed, repro_dir, saved, warn};
use crate::watch::{Outlook, Watch, print};
use explorer::abandon::unless_abandoned;
use explorer::page::folder::Folder;
use explorer::printable;
use explorer::subject::{OnEngine, SavedCase, Subject};
use explorer::verbosity::{details, is_verbose};
use explorer::{
    Broken, Budget, Counterexample, Drafts, Effort, Expected, Finding, Progress, Report,
    ReproError, Scenario, SeedToken, Shard, Swept, Verdict, page, repro,
};
use std::cell::Cell;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use world::parts::fault_words;

/// The most neighbors that a test with slow runs tries for all of its saved cases.
const MAX_SLOW_NEIGHBORS: usize = 32;
/// The most findings of a system that get a trace, which takes further runs.
const MAX_STORIES: usize = 12;

/// A finished search, with its first failure shrunk.
pub struct Explored {
    /// The search's results.
    pub report: Report,
    /// The first failure, shrunk.
    pub exhibit: Option<Counterexample>,
    /// The findings that directly follow the first, with their traces. They are not shrunk.
    later: Vec<Counterexample>,
    /// Saved cases that contradict their status, each with its trace.
    pub contradicted: Vec<String>,
    /// The replays of the subject's own saved cases.
    pub(crate) replayed: Vec<Replayed>,
    /// The problems in `contradicted` with cases that no test claims.
    #[cfg_attr(not(feature = "processes"), expect(dead_code, reason = "only scenarios run"))]
    pub(crate) unclaimed: Vec<String>,
    /// The result for `merge`, if the search is a shard.
    pub(crate) shard: Option<String>,
    files: Files,
    pub(crate) caller: Caller,
    /// The page's details beyond the trace.
    inside: page::Inside,
}

/// The files of a search's failures.
struct Files {
    drafts: AssertUnwindSafe<Drafts>,
    /// The drafts at the end of the search, by signature. The user has been told their paths.
    announced: Vec<(String, PathBuf)>,
    /// Whether the drafts stay. Those of a scenario do only if the test reports its failure.
    are_kept: AtomicBool,
}

impl Drop for Files {
    fn drop(&mut self) {
        if !self.are_kept.load(Ordering::Relaxed) {
            self.drafts.clear();
        }
    }
}

/// How a search runs, and what happens to its failure.
pub(crate) struct Plan {
    pub(crate) budget: Budget,
    /// The only shard to run.
    pub(crate) shard: Option<Shard>,
    /// The results of shards, which take the place of the search.
    pub(crate) merged: Vec<String>,
    pub(crate) expects_pass: bool,
    /// The time limit for shrinking. `None` leaves a failure as it is.
    pub(crate) shrink_time: Option<Duration>,
    /// The directories with the cases to replay. The first has the committed ones.
    pub(crate) saved: Vec<PathBuf>,
    /// Whether a saved case takes the place of the search, if its failure would end that.
    pub(crate) stops_at_saved: bool,
    /// The directory for new cases.
    pub(crate) repros: PathBuf,
    /// If set, only this seed runs, once.
    pub(crate) alone: Option<SeedToken>,
    pub(crate) outlook: Arc<Outlook>,
    pub(crate) caller: Caller,
}

/// Replays the scenario's saved cases from the package's `tests/repros`, then searches for new
/// failures. Call [`Explored::assert_holds`] on the result, as the example of [`Scenario`] does.
pub fn explore<S: Scenario>(scenario: &S, budget: Budget) -> Explored {
    let new = if repro::in_ci() { Caller::Scenario(1).temporary_repros() } else { repro_dir() };
    explore_scenario(scenario, budget, repro_dir(), new)
}

/// Like [`explore`], with saved cases in a directory other than `tests/repros`.
pub fn explore_with<S: Scenario>(scenario: &S, budget: Budget, repros: &Path) -> Explored {
    explore_scenario(scenario, budget, repros.to_owned(), repros.to_owned())
}

fn explore_scenario(
    scenario: &dyn explorer::AnyScenario,
    budget: Budget,
    saved: PathBuf,
    repros: PathBuf,
) -> Explored {
    thread_local!(static CALLS: Cell<u32> = const { Cell::new(0) });
    crate::nested::decline_if_simulated();

    let call = CALLS.get() + 1;
    CALLS.set(call);
    let expects_pass =
        budget.narrow.mutant.is_none() && scenario.shape().expected == Expected::Holds;
    let subject = OnEngine { scenario, narrow: budget.narrow.clone() };
    let expected_faults = budget.expected_faults(&scenario.shape());
    let plan = Plan {
        budget: crate::overrides::apply(budget, expects_pass),
        shard: None,
        merged: Vec::new(),
        expects_pass,
        shrink_time: Some(subject.shrink_time(expects_pass)),
        saved: vec![saved],
        stops_at_saved: false,
        repros,
        alone: alone(call),
        outlook: Arc::default(),
        caller: Caller::Scenario(call),
    };
    let is_search = plan.alone.is_none();
    let explored =
        run(&subject, plan, &AtomicBool::new(false)).unwrap_or_else(|why| panic!("{why}"));

    let missed = explored.report.not_exercised(expected_faults);
    if is_search && explored.verdict().holds() && !missed.is_empty() {
        let kinds = fault_words(missed, ", ");
        println!("{}: faults not exercised: {kinds}", printable(&scenario.name()));
    }
    explored
}

/// Replays a subject's saved cases, searches it until `stop` is set, and shrinks the first failure.
///
/// # Errors
/// If the plan names a seed that the subject does not have.
pub(crate) fn run(
    subject: &dyn Subject,
    plan: Plan,
    stop: &AtomicBool,
) -> Result<Explored, String> {
    if let Err(why) = explorer::logs::filter() {
        eprintln!("{why}");
    }
    let mut explored = replay_saved(subject, &plan);
    if explored.report.interrupted {
        return Ok(explored);
    }
    let Plan { budget, expects_pass, shrink_time, .. } = &plan;
    let is_command = matches!(plan.caller, Caller::Command { .. });
    if let Some(seed) = plan.alone {
        let Some(rerun) = unless_abandoned(|| subject.rerun(seed, budget)).transpose()? else {
            explored.report.interrupted = true;
            return Ok(explored);
        };
        if rerun.exhibit.is_none() {
            println!("{}", printable(&rerun.story.join("\n")));
        }
        (explored.report, explored.exhibit) = (rerun.report, rerun.exhibit);
        return Ok(explored);
    }
    let mut failures = explored.replayed.iter().filter_map(Replayed::failure);
    if plan.stops_at_saved && failures.any(|found| !budget.excepts(found) && budget.stops_at(found))
    {
        return Ok(explored);
    }
    let (name, drafts) = (explored.caller.title(&subject.name()), &*explored.files.drafts);
    let effort = &Effort { time: shrink_time.unwrap_or_default(), ..Effort::default() };
    let (progress, live_drafts) = (&Progress::default(), Some(drafts).filter(|_| *expects_pass));
    let shards = plan.shard.map_or(1, Shard::of).into();
    let outlook = &plan.outlook;
    let watch = Watch { name: &name, drafts: live_drafts, progress, effort, outlook, shards, stop };
    (explored.report, explored.exhibit) = watch.during(|| {
        let mut report = search(subject, &plan, progress, &mut explored.shard)?;
        let Some(first) = report.findings.first().filter(|_| report.broken.is_none()) else {
            return Ok((report, None));
        };
        let failures = Failures { subject, budget, report: &report };
        let explain = || failures.explain(first, shrink_time.map(|_| effort));
        let exhibit = unless_abandoned(explain).unwrap_or(Ok(None));
        let mut broken = exhibit.as_ref().err().cloned();
        if is_command && matches!(exhibit, Ok(Some(_))) {
            match explain_later(&failures, stop) {
                Ok(later) => explored.later = later,
                Err(error) => broken = Some(error),
            }
        }
        report.broken = broken;
        Ok::<_, String>((report, exhibit.ok().flatten()))
    })?;
    let keeps_one = budget.first && budget.time.is_none() && !stop.load(Ordering::Relaxed);
    if keeps_one && explored.exhibit.is_some() {
        // Only a slow search has drafts, and the saved cases must not depend on the host's speed.
        for (signature, path) in other_drafts(drafts, explored.kept_findings()) {
            drafts.discard(&signature);
            let path = explored.caller.shown(&path);
            print(&format!("{name}: removed {path}, because only the first failure is kept"));
        }
    } else if is_command && budget.first {
        discard_unconfirmed(subject, drafts, explored.kept_findings());
    }
    explored.files.announced = drafts.list();
    let is_scenario = explored.caller.is_scenario();
    if *expects_pass && !is_scenario {
        // Explaining takes long, so the case goes to the disk first. The report shows any error.
        let _saved = explored.save();
    }
    // Explaining a large case of a service or a store would take as long as shrinking it.
    let is_quick =
        |exhibit: &&Counterexample| is_scenario || exhibit.runs > 0 && !exhibit.cut_short;
    if let Some(exhibit) = explored.exhibit.as_ref().filter(is_quick).filter(|_| *expects_pass) {
        let case = SavedCase { path: "case".into(), text: exhibit.repro.clone() };
        explored.inside = unless_abandoned(|| subject.cases().inside(&case)).unwrap_or_default();
    }
    Ok(explored)
}

/// Runs the plan's search or its shard, or merges the results of all shards.
fn search(
    subject: &dyn Subject,
    plan: &Plan,
    progress: &Progress,
    shard_result: &mut Option<String>,
) -> Result<Report, String> {
    let searched = unless_abandoned(|| match plan.shard {
        Some(shard) => {
            let (report, result) = subject.search_shard(&plan.budget, shard, progress)?;
            *shard_result = Some(result);
            Ok(report)
        }
        None if plan.merged.is_empty() => Ok(subject.search(&plan.budget, progress)),
        None => subject.merge(&plan.budget, &plan.merged),
    });

    // A search survives the loss of its running cases, so this one was still planning its first.
    searched.unwrap_or_else(|| Ok(Report { interrupted: true, ..Report::empty(&subject.name()) }))
}

/// Runs the findings after the first again, for their traces and their anchors. Shrinking each
/// could take longer than the search.
fn explain_later(
    failures: &Failures<'_>,
    stop: &AtomicBool,
) -> Result<Vec<Counterexample>, Broken> {
    let mut later = Vec::new();
    for finding in failures.report.findings.iter().take(MAX_STORIES).skip(1) {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let Some(case) = failures.explain(finding, None)? else { break };
        later.push(case);
    }
    Ok(later)
}

/// Returns the signature and the path of each draft besides those of the `kept` findings.
fn other_drafts(drafts: &Drafts, kept: &[Finding]) -> Vec<(String, PathBuf)> {
    let kept: Vec<String> = kept.iter().map(|finding| finding.anomaly.signature()).collect();
    drafts.list().into_iter().filter(|(signature, _)| !kept.contains(signature)).collect()
}

/// Deletes the drafts that do not fail when they run cold, besides those of the `kept` findings.
/// Other threads have found them, from snapshots.
fn discard_unconfirmed(subject: &dyn Subject, drafts: &Drafts, kept: &[Finding]) {
    for (signature, path) in other_drafts(drafts, kept) {
        let Ok(case) = SavedCase::read(&path) else { continue };
        let replay = unless_abandoned(|| subject.cases().replay(&case, true));
        if matches!(replay, Some(Ok(replay)) if !replay.outcome.verdict.is_violated()) {
            drafts.discard(&signature);
        }
    }
}

/// Replays a subject's saved cases, and returns the result of a search without new cases.
fn replay_saved(subject: &dyn Subject, plan: &Plan) -> Explored {
    let (name, caller) = (subject.name(), plan.caller.clone());
    let (mut replayed, mut unclaimed) = (Vec::new(), Vec::new());
    let mut report = Report::empty(&name);
    // A mutant would change the verdicts of the saved cases.
    if plan.alone.is_none() && plan.budget.narrow.mutant.is_none() {
        let paths: Vec<_> = plan.saved.iter().flat_map(|root| saved(&name, root)).collect();
        // The cases of closures are so quick that each can have all of its neighbors.
        let mut spare = if subject.has_slow_runs() { MAX_SLOW_NEIGHBORS } else { usize::MAX };
        for (index, path) in paths.iter().enumerate() {
            if let Caller::Command { .. } = caller {
                print(&format!("{}: replaying {}", caller.title(&name), caller.shown(path)));
            }
            let share = spare.div_ceil(paths.len() - index);
            let replay = || Replayed::new(subject.cases(), path, &caller, share);
            let Some(mut case) = unless_abandoned(replay) else {
                report.interrupted = true;
                break;
            };
            case.save_neighbor(&repro::folder(&plan.repros, &name, None), |path| {
                caller.shown(path)
            });
            spare -= case.tried;
            replayed.push(case);
        }
        // A fixed case may now end in a known failure.
        replayed.retain(|case| {
            caller.is_scenario() || case.problem().is_none() || !case.is_ignored(&plan.budget)
        });
        let owner = match caller {
            Caller::Scenario(_) => Owner::Scenario(&name),
            Caller::Test { .. } => Owner::Test(&name),
            Caller::Command { .. } => Owner::System(&name),
        };
        let check = || check_unclaimed(owner, &plan.saved[0], subject.cases());
        unclaimed = unless_abandoned(check).unwrap_or_default();
    }
    // A single seed's case is not shrunk. In the source tree, it would keep a smaller one from
    // being saved.
    let is_temporary = plan.alone.is_some() && plan.repros == repro_dir();
    let repros = if is_temporary { caller.temporary_repros() } else { plan.repros.clone() };
    // Only a case that is known to fail as saved can stand for a new failure.
    let mut stale = saved(&name, &repros);
    stale.retain(|path| match replayed.iter().find(|case| case.path == *path) {
        Some(case) => case.problem().is_some() || case.is_ignored(&plan.budget),
        None => !caller.is_scenario(),
    });
    let drafts = AssertUnwindSafe(subject.drafts(&repros, &plan.budget).despite(stale));
    let files = Files { drafts, announced: Vec::new(), are_kept: (!caller.is_scenario()).into() };
    let problems = replayed.iter().filter_map(Replayed::problem_with_story);
    let contradicted = problems.chain(unclaimed.iter().cloned()).collect();
    Explored {
        report,
        exhibit: None,
        later: Vec::new(),
        shard: None,
        contradicted,
        replayed,
        unclaimed,
        files,
        caller,
        inside: page::Inside::default(),
    }
}

/// Reads `TRIBUNAL_SEED`, which selects a single case to run. If a test has several searches,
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

impl Explored {
    /// Returns the verdict on the scenario.
    pub fn verdict(&self) -> Verdict {
        self.report.verdict()
    }

    /// Asserts that the scenario holds, and that its saved cases match their status. After a
    /// systematic search, it prints the bound that was exhausted.
    ///
    /// # Panics
    /// Otherwise. The message has the trace of the shrunk case, and the file that it is saved in.
    #[track_caller]
    pub fn assert_holds(&self) {
        self.files.are_kept.store(true, Ordering::Relaxed);
        if let Some(broken) = &self.report.broken {
            panic!("{}: {}", self.report.scenario, printable(&broken.to_string()));
        }
        let mut problems = self.contradicted.clone();
        problems.extend(self.new_failure().map(|new| self.tell(new)));
        let verdict = self.verdict();
        // A violation is already reported by its case, but an unknown verdict never is.
        let explained = verdict.holds() || verdict.is_violated() && !problems.is_empty();
        if !explained {
            problems.push(format!("{}: {verdict}", self.report.scenario));
        }
        // In a nightly search, a common failure must not hide the rarer ones.
        let later = self.save_later_findings(crate::overrides::has_time_budget());
        problems.extend(later.into_iter().map(|failure| failure.text));
        assert!(problems.is_empty(), "{}", printable(&problems.join("\n\n")));
        self.warn_of_open_cases(self.replayed.iter());
        if let Some(bound) = self.report.shown_by_sweep() {
            println!("{}: {bound}\n  {}", printable(&self.report.scenario), Swept::limits());
        }
    }

    /// Returns the first failure, unless it is a saved case that fails again.
    pub(crate) fn new_failure(&self) -> Option<&Counterexample> {
        let mut again = self
            .replayed
            .iter()
            .filter(|case| case.problem().is_some() && case.failure().is_some());
        self.exhibit.as_ref().filter(|exhibit| !again.any(|case| exhibit.is_saved_as(&case.path)))
    }

    /// Returns the findings to save from a search that has stopped at a failure. A system's search
    /// may have passed differences in replies before that.
    fn kept_findings(&self) -> &[Finding] {
        let findings = &self.report.findings;
        match self.caller {
            Caller::Command { .. } => findings,
            _ => findings.get(..1).unwrap_or_default(),
        }
    }

    /// Names the failures of the open ones among `cases`, which a test that passes would hide.
    pub(crate) fn warn_of_open_cases<'a>(&self, cases: impl Iterator<Item = &'a Replayed>) {
        for line in cases.filter_map(Replayed::open_failure) {
            warn(&format!("{}: {line}", self.report.scenario));
        }
    }

    /// Saves and reports the unshrunk failures besides the first: those of a system, those with a
    /// draft, and with `all` a case of every other signature.
    pub(crate) fn save_later_findings(&self, all: bool) -> Vec<Reported> {
        let mut reports = Vec::new();
        let mut unreported = self.files.drafts.list();
        let mut explained = self.later.iter();
        let is_command = matches!(self.caller, Caller::Command { .. });
        let saves_all = all || is_command && self.report.broken.is_none();

        for finding in self.report.findings.iter().skip(self.exhibit.is_some().into()) {
            let signature = finding.anomaly.signature();
            let has_draft = unreported.extract_if(.., |(draft, _)| *draft == signature).count() > 0;
            if let Some(case) = explained.next() {
                reports.push(self.save_explained(finding, case));
            } else if has_draft || saves_all {
                reports.push(self.save_unexplained(finding));
            }
        }

        // Another thread has found these in cases that come after the search's end.
        let name = self.caller.title(&self.report.scenario);
        for (signature, path) in unreported {
            let path = self.caller.shown(&path);
            let text = format!("{name}   VIOLATED   {signature}\n  saved    {path}, not shrunk");
            reports.push(Reported { signature, source: Source::Cases(1), saved: Some(path), text });
        }
        reports
    }

    fn save_explained(&self, finding: &Finding, case: &Counterexample) -> Reported {
        Reported {
            signature: case.anomaly.signature(),
            source: Source::Cases(finding.count),
            text: self.tell_with(case, &page::Inside::default()),
            saved: self.save_case(case).ok().map(|path| self.caller.shown(&path)),
        }
    }

    fn save_unexplained(&self, finding: &Finding) -> Reported {
        let drafts = &self.files.drafts;
        let signature = finding.anomaly.signature();

        // A draft is the case of the fastest thread, but the report has the earliest seed.
        if drafts.text(finding).is_ok() {
            drafts.discard(&signature);
        }
        let saved = drafts.save(finding).map(|path| self.caller.shown(&path));

        let name = self.caller.title(&self.report.scenario);
        let mut lines = vec![format!("{name}   VIOLATED   {}", finding.anomaly)];
        lines.extend(drafts.origin(finding).map(|seed| self.caller.rerun_line(seed)));
        lines.push(match &saved {
            Ok(path) => format!("  saved    {path}, not shrunk"),
            Err(error) => format!("  unsaved  {error}"),
        });

        let source = Source::Cases(finding.count);
        Reported { signature, source, saved: saved.ok(), text: lines.join("\n") }
    }

    /// Asserts that a failure was found, as expected of a known-bad protocol or a mutant.
    /// Nothing is saved.
    ///
    /// # Panics
    /// If no failure was found.
    #[track_caller]
    pub fn assert_violated(&self) -> &Counterexample {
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
        self.exhibit.as_ref().map(|exhibit| self.save_case(exhibit))
    }

    fn save_case(&self, case: &Counterexample) -> Result<PathBuf, ReproError> {
        self.files.are_kept.store(true, Ordering::Relaxed);
        self.files.drafts.replace(case)
    }

    /// Formats the verdict and the trace of a shrunk case.
    pub(crate) fn show(&self, exhibit: &Counterexample) -> Vec<String> {
        let title = explorer::story::title(&exhibit.scenario, exhibit.mutant.as_deref());
        [exhibit.headline_as(&self.caller.title(&title))]
            .into_iter()
            .chain(exhibit.story.iter().cloned())
            .collect()
    }

    /// Saves the first failure, and returns its report.
    pub(crate) fn tell(&self, exhibit: &Counterexample) -> String {
        self.tell_with(exhibit, &self.inside)
    }

    fn tell_with(&self, exhibit: &Counterexample, inside: &page::Inside) -> String {
        let mut lines = self.show(exhibit);
        if let Some(why) = inside.why().filter(|_| !self.caller.is_scenario()) {
            lines.splice(1..1, details(why.needs().into_iter().chain(why.certainty())));
        }

        let seed = exhibit.token().filter(|_| is_verbose() || self.caller.prefers_seeds());
        if let Some(seed) = seed {
            lines.insert(1, self.caller.rerun_line(seed));
        }
        lines.push(format!("  signature  {}", exhibit.anomaly.signature()));

        let mut again = String::new();
        match self.save_case(exhibit) {
            Ok(path) => {
                // An earlier case with the same signature is kept instead.
                let same = exhibit.is_saved_as(&path);
                again = self.caller.replay(&path);
                let signature = exhibit.anomaly.signature();
                let draft = self
                    .files
                    .announced
                    .iter()
                    .find(|announced| announced.0 == signature && announced.1 != path);
                let path = self.caller.shown(&path);
                // Only a slow search has a draft, so this is progress, and no part of the report.
                if let Some((_, draft)) = draft {
                    let (name, draft) =
                        (self.caller.title(&exhibit.scenario), self.caller.shown(draft));
                    print(&format!("{name}: saved {path} in place of {draft}"));
                }
                lines.push(match same {
                    true => format!("  saved    {path}"),
                    false => format!("  known    {path}, another case of this signature"),
                });
                if seed.is_none() || is_verbose() {
                    lines.push(format!("  replay   {again}"));
                }
                if exhibit.cut_short && !self.caller.is_scenario() {
                    lines.push(
                        "  note     shrinking stopped early, so a smaller case may exist".into(),
                    );
                    lines.push(format!("  resume   {}", self.caller.command("shrink", &path)));
                }
                if self.caller.has_commands() && is_verbose() {
                    lines.push(format!("  why      {}", self.caller.command("why", &path)));
                }
            }
            Err(error) => lines.extend([format!("  unsaved  {error}"), exhibit.repro.clone()]),
        }
        let pages = &self.caller.pages();
        if exhibit.events.is_empty() {
            // The search was stopped before it could record the case.
        } else if !self.caller.is_scenario() {
            let folder = Folder::of_failure(exhibit, inside, &again, pages);
            lines.extend(self.caller.folder_lines(folder));
        } else if let Ok(path) = page::save(exhibit, inside, &again, pages) {
            lines.extend(details([format!("  view     {}", path.display())]));
        }
        // Files saved in CI are discarded, so print the case too.
        if repro::in_ci() {
            lines.push(exhibit.repro.clone());
        }
        lines.join("\n")
    }
}
