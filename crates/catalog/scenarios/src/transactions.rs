//! Transactional stores: clients update several keys atomically, through workers that may crash
//! midway.
//!
//! Checks:
//!
//! - **At every step**: a transaction takes effect in all its rows or none, each operation at most
//!   once, and no failed one.
//! - **At the end**: the history, with a final read of all keys, satisfies the isolation level.
//!   Every bank sum is the same, and every operation has finished.
//!
//! The submodules check the applications built on transactions. Leftover locks are allowed: the
//! checks resolve them as a reader would.

mod file_system;
mod moments;
mod parcels;
mod parties;
mod patients;

use crate::built_in::{BuiltIn, common_methods, usual_shape};
use crate::legend;
use checkers::conservation::Ledger;
use checkers::isolation::{
    Analysis, Isolation, Level, ListOp, Order, RwOp, list_append, rw_register,
};
use checkers::{Judged, Verdict};
use explorer::{CaseFor, Pending, Run, Scenario, Shape, Term};
use file_system::FileSystem;
use history::{Actor, Event, History, Outcome, What};
use moments::judge;
use node::{Node, NodeId, Observe, RequestId, Rng};
use parcels::Parcels;
use parties::Observed;
use patients::Patients;
use proptest::prelude::*;
use protocols::Percolator;
use protocols::transactions::{
    self, Action, Config, Durable, Key, Lists, OPENING, Op, Ret, Role, Row, Step, Ts, Tx, View,
    balance, element,
};
use std::collections::BTreeMap;
use std::time::Duration;
use world::ClusterView;

const ORACLE: NodeId = NodeId(0);

/// The number of keys.
const KEYS: u8 = 4;

/// Snapshot isolation that also respects real-time order.
const STRONG_SNAPSHOT: Level =
    Level { isolation: Isolation::SnapshotIsolation, order: Order::RealTime };

/// The application that the transactions implement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Workload {
    /// Appends to lists.
    Lists,
    /// Writes to registers.
    Registers,
    /// Transfers between accounts, and reads of the total.
    Bank,
    /// Directories and files.
    FileSystem,
    /// Patients' records, and doctors on call.
    Patients,
    /// Parcels and warehouses.
    Parcels {
        /// Whether a scan is compared with the parcel's current stage before it is applied.
        looks: bool,
    },
}

/// The workload: transactions through workers, on a store with several tablets.
#[derive(Clone, Copy)]
pub struct Transactions {
    workload: Workload,
    /// The isolation that workers implement.
    isolation: transactions::Isolation,
    /// The level that the history is checked against.
    level: Level,
}

impl Transactions {
    /// Runs `workload` under snapshot isolation, and checks for that.
    fn snapshot(workload: Workload) -> Self {
        Self { workload, isolation: transactions::Isolation::Snapshot, level: STRONG_SNAPSHOT }
    }

    /// Runs `workload` with the serializable option, and checks for strict serializability.
    fn serializable(workload: Workload) -> Self {
        let isolation = transactions::Isolation::Serializable;
        Self { workload, isolation, level: Level::STRICT_SERIALIZABLE }
    }
}

/// Percolator on lists.
pub fn percolator() -> BuiltIn<Percolator, Transactions> {
    let about =
        "transactions over many servers: primary lock, timestamp oracle, snapshot isolation";
    BuiltIn::new("percolator", about, shape(), Transactions::snapshot(Workload::Lists))
}

/// Percolator on registers, whose writes overwrite earlier values.
pub fn registers() -> BuiltIn<Percolator, Transactions> {
    let about = "Percolator on registers, whose writes overwrite earlier values";
    BuiltIn::new(
        "percolator_registers",
        about,
        shape(),
        Transactions::snapshot(Workload::Registers),
    )
}

/// The bank over Percolator, with snapshot reads of all accounts.
pub fn bank() -> BuiltIn<Percolator, Transactions> {
    let about = "the bank over Percolator: sums are read from snapshots, without locks";
    BuiltIn::new("percolator_bank", about, shape(), Transactions::snapshot(Workload::Bank))
}

/// Percolator made serializable by also writing the keys that it reads.
pub fn serializable() -> BuiltIn<Percolator, Transactions> {
    let about = "Percolator made serializable by writing back the keys that it reads";
    let setup = Transactions::serializable(Workload::Lists);
    BuiltIn::new("percolator_serializable", about, shape(), setup)
}

/// Broken: snapshot isolation checked for serializability, which finds write skew.
pub fn write_skew() -> BuiltIn<Percolator, Transactions> {
    let about = "snapshot isolation mistaken for serializability: write skew";
    let setup = Transactions {
        level: Level::STRICT_SERIALIZABLE,
        ..Transactions::snapshot(Workload::Lists)
    };
    BuiltIn::naive("naive::snapshot_isolation", about, shape(), setup)
}

/// File system metadata, stored in rows across several servers.
pub fn file_system() -> BuiltIn<Percolator, Transactions> {
    let about = "a file system's metadata over transactions: rename, link, unlink, readdir";
    BuiltIn::new("file_system", about, shape(), Transactions::serializable(Workload::FileSystem))
}

/// Broken: the file system under snapshot isolation.
pub fn cross_renames() -> BuiltIn<Percolator, Transactions> {
    let about = "a file system under snapshot isolation: two directories are moved into each other";
    let setup = Transactions::snapshot(Workload::FileSystem);
    BuiltIn::naive("naive::file_system_snapshot", about, shape(), setup)
}

/// Append-only patient records, and the rule that at least one doctor is on call.
pub fn patients() -> BuiltIn<Percolator, Transactions> {
    let about = "patients' records over transactions, and a doctor who stays on call";
    BuiltIn::new("patients", about, shape(), Transactions::serializable(Workload::Patients))
}

/// Broken: the on-call rule under snapshot isolation.
pub fn both_leave() -> BuiltIn<Percolator, Transactions> {
    let about =
        "doctors on call under snapshot isolation: each leaves, expecting the other to stay";
    let setup = Transactions::snapshot(Workload::Patients);
    BuiltIn::naive("naive::on_call_snapshot", about, shape(), setup)
}

/// Parcel tracking with late, duplicated and reordered scans.
pub fn parcels() -> BuiltIn<Percolator, Transactions> {
    let about = "parcels over transactions: events come late, twice and out of order";
    BuiltIn::new(
        "parcels",
        about,
        shape(),
        Transactions::snapshot(Workload::Parcels { looks: true }),
    )
}

/// Broken: the last scan to arrive wins.
pub fn last_event() -> BuiltIn<Percolator, Transactions> {
    let about = "a parcel's status is set by the last event to arrive, however stale";
    let setup = Transactions::snapshot(Workload::Parcels { looks: false });
    BuiltIn::naive("naive::parcels_last_event", about, shape(), setup)
}

/// Returns the scenario's settings, which allow one worker to fail permanently.
fn shape() -> Shape {
    let marks = &[
        "a commit found its lock gone",
        "a dead transaction was rolled back",
        "a read met a lock",
        "a read rolled another one forward",
        "a write came after its roll-back",
        "a write met a newer one",
        "a write met another one's lock",
        "an operation was found done",
        "given up after conflicts",
    ];
    Shape { marks, ..usual_shape() }
}

/// Builds a cluster: the timestamp oracle, the tablets, then the workers.
fn cluster(tablets: u16, workers: u16, timing: &Config) -> Vec<Config> {
    let nodes: Vec<NodeId> = (1..=tablets).map(NodeId).collect();
    let config = |role| Config { role, oracle: ORACLE, tablets: nodes.clone(), ..timing.clone() };
    let tablets = nodes.iter().map(|_| Role::Tablet);
    let workers = (0..workers).map(|_| Role::Worker);
    [Role::Oracle].into_iter().chain(tablets).chain(workers).map(config).collect()
}

/// Returns the number of tablets and of workers.
fn sizes(nodes: &[Config]) -> (u16, u16) {
    let count = |role| nodes.iter().filter(|config| config.role == role).count() as u16;
    (count(Role::Tablet), count(Role::Worker))
}

impl Workload {
    fn op(self, rng: &mut Rng) -> Op {
        match self {
            Self::FileSystem => return file_system::op(rng),
            Self::Patients => return patients::op(rng),
            Self::Parcels { looks } => return parcels::op(rng, looks),
            Self::Lists | Self::Registers | Self::Bank => {}
        }
        let key = |rng: &mut Rng| Key(rng.below(KEYS.into()) as u8);
        if self == Self::Bank {
            if rng.below(3) == 0 {
                return read_all();
            }
            let (from, to) = (key(rng), 1 + rng.below(u64::from(KEYS) - 1) as u8);
            return transfer(from, Key((from.0 + to) % KEYS), 1 + rng.below(9) as i64);
        }
        let step = |rng: &mut Rng| {
            let action = match (rng.below(2), self) {
                (0, _) => Action::Read,
                (_, Self::Registers) => Action::Write,
                (_, _) => Action::Append,
            };
            Step { key: key(rng), action }
        };
        Op { steps: (0..=rng.below(4)).map(|_| step(rng)).collect() }
    }

    /// Returns whether `op` is valid for this workload, either as drawn or after shrinking.
    fn has(self, op: &Op) -> bool {
        let known = op.steps.iter().all(|step| step.key.0 < KEYS);
        match self {
            Self::Bank if *op == read_all() => true,
            Self::Bank => known && matches!(op.steps[..], [from, to] if is_transfer(from, to)),
            Self::Lists => known && only(op, Action::Append),
            Self::Registers => known && only(op, Action::Write),
            Self::FileSystem => file_system::has(op),
            Self::Patients => patients::has(op),
            Self::Parcels { looks } => parcels::has(op, looks),
        }
    }
}

/// Returns whether `op` consists only of reads and `write` actions.
fn only(op: &Op, write: Action) -> bool {
    op.steps.iter().all(|step| step.action == Action::Read || step.action == write)
}

fn read_all() -> Op {
    Op::reads((0..KEYS).map(Key))
}

fn transfer(from: Key, to: Key, amount: i64) -> Op {
    let step = |key, amount| Step { key, action: Action::Add(amount) };
    Op { steps: vec![step(from, -amount), step(to, amount)] }
}

fn is_transfer(from: Step, to: Step) -> bool {
    match (from.action, to.action) {
        (Action::Add(taken), Action::Add(given)) => {
            from.key != to.key && given > 0 && taken == -given
        }
        _ => false,
    }
}

/// Returns the notation of a workload's traces.
fn terms(workload: &Workload) -> &'static [Term] {
    match workload {
        Workload::Lists | Workload::Registers | Workload::Bank => legend::TRANSACTIONS,
        Workload::FileSystem => legend::FILE_SYSTEM,
        Workload::Patients => legend::PATIENTS,
        Workload::Parcels { .. } => legend::PARCELS,
    }
}

impl<N> Scenario for BuiltIn<N, Transactions>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(entry: |scenario: &Self| explorer::CatalogEntry {
        terms: terms(&scenario.setup.workload),
        ..scenario.entry()
    });

    fn op(&self) -> impl Strategy<Value = Op> {
        let workload = self.setup.workload;
        any::<u64>().prop_map(move |key| workload.op(&mut Rng::new(key)))
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let isolation = self.setup.isolation;
        any::<u64>().prop_map(move |key| {
            let rng = &mut Rng::new(key);
            let mut time = |from, to| Duration::from_millis(from + rng.below(to - from + 1));
            let timing = Config {
                role: Role::Oracle,
                oracle: ORACLE,
                tablets: Vec::new(),
                isolation,
                reserve: 1,
                lock_ttl: time(20, 400),
                patience: time(20, 200),
                backoff: time(1, 20),
                attempts: 0,
            };
            let reserve = [1, 3, 50][rng.below(3) as usize];
            let attempts = 2 + rng.below(7) as u32;
            let (tablets, workers) = (1 + rng.below(3) as u16, 2 + rng.below(2) as u16);
            cluster(tablets, workers, &Config { reserve, attempts, ..timing })
        })
    }

    /// Repairs a bank operation that the shrinker has cut down.
    fn fit(&self, op: &mut Op, _: &[Config]) {
        if self.setup.workload == Workload::Bank && !self.setup.workload.has(op) {
            *op = match op.steps[..] {
                [Step { key, action: Action::Add(amount) }, to] if amount < 0 && key != to.key => {
                    transfer(key, to.key, -amount)
                }
                _ => read_all(),
            };
        }
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        let (tablets, workers) = sizes(nodes);
        (1 + tablets..1 + tablets + workers).map(NodeId).collect()
    }

    /// Workers have no durable state, so they may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        self.entries(nodes, 0)
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let (tablets, workers) = sizes(nodes);
        let (tablets, workers) = match nodes.get(node.index())?.role {
            Role::Tablet if tablets > 1 => (tablets - 1, workers),
            Role::Worker if workers > 1 => (tablets, workers - 1),
            _ => return None,
        };
        Some(cluster(tablets, workers, nodes.first()?))
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        let (tablets, _) = sizes(nodes);
        match nodes.get(node.index()).map(|config| config.role) {
            Some(Role::Oracle) => "oracle".to_owned(),
            Some(Role::Tablet) => format!("tablet {}", node.0),
            Some(Role::Worker) => format!("worker {}", node.0 - tablets),
            None => node.to_string(),
        }
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let (tablets, workers) = sizes(&case.nodes);
        let entries = self.entries(&case.nodes, 0);
        let Some(timing) = case.nodes.first() else { return false };
        tablets > 0
            && workers > 0
            && case.nodes == cluster(tablets, workers, timing)
            && timing.isolation == self.setup.isolation
            && case
                .calls
                .iter()
                .all(|call| entries.contains(&call.to) && self.setup.workload.has(&call.op))
            && (workers > 1 || case.lost().next().is_none())
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut seen = Observed::default();
        move |scene: &dyn ClusterView<N>| {
            let judged = seen.check_events(scene).and_then(|()| match scene.changed() {
                Some(node) => seen.check_log(scene, node),
                None => Ok(()),
            });
            Verdict::from(judged)
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        crate::none_running(run.scene, |view| view.running.iter().next().copied())
    }

    /// Returns the locks whose operation is no longer running at any worker.
    fn pending(&self, scene: &dyn ClusterView<N>) -> Vec<Pending> {
        let views: Vec<View> = crate::views(scene).map(|(_, view)| view).collect();
        let runs = |tx: &Tx| views.iter().any(|view| view.running.contains(&tx.operation));
        let orphans = views.iter().flat_map(|view| &view.locks).filter(|(_, tx)| !runs(tx));
        orphans.map(|lock| Pending::new("orphan_lock", lock)).collect()
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        let written = written(run);
        let versions = versions(&written);
        match self.setup.workload {
            Workload::Lists => {
                let history =
                    with_final_reads(run, &versions, |step, element, list| match step.action {
                        Action::Append => ListOp::Append(step.key, element),
                        _ => ListOp::Read(step.key, list.map(<[i64]>::to_vec)),
                    });
                judged(&list_append(&history), self.setup.level)
            }
            Workload::Registers => {
                let history =
                    with_final_reads(run, &versions, |step, element, list| match step.action {
                        Action::Write => RwOp::Write(step.key, element),
                        _ => RwOp::Read(step.key, list.and_then(|list| list.last().copied())),
                    });
                let orders: Lists =
                    versions.iter().map(|(key, lists)| (*key, lists.concat())).collect();
                let orders = orders.iter().map(|(key, order)| (key, order.as_slice()));
                judged(&rw_register(&history).with_recorded_orders(orders), self.setup.level)
            }
            Workload::Bank => Verdict::from(sums(run, &versions)),
            Workload::FileSystem => Verdict::from(judge::<FileSystem, N>(run, &written)),
            Workload::Patients => Verdict::from(judge::<Patients, N>(run, &written)),
            Workload::Parcels { .. } => Verdict::from(judge::<Parcels, N>(run, &written)),
        }
    }
}

/// Checks the history against an isolation level. If the history is too small to constrain
/// anything, the verdict is `Holds` rather than `Unknown`.
fn judged(analysis: &Analysis<'_, Key, i64>, level: Level) -> Verdict {
    match analysis.check(level) {
        Verdict::Unknown(_) if analysis.coverage().constraining == 0 => Verdict::Holds,
        verdict => verdict,
    }
}

/// The committed writes by timestamp and key: the request and the value written.
type Written = BTreeMap<(Ts, Key), (RequestId, Vec<i64>)>;

/// Collects the committed writes. A write that is still only a lock counts if its transaction's
/// primary row has committed.
fn written<N: Observe<Durable = Durable>>(run: &Run<N>) -> Written {
    let durable: Vec<Durable> = run.ids().map(|node| N::durable(run.durable(node))).collect();
    let committed = durable.iter().flat_map(|durable| &durable.committed);
    let decided: BTreeMap<Tx, Ts> = committed
        .filter(|(tx, row, _)| *row == Row::Answer(tx.operation))
        .map(|(tx, _, commit_ts)| (*tx, *commit_ts))
        .collect();
    let mut written = BTreeMap::new();
    for (tx, row, list) in durable.into_iter().flat_map(|durable| durable.locked) {
        if let (Row::Key(key), Some(commit_ts)) = (row, decided.get(&tx)) {
            written.insert((*commit_ts, key), (tx.operation, list));
        }
    }
    written
}

/// Returns each key's versions, in commit order.
fn versions(written: &Written) -> BTreeMap<Key, Vec<Vec<i64>>> {
    let mut versions: BTreeMap<Key, Vec<Vec<i64>>> = BTreeMap::new();
    for ((_, key), (_, list)) in written {
        versions.entry(*key).or_default().push(list.clone());
    }
    versions
}

/// Translates the history for the isolation checker, and appends a final read of all keys.
fn with_final_reads<N, M>(
    run: &Run<N>,
    versions: &BTreeMap<Key, Vec<Vec<i64>>>,
    word: impl Fn(Step, i64, Option<&[i64]>) -> M,
) -> History<Vec<M>, Vec<M>>
where
    N: Node<Op = Op, Ret = Ret>,
{
    let words = |call: u32, op: &Op, ret: Option<&Ret>| -> Vec<M> {
        let mut reads = ret.into_iter().flat_map(|ret| &ret.reads);
        let words = op.steps.iter().enumerate().map(|(nth, step)| {
            let list = if step.action == Action::Read { reads.next() } else { None };
            word(*step, element(call, nth), list.map(Vec::as_slice))
        });
        words.collect()
    };
    let mut asked: Vec<&Op> = Vec::new();
    let mut events = Vec::new();
    for &Event { at, op, actor, process, call, ref what } in &run.history().events {
        let what = match what {
            What::Invoke(steps) => {
                asked.push(steps);
                What::Invoke(words(call, steps, None))
            }
            What::Ok(ret) => What::Ok(words(call, asked[op as usize], Some(ret))),
            What::Fail(why) => What::Fail(why.clone()),
            What::Info => What::Info,
        };
        events.push(Event { at, op, actor, process, call, what });
    }
    let left = |key| versions.get(&Key(key)).and_then(|lists| lists.last()).cloned();
    let ret = Ret { reads: (0..KEYS).map(|key| left(key).unwrap_or_default()).collect() };
    let (at, op, all) = (run.now(), asked.len() as u32, read_all());
    for what in [What::Invoke(words(op, &all, None)), What::Ok(words(op, &all, Some(&ret)))] {
        events.push(Event { at, op, actor: Actor::Role(ORACLE.0), process: 0, call: op, what });
    }
    History { events }
}

/// Checks that every read of all accounts, and the final state, add up to the initial total, and
/// that no balance went negative.
fn sums<N>(run: &Run<N>, versions: &BTreeMap<Key, Vec<Vec<i64>>>) -> Judged
where
    N: Node<Op = Op, Ret = Ret>,
{
    let mut ledger = Ledger::new((0..KEYS).map(|key| (Key(key), OPENING)));
    for operation in run.history().operations() {
        if let Outcome::Ok(ret) = operation.outcome
            && operation.op.only_reads()
        {
            let balances = ret.reads.iter().enumerate().map(|(key, list)| (key, balance(list)));
            ledger.snapshot(format_args!("call {}", operation.call), balances)?;
        }
    }
    for (key, lists) in versions {
        lists.iter().try_for_each(|list| ledger.balance(key, balance(list)))?;
    }
    let left = |key| versions.get(&Key(key)).and_then(|lists| lists.last()).cloned();
    let left = (0..KEYS).map(|key| (key, balance(&left(key).unwrap_or_default())));
    ledger.snapshot("whoever comes last", left)
}
