//! Tests the weak guarantees with a violation of each, and against brute force.

use crate::promises;
use crate::txn::{Dice, Txn, lists, medium, parse, registers, show, small};
use checkers::Verdict;
use checkers::isolation::{Guarantee, Level, list_append, rw_register};

/// Returns the guarantees that a register history violates.
fn broken(text: &str) -> String {
    let history = registers(&parse(text));
    let analysis = rw_register(&history);
    let broken = |guarantee: &Guarantee| analysis.guarantees(*guarantee).is_violated();
    let names: Vec<_> =
        Guarantee::ALL.iter().filter(|g| broken(g)).map(Guarantee::to_string).collect();
    names.join(" ")
}

#[test]
fn each_is_broken_alone_or_with_those_that_imply_it() {
    for (text, expected) in [
        ("0 0-1: wx1 \n 1 2-3: rx1 wx2 \n 0 4-5: rx2", ""),
        // A client misses its own write.
        ("0 0-1: wx1 \n 0 2-3: rx", "read-your-writes pram read-atomic causal"),
        // A client reads an older value after a newer one.
        ("0 0-1: wx1 \n 1 2-3: rx1 \n 1 4-5: rx", "monotonic-reads pram causal"),
        // The second write is visible, but the first is not.
        ("0 0-1: wx1 \n 0 2-3: wy2 \n 1 4-5: ry2 \n 1 6-7: rx", "monotonic-writes pram causal"),
        // An effect is visible without its cause.
        (
            "0 0-1: wx1 \n 1 2-3: rx1 \n 1 4-5: wy2 \n 2 6-7: ry2 \n 2 8-9: rx",
            "writes-follow-reads causal",
        ),
        // Only part of a transaction is visible.
        ("0 0-1: wx1 wy2 \n 1 2-3: rx1 ry", "read-atomic causal"),
        // Two concurrent writes may be seen in either order.
        (
            "0 0-1: wx1 \n 1 0-1: wx2 \n 2 2-3: rx1 \n 2 4-5: rx2 \n 3 2-3: rx2 \n 3 4-5: rx1",
            "causal",
        ),
        ("0 0-1 fail: wx1 \n 1 2-3: rx1 \n 2 0-1: wy1 \n 3 2-3: ry1", "read-atomic causal"),
    ] {
        assert_eq!(broken(text), expected, "{text}");
    }
}

#[test]
fn a_cycle_is_told() {
    let history = registers(&parse("0 0-1: wx1 \n 0 2-3: wy2 \n 1 4-5: ry2 \n 1 6-7: rx"));
    let verdict = rw_register(&history).guarantees(Guarantee::Causal);
    let anomaly = verdict.anomaly().expect("a violation");
    assert_eq!(anomaly.signature(), "isolation / causal");
    let expected = "\
not causal.
No order satisfies all of these:
  client 0 (call 0) is before the beginning, because client 1 (call 3) had to observe the \
                    former's write of 'x', but read the latter's
  the beginning is before client 0 (call 0), as everything is";
    assert_eq!(anomaly.message, expected);
}

fn agrees(txns: &[Txn]) -> [u32; 2] {
    let history = registers(txns);
    let analysis = rw_register(&history);
    let mut tally = [0; 2];
    for guarantee in Guarantee::ALL {
        let verdict = analysis.guarantees(guarantee);
        let keeps = promises::keeps(txns, guarantee);
        assert_eq!(!verdict.is_violated(), keeps, "{guarantee}: {verdict}\n{}", show(txns));
        tally[usize::from(keeps)] += 1;
    }
    tally
}

#[test]
#[ignore = "slow"]
fn every_order_agrees() {
    let mut tally = [0; 2];
    for seed in 0..6_000 {
        let [broken, kept] = agrees(&small(&mut Dice(seed)));
        tally = [tally[0] + broken, tally[1] + kept];
    }
    assert!(tally.iter().all(|count| *count > 4_000), "{tally:?}");
}

/// A stronger level implies every guarantee, and lists expose every violation that registers do.
#[test]
#[ignore = "slow"]
fn stronger_levels_keep_them_all() {
    for seed in 0..600 {
        let txns = medium(&mut Dice(seed));
        let (registers, lists) = (registers(&txns), lists(&txns));
        let (of_registers, of_lists) = (rw_register(&registers), list_append(&lists));
        let strong = Level { order: checkers::isolation::Order::Session, ..Level::SERIALIZABLE };
        let kept = |verdict: &Verdict| !verdict.is_violated();
        for guarantee in Guarantee::ALL {
            let one = of_registers.guarantees(guarantee);
            assert!(kept(&one) || !of_registers.check(strong).holds(), "{one}\n{}", show(&txns));
            let other = of_lists.guarantees(guarantee);
            assert!(kept(&other) || !of_lists.check(strong).holds(), "{other}\n{}", show(&txns));
            assert!(kept(&one) || !kept(&other), "{one}\n{}", show(&txns));
        }
    }
}
