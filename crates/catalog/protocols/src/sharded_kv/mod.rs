//! A key-value store whose ranges move from server to server while clients write.
//!
//! Placement says where a key should be; it gives no consistency, for who has an old map has
//! another owner. So one *authority* numbers the owners of each range: its *epochs*. *Servers* hand
//! a range over from one epoch to the next, and *routers* ask for clients, by maps that may be old.
//!
//! # Authority
//!
//! - **13.1** Upon a move: force `Assigned` with the range's next epoch, **then** reply, and tell
//!   the owner of the epoch before to `Give`, again until it `Gave`. The next move of the range
//!   waits for that.
//!
//! # Server
//!
//! - **13.1** Upon an `Ask`: serve it if the range is here. If not, tell a router whose epoch is
//!   older who has `Moved` it where; one whose epoch is not has come before the range, and asks
//!   again.
//! - **13.2** Upon `Give`: force `Released`, which ends reads and writes, **then** send the range
//!   to its next owner, and again until it is `Taken`. A server that does not have the range yet
//!   keeps silent.
//! - **13.2** Upon `Take`: force the range with all it holds if the epoch is new here, and serve it
//!   from then on. Say `Taken` in any case.
//! - A write is forced before it is answered. Each client's last write is remembered with the range
//!   and moves with it: a copy that comes to the next owner is not done again.
//!
//! # Router
//!
//! - Upon a request: ask the owner by the map, and again until there is an answer.
//! - Upon `Moved`: believe it if its epoch is newer, and ask there. A server that gave a range away
//!   knows the next owner for ever, so every old map leads to the owner of today.
//!
//! # Costs
//!
//! A read takes 2 messages, a write 2 and 1 force; by a map that is n moves old 2n messages more. A
//! move takes 6 messages and 3 forces: one each at the authority and at both servers.
//!
//! # Deviations
//!
//! - The first owners stand in the configuration, and operators say who comes next: where a key
//!   should be is another subject.
//! - The authority is one node with a forced log. It is asked for moves only.
//! - **13.3** An owner that cannot be reached is waited for: nobody has a lease.
//! - A move that comes twice is done twice if another one came between: it is a wish, and harms
//!   nobody.
//!
//! # Promises
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: at most one server serves
//! a key at a time; no acknowledged write is lost, whoever has its key; each key is linearizable.
//! When faults have ended, every operation and every move ends.
//!
//! **Cannot**: serve a range while its owner is down, or while it is on its way; move it away from
//! an owner that is lost for good; keep two keys consistent with each other.

mod authority;
mod router;
mod server;
pub mod shared;
#[cfg(test)]
mod tests;

pub use shared::*;

use authority::Authority;
use macros::Deserialize;
use node::{Cx, Map, Node, NodeId, Observe, RequestId};
use router::Router;
use serde::Serialize;
use server::Server;

/// Who has a range, and since which epoch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Owner {
    epoch: u32,
    node: NodeId,
}

/// What is in a range.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Shard {
    /// What keys hold that were ever written.
    pub(crate) cells: Map<u8, u32>,
    /// The last write of each client.
    pub(crate) last: Map<NodeId, u32>,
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

/// What nodes say to each other.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Router to server or authority: a client asks, and this epoch is the newest I know.
    Ask { request: RequestId, op: Op, epoch: u32 },
    /// To the router: tell the client; nothing if it has asked for something newer since.
    Answer { request: RequestId, ret: Option<Ret> },
    /// Server to router: somebody else has it.
    Moved { range: Range, owner: Owner },
    /// Authority to server: let that one have it.
    Give { range: Range, owner: Owner },
    /// Server to authority: I no longer serve it, and see to the rest.
    Gave { range: Range, epoch: u32 },
    /// Server to server: it is yours.
    Take { range: Range, epoch: u32, shard: Shard },
    /// Server to server: I have it.
    Taken { range: Range, epoch: u32 },
}

/// What stands in the logs.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Authority: who has the range from this epoch on.
    Assigned { range: Range, owner: Owner },
    /// Authority: the owner before has heard of it.
    Settled { range: Range },
    /// Server: a key holds this.
    Written { request: RequestId, key: u8, value: u32 },
    /// Server: I no longer serve the range; that one will.
    Released { range: Range, owner: Owner },
    /// Server: I serve the range.
    Acquired { range: Range, epoch: u32, shard: Shard },
    /// Server: the next owner has the range.
    HandedOver { range: Range },
}

/// What a node waits for.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Router: an answer.
    Answer(RequestId),
    /// Authority: the owner to give the range away.
    Gave(Range),
    /// Server: the next owner to take it.
    Taken(Range),
}

/// One node of the store.
#[derive(Debug)]
pub enum Shards {
    /// Decides who has which range.
    Authority(Authority),
    /// Has ranges.
    Server(Server),
    /// Asks for clients.
    Router(Router),
}

type Context = Cx<Shards>;

/// Who has which range in the first epoch.
fn first_owners(config: &Config) -> Map<Range, Owner> {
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
            Self::Router(_) => {} // it has no log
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
            (_, _) => {} // for another role: the cluster is set up wrong
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Router(router), Timer::Answer(request)) => router.ask(request, cx),
            (Self::Authority(authority), Timer::Gave(range)) => authority.tell(range, cx),
            (Self::Server(server), Timer::Taken(range)) => server.hand_over(range, cx),
            (_, _) => {} // another role's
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
