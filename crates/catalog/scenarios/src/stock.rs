//! Inventory: several workers run read-modify-write operations on a row, which must appear atomic.
//!
//! Checks:
//!
//! - **At every step**: no operation takes effect twice, no failed one takes effect, and nothing is
//!   oversold.
//! - **At the end**: each item's history, with a final read of the store, is linearizable.
//!   Acknowledged updates are durable, and every operation has finished.

use crate::built_in::{BuiltIn, common_methods, usual_shape};
use crate::is_well_formed;
use crate::updates::{Call, Updates};
use checkers::conservation::Ledger;
use checkers::{Judged, Model, Verdict, linearizable};
use explorer::{CaseFor, Pending, Run, Scenario, Shape};
use history::{Actor, Event, History, What};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::naive::{OptimisticByValue, OptimisticGetSet, RowLockPooled, WatchWithoutExec};
use protocols::stock::{Config, Durable, Item, Op, Ret, Role, Row, View};
use protocols::{Optimistic, RowLock, Watch};
use std::collections::BTreeMap;
use std::time::Duration;
use world::ClusterView;

const STORE: NodeId = NodeId(0);

/// The workload: sales and restocks through workers, at one store.
#[derive(Clone, Copy)]
pub struct Stock;

/// Optimistic locking with row versions.
pub fn optimistic() -> BuiltIn<Optimistic, Stock> {
    let about = "compare-and-set on a row's version, bounded retry, operation ids: linearizable";
    let marks = &[
        "a read found its operation done",
        "a write found its operation done",
        "a write met another version",
        "a write was not answered",
        "given up after conflicts",
        "sold out",
    ];
    BuiltIn::new("optimistic", about, Shape { marks, ..usual_shape() }, Stock)
}

/// Redis transactions: WATCH, MULTI, EXEC.
pub fn watch() -> BuiltIn<Watch, Stock> {
    let about = "WATCH, read, MULTI, EXEC on a dedicated connection, operation ids: linearizable";
    let marks = &[
        "a closed connection was used",
        "a read found its operation done",
        "an EXEC found its watch spoiled",
        "an EXEC was not answered",
        "given up after conflicts",
        "sold out",
    ];
    BuiltIn::new("watch", about, Shape { marks, ..usual_shape() }, Stock)
}

/// Row locks: SELECT … FOR UPDATE.
pub fn row_lock() -> BuiltIn<RowLock, Stock> {
    let about = "SELECT FOR UPDATE, UPDATE, COMMIT on a dedicated connection: linearizable";
    let marks = &[
        "a COMMIT was not answered",
        "a closed connection was used",
        "a lock was not granted in time",
        "a transaction found its operation done",
        "a transaction waited in line",
        "an update was rolled back",
        "sold out",
    ];
    BuiltIn::new("row_lock", about, Shape { marks, ..usual_shape() }, Stock)
}

/// Broken: GET, then an unconditional SET.
pub fn get_set() -> BuiltIn<OptimisticGetSet, Stock> {
    let about = "GET, then SET, without a version: the second of two writers overwrites the first";
    BuiltIn::naive("naive::optimistic_get_set", about, usual_shape(), Stock)
}

/// Broken: compares values instead of versions.
pub fn by_value() -> BuiltIn<OptimisticByValue, Stock> {
    let about = "compares the value instead of a version: the ABA problem";
    BuiltIn::naive("naive::optimistic_by_value", about, usual_shape(), Stock)
}

/// Broken: never sends EXEC.
pub fn without_exec() -> BuiltIn<WatchWithoutExec, Stock> {
    let about = "WATCH, MULTI, SET and no EXEC: acknowledged writes are never applied";
    BuiltIn::naive("naive::watch_without_exec", about, usual_shape(), Stock)
}

/// Broken: takes a session-level lock over a pooled connection, so all tasks that share the session
/// get the lock.
pub fn pooled() -> BuiltIn<RowLockPooled, Stock> {
    let about = "a session lock through a connection pool: tasks that share a session all get it";
    BuiltIn::naive("naive::row_lock_pooled", about, usual_shape(), Stock)
}

impl<N> Scenario for BuiltIn<N, Stock>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: STOCK);

    /// Draws operations, mostly on one item. Restocks often undo sales, to provoke ABA.
    fn op(&self) -> impl Strategy<Value = Op> {
        let item = prop_oneof![5 => Just(Item(0)), 1 => Just(Item(1))];
        let look = item.clone().prop_map(|item| Op::Look { item });
        let sell = item.clone().prop_map(|item| Op::Sell { item });
        let restock = (item, 1..=2u8).prop_map(|(item, amount)| Op::Restock { item, amount });
        prop_oneof![1 => look, 4 => sell, 2 => restock]
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let workers = prop_oneof![1 => Just(2usize), 1 => Just(3)];
        let think = prop_oneof![1 => Just(0u64), 2 => 1..=50u64];
        (workers, think, 20..=200u64, 1..=20u64, 2..=8u32).prop_map(
            |(workers, think, patience, backoff, attempts)| {
                let config = Config {
                    role: Role::Store,
                    store: STORE,
                    think: Duration::from_millis(think),
                    patience: Duration::from_millis(patience),
                    backoff: Duration::from_millis(backoff),
                    attempts,
                };
                let mut nodes = vec![Config { role: Role::Worker, ..config.clone() }; workers + 1];
                nodes[STORE.index()] = config;
                nodes
            },
        )
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        (1..nodes.len() as u16).map(NodeId).collect()
    }

    /// Workers have no durable state, so they may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        self.entries(nodes, 0)
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let fewer = nodes.len().checked_sub(1).filter(|fewer| *fewer >= 2 && node > STORE)?;
        Some(nodes[..fewer].to_vec())
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        match nodes.get(node.index()).map(|config| config.role) {
            Some(Role::Store) => "store".to_owned(),
            Some(Role::Worker) => format!("worker {}", node.0),
            None => node.to_string(),
        }
    }

    /// Allows a worker to fail permanently only if another remains.
    fn valid(&self, case: &CaseFor<Self>) -> bool {
        is_well_formed(case, &self.entries(&case.nodes, 0), |node, first| {
            let role = if node == STORE { Role::Store } else { Role::Worker };
            Config { role, store: STORE, ..first }
        }) && (case.nodes.len() > 2 || case.lost().next().is_none())
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut seen = Observed::default();
        move |scene: &dyn ClusterView<N>| {
            let judged =
                seen.check_events(&scene.history().events).and_then(|()| match scene.changed() {
                    Some(STORE) => seen.check_log(&N::durable(scene.durable(STORE))),
                    _ => Ok(()),
                });
            Verdict::from(judged)
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        crate::none_running(run.scene, |view| view.running.iter().next().copied())
    }

    /// Returns the row locks whose operation is no longer running at any worker.
    fn pending(&self, scene: &dyn ClusterView<N>) -> Vec<Pending> {
        let views: Vec<View> = crate::views(scene).map(|(_, view)| view).collect();
        let runs = |request| views.iter().any(|view| view.running.contains(request));
        let orphans = views.iter().flat_map(|view| &view.locked).filter(|holder| !runs(holder));
        orphans.map(|request| Pending::new("orphan_lock", request)).collect()
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        let durable = N::durable(run.durable(STORE));
        linearizable(&Books, &with_final_reads(run.history(), &durable, run.now())).and_then(|| {
            let mut seen = Observed::default();
            let judged = seen.check_events(&run.history().events);
            let judged = judged.and_then(|()| seen.check_log(&durable));
            Verdict::from(judged.and_then(|()| seen.updates.checker.end()))
        })
    }
}

/// Returns the history with a final read of every written item appended.
fn with_final_reads(history: &History<Op, Ret>, durable: &Durable, at: u64) -> History<Op, Ret> {
    let mut rows = BTreeMap::new();
    for written in &durable.written {
        rows.insert(written.item, written.row);
    }
    let mut events = history.events.clone();
    let asked = events.iter().filter(|event| matches!(event.what, What::Invoke(_))).count();
    for (op, (item, row)) in (asked as u32..).zip(rows) {
        let look = |what| Event { at, op, actor: Actor::Role(STORE.0), process: 0, call: op, what };
        events.push(look(What::Invoke(Op::Look { item })));
        events.push(look(What::Ok(Ret::Row(row))));
    }
    History { events }
}

/// The state of the check that runs at every step: the requests, responses and writes checked so
/// far.
struct Observed {
    updates: Updates<Op, Ret>,
    stock: Ledger<Item>,
    looked: usize,
}

impl Default for Observed {
    fn default() -> Self {
        Self { updates: Updates::default(), stock: Ledger::new([]), looked: 0 }
    }
}

impl Observed {
    fn check_events(&mut self, events: &[Event<Op, Ret>]) -> Judged {
        self.updates.read(events, Op::only_reads)
    }

    fn check_log(&mut self, durable: &Durable) -> Judged {
        for written in &durable.written[self.looked..] {
            self.updates.checker.effect(Call(written.operation.call))?;
            self.stock.balance(&written.item, written.row.stock)?;
        }
        self.looked = durable.written.len();
        Ok(())
    }
}

/// The sequential model: one row per item.
struct Books;

impl Model for Books {
    type Op = Op;
    type Ret = Ret;
    type State = Row;
    type Key = Item;

    fn key(&self, op: &Op) -> Item {
        op.item()
    }

    fn initial(&self, _: &Item) -> Row {
        Row::OPENING
    }

    fn step(&self, row: &Row, op: &Op, ret: Option<&Ret>) -> Option<Row> {
        let (after, answer) = row.after(*op)?;
        ret.is_none_or(|ret| *ret == answer).then_some(after)
    }

    fn observes(&self, op: &Op, _: Option<&Ret>) -> bool {
        op.only_reads()
    }

    fn alike(&self, a: &Op, b: &Op) -> bool {
        a == b
    }
}
