//! Linearizability: whether every operation can have taken effect at one moment between its
//! invocation and its completion, so that the answers are those of a sequential [`Model`].
//!
//! The history is cut into one part per object, and each part is judged by the cheapest method that
//! can ([`judge`]), the hard ones by turns ([`turns`]). An operation of unknown outcome may have
//! taken effect at any time after its invocation, or never; one that failed did not.

mod configs;
mod explain;
mod frontier;
mod judge;
mod lineage;
mod numbered;
mod online;
mod options;
mod order;
mod part;
mod report;
mod search;
mod sequential;
mod sweep;
mod taken;
mod turns;
mod used;
mod validate;

pub use explain::{Explanation, Told};
pub use online::Online;
pub use options::{Budget, Consistency, Method, Options};
pub use report::{PartReport, Report};
pub use validate::validate;

use crate::{Model, Verdict};
use explain::Words;
use history::{History, What};
use judge::Outcome;
use numbered::Numbered;
use part::{Part, Span};
use std::fmt::Debug;

/// The most model steps that [`linearizable`] takes. Storing a dead end counts as [`DEAD_END`]
/// steps. The limit is about half a second, or a few seconds if many operations have unknown
/// outcomes, because each step is then compared with more stored states.
pub const STEPS: u64 = 10_000_000;

/// How many steps a dead end counts as, for remembering and looking it up.
pub const DEAD_END: u64 = 16;

/// How many steps more for every operation, so that a long and easy history is judged to its end.
const STEPS_PER_OPERATION: u64 = 256;

/// Checks a history against a model. [`check`] does the same with options.
///
/// `Holds` if an order exists, `Violated` if none does: then the message names the first operation
/// to complete with an answer that no order explains. `Unknown` if neither was found within
/// [`STEPS`]: the search is exponential in how many operations overlap.
pub fn linearizable<M: Model>(model: &M, history: &History<M::Op, M::Ret>) -> Verdict {
    linearizable_within(steps(history), model, history)
}

/// Like [`linearizable`], with your own limit instead of [`STEPS`].
pub fn linearizable_within<M: Model>(
    steps: u64,
    model: &M,
    history: &History<M::Op, M::Ret>,
) -> Verdict {
    let spans = part::cut(model, history);
    let objects: Vec<_> = parts(model, history, &spans).map(Numbered::new).collect();
    numbered::judge(&objects, &numbered::lines(history), steps, &|line| words(history, line))
}

/// Checks a history against a model, and reports the methods used. [`Options`] sets the budget and
/// the threads, and asks for orders and explanations.
pub fn check<M>(model: &M, history: &History<M::Op, M::Ret>, options: &Options) -> Report
where
    M: Model<Op: Sync, Ret: Sync, Key: Sync> + Sync,
{
    let steps = options.budget.steps.unwrap_or_else(|| steps(history));
    let spans = part::cut(model, history);
    let parts: Vec<_> = parts(model, history, &spans).collect();
    let mut report = Report::default();
    if options.consistency == Consistency::Sequential {
        let (verdict, steps, peak) = sequential::judge(&parts, steps, options);
        report.verdict = verdict;
        report.parts.extend(parts.first().map(|part| PartReport {
            first: part.id(0),
            operations: spans.len(),
            unknown: spans.iter().filter(|(_, span)| span.completed == part::OPEN).count(),
            methods: vec![Method::DepthFirst],
            steps,
            peak,
        }));
        return report;
    }
    let mut found = Vec::with_capacity(parts.len());
    let add = |nth, judged| found.push((nth, judged));
    match options.threads {
        0 | 1 => turns::each(&parts, steps, options, add),
        threads => turns::each_on(threads, &parts, steps, options, add),
    }
    found.sort_unstable_by_key(|(nth, _)| *nth);
    for (nth, judged) in found {
        report.add(&parts[nth], &judged);
        let words = |line| words(history, line);
        let (verdict, explanation) = told(&parts[nth], judged.outcome, steps, options, &words);
        report.explanation = report.explanation.or(explanation);
        report.verdict = std::mem::replace(&mut report.verdict, Verdict::Holds).and(verdict);
    }
    report
}

fn steps<Op, Ret>(history: &History<Op, Ret>) -> u64 {
    STEPS + STEPS_PER_OPERATION * (history.events.len() as u64 / 2)
}

/// What was asked or answered in a line.
fn words<Op: Debug, Ret: Debug>(history: &History<Op, Ret>, line: u32) -> String {
    match &history.events[line as usize].what {
        What::Invoke(op) => format!("{op:?}"),
        What::Ok(ret) => format!("{ret:?}"),
        What::Fail(_) | What::Info => String::new(),
    }
}

/// One part per object.
fn parts<'a, M: Model>(
    model: &'a M,
    history: &'a History<M::Op, M::Ret>,
    spans: &'a [(M::Key, Span)],
) -> impl Iterator<Item = Part<'a, M>> {
    let events = history.events.as_slice();
    spans.chunk_by(|(a, _), (b, _)| a == b).map(move |spans| Part { model, events, spans })
}

/// What a part's findings mean, where `steps` is what all parts together may take. Of those that
/// are violated one is handed out, so that no other has to be explained.
fn told<M: Model>(
    part: &Part<'_, M>,
    outcome: Outcome,
    steps: u64,
    options: &Options,
    words: Words<'_>,
) -> (Verdict, Option<Explanation>) {
    match outcome {
        Outcome::Holds => (Verdict::Holds, None),
        Outcome::Violated(wrong) => {
            let (anomaly, explanation) = explain::told(part, wrong, steps, options, words);
            (Verdict::Violated(anomaly), explanation)
        }
        Outcome::Unknown(end) => {
            let (operations, why) = (part.len(), end.why(steps));
            let reason = format!("linearizable: {operations} operations on one object, and {why}");
            (Verdict::Unknown(reason), None)
        }
    }
}
