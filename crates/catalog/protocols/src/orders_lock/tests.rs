//! Unit tests. Rule numbers refer to the protocol's module documentation.

use super::*;
use crate::testing::orders::{self, NUMBER, ORDER, SHIPPING};
use crate::testing::request;
use node::testing::Machine;
use node::{Answer, EffectKind};
use std::time::Duration;

type Effects = Vec<Effect<OrdersLock>>;

const SERVER: NodeId = NodeId(0);
const WORKERS: [NodeId; 2] = [NodeId(4), NodeId(5)];
const TTL: Duration = Duration::from_millis(100);
const X: lease_lock::Object = lease_lock::Object(NUMBER as u8);

fn config(role: Role) -> Config {
    let locks = Locks { server: SERVER, workers: WORKERS.to_vec(), ttl: TTL, drift_ppm: 0 };
    Config { patience: Duration::from_millis(50), locks: Some(locks), ..orders::config(role) }
}

/// Creates a node whose effects include only forces, sends and replies.
fn machine(role: Role) -> Machine<OrdersLock> {
    use EffectKind::{CancelTimer, Complete, Invoke, Mark, Persist, SetTimer};
    let mut machine = Machine::new(WORKERS[0], config(role));
    machine.ignore = &[Persist, SetTimer, CancelTimer, Invoke, Complete, Mark];
    machine
}

/// Creates a worker that holds the lock with token `fence` and has read the order's `state`. Also
/// returns the effects with which the worker reacted to that state.
fn worker(fence: u64, state: Option<(Order, Stage)>) -> (Machine<OrdersLock>, Effects) {
    let mut worker = machine(Role::Worker);
    worker.request(request(0), Op::Place { order: ORDER });
    let effects = worker.deliver(WORKERS[0], granted(1, fence));
    assert_eq!(effects, [Effect::Send(SHIPPING, Msg::Read { number: NUMBER, fence })]);
    let effects = worker.deliver(WORKERS[0], Msg::State { number: NUMBER, fence, state });
    (worker, effects)
}

/// Returns the lock server's grant, with token `fence`, for the worker's `nth` attempt.
fn granted(nth: u32, fence: u64) -> Msg {
    let mut server = machine(Role::LockServer);
    for earlier in 1..fence {
        let acquire = LeaseLock::acquire(lease_lock::Object(200 + earlier as u8), (1, 0), TTL);
        server.deliver(NodeId(50 + earlier as u16), Msg::Lock(acquire));
    }
    let effects = server.deliver(WORKERS[0], Msg::Lock(LeaseLock::acquire(X, (1, nth), TTL)));
    match effects.last() {
        Some(Effect::Send(_, msg)) => msg.clone(),
        other => panic!("no grant: {other:?}"),
    }
}

fn told(msg: Msg) -> Effect<OrdersLock> {
    Effect::Send(WORKERS[0], msg)
}

fn write(stage: Stage, fence: u64) -> Effect<OrdersLock> {
    Effect::Send(SHIPPING, Msg::Write { order: ORDER, stage, fence })
}

fn call(step: Step, fence: u64) -> Effect<OrdersLock> {
    let at = step.at(&config(Role::Worker));
    Effect::Send(at, Msg::Do { step, order: ORDER, fence })
}

fn undo(step: Step, fence: u64) -> Effect<OrdersLock> {
    let at = step.at(&config(Role::Worker));
    Effect::Send(at, Msg::Undo { step, order: ORDER, fence })
}

fn did(step: Step, fence: u64, done: bool) -> Msg {
    Msg::Did { step, number: NUMBER, fence, done }
}

fn state(stage: Stage, fence: u64) -> Msg {
    Msg::State { number: NUMBER, fence, state: Some((ORDER, stage)) }
}

/// The steps run sequentially, and every waiting client gets the result.
#[test]
fn an_order_goes_through_its_steps() {
    let (mut worker, effects) = worker(1, None);
    assert_eq!(effects, [write(Stage::Started, 1)]);
    assert_eq!(worker.request(request(1), Op::Place { order: ORDER }), [], "it is being worked on");
    assert_eq!(worker.deliver(WORKERS[0], state(Stage::Started, 1)), [call(Step::Reserve, 1)]);
    assert_eq!(worker.deliver(WORKERS[0], state(Stage::Started, 1)), [], "a copy");
    assert_eq!(worker.deliver(WORKERS[0], did(Step::Reserve, 1, true)), [call(Step::Charge, 1)]);
    assert_eq!(worker.deliver(WORKERS[0], did(Step::Reserve, 1, true)), [], "a copy");
    assert_eq!(worker.deliver(WORKERS[0], did(Step::Charge, 1, true)), [write(Stage::Paid, 1)]);
    assert_eq!(worker.deliver(WORKERS[0], state(Stage::Paid, 1)), [call(Step::Sell, 1)]);
    assert_eq!(worker.deliver(WORKERS[0], did(Step::Sell, 1, true)), [write(Stage::Completed, 1)]);
    let reply = |call| Effect::Reply(request(call), Answer::Ok(Ret::Completed));
    let release = Effect::Send(SERVER, Msg::Lock(LeaseLock::release(X, 1)));
    assert_eq!(
        worker.deliver(WORKERS[0], state(Stage::Completed, 1)),
        [reply(0), reply(1), release]
    );
}

/// An earlier holder's charge may still be in flight, so the charge is undone first, then the
/// reservation.
#[test]
fn an_order_that_is_called_off_is_undone_from_the_charge_on() {
    let (mut worker, _) = worker(2, Some((ORDER, Stage::Started)));
    assert_eq!(worker.request(request(1), Op::Cancel { number: NUMBER }), []);
    assert_eq!(worker.deliver(WORKERS[0], did(Step::Reserve, 2, true)), [undo(Step::Charge, 2)]);
    let undone = |step| Msg::Undone { step, number: NUMBER, fence: 2 };
    assert_eq!(worker.deliver(WORKERS[0], undone(Step::Charge)), [undo(Step::Reserve, 2)]);
    let stage = Stage::Compensated { cause: Cause::Cancelled };
    assert_eq!(worker.deliver(WORKERS[0], undone(Step::Reserve)), [write(stage, 2)]);
}

/// A paid order completes even if it is cancelled.
#[test]
fn a_paid_order_goes_on() {
    let (mut worker, effects) = worker(2, Some((ORDER, Stage::Paid)));
    assert_eq!(effects, [call(Step::Sell, 2)]);
    worker.request(request(1), Op::Cancel { number: NUMBER });
    assert_eq!(worker.deliver(WORKERS[0], did(Step::Sell, 2, true)), [write(Stage::Completed, 2)]);
}

/// When its lease expires, the worker stops and acquires the lock again. Responses to the old
/// attempt are ignored.
#[test]
fn a_worker_stops_at_its_bound() {
    let (mut worker, _) = worker(1, Some((ORDER, Stage::Started)));
    let effects = worker.fire(Timer::Bound(1));
    let release = Effect::Send(SERVER, Msg::Lock(LeaseLock::release(X, 1)));
    let acquire = Effect::Send(SERVER, Msg::Lock(LeaseLock::acquire(X, (1, 2), TTL)));
    assert_eq!(effects, [release, acquire.clone()]);
    assert_eq!(worker.deliver(WORKERS[0], did(Step::Reserve, 1, true)), []);
    worker.now = 2 * TTL;
    let release = Effect::Send(SERVER, Msg::Lock(LeaseLock::release(X, 2)));
    let again = Effect::Send(SERVER, Msg::Lock(LeaseLock::acquire(X, (1, 3), TTL)));
    assert_eq!(worker.deliver(WORKERS[0], granted(2, 2)), [release, again], "it comes too late");
}

/// A step's effect, its outcome (kept for deduplication) and its fencing token are logged as one
/// record. A duplicate gets the stored response.
#[test]
fn a_step_is_done_once() {
    let (step, order) = (Step::Reserve, ORDER);
    let mut stock = machine(Role::Stock);
    let forced = Effect::Force(Record::Did { step, order, fence: 1, done: true });
    let answer = |fence| told(did(step, fence, true));
    assert_eq!(stock.deliver(WORKERS[0], Msg::Do { step, order, fence: 1 }), [forced, answer(1)]);
    assert_eq!(stock.deliver(WORKERS[0], Msg::Do { step, order, fence: 1 }), [answer(1)]);
    stock.restart();
    let token = Effect::Force(Record::Token { number: NUMBER, fence: 2 });
    assert_eq!(
        stock.deliver(WORKERS[0], Msg::Do { step, order, fence: 2 }),
        [token, answer(2)],
        "5.9"
    );
    assert_eq!(stock.view().taken.into_values().collect::<Vec<_>>(), [2]);
}

/// An undo with nothing to undo still records its fencing token durably.
#[test]
fn a_step_that_comes_late_is_refused() {
    let (step, order) = (Step::Charge, ORDER);
    let mut payment = machine(Role::Payment);
    let token = Effect::Force(Record::Token { number: NUMBER, fence: 2 });
    let undone = told(Msg::Undone { step, number: NUMBER, fence: 2 });
    assert_eq!(payment.deliver(WORKERS[0], Msg::Undo { step, order, fence: 2 }), [token, undone]);
    payment.restart();
    let stale = told(Msg::Stale { number: NUMBER, fence: 1 });
    assert_eq!(payment.deliver(WORKERS[0], Msg::Do { step, order, fence: 1 }), [stale]);
    assert_eq!(payment.durable(), Durable::default());
}

/// A duplicate does not redo an undone step.
#[test]
fn an_undone_step_stays_undone() {
    let (step, order) = (Step::Reserve, ORDER);
    let mut stock = machine(Role::Stock);
    stock.deliver(WORKERS[0], Msg::Do { step, order, fence: 1 });
    stock.deliver(WORKERS[0], Msg::Undo { step, order, fence: 1 });
    assert_eq!(
        stock.deliver(WORKERS[0], Msg::Do { step, order, fence: 1 }),
        [told(did(step, 1, false))]
    );
    let moves = [false, true].map(|back| Move { step, back, order });
    assert_eq!(stock.durable().moves, moves);
}

/// An order's stage only advances, and a stalled order is offered to each worker in turn.
#[test]
fn the_state_of_an_order_only_goes_on() {
    let mut shipping = machine(Role::Shipping);
    let mut write =
        |stage, fence| shipping.deliver(WORKERS[0], Msg::Write { order: ORDER, stage, fence });
    let wrote = |stage, fence| Effect::Force(Record::Wrote { order: ORDER, stage, fence });
    let told_of = |stage, fence| told(state(stage, fence));
    let (started, paid) = (Stage::Started, Stage::Paid);
    assert_eq!(write(started, 1), [wrote(started, 1), told_of(started, 1)]);
    assert_eq!(write(paid, 1), [wrote(paid, 1), told_of(paid, 1)]);
    assert_eq!(write(started, 1), [told_of(paid, 1)], "a copy");
    let left = |worker| Effect::Send(worker, Msg::Left { number: NUMBER });
    for worker in [WORKERS[0], WORKERS[1], WORKERS[0]] {
        let effects = shipping.fire(Timer::Left(NUMBER));
        assert_eq!(effects, [left(worker)]);
    }
    let read = Msg::Read { number: NUMBER, fence: 2 };
    let token = Effect::Force(Record::Token { number: NUMBER, fence: 2 });
    assert_eq!(shipping.deliver(WORKERS[0], read), [token, told(state(paid, 2))]);
    let late = Msg::Write { order: ORDER, stage: Stage::Completed, fence: 1 };
    assert_eq!(shipping.deliver(WORKERS[0], late), [told(Msg::Stale { number: NUMBER, fence: 1 })]);
    assert_eq!(shipping.durable().ends, []);
}
