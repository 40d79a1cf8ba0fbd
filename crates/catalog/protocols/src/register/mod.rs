//! A quorum register: multi-writer ABD, following Attiya, Bar-Noy and Dolev (*Sharing memory
//! robustly in message-passing systems*, 1995) and Lynch and Shvartsman (1997).
//!
//! Every node is a front end for clients, and also a replica if it is in `Config::replicas`. It
//! sends messages to itself like to any other node. To *force* a record is to write it to the log
//! and sync it.
//!
//! - **17.1** A replica keeps one durable `(ts, value)` per key. `ts = (counter, writer)` is
//!   totally ordered.
//! - **17.2** On a write, the front end asks a majority for their `ts`, and picks one above those
//!   and above all it has logged. It forces `{request, ts, value}`, sends `Store` to all, and
//!   replies after a majority of acks. A duplicate request joins the running operation or reuses
//!   the logged `ts`. A client's newer request ends its older one, and older requests are refused.
//! - **17.3** On `Store`: force the value if its `ts` is higher, and acknowledge either way.
//! - **17.4** On a read, the front end asks a majority. Unless all agree, it writes the highest
//!   back to a majority before replying.
//! - **17.5** Rounds are identified by (incarnation, number). Only each replica's first answer to
//!   the current round counts.
//!
//! # Deviations
//!
//! - Each key is a register. A front end's timestamps increase across all keys.
//! - A refused request gets no response rather than a failure, because the older write may still
//!   take effect.
//! - The log does not record that a write has finished. A retry stores again with the same `ts`,
//!   which changes nothing.
//! - After a restart, an unfinished write resumes only if the client retries.
//! - The highest logged `ts` is always some client's last write, so a snapshot of those writes
//!   needs no separate record for it.
//! - A front end resends to silent replicas forever.
//!
//! # Costs
//!
//! With N replicas and no faults, counting messages to itself: a write takes 4N messages, one force
//! at the front end and one per replica. A read takes 2N messages, or 4N with a write-back.
//!
//! # Guarantees
//!
//! Reads and writes are linearizable under any network, crash, power and clock faults, and the
//! permanent failure of a minority. An operation finishes while its front end and a majority are up
//! and connected. A client must send a write and its retries to one front end; reads can go
//! anywhere.
//!
//! The register cannot serve without a majority, or offer compare-and-set, which needs consensus.

pub mod shared;

pub use shared::*;

use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Asks a replica for its value and timestamp.
    Query { round: Round, key: u8 },
    /// The response to `Query`.
    Answer { round: Round, ts: Ts, value: u32 },
    /// Asks a replica to store a value, unless it has a newer one.
    Store { round: Round, key: u8, ts: Ts, value: u32 },
    /// The response to `Store`: the replica holds that value or a newer one.
    Ack { round: Round },
    /// Background traffic.
    Heartbeat,
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// A front end has chosen the timestamp of a write.
    Recorded { request: RequestId, key: u8, ts: Ts, value: u32 },
    /// A replica has stored this value.
    Stored { key: u8, ts: Ts, value: u32 },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Resends the current round of this client's operation, which has no majority yet.
    Resend(NodeId),
    /// The next heartbeat.
    Heartbeat,
}

/// Identifies one round of requests from a front end to the replicas. Round numbers restart with
/// each incarnation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Round {
    incarnation: Incarnation,
    number: u32,
}

impl fmt::Debug for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.incarnation, self.number)
    }
}

/// The replicas that have answered a round.
#[derive(Debug)]
struct Tally {
    round: Round,
    heard: Vec<NodeId>,
}

impl Tally {
    /// Counts an answer if it is the replica's first in this round, and returns whether it did.
    fn counts(&mut self, from: NodeId, round: Round) -> bool {
        let this_round = round == self.round;
        let first = !self.heard.contains(&from);
        if this_round && first {
            self.heard.push(from);
        }
        this_round && first
    }
}

/// The state of an operation.
#[derive(Debug)]
enum Phase {
    /// Waiting for a majority's values.
    Query { op: Op, answers: Vec<Cell> },
    /// Waiting for a majority's acks before replying `ret`.
    Store { key: u8, cell: Cell, ret: Ret },
}

/// An operation in progress.
#[derive(Debug)]
struct Running {
    request: RequestId,
    tally: Tally,
    phase: Phase,
}

impl Running {
    /// Asks every replica that has not answered the round yet.
    fn ask(&self, replicas: &[NodeId], cx: &mut Cx<QuorumRegister>) {
        let round = self.tally.round;
        for &replica in replicas.iter().filter(|replica| !self.tally.heard.contains(replica)) {
            let msg = match self.phase {
                Phase::Query { op, .. } => Msg::Query { round, key: op.key() },
                Phase::Store { key, cell: Cell { ts, value }, .. } => {
                    Msg::Store { round, key, ts, value }
                }
            };
            cx.send(replica, msg);
        }
    }
}

/// A node: a front end and a replica.
#[derive(Debug)]
pub struct QuorumRegister {
    config: Config,
    /// An in-memory copy of the logged state. Changes are synced to the log before any message
    /// reveals them.
    durable: Durable,
    /// The number of records appended since the last compaction.
    appended: usize,
    /// The number of rounds begun in this incarnation.
    rounds: u32,
    /// The running operations, by client. A newer request replaces the older one.
    running: BTreeMap<NodeId, Running>,
}

impl Node for QuorumRegister {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        Self {
            config: config.clone(),
            durable: Durable::default(),
            appended: 0,
            rounds: 0,
            running: BTreeMap::new(),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
        self.durable = Self::durable(log);
        self.appended = log.len();
        self.expect_heartbeat(cx);
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        let call = Some(request.call);
        let running = self.running.get(&request.client).map(|run| run.request.call);
        let recorded = self.durable.recorded.get(&request.client).copied();
        if running > call || recorded.map(|write| write.request.call) > call {
            // A client's older requests are refused.
            cx.mark("older request refused");
        } else if running == call {
            // A duplicate joins the running operation: one reply answers both.
        } else if let Some(write) = recorded.filter(|write| write.request == request) {
            // A logged write resumes with its timestamp. A new one would put the old value over
            // newer ones.
            cx.mark("recorded write resumed");
            let cell = Cell { ts: write.ts, value: write.value };
            self.begin(request, Phase::Store { key: write.key, cell, ret: Ret::Written }, cx);
        } else {
            // Start a new operation, which replaces the client's previous one.
            self.begin(request, Phase::Query { op, answers: Vec::new() }, cx);
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::Query { round, key } => {
                let Cell { ts, value } = self.durable.cell(key);
                cx.send(from, Msg::Answer { round, ts, value });
            }
            Msg::Store { round, key, ts, value } => self.on_store(from, round, key, ts, value, cx),
            Msg::Answer { round, ts, value } => self.on_answer(from, round, Cell { ts, value }, cx),
            Msg::Ack { round } => self.on_ack(from, round, cx),
            Msg::Heartbeat => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
        match timer {
            Timer::Resend(client) => {
                if let Some(run) = self.running.get(&client) {
                    cx.mark("round sent again");
                    run.ask(&self.config.replicas, cx);
                    cx.set_timer(self.config.resend, Timer::Resend(client));
                }
            }
            Timer::Heartbeat => {
                let me = cx.me();
                for &replica in self.config.replicas.iter().filter(|replica| **replica != me) {
                    cx.send(replica, Msg::Heartbeat);
                }
                self.expect_heartbeat(cx);
            }
        }
    }
}

impl QuorumRegister {
    /// Stores a value if its timestamp is higher, and acknowledges either way.
    fn on_store(
        &mut self,
        from: NodeId,
        round: Round,
        key: u8,
        ts: Ts,
        value: u32,
        cx: &mut Cx<Self>,
    ) {
        let held = self.durable.cell(key).ts;
        if held.counter == ts.counter && held.writer != ts.writer {
            cx.mark("two writers raced");
        }
        if ts > held {
            self.durable.cells.insert(key, Cell { ts, value });
            cx.force(Record::Stored { key, ts, value });
            self.compact(cx);
        }
        cx.send(from, Msg::Ack { round });
    }

    /// Counts a replica's answer to a query.
    fn on_answer(&mut self, from: NodeId, round: Round, cell: Cell, cx: &mut Cx<Self>) {
        let counted = self.running.values_mut().find_map(|run| match &mut run.phase {
            Phase::Query { op, answers } if run.tally.counts(from, round) => {
                answers.push(cell);
                Some((run.request, *op, answers.clone()))
            }
            _ => None,
        });
        let Some((request, op, answers)) = counted else {
            return self.pass_over(round, cx);
        };
        if answers.len() < self.majority() {
            return;
        }
        match op {
            Op::Write { key, value } => self.choose(request, key, value, &answers, cx),
            Op::Read { key } => self.conclude(request, key, &answers, cx),
        }
    }

    /// Chooses and logs a write's timestamp, once a majority has answered.
    fn choose(
        &mut self,
        request: RequestId,
        key: u8,
        value: u32,
        answers: &[Cell],
        cx: &mut Cx<Self>,
    ) {
        let told = answers.iter().map(|answer| answer.ts.counter).max().unwrap_or(0);
        let own = self.durable.recorded.values().map(|write| write.ts.counter).max().unwrap_or(0);
        let ts = Ts { counter: 1 + told.max(own), writer: cx.me() };
        let write = Recorded { request, key, ts, value };
        self.durable.recorded.insert(request.client, write);
        cx.force(Record::Recorded { request, key, ts, value });
        self.compact(cx);
        let cell = Cell { ts, value };
        self.begin(request, Phase::Store { key, cell, ret: Ret::Written }, cx);
    }

    /// Finishes a read once a majority has answered, writing back if they disagree.
    fn conclude(&mut self, request: RequestId, key: u8, answers: &[Cell], cx: &mut Cx<Self>) {
        let highest = answers.iter().copied().max_by_key(|answer| answer.ts);
        let cell = highest.unwrap_or(Cell::INITIAL);
        let ret = Ret::Value(cell.value);
        let agreed = answers.iter().all(|answer| answer.ts == cell.ts);
        if agreed {
            self.end(request, ret, cx);
        } else {
            // The value may not be on a majority yet, and no later read may return an older one.
            cx.mark("write-back");
            self.begin(request, Phase::Store { key, cell, ret }, cx);
        }
    }

    /// Counts a replica's acknowledgement of a store.
    fn on_ack(&mut self, from: NodeId, round: Round, cx: &mut Cx<Self>) {
        let counted = self.running.values_mut().find_map(|run| match run.phase {
            Phase::Store { ret, .. } if run.tally.counts(from, round) => {
                Some((run.request, ret, run.tally.heard.len()))
            }
            _ => None,
        });
        let Some((request, ret, acks)) = counted else {
            return self.pass_over(round, cx);
        };
        if acks >= self.majority() {
            self.end(request, ret, cx);
        }
    }

    /// Ignores an answer, emitting a coverage mark if it is for an earlier incarnation.
    fn pass_over(&self, round: Round, cx: &mut Cx<Self>) {
        if round.incarnation < cx.incarnation() {
            cx.mark("answer to an earlier life");
        }
    }

    /// Starts a new round, which replaces the client's previous one.
    fn begin(&mut self, request: RequestId, phase: Phase, cx: &mut Cx<Self>) {
        self.rounds += 1;
        let round = Round { incarnation: cx.incarnation(), number: self.rounds };
        let run = Running { request, tally: Tally { round, heard: Vec::new() }, phase };
        run.ask(&self.config.replicas, cx);
        cx.set_timer(self.config.resend, Timer::Resend(request.client));
        self.running.insert(request.client, run);
    }

    fn end(&mut self, request: RequestId, ret: Ret, cx: &mut Cx<Self>) {
        self.running.remove(&request.client);
        cx.cancel_timer(Timer::Resend(request.client));
        cx.reply(request, ret);
    }

    /// Returns the size of a majority of the replicas.
    fn majority(&self) -> usize {
        self.config.replicas.len() / 2 + 1
    }

    /// Compacts the log if it has grown long.
    fn compact(&mut self, cx: &mut Cx<Self>) {
        self.appended += 1;
        let limit = self.config.compact_after as usize;
        if limit == 0 || self.appended < limit {
            return;
        }
        self.appended = 0;
        let cells = self.durable.cells.iter();
        let stored = cells.map(|(&key, &Cell { ts, value })| Record::Stored { key, ts, value });
        let writes = self.durable.recorded.values();
        let recorded = writes.map(|&Recorded { request, key, ts, value }| Record::Recorded {
            request,
            key,
            ts,
            value,
        });
        cx.snapshot(stored.chain(recorded).collect());
    }

    fn expect_heartbeat(&self, cx: &mut Cx<Self>) {
        if !self.config.heartbeat.is_zero() {
            cx.set_background_timer(self.config.heartbeat, Timer::Heartbeat);
        }
    }
}

impl Observe for QuorumRegister {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = Durable::default();
        for record in log {
            match *record {
                Record::Stored { key, ts, value } => {
                    durable.cells.insert(key, Cell { ts, value });
                }
                Record::Recorded { request, key, ts, value } => {
                    let write = Recorded { request, key, ts, value };
                    durable.recorded.insert(request.client, write);
                }
            }
        }
        durable
    }

    fn view(&self) -> View {
        View { running: self.running.values().map(|run| run.request).collect() }
    }
}

#[cfg(test)]
mod tests;
