//! Every checker refuses a history whose operation numbers are wrong, and accuses nobody.

use checkers::conservation::{Bank, BankOp, BankRet, counter, eventual_counter};
use checkers::delivery::{self, MonotonicOp, MonotonicRet, SetOp, SetRet, TotalQueue};
use checkers::isolation::{self, Criterion, ListOp, RwOp, list_append, long_fork, rw_register};
use checkers::models::{CounterOp, CounterRet, QueueOp, QueueRet};
use checkers::models::{Register, RegisterOp, RegisterRet};
use checkers::{Online, Options, Verdict, by_call, check, kafka, linearizable, validate};
use history::{Actor, Event, History, What};

/// Histories as invocations (`+`) and completions (`-`), each with its defect.
const DEFECTS: [(&str, &str); 7] = [
    ("+0 -0 +2 -2", "event 2 invokes operation 2, expected 1"),
    ("+1 -1 +2 -2", "event 0 invokes operation 1, expected 0"),
    ("+1 +0 -0 -1", "event 0 invokes operation 1, expected 0"),
    ("+0 +0 -0 -0", "event 1 invokes operation 0 a second time"),
    ("+0 -0 -1", "event 2 completes operation 1, which was not invoked yet"),
    ("-0 +0", "event 0 completes operation 0, which was not invoked yet"),
    ("+0 -0 -0", "event 2 completes operation 0 a second time"),
];

fn history<Op: Clone, Ret: Clone>(script: &str, asked: &Op, answer: &Ret) -> History<Op, Ret> {
    let event = |word: &str| {
        let op = word[1..].parse().expect("a number");
        let begins = word.starts_with('+');
        let what = if begins { What::Invoke(asked.clone()) } else { What::Ok(answer.clone()) };
        Event { at: 0, op, actor: Actor::Client(0), process: op, call: op, what }
    };
    History { events: script.split(' ').map(event).collect() }
}

#[track_caller]
fn assert_says(verdict: &Verdict, phrase: &str) {
    assert!(matches!(verdict, Verdict::Unknown(why) if why.contains(phrase)), "{verdict}");
}

#[track_caller]
fn assert_refuses<Op: Clone, Ret: Clone>(
    asked: &Op,
    answer: &Ret,
    checker: impl Fn(&History<Op, Ret>) -> Verdict,
) {
    for (script, defect) in DEFECTS {
        let history = history(script, asked, answer);
        assert_says(&checker(&history), &format!("malformed history: {defect}"));
        let projected = history.project(|op| Some(op.clone()), |_, ret| Some(ret.clone()));
        assert_says(&checker(&projected), "malformed history");
    }
}

#[test]
fn linearizability() {
    let (read, seen, model) = (RegisterOp::Read, RegisterRet::Value(0), Register(0));
    assert_refuses(&read, &seen, |history| linearizable(&model, history));
    assert_refuses(&read, &seen, |history| check(&model, history, &Options::default()).verdict);
    assert_refuses(&read, &seen, |history| {
        Verdict::Unknown(validate(&model, history, &[]).unwrap_err())
    });
    // The online checker matches events by number, so it can take gaps.
    for (script, _) in &DEFECTS[3..] {
        let mut online = Online::new(model.clone());
        let refusal =
            history(script, &read, &seen).events.iter().try_for_each(|event| online.event(event));
        assert_says(&refusal.unwrap_err(), "malformed history");
    }
}

#[test]
fn transactions() {
    let (list, register) = (vec![ListOp::Read(0, Some(vec![1]))], vec![RwOp::Read(0, Some(1))]);
    for criterion in Criterion::all() {
        assert_refuses(&list, &list, |history| list_append(history).satisfies(criterion));
        assert_refuses(&register, &register, |history| rw_register(history).satisfies(criterion));
    }
    assert_refuses(&register, &register, long_fork);
    assert_refuses(&list, &list, |history| {
        let mut online = isolation::Online::default();
        for event in &history.events {
            online.feed(event.clone());
        }
        online.finish().0
    });
}

#[test]
fn workloads() {
    let (read, elements) = (SetOp::Read, SetRet::Elements(vec![1]));
    assert_refuses(&read, &elements, |history| delivery::Set::default().check(history));
    assert_refuses(&read, &elements, delivery::causal_reverse);
    assert_refuses(&(), &1, delivery::unique_ids);
    assert_refuses(&MonotonicOp::Read, &MonotonicRet::Rows(vec![(1, 1)]), delivery::monotonic);
    assert_refuses(&QueueOp::Dequeue, &QueueRet::Value(1), |history| {
        TotalQueue::default().check(history)
    });
    let (read, total) = (CounterOp::Read, CounterRet::Total(1));
    assert_refuses(&read, &total, |history| counter(0, history));
    assert_refuses(&read, &total, |history| eventual_counter(0, history, &by_call));
    let balances = BankRet::Balances(vec![(0, Some(1))]);
    assert_refuses(&BankOp::Read, &balances, |history| Bank::default().check(history));
    let poll = vec![kafka::Step::<u8, u8>::UnrecordedPoll];
    assert_refuses(&kafka::Op::Steps(poll.clone()), &poll, |history| {
        kafka::check(history, &by_call)
    });
}
