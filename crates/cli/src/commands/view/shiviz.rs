//! Exports a run as a ShiViz log, in which each event has its machine's vector clock.

use super::links::links;
use explorer::page::Run;
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The log's header: the regex that ShiViz parses events with, then an empty line, which means that
/// there is no delimiter between runs.
const HEADER: &str = "(?<host>\\S*) (?<clock>{.*})\\n(?<event>.*)\n\n";

pub(super) fn log(run: &Run<'_>) -> String {
    let mut from: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for link in links(run.events).iter().filter(|link| !link.lost) {
        from.entry(link.to).or_default().push(link.from);
    }
    let mut clocks: Vec<BTreeMap<&str, u64>> = vec![BTreeMap::new(); run.names.len()];
    // The regex allows no whitespace in a host name.
    let names: Vec<String> = run.names.iter().map(|name| one_word(name)).collect();
    let mut sent: Vec<BTreeMap<&str, u64>> = Vec::with_capacity(run.events.len());
    let mut text = HEADER.to_owned();
    for (at, event) in run.events.iter().enumerate() {
        let node = event.node.index();
        let (Some(clock), Some(name)) = (clocks.get_mut(node), names.get(node)) else {
            sent.push(BTreeMap::new());
            continue;
        };
        for earlier in from.get(&at).into_iter().flatten() {
            for (name, ticks) in &sent[*earlier] {
                let known = clock.entry(name).or_default();
                *known = (*known).max(*ticks);
            }
        }
        *clock.entry(name).or_default() += 1;
        sent.push(clock.clone());
        let what = format!("{} {}", event.what, event.text).replace(['\n', '\r'], " ");
        let _ = writeln!(text, "{name} {}\n{what}", json!(clock));
    }
    text
}

fn one_word(name: &str) -> String {
    name.split_whitespace().collect::<Vec<_>>().join("-")
}
