//! Measures the CPU time of the protocol checkers for each key, with random keys. Words after `--`
//! select the rows whose names contain one of them.

use checkers::cache::Cache;
use checkers::clock::Clock;
use checkers::commit::{Commit, Parties};
use checkers::conservation::{Bank, BankOp, BankRet, Ledger, Reservations, counter};
use checkers::convergence::{Convergence, Siblings};
use checkers::delivery::{Delivery, Set, SetOp, SetRet};
use checkers::idempotency::{Answer, Idempotency};
use checkers::models::{CounterOp, CounterRet};
use checkers::progress::Progress;
use checkers::{Judged, Verdict};
use cpu_time::ProcessTime;
use history::{Actor, Event, History, What};
use node::Rng;
use std::time::Duration;

/// Feeds a checker the facts of each key, and returns the CPU time of that and of its verdict.
type Row = fn(&[u64]) -> Duration;

const ROWS: [(&str, Row); 13] = [
    ("commit", commit),
    ("delivery", delivery),
    ("idempotency", idempotency),
    ("ledger", ledger),
    ("reservations", reservations),
    ("cache", cache),
    ("convergence", convergence),
    ("siblings", siblings),
    ("clock", clock),
    ("progress", progress),
    ("bank history", bank_history),
    ("counter history", counter_history),
    ("set history", set_history),
];

fn main() {
    let words: Vec<String> = std::env::args().skip(1).filter(|w| !w.starts_with("--")).collect();
    let mut rng = Rng::new(1);
    let random: Vec<u64> = (0..1_000_000).map(|_| rng.below(u64::MAX)).collect();
    println!("{:18} {:>12} {:>12}", "ns per key", "1k keys", "1M keys");
    for (name, row) in ROWS {
        if words.is_empty() || words.iter().any(|word| name.contains(word.as_str())) {
            print!("{name:18}");
            for (keys, rounds) in [(&random[..1_000], 100), (&random, 3)] {
                let best = (0..rounds).map(|_| row(keys)).min().unwrap_or_default();
                print!(" {:>12}", best.as_nanos() / keys.len() as u128);
            }
            println!();
        }
    }
}

fn timed(check: impl FnOnce() -> Verdict) -> Duration {
    let start = ProcessTime::now();
    assert_eq!(check(), Verdict::Holds);
    start.elapsed()
}

fn feed<C>(
    mut checker: C,
    keys: &[u64],
    mut facts: impl FnMut(&mut C, u64) -> Judged,
    verdict: impl FnOnce(&C) -> Verdict,
) -> Duration {
    timed(|| {
        let fed = keys.iter().try_for_each(|key| facts(&mut checker, *key));
        Verdict::from(fed).and_then(|| verdict(&checker))
    })
}

/// Ten facts for each transaction over two parties.
fn commit(keys: &[u64]) -> Duration {
    let facts = |commit: &mut Commit<_, _, _>, tx| {
        commit.asked(tx, Parties::from_iter([1, 2]), Parties::NONE);
        commit.prepared(tx, tx, 1);
        commit.prepared(tx, tx, 2);
        commit.decided(tx, tx, 0)?;
        for party in [1, 2] {
            commit.committed(tx, None, party)?;
            commit.applied(tx, party, 1)?;
            commit.contains(tx, party, 1)?;
        }
        Ok(())
    };
    feed(Commit::new(vec!["c", "p1", "p2"]), keys, facts, Commit::verdict)
}

fn delivery(keys: &[u64]) -> Duration {
    let facts = |queue: &mut Delivery<_, _>, message| {
        queue.sent(message, Some(message % 64));
        queue.acknowledged(message);
        queue.delivered(message)?;
        queue.replied(message, message)
    };
    feed(Delivery::exactly_once(), keys, facts, Delivery::verdict)
}

fn idempotency(keys: &[u64]) -> Duration {
    let facts = |checker: &mut Idempotency<_, _, _>, key| {
        checker.asked(key, 1);
        checker.asked(key, 1);
        checker.effect(key)?;
        checker.answered(key, 1, Answer::Done(key))?;
        checker.answered(key, 1, Answer::Done(key))
    };
    feed(Idempotency::new(), keys, facts, Idempotency::verdict)
}

fn ledger(keys: &[u64]) -> Duration {
    let facts = |ledger: &mut Ledger<_>, key| ledger.change(key, 1).and(ledger.ends(&key, 1));
    feed(Ledger::new([]), keys, facts, |_| Verdict::Holds)
}

fn reservations(keys: &[u64]) -> Duration {
    let facts = |held: &mut Reservations<_>, key| held.reserved(key, 1).and(held.kept(key, 1));
    feed(Reservations::new(), keys, facts, Reservations::verdict)
}

fn cache(keys: &[u64]) -> Duration {
    let facts = |cache: &mut Cache<_, _>, key| {
        cache.committed(key, 1, Duration::ZERO);
        cache.read(key % 7, key, 1, Duration::ZERO)
    };
    feed(Cache::new(), keys, facts, Cache::verdict)
}

fn convergence(keys: &[u64]) -> Duration {
    let facts = |sync: &mut Convergence<_, _, _>, key| {
        sync.written(key, 1);
        sync.acknowledged(key, 1);
        (0..3).try_for_each(|replica| sync.stored(replica, key, 1))
    };
    feed(Convergence::new(0..3), keys, facts, Convergence::verdict)
}

fn siblings(keys: &[u64]) -> Duration {
    let facts = |sync: &mut Siblings<_, _, _>, key| {
        sync.written(key, key, None)?;
        sync.acknowledged(key, key)?;
        (0..3).try_for_each(|replica| sync.stored(replica, key, [key]))
    };
    feed(Siblings::new(0..3), keys, facts, Siblings::verdict)
}

fn clock(keys: &[u64]) -> Duration {
    let facts = |clock: &mut Clock<_, _>, node| clock.received(node, (0, node), (1, node));
    feed(Clock::new(), keys, facts, Clock::verdict)
}

/// All waits are open at once.
fn progress(keys: &[u64]) -> Duration {
    let (mut waits, by) = (Progress::new(), Duration::from_secs(1));
    timed(|| {
        keys.iter().for_each(|key| waits.due("in doubt", *key, by));
        let done = keys.iter().try_for_each(|key| waits.done("in doubt", *key, by));
        Verdict::from(done).and_then(|| waits.verdict(by))
    })
}

/// Returns a history of sequential operations.
fn history<Op, Ret>(operations: impl Iterator<Item = (Op, Ret)>) -> History<Op, Ret> {
    let mut history = History::new();
    for (op, (asked, answer)) in (0..).zip(operations) {
        let line = |what| Event { at: 0, op, actor: Actor::Client(0), process: 0, call: op, what };
        history.events.extend([line(What::Invoke(asked)), line(What::Ok(answer))]);
    }
    history
}

/// A read of eight accounts for each key.
fn bank_history(keys: &[u64]) -> Duration {
    let balances: Vec<_> = (0..8u32).map(|account| (account, Some(10))).collect();
    let history = history(keys.iter().map(|_| (BankOp::Read, BankRet::Balances(balances.clone()))));
    timed(|| Bank::default().check(&history))
}

fn counter_history(keys: &[u64]) -> Duration {
    let history = history((0..keys.len() as i64).map(|op| match op % 2 {
        0 => (CounterOp::Add(1), CounterRet::Done),
        _ => (CounterOp::Read, CounterRet::Total(op / 2 + 1)),
    }));
    timed(|| counter(0, &history))
}

/// An addition for each key, and one read of them all.
fn set_history(keys: &[u64]) -> Duration {
    let read = (SetOp::Read, SetRet::Elements(keys.to_vec()));
    let history = history(keys.iter().map(|key| (SetOp::Add(*key), SetRet::Done)).chain([read]));
    timed(|| Set::default().check(&history))
}
