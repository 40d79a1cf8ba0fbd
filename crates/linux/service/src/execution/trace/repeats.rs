//! Shortens a trace by merging repeated file events. A single source line can make a database write
//! to a file many times.

use crate::execution::state::trace::RunEvent;
use world::{EventKind, TraceEvent};

/// Merges consecutive writes and syncs of one file, from one source line, into a single event.
pub(in crate::execution) fn merge_repeats(events: &[RunEvent]) -> Vec<RunEvent> {
    let mut merged = Vec::new();
    for run in events.chunk_by(|a, b| a.node == b.node && a.file == b.file && a.site == b.site) {
        let [_, _, .., last @ RunEvent { file: Some(file), .. }] = run else {
            merged.extend_from_slice(run);
            continue;
        };
        let writes = run.iter().filter(|event| event.what == EventKind::Persist).count();
        let synced = if last.what == EventKind::Force { " and syncs it" } else { "" };
        let text = format!("{file} {writes} times{synced}");
        let mut event = TraceEvent { what: EventKind::Persist, text, ..last.trace.clone() };
        last.site.iter().for_each(|line| event.set_site(line));
        merged.push(event.into());
    }
    merged
}

#[test]
fn repeated_writes_from_one_line_are_merged() {
    let event = |node, what, text: &str, line: &str| {
        let mut event = TraceEvent::new(0, node::NodeId(node), what, text);
        event.set_site(line);
        RunEvent { file: Some("db".to_owned()), ..event.into() }
    };
    let write = |node, line| event(node, EventKind::Persist, "9 bytes to db", line);
    let sync = |node, line| event(node, EventKind::Force, "db", line);
    let events = [
        write(0, "a:1"),
        sync(0, "a:1"),
        write(0, "a:2"),
        write(0, "a:2"),
        sync(0, "a:2"),
        write(1, "a:2"),
    ];
    let texts: Vec<String> =
        merge_repeats(&events).into_iter().map(|event| event.trace.text).collect();
    let expected =
        ["9 bytes to db · a:1", "db · a:1", "db 2 times and syncs it · a:2", "9 bytes to db · a:2"];
    assert_eq!(texts, expected);
}
