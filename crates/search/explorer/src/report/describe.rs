//! Turns a finished run into a [`Counterexample`] or a [`Rerun`]. Nothing here runs a case: the
//! runner only tells about its scenario and its engine.

use super::counterexample::{self, Counterexample, Rerun};
use super::trace;
use crate::case::erased::AnyCase;
use crate::case::repro::Repro;
use crate::case::runner::{Runner, size};
use crate::case::text;
use crate::run::result::RunResult;
use crate::search::Single;
use crate::shrink::Shrunk;
use checkers::{Anomaly, field};

/// Describes a search of one case, whatever its verdict. `flags` run that case again.
pub(crate) fn describe_single(runner: Runner<'_>, single: Single, flags: &[String]) -> Rerun {
    let Single { case, run, report } = single;
    let story = trace::tell_run(runner, &run, &case).lines;

    let failure = describe(runner, unshrunk(case), run);
    let new_failure = failure.filter(|_| report.known.is_empty());
    Rerun { report, story, counterexample: new_failure.map(|failure| failure.with_origin(flags)) }
}

/// Wraps a case that the shrinker has not seen.
pub(crate) fn unshrunk(case: AnyCase) -> Shrunk<AnyCase> {
    let size = size(&case);
    Shrunk { case, runs: 0, steps: 0, before: size, after: size, cut_short: false }
}

/// Describes a recorded run of a case. Returns `None` if it did not fail.
pub(crate) fn describe(
    runner: Runner<'_>,
    shrunk: Shrunk<AnyCase>,
    run: RunResult,
) -> Option<Counterexample> {
    let trace::Trace { lines: story, links } = trace::tell_run(runner, &run, &shrunk.case);
    let repro = repro_of(runner, &shrunk.case, &run)?;
    let RunResult { outcome, record, .. } = run;

    let bare = bare(runner, shrunk, outcome.verdict.anomaly()?, outcome.digest);
    Some(Counterexample { story, links, events: record.events, repro, ..bare })
}

/// Describes a failing case whose recorded run was abandoned. Returns `None` if it cannot be saved.
pub(crate) fn without_trace(
    runner: Runner<'_>,
    shrunk: Shrunk<AnyCase>,
    anomaly: &Anomaly,
    digest: u64,
) -> Option<Counterexample> {
    let written = text::CaseFile::new(&shrunk.case).ok()?;
    let repro =
        Repro::open(anomaly, digest, written).on(runner.properties.engine).to_text().ok()?;

    let why = "the search was stopped before it could record this case; a replay shows its trace";
    let story = vec![field!("note", "{why}").to_string()];
    Some(Counterexample { story, repro, cut_short: true, ..bare(runner, shrunk, anomaly, digest) })
}

/// Returns a counterexample without a trace, events or a repro.
fn bare(
    runner: Runner<'_>,
    Shrunk { case, runs, before, after, cut_short, .. }: Shrunk<AnyCase>,
    anomaly: &Anomaly,
    digest: u64,
) -> Counterexample {
    Counterexample {
        mutant: case.mutant.as_ref().map(ToString::to_string),
        nodes: case.nodes.len(),
        before,
        after,
        runs,
        cut_short,
        names: runner.scenario().machine_names(&case),
        ..counterexample::bare(runner.scenario().name(), case.seed, digest, anomaly.clone())
    }
}

/// Returns the text of an open repro for a run. Returns `None` if it did not fail.
pub(crate) fn repro_of(runner: Runner<'_>, case: &AnyCase, run: &RunResult) -> Option<String> {
    let (anomaly, written) = (run.outcome.verdict.anomaly()?, text::CaseFile::new(case).ok()?);
    let repro = Repro::open(anomaly, run.outcome.digest, written).on(runner.properties.engine);
    Some(repro.to_text().unwrap_or_default() + &runner.context(case, run).to_text())
}
