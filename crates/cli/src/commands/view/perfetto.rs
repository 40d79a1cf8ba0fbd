//! A run as a trace of Chrome's format, which Perfetto opens: a process for each machine.

use super::links::links;
use explorer::page::Run;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use world::{Happening, TraceEvent};

/// Rows of a machine: its events, and the calls of a client above them.
const CALLS: u32 = 0;
const EVENTS: u32 = 1;

pub(super) fn trace(run: &Run<'_>) -> Value {
    let mut told: Vec<Value> = Vec::new();
    for (node, name) in run.names.iter().enumerate() {
        let named = |what, name: &str, row| {
            let said = json!({ "name": name });
            json!({ "ph": "M", "name": what, "pid": node, "tid": row, "args": said })
        };
        told.push(named("process_name", name, EVENTS));
        told.push(named("thread_name", "events", EVENTS));
    }
    let mut open = BTreeMap::new();
    for event in run.events {
        let call = (event.node, event.origin);
        match event.what {
            Happening::Invoke => drop(open.insert(call, event)),
            Happening::Ok | Happening::Fail | Happening::Info => {
                let begun = open.remove(&call);
                told.extend(begun.map(|begun| calls(begun, event)));
            }
            _ => {}
        }
        told.push(json!({
            "ph": "X",
            "name": format!("{} {}", event.what, event.text),
            "cat": event.what.to_string(),
            "pid": event.node.0,
            "tid": EVENTS,
            "ts": micros(event.at),
            "dur": 1,
            "args": { "origin": event.origin.map(|origin| origin.to_string()) },
        }));
    }
    for (id, link) in links(run.events).iter().enumerate() {
        for (phase, at) in [("s", link.from), ("f", link.to)] {
            let event = &run.events[at];
            told.push(json!({
                "ph": phase,
                "bp": "e",
                "id": id,
                "name": if link.lost { "lost" } else { "message" },
                "cat": "message",
                "pid": event.node.0,
                "tid": EVENTS,
                "ts": micros(event.at),
            }));
        }
    }
    json!({ "displayTimeUnit": "ms", "traceEvents": told })
}

/// A call from its begin to its end.
fn calls(begun: &TraceEvent, ended: &TraceEvent) -> Value {
    json!({
        "ph": "X",
        "name": begun.text,
        "cat": "call",
        "pid": begun.node.0,
        "tid": CALLS,
        "ts": micros(begun.at),
        "dur": micros(ended.at - begun.at),
        "args": { "ends": ended.what.to_string(), "answer": ended.text },
    })
}

/// The format counts microseconds, with parts of them.
fn micros(nanos: u64) -> f64 {
    nanos as f64 / 1000.0
}
