//! Reports how a case differs from its nearest serial run, and which setting would accept that.
//!
//! A *serial run* makes one request at a time, without faults. By now, the oracle has found that
//! none has the case's results. This file chooses the difference to show, and builds:
//!
//! - The *signature*, such as `serial / state / buy / paid`: the checker, the kind of result, the
//!   requests to blame, and the keys that differ. It has no values or times, so that cases with the
//!   same bug share it, and `ignore` can name it.
//! - The *message*: the case's replies, and a diff. The diff shows whole rows, because a single
//!   value is hard to understand without the rest of its row.
//! - The *hints*. Only the user knows whether a difference is intended, as in a field that counts
//!   attempts. Each remedy can also hide bugs, so it is offered only where it fits.
//!
//! A *view* is a command's output with generated values masked. Its *head* is its status or
//! outcome, and its *leaves* are its single values. A leaf has a key, such as `paid`, and a path,
//! such as `state.orders.paid`.

use super::compare::{Difference, Mismatch};
use super::document::Node;
use super::masks::{Leaf, OUTCOME, View, surplus};
use super::orders::{is_open, is_optional};
use super::{Finding, Oracle};
use checkers::{Anomaly, Verdict};
use explorer::output::one_line;
use service::requests::{Entry, Outcome, Part};
use std::collections::BTreeSet;

/// The checker's name in signatures.
pub(super) const CHECKER: &str = "serial";
/// The most rows on each side of a diff.
const MAX_ROWS: usize = 6;
/// A diff shows the unchanged rows only if there are at most this many.
const MAX_UNCHANGED_ROWS: usize = MAX_ROWS / 2;
/// The most keys in a signature, or that a hint adds to `mask`.
const MAX_KEYS: usize = 4;
/// In a row with more bytes, a changed value is hard to see, so it also gets a line of its own.
const LONG_ROW: usize = 100;

impl Oracle<'_> {
    /// Builds the report of a case that matches no serial run.
    pub(super) fn explain(&self, log: &[Entry], mismatch: &Mismatch<'_>) -> Finding {
        let difference = main_difference(mismatch);
        let wrong = difference.entry;
        // A command that started after the wrong result cannot have caused it.
        let log: Vec<Entry> = log.iter().filter(|entry| entry.start < wrong.end).cloned().collect();

        let name = self.requests.name(wrong.part);
        let mut message = headline(wrong, name);
        message += &self.list_replies(&log);
        message += &format!(
            "\n  nearest  {}: the output of `{name}` in that serial run (-) and here (+){}",
            self.requests.describe(&mismatch.serial.order[..difference.request_count]),
            diff(&difference.expected, &difference.actual)
        );

        let class = match wrong.part {
            Part::State | Part::LateState => "state",
            Part::Request(_) => "reply",
            Part::Repeat(_) => "repeat",
        };
        let mut anomaly = Anomaly::new(CHECKER, class, message);
        anomaly.place = self.place(&log, difference).into();

        let mut hints = self.hints(&log, difference);
        hints.push(ignore_hint(&anomaly));
        for hint in hints {
            anomaly.message += &format!("\n  hint     {hint}");
        }

        let ended_at = log.iter().map(|entry| entry.end).max().unwrap_or(wrong.end);
        Finding::Differs { anomaly, ended_at }
    }

    /// Builds the verdict for two serial runs of one order whose results depend on their seeds. It
    /// is unknown, because such runs cannot say what a case should have done.
    pub(super) fn explain_disagreement(
        &self,
        order: &[usize],
        part: Part,
        one: &View,
        other: &View,
    ) -> Verdict {
        let remedy = match part.request() {
            Some(request) => format!("write {}", self.request_line(request, "reply = false")),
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

    /// Formats the reply to each request, as further lines of a message.
    fn list_replies(&self, log: &[Entry]) -> String {
        let mut lines = String::new();
        for entry in log.iter().filter(|entry| entry.part != Part::State) {
            let title = if lines.is_empty() { "replies" } else { "" };
            let name = self.requests.name(entry.part);
            let again = if matches!(entry.part, Part::Repeat(_)) { " again" } else { "" };
            let text = self.masks().view(entry.part, &entry.reply).text();
            lines += &format!("\n  {title:9}{name}{again}: {}", one_line(&text));
        }
        lines
    }

    /// Returns the end of the signature: the requests to blame, and any keys that differ.
    fn place(&self, log: &[Entry], difference: &Difference<'_>) -> String {
        let part = difference.entry.part;
        let name = self.requests.name(part);
        let blamed = if part == Part::State { &self.suspects(log) } else { name };

        // A value without a key of its own, as in `[1, 2]`, has the command's name for a key.
        let mut keys = difference.keys();
        keys.retain(|key| key != name);

        let place = format!("{blamed} / {}", keys.join(", "));
        place.trim_end_matches(" / ").to_owned()
    }

    /// Names the requests to blame for a wrong state: those with an unknown outcome, which may be
    /// half done. If there are none, as in a race between two successes, all are named.
    fn suspects(&self, log: &[Entry]) -> String {
        let mut suspects: Vec<&Entry> = log.iter().filter(|entry| is_open(entry)).collect();
        if suspects.is_empty() {
            suspects = log.iter().filter(|entry| entry.part != Part::State).collect();
        }

        let names: BTreeSet<&str> =
            suspects.iter().map(|entry| self.requests.name(entry.part)).collect();
        Vec::from_iter(names).join(", ")
    }

    /// Suggests the changes to the test that would accept a difference.
    fn hints(&self, log: &[Entry], difference: &Difference<'_>) -> Vec<String> {
        let Difference { entry, actual, expected, .. } = difference;
        let mut hints = Vec::new();
        if let Some(hint) = self.mask_hint(expected, actual) {
            hints.push(hint);
        }

        // The other remedies concern a command's output, and do not help if it gets no answer.
        if entry.reply.outcome == Outcome::Unknown {
            return hints;
        }

        if let Some(request) = entry.part.request() {
            // `reply = false` helps only if the request succeeded with other content. A repeat that
            // is refused, although the serial run accepts it, would still fail.
            if entry.reply.outcome == Outcome::Acknowledged && !self.ignores_reply(entry.part) {
                let line = self.request_line(request, "reply = false");
                hints.push(format!("if this reply may differ, write {line}"));
            }
        } else if let Some(failed) = first_failed_request(log) {
            // A state that only has extra rows may be recording the failure, as a canceled order.
            if changed_rows(expected, actual).removed.is_empty() {
                hints.push("if a failed request may leave such rows, omit them in `state`".into());
            }
            // Half-done work is harmless if the caller's next attempt completes it.
            if !self.requests.list[failed].retry {
                let line = self.request_line(failed, "retry = true");
                hints.push(format!("if callers repeat it until it succeeds, write {line}"));
            }
        }
        hints
    }

    /// Suggests a `mask` setting, if two views have the same rows but for a few values.
    pub(super) fn mask_hint(&self, one: &View, other: &View) -> Option<String> {
        let keys = changed_keys(one, other);
        if keys.is_empty() || keys.len() > MAX_KEYS {
            return None;
        }

        // A mask hides fields, and cannot make up for a missing row.
        let rows = changed_rows(one, other);
        if rows.removed.len() != rows.added.len() {
            return None;
        }

        // The outcome, and a value outside any record, have no field that `mask` could name.
        if one.changes(other).iter().any(|leaf| leaf.path == leaf.key) {
            return None;
        }

        // Something must be left to compare besides the outcome, which is one leaf.
        let remaining_leaves = one.leaves.iter().filter(|leaf| !keys.contains(&leaf.key)).count();
        if remaining_leaves <= 1 {
            return None;
        }

        let mask = toml::Value::from([&self.requests.mask[..], &keys].concat());
        Some(format!("if these values may differ, set `mask = {mask}` in [workload]"))
    }

    /// Formats a request's line in `tribunal.toml`, with its current settings and a new one.
    fn request_line(&self, index: usize, new_setting: &str) -> String {
        let request = &self.requests.list[index];
        let retry = if request.retry { "retry = true, " } else { "" };
        let reply = if request.reply { "" } else { "reply = false, " };
        format!("`{} = {{ run = \"…\", {retry}{reply}{new_setting} }}`", request.name)
    }
}

impl Difference<'_> {
    /// Returns the first few keys whose values differ.
    pub(super) fn keys(&self) -> Vec<String> {
        let mut keys = changed_keys(&self.actual, &self.expected);
        keys.truncate(MAX_KEYS);
        keys
    }
}

/// Chooses the difference to report. A wrong state, or a wrong reply to a repeat after the faults,
/// shows lasting damage, so it takes precedence over an earlier wrong reply.
fn main_difference<'a, 'log>(mismatch: &'a Mismatch<'log>) -> &'a Difference<'log> {
    let lasting = mismatch.differences.iter().find(|difference| !difference.is_ordinary_reply());
    lasting.unwrap_or(mismatch.first_difference())
}

/// Returns the first line of the message about a wrong result of the command `name`.
fn headline(wrong: &Entry, name: &str) -> String {
    match wrong.part {
        Part::State if wrong.reply.outcome == Outcome::Unknown => {
            format!("it cannot be read after the faults: {}", wrong.reply.summary)
        }
        Part::State | Part::LateState => "no serial run leaves this state".to_owned(),
        Part::Request(_) => format!("no serial run gives this reply to `{name}`"),
        Part::Repeat(_) => format!("after the faults, `{name}` is not answered as in a serial run"),
    }
}

/// Suggests ignoring a failure. The line must start the file, or TOML puts it in the last table.
fn ignore_hint(anomaly: &Anomaly) -> String {
    let signature = toml::Value::from(anomaly.signature());
    format!(
        "to search past it, start tribunal.toml with `ignore = [{{ signature = {signature} }}]`"
    )
}

/// Returns the first request that was refused or has an unknown outcome, not counting repeats.
fn first_failed_request(log: &[Entry]) -> Option<usize> {
    let failed = log.iter().find(|entry| is_optional(entry))?;
    failed.part.request()
}

/// Returns the sorted keys whose values differ. If the heads differ, only the outcome is named,
/// because the bodies of a success and an error have little in common.
fn changed_keys(one: &View, other: &View) -> Vec<String> {
    if one.head != other.head {
        return vec![OUTCOME.to_owned()];
    }

    let keys: BTreeSet<_> = one.changes(other).iter().map(|leaf| one_line(&leaf.key)).collect();
    keys.into_iter().collect()
}

/// The two sides of a diff.
struct ChangedRows {
    /// The rows that only the expected view has.
    removed: Vec<String>,
    /// The rows that only the actual view has.
    added: Vec<String>,
}

/// Compares the rows of two views. Rows do not show a difference in the head or in their own order,
/// so in those cases each whole view counts as one row.
fn changed_rows(expected: &View, actual: &View) -> ChangedRows {
    let expected_rows = rows_of(expected);
    let actual_rows = rows_of(actual);
    let removed = surplus(&expected_rows, &actual_rows);
    let added = surplus(&actual_rows, &expected_rows);

    let has_same_rows = removed.is_empty() && added.is_empty();
    if expected.head != actual.head || has_same_rows {
        return ChangedRows { removed: vec![expected.text()], added: vec![actual.text()] };
    }
    ChangedRows { removed, added }
}

fn rows_of(view: &View) -> Vec<String> {
    view.documents.iter().flat_map(Node::rows).collect()
}

/// Formats the differences between two views, as further lines of a message.
pub(super) fn diff(expected: &View, actual: &View) -> String {
    let ChangedRows { removed, added } = changed_rows(expected, actual);
    let mut lines = signed_lines('-', &removed);
    lines.extend(signed_lines('+', &added));
    lines.extend(unchanged_lines(actual, &added));

    let has_long_row = |rows: &[String]| rows.iter().any(|row| row.len() > LONG_ROW);
    if has_long_row(&removed) && has_long_row(&added) {
        lines.extend(changed_value_lines(expected, actual));
    }

    lines.iter().map(|line| format!("\n    {}", one_line(line))).collect()
}

/// Formats one side of a diff.
fn signed_lines(sign: char, rows: &[String]) -> Vec<String> {
    let mut lines: Vec<_> = rows.iter().take(MAX_ROWS).map(|row| format!("{sign} {row}")).collect();
    if rows.len() > MAX_ROWS {
        lines.push(format!("{sign} … {} rows in all", rows.len()));
    }
    lines
}

/// Formats the unchanged rows, if there are few. They often show why the rest is wrong: an extra
/// charge is clearly a duplicate when the first charge stands next to it.
fn unchanged_lines(actual: &View, added: &[String]) -> Vec<String> {
    let rows = rows_of(actual);
    let unchanged = surplus(&rows, added);

    // If `added` is not a subset of the rows, it is the whole view, which already shows them all.
    let shows_whole_view = unchanged.len() + added.len() != rows.len();
    if shows_whole_view || unchanged.len() > MAX_UNCHANGED_ROWS {
        return Vec::new();
    }

    let short_rows = unchanged.iter().filter(|row| row.len() <= LONG_ROW);
    short_rows.map(|row| format!("  {row}")).collect()
}

/// Formats a line for each changed path, such as `state.paid: false instead of true`.
fn changed_value_lines(expected: &View, actual: &View) -> Vec<String> {
    let removed = surplus(&expected.leaves, &actual.leaves);
    let added = surplus(&actual.leaves, &expected.leaves);
    let paths: BTreeSet<&String> = removed.iter().chain(&added).map(|leaf| &leaf.path).collect();

    let mut lines = Vec::new();
    for path in paths.into_iter().take(MAX_ROWS) {
        let old = list_values(&removed, path);
        let new = list_values(&added, path);
        lines.push(format!("  {path}: {new} instead of {old}"));
    }
    lines
}

/// Lists the values at a path. There can be several, because the rows of a table share their paths.
fn list_values(leaves: &[Leaf], path: &str) -> String {
    let at_path = leaves.iter().filter(|leaf| leaf.path == path);
    let values: Vec<&str> = at_path.map(|leaf| leaf.value.as_str()).collect();
    if values.is_empty() { "nothing".to_owned() } else { values.join(", ") }
}
