//! A workload for each `--checker` and `--txn`.

use crate::objects::counter;
use crate::run::{CLIENTS, Operation, Workload};
use serde_json::{Map, Value, json};
use std::collections::VecDeque;

/// Returns the workload of a checker or a kind of transactions.
pub fn of(name: &str) -> Option<Workload> {
    Some(match name {
        "bank" => bank(),
        "counter" | "g-counter" => counter(1),
        "pn-counter" => counter(-4),
        "set" | "set-full" | "g-set" => growing("add", Value::from),
        "broadcast" => growing("broadcast", Value::from),
        "causal-reverse" => growing("write", Value::from),
        "monotonic" => growing("add", |value| json!({ ":val": value, ":sts": value })),
        "total-queue" => total_queue(),
        "unique-ids" => Box::new(|turn| Operation::ok("generate", Value::Null, json!(turn.unique))),
        "echo" => Box::new(|turn| {
            let text = format!("Please echo {}", turn.unique);
            Operation::ok("echo", json!(text), json!({ ":type": "echo_ok", ":echo": text }))
        }),
        "kafka" => kafka(),
        "long-fork" => long_fork(),
        "list-append" => transactions(":append", |list| json!(list)),
        "rw-register" => transactions(":w", |list| json!(list.last())),
        _ => return None,
    })
}

fn bank() -> Workload {
    let mut balances = [20; 5];
    Box::new(move |turn| {
        if turn.below(2) == 0 {
            let accounts =
                balances.iter().enumerate().map(|(at, balance)| (at.to_string(), json!(balance)));
            return Operation::read(accounts.collect());
        }
        let (from, amount) = (turn.below(5) as usize, 1 + turn.below(5));
        let to = (from + 1 + turn.below(4) as usize) % 5;
        let argument = json!({ ":from": from, ":to": to, ":amount": amount });
        if balances[from] < amount {
            return Operation { f: "transfer", argument, result: None };
        }
        if turn.applies {
            balances[from] -= amount;
            balances[to] += amount;
        }
        Operation::update("transfer", argument)
    })
}

/// Returns a set that only grows. Reads become rarer, so that their total size is linear.
fn growing(f: &'static str, element: fn(u64) -> Value) -> Workload {
    let mut elements = Vec::new();
    Box::new(move |turn| {
        if turn.last || turn.below(turn.unique) == 0 {
            return Operation::read(elements.iter().copied().map(element).collect());
        }
        elements.extend(turn.applies.then_some(turn.unique));
        Operation::update(f, element(turn.unique))
    })
}

fn total_queue() -> Workload {
    let mut items = VecDeque::new();
    Box::new(move |turn| {
        if turn.last {
            return Operation::ok("drain", Value::Null, items.drain(..).collect());
        }
        if turn.below(2) == 0 {
            items.extend(turn.applies.then_some(turn.unique));
            return Operation::update("enqueue", json!(turn.unique));
        }
        // An element is delivered again unless the client acknowledges it.
        let item = if turn.answered { items.pop_front() } else { None };
        Operation { f: "dequeue", argument: Value::Null, result: item.map(Value::from) }
    })
}

fn kafka() -> Workload {
    const KEYS: [&str; 3] = ["a", "b", "c"];
    let mut logs: [Vec<(usize, u64)>; 3] = Default::default();
    // By client: its position in each log, once it has assigned them.
    let mut positions: [Option<[usize; 3]>; CLIENTS] = [None; CLIENTS];
    Box::new(move |turn| {
        let Some(positions) = &mut positions[turn.client] else {
            positions[turn.client] = turn.answered.then_some([0; 3]);
            return Operation::update("assign", json!(KEYS));
        };
        if !turn.last && turn.below(2) == 0 {
            let index = turn.below(3) as usize;
            let (key, message) = (KEYS[index], (logs[index].len(), turn.unique));
            logs[index].extend(turn.applies.then_some(message));
            let asked = json!([[":send", key, turn.unique]]);
            return Operation::ok("send", asked, json!([[":send", key, message]]));
        }
        let mut polled = Map::new();
        for ((key, log), position) in KEYS.into_iter().zip(&logs).zip(positions) {
            if turn.answered && *position < log.len() {
                polled.insert(key.to_owned(), json!(log[*position..]));
                *position = log.len();
            }
        }
        Operation::ok("poll", json!([[":poll"]]), json!([[":poll", polled]]))
    })
}

/// Returns keys that are each written once, and read in pairs.
fn long_fork() -> Workload {
    let mut values: Vec<Option<u64>> = Vec::new();
    Box::new(move |turn| {
        let next = values.len();
        if turn.below(2) == 0 {
            values.push(turn.applies.then_some(1));
            return Operation::update("write", json!([[":w", next, 1]]));
        }
        let first = next.saturating_sub(turn.below(4) as usize) / 2 * 2;
        let keys = [first, first + 1];
        let asked = keys.map(|key| json!([":r", key, null]));
        Operation::ok(
            "read",
            json!(asked),
            json!(keys.map(|key| json!([":r", key, values.get(key)]))),
        )
    })
}

/// Returns transactions as Elle generates them: up to 4 micro-operations on 10 active keys, each of
/// which is retired after 32 writes.
fn transactions(write: &'static str, read: fn(&[u64]) -> Value) -> Workload {
    // Each active key, how many writes to it were attempted, and those that took effect.
    let mut active: Vec<(u64, u64, Vec<u64>)> = (0..10).map(|key| (key, 0, Vec::new())).collect();
    Box::new(move |turn| {
        let (mut asked, mut done) = (Vec::new(), Vec::new());
        for _ in 0..=turn.below(4) {
            let (key, attempts, values) = &mut active[turn.below(10) as usize];
            if turn.below(2) == 0 {
                asked.push(json!([":r", key, null]));
                done.push(json!([":r", key, read(values)]));
                continue;
            }
            *attempts += 1;
            values.extend(turn.applies.then_some(*attempts));
            asked.push(json!([write, key, attempts]));
            done.push(json!([write, key, attempts]));
            if *attempts == 32 {
                (*key, *attempts, *values) = (*key + 10, 0, Vec::new());
            }
        }
        Operation::ok("txn", asked.into(), done.into())
    })
}
