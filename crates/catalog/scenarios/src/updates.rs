//! Checks that each update takes effect at most once, and that its response matches whether it took
//! effect.

use checkers::Judged;
use checkers::idempotency::{Answer, Idempotency};
use history::{Event, What};
use std::collections::BTreeMap;
use std::fmt::{self, Debug};

/// A call's number, formatted for violation messages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Call(pub(crate) u32);

impl Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "call {}", self.0)
    }
}

/// Feeds the updates in a history to an idempotency checker, incrementally.
pub(crate) struct Updates<Op, Ret> {
    /// Keyed by call number, which is unique in a case.
    pub(crate) checker: Idempotency<Call, Op, Ret>,
    /// The call number and operation of each update, by its number in the history.
    invoked: BTreeMap<u32, (Call, Op)>,
    events_read: usize,
}

impl<Op, Ret> Default for Updates<Op, Ret> {
    fn default() -> Self {
        Self { checker: Idempotency::default(), invoked: BTreeMap::new(), events_read: 0 }
    }
}

impl<Op: Copy + Eq + Debug, Ret: Clone + Eq + Debug> Updates<Op, Ret> {
    /// Checks the events added since this method last ran, except those of read-only operations.
    pub(crate) fn read(&mut self, events: &[Event<Op, Ret>], only_reads: fn(Op) -> bool) -> Judged {
        for event in &events[self.events_read..] {
            match (&event.what, self.invoked.get(&event.op)) {
                (&What::Invoke(op), _) if !only_reads(op) => {
                    self.invoked.insert(event.op, (Call(event.call), op));
                    self.checker.asked(Call(event.call), op);
                }
                (What::Ok(ret), Some(&(call, op))) => {
                    self.checker.answered(call, op, Answer::Done(ret.clone()))?
                }
                (What::Fail(_), Some(&(call, op))) => {
                    self.checker.answered(call, op, Answer::Failed)?
                }
                _ => {}
            }
        }
        self.events_read = events.len();
        Ok(())
    }
}
