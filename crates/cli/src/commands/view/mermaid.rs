//! Exports a run as a Mermaid sequence diagram that is small enough for a GitHub issue.

use super::links::links;
use explorer::page::Run;
use explorer::{Verdict, trace};
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use world::{EventKind, Origin, TraceEvent};

/// The maximum number of arrows. Larger diagrams are unreadable, and GitHub does not render very
/// large ones.
const MAX_ARROWS: usize = 60;
/// The maximum length of a label, in characters.
const MAX_LABEL: usize = 80;

pub(super) fn diagram(run: &Run<'_>) -> String {
    let links = links(run.events);
    // Prefer messages that a call or a fault caused, and among those the latest.
    let caused =
        |event: &TraceEvent| matches!(event.origin, Some(Origin::Call(_) | Origin::Fault(_)));
    let mut chosen: Vec<_> = links.iter().collect();
    chosen.sort_by_key(|link| (!caused(&run.events[link.to]), usize::MAX - link.to));
    chosen.truncate(MAX_ARROWS);
    let arrows: BTreeMap<usize, _> = chosen.into_iter().map(|link| (link.to, link)).collect();
    let notes = run.events.iter().enumerate().filter(|(_, event)| is_note(event));
    let notes: BTreeMap<usize, &TraceEvent> = notes.collect();

    let mut text = "sequenceDiagram\n".to_owned();
    let ends = arrows.values().flat_map(|link| [link.from, link.to]);
    let machines = ends.chain(notes.keys().copied()).map(|at| run.events[at].node);
    let machines: BTreeSet<_> = machines.collect();
    let (clients, servers): (Vec<&NodeId>, Vec<&NodeId>) =
        machines.iter().partition(|node| node.index() >= run.servers);
    for node in clients.into_iter().chain(servers) {
        let _ = writeln!(text, "  participant n{} as {}", node.0, label(name(run, node.index())));
    }
    let steps: BTreeSet<usize> = arrows.keys().chain(notes.keys()).copied().collect();
    for at in steps {
        if let Some(link) = arrows.get(&at) {
            let (from, to) = (&run.events[link.from], &run.events[link.to]);
            let arrow = if link.lost { "--x" } else { "->>" };
            let caption = label(&trace::terse(&from.text));
            let _ = writeln!(text, "  n{}{arrow}n{}: {caption}", from.node.0, to.node.0);
        }
        if let Some(event) = notes.get(&at) {
            let (at, caption) = (trace::time(event.at), label(&trace::terse(&event.text)));
            let _ = writeln!(text, "  Note over n{}: {at} {} {caption}", event.node.0, event.what);
        }
    }
    let last = machines.first().zip(machines.last());
    if let (Some((first, last)), Verdict::Violated(anomaly)) = (last, run.verdict) {
        let over = if first == last {
            format!("n{}", first.0)
        } else {
            format!("n{},n{}", first.0, last.0)
        };
        let _ = writeln!(text, "  Note over {over}: VIOLATED {}", escape(&anomaly.to_string()));
    }
    text
}

/// Returns whether an event is drawn as a note: a fault, a restart or the result of a call.
fn is_note(event: &TraceEvent) -> bool {
    matches!(event.what, EventKind::Fault | EventKind::Ok | EventKind::Fail | EventKind::Info)
        || event.what == EventKind::Boot && event.incarnation > 1
}

fn name<'a>(run: &'a Run<'_>, node: usize) -> &'a str {
    run.names.get(node).map_or("", String::as_str)
}

/// Truncates and escapes a label.
fn label(text: &str) -> String {
    let mut short: String = text.chars().take(MAX_LABEL).collect();
    if text.chars().nth(MAX_LABEL).is_some() {
        short.push('…');
    }
    escape(&short)
}

/// Replaces the characters that are special to Mermaid with entity codes.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            c if c.is_control() => escaped.push(' '),
            '#' | ';' | '<' | '>' | '&' | '%' | ':' | '"' | '`' => {
                let _ = write!(escaped, "#{};", u32::from(c));
            }
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_escaped_and_truncated() {
        assert_eq!(escape("a;b\n%%{x}<br>"), "a#59;b #37;#37;{x}#60;br#62;");
        assert_eq!(label(&"é".repeat(81)).chars().count(), 81);
    }
}
