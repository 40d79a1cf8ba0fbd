//! Two-phase commit with presumed abort or presumed commit, on up to four participants that may
//! each vote No. Checks the atomic commitment properties AC1 to AC5.

use crate::built_in::{BuiltIn, common_methods};
use crate::commit::{self, Commit, Roles};
use checkers::Verdict;
use explorer::{CaseFor, Run, Scenario, Shape};
use node::{NodeId, Rng};
use proptest::prelude::*;
use protocols::commit::{Action, Config, Item, Key, Op, Presume};
use protocols::naive::{
    TwoPhaseCommitA, TwoPhaseCommitB, TwoPhaseCommitC, TwoPhaseCommitD, TwoPhaseCommitE,
};
use protocols::two_phase_commit::TwoPhaseCommit;
use world::Case;

/// The number of keys at each participant.
const KEYS: u16 = 16;

/// The initial balance of each key.
const OPENING: i64 = 10;

/// The workload: transactions through one coordinator. Any participant may vote No on any
/// transaction.
#[derive(Clone, Copy)]
pub struct FreeVotes {
    /// Draws the number of Paxos Commit acceptors.
    pub(crate) acceptors: fn(&mut Rng) -> u16,
    /// Draws the timeouts. The next field, `keeps`, returns whether a case meets the timing
    /// assumptions behind them.
    pub(crate) timing: fn(&mut Rng) -> Config,
    pub(crate) keeps: fn(&Case<Op, Config>) -> bool,
}

impl FreeVotes {
    /// The default setup: no acceptors, and no timing assumptions.
    pub(crate) const PLAIN: Self =
        Self { acceptors: |_| 0, timing: commit::timing, keeps: |_| true };

    /// Returns the scenario of a commit protocol that is expected to fail.
    pub fn counterexample<N: Commit>(name: &'static str, about: &'static str) -> BuiltIn<N, Self> {
        BuiltIn::naive(name, about, commit::shape(), Self::PLAIN)
    }
}

/// Two-phase commit with presumed abort.
pub fn two_phase_commit() -> BuiltIn<TwoPhaseCommit, FreeVotes> {
    let about = "two-phase commit, presumed abort: all participants or none, and nothing in doubt";
    BuiltIn::new("two_phase_commit", about, commit::shape(), FreeVotes::PLAIN)
}

/// Two-phase commit with presumed commit.
pub fn presumed_commit() -> BuiltIn<TwoPhaseCommit, FreeVotes> {
    let shape = Shape {
        faults: commit::FAULTS,
        marks: &[
            "commit was presumed",
            "coordinator restarted while collecting",
            "coordinator restarted with an abort to finish",
            "in-doubt participant inquired",
            "in-doubt participant restarted",
            "participant compacted its log",
            "peer ended a doubt",
            "retry found its operation applied",
        ],
        ..Shape::default()
    };
    let about = "two-phase commit, presumed commit: commits need no acks, aborts are logged";
    let timing = |rng: &mut Rng| Config { presume: Presume::Commit, ..commit::timing(rng) };
    BuiltIn::new("presumed_commit", about, shape, FreeVotes { timing, ..FreeVotes::PLAIN })
}

/// Broken: each participant decides for itself.
pub fn version_a() -> BuiltIn<TwoPhaseCommitA, FreeVotes> {
    let about = "no decision: each participant is asked twice and decides";
    FreeVotes::counterexample("naive::two_phase_commit_a", about)
}

/// Broken: executes before deciding.
pub fn version_b() -> BuiltIn<TwoPhaseCommitB, FreeVotes> {
    let about = "participants execute before the coordinator decides";
    FreeVotes::counterexample("naive::two_phase_commit_b", about)
}

/// Broken: the coordinator does not know its participants.
pub fn version_c() -> BuiltIn<TwoPhaseCommitC, FreeVotes> {
    let about = "participants call a coordinator that always says commit";
    FreeVotes::counterexample("naive::two_phase_commit_c", about)
}

/// Broken: leaves prepared participants without a decision.
pub fn version_d() -> BuiltIn<TwoPhaseCommitD, FreeVotes> {
    let about = "after a No, the prepared participants are never told";
    FreeVotes::counterexample("naive::two_phase_commit_d", about)
}

/// Broken: only the client learns the decision.
pub fn version_e() -> BuiltIn<TwoPhaseCommitE, FreeVotes> {
    let about = "the first one prepared decides, and nobody is told";
    FreeVotes::counterexample("naive::two_phase_commit_e", about)
}

/// Draws one to four items, some on a hot key so that transactions conflict.
fn op(rng: &mut Rng) -> Op {
    let count = 1 + rng.below(4);
    let item = |rng: &mut Rng| Item {
        at: rng.below(4) as u16,
        // Use the hot key rarely: a conflict aborts a transaction, and most transactions should not
        // conflict.
        key: Key(if rng.below(8) == 0 { 0 } else { rng.below(KEYS.into()) as u16 }),
        action: match rng.below(20) {
            0 => Action::Veto,
            1..=4 => Action::Read,
            5..=8 => Action::Add(-1 - rng.below(4) as i64),
            _ => Action::Add(1 + rng.below(4) as i64),
        },
    };
    Op { items: (0..count).map(|_| item(rng)).collect() }
}

/// Returns the participants that vote No on an operation.
fn vetoers(op: &Op) -> Vec<u16> {
    op.items.iter().filter(|item| item.action == Action::Veto).map(|item| item.at).collect()
}

/// Requires a write, because the wrong outcome of a read does no visible harm. If there are
/// vetoes, a vetoed transaction must write elsewhere, since that is the one that goes wrong.
fn suits_focus(ops: &[&Op]) -> bool {
    let has_vetoes = ops.iter().any(|op| !vetoers(op).is_empty());
    ops.iter().any(|op| {
        let vetoers = vetoers(op);
        let writes = op.items.iter().any(|item| {
            matches!(item.action, Action::Add(amount) if amount != 0) && !vetoers.contains(&item.at)
        });
        writes && (!has_vetoes || !vetoers.is_empty())
    })
}

impl<N: Commit> Scenario for BuiltIn<N, FreeVotes> {
    type Node = N;

    common_methods!(legend: COMMIT, suits_focus: suits_focus);
    commit::commit_methods!();

    fn op(&self) -> impl Strategy<Value = Op> {
        any::<u64>().prop_map(|key| op(&mut Rng::new(key)))
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        any::<u64>().prop_map(|key| {
            let rng = &mut Rng::new(key);
            let balances: Vec<_> = (0..KEYS).map(|key| (Key(key), OPENING)).collect();
            let nodes =
                commit::cluster(1, 2 + rng.below(3) as u16, &balances, &(self.setup.timing)(rng));
            commit::with_acceptors(nodes, (self.setup.acceptors)(rng))
        })
    }

    fn fit(&self, op: &mut Op, nodes: &[Config]) {
        let participants = Roles::of(nodes).participants.len().max(1) as u16;
        op.items.iter_mut().for_each(|item| item.at %= participants);
    }

    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        commit::losable(nodes)
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        commit::without_node(nodes, node, (1, 1))
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        Roles::of(nodes).role(node)
    }

    fn valid(&self, case: &CaseFor<Self>) -> bool {
        commit::is_addressed(case) && commit::has_majority(case) && (self.setup.keeps)(case)
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        commit::agreed(run).and_then(|| commit::settled(run)).and_then(|| commit::verdicts(run))
    }
}
