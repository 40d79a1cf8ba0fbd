//! Cache-aside with invalidation: delete the entry and then write, optionally with a second,
//! delayed delete.
//!
//! # The bug
//!
//! A reader that misses between the delete and the write loads the old page and caches it, so the
//! cache stays stale forever. No fault is needed. The second delete only helps if the reader is
//! faster than the delay, and nothing bounds how slow a reader can be. A writer that crashes during
//! the delay never sends the second delete. A client can also miss its own write on its next read.
//!
//! # Rules
//!
//! - On a read: `Get` from the cache. On `Miss`: `Read` from the database, **`Set`** the cache, and
//!   reply.
//! - On a write: **`Delete`** the entry, `Write` to the database, and reply. The second variant
//!   **deletes again** after a delay.

use super::product_page::{Commit, Config, Content, Durable, Op, Page, Ret, Role, View};
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Deletes the entry, and then writes.
pub type CacheDeleteThenWrite = CacheAside<false>;
/// Deletes the entry, writes, and deletes it once more a while later.
pub type CacheDoubleDelete = CacheAside<true>;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Get { request: RequestId, page: Page },
    Hit { request: RequestId, content: Content },
    Miss { request: RequestId, page: Page },
    Read { request: RequestId, page: Page },
    Row { request: RequestId, page: Page, content: Content },
    Set { page: Page, content: Content },
    Delete { request: RequestId, op: Op },
    Deleted { request: RequestId, op: Op },
    DeleteAgain { page: Page },
    Write { request: RequestId, page: Page, price: u32 },
    Written { request: RequestId, page: Page, content: Content },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    Written { request: RequestId, page: Page, content: Content },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    DeleteAgain(Page),
}

/// A node of a shop with a cache in front of its database. `AGAIN` enables the second delete.
#[derive(Debug)]
pub struct CacheAside<const AGAIN: bool> {
    config: Config,
    /// The database's pages, or a cache's entries.
    pages: BTreeMap<Page, Content>,
}

impl<const AGAIN: bool> Node for CacheAside<AGAIN> {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        Self { config: config.clone(), pages: BTreeMap::new() }
    }

    fn on_start(&mut self, log: &[Record], _: &mut Cx<Self>) {
        for Record::Written { page, content, .. } in log {
            self.pages.insert(*page, *content);
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        let cache = self.config.cache_of(op.page());
        match (self.config.role, op) {
            (Role::Front, Op::Read { page }) => cx.send(cache, Msg::Get { request, page }),
            (Role::Front, Op::Write { .. }) => cx.send(cache, Msg::Delete { request, op }),
            (Role::Database | Role::Cache, _) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        let database = self.config.database;
        match msg {
            Msg::Get { request, page } => match self.pages.get(&page) {
                Some(&content) => cx.send(from, Msg::Hit { request, content }),
                None => cx.send(from, Msg::Miss { request, page }),
            },
            Msg::Hit { request, content } => cx.reply(request, Ret::Page(content)),
            Msg::Miss { request, page } => cx.send(database, Msg::Read { request, page }),
            Msg::Read { request, page } => {
                let content = self.pages.get(&page).copied().unwrap_or_default();
                cx.send(from, Msg::Row { request, page, content });
            }
            Msg::Row { request, page, content } => {
                cx.send(self.config.cache_of(page), Msg::Set { page, content });
                cx.reply(request, Ret::Page(content));
            }
            Msg::Set { page, content } => drop(self.pages.insert(page, content)),
            Msg::Delete { request, op } => {
                self.pages.remove(&op.page());
                cx.send(from, Msg::Deleted { request, op });
            }
            Msg::Deleted { request, op: Op::Write { page, price } } => {
                cx.send(database, Msg::Write { request, page, price });
            }
            Msg::Deleted { .. } => {} // a read deletes nothing
            Msg::Write { request, page, price } => {
                let before = self.pages.get(&page).copied().unwrap_or_default();
                let content = Content { version: before.version + 1, price };
                self.pages.insert(page, content);
                cx.force(Record::Written { request, page, content });
                cx.send(from, Msg::Written { request, page, content });
            }
            Msg::Written { request, page, content } => {
                if AGAIN {
                    cx.set_timer(self.config.pause, Timer::DeleteAgain(page));
                }
                cx.reply(request, Ret::Written { version: content.version });
            }
            Msg::DeleteAgain { page } => drop(self.pages.remove(&page)),
        }
    }

    fn on_timer(&mut self, Timer::DeleteAgain(page): Timer, cx: &mut Cx<Self>) {
        cx.send(self.config.cache_of(page), Msg::DeleteAgain { page });
    }
}

impl<const AGAIN: bool> Observe for CacheAside<AGAIN> {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let commits = log.iter().map(|Record::Written { request, page, content }| Commit {
            operation: *request,
            page: *page,
            content: *content,
        });
        Durable { commits: commits.collect() }
    }

    fn view(&self) -> View {
        match self.config.role {
            Role::Cache => View { cached: self.pages.clone(), ..View::default() },
            Role::Database | Role::Front => View::default(),
        }
    }
}
