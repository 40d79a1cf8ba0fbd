//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::orders::{NUMBER, ORDER, PAYMENT, SHIPPING, STOCK, config};
use crate::testing::{answered, request};
use node::Effect;
use node::testing::{Cluster, Machine, forced, sent};

const COORDINATOR: NodeId = NodeId(0);
const PLACE: Op = Op::Place { order: ORDER };

fn cluster() -> Cluster<TryConfirmCancel> {
    Cluster::new([Role::Orchestrator, Role::Stock, Role::Payment, Role::Shipping].map(config))
}

fn stock() -> Machine<TryConfirmCancel> {
    Machine::new(STOCK, config(Role::Stock))
}

/// Calls a branch, and returns the number of forces and whether the call succeeded.
fn told(branch: &mut Machine<TryConfirmCancel>, call: Call, order: Order) -> (usize, bool) {
    let effects = branch.deliver(COORDINATOR, Msg::Call { call, order });
    match sent(&effects)[..] {
        [(COORDINATOR, Msg::Called { done, .. })] => (forced(&effects).len(), done),
        _ => panic!("{effects:?}"),
    }
}

fn taken(node: &Machine<TryConfirmCancel>) -> i64 {
    node.view().taken.values().sum()
}

/// The tries are sent in parallel. Once all have succeeded, every branch is confirmed.
#[test]
fn an_order_is_taken_everywhere() {
    let mut cluster = cluster();
    cluster.request(COORDINATOR, request(1), PLACE);
    assert_eq!(cluster.wire.len(), 3);
    cluster.settle();
    assert_eq!(answered(&cluster[COORDINATOR]), [(1, Ret::Completed)]);
    let moves = |node: NodeId| cluster[node].durable().moves;
    let steps = [STOCK, PAYMENT, SHIPPING].map(moves).concat();
    let steps: Vec<_> = steps.into_iter().map(|change| change.step).collect();
    assert_eq!(steps, [Step::Reserve, Step::Sell, Step::Charge, Step::Ship]);
    assert!(cluster[COORDINATOR].view().open.is_empty());
}

/// If one try is refused, every branch is cancelled, including those that have not answered.
#[test]
fn a_refusal_gives_everything_back() {
    let mut cluster = cluster();
    cluster.request(COORDINATOR, request(1), Op::Place { order: Order { quantity: 4, ..ORDER } });
    assert!(cluster.pass("Call", STOCK));
    assert!(cluster.pass("Called", COORDINATOR));
    let cause = Cause::SoldOut;
    assert_eq!(answered(&cluster[COORDINATOR]), [(1, Ret::Compensated { cause })]);
    let cancels = |(_, _, msg): &&(_, _, Msg)| matches!(msg, Msg::Call { call: Call::Cancel, .. });
    assert_eq!(cluster.wire.iter().filter(cancels).count(), 3);
    cluster.settle();
    assert_eq!([STOCK, PAYMENT].map(|node| taken(&cluster[node])), [0, 0]);
    assert!(cluster[COORDINATOR].view().open.is_empty());
}

/// Try, confirm and cancel are idempotent, because a branch logs each call in the same record as
/// its effect.
#[test]
fn what_comes_twice_is_done_once() {
    for last in [Call::Confirm, Call::Cancel] {
        let mut stock = stock();
        for call in [Call::Try, last] {
            assert_eq!(told(&mut stock, call, ORDER), (1, true));
            stock.restart();
            assert_eq!(told(&mut stock, call, ORDER), (0, true));
        }
        assert_eq!(taken(&stock), if last == Call::Confirm { 2 } else { 0 });
    }
}

/// A cancel that arrives before its try is recorded and succeeds, so the late try is refused.
#[test]
fn a_try_that_its_cancel_has_overtaken_is_refused() {
    let mut stock = stock();
    assert_eq!(told(&mut stock, Call::Cancel, ORDER), (1, true));
    stock.restart();
    assert_eq!(told(&mut stock, Call::Try, ORDER), (0, false));
    assert_eq!(taken(&stock), 0);
}

/// A refusal is not recorded: a duplicate try that succeeds later is cancelled like any other.
#[test]
fn a_refused_try_may_succeed_later() {
    let mut stock = stock();
    let first = Order { number: 6, ..ORDER };
    told(&mut stock, Call::Try, first);
    assert_eq!(told(&mut stock, Call::Try, ORDER), (0, false));
    told(&mut stock, Call::Cancel, first);
    assert_eq!(told(&mut stock, Call::Try, ORDER), (1, true));
    told(&mut stock, Call::Cancel, ORDER);
    assert_eq!(taken(&stock), 0);
}

/// A confirmed order cannot be cancelled.
#[test]
fn after_the_decision_there_is_no_way_back() {
    let mut cluster = cluster();
    cluster.request(COORDINATOR, request(1), PLACE);
    while answered(&cluster[COORDINATOR]).is_empty() {
        cluster.deliver(0);
    }
    cluster.request(COORDINATOR, request(2), Op::Cancel { number: NUMBER });
    cluster.wire.clear();
    cluster.restart(COORDINATOR);
    cluster.request(COORDINATOR, request(3), PLACE);
    let told = [1, 2, 3].map(|call| (call, Ret::Completed));
    assert_eq!(answered(&cluster[COORDINATOR]), told);
    cluster.settle();
    assert_eq!(cluster[STOCK].durable().moves.len(), 2, "it is sold");
}

/// A timeout or a client's cancellation aborts an order whose branches are silent.
#[test]
fn an_order_without_answers_is_given_up() {
    for cause in [Cause::Late, Cause::Cancelled] {
        let mut cluster = cluster();
        cluster.request(COORDINATOR, request(1), PLACE);
        cluster.wire.clear();
        match cause {
            Cause::Late => _ = cluster.fire(COORDINATOR, Timer::Patience(NUMBER)),
            _ => _ = cluster.request(COORDINATOR, request(2), Op::Cancel { number: NUMBER }),
        }
        assert_eq!(answered(&cluster[COORDINATOR])[0], (1, Ret::Compensated { cause }));
        cluster.settle();
        assert!(cluster[COORDINATOR].view().open.is_empty());
    }
}

/// A restarted coordinator resumes the open orders in its log.
#[test]
fn a_restart_forgets_no_order() {
    let mut cluster = cluster();
    cluster.request(COORDINATOR, request(1), PLACE);
    cluster.wire.clear();
    let tries = |effects: &[Effect<TryConfirmCancel>]| {
        let all = sent(effects);
        all.iter().filter(|(_, msg)| matches!(msg, Msg::Call { call: Call::Try, .. })).count()
    };
    assert_eq!(tries(&cluster.restart(COORDINATOR)), 3);
    assert_eq!(tries(&cluster.fire(COORDINATOR, Timer::Answers(NUMBER))), 3);
    cluster.settle();
    assert_eq!(cluster[COORDINATOR].durable().ends, [(NUMBER, End::Completed)]);
}
