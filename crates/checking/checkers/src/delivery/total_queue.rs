//! Jepsen's `total-queue`: every enqueued element is eventually dequeued.

use super::of_value;
use crate::models::{QueueOp, QueueRet};
use crate::verdict::refusal;
use crate::{Cite, Verdict, by_call};
use history::{Actor, History, Outcome};
use std::collections::BTreeMap;
use std::fmt::Debug;

/// A checker for a queue that is drained at the end of the run. It ignores order, and by default
/// reports only lost and phantom elements.
///
/// ```
/// use checkers::delivery::TotalQueue;
/// use checkers::models::{QueueOp, QueueRet};
/// use history::{Actor, Event, History, What};
///
/// let line = |op, what| Event { at: 0, op, actor: Actor::Client(1), process: 0, call: op, what };
/// let history = History { events: vec![
///     line(0, What::Invoke(QueueOp::Enqueue(4))),
///     line(0, What::Ok(QueueRet::Done)),
///     line(1, What::Invoke(QueueOp::Dequeue)),
///     line(1, What::Ok(QueueRet::Empty)),
/// ] };
/// assert_eq!(
///     TotalQueue::default().check(&history).anomaly().unwrap().message,
///     "4 was enqueued by client 1 (call 0), but never dequeued",
/// );
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TotalQueue {
    /// Whether to report an element that is dequeued more often than it was enqueued.
    pub exactly_once: bool,
}

/// The counts for one element.
#[derive(Clone, Copy, Default)]
struct Count {
    /// The number of enqueues that did not fail.
    begun: u64,
    acknowledged: u64,
    dequeued: u64,
    /// The actor and call number of the last enqueue.
    by: Option<(Actor, u32)>,
}

impl TotalQueue {
    /// Checks a history in O(n log n) time.
    ///
    /// A dequeue with an unknown outcome may have removed an element, so the verdict is `Unknown`
    /// if such dequeues could account for all missing elements. It is also `Unknown` if no dequeue
    /// completed.
    pub fn check<V: Ord + Debug>(&self, history: &History<QueueOp<V>, QueueRet<V>>) -> Verdict {
        self.check_citing(history, &by_call)
    }

    /// Like [`check`](Self::check), but names operations with `cite`.
    pub fn check_citing<V: Ord + Debug>(
        &self,
        history: &History<QueueOp<V>, QueueRet<V>>,
        cite: Cite<'_>,
    ) -> Verdict {
        if let Some(refusal) = refusal("delivery", history) {
            return refusal;
        }
        let mut counts: BTreeMap<&V, Count> = BTreeMap::new();
        let (mut dequeues, mut unanswered) = (0_u64, 0_u64);
        for operation in history.operations() {
            let who = (operation.actor, operation.call);
            match (operation.op, operation.outcome) {
                (QueueOp::Enqueue(element), outcome) => {
                    let count = counts.entry(element).or_default();
                    count.begun += u64::from(!matches!(outcome, Outcome::Fail));
                    count.acknowledged += u64::from(matches!(outcome, Outcome::Ok(_)));
                    count.by = Some(who);
                }
                (QueueOp::Dequeue, Outcome::Ok(ret)) => {
                    dequeues += 1;
                    let QueueRet::Value(element) = ret else { continue };
                    counts.entry(element).or_default().dequeued += 1;
                }
                (QueueOp::Dequeue, Outcome::Info) => unanswered += 1,
                (QueueOp::Dequeue, Outcome::Fail) => {}
            }
        }
        if dequeues == 0 {
            return Verdict::Unknown("delivery: no dequeue completed".into());
        }
        let mut missing = 0;
        let mut lost = None;
        for (element, count) in &counts {
            let Count { begun, acknowledged, dequeued, by } = *count;
            if dequeued > 0 && begun == 0 {
                let how =
                    if by.is_some() { "every enqueue of it failed" } else { "nobody enqueued it" };
                let message = format!("was dequeued, and {how}");
                return Verdict::Violated(*of_value("phantom", element, message));
            }
            if self.exactly_once && dequeued > begun {
                let message =
                    format!("was dequeued more often than enqueued: {dequeued} to {begun}");
                return Verdict::Violated(*of_value("duplicate", element, message));
            }
            if acknowledged > dequeued {
                missing += acknowledged - dequeued;
                lost = lost.or(by.map(|by| (element, by)));
            }
        }
        match lost {
            Some((element, (actor, call))) if missing > unanswered => {
                let by = cite(actor, call);
                let message = format!("was enqueued by {by}, but never dequeued");
                Verdict::Violated(*of_value("lost", element, message))
            }
            Some(_) => Verdict::Unknown(format!(
                "delivery: elements missing at the end: {missing}; dequeues with an unknown \
                 outcome, which may have removed them: {unanswered}"
            )),
            None => Verdict::Holds,
        }
    }
}
