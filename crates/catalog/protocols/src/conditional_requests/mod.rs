//! HTTP conditional requests: a writer names the version that it read, and the write is rejected if
//! the record has changed since.
//!
//! One *origin* server stores the records. Stateless *agents* read and update them for clients. The
//! rules are from RFC 9110 (sections 8.8.3 and 13) and RFC 6585 (428). Conditions and tags are sent
//! as header text.
//!
//! # Origin
//!
//! - **9.7** Every version of a record has a unique entity tag.
//! - **9.1** On `GET` with `If-None-Match`: 304 if the tag matches by weak comparison, otherwise
//!   200 with the record and its tag, or 404.
//! - **9.2** On `PUT`: `If-Match` must match by strong comparison, or be `*` with an existing
//!   record. `If-None-Match: *` requires that the record does not exist. A failed condition gets
//!   412.
//! - **9.3** The check and the write are atomic, and the record is forced (written to the log and
//!   synced) before the response.
//! - **9.4** A `PUT` without a condition gets 428.
//! - **9.5** If-Match is evaluated before If-None-Match.
//! - **9.6** A write that would get 412 succeeds if the record already has the content being
//!   written, since such a write is a duplicate.
//!
//! # Agent
//!
//! - On a request: `GET` the record, with the tag of any cached copy. On 304, use that copy.
//! - To add an entry: finish if the record already has this request's entry. Otherwise `PUT` the
//!   extended record with `If-Match`, or with `If-None-Match: *` if the record is new.
//! - On 412 or a timeout: read again, with exponential backoff. **A rejected write may still have
//!   been applied**: an earlier copy of the same write may have succeeded and changed the tag. The
//!   agent can only find out by reading the record.
//! - After too many conflicts, fail if a final read does not show the entry. Earlier writes cannot
//!   be applied later, since their tags are out of date.
//!
//! # Costs
//!
//! A read takes 2 messages. An append without conflict takes 4 messages and 1 force.
//!
//! # Deviations
//!
//! - There are no date conditions, since a record can change twice within a second. An
//!   unconditional PUT is rejected even for a new record.
//! - Each entry carries its request id. This id, not the tag, makes appends idempotent.
//! - There are no connections, so an agent numbers its requests in order to match them with
//!   responses. The numbers are unique within one incarnation.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: each record is
//! linearizable. Entries are appended at most once and never lost, and the entry of a failed
//! request is never appended.
//!
//! The protocol cannot deduplicate an effect that carries no request id (see `idempotency`), keep
//! an invariant across records, bound latency under contention, or serve while the origin is down.

mod agent;
mod conditions;
mod origin;
pub mod shared;
#[cfg(test)]
mod tests;

pub use shared::*;

use agent::Agent;
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use origin::Origin;
use serde::{Deserialize, Serialize};

/// Identifies one HTTP request and its response.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Exchange {
    /// The client request being served.
    pub request: RequestId,
    /// The agent's incarnation.
    pub life: Incarnation,
    /// The sequence number within that incarnation.
    pub nth: u32,
}

/// An HTTP method.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Method {
    /// Reads the record.
    Get,
    /// Replaces the record.
    Put,
}

/// An HTTP request.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Request {
    pub exchange: Exchange,
    pub method: Method,
    /// The target record.
    pub patient: Patient,
    /// The `If-Match` header.
    pub if_match: Option<String>,
    /// The `If-None-Match` header.
    pub if_none_match: Option<String>,
    /// The body of a PUT.
    pub entries: Option<Vec<Entry>>,
}

/// An HTTP response.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Response {
    /// The request being answered.
    pub exchange: Exchange,
    /// The HTTP status code.
    pub status: u16,
    /// The `ETag` header: the record's current tag.
    pub tag: Option<String>,
    /// The body.
    pub entries: Option<Vec<Entry>>,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Agent to origin.
    Request(Request),
    /// Origin to agent.
    Response(Response),
}

/// A record in the origin's log.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// A new version of a patient's record was written.
    Put { patient: Patient, entries: Vec<Entry>, version: u32 },
}

/// An agent's timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// A request's next step.
    Next(RequestId),
}

/// A node of the protocol: the origin server or an agent.
#[derive(Debug)]
pub enum ConditionalRequests {
    Origin(Origin),
    Agent(Agent),
}

type Context = Cx<ConditionalRequests>;

impl Node for ConditionalRequests {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Origin => Self::Origin(Origin::default()),
            Role::Agent => Self::Agent(Agent::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], _: &mut Context) {
        if let Self::Origin(origin) = self {
            log.iter().for_each(|record| origin.apply(record));
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Agent(agent) => agent.on_request(request, op, cx),
            Self::Origin(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Origin(origin), Msg::Request(request)) => origin.on_request(from, request, cx),
            (Self::Agent(agent), Msg::Response(response)) => agent.on_response(response, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, Timer::Next(request): Timer, cx: &mut Context) {
        if let Self::Agent(agent) = self {
            agent.on_next(request, cx);
        }
    }
}

impl Observe for ConditionalRequests {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let written = log.iter().map(|Record::Put { patient, entries, .. }| Written {
            patient: *patient,
            entries: entries.clone(),
        });
        Durable { written: written.collect() }
    }

    fn view(&self) -> View {
        match self {
            Self::Origin(_) => View::default(),
            Self::Agent(agent) => agent.view(),
        }
    }
}
