//! Client histories: the invocations and completions of operations, in the order of the run.
//!
//! The terms are Jepsen's. An operation is *invoked*, and completes with *ok* (it took effect),
//! *fail* (it never does) or *info* (unknown: it may take effect at any later time, or never).

pub mod clip;
#[cfg(feature = "recorded")]
mod formats;
mod intent;
mod malformed;
#[cfg(feature = "requests")]
pub mod requests;
#[cfg(feature = "text")]
pub mod text;

#[cfg(feature = "recorded")]
pub use formats::{Answer, ParsedHistory, edn, jsonl, recorded, sessions, terminal, value};
pub use intent::Intent;
pub use malformed::Malformed;

use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;

/// The party that runs an operation: a client, or code on a node. It runs one operation at a time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Actor {
    /// A client, by its number.
    Client(u16),
    /// Code on a node (a *role*) that records its own steps as operations. Holds the node's number.
    Role(u16),
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(number) => write!(f, "client {number}"),
            Self::Role(node) => write!(f, "the role of n{node}"),
        }
    }
}

/// What happened to an operation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum What<Op, Ret> {
    /// It was invoked.
    Invoke(Op),
    /// It took effect, with this result.
    Ok(Ret),
    /// It did not take effect, and never will.
    Fail(Cow<'static, str>),
    /// Its outcome is unknown.
    Info,
}

/// One event of a history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Event<Op, Ret> {
    /// Virtual time in nanoseconds since the start of the run.
    pub at: u64,
    /// The operation's number. Operations are numbered from 0 in the order of their invocations.
    pub op: u32,
    /// The actor that runs the operation.
    pub actor: Actor,
    /// The actor's logical process. The actor moves to a new process after each operation with an
    /// unknown outcome, because that operation may still be running.
    pub process: u32,
    /// For a client, the number of this call in the test case. For a role, the number of its step.
    pub call: u32,
    /// What happened.
    pub what: What<Op, Ret>,
}

/// The operations that clients observed, as events in the order of the run.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct History<Op, Ret> {
    /// The events.
    pub events: Vec<Event<Op, Ret>>,
}

/// The outcome of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome<'a, Ret> {
    /// It took effect, with this result.
    Ok(&'a Ret),
    /// It did not take effect, and never will.
    Fail,
    /// The outcome is unknown: it was recorded as *info*, or the operation never completed.
    Info,
}

/// An operation, with its invocation and completion combined.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Operation<'a, Op, Ret> {
    /// Its number in the history.
    pub id: u32,
    /// The actor that ran it.
    pub actor: Actor,
    /// For a client, the number of this call in the test case. For a role, the number of its step.
    pub call: u32,
    /// The request.
    pub op: &'a Op,
    /// The outcome.
    pub outcome: Outcome<'a, Ret>,
    /// Index of its invocation among the events.
    pub invoked: usize,
    /// Index of its completion among the events; `usize::MAX` while its outcome is unknown, because
    /// it may take effect at any later time.
    pub completed: usize,
}

impl<Op, Ret> History<Op, Ret> {
    /// Creates an empty history.
    pub fn new() -> Self {
        Self { events: Vec::new() }
    }

    /// Returns every operation, in order of invocation. The result is meaningful only if the
    /// history passes [`validate`](Self::validate).
    pub fn operations(&self) -> Vec<Operation<'_, Op, Ret>> {
        let mut operations: Vec<Operation<'_, Op, Ret>> = Vec::with_capacity(self.events.len() / 2);
        for (index, event) in self.events.iter().enumerate() {
            let outcome = match &event.what {
                What::Invoke(op) => {
                    operations.push(Operation {
                        id: event.op,
                        actor: event.actor,
                        call: event.call,
                        op,
                        outcome: Outcome::Info,
                        invoked: index,
                        completed: usize::MAX,
                    });
                    continue;
                }
                What::Ok(ret) => Outcome::Ok(ret),
                What::Fail(_) => Outcome::Fail,
                What::Info => continue,
            };
            if let Some(operation) = operations.get_mut(event.op as usize) {
                operation.outcome = outcome;
                operation.completed = index;
            }
        }
        operations
    }

    /// Converts the operations and answers to other types.
    pub fn map<Op2, Ret2>(
        self,
        mut op: impl FnMut(Op) -> Op2,
        mut ret: impl FnMut(Ret) -> Ret2,
    ) -> History<Op2, Ret2> {
        let events = self.events.into_iter().map(|event| {
            let Event { at, op: number, actor, process, call, what } = event;
            let what = match what {
                What::Invoke(asked) => What::Invoke(op(asked)),
                What::Ok(answer) => What::Ok(ret(answer)),
                What::Fail(why) => What::Fail(why),
                What::Info => What::Info,
            };
            Event { at, op: number, actor, process, call, what }
        });
        History { events: events.collect() }
    }

    /// Extracts the history of one object, in the types of a model. `op` converts an operation and
    /// `ret` its answer. An operation is left out if it failed, or if either function returns
    /// `None`. The remaining operations are renumbered, and keep their actor, process, call and
    /// time. The projection of a [malformed](Self::validate) history is malformed too.
    pub fn project<Op2, Ret2>(
        &self,
        mut op: impl FnMut(&Op) -> Option<Op2>,
        mut ret: impl FnMut(&Op, &Ret) -> Option<Ret2>,
    ) -> History<Op2, Ret2> {
        if let Err(malformed) = self.validate() {
            // Renumbering would hide the defect from the checkers. Return only the invalid event,
            // as a completion without an invocation, so that the result is malformed too.
            let Event { at, op, actor, process, call, .. } = self.events[malformed.event];
            let event = Event { at, op, actor, process, call, what: What::Info };
            return History { events: vec![event] };
        }
        let mut events = Vec::with_capacity(self.events.len());
        let mut number = 0;
        for operation in self.operations() {
            let answer = match operation.outcome {
                Outcome::Fail => continue,
                Outcome::Info => None,
                Outcome::Ok(answer) => match ret(operation.op, answer) {
                    None => continue,
                    answer => answer,
                },
            };
            let Some(asked) = op(operation.op) else { continue };
            let mut copy = |index: usize, what| {
                let Event { at, actor, process, call, .. } = self.events[index];
                events.push((index, Event { at, op: number, actor, process, call, what }));
            };
            copy(operation.invoked, What::Invoke(asked));
            if let Some(answer) = answer {
                copy(operation.completed, What::Ok(answer));
            }
            number += 1;
        }
        events.sort_by_key(|(index, _)| *index);
        History { events: events.into_iter().map(|(_, event)| event).collect() }
    }
}
