//! The quorum register, which must stay linearizable when a minority fails permanently.

use crate::built_in::{BuiltIn, common_methods, usual_shape};
use crate::violated;
use checkers::{Judged, Model, Verdict, linearizable};
use explorer::{CaseFor, Run, Scenario, Shape};
use history::{Event, What};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::QuorumRegister;
use protocols::naive::RegisterWithoutWriteBack;
use protocols::register::{Config, Durable, INITIAL, Op, Recorded, Ret, Ts, View};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use world::ClusterView;

/// Reads and writes of unique values over one set of replicas.
#[derive(Clone, Copy)]
pub struct QuorumRegisters;

/// Multi-writer ABD.
pub fn register() -> BuiltIn<QuorumRegister, QuorumRegisters> {
    let about = "quorum register (multi-writer ABD): linearizable, also with a minority lost";
    let marks = &[
        "write-back",
        "two writers raced",
        "recorded write resumed",
        "older request refused",
        "answer to an earlier life",
        "round sent again",
    ];
    BuiltIn::new("register", about, Shape { marks, ..shape() }, QuorumRegisters)
}

/// Broken: reads do not write back.
pub fn without_write_back() -> BuiltIn<RegisterWithoutWriteBack, QuorumRegisters> {
    let about = "reads ask a majority and do not write back: two reads can see new, then old";
    BuiltIn::naive("naive::register_without_write_back", about, shape(), QuorumRegisters)
}

/// Returns the scenario's settings, which allow a minority to fail permanently.
fn shape() -> Shape {
    Shape { clients: 5, ..usual_shape() }
}

impl<N> Scenario for BuiltIn<N, QuorumRegisters>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: REGISTER);

    fn op(&self) -> impl Strategy<Value = Op> {
        let key = prop_oneof![9 => Just(0u8), 1 => Just(1u8)];
        let write =
            (key.clone(), 1..=i32::MAX as u32).prop_map(|(key, value)| Op::Write { key, value });
        prop_oneof![2 => key.prop_map(|key| Op::Read { key }), 1 => write]
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let replicas = prop_oneof![3 => Just(3u16), 1 => Just(4), 2 => Just(5)];
        let compact_after = prop_oneof![Just(0u32), 3..=20u32];
        (replicas, 20..=200u64, compact_after).prop_map(|(replicas, resend, compact_after)| {
            let config = Config {
                replicas: (0..replicas).map(NodeId).collect(),
                resend: Duration::from_millis(resend),
                heartbeat: Duration::ZERO,
                compact_after,
            };
            vec![config; usize::from(replicas)]
        })
    }

    /// Pins each client to one front end, since a write must not be retried at another.
    fn entries(&self, nodes: &[Config], client: u16) -> Vec<NodeId> {
        vec![NodeId(client % nodes.len() as u16)]
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let mut asked = BTreeMap::new();
        let mut written = BTreeSet::from([INITIAL]);
        let unique = case.calls.iter().all(|call| match call.op {
            Op::Write { value, .. } => written.insert(value),
            Op::Read { .. } => true,
        });
        unique
            && case.calls.iter().all(|call| *asked.entry(call.client).or_insert(call.to) == call.to)
            && case.lost().collect::<BTreeSet<_>>().len() <= (case.nodes.len() - 1) / 2
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let fewer = nodes.len().checked_sub(1).filter(|fewer| *fewer >= 3)?;
        let replicas: Vec<NodeId> = (0..fewer as u16).map(NodeId).collect();
        let rest = nodes.iter().enumerate().filter(|(index, _)| *index != node.index());
        let config = |config: &Config| Config { replicas: replicas.clone(), ..config.clone() };
        Some(rest.map(|(_, old)| config(old)).collect())
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut seen = Observed::default();
        move |scene: &dyn ClusterView<N>| {
            let judged = match scene.changed() {
                Some(node) => seen.check_log(node, &N::durable(scene.durable(node))),
                None => Ok(()),
            };
            Verdict::from(
                judged.and_then(|()| seen.check_events(&scene.history().events, scene.nodes())),
            )
        }
    }

    /// Checks that operations at live front ends have finished.
    fn progress(&self, run: &Run<N>) -> Verdict {
        crate::none_running(run.scene, |view| view.running.first().copied())
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        linearizable(&Registers, run.history())
    }
}

/// The state of the check that runs at every step. It checks that equal timestamps have equal
/// values, that timestamps never go back, and that an acknowledged write is durable on a majority.
#[derive(Default)]
struct Observed {
    values: BTreeMap<(u8, Ts), u32>,
    stamps: BTreeMap<(u8, u32), Ts>,
    writes: BTreeMap<u32, (u8, u32)>,
    heard: usize,
    cells: BTreeMap<(NodeId, u8), Ts>,
    recorded: BTreeMap<NodeId, Ts>,
}

impl Observed {
    fn check_log(&mut self, node: NodeId, durable: &Durable) -> Judged {
        for (key, cell) in &durable.cells {
            let before = self.cells.insert((node, *key), cell.ts).unwrap_or(Ts::ZERO);
            if before > cell.ts {
                let message = format!(
                    "the timestamp of key {key} at {node} regressed from {before:?} to {:?}",
                    cell.ts
                );
                return violated("register", "cell goes back", message);
            }
            self.agree(*key, cell.ts, cell.value)?;
        }
        for Recorded { key, ts, value, .. } in durable.recorded.values() {
            self.agree(*key, *ts, *value)?;
        }
        let highest = durable.recorded.values().map(|recorded| recorded.ts).max();
        let highest = highest.unwrap_or(Ts::ZERO);
        let before = self.recorded.insert(node, highest).unwrap_or(Ts::ZERO);
        if before > highest {
            let message = format!(
                "the highest timestamp recorded at {node} regressed from {before:?} to {highest:?}"
            );
            return violated("register", "record goes back", message);
        }
        Ok(())
    }

    /// Checks the client responses since this method last ran.
    fn check_events(&mut self, events: &[Event<Op, Ret>], nodes: usize) -> Judged {
        for event in &events[self.heard..] {
            match (&event.what, self.writes.get(&event.op)) {
                (What::Invoke(Op::Write { key, value }), _) => {
                    self.writes.insert(event.op, (*key, *value));
                }
                (What::Ok(Ret::Written), Some(&(key, value))) => {
                    let ts = self.stamps.get(&(key, value)).copied().unwrap_or(Ts::ZERO);
                    let holds = |node: u16| {
                        self.cells.get(&(NodeId(node), key)).is_some_and(|cell| *cell >= ts)
                    };
                    let stored = (0..nodes as u16).filter(|node| holds(*node)).count();
                    if ts == Ts::ZERO || stored <= nodes / 2 {
                        let message = format!(
                            "the write of {value} was acknowledged, but is durable on {stored} of \
                             {nodes} nodes"
                        );
                        return violated("register", "answer without a majority", message);
                    }
                }
                _ => {}
            }
        }
        self.heard = events.len();
        Ok(())
    }

    fn agree(&mut self, key: u8, ts: Ts, value: u32) -> Judged {
        self.stamps.insert((key, value), ts);
        let known = *self.values.entry((key, ts)).or_insert(value);
        if known == value {
            return Ok(());
        }
        let message = format!("key {key} has two values at {ts:?}: {known} and {value}");
        violated("register", "one timestamp, two values", message)
    }
}

/// The sequential model: a read-write register.
struct Registers;

impl Model for Registers {
    type Op = Op;
    type Ret = Ret;
    type State = u32;
    type Key = u8;

    fn key(&self, op: &Op) -> u8 {
        op.key()
    }

    fn initial(&self, _: &u8) -> u32 {
        INITIAL
    }

    fn step(&self, value: &u32, op: &Op, ret: Option<&Ret>) -> Option<u32> {
        match (op, ret) {
            (Op::Read { .. }, Some(Ret::Value(read))) => (read == value).then_some(*value),
            (Op::Read { .. }, None) => Some(*value),
            (Op::Write { value, .. }, None | Some(Ret::Written)) => Some(*value),
            _ => None,
        }
    }

    fn observes(&self, op: &Op, _: Option<&Ret>) -> bool {
        matches!(op, Op::Read { .. })
    }
}
