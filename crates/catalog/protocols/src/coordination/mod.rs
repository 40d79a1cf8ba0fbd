//! A coordination service after ZooKeeper (Hunt, Konar, Junqueira and Reed, 2010), and workers who
//! lock items and decide transactions with it.
//!
//! *Servers* have the same tree of nodes, for each change goes through one log: that of [`Raft`].
//! *Workers* are their clients, and do what clients of their own ask. The *store* keeps the items
//! that are locked.
//!
//! # Server
//!
//! - Changes are numbered: a zxid. A client asks the leader for them; whoever else is asked names
//!   the leader.
//! - Any server shows the tree as it has it, which may be old, but never older than what the client
//!   has seen: until then it waits.
//! - A watch is set in one step with the look at its node, and fires once, when the node has gone.
//! - A session that nobody has heard of for its time-out is ended by the leader **through the
//!   log**, and its ephemeral nodes go with it in the same change. It creates no more nodes.
//!
//! # Worker
//!
//! - **5.10** To lock an item: create an ephemeral sequential node.
//! - **5.11** List the item's nodes. The lowest is the holder's. Every other worker watches the
//!   node before its own, and lists again when that has gone: a release wakes one worker.
//! - **5.13** A node that is not in the list went with its session: begin with a new one.
//! - **5.15** Delete the node after use, again until that is confirmed.
//! - **5.16** The fence is the node's zxid. The store refuses what comes under an older one than it
//!   has seen (5.8), and a read registers its fence, too (5.9).
//! - To decide a transaction: create its node. The first one stands, and who comes later reads it.
//! - To read a decision: `sync`, which asks the leader for its latest zxid, then look at any
//!   server. Without it the look may miss a decision that others have acted upon.
//! - The service forgets watches when a server restarts: a worker learns it from the answer to its
//!   next ping, and looks again.
//!
//! # Costs
//!
//! Beside what the log costs, of which each change takes one entry: a lock that nobody else wants
//! takes 10 messages and 2 forces at the store, from the node's creation to its end; waiting takes
//! 5 messages more. A decision takes 2 messages. To read one takes 4, and a round of messages among
//! the servers.
//!
//! # Deviations
//!
//! - The tree has the paths of locks and decisions and no others, and a client has one watch.
//! - A lock node's number is its zxid, and not a counter of its parent's.
//! - Clients send changes to the leader themselves, and their pings to all servers. In ZooKeeper
//!   their server hands both on.
//! - **5.12** The log knows each client's last command: what is asked again is not done again, so a
//!   node needs no name to be found by.
//! - **5.14** A worker does not give up its lock when it hears nothing: the fence sees to that.
//!
//! # Promises
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: at the store one lock
//! holder comes after the other; no node outlives its session; a transaction has one outcome, and
//! who asks after it was told hears it. When faults have ended nobody waits for ever, if a majority
//! of the servers is there.
//!
//! **Cannot**: tell a holder at once that its session has ended; undo what a dead holder has left
//! half done; show the latest state without asking the leader.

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
use macros::Deserialize;
use node::{Cx, Effect, Incarnation, Node, NodeId, Observe, RequestId};
use serde::Serialize;
use server::Server;
use store::Store;
use tree::{Answer, Command, Tree};
use worker::Worker;

type RaftMsg = <Raft<Tree> as Node>::Msg;
type RaftRecord = <Raft<Tree> as Node>::Record;
type RaftTimer = <Raft<Tree> as Node>::Timer;

/// What a client wants to know of the tree.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Look {
    /// Which lock nodes does the item have?
    Children { item: u8 },
    /// Is this one there? If so, tell me when it has gone.
    Watch { item: u8, node: Zxid },
    /// What has been decided?
    Decision { transaction: u8 },
}

/// What it is shown.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Seen {
    Children(Vec<Zxid>),
    Watched,
    Decision(Option<Outcome>),
}

/// What nodes say to each other. A worker numbers its questions, and answers have the number.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Between servers.
    Ensemble(RaftMsg),
    /// Worker to leader: let this be done.
    Command { nth: u32, command: Command },
    /// Leader to worker.
    Answered { nth: u32, answer: Answer },
    /// Server to worker: somebody else leads.
    Elsewhere { nth: u32, leader: Option<NodeId> },
    /// Worker to server: show me, but nothing older than this.
    Look { nth: u32, seen: Zxid, look: Look },
    /// Server to worker: so it is here.
    Seen { nth: u32, zxid: Zxid, seen: Seen },
    /// Server to worker: what you watch has gone.
    Gone { nth: u32 },
    /// Worker to servers: my session is alive.
    Ping { session: Zxid },
    /// Server to worker: I am, too, and this was your last question.
    Pong { nth: u32 },
    /// Worker to store: read or write an item.
    Access { request: RequestId, access: Access },
    /// Store to worker: the item holds this.
    Holds { fence: Zxid, value: u32 },
    /// Store to worker: the request is done, and this is its answer, if anybody waits for it.
    Written { fence: Zxid, before: Option<u32> },
    /// Store to worker: the item was locked again after that.
    Stale { fence: Zxid },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Server: of the replicated log.
    Ensemble(RaftRecord),
    /// Store: an item was read or written.
    Accessed(Access),
}

/// A resend timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Server: of the replicated log.
    Ensemble(RaftTimer),
    /// Server: has any session run out?
    Audit,
    /// Worker: an answer.
    Answer,
    /// Worker: it has done its work, which has this number.
    Done(u32),
    /// Worker: its session must be heard of again.
    Ping,
}

/// A node of the service, or one that uses it.
pub enum ZooKeeper {
    /// Has the tree.
    Server(Box<Server>),
    /// Has the items.
    Store(Store),
    /// Locks and decides for clients.
    Worker(Worker),
}

type Context = Cx<ZooKeeper>;

/// The number of a node's nth question in this life: greater than those of earlier lives, of which
/// none has asked a million.
fn number(life: Incarnation, nth: u32) -> u32 {
    (life << 20).wrapping_add(nth)
}

/// The replicated log as it is, in this cluster's words. Its clients are the workers.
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
        // Nobody waits for what a server has asked itself.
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
            (_, _) => {} // for another role: the cluster is set up wrong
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
            (_, _) => {} // another role's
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
