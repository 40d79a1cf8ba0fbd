//! A run as a sequence diagram of Mermaid, small enough for an issue.

use super::links::links;
use explorer::page::Run;
use explorer::{Verdict, story};
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use world::{Happening, Origin, TraceEvent};

/// Arrows at most: more are not read, and GitHub draws no very large ones.
const ARROWS: usize = 60;
/// Letters of a text at most.
const LETTERS: usize = 80;

pub(super) fn diagram(run: &Run<'_>) -> String {
    let links = links(run.events);
    // What follows from calls and faults first, and of that what came last.
    let caused =
        |event: &TraceEvent| matches!(event.origin, Some(Origin::Call(_) | Origin::Fault(_)));
    let mut chosen: Vec<_> = links.iter().collect();
    chosen.sort_by_key(|link| (!caused(&run.events[link.to]), usize::MAX - link.to));
    chosen.truncate(ARROWS);
    let arrows: BTreeMap<usize, _> = chosen.into_iter().map(|link| (link.to, link)).collect();
    let notes = run.events.iter().enumerate().filter(|(_, event)| is_told(event));
    let notes: BTreeMap<usize, &TraceEvent> = notes.collect();

    let mut text = "sequenceDiagram\n".to_owned();
    let ends = arrows.values().flat_map(|link| [link.from, link.to]);
    let machines = ends.chain(notes.keys().copied()).map(|at| run.events[at].node);
    let machines: BTreeSet<_> = machines.collect();
    let (clients, servers): (Vec<&NodeId>, Vec<&NodeId>) =
        machines.iter().partition(|node| name(run, node.index()).starts_with("client "));
    for node in clients.into_iter().chain(servers) {
        let _ = writeln!(text, "  participant n{} as {}", node.0, plain(name(run, node.index())));
    }
    let steps: BTreeSet<usize> = arrows.keys().chain(notes.keys()).copied().collect();
    for at in steps {
        if let Some(link) = arrows.get(&at) {
            let (from, to) = (&run.events[link.from], &run.events[link.to]);
            let arrow = if link.lost { "--x" } else { "->>" };
            let said = plain(&story::terse(&from.text));
            let _ = writeln!(text, "  n{}{arrow}n{}: {said}", from.node.0, to.node.0);
        }
        if let Some(event) = notes.get(&at) {
            let (at, said) = (story::time(event.at), plain(&story::terse(&event.text)));
            let _ = writeln!(text, "  Note over n{}: {at} {} {said}", event.node.0, event.what);
        }
    }
    let last = machines.first().zip(machines.last());
    if let (Some((first, last)), Verdict::Violated(anomaly)) = (last, run.verdict) {
        let over = if first == last {
            format!("n{}", first.0)
        } else {
            format!("n{},n{}", first.0, last.0)
        };
        let _ = writeln!(text, "  Note over {over}: VIOLATED {}", escaped(&anomaly.to_string()));
    }
    text
}

/// Whether an event is a note: faults, and what clients were told.
fn is_told(event: &TraceEvent) -> bool {
    matches!(event.what, Happening::Fault | Happening::Ok | Happening::Fail | Happening::Info)
        || event.what == Happening::Boot && event.incarnation > 1
}

fn name<'a>(run: &'a Run<'_>, node: usize) -> &'a str {
    run.names.get(node).map_or("", String::as_str)
}

/// A text of few letters.
fn plain(text: &str) -> String {
    let mut short: String = text.chars().take(LETTERS).collect();
    if text.chars().nth(LETTERS).is_some() {
        short.push('…');
    }
    escaped(&short)
}

/// A text that Mermaid takes for nothing else: what means something to it stands as its number.
fn escaped(text: &str) -> String {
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
    fn texts_mean_nothing_to_mermaid() {
        assert_eq!(escaped("a;b\n%%{x}<br>"), "a#59;b #37;#37;{x}#60;br#62;");
        assert_eq!(plain(&"é".repeat(81)).chars().count(), 81);
    }
}
