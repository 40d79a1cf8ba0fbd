//! A coordination service: workers lock items with ZooKeeper's recipe, and decide transactions by
//! creating znodes.
//!
//! Checks:
//!
//! - **At the store, at every step**: fences never decrease, and each write is based on the current
//!   value.
//! - **At the service, at every step**: no lock znode outlives its session. The holder has the
//!   lowest znode, and each waiter watches its predecessor, so a release wakes one worker.
//! - **At the end**: items and decisions are linearizable, nobody waits, and no lock is left.

use crate::built_in::{BuiltIn, LogCursor, common_methods, usual_shape};
use crate::{views, violated};
use checkers::{Judged, Model, Verdict, linearizable};
use explorer::{CaseFor, Pending, Run, Scenario, Shape};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::ZooKeeper;
use protocols::commit::Outcome;
use protocols::coordination::{
    Access, Config, INITIAL, Lock, LockNode, Op, Ret, Role, View, Write, Zxid,
};
use protocols::replicated;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use world::ClusterView;

/// The size of the ensemble, which tolerates one failure.
const SERVERS: u16 = 3;
const STORE: NodeId = NodeId(SERVERS);

/// How many items and transactions there are.
const ITEMS: u8 = 2;
const TRANSACTIONS: u8 = 6;

/// The workload: clients ask workers to update items under a lock, and to decide transactions.
#[derive(Clone, Copy)]
pub struct Coordination {
    /// Whether lock nodes are ephemeral.
    ephemeral: bool,
    /// Whether a worker calls ZooKeeper's `sync` before it reads a decision.
    sync: bool,
}

const CORRECT: Coordination = Coordination { ephemeral: true, sync: true };

/// ZooKeeper's standard lock recipe, with fencing tokens.
pub fn coordination() -> BuiltIn<ZooKeeper, Coordination> {
    let about = "a coordination service: ZooKeeper's lock recipe with fences, and decisions";
    let marks = &[
        "a node had gone before it was watched",
        "a server was behind what its client had seen",
        "a session ran out",
        "a transaction was decided before",
        "a watch was set again",
        "a worker lost its place in the line",
        "a worker's session had ended",
        "the store refused who had held a lock",
    ];
    BuiltIn::new("coordination", about, Shape { marks, ..shape() }, CORRECT)
}

/// Broken: reads decisions from any server without a sync.
pub fn without_sync() -> BuiltIn<ZooKeeper, Coordination> {
    let about = "decisions are read from any server without a sync: some are missed";
    let setup = Coordination { sync: false, ..CORRECT };
    BuiltIn::naive("naive::decision_without_sync", about, shape(), setup)
}

/// Broken: lock znodes are not ephemeral.
pub fn plain_nodes() -> BuiltIn<ZooKeeper, Coordination> {
    let about = "the lock znode is not ephemeral: a dead holder keeps the lock forever";
    let setup = Coordination { ephemeral: false, ..CORRECT };
    BuiltIn::naive("naive::lock_plain_node", about, shape(), setup)
}

/// Returns the scenario's settings, which allow one server or worker to fail permanently.
fn shape() -> Shape {
    Shape {
        deadline: Duration::from_secs(7),
        noise: &["Ensemble", "Ping", "Pong"],
        ..usual_shape()
    }
}

/// Builds a cluster: the servers, the store, then the workers.
fn cluster(first: &Config, workers: u16) -> Vec<Config> {
    let servers = (0..SERVERS).map(|_| Role::Server);
    let workers = (0..workers).map(|_| Role::Worker);
    let roles = servers.chain([Role::Store]).chain(workers);
    roles.map(|role| Config { role, ..first.clone() }).collect()
}

fn workers(nodes: &[Config]) -> impl Iterator<Item = NodeId> {
    (STORE.0 + 1..nodes.len() as u16).map(NodeId)
}

impl<N> Scenario for BuiltIn<N, Coordination>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Vec<Access>, View = View>,
{
    type Node = N;

    common_methods!(legend: COORDINATION);

    /// Draws operations. Most of those that take a lock use the same item.
    fn op(&self) -> impl Strategy<Value = Op> {
        let item = prop_oneof![5 => Just(0u8), 1 => 1..ITEMS];
        let swap = (item, 1..=i32::MAX as u32).prop_map(|(item, value)| Op::Swap { item, value });
        let transaction = 0..TRANSACTIONS;
        let outcome = prop_oneof![Just(Outcome::Commit), Just(Outcome::Abort)];
        let decide = (transaction.clone(), outcome)
            .prop_map(|(transaction, outcome)| Op::Decide { transaction, outcome });
        let inquire = transaction.prop_map(|transaction| Op::Inquire { transaction });
        prop_oneof![4 => swap, 1 => decide, 2 => inquire]
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let compact_after = prop_oneof![Just(0u32), 4..=16u32];
        let times = (100..=300u64, 300..=800u64, 50..=200u64, 0..=200u64);
        let (ephemeral, sync) = (self.setup.ephemeral, self.setup.sync);
        (2..=4u16, times, compact_after).prop_map(
            move |(workers, (election, session, resend, work), compact_after)| {
                let ensemble = replicated::Config {
                    members: (0..SERVERS).map(NodeId).collect(),
                    election: Duration::from_millis(election),
                    heartbeat: Duration::from_millis(election / 3),
                    batch: 8,
                    compact_after,
                };
                let first = Config {
                    role: Role::Server,
                    store: STORE,
                    session: Duration::from_millis(session),
                    resend: Duration::from_millis(resend),
                    work: Duration::from_millis(work),
                    ephemeral,
                    sync,
                    ensemble,
                };
                cluster(&first, workers)
            },
        )
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        workers(nodes).collect()
    }

    /// The store is not replicated, so it may not fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        (0..nodes.len() as u16).map(NodeId).filter(|node| *node != STORE).collect()
    }

    /// Removes a worker. The ensemble's size is fixed.
    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let left = workers(nodes).count().checked_sub(1).filter(|left| *left > 0)?;
        workers(nodes).any(|worker| worker == node).then(|| cluster(&nodes[0], left as u16))
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        match nodes.get(node.index()).map(|config| config.role) {
            Some(Role::Server) => format!("server {}", node.0 + 1),
            Some(Role::Store) => "store".to_owned(),
            Some(Role::Worker) => format!("worker {}", node.0 - STORE.0),
            None => node.to_string(),
        }
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let Some(first) = case.nodes.first() else { return false };
        let mut written = BTreeSet::from([INITIAL]);
        let mut fits = |op: Op| match op {
            Op::Swap { item, value } => item < ITEMS && written.insert(value),
            Op::Decide { transaction, .. } | Op::Inquire { transaction } => {
                transaction < TRANSACTIONS
            }
        };
        let entries = self.entries(&case.nodes, 0);
        let members = (0..SERVERS).map(NodeId);
        !entries.is_empty()
            && case.nodes == cluster(first, entries.len() as u16)
            && (first.store, first.ephemeral, first.sync)
                == (STORE, self.setup.ephemeral, self.setup.sync)
            && first.ensemble.members.iter().copied().eq(members)
            && first.ensemble.heartbeat > Duration::ZERO
            && first.ensemble.election > first.ensemble.heartbeat
            && first.session > Duration::ZERO
            && first.resend > Duration::ZERO
            && case.calls.iter().all(|call| entries.contains(&call.to) && fits(call.op))
            && case.lost().all(|node| node != STORE)
            && case.lost().count() <= 1
            && (entries.len() > 1 || case.lost().all(|node| !entries.contains(&node)))
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let (mut items, mut looked) = (Items::default(), LogCursor::default());
        let ephemeral = self.setup.ephemeral;
        move |scene: &dyn ClusterView<N>| {
            let judged = match scene.changed() {
                Some(STORE) => items.check_log(looked.news(scene, STORE)),
                Some(server) if server < STORE => look_at_locks(scene, ephemeral),
                _ => Ok(()),
            };
            Verdict::from(judged)
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        // Check the locks again: the last step may have changed the tree without writing a log.
        let judged = Verdict::from(look_at_locks(run.scene, self.setup.ephemeral));
        if !judged.holds() {
            return judged;
        }
        let violated = |what, message| Verdict::violated("progress", what, message);
        // Check workers before servers, so that a stuck worker is reported rather than the leftover
        // znode that it waits for.
        let nodes = workers(&run.case.nodes).chain((0..SERVERS).map(NodeId));
        for (node, view) in nodes.filter_map(|node| Some((node, run.state(node)?.view()))) {
            match view {
                View::Worker { lock: Lock::Behind(before), node: own, .. } => {
                    let message = format!(
                        "{node} with lock node {own:?} is still waiting behind {before} at the end"
                    );
                    return violated("lock never free", message);
                }
                View::Worker { open: 1.., .. } => {
                    let message = format!("{node} still has pending requests at the end");
                    return violated("operation never ends", message);
                }
                View::Server { locks, .. } if !locks.is_empty() => {
                    let message = format!("{node} still has the lock nodes {locks:?} at the end");
                    return violated("lock left behind", message);
                }
                _ => {}
            }
        }
        Verdict::Holds
    }

    /// Returns the lock znodes that no worker claims, and the workers that still act as holders
    /// although their znode was deleted with their session.
    fn pending(&self, scene: &dyn ClusterView<N>) -> Vec<Pending> {
        let Some((_, _, locks)) = newest_tree(scene) else { return Vec::new() };
        let mut orphans: BTreeSet<Zxid> = locks.keys().copied().collect();
        let mut pending = Vec::new();
        for (worker, view) in views(scene) {
            let View::Worker { node: Some(node), lock, .. } = view else { continue };
            if !orphans.remove(&node) && lock == Lock::Held {
                pending.push(Pending::new("stale_holder", (worker, node)));
            }
        }
        pending.extend(orphans.iter().map(|node| Pending::new("orphan_lock", node)));
        pending
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        linearizable(&Cells, run.history())
    }
}

/// The state in the store's log, as checked so far.
#[derive(Default)]
struct Items {
    /// Each item's latest fencing token and value.
    items: BTreeMap<u8, (Zxid, u32)>,
    done: BTreeSet<node::RequestId>,
}

impl Items {
    fn check_log(&mut self, accesses: Vec<Access>) -> Judged {
        for Access { item, fence, write } in accesses {
            let (last, holds) = self.items.get(&item).copied().unwrap_or((0, INITIAL));
            if fence < last {
                let message =
                    format!("the store accepted fence {fence} on item {item} after fence {last}");
                return violated("locks", "old fence", message);
            }
            let mut now = holds;
            if let Some(Write { request, before, value }) = write {
                if before != holds {
                    let message =
                        format!("item {item} holds {holds}, but {request:?} assumed {before}");
                    return violated("locks", "lost update", message);
                }
                if !self.done.insert(request) {
                    let message =
                        format!("{request:?} was applied twice, the second time to item {item}");
                    return violated("locks", "double effect", message);
                }
                now = value;
            }
            self.items.insert(item, (fence, now));
        }
        Ok(())
    }
}

/// Returns the zxid, sessions and lock znodes of the most up-to-date server.
fn newest_tree<N>(
    scene: &dyn ClusterView<N>,
) -> Option<(Zxid, BTreeSet<Zxid>, BTreeMap<Zxid, LockNode>)>
where
    N: Observe<View = View>,
{
    let trees = views(scene).filter_map(|(_, view)| match view {
        View::Server { zxid, sessions, locks } => Some((zxid, sessions, locks)),
        _ => None,
    });
    trees.max_by_key(|(zxid, ..)| *zxid)
}

/// Checks the workers' lock states against the newest tree.
fn look_at_locks<N: Observe<View = View>>(scene: &dyn ClusterView<N>, ephemeral: bool) -> Judged {
    let Some((zxid, sessions, locks)) = newest_tree(scene) else { return Ok(()) };
    if ephemeral
        && let Some((node, lock)) = locks.iter().find(|(_, l)| !sessions.contains(&l.session))
    {
        let message = format!("lock node {node} still exists after its session ended: {lock:?}");
        return violated("locks", "orphan lock", message);
    }
    for (worker, view) in views(scene) {
        // A worker whose session has expired may not know it yet.
        let View::Worker { seen, node: Some(node), lock, .. } = view else { continue };
        let Some(LockNode { item, .. }) = locks.get(&node).filter(|_| seen <= zxid) else {
            continue;
        };
        // Find this znode's predecessor in the current tree. Any earlier znode that still exists
        // also existed when the worker listed the znodes, so the worker must have seen it.
        let before = locks.iter().filter(|(other, l)| **other < node && l.item == *item);
        let before = before.map(|(other, _)| *other).max().unwrap_or_default();
        match lock {
            Lock::Held if before > 0 => {
                let message = format!(
                    "{worker} holds item {item} with lock node {node}, although {before} precedes \
                     it"
                );
                return violated("locks", "lock held out of turn", message);
            }
            Lock::Behind(waits) if waits < before => {
                let message = format!(
                    "{worker} with lock node {node} waits for {waits} instead of its predecessor \
                     {before}"
                );
                return violated("locks", "herd", message);
            }
            _ => {}
        }
    }
    Ok(())
}

/// The sequential model of items and transaction decisions.
struct Cells;

/// The state of an item or a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Cell {
    Holds(u32),
    Undecided,
    Decided(Outcome),
}

impl Model for Cells {
    type Op = Op;
    type Ret = Ret;
    type State = Cell;
    /// `(true, n)` is item `n`, and `(false, n)` is transaction `n`.
    type Key = (bool, u8);

    fn key(&self, op: &Op) -> (bool, u8) {
        match *op {
            Op::Swap { item, .. } => (true, item),
            Op::Decide { transaction, .. } | Op::Inquire { transaction } => (false, transaction),
        }
    }

    fn initial(&self, (is_item, _): &(bool, u8)) -> Cell {
        if *is_item { Cell::Holds(INITIAL) } else { Cell::Undecided }
    }

    fn step(&self, cell: &Cell, op: &Op, ret: Option<&Ret>) -> Option<Cell> {
        let (after, answer) = match (*op, *cell) {
            (Op::Swap { value, .. }, Cell::Holds(before)) => {
                (Cell::Holds(value), Ret::Swapped { before })
            }
            (Op::Decide { outcome, .. }, Cell::Undecided) => {
                (Cell::Decided(outcome), Ret::Decided(outcome))
            }
            (_, Cell::Decided(outcome)) => (*cell, Ret::Decided(outcome)),
            (_, _) => (*cell, Ret::Undecided),
        };
        ret.is_none_or(|ret| *ret == answer).then_some(after)
    }

    fn observes(&self, op: &Op, _: Option<&Ret>) -> bool {
        matches!(op, Op::Inquire { .. })
    }
}
