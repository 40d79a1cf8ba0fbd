//! Long histories are searched in other ways than short ones, and must get the same verdicts.

use crate::truth::{self, Object, Shape};
use crate::{objects, txn};
use checkers::isolation::{Level, ListOp, RwOp, Transactional};
use checkers::models::{Access, KeyValueOp, KeyValueRet, Register, RegisterOp, RegisterRet};
use checkers::{Decision, Method, Model, Options, check, linearizable, validate};
use history::{Actor, Event, History, What};

const SHAPE: Shape = Shape { operations: 7, clients: 3, unknown: 15, wrong: 1 };

/// Appends 300 operations, one after the other.
fn padded<Op: Clone, Ret: Clone>(
    history: &History<Op, Ret>,
    operation: impl Fn(u32) -> (Op, Ret),
) -> History<Op, Ret> {
    let mut events = history.events.clone();
    for op in (history.operations().len() as u32..).take(300) {
        let (asked, answer) = operation(op + 1000);
        let actor = Actor::Role(0);
        let event = |what| Event { at: 0, op, actor, process: op, call: op, what };
        events.extend([What::Invoke(asked), What::Ok(answer)].map(event));
    }
    History { events }
}

fn assert_same_levels<M: Transactional + Clone>(
    short: &History<Vec<M>, Vec<M>>,
    write: fn(u32) -> M,
) {
    let long = padded(short, |value| (vec![write(value)], vec![write(value)]));
    let (short, long) = (M::analyse(short), M::analyse(&long));
    assert_eq!(long.quick_standing().violated, short.standing().violated);
    for level in Level::all() {
        assert_eq!(long.check(level).is_violated(), short.check(level).is_violated(), "{level}");
    }
}

#[test]
#[ignore = "slow"]
fn unrelated_transactions_change_no_level() {
    let mut dice = txn::Dice(1);
    for _ in 0..100 {
        let txns = txn::medium(&mut dice);
        assert_same_levels(&txn::lists(&txns), |value| ListOp::Append('#', value));
        assert_same_levels(&txn::registers(&txns), |value| RwOp::Write('#', value));
    }
}

/// Checks that the procedure finds conflicts in padded histories, and only true ones. `write` makes
/// an update of a new value to the object of the given operation.
fn assert_true_conflicts<M>(object: &Object<M>, write: impl Fn(&M::Op, u32) -> (M::Op, M::Ret))
where
    M: Model<Op: Clone, Ret: Clone>,
{
    let (mut dice, mut conflicts) = (truth::Dice(1), 0);
    for _ in 0..1_000 {
        let short = truth::history(object, SHAPE, &mut dice);
        let Some(first) = short.operations().first().map(|operation| operation.op) else {
            continue;
        };
        let (long, key) = (padded(&short, |value| write(first, value)), object.model.key(first));
        let mut operations = long.operations();
        operations.retain(|operation| {
            object.model.key(operation.op) == key
                && !matches!(operation.outcome, history::Outcome::Fail)
        });
        let decision = object.model.decide(&key, operations.iter().map(truth::copy));
        if let Some(Decision::Conflict(conflict)) = decision {
            conflicts += 1;
            let verdict = linearizable(&object.model, &short);
            assert!(verdict.is_violated(), "{conflict:?}\n{}", truth::show(&short));
        }
    }
    assert!(conflicts > 50, "{conflicts}");
}

#[test]
#[ignore = "slow"]
fn conflicts_in_long_histories_are_violations() {
    assert_true_conflicts(&objects::multi_register(), |_, value| {
        (vec![Access::Write(99, value.into())], vec![None])
    });
    for object in [objects::texts(), objects::repeated_texts()] {
        assert_true_conflicts(&object, |op, value| {
            let (KeyValueOp::Get(key) | KeyValueOp::Put(key, _) | KeyValueOp::Append(key, _)) = op;
            (KeyValueOp::Put(key.clone(), format!("#{value}#")), KeyValueRet::Done)
        });
    }
}

/// Returns a history of a register that starts with eight timed-out writes of 1 and a timed-out
/// change from 1 to 3. Much later, each of the `stale` values is read after a write of 2.
fn late_effects(stale: &[u64]) -> History<RegisterOp, RegisterRet> {
    use {RegisterOp::*, RegisterRet::*};
    let (mut events, mut next) = (Vec::new(), 0);
    let mut concurrently = |calls: &[(RegisterOp, Option<RegisterRet>)]| {
        let actor = Actor::Role(0);
        let event = |(op, what)| Event { at: 0, op, actor, process: op, call: op, what };
        let begins = calls.iter().map(|(op, _)| What::Invoke(op.clone()));
        let ends = calls.iter().map(|(_, ret)| ret.clone().map_or(What::Info, What::Ok));
        events.extend((next..).zip(begins).chain((next..).zip(ends)).map(event));
        next += calls.len() as u32;
    };
    concurrently(&vec![(Write(1), None); 8]);
    concurrently(&[(CompareAndSet(1, 3), None)]);
    for &value in stale {
        // A timed-out write would explain each of these reads too.
        for _ in 0..200 {
            concurrently(&[(Write(1), Some(Done)), (Write(2), Some(Done))]);
            concurrently(&[(Read, Some(Value(1)))]);
        }
        concurrently(&[(Write(2), Some(Done))]);
        concurrently(&[(Read, Some(Value(value)))]);
    }
    History { events }
}

#[test]
fn timed_out_writes_are_saved_for_the_reads_that_need_them() {
    let (model, options) = (Register(0), Options { orders: true, ..Options::default() });
    let history = late_effects(&[1, 1, 1, 3, 1, 1, 1, 1]);
    let report = check(&model, &history, &options);
    assert!(report.verdict.holds(), "{:?}", report.verdict);
    assert_eq!(validate(&model, &history, &report.orders), Ok(()));
    assert_eq!(report.parts[0].methods, [Method::DepthFirst]);
    assert!(linearizable(&model, &late_effects(&[1; 9])).is_violated());
}
