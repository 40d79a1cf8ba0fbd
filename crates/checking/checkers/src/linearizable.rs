//! Linearizability: every operation appears to take effect atomically between its invocation and
//! its completion, with the results of a sequential [`Model`]. An operation with an unknown outcome
//! may take effect at any time after its invocation, or never; a failed one has no effect.
//!
//! A history is linearizable if the *subhistory* of each object is, so objects are checked apart.
//! A check passes through the modules in this order:
//!
//! | module | job |
//! |---|---|
//! | [`subhistory`] | splits the history by object |
//! | [`round_robin`] | shares the budget among the objects |
//! | [`portfolio`] | tries the algorithms on one object, the cheapest first |
//! | [`unseen`] | merges the states that no result shows |
//! | [`depth_first`] | one algorithm: Wing and Gong's backtracking search |
//! | [`just_in_time`] | another: Lowe's search, which tracks all possible states |
//! | [`explain`] | describes a violation, and finds the few operations that show it |
//! | [`report`] | holds the verdict and the statistics |
//!
//! The third algorithm is the model's own, [`Model::decide`]. The other modules are:
//!
//! | module | job |
//! |---|---|
//! | [`options`] | the budget, and what to report |
//! | [`metering`] | lets a harness lower the budget of a test's checks |
//! | [`type_erasure`] | lets [`linearizable`] compile the searches once for all models |
//! | [`online`] | checks a history while it is being recorded |
//! | [`sequential_consistency`] | checks that weaker property instead |
//! | [`validate`](mod@validate) | replays an order that was found, to confirm it |

mod depth_first;
mod explain;
mod just_in_time;
pub mod metering;
mod online;
mod options;
mod portfolio;
mod report;
mod round_robin;
mod sequential_consistency;
mod subhistory;
mod type_erasure;
mod unseen;
mod validate;

pub use explain::{Explanation, OperationText};
pub use online::Online;
pub use options::{Budget, Consistency, Method, Options};
pub use report::{PartReport, Report};
pub use validate::validate;

use crate::verdict::refusal;
use crate::{Cite, Model, SearchLimit, Verdict, by_call};
use explain::Wording;
use history::{History, What};
use portfolio::{Conclusion, GaveUp};
use std::fmt::Debug;
use subhistory::{Span, Subhistory};
use type_erasure::{Checked, ErasedModel};

/// The base budget of model steps for [`linearizable`]. Storing a dead end counts as [`DEAD_END`]
/// steps. The limit is about half a second, or a few seconds if many operations have unknown
/// outcomes, because each step is then compared with more stored states.
pub const STEPS: u64 = 10_000_000;

/// The cost in steps of storing a dead end and looking it up.
pub const DEAD_END: u64 = 16;

/// The extra budget per operation, so that a long but easy history is checked to its end.
const STEPS_PER_OPERATION: u64 = 256;

/// Checks a history against a model. [`check`] does the same with options.
///
/// Returns `Holds` if a linearization exists. Returns `Violated` if none does, with a message that
/// names the first operation to complete with a result that no order explains. Returns `Unknown` if
/// the budget of [`STEPS`] runs out: the search is exponential in the number of concurrent
/// operations. A [malformed](History::validate) history is `Unknown` too.
///
/// A service's search first allows far fewer steps, and may run the case again with all of them.
pub fn linearizable<M: Model>(model: &M, history: &History<M::Op, M::Ret>) -> Verdict {
    if let Some(refusal) = refusal("linearizable", history) {
        return refusal;
    }
    let steps = metering::base_steps() + steps_for_length(history);
    let Checked { verdict, steps } = check_erased(steps, model, history);
    metering::record(steps, &verdict);
    verdict
}

/// Like [`linearizable`], but with a budget of `steps` instead of [`STEPS`].
pub fn linearizable_within<M: Model>(
    steps: u64,
    model: &M,
    history: &History<M::Op, M::Ret>,
) -> Verdict {
    refusal("linearizable", history).unwrap_or_else(|| check_erased(steps, model, history).verdict)
}

/// Checks a well-formed history within `steps` steps.
fn check_erased<M: Model>(steps: u64, model: &M, history: &History<M::Op, M::Ret>) -> Checked {
    let spans = subhistory::spans_by_key(model, history);
    let objects: Vec<_> = split_by_object(model, history, &spans).map(ErasedModel::new).collect();
    let wording = Wording { event: &|index| event_text(history, index), cite: &by_call };
    type_erasure::check_all(&objects, &type_erasure::erase_events(history), steps, wording)
}

/// Checks a history against a model, and reports the methods used. [`Options`] sets the budget and
/// the threads, and asks for orders and explanations.
pub fn check<M>(model: &M, history: &History<M::Op, M::Ret>, options: &Options) -> Report
where
    M: Model<Op: Sync, Ret: Sync, Key: Sync> + Sync,
{
    check_citing(model, history, options, &by_call).0
}

/// Like [`check`], but names operations with `cite`. Also returns the first limit at which a search
/// for a linearization gave up.
pub fn check_citing<M: Model<Op: Sync, Ret: Sync, Key: Sync> + Sync>(
    model: &M,
    history: &History<M::Op, M::Ret>,
    options: &Options,
    cite: Cite<'_>,
) -> (Report, Option<SearchLimit>) {
    if let Some(verdict) = refusal("linearizable", history) {
        return (Report { verdict, ..Report::default() }, None);
    }
    let steps = options.budget.steps.unwrap_or_else(|| STEPS + steps_for_length(history));
    let spans = subhistory::spans_by_key(model, history);
    let subhistories: Vec<_> = split_by_object(model, history, &spans).collect();
    let mut report = Report::default();
    if options.consistency == Consistency::Sequential {
        let (verdict, steps, peak) = sequential_consistency::check(&subhistories, steps, options);
        report.verdict = verdict;
        report.parts.extend(subhistories.first().map(|subhistory| PartReport {
            first: subhistory.id(0),
            operations: spans.len(),
            unknown: spans.iter().filter(|(_, span)| span.completed == subhistory::OPEN).count(),
            methods: vec![Method::DepthFirst],
            steps,
            peak,
        }));
        return (report, None);
    }
    let mut found = Vec::with_capacity(subhistories.len());
    let add = |nth, result| found.push((nth, result));
    match options.threads {
        0 | 1 => round_robin::check_all(&subhistories, steps, options, add),
        threads => round_robin::check_all_in_parallel(threads, &subhistories, steps, options, add),
    }
    found.sort_by_key(|(nth, _)| *nth);
    let limit = found.iter().find_map(|(_, result)| match result.outcome {
        Conclusion::Unknown(GaveUp::Limit(limit)) => Some(limit),
        _ => None,
    });
    let wording = Wording { event: &|index| event_text(history, index), cite };
    for (nth, result) in found {
        report.add(&subhistories[nth], &result);
        let (verdict, explanation) =
            to_verdict(&subhistories[nth], result.outcome, steps, options, wording);
        report.explanation = report.explanation.or(explanation);
        report.verdict = std::mem::replace(&mut report.verdict, Verdict::Holds).and(verdict);
    }
    (report, limit)
}

fn steps_for_length<Op, Ret>(history: &History<Op, Ret>) -> u64 {
    STEPS_PER_OPERATION * (history.events.len() as u64 / 2)
}

/// Formats the operation or the result of the event at `index`.
fn event_text<Op: Debug, Ret: Debug>(history: &History<Op, Ret>, index: u32) -> String {
    match &history.events[index as usize].what {
        What::Invoke(op) => format!("{op:?}"),
        What::Ok(ret) => format!("{ret:?}"),
        What::Fail(_) | What::Info => String::new(),
    }
}

/// Groups the spans into one subhistory per object.
fn split_by_object<'a, M: Model>(
    model: &'a M,
    history: &'a History<M::Op, M::Ret>,
    spans: &'a [(M::Key, Span)],
) -> impl Iterator<Item = Subhistory<'a, M>> {
    let events = history.events.as_slice();
    spans.chunk_by(|(a, _), (b, _)| a == b).map(move |spans| Subhistory { model, events, spans })
}

/// Converts a subhistory's outcome to a verdict. `steps` is the budget of the whole check. At most
/// one violated subhistory reaches this function, so only one is explained.
fn to_verdict<M: Model>(
    subhistory: &Subhistory<'_, M>,
    outcome: Conclusion,
    steps: u64,
    options: &Options,
    wording: Wording<'_>,
) -> (Verdict, Option<Explanation>) {
    match outcome {
        Conclusion::Holds => (Verdict::Holds, None),
        Conclusion::Violated(violation) => {
            let (anomaly, explanation) =
                explain::describe_violation(subhistory, violation, steps, options, wording);
            (Verdict::Violated(anomaly), explanation)
        }
        Conclusion::Unknown(end) => {
            let (operations, why) = (subhistory.len(), end.why(steps, options.budget.memory));
            let reason = format!("linearizable: {operations} operations on one object, and {why}");
            (Verdict::Unknown(reason), None)
        }
    }
}
