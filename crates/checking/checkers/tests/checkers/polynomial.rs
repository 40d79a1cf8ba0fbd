//! Compares the model-specific algorithms with brute force.

use crate::common::{Timed, timed};
use crate::objects;
use crate::truth::{self, Dice, Object, Shape, Tally, differ};
use checkers::models::{Mutex, MutexOp, MutexRet, Register, RegisterOp, RegisterRet};
use checkers::{Conflict, Decision, Model, Options};

const HISTORIES: u64 = 20_000;

/// Requires minimum percentages of histories with an order and with a conflict, and a maximum
/// percentage with neither.
fn check<M>(object: &Object<M>, [orders, conflicts, neither]: [u64; 3])
where
    M: Model<Op: Clone, Ret: Clone>,
{
    let tally = differ(object, 1, HISTORIES);
    let all = tally.orders + tally.conflicts + tally.neither;
    let Tally { orders: o, conflicts: c, neither: n } = tally;
    let fits = o * 100 >= orders * all && c * 100 >= conflicts * all && n * 100 <= neither * all;
    assert!(fits, "{tally:?}");
}

#[test]
fn registers() {
    check(&objects::plain_register(), [40, 10, 0]);
    check(&objects::register(), [40, 10, 2]);
}

#[test]
fn queues() {
    check(&objects::queue(), [40, 10, 5]);
}

#[test]
fn stacks() {
    check(&objects::stack(), [40, 10, 5]);
}

#[test]
fn logs() {
    check(&objects::log(), [40, 10, 0]);
}

#[test]
#[ignore = "slow"]
fn multi_registers() {
    check(&objects::multi_register(), [40, 0, 60]);
}

/// Unknown outcomes accumulate in a long history. They must not make each step more expensive.
#[test]
#[ignore = "slow"]
fn long_histories_with_timeouts_take_linear_steps() {
    fn holds<M>(object: &Object<M>, operations: u64)
    where
        M: Model<Op: Clone + Sync, Ret: Clone + Sync, Key: Sync> + Sync,
    {
        let shape = Shape { operations, clients: 4, unknown: 2, wrong: 0 };
        let history = truth::history(object, shape, &mut Dice(1));
        let mut options = Options { orders: true, ..Options::default() };
        options.budget.steps = Some(256 * operations);
        let report = checkers::check(&object.model, &history, &options);
        assert!(report.verdict.holds(), "{}", report.verdict);
    }
    holds(&objects::stack(), 2000);
    holds(&objects::log(), 2000);
    holds(&objects::multi_register(), 1200);
    holds(&objects::bounded_counter(), 1200);
    holds(&objects::fetch_and_add(), 1200);
}

#[test]
fn locks() {
    check(&objects::mutex(), [40, 5, 30]);
    check(&objects::fenced_mutex(), [40, 5, 30]);
}

#[test]
fn sets() {
    check(&objects::set(), [40, 5, 0]);
}

#[test]
#[ignore = "slow"]
fn additions() {
    check(&objects::fetch_and_add(), [40, 5, 10]);
    check(&objects::counter(), [40, 5, 0]);
    check(&objects::told_counter(), [40, 5, 10]);
    check(&objects::bounded_counter(), [0, 5, 100]);
}

#[test]
#[ignore = "slow"]
fn texts() {
    check(&objects::texts(), [40, 0, 60]);
    check(&objects::repeated_texts(), [20, 0, 80]);
}

/// Runs the register algorithm on operations with these start and end times.
fn decide(calls: &[Timed<RegisterOp, RegisterRet>]) -> Option<Decision> {
    Register(0).decide(&(), timed(calls).operations().into_iter())
}

/// The value that a failed compare-and-set saw is only a guess, so it cannot prove a violation.
#[test]
fn a_guess_proves_nothing() {
    use {RegisterOp::*, RegisterRet::*};
    let decision = decide(&[
        (0, 99, Write(1), None),
        (2, 5, CompareAndSet(1, 3), Some(Refused)),
        (3, 8, Write(4), Some(Done)),
        (4, 6, CompareAndSet(0, 5), Some(Refused)),
        (7, 9, CompareAndSet(4, 6), Some(Refused)),
    ]);
    assert!(!matches!(decision, Some(Decision::Conflict(_))), "{decision:?}");
}

#[test]
fn conflicts_say_what_is_wrong() {
    use {RegisterOp::*, RegisterRet::*};
    let write = |from, to, value| (from, to, Write(value), Some(Done));
    let read = |from, to, value| (from, to, Read, Some(Value(value)));
    let swap = |from, to, old, new| (from, to, CompareAndSet(old, new), Some(Done));
    for (calls, operations, reason) in [
        (
            vec![write(0, 1, 1), write(2, 3, 2), read(4, 5, 2), read(6, 7, 1)],
            vec![0, 1, 3],
            "1 was read after 2 had overwritten it",
        ),
        (vec![read(0, 1, 7)], vec![0], "7 was read, but no write of it took effect"),
        (vec![read(0, 1, 7), write(2, 3, 7)], vec![0], "7 was read before its write began"),
        (
            vec![swap(0, 1, 0, 1), swap(2, 3, 0, 2)],
            vec![0, 1],
            "0 was replaced by both 1 and 2, but was written only once",
        ),
        (
            vec![write(0, 1, 1), (2, 3, CompareAndSet(1, 2), Some(Refused)), read(4, 5, 1)],
            vec![0, 1, 2],
            "a compare-and-set that expected 1 failed, although the register held that value \
             throughout",
        ),
    ] {
        let conflict = Conflict { operations, reason: reason.to_owned() };
        assert_eq!(decide(&calls), Some(Decision::Conflict(conflict)));
    }
}

/// A release with an unknown outcome could end the last hold. With an unknown acquisition, it could
/// also split an earlier hold in two.
#[test]
fn an_owner_may_have_let_another_in_between() {
    use MutexOp::{Acquire, Release};
    let done = |from, to, op| (from, to, op, Some(MutexRet::Done));
    let calls = [
        (0, 99, Acquire(0), None),
        done(2, 3, Acquire(0)),
        (4, 99, Release(0), None),
        done(5, 6, Acquire(1)),
        done(7, 8, Release(1)),
        done(9, 10, Release(0)),
        done(11, 12, Acquire(0)),
    ];
    let decision = Mutex.decide(&(), timed(&calls).operations().into_iter());
    assert!(!matches!(decision, Some(Decision::Conflict(_))), "{decision:?}");
}
