//! Describes how a case differs from its nearest serial run, and which setting would accept that.

use super::document::Node;
use super::masks::{OUTCOME, View, surplus};
use super::{Difference, Finding, Mismatch, Oracle};
use crate::requests::{Entry, Outcome, Part};
use checkers::{Anomaly, Verdict};
use explorer::output::one_line;
use std::collections::BTreeSet;

/// The checker's name in signatures.
pub(super) const CHECKER: &str = "serial";
/// The most rows on each side of a diff.
const MAX_ROWS: usize = 6;
/// The most keys in a signature or a setting.
const MAX_KEYS: usize = 4;
/// In a longer row, a changed value is hard to see, so it also gets a line of its own.
const LONG_ROW: usize = 100;

/// Returns the rows that only the first view has, and those that only the second has.
fn changed_rows(expected: &View, actual: &View) -> [Vec<String>; 2] {
    let [old, new] =
        [expected, actual].map(|it| Vec::from_iter(it.documents.iter().flat_map(Node::rows)));
    match [surplus(&old, &new), surplus(&new, &old)] {
        rows if expected.head == actual.head && rows.iter().any(|it| !it.is_empty()) => rows,
        _ => [vec![expected.text()], vec![actual.text()]],
    }
}

/// Formats the differences between two views, as further lines of a message.
pub(super) fn diff(expected: &View, actual: &View) -> String {
    let (rows, mut lines) = (changed_rows(expected, actual), Vec::new());
    for (sign, rows) in ['-', '+'].into_iter().zip(&rows) {
        lines.extend(rows.iter().take(MAX_ROWS).map(|row| format!("{sign} {row}")));
        lines.extend(
            (rows.len() > MAX_ROWS).then(|| format!("{sign} … {} rows in all", rows.len())),
        );
    }
    // What has not changed often shows why the rest is wrong.
    let all = Vec::from_iter(actual.documents.iter().flat_map(Node::rows));
    let same = surplus(&all, &rows[1]);
    if same.len() + rows[1].len() == all.len() && same.len() <= MAX_ROWS / 2 {
        lines.extend(same.iter().filter(|row| row.len() <= LONG_ROW).map(|row| format!("  {row}")));
    }
    if rows.iter().all(|side| side.iter().any(|row| row.len() > LONG_ROW)) {
        let [old, new] =
            [(expected, actual), (actual, expected)].map(|(a, b)| surplus(&a.leaves, &b.leaves));
        let paths = BTreeSet::from_iter(old.iter().chain(&new).map(|leaf| &leaf.path));
        for path in paths.into_iter().take(MAX_ROWS) {
            let [old, new] = [&old, &new].map(|leaves| {
                let values = Vec::from_iter(
                    leaves.iter().filter(|it| it.path == *path).map(|it| &*it.value),
                );
                if values.is_empty() { "nothing".to_owned() } else { values.join(", ") }
            });
            lines.push(format!("  {path}: {new} instead of {old}"));
        }
    }
    lines.iter().map(|line| format!("\n    {}", one_line(line))).collect()
}

/// Returns the keys whose values differ.
pub(super) fn keys(one: &View, other: &View) -> Vec<String> {
    if one.head != other.head {
        return vec![OUTCOME.to_owned()];
    }
    Vec::from_iter(BTreeSet::from_iter(one.changes(other).iter().map(|leaf| one_line(&leaf.key))))
}

impl Difference<'_> {
    pub(super) fn keys(&self) -> Vec<String> {
        keys(&self.actual, &self.expected).into_iter().take(MAX_KEYS).collect()
    }
}

impl Oracle<'_> {
    /// Returns the line that accepts two views, if they have the same rows but for a few values.
    pub(super) fn mask_setting(&self, one: &View, other: &View) -> Option<String> {
        let (keys, [old, new]) = (keys(one, other), changed_rows(one, other));
        let has_keys = one.changes(other).iter().all(|leaf| leaf.path != leaf.key);
        // Something besides the outcome must be left to compare.
        let has_rest = one.leaves.iter().filter(|leaf| !keys.contains(&leaf.key)).count() > 1;
        let all = toml::Value::from([&self.requests.mask[..], &keys].concat());
        (has_keys && has_rest && old.len() == new.len() && (1..=MAX_KEYS).contains(&keys.len()))
            .then(|| format!("if these values may differ, set `mask = {all}` in [workload]"))
    }

    /// Returns a request's line in the file, with a further key.
    fn request_setting(&self, index: usize, key: &str) -> String {
        let request = &self.requests.list[index];
        let own = [(request.retry, "retry = true, "), (!request.reply, "reply = false, ")];
        let own: String = own.iter().filter(|it| it.0).map(|it| it.1).collect();
        format!("`{} = {{ run = \"…\", {own}{key} }}`", request.name)
    }

    pub(super) fn disagreement(
        &self,
        order: &[usize],
        part: Part,
        one: &View,
        other: &View,
    ) -> Verdict {
        let remedy = match part.request() {
            Some(index) => format!("write {}", self.request_setting(index, "reply = false")),
            None => {
                "leave it out of `state`, add its key to `mask`, or raise `recovery_time`".into()
            }
        };
        Verdict::Unknown(format!(
            "serial runs disagree: after {}, the output of `{}` depends on the seed. If that \
             is intended, {remedy}{}",
            self.requests.describe(order),
            self.requests.name(part),
            diff(one, other)
        ))
    }

    fn hints(
        &self,
        log: &[Entry],
        Difference { entry, actual, expected, .. }: &Difference<'_>,
    ) -> Vec<String> {
        let mut hints = Vec::from_iter(self.mask_setting(expected, actual));
        let failed = log.iter().filter(|it| it.is_optional()).find_map(|it| it.part.request());
        match (entry.part.request(), failed) {
            _ if entry.reply.outcome == Outcome::Unknown => {}
            (Some(_), _) if entry.reply.outcome == Outcome::Refused => {}
            (Some(index), _) if !self.is_mute(entry.part) => {
                let line = self.request_setting(index, "reply = false");
                hints.push(format!("if this reply may differ, write {line}"));
            }
            (None, Some(index)) => {
                if changed_rows(expected, actual)[0].is_empty() {
                    hints.push(
                        "if a failed request may leave such rows, omit them in `state`".into(),
                    );
                }
                if !self.requests.list[index].retry {
                    let line = self.request_setting(index, "retry = true");
                    hints.push(format!("if callers repeat it until it succeeds, write {line}"));
                }
            }
            _ => {}
        }
        hints
    }

    /// Returns the requests that a wrong state is blamed on: those that have failed, or else all.
    fn suspects(&self, log: &[Entry]) -> String {
        let has_failure = log.iter().any(Entry::is_open);
        let entries = log.iter().filter(|it| it.part != Part::State && it.is_open() == has_failure);
        let names = BTreeSet::from_iter(entries.map(|it| self.requests.name(it.part)));
        Vec::from_iter(names).join(", ")
    }

    pub(super) fn explain(
        &self,
        log: &[Entry],
        Mismatch { serial, differences }: &Mismatch<'_>,
    ) -> Finding {
        let late = differences.iter().position(|it| !matches!(it.entry.part, Part::Request(_)));
        let main = &differences[late.unwrap_or(0)];
        let (name, Entry { part, reply, end, .. }) =
            (self.requests.name(main.entry.part), main.entry);
        let log = Vec::from_iter(log.iter().filter(|it| it.start < *end).cloned());
        let (class, mut message) = match part {
            Part::State if reply.outcome == Outcome::Unknown => {
                ("state", format!("it cannot be read after the faults: {}", reply.summary))
            }
            Part::State => ("state", "no serial run leaves this state".to_owned()),
            Part::Request(_) => ("reply", format!("no serial run gives this reply to `{name}`")),
            Part::Repeat(_) => {
                ("repeat", format!("after the faults, `{name}` is not answered as in a serial run"))
            }
        };
        for (index, it) in log.iter().filter(|it| it.part != Part::State).enumerate() {
            let title = if index == 0 { "replies" } else { "" };
            let again = if matches!(it.part, Part::Repeat(_)) { " again" } else { "" };
            let text = self.masks().view(it.part, &it.reply).text();
            let name = self.requests.name(it.part);
            message += &format!("\n  {title:9}{name}{again}: {}", one_line(&text));
        }
        message += &format!(
            "\n  nearest  {}: the output of `{name}` in that serial run (-) and here (+){}",
            self.requests.describe(&serial.order[..main.count]),
            diff(&main.expected, &main.actual)
        );
        let blamed = if *part == Part::State { &self.suspects(&log) } else { name };
        let place = format!(
            "{blamed} / {}",
            Vec::from_iter(main.keys().into_iter().filter(|key| key != name)).join(", ")
        );
        let place = place.trim_end_matches(" / ").to_owned().into();
        let mut anomaly = Anomaly { place, ..Anomaly::new(CHECKER, class, message) };
        let signature = toml::Value::from(anomaly.signature());
        let known = format!(
            "to search past it, start tribunal.toml with `ignore = [{{ signature = {signature} }}]`"
        );
        for hint in self.hints(&log, main).into_iter().chain([known]) {
            anomaly.message += &format!("\n  hint     {hint}");
        }
        Finding::Differs(anomaly, log.iter().map(|entry| entry.end).max().unwrap_or(*end))
    }
}
