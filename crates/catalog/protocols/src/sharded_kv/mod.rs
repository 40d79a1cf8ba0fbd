//! A key-value store whose ranges move between servers while clients write.
//!
//! A map from ranges to servers is not enough for consistency, because a node with a stale map
//! picks the wrong owner. So one *authority* numbers each range's owners with *epochs*. *Servers*
//! hand a range over from one epoch to the next, and *routers* forward client requests using maps
//! that may be stale. To *force* a record is to write it to the log and sync it.
//!
//! # Authority
//!
//! - **13.1** On a move: force `Assigned` with the range's next epoch, **then** reply, and resend
//!   `Give` to the previous owner until it answers `Gave`. The range's next move waits for that.
//!
//! # Server
//!
//! - **13.1** On `Ask`: serve it if the range is here. Otherwise answer `Moved` if the router's
//!   epoch is stale. If it is current, the range has not arrived yet, and the router retries.
//! - **13.2** On `Give`: force `Released`, which stops reads and writes, **then** resend the range
//!   to its next owner until it is `Taken`. A server that does not have the range yet stays silent.
//! - **13.2** On `Take`: if the epoch is new, force the range's data and serve it. Answer `Taken`
//!   either way.
//! - A write is forced before it is answered. Each client's last write moves with the range, so the
//!   next owner recognizes a duplicate.
//!
//! # Router
//!
//! - On a request: ask the owner in the map, and resend until answered.
//! - On `Moved`: adopt a newer epoch and ask that owner. A server always remembers where a range
//!   went, so every stale map leads to the current owner.
//!
//! # Costs
//!
//! A read takes 2 messages, and a write 2 messages and 1 force, plus 2n messages if the map is n
//! moves behind. A move takes 6 messages and 3 forces.
//!
//! # Deviations
//!
//! - The configuration lists the first owners, and operators choose later ones.
//! - The authority is a single node with a durable log, used only for moves.
//! - **13.3** There are no leases, so a move waits for an unreachable owner.
//! - A duplicate of a move request is carried out again if another move came in between. This is
//!   harmless.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: at most one server serves
//! a key at a time, no acknowledged write is lost, and each key is linearizable. Once faults heal,
//! every operation and move finishes.
//!
//! The store cannot serve a range that is in transit or whose owner is down, move one away from a
//! permanently lost owner, or keep two keys consistent with each other.

mod authority;
mod router;
mod server;
pub mod shared;
#[cfg(test)]
mod tests;

pub use shared::*;

use authority::Authority;
use node::{Cx, Node, NodeId, Observe, RequestId};
use router::Router;
use serde::{Deserialize, Serialize};
use server::Server;
use std::collections::BTreeMap;

/// A range's owner, and the epoch in which it became the owner.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Owner {
    epoch: u32,
    node: NodeId,
}

/// The data of one range.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Shard {
    /// The value of every key that has been written.
    pub(crate) cells: BTreeMap<u8, u32>,
    /// The call number of each client's last write, used to recognize duplicates.
    pub(crate) last: BTreeMap<NodeId, u32>,
}

impl Shard {
    pub(crate) fn write(&mut self, request: RequestId, key: u8, value: u32) {
        self.cells.insert(key, value);
        self.last.insert(request.client, request.call);
    }

    pub(crate) fn read(&self, key: u8) -> Ret {
        Ret::Value(self.cells.get(&key).copied().unwrap_or(INITIAL))
    }
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Router to server or authority: a client's request, with the newest epoch the router knows.
    Ask { request: RequestId, op: Op, epoch: u32 },
    /// To the router: the response, or `None` if the client has since sent a newer request.
    Answer { request: RequestId, ret: Option<Ret> },
    /// Server to router: another server owns the range.
    Moved { range: Range, owner: Owner },
    /// Authority to server: hand the range over to `owner`.
    Give { range: Range, owner: Owner },
    /// Server to authority: the server has stopped serving the range, and will hand it over.
    Gave { range: Range, epoch: u32 },
    /// Old owner to new owner: the range's data.
    Take { range: Range, epoch: u32, shard: Shard },
    /// New owner to old owner: the data is durable.
    Taken { range: Range, epoch: u32 },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Authority: the range's owner from this epoch on.
    Assigned { range: Range, owner: Owner },
    /// Authority: the previous owner has confirmed the move.
    Settled { range: Range },
    /// Server: a write.
    Written { request: RequestId, key: u8, value: u32 },
    /// Server: stopped serving the range, which goes to `owner`.
    Released { range: Range, owner: Owner },
    /// Server: started serving the range.
    Acquired { range: Range, epoch: u32, shard: Shard },
    /// Server: the next owner has the range.
    HandedOver { range: Range },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Router: a request is unanswered.
    Answer(RequestId),
    /// Authority: `Give` is unanswered.
    Gave(Range),
    /// Server: `Take` is unanswered.
    Taken(Range),
}

/// A node of the sharded store.
#[derive(Debug)]
pub enum Shards {
    Authority(Authority),
    Server(Server),
    Router(Router),
}

type Context = Cx<Shards>;

/// Returns each range's owner in the first epoch.
fn first_owners(config: &Config) -> BTreeMap<Range, Owner> {
    config.ranges().map(|(range, node)| (range, Owner { epoch: 1, node })).collect()
}

impl Node for Shards {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(id: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Authority => Self::Authority(Authority::new(config)),
            Role::Server => Self::Server(Server::new(id, config)),
            Role::Router => Self::Router(Router::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::Authority(authority) => authority.on_start(log, cx),
            Self::Server(server) => server.on_start(log, cx),
            Self::Router(_) => {} // routers have no log
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Router(router) => router.on_request(request, op, cx),
            Self::Authority(_) | Self::Server(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Authority(authority), Msg::Ask { request, op: Op::Move { range, to }, .. }) => {
                authority.on_move(from, request, range, to, cx);
            }
            (Self::Authority(authority), Msg::Gave { range, epoch }) => {
                authority.on_gave(range, epoch, cx);
            }
            (Self::Server(server), Msg::Ask { request, op, epoch }) => {
                server.on_ask(from, request, op, epoch, cx);
            }
            (Self::Server(server), Msg::Give { range, owner }) => {
                server.on_give(from, range, owner, cx);
            }
            (Self::Server(server), Msg::Take { range, epoch, shard }) => {
                server.on_take(from, range, epoch, shard, cx);
            }
            (Self::Server(server), Msg::Taken { range, epoch }) => {
                server.on_taken(range, epoch, cx);
            }
            (Self::Router(router), Msg::Answer { request, ret }) => {
                router.on_answer(request, ret, cx);
            }
            (Self::Router(router), Msg::Moved { range, owner }) => {
                router.on_moved(range, owner, cx);
            }
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Router(router), Timer::Answer(request)) => router.ask(request, cx),
            (Self::Authority(authority), Timer::Gave(range)) => authority.tell(range, cx),
            (Self::Server(server), Timer::Taken(range)) => server.hand_over(range, cx),
            (_, _) => {} // another role's timer
        }
    }
}

impl Observe for Shards {
    type Durable = Vec<Step>;
    type View = View;

    fn durable(log: &[Record]) -> Vec<Step> {
        let step = |record: &Record| match record {
            Record::Written { key, value, .. } => Some(Step::Wrote { key: *key, value: *value }),
            Record::Released { range, .. } => Some(Step::Gave { range: *range }),
            Record::Acquired { range, shard, .. } => {
                Some(Step::Took { range: *range, cells: shard.cells.clone() })
            }
            Record::Assigned { .. } | Record::Settled { .. } | Record::HandedOver { .. } => None,
        };
        log.iter().filter_map(step).collect()
    }

    fn view(&self) -> View {
        match self {
            Self::Authority(authority) => authority.view(),
            Self::Server(server) => server.view(),
            Self::Router(router) => router.view(),
        }
    }
}
