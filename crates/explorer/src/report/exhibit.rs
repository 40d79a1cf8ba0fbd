//! A failure for people: its case made small, its story, its file.

use super::story;
use crate::campaign::Finding;
use crate::case::erased::{AnyCase, Erased};
use crate::case::repro::{self, Repro};
use crate::case::runner::Runner;
use crate::case::text;
use crate::generate::{Narrow, of_seed};
use crate::shrink::{Begun, Effort, Shrunk, shrink_on};
use checkers::Anomaly;
use std::path::Path;
use world::{Seed, TraceEvent};

/// A failing case, made small, in the form in which it is shown and saved.
#[derive(Clone, Debug)]
pub struct Exhibit {
    /// The scenario.
    pub scenario: String,
    /// The planted bug, if one is.
    pub mutant: Option<String>,
    /// The seed of the case as it was found.
    pub seed: Seed,
    /// The digest of that case's run.
    pub digest: u64,
    /// What is wrong.
    pub anomaly: Anomaly,
    /// Nodes of the small case.
    pub nodes: usize,
    /// Calls and faults before shrinking, random fates counted as faults if it was shrunk.
    pub before: (usize, usize),
    /// Calls and faults after.
    pub after: (usize, usize),
    /// Runs that shrinking took.
    pub runs: u64,
    /// Shrinking was ended before it was done: the case may be smaller.
    pub cut_short: bool,
    /// The seed of the small case, as its file has it: another one, if its dice need fewer faults.
    pub small_seed: Seed,
    /// The digest of the small case's run, as its file has it.
    pub small_digest: u64,
    /// What happened, in columns.
    pub story: Vec<String>,
    /// Every event of the small case's run.
    pub events: Vec<TraceEvent>,
    /// The machines' names, for `events`.
    pub names: Vec<String>,
    /// The text of the repro file.
    pub repro: String,
}

impl Exhibit {
    /// Whether a file is named after this case, and not after an older one of its signature.
    pub fn is_saved_as(&self, path: &Path) -> bool {
        path.file_stem().is_some_and(|id| *id == *repro::id(&self.repro))
    }
}

/// How often a case is run where runs differ, until it fails.
const TRIES: u32 = 10;

/// What is known of a failing run: its digest and its signature.
type Found = (u64, String);

/// Makes a campaign's finding small and tells it.
pub(crate) fn exhibit_finding(
    scenario: &dyn Erased,
    finding: &Finding,
    narrow: &Narrow,
    effort: Option<&Effort>,
) -> Option<Exhibit> {
    let runner = Runner::new(scenario, narrow.engine.as_ref());
    let kept = text::case(scenario, &finding.case);
    let case = kept.unwrap_or_else(|_| of_seed(scenario, finding.seed, narrow));
    // Who is deaf to a checker found something else than the case shows first.
    let found = (finding.digest, finding.anomaly.signature());
    let found = narrow.deaf_to.is_none().then_some(found).or_else(|| fails(runner, &case))?;
    exhibit_found(runner, case, found, effort)
}

/// Makes a failing case small and tells it; `None` if it does not fail.
pub(crate) fn exhibit_on(
    runner: Runner<'_>,
    case: AnyCase,
    effort: Option<&Effort>,
) -> Option<Exhibit> {
    let found = fails(runner, &case)?;
    exhibit_found(runner, case, found, effort)
}

/// Runs a case until it fails, where runs differ.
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
    // Where no run is like another, a failure is kept as it comes: what shrinking would leave out
    // might only have failed to fail.
    let shrunk = match effort.filter(|_| runner.is_deterministic()) {
        Some(effort) => shrink_on(runner, case, &signature, Begun::new(effort)),
        None => Shrunk { case, runs: 0, steps: 0, before: size, after: size, cut_short: false },
    };
    let Shrunk { case, runs, before, after, cut_short, .. } = shrunk;
    let recorded = (0..tries(runner)).map(|_| runner.record(&case));
    let (outcome, record) = recorded.into_iter().find(|(run, _)| run.verdict.is_violated())?;
    let anomaly = outcome.verdict.anomaly()?.clone();
    let names = scenario.machine_names(&case);
    let story = story::tell_without(scenario.shape().noise, &record, &case.faults, &names);
    let written = text::Written::new(&case).ok()?;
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
