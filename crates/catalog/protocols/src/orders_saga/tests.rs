//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::orders::{NUMBER, ORDER, PAYMENT, SHIPPING, STOCK, config};
use crate::testing::request;
use node::testing::{Machine, answers, forced, sent};
use node::{Answer, Effect};

type Effects = Vec<Effect<Saga>>;

const ORCHESTRATOR: NodeId = NodeId(0);

fn machine(role: Role) -> Machine<Saga> {
    let me = match role {
        Role::Orchestrator => ORCHESTRATOR,
        Role::Stock => STOCK,
        Role::Payment => PAYMENT,
        _ => SHIPPING,
    };
    Machine::new(me, config(role))
}

/// Creates an orchestrator that has started the order and completed every step before `to`.
fn forward(to: Step) -> Machine<Saga> {
    let mut orchestrator = machine(Role::Orchestrator);
    orchestrator.request(request(0), Op::Place { order: ORDER });
    for step in Step::ALL.into_iter().filter(|step| *step < to) {
        did(&mut orchestrator, step, true);
    }
    orchestrator
}

fn did(orchestrator: &mut Machine<Saga>, step: Step, done: bool) -> Effects {
    let from = step.at(&orchestrator.config);
    orchestrator.deliver(from, Msg::Did { step, number: NUMBER, done })
}

fn compensated(orchestrator: &mut Machine<Saga>, step: Step) -> Effects {
    let from = step.at(&orchestrator.config);
    orchestrator.deliver(from, Msg::Compensated { step, number: NUMBER })
}

/// Calls a service, and returns the records that it forced and the response that it then sent.
fn called(service: &mut Machine<Saga>, msg: Msg) -> (Vec<Record>, Vec<(NodeId, Msg)>) {
    let effects = service.deliver(ORCHESTRATOR, msg);
    (forced(&effects), sent(&effects))
}

fn taken(service: &Machine<Saga>) -> Vec<i64> {
    service.view().taken.into_values().collect()
}

fn told(call: u32, ret: Ret) -> (RequestId, Answer<Ret>) {
    (request(call), Answer::Ok(ret))
}

/// Returns the writes and sends among the effects, in order.
fn acts(effects: &[Effect<Saga>]) -> Vec<Effect<Saga>> {
    let acts = |effect: &&Effect<Saga>| matches!(effect, Effect::Force(_) | Effect::Send(..));
    effects.iter().filter(acts).cloned().collect()
}

fn call(step: Step) -> (NodeId, Msg) {
    (step.at(&config(Role::Orchestrator)), Msg::Do { step, order: ORDER })
}

fn compensate(step: Step) -> (NodeId, Msg) {
    (step.at(&config(Role::Orchestrator)), Msg::Compensate { step, order: ORDER })
}

/// The orchestrator forces a record before each call, and after the last response.
#[test]
fn the_log_is_ahead_of_every_call() {
    let mut orchestrator = machine(Role::Orchestrator);
    let effects = orchestrator.request(request(0), Op::Place { order: ORDER });
    let (to, msg) = call(Step::Reserve);
    let started = Effect::Force(Record::Started { order: ORDER });
    assert_eq!(acts(&effects), [started, Effect::Send(to, msg)]);
    for (step, next) in Step::ALL.into_iter().zip(&Step::ALL[1..]) {
        let done = Effect::Force(Record::Done { number: NUMBER, step });
        let (to, msg) = call(*next);
        assert_eq!(acts(&did(&mut orchestrator, step, true)), [done, Effect::Send(to, msg)]);
    }
    let effects = did(&mut orchestrator, Step::Ship, true);
    assert_eq!(forced(&effects), [Record::Done { number: NUMBER, step: Step::Ship }]);
    assert_eq!((sent(&effects), answers(&effects)), (vec![], vec![told(0, Ret::Completed)]));
    assert_eq!(did(&mut orchestrator, Step::Ship, true), [], "a copy");
}

/// Placing an order is idempotent, and every request for it gets the outcome.
#[test]
fn an_order_is_placed_once() {
    let mut orchestrator = forward(Step::Ship);
    assert_eq!(orchestrator.request(request(0), Op::Place { order: ORDER }), [], "a copy");
    assert_eq!(orchestrator.request(request(1), Op::Place { order: ORDER }), []);
    let effects = did(&mut orchestrator, Step::Ship, true);
    assert_eq!(answers(&effects), [told(0, Ret::Completed), told(1, Ret::Completed)]);
    orchestrator.restart();
    let effects = orchestrator.request(request(2), Op::Place { order: ORDER });
    assert_eq!((sent(&effects), answers(&effects)), (vec![], vec![told(2, Ret::Completed)]));
    let effects = orchestrator.request(request(3), Op::Cancel { number: 8 });
    assert_eq!(effects, [Effect::Reply(request(3), Answer::Ok(Ret::Unknown))]);
}

/// The refused step had no effect, so only the steps before it are compensated.
#[test]
fn a_refused_pivot_compensates_what_is_before_it() {
    let mut orchestrator = forward(Step::Charge);
    let effects = did(&mut orchestrator, Step::Charge, false);
    let (cause, unwind) = (Cause::Declined, Some(Step::Reserve));
    let aborted = Effect::Force(Record::Aborted { number: NUMBER, cause, unwind });
    let (to, msg) = compensate(Step::Reserve);
    assert_eq!(acts(&effects), [aborted, Effect::Send(to, msg)]);
    let effects = compensated(&mut orchestrator, Step::Reserve);
    assert_eq!(answers(&effects), [told(0, Ret::Compensated { cause })]);
    assert!(effects.contains(&Effect::Persist(Record::Ended { number: NUMBER })));
}

/// No step has taken effect, so there is nothing to compensate.
#[test]
fn a_first_step_that_is_refused_ends_the_order() {
    let mut orchestrator = forward(Step::Reserve);
    let effects = did(&mut orchestrator, Step::Reserve, false);
    let cause = Cause::SoldOut;
    assert_eq!(forced(&effects), [Record::Aborted { number: NUMBER, cause, unwind: None }]);
    assert_eq!(sent(&effects), []);
    assert_eq!(answers(&effects), [told(0, Ret::Compensated { cause })]);
    assert!(orchestrator.restart().is_empty(), "it has ended");
}

/// A step with an unknown outcome is compensated too, before the earlier steps.
#[test]
fn what_may_be_done_is_compensated() {
    for cause in [Cause::Late, Cause::Cancelled] {
        let mut orchestrator = forward(Step::Charge);
        let effects = match cause {
            Cause::Late => orchestrator.fire(Timer::Patience(NUMBER)),
            _ => orchestrator.request(request(1), Op::Cancel { number: NUMBER }),
        };
        let unwind = Some(Step::Charge);
        assert_eq!(forced(&effects), [Record::Aborted { number: NUMBER, cause, unwind }]);
        assert_eq!(sent(&effects), [compensate(Step::Charge)]);
        assert_eq!(did(&mut orchestrator, Step::Charge, true), [], "the answer comes too late");
        assert_eq!(
            sent(&compensated(&mut orchestrator, Step::Charge)),
            [compensate(Step::Reserve)]
        );
        assert_eq!(compensated(&mut orchestrator, Step::Charge), [], "a copy");
        assert_eq!(answers(&compensated(&mut orchestrator, Step::Reserve))[0].0, request(0));
    }
}

/// Once the pivot step (the charge) is done, timeouts and cancellations are ignored, and the order
/// can only complete.
#[test]
fn after_the_pivot_there_is_no_way_back() {
    let mut orchestrator = forward(Step::Sell);
    assert_eq!(acts(&orchestrator.fire(Timer::Patience(NUMBER))), []);
    assert_eq!(acts(&orchestrator.request(request(1), Op::Cancel { number: NUMBER })), []);
    did(&mut orchestrator, Step::Sell, true);
    let effects = did(&mut orchestrator, Step::Ship, true);
    assert_eq!(answers(&effects), [told(0, Ret::Completed), told(1, Ret::Completed)]);
}

/// Both steps and compensations are resent on a timeout and after a restart.
#[test]
fn calls_are_sent_until_they_are_answered() {
    let mut orchestrator = forward(Step::Sell);
    assert_eq!(sent(&orchestrator.fire(Timer::Call(NUMBER))), [call(Step::Sell)]);
    assert_eq!(sent(&orchestrator.restart()), [call(Step::Sell)]);
    let mut orchestrator = forward(Step::Charge);
    orchestrator.fire(Timer::Patience(NUMBER));
    compensated(&mut orchestrator, Step::Charge);
    assert_eq!(sent(&orchestrator.fire(Timer::Call(NUMBER))), [compensate(Step::Reserve)]);
    assert_eq!(sent(&orchestrator.restart()), [compensate(Step::Charge)], "from where it aborted");
}

/// A step's effect and its outcome (kept for deduplication) are logged as one record. A duplicate
/// gets the stored response.
#[test]
fn a_step_is_done_once() {
    let mut stock = machine(Role::Stock);
    let (step, order) = (Step::Reserve, ORDER);
    let answer = |done| vec![(ORCHESTRATOR, Msg::Did { step, number: NUMBER, done })];
    let did = Record::Did { step, order, done: true };
    assert_eq!(called(&mut stock, Msg::Do { step, order }), (vec![did], answer(true)));
    assert_eq!(called(&mut stock, Msg::Do { step, order }), (vec![], answer(true)));
    stock.restart();
    assert_eq!(called(&mut stock, Msg::Do { step, order }), (vec![], answer(true)));
    assert_eq!(taken(&stock), [2]);
}

/// A retry of a refused step is refused again, even if stock has become available.
#[test]
fn a_refusal_is_for_good() {
    let mut stock = machine(Role::Stock);
    let (step, order) = (Step::Reserve, ORDER);
    let first = Order { number: 6, ..ORDER };
    called(&mut stock, Msg::Do { step, order: first });
    let did = Record::Did { step, order, done: false };
    let answer = vec![(ORCHESTRATOR, Msg::Did { step, number: NUMBER, done: false })];
    assert_eq!(called(&mut stock, Msg::Do { step, order }), (vec![did], answer.clone()));
    called(&mut stock, Msg::Compensate { step, order: first });
    assert_eq!(taken(&stock), [0]);
    assert_eq!(called(&mut stock, Msg::Do { step, order }), (vec![], answer));
}

/// A compensation's effect and its outcome (kept for deduplication) are logged as one record.
#[test]
fn a_compensation_is_done_once() {
    let mut payment = machine(Role::Payment);
    let (step, order) = (Step::Charge, ORDER);
    let answer = vec![(ORCHESTRATOR, Msg::Compensated { step, number: NUMBER })];
    called(&mut payment, Msg::Do { step, order });
    let undid = Record::Undid { step, order, undone: true };
    assert_eq!(
        called(&mut payment, Msg::Compensate { step, order }),
        (vec![undid], answer.clone())
    );
    assert_eq!(called(&mut payment, Msg::Compensate { step, order }), (vec![], answer.clone()));
    payment.restart();
    assert_eq!(called(&mut payment, Msg::Compensate { step, order }), (vec![], answer));
    assert_eq!(taken(&payment), [0]);
}

/// A compensation that overtakes its step is recorded, so the service refuses the late step.
#[test]
fn a_compensation_before_its_step_leaves_a_tombstone() {
    let mut payment = machine(Role::Payment);
    let (step, order) = (Step::Charge, ORDER);
    let undid = Record::Undid { step, order, undone: false };
    let answer = vec![(ORCHESTRATOR, Msg::Compensated { step, number: NUMBER })];
    assert_eq!(called(&mut payment, Msg::Compensate { step, order }), (vec![undid], answer));
    payment.restart();
    let refused = vec![(ORCHESTRATOR, Msg::Did { step, number: NUMBER, done: false })];
    assert_eq!(called(&mut payment, Msg::Do { step, order }), (vec![], refused));
    assert_eq!(payment.durable(), Durable::default());
}

/// The durable state lists the steps done and undone, and the outcomes.
#[test]
fn a_log_tells_what_was_done() {
    let mut stock = machine(Role::Stock);
    let (step, order) = (Step::Reserve, ORDER);
    called(&mut stock, Msg::Do { step, order });
    called(&mut stock, Msg::Compensate { step, order });
    let moves = [false, true].map(|back| Move { step, back, order });
    assert_eq!(stock.durable().moves, moves);
    let mut orchestrator = forward(Step::Ship);
    assert_eq!(orchestrator.view().open, [NUMBER]);
    assert_eq!(orchestrator.durable().ends, []);
    did(&mut orchestrator, Step::Ship, true);
    assert_eq!(orchestrator.durable().ends, [(NUMBER, End::Completed)]);
    assert!(orchestrator.view().open.is_empty());
}
