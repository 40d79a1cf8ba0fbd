//! Anti-entropy: every replica accepts reads and writes on its own, even when partitioned, and
//! replicas exchange what they have missed.
//!
//! Sources: A. Demers et al., *Epidemic algorithms for replicated database maintenance*, 1987
//! (anti-entropy); G. DeCandia et al., *Dynamo*, 2007 (siblings); N. Preguiça, C. Baquero, P.
//! Almeida, V. Fonte and R. Gonçalves, *Efficient causality tracking in distributed storage systems
//! with dotted version vectors*, 2012; and *Concise server-wide causality management for eventually
//! consistent data stores*, 2015 (one vector per replica).
//!
//! # State
//!
//! - A write is identified by a *dot*: its replica and a gapless counter. Its *context* is a
//!   version vector of the writes that it replaces. Concurrent versions are all kept, as
//!   *siblings*.
//! - A replica tracks the writes that it has *seen* in a version vector. If the vector includes a
//!   write, it also includes that write's context. For each record, the replica keeps the versions
//!   that have not been replaced.
//!
//! # Rules
//!
//! - On a read: return the siblings in timestamp order, which is the same on all replicas.
//! - On a write: give it the next dot and an empty context, **force** it (log and sync it) and
//!   reply. On an edit (a read followed by a write): remember the version vector at the time of the
//!   read, and use it as the write's context.
//! - Periodically send `Digest`, the local version vector, to each other replica in turn.
//! - On `Digest`: if the sender lacks something, send `Delta` with the missing versions and the
//!   local vector. Otherwise, if this replica lacks something, send `Digest` back.
//! - On `Delta`: merge it, and **force** it before sending anything. Peers do not send the writes
//!   that a replica has reported seeing, so the replica must never lose them. If the sender lacks
//!   something, send `Delta` back.
//!
//! # Timestamps
//!
//! Every write, send and receive is stamped by a hybrid logical clock, so causes precede effects
//! whatever the wall clocks say. An upper bound on the stamps is **forced** before any stamp is
//! sent. A message stamped more than 500 time units (`Config::unit`) ahead of the local wall clock
//! is dropped.
//!
//! # Costs
//!
//! A read is free, a write takes 1 force, and an idle round 1 message. Propagating writes takes 1
//! force. It also takes 2 messages if the receiver starts the round, or 3 if the writer does.
//! Reserving stamps takes 1 force per 100 units.
//!
//! # Deviations
//!
//! - In Dynamo the client carries the context. Here the replica keeps it, because a test case fixes
//!   its requests in advance.
//! - Dynamo acknowledges a write after several replicas have it; here one is enough.
//! - Vectors and request ids are kept forever, and the log is never compacted.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash, power loss and wall-clock fault: an
//! acknowledged write is kept until it is replaced by a write that saw it. Replicas forget nothing,
//! reads return written values, and stamps satisfy Lamport's clock condition (a cause has a lower
//! stamp than its effect). Once faults heal, replicas converge, unless one replica's stamps are
//! over 500 units ahead of another's wall clock. That can follow from clock skew or from rapid
//! restarts, since each incarnation starts its stamps above the upper bound that the previous one
//! forced.
//!
//! The protocol cannot save a write whose replica is lost before passing it on, prevent concurrent
//! writes, choose between siblings, or deduplicate a request sent to two replicas.

pub mod shared;
mod store;
#[cfg(test)]
mod tests;

pub use shared::*;

use clocks::{Clock, Hybrid};
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use store::Store;

/// One version of a record, as stored and sent.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Version {
    pub key: Key,
    /// The write's unique id.
    pub dot: Dot,
    /// The writes that it replaces.
    pub context: Seen,
    pub stamp: Stamp,
    pub value: u32,
}

/// A message between replicas.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// The sender's version vector.
    Digest { stamp: Stamp, seen: Seen },
    /// The sender's version vector, and the versions that the receiver lacks.
    Delta { stamp: Stamp, seen: Seen, versions: Vec<Version> },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// A new upper bound on this replica's timestamps.
    Reserved(u64),
    /// A client's write, and the siblings that the client had read before writing.
    Written { operation: RequestId, read: Vec<Dot>, version: Version },
    /// Versions merged from another replica at local time `at`.
    Merged { at: Duration, seen: Seen, versions: Vec<Version> },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// The next anti-entropy round.
    Round,
    /// An edit is ready to be saved.
    Save(RequestId),
}

/// An edit in progress: what it read, and the value to write.
#[derive(Debug)]
struct Draft {
    op: Op,
    read: Vec<Dot>,
    context: Seen,
}

/// A replica.
#[derive(Debug)]
pub struct AntiEntropy {
    me: NodeId,
    config: Config,
    clock: Hybrid,
    /// The durable upper bound on timestamps.
    reserved: u64,
    store: Store,
    drafts: BTreeMap<RequestId, Draft>,
    rounds: u16,
    /// The version vector recovered at startup.
    found: Seen,
    /// The timestamps issued by the current handler.
    stamped: Vec<Stamped>,
    /// The state exposed to the checks. It lags by one handler call, so all of it is durable.
    view: View,
}

type Context = Cx<AntiEntropy>;

/// The number of recent timestamps that a replica exposes.
const RECENT: usize = 16;

impl Node for AntiEntropy {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(me: NodeId, config: &Config) -> Self {
        Self {
            me,
            config: config.clone(),
            clock: Hybrid::start(me.0 as u8, 0),
            reserved: 0,
            store: Store::default(),
            drafts: BTreeMap::new(),
            rounds: me.0,
            found: Seen::default(),
            stamped: Vec::new(),
            view: View::default(),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        let bounds = log.iter().map(|record| match record {
            Record::Reserved(until) => *until,
            Record::Written { .. } | Record::Merged { .. } => 0,
        });
        self.reserved = bounds.max().unwrap_or(0);
        self.clock = Hybrid::start(self.me.0 as u8, self.reserved);
        self.store.load(self.me, log);
        self.found = self.store.seen.clone();
        (self.view.life, self.view.seen) = (cx.incarnation(), self.found.clone());
        cx.set_background_timer(self.config.interval, Timer::Round);
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        self.begin();
        match op {
            Op::Read { key } => self.read(request, key, cx),
            Op::Write { .. } | Op::Edit { .. } if self.store.done.contains_key(&request) => {
                cx.mark("a write was done already");
                cx.reply(request, Ret::Written(self.store.done[&request]));
            }
            Op::Write { .. } => {
                self.write(request, Draft { op, read: Vec::new(), context: Seen::default() }, cx);
            }
            Op::Edit { .. } if self.drafts.contains_key(&request) => {} // a duplicate
            Op::Edit { key, .. } => {
                let read = self.store.at(key).iter().map(|version| version.dot).collect();
                let context = self.store.seen.clone();
                self.drafts.insert(request, Draft { op, read, context });
                cx.set_timer(self.config.thought, Timer::Save(request));
            }
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        self.begin();
        let (Msg::Digest { stamp, .. } | Msg::Delta { stamp, .. }) = msg;
        if !self.receive(stamp, cx) {
            return;
        }
        match msg {
            Msg::Digest { seen, .. } if !seen.covers(&self.store.seen) => {
                self.send_delta(from, &seen, cx);
            }
            Msg::Digest { seen, .. } if !self.store.seen.covers(&seen) => {
                self.send_digest(from, cx);
            }
            Msg::Digest { .. } => {}
            Msg::Delta { seen, versions, .. } => {
                self.take(&seen, versions, cx);
                if !seen.covers(&self.store.seen) {
                    self.send_delta(from, &seen, cx);
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        self.begin();
        match timer {
            Timer::Round => {
                let others = self.config.replicas.saturating_sub(1).max(1);
                let next = NodeId((self.me.0 + 1 + self.rounds % others) % self.config.replicas);
                self.rounds = (self.rounds + 1) % others;
                self.send_digest(next, cx);
                cx.set_background_timer(self.config.interval, Timer::Round);
            }
            Timer::Save(request) => {
                if let Some(draft) = self.drafts.remove(&request) {
                    self.write(request, draft, cx);
                }
            }
        }
    }
}

impl AntiEntropy {
    /// Updates `view`. This runs at the start of each handler, when the log writes of all earlier
    /// handlers are complete.
    fn begin(&mut self) {
        self.view.seen = self.store.seen.clone();
        self.view.stamps += self.stamped.len() as u64;
        self.view.recent.append(&mut self.stamped);
        let old = self.view.recent.len().saturating_sub(RECENT);
        self.view.recent.drain(..old);
    }

    fn read(&self, request: RequestId, key: Key, cx: &mut Context) {
        let versions = self.store.at(key);
        if versions.iter().any(|one| one.dot.node != self.me && self.found.has(one.dot)) {
            cx.mark("a restarted replica served what it had synced");
        }
        cx.reply(request, Ret::Siblings(versions.iter().map(Version::sibling).collect()));
    }

    fn write(
        &mut self,
        operation: RequestId,
        Draft { op, read, context }: Draft,
        cx: &mut Context,
    ) {
        let (Op::Write { key, value } | Op::Edit { key, value }) = op else { return };
        self.store.mark(key, &context, cx);
        let stamp = self.tick(cx);
        let dot = self.store.next(self.me);
        let version = Version { key, dot, context, stamp, value };
        self.store.add(version.clone());
        self.store.done.insert(operation, dot);
        cx.force(Record::Written { operation, read, version });
        cx.reply(operation, Ret::Written(dot));
    }

    fn send_digest(&mut self, to: NodeId, cx: &mut Context) {
        let stamp = self.tick(cx);
        cx.send(to, Msg::Digest { stamp, seen: self.store.seen.clone() });
    }

    /// Sends the versions that `known` does not cover.
    fn send_delta(&mut self, to: NodeId, known: &Seen, cx: &mut Context) {
        let stamp = self.tick(cx);
        let (seen, versions) = (self.store.seen.clone(), self.store.missing(known));
        cx.send(to, Msg::Delta { stamp, seen, versions });
    }

    fn take(&mut self, seen: &Seen, versions: Vec<Version>, cx: &mut Context) {
        if self.store.seen.covers(seen) {
            return; // it came before
        }
        if !seen.covers(&self.store.seen) {
            cx.mark("each of two replicas had what the other one had not");
        }
        self.store.merge(seen, &versions);
        if versions.iter().any(|version| self.store.at(version.key).len() > 1) {
            cx.mark("siblings came together");
        }
        let at = cx.now();
        cx.force(Record::Merged { at, seen: seen.clone(), versions });
    }

    /// Returns the timestamp for a local event or an outgoing message.
    fn tick(&mut self, cx: &mut Context) -> Stamp {
        let wall = self.config.units(cx.wall());
        let stamp = self.clock.tick(wall);
        if stamp.0 > wall {
            cx.mark("a stamp went on from one that was ahead of the wall clock here");
        }
        self.stamped(Stamped { stamp, cause: None }, cx);
        stamp
    }

    /// Advances the clock for an incoming message. Returns `false` if it must be dropped.
    fn receive(&mut self, cause: Stamp, cx: &mut Context) -> bool {
        let wall = self.config.units(cx.wall());
        let Some(stamp) = self.clock.receive(wall, cause) else {
            cx.mark("a message whose stamp was too far ahead was refused");
            self.view.refused = Some(cx.now());
            return false;
        };
        self.stamped(Stamped { stamp, cause: Some(cause) }, cx);
        true
    }

    /// Records a timestamp. If the clock has reserved a new upper bound, first syncs that to the
    /// log.
    fn stamped(&mut self, stamped: Stamped, cx: &mut Context) {
        if self.clock.reserved() > self.reserved {
            self.reserved = self.clock.reserved();
            cx.force(Record::Reserved(self.reserved));
        }
        self.stamped.push(stamped);
    }
}

impl Observe for AntiEntropy {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        store::durable(log)
    }

    fn view(&self) -> View {
        let editing = self.drafts.keys().copied().collect();
        View { editing, ..self.view.clone() }
    }
}
