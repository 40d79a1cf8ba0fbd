//! Calls clients by the `label` of their lines. A checker knows only their process numbers, and
//! one client has a new number after each operation of unknown outcome.

use std::collections::BTreeMap;

/// The label of each line that has one.
#[derive(Default)]
pub(crate) struct Labels(BTreeMap<u32, String>);

impl Labels {
    /// Reads the labels of a history in JSON lines, if its first line has one.
    pub(crate) fn of(history: &str) -> Self {
        // A JSON array can have a large history in one line.
        if !history.starts_with('{') {
            return Self::default();
        }
        let label = |line: &str| {
            let entry: serde_json::Value = serde_json::from_str(line).ok()?;
            Some(entry.get("label")?.as_str()?.to_owned())
        };
        let labels = (1..).zip(history.lines()).map(|(number, line)| Some((number, label(line)?)));
        Self(labels.map_while(|label| label).collect())
    }

    /// Renames the client in each `client 102 (lines 3..4)` and each `lines 3..4  client 102`.
    pub(crate) fn apply(&self, report: &str) -> String {
        if self.0.is_empty() {
            return report.to_owned();
        }
        let line_number = |text: &str| {
            let digits = text.strip_prefix("line")?.trim_start_matches(['s', ' ']);
            digits.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
        };
        let mut renamed = String::new();
        for line in report.split_inclusive('\n') {
            let mut parts = line.split("client ");
            let start = parts.next().unwrap_or_default();
            let mut row = line_number(start.trim_start());
            renamed += start;
            for part in parts {
                let rest = part.trim_start_matches(|c: char| c.is_ascii_digit());
                let is_numbered = rest.len() < part.len();
                // A recorded operation's call number is the line of its invocation.
                let rest = &match rest.strip_prefix(" (call ") {
                    Some(call) => format!(" (line {call}"),
                    None => rest.to_owned(),
                };
                let number = rest.strip_prefix(" (").and_then(line_number).or(row.take());
                match number.and_then(|it| self.0.get(&it)).filter(|_| is_numbered) {
                    Some(label) => renamed.extend([&**label, rest]),
                    None => renamed.extend(["client ", part]),
                }
            }
        }
        renamed
    }
}

#[test]
fn only_cited_clients_are_renamed() {
    let labels = Labels::of("{\"label\":\"client 0\"}\n{\"label\":\"final\"}\n");
    let report = "by client 100 (lines 1..2), not client 7 or client 2 (line 2)\n  \
                  lines 2..3   client 2  Read -> \"client 9\"";
    let renamed = "by client 0 (lines 1..2), not client 7 or final (line 2)\n  \
                   lines 2..3   final  Read -> \"client 9\"";
    assert_eq!(labels.apply(report), renamed);
    let calls = labels.apply("by client 2 (call 2): 'a (call 1)'");
    assert_eq!(calls, "by final (line 2): 'a (call 1)'");
    assert_eq!(Labels::of("{}").apply(report), report);
}
