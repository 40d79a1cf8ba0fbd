//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::stock::*;
use crate::testing::{request, unmarked};
use node::testing::Machine;
use node::{Answer, Effect};

type Effects = Vec<Effect<Watch>>;

fn attempt(call: u32, nth: u32) -> Attempt {
    Attempt { operation: request(call), life: 1, nth }
}

fn conn(number: u32) -> Conn {
    Conn { life: 1, number }
}

fn read(call: u32) -> Vec<Command> {
    let (row, answer) = (Key::Row(ITEM), Key::Answer(request(call)));
    vec![Command::Watch(vec![row, answer]), Command::Get(answer), Command::Get(row)]
}

fn sets(call: u32) -> Vec<(Key, Value)> {
    let (row, _) = Row::OPENING.after(SELL).expect("there are some");
    vec![(Key::Row(ITEM), Value::Row(row)), (Key::Answer(request(call)), Value::Answer(SOLD))]
}

fn write(call: u32) -> Vec<Command> {
    let sets = sets(call).into_iter().map(|(key, value)| Command::Set(key, value));
    let mut commands = vec![Command::Multi];
    commands.extend(sets);
    commands.push(Command::Exec);
    commands
}

fn machine(role: Role) -> Machine<Watch> {
    unmarked(WORKER, config(role))
}

/// Creates a store with open connections numbered from 1.
fn store(connections: u32) -> Machine<Watch> {
    let mut store = machine(Role::Store);
    for number in 1..=connections {
        let attempt = attempt(number, 1);
        let effects = store.deliver(ASKER, Msg::Open { attempt });
        assert_eq!(effects, [told(Msg::Opened { attempt, conn: conn(number) })]);
    }
    store
}

/// Sends `commands` as the `nth` pipeline of connection `number`, which serves operation `number`.
fn pipe(store: &mut Machine<Watch>, number: u32, nth: u32, commands: Vec<Command>) -> Effects {
    let (conn, attempt) = (conn(number), attempt(number, 1));
    store.deliver(ASKER, Msg::Pipeline { conn, nth, attempt, commands })
}

fn next(call: u32) -> Timer {
    Timer::Next(request(call))
}

fn replies(number: u32, replies: impl Into<Vec<Reply>>) -> Effect<Watch> {
    told(Msg::Replies { attempt: attempt(number, 1), replies: replies.into() })
}

const NOTHING: [Reply; 3] = [Reply::Ok, Reply::Value(None), Reply::Value(None)];

/// In WATCH → read → MULTI → EXEC, the EXEC returns nil if a watched key was written in between.
#[test]
fn an_exec_whose_watch_is_spoiled_does_nothing() {
    let mut store = store(2);
    assert_eq!(pipe(&mut store, 1, 0, read(1)), [replies(1, NOTHING)]);
    assert_eq!(pipe(&mut store, 2, 0, read(2)), [replies(2, NOTHING)]);
    let done = [Reply::Ok, Reply::Queued, Reply::Queued, Reply::Executed];
    let record = Record::Executed { sets: sets(1) };
    assert_eq!(pipe(&mut store, 1, 1, write(1)), [Effect::Force(record), replies(1, done)]);
    let nil = [Reply::Ok, Reply::Queued, Reply::Queued, Reply::Nil];
    assert_eq!(pipe(&mut store, 2, 1, write(2)), [replies(2, nil)]);
}

/// Any write to a watched key makes EXEC fail, even one that leaves the value unchanged.
#[test]
fn a_write_of_the_same_value_spoils_a_watch() {
    let mut store = store(3);
    pipe(&mut store, 1, 0, read(1));
    pipe(&mut store, 1, 1, write(1));
    pipe(&mut store, 2, 0, read(2));
    pipe(&mut store, 3, 0, vec![Command::Watch(Vec::new())]);
    let (key, value) = sets(1)[0];
    pipe(&mut store, 3, 1, vec![Command::Multi, Command::Set(key, value), Command::Exec]);
    let nil = [Reply::Ok, Reply::Queued, Reply::Queued, Reply::Nil];
    assert_eq!(pipe(&mut store, 2, 1, write(2)), [replies(2, nil)]);
}

/// A duplicate pipeline is ignored, and a gap in the sequence closes the connection.
#[test]
fn a_connection_runs_each_pipeline_once_and_in_order() {
    let mut store = store(2);
    pipe(&mut store, 1, 0, read(1));
    pipe(&mut store, 1, 1, write(1));
    assert_eq!(pipe(&mut store, 1, 1, write(1)), [], "a copy");
    assert_eq!(store.log.len(), 1);
    let closed = |number| told(Msg::Closed { attempt: attempt(number, 1) });
    assert_eq!(pipe(&mut store, 2, 1, write(2)), [closed(2)], "what it read is not watched");
    assert_eq!(pipe(&mut store, 2, 0, read(2)), [closed(2)]);
}

/// A retry opens a new connection, and ignores replies on the old one.
#[test]
fn a_worker_uses_one_connection_for_one_attempt() {
    let mut worker = machine(Role::Worker);
    worker.request(request(1), SELL);
    let opened = |nth, number| Msg::Opened { attempt: attempt(1, nth), conn: conn(number) };
    let effects = worker.deliver(ASKER, opened(1, 7));
    let pipeline =
        Msg::Pipeline { conn: conn(7), nth: 0, attempt: attempt(1, 1), commands: read(1) };
    assert!(effects.contains(&Effect::Send(STORE, pipeline)), "{effects:?}");
    let close = |number| Effect::Send(STORE, Msg::Close { conn: conn(number) });
    assert_eq!(worker.deliver(ASKER, opened(1, 8)), [close(8)], "a second one is not needed");
    let timer = next(1);
    let open = Effect::Send(STORE, Msg::Open { attempt: attempt(1, 2) });
    let wait = Effect::SetTimer { after: 2 * PATIENCE, timer, background: false };
    assert_eq!(worker.fire(next(1)), [close(7), open, wait], "no answer: a new one");
    let late = Msg::Replies { attempt: attempt(1, 1), replies: NOTHING.into() };
    assert_eq!(
        worker.deliver(ASKER, late),
        [],
        "what the old one read is not watched by the new one"
    );
}

/// The worker looks up the operation's stored result before it writes anything.
#[test]
fn an_operation_that_is_done_is_answered_from_the_store() {
    let mut worker = machine(Role::Worker);
    worker.request(request(1), SELL);
    worker.deliver(ASKER, Msg::Opened { attempt: attempt(1, 1), conn: conn(1) });
    let known = Reply::Value(Some(Value::Answer(SOLD)));
    let replies = vec![Reply::Ok, known, Reply::Value(None)];
    let effects = worker.deliver(ASKER, Msg::Replies { attempt: attempt(1, 1), replies });
    let close = Effect::Send(STORE, Msg::Close { conn: conn(1) });
    let cancel = Effect::CancelTimer(next(1));
    let reply = Effect::Reply(request(1), Answer::Ok(SOLD));
    assert_eq!(effects, [close, cancel, reply]);
}

/// After too many conflicts, the worker looks for a stored result once more before it fails, since
/// its own delayed EXEC may have caused the last conflict.
#[test]
fn conflicts_end_an_operation_after_one_more_look() {
    for found in [None, Some(Value::Answer(SOLD))] {
        let mut worker = machine(Role::Worker);
        worker.request(request(1), SELL);
        for nth in 1..=2 {
            worker.deliver(ASKER, Msg::Opened { attempt: attempt(1, nth), conn: conn(nth) });
            let replies = NOTHING.to_vec();
            worker.deliver(ASKER, Msg::Replies { attempt: attempt(1, nth), replies });
            worker.fire(next(1));
            let replies = vec![Reply::Ok, Reply::Queued, Reply::Queued, Reply::Nil];
            let effects = worker.deliver(ASKER, Msg::Replies { attempt: attempt(1, nth), replies });
            assert!(!effects.iter().any(|effect| matches!(effect, Effect::Reply(..))));
            worker.fire(next(1));
        }
        worker.deliver(ASKER, Msg::Opened { attempt: attempt(1, 3), conn: conn(3) });
        let replies = vec![Reply::Ok, Reply::Value(found), Reply::Value(None)];
        let effects = worker.deliver(ASKER, Msg::Replies { attempt: attempt(1, 3), replies });
        let answer = match found {
            None => Answer::Fail("too many conflicts".into()),
            Some(_) => Answer::Ok(SOLD),
        };
        assert!(effects.contains(&Effect::Reply(request(1), answer)), "{effects:?}");
    }
}
