//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::stock::OPENING;
use crate::testing::stock::*;
use crate::testing::{request, unmarked};
use node::testing::Machine;
use node::{Answer, Effect};
use std::time::Duration;

fn attempt(call: u32, nth: u32) -> Attempt {
    Attempt { operation: request(call), life: 1, nth }
}

fn sale(expected: Version) -> Update {
    let (row, ret) = Row::OPENING.after(SELL).expect("there are some");
    Update { item: ITEM, expected, row, ret }
}

fn machine(role: Role) -> Machine<Optimistic> {
    unmarked(WORKER, config(role))
}

fn next(call: u32) -> Timer {
    Timer::Next(request(call))
}

fn to_store(msg: Msg) -> Effect<Optimistic> {
    Effect::Send(STORE, msg)
}

fn wait(after: Duration, call: u32) -> Effect<Optimistic> {
    Effect::SetTimer { after, timer: next(call), background: false }
}

/// Creates a worker that has read version 4 and sent its update.
fn writing() -> Machine<Optimistic> {
    let mut worker = machine(Role::Worker);
    worker.request(request(1), SELL);
    worker.deliver(ASKER, Msg::Row { attempt: attempt(1, 1), row: Row::OPENING, version: 4 });
    let effects = worker.fire(next(1));
    let update = Msg::Update { attempt: attempt(1, 1), update: sale(4) };
    assert_eq!(effects, [to_store(update), wait(PATIENCE, 1)]);
    worker
}

/// Models `UPDATE … WHERE id = ? AND version = ?`, which must affect exactly one row.
#[test]
fn a_write_goes_through_at_the_version_that_was_read_and_at_no_other() {
    let mut store = machine(Role::Store);
    let effects = store.deliver(ASKER, Msg::Update { attempt: attempt(1, 1), update: sale(0) });
    let ret = Ret::Sold { number: 1 };
    let record = Record::Updated { operation: request(1), update: sale(0) };
    let done = told(Msg::Done { attempt: attempt(1, 1), ret });
    assert_eq!(effects, [Effect::Force(record), done]);
    let effects = store.deliver(ASKER, Msg::Update { attempt: attempt(2, 1), update: sale(0) });
    assert_eq!(effects, [told(Msg::Conflict { attempt: attempt(2, 1) })]);
}

/// The store compares versions, not values, which avoids the ABA problem.
#[test]
fn a_value_that_is_the_same_again_is_a_conflict() {
    let mut store = machine(Role::Store);
    let same = Update { row: Row::OPENING, ret: Ret::Stocked, ..sale(0) };
    store.deliver(ASKER, Msg::Update { attempt: attempt(1, 1), update: same });
    let effects = store.deliver(ASKER, Msg::Read { attempt: attempt(2, 1), item: ITEM });
    let row = Row { stock: OPENING, sold: 0 };
    assert_eq!(effects, [told(Msg::Row { attempt: attempt(2, 1), row, version: 1 })]);
    let effects = store.deliver(ASKER, Msg::Update { attempt: attempt(3, 1), update: sale(0) });
    assert_eq!(effects, [told(Msg::Conflict { attempt: attempt(3, 1) })]);
}

/// After a conflict the worker retries from a fresh read, a limited number of times.
#[test]
fn a_conflict_begins_from_the_read_and_not_for_ever() {
    let mut worker = writing();
    let effects = worker.deliver(ASKER, Msg::Conflict { attempt: attempt(1, 1) });
    assert!(matches!(effects[..], [Effect::SetTimer { .. }]), "{effects:?}");
    assert_eq!(worker.deliver(ASKER, Msg::Conflict { attempt: attempt(1, 1) }), [], "told twice");
    let effects = worker.fire(next(1));
    let read = Msg::Read { attempt: attempt(1, 2), item: ITEM };
    assert_eq!(effects, [to_store(read), wait(PATIENCE, 1)]);
    worker.deliver(ASKER, Msg::Row { attempt: attempt(1, 2), row: Row::OPENING, version: 5 });
    worker.fire(next(1));
    let effects = worker.deliver(ASKER, Msg::Conflict { attempt: attempt(1, 2) });
    let failed = Effect::Reply(request(1), Answer::Fail("too many conflicts".into()));
    assert_eq!(effects, [Effect::CancelTimer(next(1)), failed]);
}

/// After a timeout the worker looks up its operation id before it writes again.
#[test]
fn an_unknown_write_is_looked_for_before_it_is_tried_again() {
    let mut worker = writing();
    let effects = worker.fire(next(1));
    let read = Msg::Read { attempt: attempt(1, 2), item: ITEM };
    assert_eq!(effects, [to_store(read), wait(2 * PATIENCE, 1)]);
    let ret = Ret::Sold { number: 1 };
    let effects = worker.deliver(ASKER, Msg::Done { attempt: attempt(1, 2), ret });
    let reply = Effect::Reply(request(1), Answer::Ok(ret));
    assert_eq!(effects, [Effect::CancelTimer(next(1)), reply]);
}

/// The operation id is stored in the same record as the row.
#[test]
fn a_restarted_store_still_knows_what_was_done() {
    let mut store = machine(Role::Store);
    store.deliver(ASKER, Msg::Update { attempt: attempt(1, 1), update: sale(0) });
    store.restart();
    let ret = Ret::Sold { number: 1 };
    let effects = store.deliver(ASKER, Msg::Read { attempt: attempt(1, 2), item: ITEM });
    assert_eq!(effects, [told(Msg::Done { attempt: attempt(1, 2), ret })]);
    let effects = store.deliver(ASKER, Msg::Update { attempt: attempt(1, 2), update: sale(1) });
    assert_eq!(effects, [told(Msg::Done { attempt: attempt(1, 2), ret })]);
}

/// Attempts have unique ids, so a late response to an earlier attempt is ignored.
#[test]
fn a_late_conflict_ends_no_later_attempt() {
    let mut worker = writing();
    worker.fire(next(1));
    worker.deliver(ASKER, Msg::Row { attempt: attempt(1, 2), row: Row::OPENING, version: 5 });
    worker.fire(next(1));
    assert_eq!(worker.deliver(ASKER, Msg::Conflict { attempt: attempt(1, 1) }), []);
    let earlier = Attempt { life: 0, ..attempt(1, 2) };
    assert_eq!(worker.deliver(ASKER, Msg::Conflict { attempt: earlier }), []);
}
