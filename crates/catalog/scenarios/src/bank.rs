//! A bank over two-phase commit: transfers between accounts at different participants, and
//! `read_all`, which must always see the same sum.

use crate::built_in::{BuiltIn, common_methods};
use crate::commit::{self, Commit, Roles, shape};
use crate::paxos_commit;
use checkers::Verdict;
use checkers::conservation::Ledger;
use explorer::{CaseFor, Run, Scenario, Shape};
use history::Outcome;
use node::{NodeId, Rng};
use proptest::prelude::*;
use protocols::commit::{Action, Config, Item, Key, Locking, Op, Ret, Role};
use protocols::naive::TwoPhaseLocking;
use protocols::paxos_commit::PaxosCommit;
use protocols::two_phase_commit::TwoPhaseCommit;

/// The number of accounts at each participant.
const ACCOUNTS: u16 = 2;

/// The initial balance of each account.
const OPENING: i64 = 10;

/// The bank workload: transfers and sums through one or two coordinators.
#[derive(Clone, Copy)]
pub struct Bank {
    locking: Locking,
    /// Draws the number of Paxos Commit acceptors.
    acceptors: fn(&mut Rng) -> u16,
}

/// The default setup: no acceptors, and no waiting for locks.
const PLAIN: Bank = Bank { locking: Locking::NoWait, acceptors: |_| 0 };

/// The bank over two-phase commit with presumed abort.
pub fn bank() -> BuiltIn<TwoPhaseCommit, Bank> {
    let about = "transfers over two-phase commit: every read sees the same total";
    BuiltIn::new("bank", about, shape(), PLAIN)
}

/// The bank with strict two-phase locking and wound-wait.
pub fn wound_wait() -> BuiltIn<TwoPhaseCommit, Bank> {
    let about = "the bank under strict two-phase locking: the older wounds, the younger waits";
    let shape = Shape { marks: WAITING, ..shape() };
    BuiltIn::new("bank_wound_wait", about, shape, Bank { locking: Locking::WoundWait, ..PLAIN })
}

/// Broken: waits for locks with no deadlock handling.
pub fn in_any_order() -> BuiltIn<TwoPhaseLocking, Bank> {
    let about = "locks are taken in any order, with no deadlock handling";
    BuiltIn::naive("naive::two_phase_locking", about, shape(), PLAIN)
}

/// The bank over Paxos Commit, with permanent node failures.
pub fn agreed() -> BuiltIn<PaxosCommit, Bank> {
    let about = "transfers over Paxos Commit: money is conserved despite permanent node failures";
    let setup = Bank { acceptors: paxos_commit::acceptors, ..PLAIN };
    BuiltIn::new("bank_paxos_commit", about, paxos_commit::shape(), setup)
}

/// The coverage marks that a wound-wait search must reach.
const WAITING: &[&str] = &[
    "a wounded transaction began again",
    "a younger transaction waited",
    "an older transaction waited for a prepared one",
    "an older transaction wounded a younger one",
    "coordinator restarted with a commit to finish",
    "in-doubt participant inquired",
    "in-doubt participant restarted",
    "participant compacted its log",
    "peer ended a doubt",
    "retry found its operation applied",
];

/// Draws an operation. A `read_all` is drawn as a single `Read`, which [`Scenario::fit`] later
/// expands to every account.
fn op(rng: &mut Rng) -> Op {
    let amount = 1 + rng.below(9) as i64;
    let account = |rng: &mut Rng| (rng.below(4) as u16, Key(rng.below(ACCOUNTS.into()) as u16));
    match rng.below(100) {
        0..15 => Op::transfer((0, Key(0)), (1, Key(0)), amount),
        15..30 => Op::transfer((1, Key(0)), (0, Key(0)), amount),
        30..50 => Op::read_all([(0, Key(0))]),
        _ => Op::transfer(account(rng), account(rng), amount),
    }
}

fn accounts(nodes: &[Config]) -> impl Iterator<Item = (u16, Key, i64)> {
    let participants = Roles::of(nodes).participants;
    (0..).zip(participants).flat_map(|(at, node)| {
        let balances = match &nodes[node.index()].role {
            Role::Participant { balances } => balances.as_slice(),
            Role::Coordinator { .. } | Role::Acceptor => &[],
        };
        balances.iter().map(move |(key, balance)| (at, *key, *balance))
    })
}

fn is_read_all(op: &Op) -> bool {
    !op.items.is_empty() && op.items.iter().all(|item| item.action == Action::Read)
}

impl<N: Commit> Scenario for BuiltIn<N, Bank> {
    type Node = N;

    common_methods!(legend: COMMIT);
    commit::commit_methods!();

    fn op(&self) -> impl Strategy<Value = Op> {
        any::<u64>().prop_map(|key| op(&mut Rng::new(key)))
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        any::<u64>().prop_map(|key| {
            let rng = &mut Rng::new(key);
            let balances: Vec<_> = (0..ACCOUNTS).map(|key| (Key(key), OPENING)).collect();
            let coordinators = 1 + u16::from(rng.below(3) == 0);
            let participants = 2 + rng.below(3) as u16;
            let timing = Config { locking: self.setup.locking, ..commit::timing(rng) };
            let nodes = commit::cluster(coordinators, participants, &balances, &timing);
            commit::with_acceptors(nodes, (self.setup.acceptors)(rng))
        })
    }

    /// Adapts an operation to the cluster. A transfer becomes a debit at one participant and an
    /// equal credit at another, and a `read_all` is expanded to every account.
    fn fit(&self, op: &mut Op, nodes: &[Config]) {
        if is_read_all(op) {
            *op = Op::read_all(accounts(nodes).map(|(at, key, _)| (at, key)));
            return;
        }
        let participants = Roles::of(nodes).participants.len().max(1) as u16;
        op.items.iter_mut().for_each(|item| item.at %= participants);
        if let [from, to] = &mut op.items[..]
            && let (Action::Add(amount), Action::Add(_)) = (from.action, to.action)
        {
            to.action = Action::Add(-amount);
            if to.at == from.at {
                to.at = (from.at + 1) % participants;
            }
        }
    }

    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        commit::losable(nodes)
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        commit::without_node(nodes, node, (1, 2))
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        Roles::of(nodes).role(node)
    }

    /// Requires every operation to conserve money.
    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let amount = |item: &Item| match item.action {
            Action::Add(amount) => amount,
            Action::Read | Action::Veto => 0,
        };
        commit::is_addressed(case)
            && commit::has_majority(case)
            && case.calls.iter().all(|call| call.op.items.iter().map(amount).sum::<i64>() == 0)
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        sums(run)
            .and_then(|| commit::agreed(run))
            .and_then(|| commit::settled(run))
            .and_then(|| commit::verdicts(run))
    }
}

/// Checks that every committed `read_all` saw the full total.
fn sums<N: Commit>(run: &Run<N>) -> Verdict {
    let opening = || accounts(&run.case.nodes).map(|(at, key, sum)| ((at, key), sum));
    let mut ledger = None;
    let all = accounts(&run.case.nodes).count();
    for operation in run.history().operations() {
        let Outcome::Ok(Ret::Committed { values }) = operation.outcome else { continue };
        if !is_read_all(operation.op) || operation.op.items.len() != all {
            continue;
        }
        let balances = values.iter().map(|reading| ((reading.at, reading.key), reading.balance));
        let ledger = ledger.get_or_insert_with(|| Ledger::new(opening()));
        if let Err(anomaly) = ledger.snapshot(format_args!("call {}", operation.call), balances) {
            return Verdict::Violated(*anomaly);
        }
    }
    Verdict::Holds
}
