//! Compares the methods on histories too long for brute force. Also tests threads, sequential
//! consistency and explanations.

use crate::common::{Call, history};
use crate::shapes::{Numbers, Shape, lock, queue, register, registers};
use checkers::models::{Mutex, Queue, Register, RegisterOp, RegisterRet};
use checkers::{
    Budget, Consistency, Keyed, Method, Model, Online, Options, Verdict, check, linearizable,
    linearizable_within, validate,
};
use history::{Event, History, What};

/// Checks that every method agrees with the depth-first search.
fn agree<M>(model: &M, history: &History<M::Op, M::Ret>) -> bool
where
    M: Model<Op: Clone + Sync, Ret: Clone + Sync, Key: Sync> + Sync + Clone,
{
    let by =
        |method, orders| check(model, history, &Options { method, orders, ..Options::default() });
    let searched = by(Some(Method::DepthFirst), true);
    let holds = searched.verdict.holds();
    assert!(holds || searched.verdict.is_violated(), "{}", searched.verdict);
    for report in [by(Some(Method::JustInTime), true), by(None, true), searched] {
        assert_eq!(report.verdict.holds(), holds, "{report:?}");
        if holds {
            assert_eq!(validate(model, history, &report.orders), Ok(()), "{report:?}");
        } else {
            assert!(report.verdict.is_violated(), "{report:?}");
        }
    }
    let mut online = Online::new(model.clone());
    let said = history.events.iter().try_for_each(|event| online.event(event));
    assert_eq!(said.is_ok(), holds, "{said:?}");
    holds
}

/// Changes the result of one read.
fn spoil(history: &mut History<RegisterOp, RegisterRet>, numbers: &mut Numbers) {
    let read = |event: &Event<_, _>| matches!(event.what, What::Ok(RegisterRet::Value(_)));
    let reads: Vec<usize> =
        (0..history.events.len()).filter(|&nth| read(&history.events[nth])).collect();
    if let [first, ..] = reads[..] {
        let from = reads[numbers.below(reads.len() as u64) as usize];
        let to = reads[numbers.below(reads.len() as u64) as usize].max(first);
        history.events[to].what = history.events[from].what.clone();
    }
}

#[test]
#[ignore = "slow"]
fn methods_agree_on_registers_of_forty_to_eighty_operations() {
    let mut numbers = Numbers(5);
    let mut tally = [0; 2];
    for seed in 0..1500 {
        let (operations, clients) = (40 + numbers.below(41), 2 + numbers.below(6));
        let shape = Shape {
            values: numbers.below(4) * 2,
            lost: numbers.below(3) * 30,
            seed,
            ..Shape::new(operations as usize, clients as usize)
        };
        let mut history = register(&shape);
        if seed % 2 == 0 {
            spoil(&mut history, &mut numbers);
        }
        let holds = agree(&Register(0), &history);
        assert!(holds || seed % 2 == 0, "a right history: {shape:?}");
        tally[usize::from(holds)] += 1;
    }
    assert!(tally[0] > 300 && tally[1] > 300, "{tally:?}");
}

#[test]
fn methods_agree_on_locks() {
    for seed in 0..100 {
        let shape = Shape { seed, ..Shape::new(60, 5) };
        assert!(agree(&Mutex, &lock(&shape)));
        assert!(!agree(&Mutex, &lock(&Shape { wrong_at: Some(50), ..shape })));
    }
}

/// Returns the method that decided the history, and validates its order.
fn judged_by<M>(model: &M, history: &History<M::Op, M::Ret>) -> Option<Method>
where
    M: Model<Op: Sync, Ret: Sync, Key: Sync> + Sync,
{
    let report = check(model, history, &Options { orders: true, ..Options::default() });
    assert_eq!(validate(model, history, &report.orders), Ok(()), "{:?}", report.verdict);
    report.parts[0].methods.last().copied()
}

#[test]
#[ignore = "slow"]
fn long_histories_come_with_an_order() {
    let shape = Shape::new(12_000, 16);
    assert_eq!(judged_by(&Queue::new(), &queue(&shape)), Some(Method::Decision));
    let plain = register(&Shape { mix: [50, 50, 0], ..shape.clone() });
    assert_eq!(judged_by(&Register(0), &plain), Some(Method::Decision));
    let lock = lock(&Shape { clients: 64, ..shape });
    assert_eq!(judged_by(&Mutex, &lock), Some(Method::Decision));
    let narrow = register(&Shape::new(200_000, 2));
    assert_eq!(judged_by(&Register(0), &narrow), Some(Method::JustInTime));
}

#[test]
fn threads_change_nothing() {
    let model = Keyed::new(Register(0));
    let shape = Shape { keys: 300, ..Shape::new(6_000, 20) };
    for history in [registers(&shape), registers(&Shape { wrong_at: Some(60), ..shape })] {
        // Also with too small a step budget.
        for steps in [None, Some(20_000), Some(3_000)] {
            let budget = Budget { steps, ..Budget::default() };
            let on = |threads| {
                let orders = true;
                check(&model, &history, &Options { threads, budget, orders, ..Options::default() })
            };
            assert_eq!(on(1), on(4));
        }
    }
}

#[test]
fn a_budget_of_memory_ends_in_unknown() {
    let history = register(&Shape { values: 3, lost: 40, ..Shape::new(3_000, 10) });
    let budget = Budget { steps: Some(u64::MAX / 2), memory: 30_000 };
    let report = check(&Register(0), &history, &Options { budget, ..Options::default() });
    let Verdict::Unknown(reason) = report.verdict else { panic!("{}", report.verdict) };
    assert!(reason.contains("and the search reached its memory limit of"), "{reason}");
    let verdict = linearizable_within(300, &Register(0), &history);
    assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict}");
}

/// The validator accepts a correct order, and says what is wrong with others.
#[test]
fn wrong_orders_are_refused() {
    let mut history = register(&Shape { mix: [100, 0, 0], ..Shape::new(30, 1) });
    let right: Vec<u32> = (0..30).collect();
    let replay = |history: &_, order: &[u32]| validate(&Register(0), history, &[order.to_vec()]);
    assert_eq!(replay(&history, &right), Ok(()));
    assert!(replay(&history, &right[..29]).is_err_and(|why| why.contains("29 is missing")));
    let mut wrong = right.clone();
    wrong.swap(3, 4);
    assert!(replay(&history, &wrong).is_err_and(|why| why.contains("completed before")));
    wrong[3] = 3;
    assert!(replay(&history, &wrong).is_err_and(|why| why.contains("twice")));
    let read = history.events.iter_mut().find_map(|event| match &mut event.what {
        What::Ok(RegisterRet::Value(value)) => Some(value),
        _ => None,
    });
    *read.expect("a read") = 77;
    assert!(replay(&history, &right).is_err_and(|why| why.contains("is not possible in")));
}

/// A process's operations and their responses.
type Process = Vec<((u64, RegisterOp), Option<RegisterRet>)>;

/// Tries every interleaving that preserves each process's order.
fn interleaves(
    model: &Keyed<u64, Register>,
    calls: &[Process],
    at: &mut [usize],
    values: &mut [u64; 2],
) -> bool {
    let left = |nth: usize| calls[nth][at[nth]..].iter().any(|(_, ret)| ret.is_some());
    if !(0..calls.len()).any(left) {
        return true;
    }
    for process in 0..calls.len() {
        let Some((op, ret)) = calls[process].get(at[process]) else { continue };
        let object = op.0 as usize;
        let before = values[object];
        if let Some(after) = model.step(&before, op, ret.as_ref()) {
            (values[object], at[process]) = (after, at[process] + 1);
            let fits = interleaves(model, calls, at, values);
            (values[object], at[process]) = (before, at[process] - 1);
            if fits {
                return true;
            }
        }
    }
    false
}

#[test]
fn sequential_consistency_is_an_order_of_every_process() {
    let model = Keyed::new(Register(0));
    let mut numbers = Numbers(9);
    let mut tally = [0; 3];
    for seed in 0..4000 {
        let shape = Shape { keys: 2, values: 2, lost: 60, seed, ..Shape::new(8, 3) };
        let mut history = registers(&shape);
        for event in &mut history.events {
            if let What::Ok(RegisterRet::Value(value)) = &mut event.what
                && numbers.below(4) == 0
            {
                *value = numbers.below(3);
            }
        }
        let mut calls: Vec<Process> = vec![Vec::new(); 32];
        for operation in history.operations() {
            let ret = match operation.outcome {
                history::Outcome::Ok(ret) => Some(ret.clone()),
                _ => None,
            };
            let process = history.events[operation.invoked].process;
            calls[process as usize].push((operation.op.clone(), ret));
        }
        let expected = interleaves(&model, &calls, &mut [0; 32], &mut [0; 2]);
        let consistency = Consistency::Sequential;
        let report = check(&model, &history, &Options { consistency, ..Options::default() });
        assert_eq!(report.verdict.holds(), expected, "{report:?}\n{history:#?}");
        assert!(expected || report.verdict.is_violated());
        let stronger = linearizable(&model, &history).holds();
        assert!(expected || !stronger, "linearizable and not sequentially consistent");
        tally[usize::from(expected) + usize::from(stronger)] += 1;
    }
    assert!(tally.iter().all(|count| *count > 200), "{tally:?}");
}

/// The end time of a call that never completes.
const NEVER: u64 = u64::MAX;

/// Builds a history with one client for each (operation, response, start, end).
fn told(calls: &[(RegisterOp, RegisterRet, u64, u64)]) -> History<RegisterOp, RegisterRet> {
    let calls = (0..).zip(calls.iter().cloned()).map(|(client, (op, ret, from, to))| {
        let end = What::Ok(ret);
        Call { client, call: 0, from, to, op, end }
    });
    let mut history = history(&calls.collect::<Vec<_>>());
    history.events.retain(|event| event.at != NEVER);
    history
}

/// The write of 7 goes before the compare-and-set and must not be seen, so the write of 0 hides it,
/// although the register holds 0 already.
#[test]
fn a_write_that_changes_nothing_can_hide_another() {
    use {RegisterOp::*, RegisterRet::*};
    for answered in [NEVER, 8] {
        let history = told(&[
            (Write(0), Done, 0, answered),
            (Write(7), Done, 1, 4),
            (CompareAndSet(0, 1), Done, 2, 3),
            (Read, Value(1), 5, 6),
        ]);
        assert!(agree(&Register(0), &history));
    }
    let history = told(&[
        (Write(0), Done, 0, 23),
        (Write(0), Done, 1, 4),
        (Write(1), Done, 2, 20),
        (Read, Value(1), 3, 11),
        (CompareAndSet(3, 2), Done, 5, 19),
        (CompareAndSet(0, 4), Refused, 6, 16),
        (Write(4), Done, 7, 13),
        (Write(3), Done, 8, 17),
        (Read, Value(3), 9, 21),
        (Write(4), Done, 10, 24),
        (Read, Value(0), 12, 22),
        (Write(4), Done, 14, 27),
        (Read, Value(4), 15, 25),
        (Write(1), Done, 18, 26),
        (Write(0), Done, 28, 29),
        (Write(7), Done, 30, 36),
        (Write(0), Done, 31, NEVER),
        (CompareAndSet(0, 1), Done, 33, 34),
        (CompareAndSet(0, 3), Refused, 35, 40),
        (Read, Value(1), 37, 38),
        (CompareAndSet(6, 2), Done, 39, NEVER),
    ]);
    assert!(agree(&Register(0), &history));
}

#[test]
fn a_stale_read_is_told_with_what_overwrote_it() {
    use {RegisterOp::*, RegisterRet::*};
    let history = told(&[
        (Write(9), Done, 0, 1),
        (Write(4), Done, 2, 5),
        (Read, Value(4), 6, 8),
        (Write(7), Done, 10, 13),
        (Write(3), Done, 14, 30),
        (Read, Value(7), 15, 17),
        (Read, Value(4), 20, 23),
        (Read, Value(3), 31, 32),
    ]);
    let report = check(&Register(0), &history, &Options { explain: true, ..Options::default() });
    let explanation = report.explanation.expect("an explanation");
    let expected = "\
Read by client 6 (call 0) -> Value(4) [11..12] cannot be linearized.
  While it ran the state could only be 7 or 3.
  It was possible until this completed: Write(7) by client 3 (call 0) -> Done [6..7]
  Up to line 12 the history is linearizable.
  Each of these is needed, whatever the others did:
    Write(4) by client 1 (call 0) -> Done [2..3]
    Write(7) by client 3 (call 0) -> Done [6..7]
    Read by client 6 (call 0) -> Value(4) [11..12]
";
    assert_eq!(explanation.to_string(), expected);
    let json = serde_json::to_string(&explanation).expect("JSON");
    assert_eq!(
        serde_json::from_str::<checkers::Explanation>(&json).expect("the same"),
        explanation
    );
}

/// The online checker soon has too many configurations to track. One valid order is then enough.
#[test]
#[ignore = "slow"]
fn a_hard_queue_is_decided_line_by_line() {
    let mut undecided = 0;
    for seed in 1..=5 {
        let history = queue(&Shape { values: 3, lost: 100, seed, ..Shape::new(25, 8) });
        let mut online = Online::new(Queue::new());
        let said = history.events.iter().try_for_each(|event| online.event(event));
        assert!(!matches!(said, Err(Verdict::Violated(_))), "{said:?}");
        undecided += u32::from(said.is_err());
    }
    assert!(undecided <= 1, "{undecided} of 5");
}
