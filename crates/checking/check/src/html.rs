//! Collects the data for the HTML page of a recorded history: its events, and the evidence of a
//! violation.

use crate::plan::Checked;
use crate::recorded::{Evidence, Finding, Shown};
use checkers::isolation::{Level, Standing, Witness};
use checkers::{Explanation, OperationText, Verdict};
use history::recorded::{Format, Kind, Process, Recorded, read};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of events to draw. In a longer history, only the events around the violation
/// are drawn.
const EVENTS: usize = 4_000;
/// The maximum number of processes that get a column.
const COLUMNS: usize = 12;
/// How many trailing operations of a linearization to show.
const LISTED: usize = 12;
/// Functions whose result is shown even if it is `nil`.
const QUERIES: [&str; 4] = ["read", "txn", "dequeue", "get"];
/// The maximum number of isolation anomalies to show.
const WITNESSES: usize = 3;

/// Returns the page's data, in the format that `html_report` reads.
pub(super) fn data(checked: &Checked, finding: &Finding, command: &str, text: &str) -> Value {
    let (verdict, message) = match &finding.verdict {
        Verdict::Holds => ("holds", format!("no violation of {}", checked.against)),
        Verdict::Unknown(why) => ("unknown", why.clone()),
        Verdict::Violated(anomaly) => ("violated", anomaly.to_string()),
    };
    let lines = finding.evidence.as_ref().map_or_default(evidence_lines);
    let timeline = Timeline::new(checked.format, text, &lines);
    let evidence = finding.evidence.as_ref().map(|evidence| match &evidence.shown {
        Shown::NoOrder(explanation) => timeline.no_order(explanation, evidence),
        Shown::Phenomena(witnesses, standing) => timeline.phenomena(witnesses, standing, evidence),
    });
    let Finding { operations, unknown, .. } = finding;
    let size = format!("{operations} ({unknown} with unknown outcome)");
    let mut facts = vec![("operations", size), ("checked with", checked.against.clone())];
    facts.extend(checked.assumptions.iter().map(|assumption| ("assumed", assumption.clone())));
    facts.extend(checked.ignored.iter().map(|flag| ("ignored", (*flag).to_owned())));
    facts.push(("method", finding.method.clone()));
    json!({
        "kind": "history",
        "title": checked.file,
        "verdict": verdict,
        "message": message,
        "command": command,
        "facts": facts,
        "names": timeline.names,
        "servers": 0,
        "events": timeline.events,
        "evidence": evidence,
    })
}

/// Returns the lines on which the operations in the evidence begin and end.
pub(super) fn evidence_lines(evidence: &Evidence) -> BTreeSet<usize> {
    let ends = |told: &OperationText| [Some(told.invoked), told.completed].into_iter().flatten();
    let lines: Vec<u32> = match &evidence.shown {
        Shown::NoOrder(explanation) => {
            let Explanation { culprit, core, ended_by, .. } = &**explanation;
            let all = core.iter().chain([culprit]).chain(ended_by);
            all.flat_map(ends).map(|event| evidence.line(event)).collect()
        }
        Shown::Phenomena(witnesses, _) => {
            let named = witnesses.iter().take(WITNESSES).flat_map(|witness| &witness.transactions);
            let lines = named.map(|named| evidence.lines_of(named.op));
            lines.flat_map(|(begin, end)| [Some(begin), end]).flatten().collect()
        }
    };
    lines.into_iter().map(|line| line as usize).collect()
}

/// The columns and events to draw.
struct Timeline {
    names: Vec<String>,
    events: Vec<Value>,
    /// The index of each invocation in `events`, by line.
    begins: BTreeMap<usize, usize>,
    /// The text of each invocation, by line.
    requests: BTreeMap<usize, String>,
}

impl Timeline {
    fn new(format: Format, text: &str, shown: &BTreeSet<usize>) -> Self {
        // A parse error would have ended the command already.
        let all: Vec<Recorded<'_>> = read(format, text).map_while(Result::ok).collect();
        let window = window(&all, shown);
        let is_shown = |recorded: &&Recorded<'_>| shown.contains(&recorded.line);
        let is_fault = |recorded: &&Recorded<'_>| !recorded.process.is_client();
        // Fault injectors and the processes in the evidence get columns first.
        let mut columns: Vec<&Process<'_>> = Vec::new();
        let first = window.iter().filter(is_fault).chain(window.iter().filter(is_shown));
        for Recorded { process, .. } in first.chain(window) {
            if columns.len() < COLUMNS && !columns.contains(&process) {
                columns.push(process);
            }
        }
        // Fault injectors go on the left, where they are visible without scrolling.
        columns.sort_by_cached_key(|process| {
            let number = if let Process::Number(number) = process { Some(*number) } else { None };
            (number, name(process))
        });
        let names = columns.iter().copied().map(name).collect();
        let mut timeline =
            Self { names, events: Vec::new(), begins: BTreeMap::new(), requests: BTreeMap::new() };
        let mut call = vec![0; timeline.names.len()];
        let mut given = vec![String::new(); timeline.names.len()];
        for recorded in window {
            let Some(lane) = columns.iter().position(|known| **known == recorded.process) else {
                continue;
            };
            let (what, mut text) = describe(recorded);
            if what == "invoke" {
                call[lane] += 1;
                given[lane] = recorded.value.to_string();
                timeline.begins.entry(recorded.line).or_insert(timeline.events.len());
                timeline.requests.insert(recorded.line, text.clone());
            }
            if QUERIES.contains(&&*recorded.f) {
                if what == "ok" && text.is_empty() {
                    "nil".clone_into(&mut text);
                }
            } else if matches!(what, "ok" | "fail") && text == given[lane] {
                // Many histories echo a write's argument as its result.
                text.clear();
            }
            let origin = format!("call {}", call[lane]);
            let event = json!([recorded.line, lane, 0, what, -1, 0, origin, text, ""]);
            timeline.events.push(event);
        }
        timeline
    }

    /// Builds the page's `Operation`: a label, and the index of the invocation on `line` (-1 if it
    /// is not drawn).
    fn operation(&self, line: u32, label: String) -> Value {
        let event = self.begins.get(&(line as usize)).map_or(-1, |event| *event as i64);
        json!([label, event])
    }

    fn checked_operation(&self, told: &OperationText, evidence: &Evidence) -> Value {
        let answer = told.ret.as_deref().filter(|_| told.completed.is_some());
        let label = format!("{}: {} → {}", told.actor, told.op, answer.unwrap_or("unknown"));
        self.operation(evidence.line(told.invoked), label)
    }

    fn no_order(&self, explanation: &Explanation, evidence: &Evidence) -> Value {
        let Explanation { culprit, order, states, ended_by, core, reason, .. } = explanation;
        let before = order.len().saturating_sub(LISTED);
        let listed = order[before..].iter().map(|number| {
            let (begin, end) = evidence.lines_of(*number);
            let request = self.requests.get(&(begin as usize)).cloned().unwrap_or_default();
            let lines =
                end.map_or(format!("line {begin}"), |end| format!("lines {begin} to {end}"));
            self.operation(begin, format!("{request} ({lines})"))
        });
        let link = |told: &OperationText| self.checked_operation(told, evidence);
        json!({
            "kind": "order",
            "culprit": link(culprit),
            "before": before,
            "order": listed.collect::<Vec<_>>(),
            "states": states,
            "endedBy": ended_by.as_ref().map(link),
            "core": core.iter().map(link).collect::<Vec<_>>(),
            "reason": reason.clone().unwrap_or_default(),
        })
    }

    fn phenomena(&self, found: &[Witness], standing: &Standing, evidence: &Evidence) -> Value {
        let found = found.iter().take(WITNESSES).map(|witness| {
            let transactions = witness.transactions.iter().map(|named| {
                let (begin, _) = evidence.lines_of(named.op);
                let label = self.operation(begin, named.did.clone());
                json!({ "name": named.name, "did": label })
            });
            json!({
                "name": witness.phenomenon.to_string(),
                "message": witness.message,
                "transactions": transactions.collect::<Vec<_>>(),
                "steps": witness.steps,
            })
        });
        let levels =
            |levels: &[Level]| levels.iter().map(Level::to_string).collect::<Vec<_>>().join(", ");
        json!({
            "kind": "phenomena",
            "found": found.collect::<Vec<_>>(),
            "standing": [
                ["satisfied", levels(&standing.holds)],
                ["violated", levels(&standing.violated)],
                ["unknown", levels(&standing.unknown)],
            ],
        })
    }
}

/// Returns at most [`EVENTS`] events, ending shortly after the last line in `shown`.
fn window<'r, 'a>(all: &'r [Recorded<'a>], shown: &BTreeSet<usize>) -> &'r [Recorded<'a>] {
    if all.len() <= EVENTS {
        return all;
    }
    let end = shown.last().map_or(EVENTS, |line| {
        let last = all.partition_point(|recorded| recorded.line <= *line);
        (last + EVENTS / 20).clamp(EVENTS, all.len())
    });
    &all[end - EVENTS..end]
}

/// Returns the name that verdicts use for a process.
fn name(process: &Process<'_>) -> String {
    match process {
        Process::Number(number) => format!("client {number}"),
        Process::Unnamed => "an unnamed client".to_owned(),
        Process::Other(name) => name.to_string(),
    }
}

/// Returns an event's kind and text for the page.
fn describe(recorded: &Recorded<'_>) -> (&'static str, String) {
    let Recorded { kind, f, key, value, .. } = recorded;
    let key = key.as_ref().map_or_default(|key| format!("{key} "));
    let value =
        if *value == history::value::Value::Nil { String::new() } else { value.to_string() };
    match kind {
        _ if !recorded.process.is_client() => ("mark", format!("{f} {key}{value}")),
        Kind::Invoke => ("invoke", format!("{f} {key}{value}").trim_end().to_owned()),
        Kind::Ok => ("ok", value),
        Kind::Fail => ("fail", value),
        Kind::Info => ("info", "outcome unknown".to_owned()),
    }
}
