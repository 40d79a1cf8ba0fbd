//! Exports a run in Chrome's trace event format, which Perfetto opens. Each machine is a process.

use super::links::links;
use explorer::page::Run;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use world::{EventKind, TraceEvent};

// The thread ids of a machine's two tracks. A client's calls appear above its events.
const CALLS: u32 = 0;
const EVENTS: u32 = 1;

pub(super) fn trace(run: &Run<'_>) -> Value {
    let mut entries: Vec<Value> = Vec::new();
    for (node, name) in run.names.iter().enumerate() {
        let metadata = |what, name: &str, row| {
            let args = json!({ "name": name });
            json!({ "ph": "M", "name": what, "pid": node, "tid": row, "args": args })
        };
        entries.push(metadata("process_name", name, EVENTS));
        entries.push(metadata("thread_name", "events", EVENTS));
    }
    let mut open = BTreeMap::new();
    for event in run.events {
        let call = (event.node, event.origin);
        match event.what {
            EventKind::Invoke => drop(open.insert(call, event)),
            EventKind::Ok | EventKind::Fail | EventKind::Info => {
                let invoked = open.remove(&call);
                entries.extend(invoked.map(|invoked| call_slice(invoked, event)));
            }
            _ => {}
        }
        entries.push(json!({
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
            entries.push(json!({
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
    json!({ "displayTimeUnit": "ms", "traceEvents": entries })
}

/// Returns the slice that spans a call, from its invocation to its completion.
fn call_slice(invoked: &TraceEvent, completed: &TraceEvent) -> Value {
    json!({
        "ph": "X",
        "name": invoked.text,
        "cat": "call",
        "pid": invoked.node.0,
        "tid": CALLS,
        "ts": micros(invoked.at),
        "dur": micros(completed.at - invoked.at),
        "args": { "ends": completed.what.to_string(), "answer": completed.text },
    })
}

/// Converts nanoseconds to the fractional microseconds that the format uses.
fn micros(nanos: u64) -> f64 {
    nanos as f64 / 1000.0
}
