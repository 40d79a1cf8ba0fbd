//! Elle's names and edge cases, and the monotonicity of verdicts in the level.

use crate::txn::{Dice, Fate, Mop, Txn, lists, medium, parse, registers, show, small, sorted};
use checkers::Verdict;
use checkers::isolation::{
    Analysis, Criterion, Guarantee, Isolation, Level, Order, list_append, lookup, rw_register,
};

/// The models of `elle.consistency-model`.
const ELLE: &str = "1SR PL-1 PL-2 PL-2+ PL-2.99 PL-2L PL-3 PL-3U PL-CS PL-FCV PL-MSR PL-SI PL-SS \
    PRAM causal causal-cerone conflict-serializable consistent-view cursor-stability \
    forward-consistent-view linearizable monotonic-atomic-view monotonic-reads \
    monotonic-snapshot-read monotonic-view monotonic-writes parallel-snapshot-isolation prefix \
    read-atomic read-committed read-uncommitted read-your-writes repeatable-read sequential \
    serializable session-serializable snapshot-isolation strict-serializable strong-PL-1 \
    strong-PL-2 strong-read-committed strong-read-uncommitted strong-serializable \
    strong-session-PL-1 strong-session-PL-2 strong-session-read-committed \
    strong-session-read-uncommitted strong-session-serializable \
    strong-session-snapshot-isolation strong-snapshot-isolation update-atomic \
    update-serializable view-serializable writes-follow-reads";

fn letter(verdict: &Verdict) -> char {
    match verdict {
        Verdict::Holds => 'H',
        Verdict::Unknown(_) => 'U',
        Verdict::Violated(_) => 'V',
    }
}

/// Returns one letter for the verdict on each of the space-separated names.
fn verdicts(analysis: &Analysis<'_, char, u32>, names: &str) -> String {
    names.split(' ').map(|name| letter(&analysis.satisfies(lookup(name).unwrap()))).collect()
}

fn on_lists(text: &str, names: &str) -> String {
    verdicts(&list_append(&lists(&parse(text))), names)
}

fn on_registers(text: &str, names: &str) -> String {
    verdicts(&rw_register(&registers(&parse(text))), names)
}

#[test]
fn every_name_of_elle_is_accepted() {
    for name in ELLE.split(' ') {
        assert!(lookup(name).is_some(), "{name}");
        assert_eq!(lookup(&format!(":{}", name.to_lowercase())), lookup(name));
    }
    for criterion in Criterion::all() {
        assert_eq!(lookup(&criterion.to_string()), Some(criterion));
    }
    assert_eq!(lookup("strong-serializable"), Some(Criterion::Level(Level::STRICT_SERIALIZABLE)));
    assert_eq!(lookup("PL-4"), None);
}

#[test]
fn bracketed_models_are_decided_only_where_that_is_sound() {
    let names = "PL-CS monotonic-atomic-view PL-2+ PL-3U prefix parallel-snapshot-isolation 1SR";
    for (text, expected) in [
        ("0 0-1: wx1 \n 1 2-3: rx1 wx2 \n 0 4-5: rx1.2", "HHHHHHH"),
        // An aborted read, a lost update, read skew, a non-repeatable read, and write skew.
        ("0 0-1 fail: wx1 \n 1 2-3: rx1", "VVVVVVV"),
        ("0 0-5: rx wx1 \n 1 1-6: rx wx2", "VHVVUVV"),
        ("0 0-5: wx1 wy2 \n 1 1-6: rx ry2", "UUVVUUV"),
        ("0 0-5: wx1 \n 1 1-6: rx rx1", "UUVVVVV"),
        ("0 0-5: rx wy1 \n 1 1-6: ry wx2", "HHHUHHV"),
    ] {
        assert_eq!(on_lists(text, names), expected, "{text}");
        assert_eq!(on_registers(text, names), expected, "{text}");
    }
    let names = "linearizable sequential";
    assert_eq!(on_lists("0 0-1: wx1 \n 1 2-3: rx", names), "VH");
    assert_eq!(on_lists("0 0-1: wx1 wy2 \n 1 2-3: rx", names), "UH");
}

#[test]
fn reads_after_own_writes_count_as_in_elle() {
    let names = "read-uncommitted read-committed repeatable-read serializable";
    assert_eq!(on_lists("0 0-1: wx1 rx1 \n 1 2-3: wx2 rx1.2", names), "HHHH");
    // The first transaction reads an append that came after its own: G1c.
    assert_eq!(on_lists("0 0-5: wx1 rx1.2 \n 1 1-6: wx2", names), "HVVV");
    // The second one misses an append that came before its own: G-single.
    assert_eq!(on_lists("0 0-1: wx1 \n 1 2-3: wx2 rx \n 2 4-5: rx1.2", names), "HHVV");
    // The second one reads an intermediate write: G1b.
    assert_eq!(on_registers("0 0-5: wx1 wx2 \n 1 1-6: wx3 rx1 \n 2 7-8: rx3", names), "HVVV");
}

#[test]
fn a_duplicate_is_found_in_any_read() {
    let text = "0 0-1: wx1 \n 0 2-3: wx2 \n 0 4-5: wx3 \n 1 6-7: rx1.2.3 \n 1 8-9: rx1.1";
    assert_eq!(on_lists(text, "read-uncommitted"), "V");
}

fn implies(stronger: Criterion, weaker: Criterion) -> bool {
    use Guarantee::{Causal, MonotonicReads, MonotonicWrites, Pram, ReadYourWrites};
    let session = Level { isolation: Isolation::SnapshotIsolation, order: Order::Session };
    match (stronger, weaker) {
        (Criterion::Level(a), Criterion::Level(b)) => a.implies(b),
        (Criterion::Level(level), Criterion::Guarantee(_)) => level.implies(session),
        (Criterion::Level(level), _) => level == Level::STRICT_SERIALIZABLE,
        (Criterion::Guarantee(Causal), Criterion::Guarantee(_)) => true,
        (Criterion::Guarantee(Pram), Criterion::Guarantee(part)) => {
            [ReadYourWrites, MonotonicReads, MonotonicWrites].contains(&part)
        }
        _ => false,
    }
}

#[test]
#[ignore = "slow"]
fn verdicts_are_monotone_within_any_budget() {
    for seed in 0..300 {
        let mut dice = Dice(seed);
        let txns = if seed % 2 == 0 { small(&mut dice) } else { medium(&mut dice) };
        let (lists, registers) = (lists(&txns), registers(&txns));
        let steps = 1 << dice.below(20);
        for analysis in [list_append(&lists), rw_register(&registers)] {
            let analysis = analysis.within(steps);
            let all: Vec<_> = Criterion::all()
                .map(|criterion| (criterion, letter(&analysis.satisfies(criterion))))
                .collect();
            for &(a, of_a) in &all {
                for &(b, of_b) in all.iter().filter(|(b, _)| implies(a, *b)) {
                    assert!(
                        of_a == of_b || of_a == 'V' || of_b == 'H',
                        "seed {seed}: {a} is {of_a} but {b} is {of_b}\n{}",
                        show(&txns)
                    );
                }
            }
        }
    }
}

/// Returns a strict-serializable history of eight clients on five registers.
fn long(dice: &mut Dice, count: u32) -> Vec<Txn> {
    let (mut store, mut written) = ([None; 5], 0);
    let txn = |nth: u32| {
        let mops = (0..=dice.below(4)).map(|_| {
            let key = dice.below(5) as u8;
            let (name, value) = (char::from(b'a' + key), &mut store[usize::from(key)]);
            if dice.below(2) == 0 {
                return Mop::Read(name, value.iter().copied().collect());
            }
            written += 1;
            *value = Some(written);
            Mop::Write(name, written)
        });
        let mops = mops.collect();
        // Each takes effect at its own multiple of 10, and a client's are 80 apart.
        let (begin, end) = (10 * nth + 40 - dice.below(39), 10 * nth + 41 + dice.below(39));
        Txn { process: nth % 8, begin, end, fate: Fate::Ok, mops }
    };
    sorted((0..count).map(txn).collect())
}

#[test]
fn a_long_register_history_is_decided_without_the_closure() {
    let mut txns = long(&mut Dice(1), 4000);
    let history = registers(&txns);
    // Enough for linear searches only.
    let analysis = rw_register(&history).within(5_000_000);
    for criterion in Criterion::all() {
        assert_eq!(analysis.satisfies(criterion), Verdict::Holds, "{criterion}");
    }
    txns.extend(parse("8 50000-50001: wa90001 \n 9 50002-50003: wa90002"));
    txns.extend(parse("10 50004-50005: ra90001"));
    let history = registers(&txns);
    let analysis = rw_register(&history).within(5_000_000);
    let verdict = analysis.check(Level::STRICT_SERIALIZABLE);
    assert_eq!(verdict.anomaly().unwrap().class, "G-single-realtime", "{verdict}");
    assert_eq!(analysis.check(Level::SERIALIZABLE), Verdict::Holds);
}
