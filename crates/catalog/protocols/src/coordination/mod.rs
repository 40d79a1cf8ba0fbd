//! A coordination service modeled on ZooKeeper (Hunt, Konar, Junqueira and Reed, 2010), with
//! workers that use it to lock items and decide transactions.
//!
//! *Servers* replicate a tree of znodes (ZooKeeper's data nodes) with [`Raft`]. *Workers* use the
//! servers to handle client requests, one at a time. The *store* holds the items being locked.
//!
//! # Server
//!
//! - Each change has a number, its zxid. Changes go to the leader; other servers redirect.
//! - Any server answers reads from its own tree, which may be stale. It waits until its tree is at
//!   least as new as what the client has seen.
//! - A watch is set atomically with the read, and fires once, when the znode is deleted.
//! - The leader expires a silent session **through the log**, deleting its ephemeral znodes in the
//!   same change. An expired session cannot create any more znodes.
//!
//! # Worker
//!
//! - **5.10** To lock an item, create an ephemeral sequential znode.
//! - **5.11** List the item's znodes. The worker with the lowest-numbered znode holds the lock.
//!   Every other worker watches the znode just before its own and lists again when that znode is
//!   deleted, so a release wakes one worker.
//! - **5.13** If the worker's own znode is missing from the list, its session has expired: start
//!   over.
//! - **5.15** Delete the znode after use, retrying until confirmed.
//! - **5.16** The znode's zxid is the fencing token. The store records the token of every read and
//!   write, and rejects older ones.
//! - To decide a transaction, create its znode. The first proposal wins, and later proposers read
//!   its outcome.
//! - To read a decision, `sync` to get the leader's latest zxid, then read from any server. Without
//!   `sync`, the read may miss a decision that others have acted on.
//! - A server restart loses its watches. The worker notices at its next ping, and reads again.
//!
//! # Costs
//!
//! Each change takes one Raft log entry. In addition, an uncontended lock takes 10 messages, plus 2
//! forces (synced log writes) at the store, and waiting adds 5 messages. A decision takes 2
//! messages. Reading one takes 4, plus a round among the servers.
//!
//! # Deviations
//!
//! - The tree holds only locks and decisions, and each client has one watch.
//! - A lock znode is numbered by its zxid, not by a counter in its parent.
//! - Clients send changes directly to the leader, and pings to all servers. In ZooKeeper a client
//!   sends both to one server, which forwards them.
//! - **5.12** The log deduplicates each client's last command, so a retried create cannot make a
//!   second znode, and znodes need no unique names to detect that.
//! - **5.14** A disconnected worker carries on as if it still held its lock, and relies on the
//!   store to reject its token once a newer holder has used the item.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: lock holders access the
//! store one after another, and no ephemeral znode outlives its session. A transaction has one
//! outcome, which every later read returns. Once faults heal, nobody waits forever while a majority
//! is up.
//!
//! The service cannot tell a holder at once that its session has expired, undo a dead holder's
//! partial work, or return the latest state without asking the leader.

mod server;
pub mod shared;
mod store;
#[cfg(test)]
mod tests;
mod tree;
mod worker;

pub use shared::*;

use crate::commit::Outcome;
use crate::{Raft, replicated};
use node::{Cx, Effect, Incarnation, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use server::Server;
use store::Store;
use tree::{Answer, Command, Tree};
use worker::Worker;

type RaftMsg = <Raft<Tree> as Node>::Msg;
type RaftRecord = <Raft<Tree> as Node>::Record;
type RaftTimer = <Raft<Tree> as Node>::Timer;

/// A read of the tree.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Look {
    /// Lists an item's lock znodes.
    Children { item: u8 },
    /// Checks that a lock znode exists, and if so watches for its deletion.
    Watch { item: u8, node: Zxid },
    /// Reads a transaction's decision.
    Decision { transaction: u8 },
}

/// The result of a read of the tree.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Seen {
    Children(Vec<Zxid>),
    Watched,
    Decision(Option<Outcome>),
}

/// A message between nodes. A worker numbers its requests, and responses repeat the number.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Between servers.
    Ensemble(RaftMsg),
    /// Worker to leader: execute this command.
    Command { nth: u32, command: Command },
    /// Leader to worker.
    Answered { nth: u32, answer: Answer },
    /// Server to worker: another server is the leader.
    Elsewhere { nth: u32, leader: Option<NodeId> },
    /// Worker to server: read the tree as of zxid `seen` or later.
    Look { nth: u32, seen: Zxid, look: Look },
    /// Server to worker: the result of the read, as of `zxid`.
    Seen { nth: u32, zxid: Zxid, seen: Seen },
    /// Server to worker: the watched znode was deleted.
    Gone { nth: u32 },
    /// Worker to servers: a session heartbeat.
    Ping { session: Zxid },
    /// Server to worker: the reply to a ping. `nth` is the worker's last read that this server
    /// received.
    Pong { nth: u32 },
    /// Worker to store: read or write an item.
    Access { request: RequestId, access: Access },
    /// Store to worker: the item's current value.
    Holds { fence: Zxid, value: u32 },
    /// Store to worker: the request is done. `before` is the item's previous value, or `None` if a
    /// later request from the same client has been applied.
    Written { fence: Zxid, before: Option<u32> },
    /// Store to worker: rejected, because a higher fence has been seen.
    Stale { fence: Zxid },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Server: a Raft record.
    Ensemble(RaftRecord),
    /// Store: an item was read or written.
    Accessed(Access),
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Server: a Raft timer.
    Ensemble(RaftTimer),
    /// Server: checks for expired sessions.
    Audit,
    /// Worker: the current request has timed out.
    Answer,
    /// Worker: the work between the read and the write is done. The value is the worker's request
    /// number.
    Done(u32),
    /// Worker: the next session heartbeat.
    Ping,
}

/// A node of the cluster: a server, a worker or the store.
pub enum ZooKeeper {
    Server(Box<Server>),
    Store(Store),
    Worker(Worker),
}

type Context = Cx<ZooKeeper>;

/// Returns the id of the `nth` request of an incarnation. Ids increase across restarts, assuming
/// fewer than a million requests in each.
fn number(life: Incarnation, nth: u32) -> u32 {
    (life << 20).wrapping_add(nth)
}

/// Runs a handler of the embedded Raft server, and translates its effects.
fn embedded(cx: &mut Context, run: impl FnOnce(&mut Cx<Raft<Tree>>)) {
    let mut inner = Cx::new(cx.context.clone());
    run(&mut inner);
    let me = cx.me();
    let wrap = |effect| match effect {
        Effect::Persist(one) => Some(Effect::Persist(Record::Ensemble(one))),
        Effect::Force(one) => Some(Effect::Force(Record::Ensemble(one))),
        Effect::Snapshot(all) => {
            Some(Effect::Snapshot(all.into_iter().map(Record::Ensemble).collect()))
        }
        Effect::Send(to, one) => Some(Effect::Send(to, Msg::Ensemble(one))),
        Effect::SetTimer { after, timer, background } => {
            Some(Effect::SetTimer { after, timer: Timer::Ensemble(timer), background })
        }
        Effect::CancelTimer(one) => Some(Effect::CancelTimer(Timer::Ensemble(one))),
        Effect::Mark(label) => Some(Effect::Mark(label)),
        // Commands that the server proposed itself (session expiries) need no reply.
        Effect::Reply(RequestId { client, call: nth }, answer) if client != me => match answer {
            node::Answer::Ok(replicated::Ret::Answer(answer)) => {
                Some(Effect::Send(client, Msg::Answered { nth, answer }))
            }
            node::Answer::Retry(leader) => {
                Some(Effect::Send(client, Msg::Elsewhere { nth, leader }))
            }
            node::Answer::Ok(replicated::Ret::Changed) | node::Answer::Fail(_) => None,
        },
        Effect::Reply(..) | Effect::Invoke(..) | Effect::Complete(..) => None,
    };
    let effects = inner.buffer().drain(..);
    let effects = effects.filter_map(|(effect, place)| wrap(effect).map(|effect| (effect, place)));
    cx.buffer().extend(effects);
    cx.context = inner.context;
}

impl Node for ZooKeeper {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(me: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Server => Self::Server(Box::new(Server::new(me, config))),
            Role::Store => Self::Store(Store::default()),
            Role::Worker => Self::Worker(Worker::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::Server(server) => {
                let own = |record: &Record| match record {
                    Record::Ensemble(record) => Some(record.clone()),
                    Record::Accessed(_) => None,
                };
                let log: Vec<RaftRecord> = log.iter().filter_map(own).collect();
                server.step(cx, |raft, cx| raft.on_start(&log, cx));
                server.on_audit(cx);
            }
            Self::Store(store) => store.on_start(&Self::durable(log)),
            Self::Worker(worker) => worker.on_start(cx),
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Worker(worker) => worker.on_request(request, op, cx),
            Self::Server(_) | Self::Store(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Server(server), Msg::Ensemble(msg)) => {
                server.step(cx, |raft, cx| raft.on_message(from, msg, cx));
            }
            (Self::Server(server), Msg::Command { nth, command }) => {
                server.on_command(from, nth, command, cx);
            }
            (Self::Server(server), Msg::Look { nth, seen, look }) => {
                server.on_look(from, nth, seen, look, cx);
            }
            (Self::Server(server), Msg::Ping { session }) => server.on_ping(from, session, cx),
            (Self::Store(store), Msg::Access { request, access }) => {
                store.on_access(from, request, access, cx);
            }
            (Self::Worker(worker), msg) => worker.on_message(from, msg, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Server(server), Timer::Ensemble(timer)) => {
                server.step(cx, |raft, cx| raft.on_timer(timer, cx));
            }
            (Self::Server(server), Timer::Audit) => server.on_audit(cx),
            (Self::Worker(worker), Timer::Answer) => worker.on_silence(cx),
            (Self::Worker(worker), Timer::Done(nth)) => worker.on_done(nth, cx),
            (Self::Worker(worker), Timer::Ping) => worker.on_ping_time(cx),
            (_, _) => {} // another role's record
        }
    }
}

impl Observe for ZooKeeper {
    type Durable = Vec<Access>;
    type View = View;

    fn durable(log: &[Record]) -> Vec<Access> {
        let access = |record: &Record| match record {
            Record::Accessed(access) => Some(*access),
            Record::Ensemble(_) => None,
        };
        log.iter().filter_map(access).collect()
    }

    fn view(&self) -> View {
        match self {
            Self::Server(server) => server.view(),
            Self::Store(_) => View::Store,
            Self::Worker(worker) => worker.view(),
        }
    }
}
