//! Raft: replicated registers, locks and decisions, with permanent failures of a minority.
//!
//! Checks:
//!
//! - **Server state, at every step** (`Audit`): election safety, log matching, leader completeness,
//!   state machine safety, and that no committed entry is lost.
//! - **The history, at the end**: commands are linearizable under the state machine's model
//!   ([`workload`]).
//! - **Progress**: if every configuration in use has a live majority, then at the end there is a
//!   leader, its members have caught up, and no request is waiting.

mod audit;
pub mod workload;

use crate::built_in::{BuiltIn, NO_WALL_CLOCKS, common_methods};
use audit::Audit;
use checkers::{Verdict, linearizable};
use explorer::{CaseFor, Run, Scenario, Shape};
use history::History;
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::Raft;
use protocols::naive::SingleServer;
use protocols::replicated::{
    Config, DecisionLog, Durable, Fact, Locks, Machine, Members, Op, Payload, Registers, Ret, View,
};
use std::marker::PhantomData;
use std::time::Duration;
use workload::Workload;
use world::ClusterView;

/// The workload: commands and membership changes on a replicated state machine.
pub struct Rafts<M> {
    /// Whether to draw membership changes.
    changes: bool,
    machine: PhantomData<fn() -> M>,
}

impl<M> Rafts<M> {
    const WITH_CHANGES: Self = Self { changes: true, machine: PhantomData };
}

impl<M> Clone for Rafts<M> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

/// The coverage marks that a Raft search must reach.
const MARKS: &[&str] = &[
    "leader changed",
    "vote refused to an older log",
    "follower's log truncated",
    "snapshot installed",
    "membership changed",
    "membership change put off",
    "removed leader stepped down",
    "read served after a leader change",
    "deposed leader left a read unserved",
    "retry met its session",
    "older request met a session",
];

/// Raft over registers.
pub fn raft_register() -> BuiltIn<Raft<Registers>, Rafts<Registers>> {
    let about = "registers replicated by Raft: linearizable, also with a minority lost";
    BuiltIn::new("raft_register", about, shape(), Rafts::WITH_CHANGES)
}

/// Raft over locks.
pub fn raft_lock() -> BuiltIn<Raft<Locks>, Rafts<Locks>> {
    let about = "a lock server replicated by Raft: one holder at a time, growing fences";
    BuiltIn::new("raft_lock", about, shape(), Rafts::WITH_CHANGES)
}

/// Raft over a log of decisions.
pub fn raft_decisions() -> BuiltIn<Raft<DecisionLog>, Rafts<DecisionLog>> {
    let about = "a log of decisions replicated by Raft: the first decision stands";
    BuiltIn::new("raft_decisions", about, shape(), Rafts::WITH_CHANGES)
}

/// Broken: a single server with no durable state.
pub fn single_server() -> BuiltIn<SingleServer<Registers>, Rafts<Registers>> {
    let about = "one in-memory server: a restart forgets acknowledged writes";
    let setup = Rafts { changes: false, machine: PhantomData };
    BuiltIn::naive("naive::single_server", about, shape(), setup)
}

/// Returns the scenario's settings, which allow up to two servers to fail permanently, if a
/// majority remains.
fn shape() -> Shape {
    Shape {
        clients: 5,
        faults: NO_WALL_CLOCKS,
        may_lose: 2,
        // Faults last long enough for several successive leaders to be elected.
        trouble: Duration::from_secs(4),
        deadline: Duration::from_secs(8),
        marks: MARKS,
        ..Shape::default()
    }
}

impl<N, M> Scenario for BuiltIn<N, Rafts<M>>
where
    M: Machine + Workload,
    N: Node<Config = Config, Op = Op<M::Command>, Ret = Ret<M::Answer>>
        + Observe<Durable = Durable<M::Command>, View = View>,
{
    type Node = N;

    common_methods!(legend: RAFT);

    fn op(&self) -> impl Strategy<Value = Op<M::Command>> {
        let command = M::command().prop_map(Op::Command);
        let server = (0..5u16).prop_map(NodeId);
        let change = prop_oneof![server.clone().prop_map(Op::Add), server.prop_map(Op::Remove)];
        prop_oneof![9 => command, u32::from(self.setup.changes) => change]
    }

    /// Draws a cluster. The lowest-numbered servers are the initial members, and the others can be
    /// added later.
    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let sizes = if self.setup.changes {
            &[(3u16, 3u16), (3, 3), (3, 4), (2, 3), (4, 5), (5, 5)][..]
        } else {
            &[(1, 3)]
        };
        let compact_after = prop_oneof![Just(0u32), 2..=12u32];
        let sizes = proptest::sample::select(sizes);
        (sizes, 50..=200u64, 1..=8u32, compact_after).prop_map(
            |((members, servers), election, batch, compact_after)| {
                let config = Config {
                    members: (0..members).map(NodeId).collect(),
                    election: Duration::from_millis(election),
                    heartbeat: Duration::from_millis(election / 3),
                    batch,
                    compact_after,
                };
                vec![config; usize::from(servers)]
            },
        )
    }

    fn fit(&self, op: &mut Op<M::Command>, nodes: &[Config]) {
        if let Op::Add(server) | Op::Remove(server) = op {
            server.0 %= nodes.len().max(1) as u16;
        }
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let Some(first) = case.nodes.first() else { return false };
        let members: Members = first.members.iter().copied().collect();
        let lost: Members = case.lost().collect();
        let live = (0..case.nodes.len() as u16).map(NodeId).filter(|node| !lost.contains(*node));
        let server = |node: &NodeId| node.index() < case.nodes.len();
        case.nodes.iter().all(|config| config == first)
            && first.members.iter().all(server)
            && first.election > Duration::ZERO
            && first.heartbeat > Duration::ZERO
            && members.majority(live.collect())
            && case.calls.iter().all(|call| match &call.op {
                Op::Add(node) | Op::Remove(node) => self.setup.changes && server(node),
                Op::Command(_) => true,
            })
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let first = nodes.first().filter(|_| nodes.len() > 1)?;
        let left = first.members.iter().filter(|member| **member != node).count() as u16;
        let members = (0..left).map(NodeId).collect();
        let config = Config { members, ..first.clone() };
        (left > 0).then(|| vec![config; nodes.len() - 1])
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut audit = Audit::default();
        move |scene: &dyn ClusterView<N>| Verdict::from(audit.step(scene))
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        if can_progress(run) { check_progress(run) } else { Verdict::Holds }
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        linearizable(&M::model(), &commands(run.history()))
    }
}

/// Returns the history of the state machine's commands, without membership changes.
fn commands<C: Clone, A: Clone>(history: &History<Op<C>, Ret<A>>) -> History<C, A> {
    let asked = |op: &Op<C>| match op {
        Op::Command(command) => Some(command.clone()),
        Op::Add(_) | Op::Remove(_) => None,
    };
    let answered = |_: &Op<C>, ret: &Ret<A>| match ret {
        Ret::Answer(answer) => Some(answer.clone()),
        Ret::Changed => None,
    };
    history.project(asked, answered)
}

/// Returns whether the latest configuration in each server's log has a live majority. The logs of
/// permanently failed servers are included.
fn can_progress<N, C>(run: &Run<N>) -> bool
where
    N: Node<Config = Config> + Observe<Durable = Durable<C>, View = View>,
{
    let live: Members = run.ids().filter(|id| !run.is_retired(*id)).collect();
    run.ids().all(|id| {
        let first = run.config(id).map(|config| config.members.iter().copied().collect());
        let mut known = vec![(0, first.unwrap_or_default())];
        let mut last = 0;
        for fact in N::durable(run.durable(id)) {
            match fact {
                Fact::Snapshot { last: at, members } => {
                    last = at.index;
                    known = vec![(at.index, members)];
                }
                Fact::Entry { payload, .. } => {
                    last += 1;
                    if let Payload::Configuration { members, .. } = payload {
                        known.push((last, members));
                    }
                }
                Fact::Truncated { from } => {
                    last = from - 1;
                    known.retain(|(at, _)| *at < from);
                }
                Fact::Term { .. } => {}
            }
        }
        known.last().is_some_and(|(_, members)| members.majority(live))
    })
}

/// Checks that there is a leader, all live members have caught up, and no request is waiting.
fn check_progress<N: Observe<View = View>>(run: &Run<N>) -> Verdict {
    let stuck = |class, message| Verdict::violated("progress", class, message);
    let views = || crate::views(run.scene);
    let leader = views().filter(|(_, view)| view.leads).max_by_key(|(_, view)| view.term);
    let Some((leader, view)) = leader else {
        return stuck("no leader", "there is no leader at the end".to_owned());
    };
    for (id, member) in views().filter(|(id, _)| view.members.contains(*id)) {
        if (member.commit, member.last) != (view.commit, view.commit.index) {
            let message = format!("{id} is at {member:?} and its leader {leader} at {view:?}");
            return stuck("not caught up", message);
        }
    }
    match views().find(|(_, view)| view.open > 0) {
        Some((id, view)) => {
            stuck("request never ends", format!("{} requests are still pending at {id}", view.open))
        }
        None => Verdict::Holds,
    }
}
