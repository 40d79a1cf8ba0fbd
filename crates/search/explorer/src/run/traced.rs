//! The result of a run, whichever simulator has made it.

use super::outcome::{Outcome, Record};
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::collections::BTreeMap;
use std::rc::Rc;

/// What an event means to a trace, beyond its kind and its text.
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
    /// The start of an operation that the verdict does not cite, but that may explain a cited one.
    Related,
}

pub use history::Intent;

/// A decoded request and its reply, as a trace shows them. Its times are those of its events, in
/// virtual nanoseconds.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Exchange {
    /// The id of the connection that carries the request.
    pub connection: u64,
    /// What the request does, such as a read or a write.
    pub intent: Intent,
    /// The table, key or path that the request accesses.
    pub object: String,
    /// Whether the request uses HTTP. Otherwise its server is a database.
    pub is_http: bool,
    /// The request.
    pub request: String,
    /// The reply, if all of it was sent.
    pub reply: Option<String>,
    /// Whether the reply is an error.
    pub is_error: bool,
    /// The HTTP status that a fault gave the caller in place of the reply, if any.
    pub forged_status: Option<u16>,
    /// Whether the request gets a different reply in a serial run, which makes the same operations
    /// one at a time.
    pub differs_from_serial: bool,
    /// When the request was sent.
    pub sent_at: u64,
    /// When the server read the request, if it did.
    pub read_at: Option<u64>,
    /// When the reply was sent, if it was.
    pub replied_at: Option<u64>,
    /// When the caller read the reply, if it did.
    pub received_at: Option<u64>,
}

/// The result of a run. All but its outcome and its data may be empty, unless the run is recorded.
pub struct Traced {
    /// The outcome of the run.
    pub outcome: Outcome,
    /// The run's events.
    pub record: Record,
    /// The meanings of some events, by their indices.
    pub meanings: BTreeMap<usize, Meaning>,
    /// The run's decoded requests.
    pub exchanges: Vec<Exchange>,
    /// The time of the result that the verdict is about, in virtual nanoseconds, if the run
    /// continued after that result.
    pub horizon: Option<u64>,
    /// Describes each way in which the run deviated from its case, other than the faults in
    /// [`Record::missed`].
    pub drift: Vec<String>,
    /// The event before each fault that is placed by a time or a count, by the fault's name.
    pub witnesses: BTreeMap<String, String>,
    /// The reason why the run's pass proves nothing, if the engine knows of one.
    pub unchecked: Option<String>,
    /// The simulator's own data, for its other methods.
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

impl From<Outcome> for Traced {
    fn from(outcome: Outcome) -> Self {
        (outcome, Record::default()).into()
    }
}
