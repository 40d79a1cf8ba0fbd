//! Shrinks a failure, and prepares its story and repro.

use super::story;
use crate::campaign::Finding;
use crate::case::erased::{AnyCase, Erased};
use crate::case::repro::{self, Repro};
use crate::case::runner::Runner;
use crate::case::text;
use crate::generate::{Narrow, from_seed};
use crate::shrink::{Deadline, Effort, Shrunk, shrink_case};
use checkers::Anomaly;
use std::path::Path;
use world::{Seed, TraceEvent};

/// A shrunk failing case, with its story and the text of its repro.
#[doc(alias = "counterexample")]
#[derive(Clone, Debug)]
pub struct Exhibit {
    /// The scenario's name.
    pub scenario: String,
    /// The planted bug, if any.
    pub mutant: Option<String>,
    /// The seed of the original case.
    pub seed: Seed,
    /// The digest of the original case's run.
    pub digest: u64,
    /// The violation.
    pub anomaly: Anomaly,
    /// The number of nodes after shrinking.
    pub nodes: usize,
    /// The number of calls and faults before shrinking. If the case was shrunk, this includes
    /// random message faults.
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

impl Exhibit {
    /// Returns whether `path` is this case's repro, and not an older one with the same signature.
    pub fn is_saved_as(&self, path: &Path) -> bool {
        path.file_stem().is_some_and(|id| *id == *repro::id(&self.repro))
    }
}

/// How often to rerun a case on a nondeterministic engine, waiting for it to fail.
const TRIES: u32 = 10;

/// The digest and signature of a failing run.
type Found = (u64, String);

/// Shrinks and describes a campaign's finding.
pub(crate) fn exhibit_finding(
    scenario: &dyn Erased,
    finding: &Finding,
    narrow: &Narrow,
    effort: Option<&Effort>,
) -> Option<Exhibit> {
    let runner = Runner::new(scenario, narrow.engine.as_ref());
    let kept = text::parse_case(scenario, &finding.case);
    let case = kept.unwrap_or_else(|_| from_seed(scenario, finding.seed, narrow));
    // If the campaign ignored a checker, the case may fail differently now that all checkers count.
    let found = (finding.digest, finding.anomaly.signature());
    let found = narrow.deaf_to.is_none().then_some(found).or_else(|| fails(runner, &case))?;
    exhibit_found(runner, case, found, effort)
}

/// Shrinks and describes a failing case. Returns `None` if it does not fail.
pub(crate) fn exhibit_case(
    runner: Runner<'_>,
    case: AnyCase,
    effort: Option<&Effort>,
) -> Option<Exhibit> {
    let found = fails(runner, &case)?;
    exhibit_found(runner, case, found, effort)
}

/// Runs a case, repeatedly on a nondeterministic engine, and returns its failure.
fn fails(runner: Runner<'_>, case: &AnyCase) -> Option<Found> {
    let runs = (0..tries(runner)).map(|_| runner.judge(case));
    let found = runs.into_iter().find(|run| run.verdict.is_violated())?;
    Some((found.digest, found.verdict.anomaly()?.signature()))
}

fn tries(runner: Runner<'_>) -> u32 {
    if runner.is_deterministic() { 1 } else { TRIES }
}

fn exhibit_found(
    runner: Runner<'_>,
    case: AnyCase,
    (digest, signature): Found,
    effort: Option<&Effort>,
) -> Option<Exhibit> {
    let scenario = runner.scenario();
    let seed = case.seed;
    let size = (case.calls.len(), case.faults.len());
    // A nondeterministic engine cannot shrink: a candidate might pass by chance.
    let shrunk = match effort.filter(|_| runner.is_deterministic()) {
        Some(effort) => shrink_case(runner, case, &signature, Deadline::new(effort)),
        None => Shrunk { case, runs: 0, steps: 0, before: size, after: size, cut_short: false },
    };
    let Shrunk { case, runs, before, after, cut_short, .. } = shrunk;
    let recorded = (0..tries(runner)).map(|_| runner.record(&case));
    let (outcome, record) = recorded.into_iter().find(|(run, _)| run.verdict.is_violated())?;
    let anomaly = outcome.verdict.anomaly()?.clone();
    let names = scenario.machine_names(&case);
    let story = story::tell_with_noise(scenario.shape().noise, &record, &case.faults, &names);
    let written = text::CaseFile::new(&case).ok()?;
    Some(Exhibit {
        scenario: scenario.name(),
        mutant: case.mutant.as_ref().map(ToString::to_string),
        seed,
        digest,
        nodes: case.nodes.len(),
        before,
        after,
        runs,
        cut_short,
        small_seed: case.seed,
        small_digest: outcome.digest,
        story,
        events: record.events,
        names,
        repro: Repro::open(&anomaly, outcome.digest, written)
            .on(runner.engine_name())
            .to_text()
            .unwrap_or_default(),
        anomaly,
    })
}
