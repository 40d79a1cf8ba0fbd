//! Splits a history into subhistories: the operations on one object each. A subhistory refers to
//! the history's events by their indices, at eight bytes per operation.

use crate::Model;
use derive_where::derive_where;
use history::{Event, History, Operation, Outcome, What};

/// [`Span::completed`] of an operation of unknown outcome.
pub(crate) const OPEN: u32 = u32::MAX;

/// [`Span::completed`] of a failed operation, until it is dropped.
const FAILED: u32 = u32::MAX - 1;

/// The event indices of an operation's invocation and completion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Span {
    pub invoked: u32,
    /// [`OPEN`] while its outcome is unknown.
    pub completed: u32,
}

/// An operation that is not known to have failed, ready for a model's step.
#[derive_where(Clone, Copy)]
pub(crate) struct Call<'a, M: Model> {
    pub op: &'a M::Op,
    pub ret: Option<&'a M::Ret>,
    pub span: Span,
}

/// The operations of one object, in the order of their invocations.
#[derive_where(Clone, Copy)]
pub(crate) struct Subhistory<'a, M: Model> {
    pub model: &'a M,
    pub events: &'a [Event<M::Op, M::Ret>],
    pub spans: &'a [(M::Key, Span)],
}

/// Returns the spans of all operations that did not fail, sorted by key.
///
/// # Panics
///
/// If there are 2³² - 2 events or more.
pub(crate) fn spans_by_key<M: Model>(
    model: &M,
    history: &History<M::Op, M::Ret>,
) -> Vec<(M::Key, Span)> {
    assert!(history.events.len() < FAILED as usize, "a history of 4,294,967,294 events or more");
    let mut failed = false;
    let mut spans: Vec<(M::Key, Span)> = Vec::with_capacity(history.events.len() / 2);
    for (index, event) in (0_u32..).zip(&history.events) {
        let completed = match &event.what {
            What::Invoke(op) => {
                spans.push((model.key(op), Span { invoked: index, completed: OPEN }));
                continue;
            }
            What::Ok(_) => index,
            What::Fail(_) => FAILED,
            What::Info => continue,
        };
        failed |= completed == FAILED;
        if let Some((_, span)) = spans.get_mut(event.op as usize) {
            span.completed = completed;
        }
    }
    if failed {
        spans.retain(|(_, span)| span.completed != FAILED);
    }
    spans.sort_by(|(a, _), (b, _)| a.cmp(b));
    spans
}

impl<'a, M: Model> Subhistory<'a, M> {
    /// Returns the object's initial state.
    pub fn initial(&self) -> M::State {
        self.model.initial(&self.spans[0].0)
    }

    /// Returns the number of operations.
    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// Returns the operation at index `nth` of this subhistory.
    pub fn call(&self, nth: usize) -> Call<'a, M> {
        call(self.events, self.spans[nth].1)
    }

    /// Iterates over the operations in invocation order.
    pub fn calls(self) -> impl ExactSizeIterator<Item = Call<'a, M>> + Clone {
        self.spans.iter().map(move |(_, span)| call(self.events, *span))
    }

    /// Returns the history-wide ID of this subhistory's operation `nth`.
    pub fn id(&self, nth: usize) -> u32 {
        self.events[self.spans[nth].1.invoked as usize].op
    }

    /// Returns the operations as [`Model::decide`] takes them. Those that complete after the event
    /// `end` have an unknown outcome.
    pub fn operations_until(
        self,
        end: usize,
    ) -> impl ExactSizeIterator<Item = Operation<'a, M::Op, M::Ret>> + Clone {
        let operation = move |mut call: Call<'a, M>| {
            if call.span.completed as usize > end {
                (call.ret, call.span.completed) = (None, OPEN);
            }
            let Event { op: id, actor, call: number, .. } = self.events[call.span.invoked as usize];
            Operation {
                id,
                actor,
                call: number,
                op: call.op,
                outcome: call.ret.map_or(Outcome::Info, Outcome::Ok),
                invoked: call.span.invoked as usize,
                completed: match call.span.completed {
                    OPEN => usize::MAX,
                    index => index as usize,
                },
            }
        };
        self.calls().map(operation)
    }
}

fn call<M: Model>(events: &[Event<M::Op, M::Ret>], span: Span) -> Call<'_, M> {
    let What::Invoke(op) = &events[span.invoked as usize].what else {
        unreachable!("a span begins with an invocation");
    };
    let ret = match events.get(span.completed as usize).map(|event| &event.what) {
        Some(What::Ok(ret)) => Some(ret),
        _ => None,
    };
    Call { op, ret, span }
}
