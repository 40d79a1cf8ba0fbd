//! Cached product pages: the types shared by their protocols, clients and checks.

use node::{NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A page's version: the number of writes to it, so the initial content is version 0.
pub type Version = u64;

id! {
    /// A product's page.
    Page(u8), "page {}"
}

/// One version of a page.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Content {
    pub version: Version,
    pub price: u32,
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (version {})", self.price, self.version)
    }
}

/// A client request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Reads a page.
    Read { page: Page },
    /// Sets a page's price.
    Write { page: Page, price: u32 },
}

impl Op {
    /// Returns the page that the operation accesses.
    pub fn page(self) -> Page {
        match self {
            Self::Read { page } | Self::Write { page, .. } => page,
        }
    }
}

/// The response to a client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The page's content, which may be stale.
    Page(Content),
    /// The write is committed as this version.
    Written { version: Version },
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The database node.
    pub database: NodeId,
    /// The number of caches, whose node ids follow the database's.
    pub caches: u16,
    /// The maximum number of entries in a cache.
    pub capacity: u16,
    /// How long a reader has to fill a page before another gets the lease.
    #[serde(with = "humantime_serde")]
    pub lease: Duration,
    /// The delay between a commit and its invalidation.
    #[serde(with = "humantime_serde")]
    pub lag: Duration,
    /// How long a node waits for an answer.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// How long a front end waits before it asks the cache again, when another reader is filling
    /// the page.
    #[serde(with = "humantime_serde")]
    pub pause: Duration,
}

impl Config {
    /// Returns the cache responsible for `page`.
    pub fn cache_of(&self, page: Page) -> NodeId {
        NodeId(self.database.0 + 1 + u16::from(page.0) % self.caches.max(1))
    }
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Stores the pages.
    Database,
    /// Caches some of the pages.
    Cache,
    /// Serves clients.
    Front,
}

/// A write that the database has committed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Commit {
    /// The request that caused it.
    pub operation: RequestId,
    pub page: Page,
    /// The page's content after the write.
    pub content: Content,
}

/// The state recorded in a node's log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Database: the committed writes, in order.
    pub commits: Vec<Commit>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Cache: the cached pages.
    pub cached: BTreeMap<Page, Content>,
    /// Front end: the operations in progress.
    pub running: Vec<RequestId>,
    /// Database: for each page, the highest version whose invalidation has been acknowledged.
    pub heard: BTreeMap<Page, Version>,
    /// Database: the pages whose newest invalidation is unacknowledged.
    pub unheard: Vec<Page>,
}
