//! A look-aside cache whose entries may be stale, but never wrong or stale forever.
//!
//! One *database* stores versioned pages. Each page belongs to one *cache*, and each client uses
//! one *front end*. The rules combine leases (Nishtala et al., *Scaling Memcache at Facebook*,
//! 2013) with session guarantees (Terry et al., 1994). To *force* a record is to write it to the
//! log and sync it.
//!
//! # Front end
//!
//! - On a read: `Get` the page from its cache. On `Hit`: reply. On `Miss`, which carries a lease:
//!   `Read` from the database, reply, and `Fill` the cache under that lease. On `Wait`: retry after
//!   a pause.
//! - If the cache does not answer: read from the database without filling.
//! - On a write: `Write` to the database and reply. Writers never touch the cache.
//! - **10.5** Every `Get` carries the highest version that its client has seen, and an older entry
//!   is a miss. After a restart, each client's first read of a page goes to the database.
//!
//! # Cache
//!
//! A page has either an *entry* or a *tombstone*, which holds a minimum version and the current
//! lease.
//!
//! - **10.1** On a `Get` without an entry: create a tombstone and grant a lease.
//! - **10.2** While a lease lasts, other readers wait.
//! - **10.3** On `Invalidate`: replace an older entry with a tombstone of that version, or raise an
//!   existing tombstone's version. Answer `Heard`.
//! - On `Fill`: accept it only under the tombstone's lease, and only at or above its version.
//! - Eviction is LRU, and drops a tombstone's lease too. This is why a version alone is not enough:
//!   the lease proves that the tombstone was never evicted.
//!
//! # Database
//!
//! - On `Write`: force the page, its next version and the request id, and answer `Written`. A
//!   duplicate gets the same answer.
//! - **10.4** Invalidations come from the log. Each page's newest version is resent to its cache
//!   until it is `Heard`, also after a restart, so no crash can lose one.
//!
//! # Costs
//!
//! A hit takes 2 messages, a miss 5, and a write 4 messages and 1 force. A first read after a front
//! end restarts takes 2.
//!
//! # Deviations
//!
//! - An invalidation does not revoke the lease, as it does in Memcache. The tombstone's version
//!   rejects older fills instead, so a reader of the new version may still fill.
//! - An expired lease stays valid until another is granted.
//! - `Heard` is not forced; losing it only repeats an invalidation.
//! - The database keeps request ids forever. `idempotency` shows how to expire them.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss, and permanent failure of
//! caches or front ends: a client reads only committed versions, none older than it has seen.
//! Writes take effect at most once. Once faults heal, every operation ends and no cache stays
//! stale.
//!
//! Reads are not linearizable, and staleness is unbounded during a partition. Session guarantees do
//! not follow a client to another front end. Uncached pages need the database to be up.

mod cache;
mod database;
mod front;
pub mod shared;
#[cfg(test)]
mod tests;

pub use shared::*;

use cache::Cache;
use database::Database;
use front::Front;
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};

/// Identifies a client request within one incarnation of its front end. Responses addressed to an
/// earlier incarnation are ignored, since their content may be older than what the client has seen.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Task {
    pub request: RequestId,
    /// The front end's incarnation.
    pub life: Incarnation,
}

/// A permission to fill a page, which a cache grants to a reader on a miss.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Lease {
    /// The cache's incarnation, since a restart loses all tombstones.
    pub life: Incarnation,
    /// The lease's sequence number in that incarnation.
    pub nth: u32,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Front end to cache: get the page, at version `minimum` or newer.
    Get { task: Task, page: Page, minimum: Version },
    /// Cache to front end: a hit, with the page's content.
    Hit { task: Task, content: Content },
    /// Cache to front end: a miss, with a lease to fill the page.
    Miss { task: Task, lease: Lease },
    /// Cache to front end: a miss, but another reader holds the lease.
    Wait { task: Task },
    /// Front end to cache: store this content from the database, if the lease is still valid.
    Fill { page: Page, lease: Lease, content: Content },
    /// Front end to database: read the page. The response echoes `lease`.
    Read { task: Task, page: Page, lease: Option<Lease> },
    /// Database to front end: the page's content.
    Row { task: Task, content: Content, lease: Option<Lease> },
    /// Front end to database: set the page's price.
    Write { request: RequestId, page: Page, price: u32 },
    /// Database to front end: the write is committed as this version.
    Written { request: RequestId, version: Version },
    /// Database to cache: drop everything older than this version.
    Invalidate { page: Page, version: Version },
    /// Cache to database: acknowledges `Invalidate`.
    Heard { page: Page, version: Version },
}

/// A record in the database's log.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// A committed write, and the request that caused it.
    Committed { operation: RequestId, page: Page, content: Content },
    /// The page's cache has acknowledged the invalidation of this version.
    Heard { page: Page, version: Version },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Front end: a request's next step.
    Next(RequestId),
    /// Database: send or resend this page's invalidation.
    Invalidate(Page),
}

/// A node of the product page service.
#[derive(Debug)]
pub enum VersionedCache {
    Database(Database),
    Cache(Cache),
    Front(Front),
}

type Context = Cx<VersionedCache>;

impl Node for VersionedCache {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Database => Self::Database(Database::new(config)),
            Role::Cache => Self::Cache(Cache::new(config)),
            Role::Front => Self::Front(Front::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        if let Self::Database(database) = self {
            database.on_start(log, cx);
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Front(front) => front.on_request(request, op, cx),
            Self::Database(_) | Self::Cache(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Cache(cache), Msg::Get { task, page, minimum }) => {
                cache.on_get(from, task, page, minimum, cx);
            }
            (Self::Cache(cache), Msg::Fill { page, lease, content }) => {
                cache.on_fill(page, lease, content, cx);
            }
            (Self::Cache(cache), Msg::Invalidate { page, version }) => {
                cache.on_invalidate(page, version, cx);
                cx.send(from, Msg::Heard { page, version });
            }
            (Self::Database(database), Msg::Read { task, page, lease }) => {
                let content = database.content(page);
                cx.send(from, Msg::Row { task, content, lease });
            }
            (Self::Database(database), Msg::Write { request, page, price }) => {
                database.on_write(from, request, page, price, cx);
            }
            (Self::Database(database), Msg::Heard { page, version }) => {
                database.on_heard(page, version, cx);
            }
            (Self::Front(front), Msg::Hit { task, content }) => front.on_hit(task, content, cx),
            (Self::Front(front), Msg::Miss { task, lease }) => front.on_miss(task, lease, cx),
            (Self::Front(front), Msg::Wait { task }) => front.on_wait(task, cx),
            (Self::Front(front), Msg::Row { task, content, lease }) => {
                front.on_row(task, content, lease, cx);
            }
            (Self::Front(front), Msg::Written { request, version }) => {
                front.on_written(request, version, cx);
            }
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Front(front), Timer::Next(request)) => front.on_next(request, cx),
            (Self::Database(database), Timer::Invalidate(page)) => database.invalidate(page, cx),
            (_, _) => {} // another role's timer
        }
    }
}

impl Observe for VersionedCache {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let commits = log.iter().filter_map(|record| match *record {
            Record::Committed { operation, page, content } => {
                Some(Commit { operation, page, content })
            }
            Record::Heard { .. } => None,
        });
        Durable { commits: commits.collect() }
    }

    fn view(&self) -> View {
        match self {
            Self::Database(database) => database.view(),
            Self::Cache(cache) => cache.view(),
            Self::Front(front) => front.view(),
        }
    }
}
