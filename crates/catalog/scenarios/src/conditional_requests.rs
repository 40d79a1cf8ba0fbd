//! Medical records over HTTP: several agents read a record, append to it and put it back, and no
//! update may be lost.
//!
//! Checks:
//!
//! - **At every step**: each write appends exactly one entry. No operation takes effect twice, and
//!   no failed one takes effect.
//! - **At the end**: each record's history, with a final read of the origin, is linearizable.
//!   Acknowledged updates are durable, and every operation has finished.

use crate::built_in::{BuiltIn, common_methods, usual_shape};
use crate::updates::{Call, Updates};
use crate::{is_well_formed, violated};
use checkers::{Judged, Model, Verdict, linearizable};
use explorer::{CaseFor, Run, Scenario, Shape};
use history::{Actor, Event, History, Outcome, What};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::ConditionalRequests;
use protocols::conditional_requests::{Config, Durable, Entry, Op, Patient, Ret, Role, View};
use protocols::naive::{EtagOnReads, EtagRetried};
use std::collections::BTreeMap;
use std::time::Duration;
use world::ClusterView;

const ORIGIN: NodeId = NodeId(0);

/// The workload: reads and appends through agents, at one origin server.
#[derive(Clone, Copy)]
pub struct Records;

/// Conditional requests with `If-Match` and `If-None-Match`.
pub fn conditional_requests() -> BuiltIn<ConditionalRequests, Records> {
    let about = "HTTP's conditional requests: If-None-Match to read, If-Match or 412 to write";
    let marks = &[
        "a copy was still good",
        "a read found its operation done",
        "a write met another version",
        "a write that was there already was acknowledged again",
        "a write was not answered",
        "a write without a condition was refused",
        "given up after conflicts",
    ];
    BuiltIn::new("conditional_requests", about, Shape { marks, ..usual_shape() }, Records)
}

/// Broken: writes have no condition.
pub fn on_reads() -> BuiltIn<EtagOnReads, Records> {
    let about = "only reads are conditional: the second of two writers overwrites the first";
    BuiltIn::naive("naive::etag_on_reads", about, usual_shape(), Records)
}

/// Broken: a rejected write is retried.
pub fn retried() -> BuiltIn<EtagRetried, Records> {
    let about = "412 is taken to mean not applied: a retried write is applied twice";
    BuiltIn::naive("naive::etag_retried", about, usual_shape(), Records)
}

impl<N> Scenario for BuiltIn<N, Records>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: RECORDS);

    /// Draws operations, mostly on one record. A few are unconditional writes.
    fn op(&self) -> impl Strategy<Value = Op> {
        let patient = prop_oneof![5 => Just(Patient(0)), 1 => Just(Patient(1))];
        let look = patient.clone().prop_map(|patient| Op::Look { patient });
        let dosed = (patient, 1..1_000u32);
        let add = dosed.clone().prop_map(|(patient, dose)| Op::Add { patient, dose });
        let overwrite = dosed.prop_map(|(patient, dose)| Op::Overwrite { patient, dose });
        prop_oneof![4 => look, 8 => add, 1 => overwrite]
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let agents = prop_oneof![1 => Just(2usize), 1 => Just(3)];
        let think = prop_oneof![1 => Just(0u64), 2 => 1..=50u64];
        (agents, think, 20..=200u64, 1..=20u64, 2..=8u32).prop_map(
            |(agents, think, patience, backoff, attempts)| {
                let config = Config {
                    role: Role::Origin,
                    origin: ORIGIN,
                    think: Duration::from_millis(think),
                    patience: Duration::from_millis(patience),
                    backoff: Duration::from_millis(backoff),
                    attempts,
                };
                let mut nodes = vec![Config { role: Role::Agent, ..config.clone() }; agents + 1];
                nodes[ORIGIN.index()] = config;
                nodes
            },
        )
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        (1..nodes.len() as u16).map(NodeId).collect()
    }

    /// Agents have no durable state, so they may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        self.entries(nodes, 0)
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let fewer = nodes.len().checked_sub(1).filter(|fewer| *fewer >= 2 && node > ORIGIN)?;
        Some(nodes[..fewer].to_vec())
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        match nodes.get(node.index()).map(|config| config.role) {
            Some(Role::Origin) => "origin".to_owned(),
            Some(Role::Agent) => format!("agent {}", node.0),
            None => node.to_string(),
        }
    }

    /// Allows an agent to fail permanently only if another remains.
    fn valid(&self, case: &CaseFor<Self>) -> bool {
        is_well_formed(case, &self.entries(&case.nodes, 0), |node, first| {
            let role = if node == ORIGIN { Role::Origin } else { Role::Agent };
            Config { role, origin: ORIGIN, ..first }
        }) && (case.nodes.len() > 2 || case.lost().next().is_none())
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut seen = Observed::default();
        move |scene: &dyn ClusterView<N>| {
            let judged =
                seen.check_events(&scene.history().events).and_then(|()| match scene.changed() {
                    Some(ORIGIN) => seen.check_log(&N::durable(scene.durable(ORIGIN))),
                    _ => Ok(()),
                });
            Verdict::from(judged)
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        crate::none_running(run.scene, |view| view.running.first().copied())
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        let durable = N::durable(run.durable(ORIGIN));
        let history = with_final_reads(run.history(), &durable, run.now());
        linearizable(&Chains, &history).and_then(|| {
            let mut seen = Observed::default();
            let judged = seen.check_events(&run.history().events);
            let judged = judged.and_then(|()| seen.check_log(&durable));
            Verdict::from(judged.and_then(|()| seen.updates.checker.end()))
        })
    }
}

/// Returns the history with two changes: each append whose outcome is unknown is resolved from the
/// origin's log, and a final read of every record is added.
fn with_final_reads(history: &History<Op, Ret>, durable: &Durable, at: u64) -> History<Op, Ret> {
    let mut records = BTreeMap::new();
    for written in &durable.written {
        records.insert(written.patient, &written.entries);
    }
    let numbered = records.values().flat_map(|entries| (1..).zip(*entries));
    let places: BTreeMap<u32, u32> = numbered.map(|(nth, entry)| (entry.by.call, nth)).collect();

    let mut events = history.events.clone();
    events.retain(|event| event.what != What::Info);
    let operations = history.operations();
    let unknown = operations.iter().filter(|operation| operation.outcome == Outcome::Info);
    for operation in unknown.filter(|operation| matches!(operation.op, Op::Add { .. })) {
        let what = match places.get(&operation.call) {
            Some(&nth) => What::Ok(Ret::Added { nth }),
            None => What::Fail("not there".into()),
        };
        events.push(Event { at, what, ..history.events[operation.invoked].clone() });
    }
    for (op, (patient, entries)) in (operations.len() as u32..).zip(records) {
        let look =
            |what| Event { at, op, actor: Actor::Role(ORIGIN.0), process: 0, call: op, what };
        let doses = entries.iter().map(|entry| entry.dose).collect();
        events.push(look(What::Invoke(Op::Look { patient })));
        events.push(look(What::Ok(Ret::Entries(doses))));
    }
    History { events }
}

/// The state of the check that runs at every step: the requests, responses and writes checked so
/// far.
#[derive(Default)]
struct Observed {
    updates: Updates<Op, Ret>,
    records: BTreeMap<Patient, Vec<Entry>>,
    looked: usize,
}

impl Observed {
    fn check_events(&mut self, events: &[Event<Op, Ret>]) -> Judged {
        self.updates.read(events, |op| matches!(op, Op::Look { .. }))
    }

    fn check_log(&mut self, durable: &Durable) -> Judged {
        for written in &durable.written[self.looked..] {
            let before = self.records.entry(written.patient).or_default();
            match written.entries.strip_prefix(&before[..]) {
                Some([]) => {} // the same again, which changes nothing
                Some([entry]) => self.updates.checker.effect(Call(entry.by.call))?,
                _ => {
                    let (patient, after) = (written.patient, &written.entries);
                    let message = format!(
                        "the record of {patient:?} changed from {before:?} to {after:?}, which is \
                         not a single append"
                    );
                    return violated("records", "lost update", message);
                }
            }
            before.clone_from(&written.entries);
        }
        self.looked = durable.written.len();
        Ok(())
    }
}

/// The sequential model: each record is an append-only list.
struct Chains;

impl Model for Chains {
    type Op = Op;
    type Ret = Ret;
    type State = Vec<u32>;
    type Key = Patient;

    fn key(&self, op: &Op) -> Patient {
        op.patient()
    }

    fn initial(&self, _: &Patient) -> Vec<u32> {
        Vec::new()
    }

    fn step(&self, chain: &Vec<u32>, op: &Op, ret: Option<&Ret>) -> Option<Vec<u32>> {
        let (after, answer) = match op {
            Op::Look { .. } => (chain.clone(), Ret::Entries(chain.clone())),
            Op::Add { dose, .. } => {
                let nth = chain.len() as u32 + 1;
                ([&chain[..], &[*dose]].concat(), Ret::Added { nth })
            }
            Op::Overwrite { .. } => return ret.is_none().then(|| chain.clone()),
        };
        ret.is_none_or(|ret| *ret == answer).then_some(after)
    }

    fn observes(&self, op: &Op, _: Option<&Ret>) -> bool {
        matches!(op, Op::Look { .. })
    }

    fn alike(&self, a: &Op, b: &Op) -> bool {
        a == b
    }
}
