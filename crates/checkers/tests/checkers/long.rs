//! Long histories are searched in other ways than short ones, and must get the same verdicts.

use crate::truth::{self, Object, Shape};
use crate::{objects, txn};
use checkers::isolation::{Level, ListOp, RwOp, Transactional};
use checkers::models::{Access, KeyValueOp, KeyValueRet};
use checkers::{Decision, Model, linearizable};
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
        let Some(first) = short.operations().first().map(|it| it.op) else { continue };
        let (long, key) = (padded(&short, |value| write(first, value)), object.model.key(first));
        let mut operations = long.operations();
        operations.retain(|it| {
            object.model.key(it.op) == key && !matches!(it.outcome, history::Outcome::Fail)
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
