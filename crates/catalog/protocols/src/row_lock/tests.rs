//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::request;
use crate::testing::stock::*;
use node::testing::Machine;
use node::{Answer as Told, Effect, EffectKind};

type Effects = Vec<Effect<RowLock>>;

const IDLE: Duration = Duration::from_millis(52);
const LOCK: Statement = Statement::SelectForUpdate { item: ITEM };

fn attempt(call: u32, nth: u32) -> Attempt {
    Attempt { operation: request(call), life: 1, nth }
}

fn conn(number: u32) -> Conn {
    Conn { life: 1, number }
}

fn sold(row: Row) -> (Row, Ret) {
    row.after(SELL).expect("there are some")
}

fn committed(call: u32) -> Record {
    let (row, ret) = sold(Row::OPENING);
    Record::Committed { operation: request(call), item: ITEM, row, ret }
}

/// Creates a node that leaves coverage marks and timers out of the effects that it returns.
fn machine(role: Role) -> Machine<RowLock> {
    let mut machine = Machine::new(WORKER, config(role));
    machine.ignore = &[EffectKind::SetTimer, EffectKind::CancelTimer, EffectKind::Mark];
    machine
}

/// Creates a store with open connections numbered from 1. Connection n serves operation n.
fn store(connections: u32) -> Machine<RowLock> {
    let mut store = machine(Role::Store);
    (1..=connections).for_each(|number| open(&mut store, number));
    store
}

fn open(store: &mut Machine<RowLock>, number: u32) {
    let (attempt, conn) = (attempt(number, 1), Conn { life: store.incarnation, number });
    let effects = store.deliver(ASKER, Msg::Open { attempt, idle: IDLE });
    assert_eq!(effects, [told(Msg::Opened { attempt, conn })]);
}

/// Runs `statement` as the `nth` statement of connection `number`.
fn run(store: &mut Machine<RowLock>, number: u32, nth: u32, statement: Statement) -> Effects {
    let (attempt, conn) = (attempt(number, 1), Conn { life: store.incarnation, number });
    store.deliver(ASKER, Msg::Run { conn, nth, attempt, statement })
}

fn ran(number: u32, answer: Answer) -> Effect<RowLock> {
    told(Msg::Ran { attempt: attempt(number, 1), answer })
}

fn locked(number: u32, row: Row) -> Effect<RowLock> {
    ran(number, Answer::Locked { row, done: None })
}

fn update(row: Row) -> Statement {
    let (row, ret) = sold(row);
    Statement::Update { row, ret }
}

/// The next waiter gets the lock after COMMIT, and reads the updated row.
#[test]
fn a_row_is_read_when_it_is_locked() {
    let mut store = store(2);
    assert_eq!(run(&mut store, 1, 0, LOCK), [locked(1, Row::OPENING)]);
    assert_eq!(run(&mut store, 2, 0, LOCK), [], "it waits in line");
    assert_eq!(run(&mut store, 1, 1, update(Row::OPENING)), [ran(1, Answer::Updated)]);
    let effects = run(&mut store, 1, 2, Statement::Commit);
    let (row, _) = sold(Row::OPENING);
    let force = Effect::Force(committed(1));
    assert_eq!(effects, [force, ran(1, Answer::Committed), locked(2, row)]);
}

/// A connection that ends, by an idle timeout or by `Close`, rolls back and releases its lock.
#[test]
fn a_connection_that_ends_rolls_back_and_releases() {
    let silence = |store: &mut Machine<RowLock>| store.fire(Timer::Idle(conn(1)));
    let closed = |store: &mut Machine<RowLock>| store.deliver(ASKER, Msg::Close { conn: conn(1) });
    for end in [silence, closed] {
        let mut store = store(2);
        run(&mut store, 1, 0, LOCK);
        run(&mut store, 1, 1, update(Row::OPENING));
        run(&mut store, 2, 0, LOCK);
        assert_eq!(end(&mut store), [locked(2, Row::OPENING)]);
        let closed = told(Msg::Closed { attempt: attempt(1, 1) });
        assert_eq!(run(&mut store, 1, 2, Statement::Commit), [closed], "it has nothing to commit");
        assert_eq!(store.log, []);
    }
}

/// A connection that closes while waiting leaves the queue.
#[test]
fn a_closed_connection_leaves_the_line() {
    let mut store = store(3);
    for number in 1..=3 {
        run(&mut store, number, 0, LOCK);
    }
    assert_eq!(store.deliver(ASKER, Msg::Close { conn: conn(2) }), []);
    assert_eq!(store.deliver(ASKER, Msg::Close { conn: conn(1) }), [locked(3, Row::OPENING)]);
}

/// A duplicate statement is ignored, and a gap in the sequence closes the connection.
#[test]
fn a_connection_runs_each_statement_once_and_in_order() {
    let mut store = store(2);
    run(&mut store, 1, 0, LOCK);
    assert_eq!(run(&mut store, 1, 0, LOCK), [], "a copy");
    run(&mut store, 2, 0, LOCK);
    let closed = told(Msg::Closed { attempt: attempt(1, 1) });
    assert_eq!(run(&mut store, 1, 2, Statement::Commit), [locked(2, Row::OPENING), closed]);
}

/// The operation id is stored with the data, and looked up under the row lock.
#[test]
fn an_operation_that_is_done_is_found() {
    let mut store = store(1);
    for (nth, statement) in (0..).zip([LOCK, update(Row::OPENING), Statement::Commit]) {
        run(&mut store, 1, nth, statement);
    }
    assert_eq!(store.log, [committed(1)]);
    store.restart();
    open(&mut store, 1);
    let (row, ret) = sold(Row::OPENING);
    assert_eq!(run(&mut store, 1, 0, LOCK), [ran(1, Answer::Locked { row, done: Some(ret) })]);
    let mut worker = machine(Role::Worker);
    worker.request(request(1), SELL);
    worker.deliver(ASKER, Msg::Opened { attempt: attempt(1, 1), conn: conn(1) });
    let answer = Answer::Locked { row, done: Some(ret) };
    let effects = worker.deliver(ASKER, Msg::Ran { attempt: attempt(1, 1), answer });
    let close = Effect::Send(STORE, Msg::Close { conn: conn(1) });
    assert_eq!(effects, [close, Effect::Reply(request(1), Told::Ok(SOLD))]);
}

/// If COMMIT gets no response, the worker retries on a new connection, and so in a new transaction.
#[test]
fn a_commit_without_an_answer_is_looked_for_on_a_new_connection() {
    let mut worker = machine(Role::Worker);
    worker.request(request(1), SELL);
    worker.deliver(ASKER, Msg::Opened { attempt: attempt(1, 1), conn: conn(7) });
    let row = Row::OPENING;
    let lock = Msg::Ran { attempt: attempt(1, 1), answer: Answer::Locked { row, done: None } };
    worker.deliver(ASKER, lock.clone());
    let send = |nth, statement| {
        Effect::Send(STORE, Msg::Run { conn: conn(7), nth, attempt: attempt(1, 1), statement })
    };
    assert_eq!(worker.fire(Timer::Next(request(1))), [send(1, update(row))]);
    let answer = Answer::Updated;
    let effects = worker.deliver(ASKER, Msg::Ran { attempt: attempt(1, 1), answer });
    assert_eq!(effects, [send(2, Statement::Commit)]);
    let close = Effect::Send(STORE, Msg::Close { conn: conn(7) });
    let open = Msg::Open { attempt: attempt(1, 2), idle: THINK + 2 * PATIENCE };
    let effects = worker.fire(Timer::Next(request(1)));
    assert_eq!(effects, [close, Effect::Send(STORE, open)]);
    assert_eq!(worker.deliver(ASKER, lock), [], "what the old one has locked is not the new one's");
}
