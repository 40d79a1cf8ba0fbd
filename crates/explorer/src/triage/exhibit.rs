//! Shrinks a failure, and prepares its story and repro.

use crate::campaign::{Broken, Budget, Finding, Report, SeedToken};
use crate::case::erased::{AnyCase, Erased};
use crate::case::repro::{self, Repro};
use crate::case::runner::Runner;
use crate::case::{repeat, text};
use crate::generate::CaseOptions;
use crate::report::story;
use crate::run::abandon::unless_abandoned;
use crate::run::engine::Traced;
use crate::search::case_of;
use crate::shrink::{Deadline, Depth, Effort, Shrunk, shrink_case};
use checkers::Anomaly;
use serde::{Deserialize, Serialize};
use std::path::Path;
use world::parts::Tag;
use world::{Seed, TraceEvent};

/// A shrunk failing case, with its story and the text of its repro.
#[doc(alias = "counterexample")]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Counterexample {
    /// The scenario's name.
    pub scenario: String,
    /// The planted bug, if any.
    pub mutant: Option<String>,
    /// The seed in the original case. To rerun that case, use [`Counterexample::token`].
    pub seed: Seed,
    /// The digest of the original case's run.
    pub digest: u64,
    /// The violation.
    pub anomaly: Anomaly,
    /// The number of nodes after shrinking.
    pub nodes: usize,
    /// The numbers of calls and of faults before shrinking. If the case was shrunk, the fault count
    /// includes the random message faults of the original run.
    pub before: (usize, usize),
    /// The number of calls and faults after shrinking.
    pub after: (usize, usize),
    /// The number of runs that shrinking took.
    pub runs: u64,
    /// Whether shrinking stopped early, so that a smaller case may exist.
    pub cut_short: bool,
    /// The seed in the shrunk case. The shrinker changes it if another seed needs fewer faults.
    pub small_seed: Seed,
    /// The digest of the shrunk case's run.
    pub small_digest: u64,
    /// The lines of the story.
    pub story: Vec<String>,
    /// Every event of the shrunk case's run.
    pub events: Vec<TraceEvent>,
    /// The machines' names, for `events`.
    pub names: Vec<String>,
    /// The text of the repro file.
    pub repro: String,
}

impl Counterexample {
    /// Returns whether `path` is this case's repro, and not an older one with the same signature.
    pub fn is_saved_as(&self, path: &Path) -> bool {
        path.file_stem().is_some_and(|id| *id == *repro::id(&self.repro))
            || repro::read(path).is_ok_and(|text| text == self.repro)
    }

    /// Records in the repro the flags that find this failure again, from [`SeedToken::flags`].
    #[must_use]
    pub fn with_origin(self, flags: &[String]) -> Self {
        match repro::origin(&self.repro) {
            Some(_) => self,
            None => Self { repro: repro::with_origin(&self.repro, flags), ..self },
        }
    }

    /// Undoes [`Counterexample::with_origin`], for a case that no seed generates.
    #[doc(hidden)]
    #[must_use]
    pub fn without_origin(self) -> Self {
        let Some(flags) = repro::origin(&self.repro) else { return self };
        Self { repro: self.repro.replacen(&repro::origin_lines(&flags), "", 1), ..self }
    }

    /// Returns the seed that finds this failure again. `None` if it has no [`repro::origin`].
    pub fn token(&self) -> Option<SeedToken> {
        repro::origin(&self.repro)?.get(1)?.parse().ok()
    }

    /// Formats the size of the shrunk case, as in `2 ops, 0 faults, 1 hold`.
    #[doc(hidden)]
    pub fn size(&self) -> String {
        let count = |tag: Tag| {
            self.events.iter().filter(|event| event.tag().as_ref() == Some(&tag)).count()
        };

        // A case does not list a stall among its faults, although it amounts to a pause.
        let (calls, faults) = self.after;
        let mut parts = vec![story::size((calls, faults + count(Tag::Stall)))];
        for (number, noun) in [(count(Tag::Hold), "hold"), (count(Tag::Preemption), "preemption")] {
            parts.extend((number > 0).then(|| story::plural(number, noun)));
        }
        parts.join(", ")
    }

    /// Returns the two lines that start the report of this failure.
    pub fn headline(&self) -> String {
        self.headline_as(&story::title(&self.scenario, self.mutant.as_deref()))
    }

    /// Like [`Counterexample::headline`], with another name for the test.
    #[doc(hidden)]
    pub fn headline_as(&self, title: &str) -> String {
        let seed = self.token().map(|token| format!("seed {token} · ")).unwrap_or_default();
        let shrunk = if self.runs == 0 { "not shrunk:" } else { "shrunk to" };
        let nodes = story::plural(self.nodes, "node");
        let size = self.size();
        let (anomaly, digest) = (&self.anomaly, repro::hex(self.small_digest));
        format!(
            "{title}   VIOLATED   {anomaly}\n  {seed}{shrunk} {nodes}, {size} · digest {digest}"
        )
    }
}

/// The result of running one case once.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Rerun {
    /// The report of a campaign with only this case.
    pub report: Report,
    /// The failure, not shrunk. `None` if the case passes, or its failure is a known one.
    pub exhibit: Option<Counterexample>,
    /// The lines of the story, whatever the verdict.
    pub story: Vec<String>,
}

/// The maximum number of attempts to make a case fail on a nondeterministic engine.
const TRIES: u32 = 10;

/// The line that takes the place of a story.
const NO_STORY: &str =
    "  note     the search was stopped before it could record this case; a replay shows its story";

/// Runs the case that a token identifies, once. Generating that case may take additional runs.
pub(crate) fn rerun(
    scenario: &dyn Erased,
    token: SeedToken,
    budget: &Budget,
) -> Result<Rerun, String> {
    let narrow = &budget.narrow;
    let runner = narrow.runner(scenario);
    let case = token.case(runner, narrow)?;
    let run = runner.with_logs().trace(&case);
    let story = story::tell_run(runner, &run, &case);
    let report = token.report(scenario, budget, &case, run.outcome.clone());
    let exhibit = describe(runner, unshrunk(runner, case), run);
    let exhibit = exhibit.filter(|_| report.known.is_empty());
    Ok(Rerun { report, story, exhibit: exhibit.map(|one| one.with_origin(&token.flags(narrow))) })
}

/// Shrinks and describes a campaign's finding.
pub(crate) fn exhibit_finding(
    scenario: &dyn Erased,
    finding: &Finding,
    narrow: &CaseOptions,
    effort: Option<&Effort>,
) -> Result<Counterexample, Broken> {
    let kept = text::parse_case(scenario, &finding.case);
    let case = kept.unwrap_or_else(|_| case_of(scenario, finding.seed, narrow));
    let runner = Runner::new(scenario, narrow.engine.as_ref());
    let cold_digest = runner.has_snapshots().then_some(finding.digest);

    let describe = || shrink_and_describe(runner, case.clone(), effort, cold_digest, Depth::Quick);
    let described = match unless_abandoned(describe) {
        Some(described) => described?,
        None => without_story(runner, unshrunk(runner, case), &finding.anomaly, finding.digest),
    };
    described.ok_or_else(|| Broken::Nondeterminism {
        seed: finding.seed,
        event: format!("it failed ({}), but not on a second run", finding.anomaly),
    })
}

/// Shrinks and describes a failing case. Returns `None` if it does not fail.
///
/// # Errors
/// If the case or the shrunk one does not run the same way each time.
pub(crate) fn exhibit_case(
    runner: Runner<'_>,
    case: AnyCase,
    effort: Option<&Effort>,
) -> Result<Option<Counterexample>, Broken> {
    let takes_snapshots = runner.has_snapshots() && effort.is_some();
    let cold_digest = takes_snapshots.then(|| runner.judge(&case).digest);
    shrink_and_describe(runner, case, effort, cold_digest, Depth::Thorough)
}

/// Implements [`exhibit_case`]. The shrinker's snapshots can change the original case's digest, so
/// `cold_digest` is reported instead, if there is one.
fn shrink_and_describe(
    runner: Runner<'_>,
    case: AnyCase,
    effort: Option<&Effort>,
    cold_digest: Option<u64>,
    depth: Depth,
) -> Result<Option<Counterexample>, Broken> {
    let seed = case.seed;
    let unrepeatable = |event| Broken::Nondeterminism { seed, event };
    let tries = if runner.is_deterministic() { 1 } else { TRIES };
    let failing = |case: &AnyCase| {
        let mut runs = (0..tries).map(|_| runner.with_logs().trace(case));
        runs.find(|run| run.outcome.verdict.is_violated())
    };
    // On the simulated kernel every run is expensive, so each one here is also one that the
    // shrinker needs. Only the result is then checked with another.
    let is_thrifty = runner.sees_syscalls() && effort.is_some();
    let reused = is_thrifty.then(|| runner.for_shrinking().trace(&case));
    let reused = reused.filter(|run| run.outcome.verdict.is_violated());
    let Some(run) = reused.or_else(|| failing(&case)) else { return Ok(None) };
    let first = run.outcome.clone();
    // With snapshots, the search's own run can serve as the second, which saves a slow start.
    if !is_thrifty && cold_digest != Some(first.digest) {
        repeat::check(runner, &case, &first).map_err(unrepeatable)?;
    }
    // Shrinking needs a deterministic engine. On any other, a candidate might pass by chance.
    let effort = effort.filter(|_| runner.is_deterministic());
    let (Some(effort), Some(anomaly)) = (effort, first.verdict.anomaly()) else {
        return Ok(describe(runner, unshrunk(runner, case), run));
    };
    let (signature, deadline) = (anomaly.signature(), Deadline::new(effort));
    let shrunk = shrink_case(runner, case.clone(), &signature, deadline, depth);
    let digest = cold_digest.unwrap_or(first.digest);
    let of_original = |exhibit| Counterexample { seed, digest, ..exhibit };

    let Some(run) = unless_abandoned(|| runner.with_logs().trace(&shrunk.case)) else {
        // This needs no run, because the engine remembers the shrinker's outcomes.
        let outcome = runner.for_shrinking().judge(&shrunk.case);
        let describe = |anomaly| without_story(runner, shrunk, anomaly, outcome.digest);
        return Ok(outcome.verdict.anomaly().and_then(describe).map(of_original));
    };
    let outcome = &run.outcome;
    let is_confirmed =
        is_thrifty && repeat::agree(outcome, &runner.for_shrinking().judge(&shrunk.case));
    if !is_confirmed && runner.blame_snapshots(&shrunk.case) {
        return shrink_and_describe(runner, case, Some(effort), cold_digest, depth);
    }
    if !outcome.verdict.is_violated() {
        return Err(unrepeatable(repeat::explain(runner, &shrunk.case, &first, outcome)));
    }
    if !is_confirmed {
        repeat::check(runner, &shrunk.case, outcome).map_err(unrepeatable)?;
    }
    Ok(describe(runner, shrunk, run).map(of_original))
}

fn unshrunk(runner: Runner<'_>, case: AnyCase) -> Shrunk<AnyCase> {
    let size = runner.size(&case);
    Shrunk { case, runs: 0, steps: 0, before: size, after: size, cut_short: false }
}

/// Describes a recorded run of a case. Returns `None` if it did not fail.
fn describe(runner: Runner<'_>, shrunk: Shrunk<AnyCase>, run: Traced) -> Option<Counterexample> {
    let story = story::tell_run(runner, &run, &shrunk.case);
    let repro = repro_of(runner, &shrunk.case, &run)?;
    let Traced { outcome, record, .. } = run;

    let bare = bare(runner, shrunk, outcome.verdict.anomaly()?, outcome.digest);
    Some(Counterexample { story, events: record.events, repro, ..bare })
}

/// Describes a failing case whose recorded run was abandoned. Returns `None` if it cannot be saved.
fn without_story(
    runner: Runner<'_>,
    shrunk: Shrunk<AnyCase>,
    anomaly: &Anomaly,
    digest: u64,
) -> Option<Counterexample> {
    let written = text::CaseFile::new(&shrunk.case).ok()?;
    let repro = Repro::open(anomaly, digest, written).on(runner.engine_name()).to_text().ok()?;

    let story = vec![NO_STORY.to_owned()];
    Some(Counterexample { story, repro, cut_short: true, ..bare(runner, shrunk, anomaly, digest) })
}

/// Returns a counterexample without a story, events or a repro.
fn bare(
    runner: Runner<'_>,
    Shrunk { case, runs, before, after, cut_short, .. }: Shrunk<AnyCase>,
    anomaly: &Anomaly,
    digest: u64,
) -> Counterexample {
    Counterexample {
        scenario: runner.scenario().name(),
        mutant: case.mutant.as_ref().map(ToString::to_string),
        seed: case.seed,
        digest,
        anomaly: anomaly.clone(),
        nodes: case.nodes.len(),
        before,
        after,
        runs,
        cut_short,
        small_seed: case.seed,
        small_digest: digest,
        story: Vec::new(),
        events: Vec::new(),
        names: runner.scenario().machine_names(&case),
        repro: String::new(),
    }
}

/// Returns the text of an open repro for a run. Returns `None` if it did not fail.
pub(super) fn repro_of(runner: Runner<'_>, case: &AnyCase, run: &Traced) -> Option<String> {
    let (anomaly, written) = (run.outcome.verdict.anomaly()?, text::CaseFile::new(case).ok()?);
    let repro = Repro::open(anomaly, run.outcome.digest, written).on(runner.engine_name());
    Some(repro.to_text().unwrap_or_default() + &runner.context(case, run).to_text())
}
