//! A recorded run, with the facts that an engine can add to its events.

use super::outcome::{Outcome, Record};
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::collections::BTreeMap;
use std::rc::Rc;

/// What an event means to a trace, beyond its kind and its text.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Meaning {
    /// A thread is preempted.
    Preemption,
    /// A message is read late, or never.
    Late,
    /// The end of a connection leaves a request without its reply.
    Hangup,
    /// A request is sent more than once in its operation.
    Resent,
    /// A send belongs to an [`Exchange`].
    Decoded,
    /// An operation starts that the verdict does not cite, but that may explain those that it does.
    Related,
}

#[doc(hidden)]
pub use history::Intent;

/// A decoded request and its reply, as a trace shows them. Its times are those of its events, in
/// virtual nanoseconds.
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Exchange {
    /// The number of its connection.
    pub connection: u64,
    /// What it does.
    pub intent: Intent,
    /// Its table, key or path.
    pub object: String,
    /// Whether it uses HTTP. Otherwise its server is a database.
    pub is_http: bool,
    /// The request.
    pub request: String,
    /// The reply, if all of it was sent.
    pub reply: Option<String>,
    /// Whether that is an error.
    pub is_error: bool,
    /// The status that a fault has given the caller instead.
    pub forged_status: Option<u16>,
    /// Whether it gets another reply when the run's operations are made one at a time.
    pub differs_from_serial: bool,
    /// When the request was sent.
    pub sent_at: u64,
    /// When the server read it.
    pub read_at: Option<u64>,
    /// When the reply was sent.
    pub replied_at: Option<u64>,
    /// When that was read.
    pub received_at: Option<u64>,
}

/// A recorded run, with all that its engine knows about it. [`Record`] and its events are
/// exhaustive, so further facts go here.
#[doc(hidden)]
pub struct Traced {
    /// Its outcome.
    pub outcome: Outcome,
    /// Its events.
    pub record: Record,
    /// The meanings of some events, by their indices.
    pub meanings: BTreeMap<usize, Meaning>,
    /// Its decoded requests.
    pub exchanges: Vec<Exchange>,
    /// The time of the result that the verdict is about, in virtual nanoseconds, if the run has
    /// gone on after that.
    pub horizon: Option<u64>,
    /// The ways in which it has not done what its case says, besides [`Record::missed`].
    pub drift: Vec<String>,
    /// The event before each fault that is placed by a time or a count, by the fault's name.
    pub witnesses: BTreeMap<String, String>,
    /// Why its pass shows nothing, if the engine knows that.
    pub unchecked: Option<String>,
    /// The engine's own data, for its other methods and its scenario.
    pub data: Rc<dyn Any>,
}

impl From<(Outcome, Record)> for Traced {
    fn from((outcome, record): (Outcome, Record)) -> Self {
        Self {
            outcome,
            record,
            meanings: BTreeMap::new(),
            exchanges: Vec::new(),
            horizon: None,
            drift: Vec::new(),
            witnesses: BTreeMap::new(),
            unchecked: None,
            data: Rc::new(()),
        }
    }
}
