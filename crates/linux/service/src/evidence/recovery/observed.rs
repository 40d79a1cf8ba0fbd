//! The evidence of one run about recovery: how operations ended, and which machines exit.
//!
//! The parent module compares this with the evidence of runs without faults. The *heal* is the end
//! of all faults. A *round* is one run of the final command, or of a client, after the heal. A
//! *refusal* is a failure that a healthy system may return, such as "sold out".

use crate::evidence::judge::{Event, Role};
use checkers::Anomaly;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A command that exits sooner than this after its last send has not waited for a reply.
const MIN_TIMEOUT_NS: u64 = 500_000_000;

/// How an operation has ended, from worst to best. An error is known by its fingerprint.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub enum Response {
    /// No machine has replied.
    #[default]
    Silent,
    /// A machine has replied, and the client does not take that for a refusal.
    Error(u64),
    /// A machine has replied, and the client has recorded `fail` without a mark.
    Fail(u64),
    /// It has succeeded, or the client or the model says that its refusal is healthy.
    Answered,
}

/// One attempt at an operation, after it has ended.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Asked {
    /// Its `f` in the history.
    pub function: String,
    /// Its key, if it belongs to the final command.
    pub key: Option<String>,
    /// When it has started.
    pub start: Duration,
    /// How it has ended.
    pub response: Response,
    /// The machine that has replied last.
    pub machine: Option<u16>,
    /// Whether the checker's model can refuse its function, as with acquiring a held lock.
    pub is_conditional: bool,
    /// Whether a client's operation on its key has succeeded.
    pub is_touched: bool,
}

/// An exit of a machine's program after the heal, with a status that `restart` does not list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct LateExit {
    /// When the program starts again.
    pub(crate) at: Duration,
    /// The machine's name.
    pub(crate) name: String,
    /// The name that the machine shares with its replicas.
    pub(crate) group: String,
    pub(crate) status: Option<i32>,
    /// The description of the exit for the user.
    pub(crate) text: String,
}

/// A machine that has exited with 0 and stays down, as a one-off task such as a migration does.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct FinishedTask {
    /// The name that the machine shares with its replicas.
    pub(crate) group: String,
    /// The violation to report if it is no task after all. `None` if no fault preceded the exit.
    pub(crate) failure: Option<Anomaly>,
}

/// An operation that has ended with `fail` while `available_during` required an answer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct RequiredCall {
    pub(crate) asked: Asked,
    /// The message to report if the `fail` is an outage.
    pub(crate) text: String,
}

/// One run's evidence about recovery.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Observed {
    /// The operations outside the rounds.
    pub(crate) workload: Vec<Asked>,
    /// The operations of each round, oldest round first.
    pub(crate) rounds: Vec<Vec<Asked>>,
    /// The recent exits, if they had not stopped by the end of the watch.
    pub(crate) exits: Vec<LateExit>,
    /// The number of machines that have stayed down, as `may_lose` allows.
    pub(crate) lost: usize,
    /// The groups that have ended as one-off tasks.
    pub(crate) finished: Vec<FinishedTask>,
    /// The `fail`s that violate `available_during` unless they are refusals.
    pub(crate) required: Vec<RequiredCall>,
    /// Whether a check has rejected the results of an added round.
    pub(crate) has_objection: bool,
}

impl Asked {
    /// Summarizes the traffic of a command without a history as one operation. Returns `None` if
    /// the command has made no request. `now` is in nanoseconds, like the times of the events.
    ///
    /// The command was answered if it got a reply and was not left waiting for another. A send just
    /// before its exit, such as a logout, needs no reply. A longer silence suggests a timeout.
    pub(crate) fn of_traffic(events: &[&(u64, Event)], role: Role, now: u64) -> Option<Self> {
        let mut has_request = false;
        let mut has_reply = false;
        let mut waits_since = None;
        let mut end = now;
        for (at, event) in events {
            match *event {
                Event::Request(by) if by == role => has_request = true,
                Event::Sent(by) if by == role => waits_since = Some(*at),
                Event::Reply { to, .. } if to == role => {
                    has_reply = true;
                    waits_since = None;
                }
                Event::Exit(by) if by == role => end = *at,
                _ => {}
            }
        }
        if !has_request {
            return None;
        }

        let has_timed_out = waits_since.is_some_and(|sent| end >= sent + MIN_TIMEOUT_NS);
        let response =
            if has_reply && !has_timed_out { Response::Answered } else { Response::Silent };
        Some(Self { function: "a request".to_owned(), response, ..Self::default() })
    }

    pub(super) fn is_answered(&self) -> bool {
        self.response == Response::Answered
    }

    pub(crate) fn is_fail(&self) -> bool {
        matches!(self.response, Response::Fail(_))
    }

    /// Returns whether both are attempts at one operation: the same function on the same key.
    pub(super) fn is_same_operation(&self, other: &Self) -> bool {
        self.function == other.function && self.key == other.key
    }
}

impl Observed {
    /// Iterates over the attempts of the workload, and then those of the rounds.
    pub(super) fn attempts(&self) -> impl Iterator<Item = &Asked> {
        self.workload.iter().chain(self.rounds.iter().flatten())
    }

    /// Iterates over the attempts with one function, on any key.
    pub(super) fn attempts_at(&self, function: &str) -> impl Iterator<Item = &Asked> {
        self.attempts().filter(move |asked| asked.function == function)
    }

    /// Iterates over the answered attempts at the same operation as `asked`, in all rounds.
    pub(super) fn answers_to(&self, asked: &Asked) -> impl Iterator<Item = &Asked> {
        let attempts = self.rounds.iter().flatten();
        attempts.filter(move |other| other.is_same_operation(asked) && other.is_answered())
    }
}
