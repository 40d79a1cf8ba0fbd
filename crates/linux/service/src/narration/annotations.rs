//! What a run knows about its events, beyond their kinds and their texts.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The facts from which a trace chooses its lines.
#[derive(Default)]
pub(crate) struct Annotations {
    /// The meanings of some events, by their indices.
    pub(crate) meanings: BTreeMap<usize, Meaning>,
    /// The run's decoded requests.
    pub(crate) exchanges: Vec<Exchange>,
    /// The time of the result that the verdict is about, in virtual nanoseconds, if the run
    /// continued after that result.
    pub(crate) horizon: Option<u64>,
}

/// What an event means to a trace, beyond its kind and its text.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Meaning {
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
    /// A file is renamed or removed.
    NameChange,
}

/// A decoded request and its reply, as a trace shows them. Its times are those of its events, in
/// virtual nanoseconds.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Exchange {
    /// The id of the connection that carries the request.
    pub(crate) connection: u64,
    /// What the request does, such as a read or a write.
    pub(crate) intent: history::Intent,
    /// The table, key or path that the request accesses.
    pub(crate) object: String,
    /// Whether the request uses HTTP. Otherwise its server is a database.
    pub(crate) is_http: bool,
    /// The request.
    pub(crate) request: String,
    /// The reply, if all of it was sent.
    pub(crate) reply: Option<String>,
    /// Whether the reply is an error.
    pub(crate) is_error: bool,
    /// The HTTP status that a fault gave the caller in place of the reply, if any.
    pub(crate) forged_status: Option<u16>,
    /// Whether the request gets a different reply in a serial run, which makes the same operations
    /// one at a time.
    pub(crate) differs_from_serial: bool,
    /// When the request was sent.
    pub(crate) sent_at: u64,
    /// When the server read the request, if it did.
    pub(crate) read_at: Option<u64>,
    /// When the reply was sent, if it was.
    pub(crate) replied_at: Option<u64>,
    /// When the caller read the reply, if it did.
    pub(crate) received_at: Option<u64>,
}
