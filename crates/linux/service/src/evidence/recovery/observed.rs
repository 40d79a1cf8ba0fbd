//! The evidence of one run about recovery: how operations ended, and which machines exit.
//!
//! The parent module compares this with the evidence of runs without faults. A *round* is one run
//! of the final command, or of a client, after the heal. A *refusal* is a failure that a healthy
//! system may return, such as "sold out".

use crate::evidence::Fact;
use crate::evidence::doubts::Refusal;
use crate::evidence::judge::{Event, Role, TimedEvent};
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
    /// The client says that a healthy system may refuse it in this way.
    Refused,
    /// It has succeeded, or the model requires its refusal.
    Answered,
}

impl Response {
    /// The failure of a command whose failures need not be told apart.
    pub const ANY_ERROR: Self = Self::Error(0);
}

/// Hashes the words of an error that `is_kept` accepts, which should be those that do not vary by
/// themselves. Then "timeout after 1002ms" equals "timeout after 1017ms".
pub fn fingerprint(error: &str, is_kept: impl Fn(&str) -> bool) -> u64 {
    let words = error.split(|letter: char| !letter.is_alphanumeric()).filter(|word| is_kept(word));
    words.flat_map(str::bytes).fold(0, |hash, byte| node::mix(hash, byte.into()))
}

/// A step after the heal that tries one of a cluster's commands on each server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Probe {
    /// `read`, `update`, `digest`, or the name of an `admin` command.
    pub command: String,
    /// Whether no update has followed the faults yet. One might repair their damage.
    pub is_before_update: bool,
}

impl Probe {
    /// Returns the probe of a command that precedes the update.
    pub fn before_update(command: &str) -> Self {
        Self { command: command.to_owned(), is_before_update: true }
    }

    /// Returns the probe of the update, or of a command that follows it.
    pub fn after_update(command: &str) -> Self {
        Self { command: command.to_owned(), is_before_update: false }
    }

    /// Returns the words that a message needs to say when the probe was made.
    pub fn describe_time(&self) -> &'static str {
        if self.is_before_update { " without a further update" } else { "" }
    }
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
    /// The server that a probe has asked, or else the machine that has replied last.
    pub machine: Option<u16>,
    /// Whether the checker's model can refuse its function, as with acquiring a held lock.
    pub is_conditional: bool,
    /// Whether a client's operation on its key has succeeded.
    pub is_touched: bool,
    /// The probe to which it belongs.
    pub probe: Option<Probe>,
    /// Completes a sentence about a probe's failure, as in "gets the reply 503".
    pub failure: String,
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
    /// The operations of a cluster's probes. Each probe has its own retries, so they are one round.
    pub(crate) probes: Vec<Asked>,
    /// How a control's `admin` commands have failed right after a success, as a second compaction
    /// does if nothing is left to compact.
    pub(crate) refused_repeats: Vec<Asked>,
    /// Whether some rounds have followed the check of the history.
    pub(crate) has_added_requests: bool,
    /// The recent exits, if they had not stopped by the end of the watch.
    pub(crate) exits: Vec<LateExit>,
    /// The number of machines that need not answer: those that `may_lose` lets stay down, and
    /// those that have left their cluster.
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
    pub(crate) fn of_traffic(events: &[&TimedEvent], role: Role, now: u64) -> Option<Self> {
        let mut has_request = false;
        let mut has_reply = false;
        let mut waits_since = None;
        let mut end = now;
        for TimedEvent { at, event } in events {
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

    pub(crate) fn is_answered(&self) -> bool {
        self.response >= Response::Refused
    }

    pub(super) fn is_success(&self) -> bool {
        self.response == Response::Answered
    }

    /// Returns whether it has ended with a `fail` that is a refusal, or may be one.
    pub(super) fn may_be_refused(&self) -> bool {
        self.is_fail() || self.response == Response::Refused
    }

    pub(crate) fn is_fail(&self) -> bool {
        matches!(self.response, Response::Fail(_))
    }

    /// Returns what identifies its `fail` throughout a search.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        let Response::Fail(error) = self.response else { return None };
        Some(Refusal { function: self.function.clone(), error })
    }

    /// Returns the fact that records this failure, if no control can decide it.
    pub(super) fn doubt(&self) -> Fact {
        match self.refusal() {
            // The same error for a key that was never written would settle nothing.
            Some(Refusal { function, .. }) if self.is_touched => {
                let text = format!(
                    "{function:?} fails after the faults for a key that a client has used, so its \
                     data may be lost. Record a missing key as an `ok` with the value null, which \
                     the checker can judge"
                );
                Fact::doubtful(&function, &text)
            }
            Some(refusal) => Fact::UnexplainedRefusal(refusal),
            None => Fact::UnclearFailure(self.function.clone()),
        }
    }

    /// Returns whether both use one function, or belong to probes of one command. A probe leaves
    /// the function to its client, which may choose another in each attempt.
    pub(super) fn is_same_kind(&self, other: &Self) -> bool {
        match (&self.probe, &other.probe) {
            (Some(probe), Some(other)) => probe.command == other.command,
            (None, None) => self.function == other.function,
            _ => false,
        }
    }

    /// Returns whether both are attempts at one operation: one probe, or one function on one key.
    pub(super) fn is_same_operation(&self, other: &Self) -> bool {
        self.is_same_kind(other) && self.key == other.key && self.probe == other.probe
    }
}

impl Observed {
    /// Iterates over the rounds, and then the probes as one more.
    pub(super) fn all_rounds(&self) -> impl Iterator<Item = &Vec<Asked>> {
        self.rounds.iter().chain([&self.probes])
    }

    /// Iterates over the attempts of the workload, and then those after the heal.
    pub(super) fn attempts(&self) -> impl Iterator<Item = &Asked> {
        self.workload.iter().chain(self.all_rounds().flatten())
    }

    /// Iterates over the attempts with one function, on any key.
    pub(super) fn attempts_at(&self, function: &str) -> impl Iterator<Item = &Asked> {
        self.attempts().filter(move |asked| asked.function == function)
    }

    /// Iterates over the answered attempts at the same operation as `asked`, in all rounds.
    pub(super) fn answers_to(&self, asked: &Asked) -> impl Iterator<Item = &Asked> {
        let attempts = self.all_rounds().flatten();
        attempts.filter(move |other| other.is_same_operation(asked) && other.is_answered())
    }
}
