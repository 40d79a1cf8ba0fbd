//! A pipeline: workers consume, transform and produce in transactions over a partitioned log, while
//! clients add inputs and read outputs.
//!
//! Checks:
//!
//! - **At every step**: each input has at most one committed output, in partition order. Offsets
//!   are never ahead of outputs. A transaction has the same outcome in all partitions, and no old
//!   epoch writes after a newer one. Clients read only committed records, and an input is durable
//!   before it is acknowledged.
//! - **At the end**: no transaction is open, and every input has its output.

use crate::built_in::{BuiltIn, LogCursor, common_methods, usual_shape};
use crate::{views, violated};
use checkers::delivery::Delivery;
use checkers::{Judged, Verdict};
use explorer::{CaseFor, Pending, Run, Scenario, Shape};
use history::{Event, What};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::PartitionedLog;
use protocols::pipeline::{
    Appended, Config, Entry, Offsets, Op, PARTITIONS, Partition, Ret, Role, Topic, View, transform,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use world::ClusterView;

/// The workload: adding inputs to a pipeline and reading its outputs.
#[derive(Clone, Copy)]
pub struct Pipeline {
    fencing: bool,
    offsets: Offsets,
}

const CORRECT: Pipeline = Pipeline { fencing: true, offsets: Offsets::Inside };

/// Kafka-style transactions.
pub fn transactional() -> BuiltIn<PartitionedLog, Pipeline> {
    let about = "consume, transform, produce: transactions over a partitioned log, as in Kafka";
    let marks = &[
        "a client read up to an open transaction",
        "a marker came again",
        "a record came after its transaction",
        "a record came again",
        "a record came before the one before it",
        "a restarted coordinator ended a transaction",
        "a transaction took too long",
        "a zombie was fenced",
        "an input came again",
        "inputs were processed again after an abort",
        "the transaction of a worker that was replaced was aborted",
    ];
    BuiltIn::new("pipeline", about, Shape { marks, ..shape() }, CORRECT)
}

/// Broken: producer epochs are not checked.
pub fn unfenced() -> BuiltIn<PartitionedLog, Pipeline> {
    let about = "epochs are not checked: a replaced worker keeps writing";
    let setup = Pipeline { fencing: false, ..CORRECT };
    BuiltIn::naive("naive::pipeline_unfenced", about, shape(), setup)
}

/// Broken: offsets are committed after the transaction.
pub fn offsets_apart() -> BuiltIn<PartitionedLog, Pipeline> {
    let about = "offsets are committed after the transaction: a crash duplicates outputs";
    let setup = Pipeline { offsets: Offsets::Apart, ..CORRECT };
    BuiltIn::naive("naive::pipeline_offsets_apart", about, shape(), setup)
}

/// Returns the scenario's settings, which allow one worker to fail permanently. Such a failure may
/// leave a partition unprocessed.
fn shape() -> Shape {
    let noise = &["Fetch", "Fetched"];
    Shape { noise, ..usual_shape() }
}

/// Builds a cluster: the coordinator, the brokers, then one worker for each partition number in
/// `workers`.
fn cluster(first: &Config, brokers: u16, workers: impl IntoIterator<Item = u8>) -> Vec<Config> {
    let workers = workers.into_iter().map(|partition| Role::Worker { partition });
    let roles = [Role::Coordinator].into_iter().chain((0..brokers).map(|_| Role::Broker));
    roles.chain(workers).map(|role| Config { role, brokers, ..first.clone() }).collect()
}

/// Returns the partition that each worker consumes.
fn workers(nodes: &[Config]) -> Vec<u8> {
    let partition = |config: &Config| match config.role {
        Role::Worker { partition } => Some(partition),
        Role::Coordinator | Role::Broker => None,
    };
    nodes.iter().filter_map(partition).collect()
}

/// Counts the input partitions. Each has a worker.
fn inputs(nodes: &[Config]) -> u8 {
    workers(nodes).into_iter().max().map_or(0, |last| last + 1)
}

fn brokers(nodes: &[Config]) -> u16 {
    nodes.first().map_or(0, |first| first.brokers)
}

impl<N> Scenario for BuiltIn<N, Pipeline>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Vec<Appended>, View = View>,
{
    type Node = N;

    common_methods!(legend: PIPELINE);

    fn op(&self) -> impl Strategy<Value = Op> {
        let partition = prop_oneof![3 => Just(0u8), 1 => 1..PARTITIONS];
        let added = (partition, 1..=i32::MAX as u32);
        let add = added.prop_map(|(partition, value)| Op::Add { partition, value });
        let read = (0..PARTITIONS).prop_map(|partition| Op::Read { partition });
        prop_oneof![3 => add, 1 => read]
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let (fencing, offsets) = (self.setup.fencing, self.setup.offsets);
        let trouble = prop_oneof![1 => Just(0u8), 1 => Just(30)];
        let workers = prop_oneof![
            1 => Just(vec![0]),
            3 => Just(vec![0, 0]),
            1 => Just(vec![0, 1]),
            2 => Just(vec![0, 0, 1]),
        ];
        let times = (10..=100u64, 1_000..=2_000u64, 200..=400u64);
        (1..=2u16, workers, 1..=3u8, trouble, times).prop_map(
            move |(brokers, workers, batch, trouble, (resend, timeout, patience))| {
                let config = Config {
                    role: Role::Coordinator,
                    brokers,
                    batch,
                    trouble,
                    resend: Duration::from_millis(resend),
                    timeout: Duration::from_millis(timeout),
                    patience: Duration::from_millis(patience),
                    fencing,
                    offsets,
                };
                cluster(&config, brokers, workers)
            },
        )
    }

    /// Redirects an `Add` to an input partition that has a worker.
    fn fit(&self, op: &mut Op, nodes: &[Config]) {
        if let Op::Add { partition, .. } = op {
            *partition = (*partition).min(inputs(nodes).saturating_sub(1));
        }
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        (1..=brokers(nodes)).map(NodeId).collect()
    }

    /// Workers have no durable state, so they may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        let first = 1 + brokers(nodes);
        (first..first + workers(nodes).len() as u16).map(NodeId).collect()
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let (first, mut workers, mut brokers) = (nodes.first()?, workers(nodes), brokers(nodes));
        match nodes.get(node.index())?.role {
            Role::Broker if brokers > 1 => brokers -= 1,
            Role::Worker { .. } if workers.len() > 1 => {
                workers.remove(node.index() - 1 - usize::from(brokers));
            }
            _ => return None,
        }
        // Keep partition numbers contiguous.
        let gone = workers.first().copied().unwrap_or_default();
        Some(cluster(first, brokers, workers.into_iter().map(|partition| partition - gone)))
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        match nodes.get(node.index()).map(|config| config.role) {
            Some(Role::Coordinator) => "coordinator".to_owned(),
            Some(Role::Broker) => format!("broker {}", node.0),
            Some(Role::Worker { .. }) => format!("worker {}", node.0 - brokers(nodes)),
            None => node.to_string(),
        }
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let Some(first) = case.nodes.first() else { return false };
        let (inputs, workers) = (inputs(&case.nodes), workers(&case.nodes));
        let entries = self.entries(&case.nodes, 0);
        let mut added = BTreeSet::new();
        let mut fits = |op: Op| match op {
            Op::Add { partition, value } => {
                partition < inputs && value <= i32::MAX as u32 && added.insert(value)
            }
            Op::Read { partition } => partition < PARTITIONS,
        };
        (1..=PARTITIONS).contains(&inputs)
            && (0..inputs).all(|partition| workers.contains(&partition))
            && first.brokers > 0
            && (first.fencing, first.offsets) == (self.setup.fencing, self.setup.offsets)
            && case.nodes == cluster(first, first.brokers, workers)
            && case.calls.iter().all(|call| entries.contains(&call.to) && fits(call.op))
            && case.lost().all(|node| self.losable(&case.nodes).contains(&node))
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut seen = Observed::default();
        move |scene: &dyn ClusterView<N>| {
            let judged = scene.changed().map_or(Ok(()), |node| seen.check_log(scene, node));
            Verdict::from(judged.and_then(|()| seen.check_events(&scene.history().events)))
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        for (_, view) in views(run.scene) {
            if let Some(id) = view.open.first() {
                let message = format!("a transaction of id {id} is open at the end");
                return Verdict::violated("progress", "transaction never ends", message);
            }
        }
        let seen = Observed::of(run);
        for (input, (partition, offset)) in &seen.inputs {
            if !seen.has_committed(*input) && is_served(run, *partition) {
                let message = format!("{input}, at {offset} in {partition:?}, has no output");
                return Verdict::violated("progress", "input never processed", message);
            }
        }
        Verdict::Holds
    }

    /// Returns the open transactions, which block readers.
    fn pending(&self, scene: &dyn ClusterView<N>) -> Vec<Pending> {
        let open = views(scene).flat_map(|(_, view)| view.open);
        open.map(|id| Pending::new("open_transaction", id)).collect()
    }

    /// Has nothing to do: the invariant checks responses as they arrive.
    fn check(&self, _: &Run<N>) -> Verdict {
        Verdict::Holds
    }
}

/// Returns whether `partition` has a consuming worker that has not failed permanently.
fn is_served<N: Node<Config = Config>>(run: &Run<N>, partition: Partition) -> bool {
    let role = Role::Worker { partition: partition.index };
    let workers = run.ids().filter(|node| run.config(*node).is_some_and(|own| own.role == role));
    workers.into_iter().any(|node| !run.is_retired(node))
}

/// An output: its partition, and its value.
type Output = (Partition, u32);

/// The state of the check that runs at every step: the broker logs and client responses checked so
/// far.
struct Observed {
    /// The partition and offset of each input.
    inputs: BTreeMap<u32, (Partition, u32)>,
    /// The delivery checker. An output counts as delivered once it is committed and visible. Order
    /// is checked separately for each pair of an input partition and an output partition.
    outputs: Delivery<Output, (Partition, Partition)>,
    logs: BTreeMap<Partition, Log>,
    /// Whether each finished transaction committed, by transactional id and epoch.
    ended: BTreeMap<(u8, u32), bool>,
    /// The input of each `Add`.
    added: BTreeMap<u32, u32>,
    /// The minimum number of records that each `Read` must return.
    reads: BTreeMap<u32, (Partition, usize)>,
    heard: usize,
    looked: LogCursor,
}

/// A partition, reconstructed from its log entries.
#[derive(Default)]
struct Log {
    /// Each entry, and whether it committed, once that is known.
    entries: Vec<(Entry, Option<bool>)>,
    /// The length of the prefix whose outcomes are all known.
    stable: usize,
    /// The committed values in that prefix.
    committed: Vec<u32>,
    /// The earliest epoch of each transactional id that may still write.
    epochs: BTreeMap<u8, u32>,
}

impl Default for Observed {
    fn default() -> Self {
        Self {
            inputs: BTreeMap::new(),
            outputs: Delivery::exactly_once(),
            logs: BTreeMap::new(),
            ended: BTreeMap::new(),
            added: BTreeMap::new(),
            reads: BTreeMap::new(),
            heard: 0,
            looked: LogCursor::default(),
        }
    }
}

impl Observed {
    /// Builds the state from a finished run. Ignores violations, which were reported during the
    /// run.
    fn of<N>(run: &Run<N>) -> Self
    where
        N: Node<Op = Op, Ret = Ret> + Observe<Durable = Vec<Appended>>,
    {
        let mut seen = Self::default();
        let logs = run.ids().flat_map(|node| N::durable(run.durable(node)));
        let mut entries: Vec<Appended> = logs.collect();
        entries.sort_by_key(|appended| appended.partition);
        for appended in entries {
            _ = seen.append(appended);
        }
        seen
    }

    fn check_log<N>(&mut self, scene: &dyn ClusterView<N>, node: NodeId) -> Judged
    where
        N: Node + Observe<Durable = Vec<Appended>>,
    {
        let new = self.looked.news(scene, node);
        new.into_iter().try_for_each(|appended| self.append(appended))
    }

    fn append(&mut self, Appended { partition, entry }: Appended) -> Judged {
        let log = self.logs.entry(partition).or_default();
        let offset = log.entries.len() as u32;
        log.entries.push((entry, matches!(entry, Entry::Plain { .. }).then_some(true)));
        match entry {
            Entry::Plain { value, .. } if partition.topic == Topic::Input => {
                let output = transform(value);
                self.outputs.sent(output, Some((partition, output.0)));
                if self.inputs.insert(value, (partition, offset)).is_some() {
                    let message =
                        format!("{value} is duplicated in {partition:?} at offset {offset}");
                    return violated("delivery", "input twice", message);
                }
            }
            Entry::Plain { .. } => {}
            Entry::Data { id, epoch, value, .. } => {
                let newest = log.epochs.entry(id).or_default();
                if epoch < *newest {
                    let message = format!(
                        "stale epoch {epoch} of id {id} wrote {value} to {partition:?} after \
                         epoch {newest}"
                    );
                    return violated("fencing", "old epoch writes", message);
                }
                *newest = epoch;
            }
            Entry::Marker { id, epoch, commit } => {
                log.epochs.insert(id, epoch + 1);
                log.end(id, commit);
                if self.ended.insert((id, epoch), commit).is_some_and(|before| before != commit) {
                    let message = format!(
                        "the transaction of id {id} and epoch {epoch} is committed in one \
                         partition and aborted in another; the later marker is in {partition:?}"
                    );
                    return violated("atomicity", "torn transaction", message);
                }
            }
        }
        self.settle(partition)
    }

    /// Checks the values that have joined a partition's stable prefix because of its latest entry.
    fn settle(&mut self, partition: Partition) -> Judged {
        while let Some(value) = self.logs.get_mut(&partition).and_then(Log::settle) {
            match partition.topic {
                Topic::Input => {}
                Topic::Output => self.outputs.delivered((partition, value))?,
                Topic::Offsets => self.processed(partition.index, value)?,
            }
        }
        Ok(())
    }

    /// Checks that every input before a consumer's `offset` has an output. The output may still be
    /// waiting for its commit marker.
    fn processed(&self, index: u8, offset: u32) -> Judged {
        let inputs = Partition { topic: Topic::Input, index };
        let before =
            |(_, (partition, at)): &(&u32, &(Partition, u32))| *partition == inputs && *at < offset;
        for (input, _) in self.inputs.iter().filter(before) {
            let (partition, output) = transform(*input);
            if !self.logs.get(&partition).is_some_and(|log| log.may_count(output)) {
                let message = format!(
                    "{inputs:?} is processed up to offset {offset}, but {input} has no output"
                );
                return violated("offsets", "ahead of outputs", message);
            }
        }
        Ok(())
    }

    fn committed(&self, partition: Partition) -> &[u32] {
        self.logs.get(&partition).map_or(&[], |log| &log.committed)
    }

    fn has_committed(&self, input: u32) -> bool {
        let (partition, output) = transform(input);
        self.committed(partition).contains(&output)
    }

    fn check_events(&mut self, events: &[Event<Op, Ret>]) -> Judged {
        let new = &events[self.heard..];
        self.heard = events.len();
        for event in new {
            match &event.what {
                What::Invoke(Op::Add { value, .. }) => _ = self.added.insert(event.op, *value),
                What::Invoke(op @ Op::Read { .. }) => {
                    let partition = op.partition();
                    self.reads.insert(event.op, (partition, self.committed(partition).len()));
                }
                What::Ok(Ret::Added) => {
                    let Some(input) = self.added.get(&event.op) else { continue };
                    if !self.inputs.contains_key(input) {
                        let message =
                            format!("input {input} was acknowledged, but is not in any log");
                        return violated("delivery", "answer without a record", message);
                    }
                }
                What::Ok(Ret::Outputs(outputs)) => self.read(event.op, outputs)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that a read returned only committed values, including all committed before it began.
    fn read(&mut self, op: u32, outputs: &[u32]) -> Judged {
        let Some((partition, least)) = self.reads.remove(&op) else { return Ok(()) };
        let committed = self.committed(partition);
        let message = || {
            format!(
                "a read of {partition:?} returned {outputs:?}, but the committed values are \
                 {committed:?}"
            )
        };
        if !committed.starts_with(outputs) {
            return violated("read committed", "not committed", message());
        }
        if outputs.len() < least {
            return violated("read committed", "stale read", message());
        }
        Ok(())
    }
}

impl Log {
    /// Ends the open transaction of `id`.
    fn end(&mut self, id: u8, commit: bool) {
        for (entry, counts) in &mut self.entries {
            match entry {
                Entry::Data { id: of, .. } if *of == id && counts.is_none() => {
                    *counts = Some(commit);
                }
                Entry::Marker { .. } => *counts = Some(false),
                _ => {}
            }
        }
    }

    /// Advances the stable prefix to the next committed value, and returns it.
    fn settle(&mut self) -> Option<u32> {
        while let Some((entry, Some(counts))) = self.entries.get(self.stable) {
            self.stable += 1;
            match entry {
                Entry::Plain { value, .. } | Entry::Data { value, .. } if *counts => {
                    self.committed.push(*value);
                    return Some(*value);
                }
                _ => {}
            }
        }
        None
    }

    /// Returns whether `wanted` is in the log and not aborted.
    fn may_count(&self, wanted: u32) -> bool {
        self.entries.iter().any(|(entry, counts)| match entry {
            Entry::Plain { value, .. } | Entry::Data { value, .. } => {
                *value == wanted && *counts != Some(false)
            }
            Entry::Marker { .. } => false,
        })
    }
}
