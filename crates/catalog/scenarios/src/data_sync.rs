//! Data synchronization: replicas that accept writes during a partition must converge and lose no
//! acknowledged write. A cause must also get an earlier timestamp than its effects.
//!
//! Clients read, write and edit a few records at any replica. Checks:
//!
//! - **At every step**: a durable value stays until a write that read it replaces it. Acknowledged
//!   writes are durable, replicas forget nothing, and reads return written values. Timestamps
//!   satisfy the clock condition across restarts and wall-clock faults.
//! - **At the end**: all replicas are equal, and no acknowledged write is missing.
//!
//! Replicas reject the messages of a peer whose timestamps are too far ahead. They do so for as
//! long as that peer's clock is wrong, even after faults heal. If this lasts to the end of the run,
//! convergence is not required, but safety still is.

use crate::built_in::{BuiltIn, common_methods};
use crate::{is_well_formed, views, violated};
use checkers::clock::Clock;
use checkers::convergence::Siblings;
use checkers::{Anomaly, Judged, Verdict};
use explorer::{CaseFor, Run, Sample, Scenario, Shape};
use history::{Event, What};
use node::{Incarnation, Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::AntiEntropy;
use protocols::data_sync::{
    Config, Dot, Durable, Key, Op, Ret, Seen, Sibling, Stamp, View, Written,
};
use protocols::naive::{SyncLamport, SyncWallClock};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;
use world::{ClusterView, FaultKind, Faults};

/// The time within which all replicas converge, unless a message is rejected.
const QUIET: Duration = Duration::from_secs(4);

/// The workload: reads, writes and edits at any of a few replicas.
#[derive(Clone, Copy)]
pub struct DataSync;

/// Anti-entropy with dotted version vectors, digests and a hybrid logical clock.
pub fn data_sync() -> BuiltIn<AntiEntropy, DataSync> {
    let about = "independent replicas synchronized by anti-entropy, with faulty wall clocks";
    let marks = &[
        "a message whose stamp was too far ahead was refused",
        "a restarted replica served what it had synced",
        "a stamp went on from one that was ahead of the wall clock here",
        "a write came beside what its writer had not seen",
        "a write took the place of siblings",
        "a write was done already",
        "each of two replicas had what the other one had not",
        "siblings came together",
    ];
    BuiltIn::new("data_sync", about, Shape { marks, ..shape() }, DataSync)
}

/// Broken: last writer wins, ordered by the wall clock.
pub fn wall_clock() -> BuiltIn<SyncWallClock, DataSync> {
    let about = "the last writer by the wall clock wins: acknowledged writes are lost";
    BuiltIn::naive("naive::sync_wall_clock", about, shape(), DataSync)
}

/// Broken: last writer wins, ordered by a Lamport counter on which two writes can tie.
pub fn lamport() -> BuiltIn<SyncLamport, DataSync> {
    let about = "last writer wins by a counter with no node id: replicas diverge";
    BuiltIn::naive("naive::sync_lamport", about, shape(), DataSync)
}

/// Returns the scenario's settings, which allow every clock fault.
fn shape() -> Shape {
    Shape {
        // No permanent failures: a write is acknowledged once a single replica has it, so losing
        // that replica would lose the write.
        faults: Faults::ALL.without(Faults::of(&[FaultKind::Retire])),
        deadline: Duration::from_secs(12),
        ..Shape::default()
    }
}

impl<N> Scenario for BuiltIn<N, DataSync>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: DATA_SYNC);

    fn op(&self) -> impl Strategy<Value = Op> {
        let key = prop_oneof![3 => Just(Key(0)), 1 => Just(Key(1))];
        (key, 1..1_000u32, 0..6u8).prop_map(|(key, value, kind)| match kind {
            0 | 1 => Op::Read { key },
            2 => Op::Write { key, value },
            _ => Op::Edit { key, value },
        })
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let unit = prop_oneof![1 => Just(1u64), 2 => Just(10), 2 => Just(100)];
        (2..=4u16, unit, 20..=300u64, 0..=100u64).prop_map(|(replicas, unit, interval, thought)| {
            let config = Config {
                replicas,
                unit: Duration::from_millis(unit),
                interval: Duration::from_millis(interval),
                thought: Duration::from_millis(thought),
            };
            vec![config; usize::from(replicas)]
        })
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let replicas = nodes.len().checked_sub(1).filter(|left| *left >= 2)?;
        let config = Config { replicas: replicas as u16, ..nodes.get(node.index())?.clone() };
        Some(vec![config; replicas])
    }

    /// Requires identically configured replicas, none of which fails permanently.
    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let replicas = case.nodes.len();
        let all: Vec<NodeId> = (0..replicas as u16).map(NodeId).collect();
        let told = |_, config| Config { replicas: replicas as u16, ..config };
        replicas >= 2 && is_well_formed(case, &all, told) && case.lost().next().is_none()
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut facts = None;
        let mut shown = Shown::default();
        move |scene: &dyn ClusterView<N>| {
            let facts = facts.get_or_insert_with(|| Facts::of(scene.ids()));
            let mut judged = Ok(());
            if let Some(node) = scene.changed() {
                let durable = N::durable(scene.durable(node));
                judged = facts.write(node, &durable).and_then(|()| facts.store(node, &durable));
            }
            let judged = judged.and_then(|()| facts.check_events(&scene.history().events));
            Verdict::from(
                judged.and_then(|()| {
                    views(scene).try_for_each(|(id, view)| shown.check_view(id, view))
                }),
            )
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        for node in run.ids() {
            let Some(state) = run.state(node) else {
                return Verdict::violated("progress", "node down", format!("{node} is down"));
            };
            if let Some(request) = state.view().editing.first() {
                let message = format!("{request:?} is not saved at {node}");
                return Verdict::violated("progress", "operation never ends", message);
            }
        }
        if rejected_recently(run) {
            return Verdict::Holds;
        }
        Verdict::from(at_the_end(run).and_then(|facts| facts.sync.end()))
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        Verdict::from(at_the_end(run).map(drop))
    }

    /// Measures the time from a write's acknowledgement until every replica has it, and the number
    /// of writes synchronized per second.
    fn measure(&self, run: &Run<N>) -> Vec<Sample> {
        let durable: Vec<Durable> = run.ids().map(|id| N::durable(run.durable(id))).collect();

        let mut samples = Vec::new();
        let mut period: Option<Range<u64>> = None;
        for event in &run.history().events {
            let What::Ok(Ret::Written(dot)) = event.what else { continue };
            let Some(arrived) = last_arrival(run, &durable, dot) else { continue };
            let synced = arrived.max(event.at);
            samples.push(Sample::time("sync_latency", Duration::from_nanos(synced - event.at)));

            let period = period.get_or_insert(event.at..synced);
            *period = period.start.min(event.at)..period.end.max(synced);
        }

        let within = Duration::from_nanos(period.map_or(0, |period| period.end - period.start));
        samples.extend(Sample::per_second("sync_ops", samples.len() as u64, within));
        samples
    }
}

/// Returns the global time at which the last replica got a write, in nanoseconds. Returns `None` if
/// one lacks it, or if that time is unknown.
fn last_arrival<N: Node>(run: &Run<N>, durable: &[Durable], dot: Dot) -> Option<u64> {
    let mut last = 0;
    for (id, durable) in run.ids().zip(durable).filter(|(id, _)| *id != dot.node) {
        let (local, _) = durable.merged.iter().find(|(_, seen)| seen.has(dot))?;
        // After a reboot, a local time could be from before or after it.
        let clock = run.clock(id).filter(|clock| clock.reboots.is_empty())?;
        last = last.max(clock.global(u64::try_from(local.as_nanos()).ok()?));
    }
    Some(last)
}

/// Returns whether a replica rejected a message within `QUIET` of the end of the run. If so, the
/// replicas are not required to have converged.
fn rejected_recently<N>(run: &Run<N>) -> bool
where
    N: Node<Config = Config> + Observe<View = View>,
{
    let late = run.case.end_at.saturating_sub(QUIET);
    run.ids().any(|id| {
        let refused = run.state(id).and_then(|state| state.view().refused);
        let Some((refused, clock)) = refused.zip(run.clock(id)) else { return false };
        let local = u64::try_from(refused.as_nanos()).unwrap_or(u64::MAX);
        Duration::from_nanos(clock.global(local)) > late
    })
}

/// Collects the facts at the end of a run, feeding writes to the checker in causal order.
fn at_the_end<N>(run: &Run<N>) -> Result<Facts, Box<Anomaly>>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable>,
{
    let mut facts = Facts::of(run.ids());
    let durable: Vec<_> = run.ids().map(|id| (id, N::durable(run.durable(id)))).collect();
    let mut writes: Vec<_> =
        durable.iter().flat_map(|(id, durable)| durable.writes.iter().map(|w| (*id, w))).collect();
    while !writes.is_empty() {
        let known = |(_, write): &(NodeId, &Written)| {
            write.read.iter().all(|dot| facts.values.contains_key(&(write.key, *dot)))
        };
        // Take a write whose causes are all known. If there is none, the checker reports that.
        let next = writes.iter().position(known).unwrap_or(0);
        let (id, write) = writes.remove(next);
        facts.written(id, write)?;
    }
    for (id, durable) in &durable {
        facts.store(*id, durable)?;
    }
    facts.check_events(&run.history().events)?;
    Ok(facts)
}

/// The durable writes and client responses checked so far.
struct Facts {
    sync: Siblings<NodeId, Key, Dot>,
    values: BTreeMap<(Key, Dot), u32>,
    /// The calls applied at each replica. A client may send the same call to two replicas.
    done: BTreeSet<(NodeId, u32)>,
    /// The number of the call that wrote each version.
    calls: BTreeMap<(Key, Dot), u32>,
    /// The key of each operation in the history.
    asked: BTreeMap<u32, Key>,
    /// The number of writes already checked, per replica.
    writes: BTreeMap<NodeId, usize>,
    /// The number of history events already checked.
    events: usize,
}

impl Facts {
    fn of(replicas: impl IntoIterator<Item = NodeId>) -> Self {
        Self {
            sync: Siblings::new(replicas),
            values: BTreeMap::new(),
            done: BTreeSet::new(),
            calls: BTreeMap::new(),
            asked: BTreeMap::new(),
            writes: BTreeMap::new(),
            events: 0,
        }
    }

    /// Checks the writes that a replica has accepted since this method last ran.
    fn write(&mut self, node: NodeId, durable: &Durable) -> Judged {
        let before = self.writes.insert(node, durable.writes.len()).unwrap_or(0);
        durable.writes.iter().skip(before).try_for_each(|write| self.written(node, write))
    }

    fn written(&mut self, node: NodeId, write: &Written) -> Judged {
        let Written { operation, key, sibling: Sibling { dot, value }, read } = write;
        self.sync.written(*key, *dot, read.iter().copied())?;
        self.values.insert((*key, *dot), *value);
        self.calls.insert((*key, *dot), operation.call);
        if self.done.insert((node, operation.call)) {
            return Ok(());
        }
        let message = format!("{node} applied {operation:?} twice, the second time as {dot:?}");
        violated("idempotency", "double effect", message)
    }

    /// Checks the values that a replica stores.
    fn store(&mut self, node: NodeId, durable: &Durable) -> Judged {
        for (key, siblings) in &durable.siblings {
            self.sync.stored(node, *key, siblings.iter().map(|sibling| sibling.dot))?;
            siblings.iter().try_for_each(|sibling| self.was_written(*key, sibling))?;
        }
        Ok(())
    }

    fn was_written(&self, key: Key, sibling: &Sibling) -> Judged {
        if self.values.get(&(key, sibling.dot)) == Some(&sibling.value) {
            return Ok(());
        }
        let message = format!("{sibling:?} of {key:?} was never written");
        violated("convergence", "phantom version", message)
    }

    /// Checks the client responses since this method last ran.
    fn check_events(&mut self, events: &[Event<Op, Ret>]) -> Judged {
        let new = &events[self.events..];
        self.events = events.len();
        for event in new {
            let key = match &event.what {
                What::Invoke(op) => {
                    self.asked.insert(event.op, op.key());
                    continue;
                }
                _ => self.asked.get(&event.op).copied(),
            };
            match (&event.what, key) {
                (What::Ok(Ret::Siblings(siblings)), Some(key)) => {
                    siblings.iter().try_for_each(|sibling| self.was_written(key, sibling))?;
                }
                (What::Ok(Ret::Written(dot)), Some(key)) => {
                    self.sync.acknowledged(key, *dot)?;
                    if self.calls.get(&(key, *dot)) != Some(&event.call) {
                        let message =
                            format!("call {} returned {dot:?}, which it did not write", event.call);
                        return violated("idempotency", "other's answer", message);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// The timestamps that running replicas have issued, as checked so far.
#[derive(Default)]
struct Shown {
    clock: Clock<NodeId, Stamp>,
    /// For each replica, its incarnation and the number of timestamps checked.
    stamps: BTreeMap<NodeId, (Incarnation, u64)>,
    seen: BTreeMap<NodeId, Seen>,
}

impl Shown {
    /// Checks a replica's version vector and its new timestamps against those that it had before.
    fn check_view(&mut self, node: NodeId, view: View) -> Judged {
        let View { life, seen, stamps, recent, .. } = view;
        if let Some(before) = self.seen.get(&node).filter(|before| !seen.covers(before)) {
            let message =
                format!("the version vector of {node} regressed from {before:?} to {seen:?}");
            return violated("convergence", "replica went back", message);
        }
        self.seen.insert(node, seen);
        let before = match self.stamps.insert(node, (life, stamps)) {
            Some((same, before)) if same == life => before,
            _ => 0,
        };
        // A replica exposes only its most recent timestamps.
        let new = recent.len().min((stamps - before) as usize);
        for stamped in &recent[recent.len() - new..] {
            match stamped.cause {
                Some(cause) => self.clock.received(node, cause, stamped.stamp)?,
                None => self.clock.happened(node, stamped.stamp)?,
            }
        }
        Ok(())
    }
}
