//! Random walks over the commit protocols. Each step is a random event, such as a timer, a crash, a
//! power loss, or the delivery, duplication or loss of a message. After every step, the walk is
//! checked for agreement, validity, stability and at-most-once application. At the end, it is
//! checked for termination and for a constant total balance.

use crate::net::{Commit, answers, call, fire, heal, key, marks, with};
use node::testing::Cluster;
use node::{Answer, NodeId, Rng};
use protocols::commit::{Action, Config, Item, Locking, Op, Outcome, Ret, TxId};
use protocols::two_phase_commit::TwoPhaseCommit;
use std::collections::{BTreeMap, BTreeSet};

const PARTICIPANTS: u16 = 3;
const CALLS: u32 = 6;

/// Every outcome observed so far in a walk. It is kept here because nodes may forget outcomes.
#[derive(Default)]
struct Seen {
    committed: BTreeSet<TxId>,
    aborted: BTreeSet<TxId>,
    applied: BTreeMap<(NodeId, u32), u32>,
}

fn judge<N: Commit>(net: &Cluster<N>, seen: &mut Seen) -> Result<(), String> {
    for machine in &net.machines {
        let (id, durable, view) = (machine.id, machine.durable(), machine.view());
        seen.committed.extend(&durable.committed);
        seen.aborted.extend(&durable.aborted);
        for (tx, outcome) in &view.decisions {
            match outcome {
                Outcome::Commit => seen.committed.insert(*tx),
                Outcome::Abort => seen.aborted.insert(*tx),
            };
        }
        for decided in &durable.decided {
            seen.committed.insert(decided.tx);
            for writer in decided.writers.iter().filter(|_| !decided.ended) {
                if !net[*writer].durable().stands_by(decided.tx) {
                    return Err(format!("AC2: {:?} without {writer}", decided.tx));
                }
            }
        }
        for (request, times) in &durable.applied {
            seen.applied.insert((id, request.call), *times);
            if *times > 1 {
                return Err(format!("{request:?} applied {times} times at {id}"));
            }
        }
        if durable.balances.iter().any(|(_, balance)| *balance < 0) {
            return Err(format!("negative balance at {id}"));
        }
    }
    if let Some(tx) = seen.committed.intersection(&seen.aborted).next() {
        return Err(format!("AC1: {tx:?} committed and aborted"));
    }
    Ok(())
}

/// Checks that every read of all accounts adds up to the initial total.
fn sums<N: Commit>(net: &Cluster<N>) -> Result<(), String> {
    for (request, answer) in answers(net) {
        if let Answer::Ok(Ret::Committed { values }) = answer {
            let sum: i64 = values.iter().map(|reading| reading.balance).sum();
            if values.len() == 2 * usize::from(PARTICIPANTS) && sum != 20 * i64::from(PARTICIPANTS)
            {
                return Err(format!("{request:?} read a sum of {sum}"));
            }
        }
    }
    Ok(())
}

fn op(rng: &mut Rng) -> Op {
    let account =
        |rng: &mut Rng| (rng.below(u64::from(PARTICIPANTS)) as u16, key(rng.below(2) as u16));
    if rng.below(3) == 0 {
        let accounts = (0..PARTICIPANTS).flat_map(|at| [(at, key(0)), (at, key(1))]);
        return Op::read_all(accounts);
    }
    let (from, to) = (account(rng), account(rng));
    let mut op = Op::transfer(from, to, 1 + rng.below(9) as i64);
    if rng.below(3) == 0 {
        let (at, key) = account(rng);
        op.items.push(Item { at, key, action: Action::Read });
    }
    op
}

fn walk<N: Commit>(
    seed: u64,
    locking: Locking,
    reached: &mut BTreeMap<&'static str, u32>,
) -> Result<u32, String> {
    let rng = &mut Rng::new(seed);
    let timing = Config {
        compact_after: [1, 2, 1000][rng.below(3) as usize],
        ask_peers: rng.below(2) == 0,
        locking,
        ..Config::default()
    };
    let coordinators = 1 + rng.below(2) as u16;
    let mut net: Cluster<N> = with(coordinators, PARTICIPANTS, &timing);
    let mut ops: Vec<Op> = Vec::new();
    let mut seen = Seen::default();
    // Pick one of four fault mixes. The rates are per mille.
    let (losses, copies, crashes, timers) = match rng.below(4) {
        0 => (0, 30, 10, 20),
        1 => (30, 30, 30, 30),
        2 => (0, 100, 0, 60),
        _ => (60, 0, 15, 60),
    };
    for _ in 0..40 + rng.below(160) {
        let id = NodeId(rng.below(net.machines.len() as u64) as u16);
        let coordinator = NodeId(rng.below(u64::from(coordinators)) as u16);
        let roll = rng.below(1000);
        if rng.below(12) == 0 && ops.len() < CALLS as usize {
            ops.push(op(rng));
            net.request(coordinator, call(ops.len() as u32 - 1), ops[ops.len() - 1].clone());
        } else if rng.below(40) == 0 && !ops.is_empty() {
            let number = rng.below(ops.len() as u64) as usize;
            net.request(coordinator, call(number as u32), ops[number].clone());
        } else if roll < crashes {
            if rng.below(2) == 0 {
                net[id].crash(rng.below(3) as usize);
            } else {
                net[id].crash_after = Some(rng.below(4) as usize);
            }
        } else if !net[id].up && rng.below(4) == 0 {
            net.start(id);
        } else if roll < crashes + timers && !net[id].timers.is_empty() {
            let place = rng.below(net[id].timers.len() as u64) as usize;
            fire(&mut net, id, place);
        } else if !net.wire.is_empty() {
            let place = rng.below(net.wire.len() as u64) as usize;
            if rng.per_mille(copies) {
                let copy = net.wire[place].clone();
                net.wire.push(copy);
            }
            if rng.per_mille(losses) {
                net.wire.remove(place);
            } else {
                net.deliver(place);
            }
        }
        judge(&net, &mut seen)?;
    }
    net.machines.iter_mut().for_each(|machine| machine.crash_after = None);
    let idle = heal(&mut net);
    judge(&net, &mut seen)?;
    sums(&net)?;
    if !idle {
        return Err("AC5: something waits after heal".to_owned());
    }
    marks(&net).iter().for_each(|label| *reached.entry(label).or_default() += 1);
    ledger(&net, coordinators, &ops, &seen)?;
    Ok(answers(&net).iter().filter(|(_, answer)| matches!(answer, Answer::Ok(_))).count() as u32)
}

/// Checks that the balances match the applied operations, and that every operation acknowledged to
/// a client was applied.
fn ledger<N: Commit>(
    net: &Cluster<N>,
    coordinators: u16,
    ops: &[Op],
    seen: &Seen,
) -> Result<(), String> {
    let answers = answers(net);
    for at in 0..PARTICIPANTS {
        let id = NodeId(coordinators + at);
        let mut balances: BTreeMap<_, i64> = (0..4).map(|number| (key(number), 10)).collect();
        for (number, op) in ops.iter().enumerate() {
            let request = call(number as u32);
            let told = |(to, answer): &(_, _)| *to == request && matches!(answer, Answer::Ok(_));
            let applied = seen.applied.contains_key(&(id, number as u32));
            if op.writers().contains(&at) && answers.iter().any(told) && !applied {
                return Err(format!("{request:?} is not applied at {id}"));
            }
            for (key, action) in op.work_at(at).into_iter().filter(|_| applied) {
                if let Action::Add(amount) = action {
                    *balances.entry(key).or_default() += amount;
                }
            }
        }
        let expected: Vec<_> = balances.into_iter().collect();
        if net[id].durable().balances != expected {
            return Err(format!("lost update at {id}"));
        }
    }
    Ok(())
}

fn holds_on_every_walk(locking: Locking, labels: &[&str]) {
    let (mut marks, mut told) = (BTreeMap::new(), 0);
    for seed in 0..8_000 {
        match walk::<TwoPhaseCommit>(seed, locking, &mut marks) {
            Ok(ok) => told += ok,
            Err(why) => panic!("walk {seed}: {why}"),
        }
    }
    assert!(told > 8_000, "only {told} operations succeeded");
    for label in [
        "coordinator restarted with a commit to finish",
        "in-doubt participant inquired",
        "in-doubt participant restarted",
        "participant compacted its log",
        "peer ended a doubt",
        "retry found its operation applied",
    ]
    .iter()
    .chain(labels)
    {
        assert!(marks.get(label).is_some_and(|times| *times > 40), "{label}: {marks:?}");
    }
}

#[test]
#[ignore = "slow"]
fn presumed_abort_holds_on_every_walk() {
    holds_on_every_walk(Locking::NoWait, &[]);
}

#[test]
#[ignore = "slow"]
fn wound_wait_holds_on_every_walk() {
    let labels = [
        "a wounded transaction began again",
        "a younger transaction waited",
        "an older transaction waited for a prepared one",
        "an older transaction wounded a younger one",
    ];
    holds_on_every_walk(Locking::WoundWait, &labels);
}

/// The walks must find the naive protocols' bugs, or they prove nothing.
#[test]
fn the_exhibits_do_not_survive() {
    use protocols::naive::{
        TwoPhaseCommitA, TwoPhaseCommitB, TwoPhaseCommitC, TwoPhaseCommitD, TwoPhaseCommitE,
    };
    fn breaks<N: Commit>() -> bool {
        let walk = |seed| walk::<N>(seed, Locking::NoWait, &mut BTreeMap::new());
        (0..200).filter(|seed| walk(*seed).is_err()).count() > 20
    }
    assert!(breaks::<TwoPhaseCommitA>());
    assert!(breaks::<TwoPhaseCommitB>());
    assert!(breaks::<TwoPhaseCommitC>());
    assert!(breaks::<TwoPhaseCommitD>());
    assert!(breaks::<TwoPhaseCommitE>());
}
