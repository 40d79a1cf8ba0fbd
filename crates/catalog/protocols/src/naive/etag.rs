//! Two misuses of ETags for idempotency: conditions on reads only, and retrying a rejected write.
//!
//! # The bug
//!
//! `If-None-Match` makes a repeated GET cheap, but the request that is dangerous to repeat is the
//! write. Without a condition, the second of two agents that read the same record overwrites the
//! first one's update, with no fault needed. A retried write can overwrite a later one too.
//!
//! `If-Match` prevents that. But a duplicate of a write that *did* succeed is also rejected,
//! because the original write changed the tag. A client that takes 412 to mean "not applied" and
//! starts over applies its update twice.
//!
//! # Rules
//!
//! - On a request: `Get` the record, add the entry and `Put` it. The first variant has no
//!   condition; the second sends **`If-Match`** with the tag it read.
//! - If a `Put` times out: send it again.
//! - On 412: **assume that another writer won**, and start over.

use super::conditional_requests::{Config, Durable, Entry, Op, Patient, Ret, Role, View, Written};
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Uses conditions on reads only.
pub type EtagOnReads = Etag<false>;
/// Uses conditional writes, and retries a rejected write.
pub type EtagRetried = Etag<true>;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Get { request: RequestId, op: Op },
    Content { request: RequestId, op: Op, entries: Vec<Entry>, tag: u32 },
    Put { request: RequestId, op: Op, entries: Vec<Entry>, if_match: Option<u32> },
    Done { request: RequestId, nth: u32 },
    PreconditionFailed { request: RequestId, op: Op },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    Put { patient: Patient, entries: Vec<Entry> },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// A `Put` timed out.
    Again(RequestId),
}

/// A node of a record store. `IF_MATCH` makes writes conditional.
#[derive(Debug)]
pub struct Etag<const IF_MATCH: bool> {
    config: Config,
    records: BTreeMap<Patient, (Vec<Entry>, u32)>,
    /// An agent's unanswered writes.
    put: BTreeMap<RequestId, Msg>,
}

impl<const IF_MATCH: bool> Etag<IF_MATCH> {
    fn put(&mut self, request: RequestId, cx: &mut Cx<Self>) {
        if let Some(put) = self.put.get(&request) {
            cx.send(self.config.origin, put.clone());
            cx.set_timer(self.config.patience, Timer::Again(request));
        }
    }
}

impl<const IF_MATCH: bool> Node for Etag<IF_MATCH> {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        Self { config: config.clone(), records: BTreeMap::new(), put: BTreeMap::new() }
    }

    fn on_start(&mut self, log: &[Record], _: &mut Cx<Self>) {
        for Record::Put { patient, entries } in log {
            let (there, tag) = self.records.entry(*patient).or_default();
            (*there, *tag) = (entries.clone(), *tag + 1);
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match self.config.role {
            Role::Agent if matches!(op, Op::Overwrite { .. }) => cx.fail(request, "not offered"),
            Role::Agent => cx.send(self.config.origin, Msg::Get { request, op }),
            Role::Origin => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::Get { request, op } => {
                let (entries, tag) = self.records.get(&op.patient()).cloned().unwrap_or_default();
                cx.send(from, Msg::Content { request, op, entries, tag });
            }
            Msg::Content { request, op, mut entries, tag } => {
                let Op::Add { dose, .. } = op else {
                    let doses = entries.iter().map(|entry| entry.dose).collect();
                    return cx.reply(request, Ret::Entries(doses));
                };
                entries.push(Entry { by: request, dose });
                let put = Msg::Put { request, op, entries, if_match: IF_MATCH.then_some(tag) };
                self.put.insert(request, put);
                self.put(request, cx);
            }
            Msg::Put { request, op, entries, if_match } => {
                let (there, tag) = self.records.entry(op.patient()).or_default();
                if if_match.is_some_and(|expected| expected != *tag) {
                    return cx.send(from, Msg::PreconditionFailed { request, op });
                }
                (*there, *tag) = (entries.clone(), *tag + 1);
                let nth = entries.len() as u32;
                cx.force(Record::Put { patient: op.patient(), entries });
                cx.send(from, Msg::Done { request, nth });
            }
            Msg::Done { request, nth } => {
                if self.put.remove(&request).is_some() {
                    cx.cancel_timer(Timer::Again(request));
                    cx.reply(request, Ret::Added { nth });
                }
            }
            Msg::PreconditionFailed { request, op } => {
                if self.put.remove(&request).is_some() {
                    cx.cancel_timer(Timer::Again(request));
                    cx.send(self.config.origin, Msg::Get { request, op });
                }
            }
        }
    }

    fn on_timer(&mut self, Timer::Again(request): Timer, cx: &mut Cx<Self>) {
        self.put(request, cx);
    }
}

impl<const IF_MATCH: bool> Observe for Etag<IF_MATCH> {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let written = log.iter().map(|Record::Put { patient, entries }| Written {
            patient: *patient,
            entries: entries.clone(),
        });
        Durable { written: written.collect() }
    }

    fn view(&self) -> View {
        View::default()
    }
}
