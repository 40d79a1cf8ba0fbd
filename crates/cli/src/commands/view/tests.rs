//! Tests the exporters on one small run: a primary answers a client, and its message to the backup
//! is lost.

use super::{mermaid, perfetto, shiviz};
use explorer::Verdict;
use explorer::page::{Inside, Run};
use node::NodeId;
use serde_json::Value;
use world::{EventKind, Origin, TraceEvent};

fn event(at: u64, node: u16, what: EventKind, peer: Option<u16>, text: &str) -> TraceEvent {
    TraceEvent {
        incarnation: 1,
        origin: Some(Origin::Call(0)),
        peer: peer.map(NodeId),
        nth: u32::from(peer.is_some()),
        ..TraceEvent::new(at * 1_000_000, NodeId(node), what, text)
    }
}

fn with_run<T>(f: impl FnOnce(&Run<'_>) -> T) -> T {
    use EventKind::{Drop, Invoke, Ok, Reply, Request, Send};
    let events = [
        event(0, 2, Invoke, None, "Add { amount: 5 }"),
        event(1, 0, Request, Some(2), "Add { amount: 5 }"),
        event(1, 0, Send, Some(1), "Copy { amount: 5 }"),
        event(1, 0, Reply, Some(2), "Ok(5)"),
        event(2, 1, Drop, Some(0), "lost: Copy { amount: 5 }"),
        event(2, 2, Ok, None, "5"),
    ];
    let names = ["primary", "backup", "client 0"].map(str::to_owned);
    f(&Run {
        title: "pair".into(),
        verdict: &Verdict::violated("pair", "lost", "5 is gone; for good"),
        command: "tribunal replay 4f1c".into(),
        facts: Vec::new(),
        names: &names,
        servers: 2,
        story: &[],
        links: &[],
        events: &events,
        inside: &Inside::default(),
    })
}

#[test]
fn a_sequence_diagram_has_arrows_and_results() {
    let expected = "\
sequenceDiagram
  participant n2 as client 0
  participant n0 as primary
  participant n1 as backup
  n2->>n0: Add amount=5
  n0--xn1: Copy amount=5
  n0->>n2: Ok(5)
  Note over n2: 2 ms ok 5
  Note over n0,n2: VIOLATED lost#58; 5 is gone#59; for good
";
    assert_eq!(with_run(mermaid::diagram), expected);
}

#[test]
fn vector_clocks_follow_messages() {
    let log = with_run(shiviz::log);
    let lines: Vec<&str> = log.lines().skip(2).collect();
    assert_eq!(lines[0], r#"client-0 {"client-0":1}"#);
    assert_eq!(lines[2], r#"primary {"client-0":1,"primary":1}"#);
    // A lost message does not advance the receiver's view of other clocks.
    assert_eq!(lines[8], r#"backup {"backup":1}"#);
    assert_eq!(lines[10], r#"client-0 {"client-0":2,"primary":3}"#);
    assert_eq!(lines.len(), 12);
}

#[test]
fn a_trace_has_calls_and_flows() {
    let trace = with_run(perfetto::trace);
    let events = trace["traceEvents"].as_array().expect("events");
    let of = |phase: &str| events.iter().filter(|event| event["ph"] == phase).count();
    assert_eq!((of("s"), of("f")), (3, 3));
    let call = events.iter().find(|event| event["cat"] == "call").expect("a call");
    assert_eq!((&call["ts"], &call["dur"]), (&Value::from(0.0), &Value::from(2000.0)));
}

#[test]
fn the_page_data_matches_the_events() {
    let data = with_run(|run| run.data());
    assert_eq!(data["servers"], 2);
    assert_eq!(data["message"], "lost: 5 is gone; for good");
    assert_eq!(data["events"][4][3], "drop");
    assert!(data["why"].is_null());
}
