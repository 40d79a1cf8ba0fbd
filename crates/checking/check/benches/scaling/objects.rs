//! A workload for each `--model`.

use crate::run::{Operation, Turn, Workload};
use serde_json::{Value, json};
use std::collections::{BTreeSet, VecDeque};

/// The name of Jepsen's usual register workload, which writes only five different values.
pub const FEW_VALUES: &str = "cas-register of 5 values";

/// Returns the workload of a model.
pub fn of(model: &str) -> Option<Workload> {
    Some(match model {
        "cas-register" => register(|turn| turn.unique),
        FEW_VALUES => register(|turn| turn.below(5)),
        "multi-register" => multi_register(),
        "kv" => key_value(),
        "counter" => counter(1),
        "fetch-and-add" => fetch_and_add(),
        "mutex" | "owner-mutex" => lock(1, false),
        "reentrant-mutex" => lock(2, false),
        "fenced-mutex" => lock(1, true),
        "reentrant-fenced-mutex" => lock(2, true),
        "set" => set(),
        "queue" => container("enqueue", "dequeue", VecDeque::pop_front),
        "stack" => container("push", "pop", VecDeque::pop_back),
        "log" => log(),
        _ => return None,
    })
}

/// Sets `place` if the operation takes effect.
fn store<T>(turn: &Turn<'_>, place: &mut T, value: T) {
    if turn.applies {
        *place = value;
    }
}

fn register(draw: fn(&mut Turn<'_>) -> u64) -> Workload {
    let mut held: Option<u64> = None;
    Box::new(move |turn| {
        let new = draw(turn);
        let operation = match (turn.below(3), held) {
            (0, _) => return Operation::read(json!(held)),
            (1, Some(old)) => Operation::update("cas", json!([old, new])),
            _ => Operation::update("write", json!(new)),
        };
        store(turn, &mut held, Some(new));
        operation
    })
}

fn multi_register() -> Workload {
    let mut registers: [Option<u64>; 5] = [None; 5];
    Box::new(move |turn| {
        let (mut after, mut asked, mut done) = (registers, Vec::new(), Vec::new());
        for _ in 0..=turn.below(3) {
            let key = turn.below(5) as usize;
            if turn.below(2) == 0 {
                asked.push(json!([":read", key, null]));
                done.push(json!([":read", key, after[key]]));
            } else {
                after[key] = Some(turn.unique);
                asked.push(json!([":write", key, turn.unique]));
                done.push(json!([":write", key, turn.unique]));
            }
        }
        store(turn, &mut registers, after);
        Operation::ok("txn", asked.into(), done.into())
    })
}

fn key_value() -> Workload {
    let mut texts: [String; 5] = Default::default();
    Box::new(move |turn| {
        let index = turn.below(5) as usize;
        let (key, held, new) = (index.to_string(), &mut texts[index], format!("x{}y", turn.unique));
        let (f, after) = match turn.below(5) {
            0 => ("put", new.clone()),
            1 | 2 => ("append", format!("{held}{new}")),
            _ => return Operation::ok("get", json!([key, null]), json!([key, held])),
        };
        store(turn, held, after);
        Operation::update(f, json!([key, new]))
    })
}

/// Returns a counter whose additions are from `least` to 4.
pub fn counter(least: i64) -> Workload {
    let mut total = 0;
    Box::new(move |turn| {
        if turn.last || turn.below(2) == 0 {
            return Operation::read(json!(total));
        }
        let amount = least + turn.below((5 - least) as u64) as i64;
        total += if turn.applies { amount } else { 0 };
        Operation::update("add", json!(amount))
    })
}

fn fetch_and_add() -> Workload {
    let mut total = 0;
    Box::new(move |turn| {
        if turn.below(2) == 0 {
            return Operation::read(json!(total));
        }
        let (before, amount) = (total, 1 + turn.below(4));
        store(turn, &mut total, before + amount);
        Operation::ok("fetch-and-add", json!(amount), json!(before))
    })
}

/// Returns a lock that its holder may acquire `depth` times.
fn lock(depth: u32, fenced: bool) -> Workload {
    let (mut holder, mut holds, mut fence) = (0, 0, 0);
    Box::new(move |turn| {
        let (client, before) = (turn.client, holds);
        let plain = json!({ ":client": client });
        if holds > 0 && holder != client {
            return Operation { f: "acquire", argument: plain, result: None };
        }
        if holds == 0 {
            (holder, fence) = (client, turn.unique);
        }
        let token =
            if fenced { json!({ ":client": client, ":fence": fence }) } else { plain.clone() };
        if holds == 0 || holds < depth && turn.below(2) == 0 {
            store(turn, &mut holds, before + 1);
            return Operation::ok("acquire", plain, token);
        }
        store(turn, &mut holds, before - 1);
        Operation::update("release", token)
    })
}

/// Returns a set of at most 16 elements, each of which is added once.
fn set() -> Workload {
    let mut elements = BTreeSet::new();
    Box::new(move |turn| match (turn.below(3), elements.first().copied()) {
        (0, _) => Operation::read(json!(elements)),
        (choice, Some(oldest)) if choice == 1 || elements.len() == 16 => {
            if turn.applies {
                elements.remove(&oldest);
            }
            Operation::update("remove", json!(oldest))
        }
        _ => {
            elements.extend(turn.applies.then_some(turn.unique));
            Operation::update("add", json!(turn.unique))
        }
    })
}

fn container(
    put: &'static str,
    take: &'static str,
    pop: fn(&mut VecDeque<u64>) -> Option<u64>,
) -> Workload {
    let mut items = VecDeque::new();
    Box::new(move |turn| {
        if turn.below(2) == 0 {
            items.extend(turn.applies.then_some(turn.unique));
            return Operation::update(put, json!(turn.unique));
        }
        let item = if turn.applies { pop(&mut items) } else { None };
        Operation::ok(take, Value::Null, item.map_or(json!(":empty"), Value::from))
    })
}

fn log() -> Workload {
    let mut entries = Vec::new();
    Box::new(move |turn| {
        let end = entries.len();
        if turn.below(2) == 0 {
            entries.extend(turn.applies.then_some(turn.unique));
            return Operation::ok("append", json!(turn.unique), json!(end));
        }
        let offset = turn.below(end as u64 + 1);
        let entry = entries.get(offset as usize).map_or(json!(":end"), |entry| json!(entry));
        Operation::ok("read", json!(offset), entry)
    })
}
