//! A cache in front of a database. A read may be stale for a while, but must never return a wrong
//! value or go back to an older version.
//!
//! Clients read and write more product pages than the caches can hold. Checks:
//!
//! - **At every step**: a cached page was committed, and is no older than any invalidation that the
//!   cache has acknowledged. A client reads only committed versions, none older than it has seen.
//!   No write takes effect twice.
//! - **At the end**: caches hold the newest versions or nothing, acknowledged writes are durable,
//!   and every operation has finished.

use crate::built_in::{BuiltIn, common_methods, usual_shape};
use crate::{is_well_formed, violated};
use checkers::cache::Cache;
use checkers::idempotency::{Answer, Idempotency};
use checkers::{Judged, Verdict};
use explorer::{CaseFor, Run, Scenario, Shape};
use history::{Actor, Event, What};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::VersionedCache;
use protocols::naive::{CacheDeleteThenWrite, CacheDoubleDelete};
use protocols::product_page::{Config, Content, Durable, Op, Page, Ret, Role, Version, View};
use std::collections::BTreeMap;
use std::time::Duration;
use world::ClusterView;

const DATABASE: NodeId = NodeId(0);

/// The workload: reads and writes through front ends, with caches and one database.
#[derive(Clone, Copy)]
pub struct ProductPages;

/// A cache with leases, tombstones, and invalidation from the commit log.
pub fn product_page() -> BuiltIn<VersionedCache, ProductPages> {
    let about = "a cache beside a database: leases, tombstones, invalidation from the commit log";
    let marks = &[
        "a cache did not answer",
        "a lease ran out",
        "a page was forgotten",
        "a reader waited for another one to fill the cache",
        "a restarted database found what to invalidate",
        "a restarted front asked the database",
        "a tombstone was forgotten",
        "a write was done already",
        "an entry was invalidated",
        "an entry was older than what its reader has seen",
        "who had been to the database too early was refused",
        "who had no lease any more was refused",
    ];
    BuiltIn::new("product_page", about, Shape { marks, ..usual_shape() }, ProductPages)
}

/// Broken: deletes the cache entry, then writes.
pub fn delete_then_write() -> BuiltIn<CacheDeleteThenWrite, ProductPages> {
    let about = "delete the cache entry, then write: a reader in between caches the old page";
    BuiltIn::naive("naive::cache_delete_then_write", about, usual_shape(), ProductPages)
}

/// Broken: also deletes the entry again after a delay.
pub fn double_delete() -> BuiltIn<CacheDoubleDelete, ProductPages> {
    let about = "delayed double delete: a slow reader still caches the old page";
    BuiltIn::naive("naive::cache_double_delete", about, usual_shape(), ProductPages)
}

impl<N> Scenario for BuiltIn<N, ProductPages>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: PRODUCT_PAGE);

    /// Draws operations, mostly on one page. The other pages cause evictions.
    fn op(&self) -> impl Strategy<Value = Op> {
        let page = prop_oneof![4 => Just(Page(0)), 1 => Just(Page(1)), 1 => Just(Page(2))];
        let write = (page.clone(), 1..1_000u32).prop_map(|(page, price)| Op::Write { page, price });
        prop_oneof![3 => page.prop_map(|page| Op::Read { page }), 2 => write]
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let sizes = (1..=2u16, 1..=3usize, 1..=3u16);
        let lag = prop_oneof![1 => Just(0u64), 2 => 1..=100u64];
        (sizes, 20..=200u64, lag, 20..=200u64, 1..=20u64).prop_map(
            |((caches, fronts, capacity), lease, lag, patience, pause)| {
                let config = Config {
                    role: Role::Database,
                    database: DATABASE,
                    caches,
                    capacity,
                    lease: Duration::from_millis(lease),
                    lag: Duration::from_millis(lag),
                    patience: Duration::from_millis(patience),
                    pause: Duration::from_millis(pause),
                };
                let caches = vec![Role::Cache; usize::from(caches)];
                let roles = [vec![Role::Database], caches, vec![Role::Front; fronts]].concat();
                roles.into_iter().map(|role| Config { role, ..config.clone() }).collect()
            },
        )
    }

    /// Pins each client to one front end, because the front end tracks which versions the client
    /// has seen.
    fn entries(&self, nodes: &[Config], client: u16) -> Vec<NodeId> {
        let fronts: Vec<NodeId> = with_role(nodes, Role::Front).collect();
        vec![fronts[usize::from(client) % fronts.len()]]
    }

    /// Caches and front ends have no durable state, so they may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        (1..nodes.len() as u16).map(NodeId).collect()
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let mut fewer = nodes.to_vec();
        let role = (node.index() < fewer.len()).then(|| fewer.remove(node.index()).role)?;
        let caches = with_role(&fewer, Role::Cache).count() as u16;
        fewer.iter_mut().for_each(|config| config.caches = caches);
        fewer.iter().any(|config| config.role == role).then_some(fewer)
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        let Some(role) = nodes.get(node.index()).map(|config| config.role) else {
            return node.to_string();
        };
        let nth = with_role(nodes, role).take_while(|other| *other <= node).count();
        match role {
            Role::Database => "database".to_owned(),
            Role::Cache => format!("cache {nth}"),
            Role::Front => format!("front {nth}"),
        }
    }

    /// Requires each client to use one front end, and one front end to survive.
    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let mut asked = BTreeMap::new();
        let lost: Vec<NodeId> = case.lost().collect();
        let fronts: Vec<NodeId> = with_role(&case.nodes, Role::Front).collect();
        let caches = (case.nodes.len() - fronts.len()).saturating_sub(1) as u16;
        is_well_formed(case, &fronts, |node, first| {
            let role = match node {
                DATABASE => Role::Database,
                NodeId(at) if at <= caches => Role::Cache,
                _ => Role::Front,
            };
            Config { role, database: DATABASE, caches, ..first }
        }) && caches > 0
            && fronts.iter().any(|front| !lost.contains(front))
            && case.calls.iter().all(|call| *asked.entry(call.client).or_insert(call.to) == call.to)
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut seen = Observed::default();
        move |scene: &dyn ClusterView<N>| {
            let events = &scene.history().events;
            seen.ask(events);
            let judged = match scene.changed() {
                Some(DATABASE) => seen.check_log(&N::durable(scene.durable(DATABASE)), scene.now()),
                _ => Ok(()),
            };
            if let Some(database) = scene.state(DATABASE) {
                seen.heard.extend(database.view().heard);
            }
            let mut cached = caches(scene).flat_map(|(_, view)| view.cached);
            let judged = judged
                .and_then(|()| cached.try_for_each(|(page, content)| seen.cached(page, content)));
            Verdict::from(judged.and_then(|()| seen.check_events(events)))
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        let mut seen = Observed::default();
        seen.ask(&run.history().events);
        let judged = seen.check_log(&N::durable(run.durable(DATABASE)), run.now());
        let mut cached = caches(run.scene).flat_map(|(_, view)| view.cached);
        let judged = judged.and_then(|()| {
            cached.try_for_each(|(page, content)| seen.pages.at_rest(&page, Some(content.version)))
        });
        Verdict::from(judged).and_then(|| nothing_is_open(run))
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        let mut seen = Observed::default();
        let events = &run.history().events;
        seen.ask(events);
        let judged = seen.check_log(&N::durable(run.durable(DATABASE)), run.now());
        let judged = judged.and_then(|()| seen.check_events(events));
        Verdict::from(judged.and_then(|()| seen.operations.end()))
    }
}

fn with_role(nodes: &[Config], role: Role) -> impl Iterator<Item = NodeId> {
    let ids = (0..).map(NodeId).zip(nodes);
    ids.filter(move |(_, config)| config.role == role).map(|(id, _)| id)
}

/// Returns the state of every running cache.
fn caches<N>(scene: &dyn ClusterView<N>) -> impl Iterator<Item = (NodeId, View)>
where
    N: Node<Config = Config> + Observe<View = View>,
{
    let is_cache = |id: &NodeId| scene.config(*id).is_some_and(|c| c.role == Role::Cache);
    let view = |id| scene.state(id).map(|state| (id, state.view()));
    scene.ids().filter(is_cache).filter_map(view)
}

/// Checks that all requests have finished, and that no surviving cache has a pending invalidation.
fn nothing_is_open<N>(run: &Run<N>) -> Verdict
where
    N: Node<Config = Config> + Observe<View = View>,
{
    for node in run.ids() {
        let Some((state, config)) = run.state(node).zip(run.config(node)) else { continue };
        let View { running, unheard, .. } = state.view();
        if let Some(request) = running.first() {
            let message = format!("{node} still runs {request:?} at the end");
            return Verdict::violated("progress", "operation never ends", message);
        }
        if let Some(page) = unheard.iter().find(|page| !run.is_retired(config.cache_of(**page))) {
            let message = format!("the cache of {page:?} has a pending invalidation at the end");
            return Verdict::violated("progress", "invalidation not delivered", message);
        }
    }
    Verdict::Holds
}

/// The state of the check that runs at every step: the requests, commits and responses checked so
/// far.
#[derive(Default)]
struct Observed {
    /// What each client read and wrote.
    pages: Cache<Actor, Page>,
    /// Keyed by call number, which is unique in a case.
    operations: Idempotency<u32, Op, Ret>,
    /// Each operation and its start time, by its number in the history.
    asked: BTreeMap<u32, (Op, u64)>,
    committed: BTreeMap<(Page, Version), u32>,
    /// The newest version of each page whose invalidation the cache has acknowledged.
    heard: BTreeMap<Page, Version>,
    commits: usize,
    /// The number of history events already checked for requests, and for responses.
    events: [usize; 2],
}

impl Observed {
    fn ask(&mut self, events: &[Event<Op, Ret>]) {
        for event in &events[self.events[0]..] {
            if let What::Invoke(op) = event.what {
                self.asked.insert(event.op, (op, event.at));
                self.operations.asked(event.call, op);
            }
        }
        self.events[0] = events.len();
    }

    /// Checks the commits since this method last ran.
    fn check_log(&mut self, durable: &Durable, now: u64) -> Judged {
        for commit in &durable.commits[self.commits..] {
            let Content { version, price } = commit.content;
            self.operations.effect(commit.operation.call)?;
            self.pages.committed(commit.page, version, Duration::from_nanos(now));
            self.committed.insert((commit.page, version), price);
        }
        self.commits = durable.commits.len();
        Ok(())
    }

    /// Checks that a cached page was committed, and is not older than an acknowledged invalidation.
    fn cached(&self, page: Page, content: Content) -> Judged {
        self.was_committed(page, content)?;
        match self.heard.get(&page).filter(|heard| **heard > content.version) {
            None => Ok(()),
            Some(heard) => {
                let message = format!(
                    "a cache holds {content:?} of {page:?} after the invalidation for version \
                     {heard}"
                );
                violated("cache", "stale after its invalidation", message)
            }
        }
    }

    /// Checks that `content` was committed or is the initial content.
    fn was_committed(&self, page: Page, content: Content) -> Judged {
        let committed = match content.version {
            0 => Some(0),
            version => self.committed.get(&(page, version)).copied(),
        };
        if committed == Some(content.price) {
            return Ok(());
        }
        let message = format!("{content:?} of {page:?} was never committed");
        violated("cache", "not committed", message)
    }

    fn check_events(&mut self, events: &[Event<Op, Ret>]) -> Judged {
        let new = &events[self.events[1]..];
        self.events[1] = events.len();
        for event in new {
            let Some(&(op, began)) = self.asked.get(&event.op) else { continue };
            let page = op.page();
            match event.what {
                What::Ok(Ret::Page(content)) => {
                    let began = Duration::from_nanos(began);
                    self.pages.read(event.actor, page, content.version, began)?;
                    self.was_committed(page, content)?;
                }
                What::Ok(ret @ Ret::Written { version }) => {
                    self.operations.answered(event.call, op, Answer::Done(ret))?;
                    self.pages.wrote(event.actor, page, version);
                }
                What::Fail(_) => self.operations.answered(event.call, op, Answer::Failed)?,
                What::Invoke(_) | What::Info => {}
            }
        }
        Ok(())
    }
}
