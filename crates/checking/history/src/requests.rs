//! The `[requests]` of a system, and what one run of them shows.
//!
//! Such a test has no client program and no model. Its body runs commands, such as `curl`, and logs
//! an [`Entry`] for each. A judge then compares that log with those of [`Serial`] runs. These types
//! are the data that the two exchange, so they decide nothing themselves.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The name of the command that prints the state.
pub const STATE: &str = "state";

/// The lowest [`Serial::variant`] that also boots the machines with a different seed.
///
/// Variants 0 and 1 share a boot to save time. A server that seeds its RNG only at startup may thus
/// generate the same order id in both. Variants from 2 on share a second boot, which reveals that
/// the id is random.
pub const OTHER_START: u32 = 2;

/// How much later the wall clocks begin in the variants from [`OTHER_START`] on. That changes the
/// minutes and the seconds of every time, including those that the setup has stored.
pub const OTHER_START_DELAY: Duration = Duration::from_secs(71);

/// The marks around the heading of a [`section`].
pub const SECTION_MARKS: [&str; 2] = ["\n==> ", " <==\n"];

/// Ends the name of a scene in which no read has run yet.
pub const COLD: &str = ", with cold caches";

/// Formats one named part of a journey's state.
pub fn section(name: &str, text: &str) -> String {
    let [opener, closer] = SECTION_MARKS;
    [opener, name, closer, text].concat()
}

/// The requests of a test, and the settings for comparing their results.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Requests {
    /// The requests, in the order of the file. Elsewhere they are known by their indices.
    pub list: Vec<Request>,
    /// The command that prints the state.
    pub state: String,
    /// The keys whose values are not compared.
    pub mask: Vec<String>,
    /// The keys whose values are neither masked nor sorted.
    pub exact: Vec<String>,
    /// What a row of the state looks like once its saga has been undone.
    pub canceled: Vec<Pattern>,
    /// The time in which the state settles.
    pub wait: Duration,
    /// The time from the heal to the [late reading](Part::LateState) of the state.
    pub late_wait: Duration,
    /// Whether they are the writes of a *journey*, a recorded script. Its `state` names one read on
    /// each line, and that state's output has a [`section`] for each.
    pub is_journey: bool,
    /// Whether a difference only in successful replies is a warning, and no violation.
    pub warns_of_replies: bool,
}

/// The keys that a row must have, each with its value as text.
pub type Pattern = BTreeMap<String, String>;

/// A command that makes one request.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Request {
    /// Its name.
    pub name: String,
    /// The name that signatures use instead, if a journey has several writes of its kind.
    pub kind: Option<String>,
    /// The name and the kind that earlier releases gave it, if they had no operation in them.
    pub former: Option<[String; 2]>,
    /// Its script, or the text of a recorded request.
    pub run: String,
    /// Whether real callers retry the request until it succeeds, as with a webhook. If so, it must
    /// be idempotent, and a failed attempt may leave work half done: the test repeats a refused or
    /// unknown request after the faults, before it reads the state.
    pub retry: bool,
    /// Whether its reply is compared.
    pub reply: bool,
    /// Whether its success promises no more than a 202, so that it may still be canceled.
    pub pending: bool,
}

/// What a caller knows about the effect of its request.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Outcome {
    /// The request has succeeded, as with HTTP 200, so it must have taken effect exactly once.
    Acknowledged,
    /// The server has declined the request with a complete 4xx reply. The judge may treat it as
    /// never made, because a correct server can answer 409 under contention. Unlike an `Unknown`
    /// request, it cannot take effect at an arbitrary later time.
    Refused,
    /// The caller cannot know, as after a timeout or a 5xx reply. The request may still be queued,
    /// so it takes effect at most once, at any later time.
    #[default]
    Unknown,
}

/// The result of a request, or of the state's command.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Reply {
    /// Its outcome.
    pub outcome: Outcome,
    /// Its status, if it has used plain HTTP/1.
    pub status: Option<u16>,
    /// The command's standard output.
    pub text: String,
    /// The `Location` header of each response that has one, in order.
    pub locations: Vec<String>,
    /// Whether a fault took effect before the command ended. Holds and preemptions do not count,
    /// because they only choose among the schedules of a healthy system. A stall of seconds, which
    /// stands for a pause, does.
    pub follows_fault: bool,
    /// What the machines printed meanwhile, as in `web: KeyError`, if the outcome is unknown and no
    /// fault explains that.
    pub server_log: Vec<String>,
    /// Whether a fault may have cut the text short without a sign.
    pub may_be_cut: bool,
    /// The tokens and passwords in its texts. They are compared, but no report may show them.
    pub credentials: BTreeSet<String>,
    /// How it has ended, such as `502` or `no answer within 60s`.
    pub summary: String,
}

/// The role of a command in a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Part {
    /// A request, which may fail.
    Request(usize),
    /// A request after the faults, which must be answered as in a serial run.
    Repeat(usize),
    /// A reading of the state.
    State,
    /// A last reading, minutes after a fault. It shows damage that takes time, as when a queue
    /// delivers a job again.
    LateState,
}

/// A command that has ended.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// Its role.
    pub part: Part,
    /// When it has started.
    pub start: Duration,
    /// When it has ended.
    pub end: Duration,
    /// An upper bound on how far any machine's wall clock has been from the true time so far.
    pub clock_error: Duration,
    /// Its result.
    pub reply: Reply,
}

/// A run without faults, which makes one request at a time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Serial {
    /// The requests.
    pub order: Vec<usize>,
    /// The time after each at which it reads the state. Without one, the next follows at once.
    pub wait: Option<Duration>,
    /// The time from the end of its last request to a [late reading](Part::LateState), if any.
    pub late: Option<Duration>,
    /// Selects the run's seed and start time; 0 is the standard run. Values that differ between
    /// variants of one order, such as generated ids, are random, so the judge does not compare
    /// them.
    pub variant: u32,
    /// The exception to "without faults", if this run is an experiment on sequences.
    pub disturbance: Option<Disturbance>,
}

/// Something harmless that makes a sequence of ids skip numbers. A serial run with one shows which
/// values come from a sequence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Disturbance {
    /// Each request loses its first `COMMIT`, and is repeated. A rollback returns no numbers.
    Rollback,
    /// Each machine is crashed and restarted before the first request. PostgreSQL then skips the
    /// numbers that it had reserved.
    Restart,
}

/// What is wrong in a case that matches no serial run. It has no values, so that two cases with the
/// same bug have similar damage.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Damage {
    /// The kind of result that is wrong.
    pub kind: DamageKind,
    /// The paths that differ from the nearest serial run, such as `state.orders.total`.
    pub paths: BTreeSet<String>,
    /// Those, and the paths that differ from any run that is almost as near.
    pub possible_paths: BTreeSet<String>,
    /// Whether one of the case's calls has an unknown outcome.
    pub has_unknown_outcome: bool,
    /// Whether a fault took effect before the wrong result.
    pub follows_fault: bool,
    /// Whether all wrong results are successful replies, those to repeats included.
    pub has_only_replies: bool,
}

/// The kind of result that is wrong.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DamageKind {
    /// A state, which may have the effect of a refused request.
    State,
    /// Only successful replies.
    Reply,
    /// The reply to a repeat after the faults.
    Repeat,
}

impl Damage {
    /// Returns the class of its anomaly.
    pub fn class(&self) -> &'static str {
        match self.kind {
            DamageKind::State if self.has_unknown_outcome => "half done",
            DamageKind::State => "wrong state",
            DamageKind::Reply => "reply",
            DamageKind::Repeat => "repeat",
        }
    }

    /// Returns whether it includes some of another case's damage.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.kind == other.kind && !self.possible_paths.is_disjoint(&other.possible_paths)
    }

    /// Returns whether it includes all of another case's damage.
    pub fn covers(&self, other: &Self) -> bool {
        self.kind == other.kind && self.possible_paths.is_superset(&other.paths)
    }
}

impl Outcome {
    /// Returns the outcome of a complete HTTP response.
    pub fn of_status(status: u16) -> Self {
        match status {
            500.. => Self::Unknown,
            400.. => Self::Refused,
            _ => Self::Acknowledged,
        }
    }
}

impl Part {
    /// Returns whether it is a reading of the state, late or not.
    pub fn is_state(self) -> bool {
        matches!(self, Self::State | Self::LateState)
    }

    /// Returns its request, if it is one.
    pub fn request(self) -> Option<usize> {
        if let Self::Request(index) | Self::Repeat(index) = self { Some(index) } else { None }
    }
}

impl Request {
    /// Returns whether it has this name, or once had it.
    pub fn is_called(&self, name: &str) -> bool {
        self.name == name || self.former.as_ref().is_some_and(|[former, _]| former == name)
    }

    /// Returns whether a name in a setting stands for it, or for its kind.
    pub fn is_among(&self, names: &[String]) -> bool {
        let mut own =
            [&self.name].into_iter().chain(&self.kind).chain(self.former.iter().flatten());
        own.any(|name| names.contains(name))
    }
}

impl Requests {
    /// Returns the name of a command.
    pub fn name(&self, part: Part) -> &str {
        part.request().map_or(STATE, |index| &self.list[index].name)
    }

    /// Returns the index of the request with this name.
    pub fn index_of(&self, name: &str) -> Option<usize> {
        self.list.iter().position(|request| request.is_called(name))
    }

    /// Returns the index of the write that a scene precedes.
    pub fn write_of(&self, scene: &str) -> Option<usize> {
        self.index_of(scene.trim_suffix(COLD))
    }

    /// Returns what the signatures of earlier releases called the request with this name.
    pub fn former_kind_of<'a>(&'a self, name: &'a str) -> &'a str {
        let former = self.index_of(name).and_then(|index| self.list[index].former.as_ref());
        former.map_or_else(|| self.kind_of(name), |[_, kind]| kind)
    }

    /// Returns what signatures call the request with this name.
    pub fn kind_of<'a>(&'a self, name: &'a str) -> &'a str {
        self.index_of(name).and_then(|index| self.list[index].kind.as_deref()).unwrap_or(name)
    }

    /// Describes an order of requests.
    pub fn describe(&self, order: &[usize]) -> String {
        let names: Vec<_> = order.iter().map(|index| &*self.list[*index].name).collect();
        if names.is_empty() { "no request".to_owned() } else { names.join(", then ") }
    }
}
