//! Reports how a case differs from its nearest serial run, and which setting would accept that.
//!
//! A *serial run* makes one request at a time, without faults. By now, the oracle has found that
//! none has the case's results. This file chooses the difference to show, and builds:
//!
//! - The *signature*, such as `serial / state / buy / paid`: the checker, the kind of result, the
//!   requests to blame, and the keys that differ. It has no values or times, so that cases with the
//!   same bug share it, and `ignore` can name it.
//! - The *message*: the case's replies, and a diff.
//! - The *hints*. Only the user knows whether a difference is intended, as in a field that counts
//!   attempts. Each remedy can also hide bugs, so it is offered only where it fits.

use crate::align::ChangeKind;
use crate::comparison::Comparison;
use crate::diff::{Diff, Side};
use crate::nearest::{Candidate, Compared};
use crate::orders::{is_open, is_optional};
use crate::output::words::Form;
use crate::output::{CANCELED, Word};
use crate::sagas::{Fate, is_pending};
use crate::{Finding, Oracle};
use checkers::{Anomaly, Verdict};
use explorer::output::one_line;
use explorer::signature::differs_line;
use service::requests::{Entry, Outcome, Part, Reply};
use std::collections::BTreeSet;

/// The checker's name in signatures.
pub(crate) const CHECKER: &str = "serial";
/// The most keys in a signature, or that a hint adds to `mask`.
const MAX_KEYS: usize = 4;
/// The most keys that a message lists for one serial run.
const MAX_LISTED_KEYS: usize = 16;
pub(crate) const CANCELED_HINT: &str = "if this is a saga that may be undone, say in [workload] what \
    its row then looks like, as in `canceled = { status = \"canceled\" }`";
/// The key under which a reply's status or outcome differs.
const OUTCOME: &str = "(outcome)";

impl Oracle<'_> {
    /// Builds the report of a case that matches no serial run.
    pub(crate) fn explain(&self, log: &[Entry], nearest: &Candidate<'_>) -> Finding {
        let Compared { entry: wrong, comparison } = main_difference(nearest);
        // A command that started after the wrong result cannot have caused it.
        let log: Vec<Entry> = log.iter().filter(|entry| entry.start < wrong.end).cloned().collect();

        let name = self.requests.name(wrong.part);
        let mut message = headline(wrong, name);
        message += &self.list_replies(&log);
        message += &format!(
            "\n  nearest  {}: the output of `{name}` in that serial run (-) and here (+){}",
            self.describe_order(nearest, wrong),
            self.diff(comparison).text()
        );
        if comparison.breaks_identity {
            message += "\n  note     new ids may differ, but this one repeats another, or names \
                        the wrong row";
        }

        let class = match wrong.part {
            Part::State | Part::LateState => "state",
            Part::Request(_) => "reply",
            Part::Repeat(_) => "repeat",
        };
        let blamed = if wrong.part.is_state() { &self.suspects(&log) } else { name };
        // A value without a key of its own, as in `[1, 2]`, has the command's name for a key.
        let mut keys = self.changed_keys(comparison);
        keys.retain(|key| key != name);
        message += &differs_line(class, blamed, &self.all_keys(nearest));

        keys.truncate(MAX_KEYS);
        let place = format!("{blamed} / {}", keys.join(", ")).trim_end_matches(" / ").to_owned();
        let mut anomaly = Anomaly { place: place.into(), ..Anomaly::new(CHECKER, class, message) };

        let mut hints = self.hints(&log, nearest);
        hints.push(ignore_hint(&anomaly));
        for hint in hints {
            anomaly.message += &format!("\n  hint     {hint}");
        }

        let ended_at = log.iter().map(|entry| entry.end).max().unwrap_or(wrong.end);
        Finding::Differs { anomaly, ended_at }
    }

    /// Builds the verdict for a serial run that differs from one of its variants. It is unknown,
    /// because such runs cannot say what a case should have done.
    pub(crate) fn explain_disagreement(
        &self,
        comparison: &Comparison,
        variant: u32,
    ) -> Result<Verdict, Verdict> {
        let position = &comparison.position;
        let order = self.requests.describe(position.order());
        let name = self.requests.name(position.part);

        let replies = [self.reply_at(position)?, self.reply_at(&position.in_variant(variant))?];
        if let Some(failed) = replies.iter().find(|reply| reply.outcome == Outcome::Unknown) {
            return Ok(Verdict::Unknown(format!(
                "serial runs disagree: in the run of {order}, `{name}` fails with some seeds, \
                 without any fault: {}{}",
                describe_failure(failed),
                quote_log(failed)
            )));
        }

        let remedy = match position.part.request() {
            _ if comparison
                .wrong_words()
                .any(|word| word.field.is_exact && word.field.key != CANCELED) =>
            {
                "remove its key from `exact`".into()
            }
            Some(request) => format!("write {}", self.request_line(request, "reply = false")),
            None => {
                "leave it out of `state`, add its key to `mask`, or raise `recovery_time`".into()
            }
        };
        Ok(Verdict::Unknown(format!(
            "serial runs disagree: after {order}, the output of `{name}` depends on the seed. If \
             that is intended, {remedy}{}",
            self.diff(comparison).text()
        )))
    }

    pub(crate) fn diff<'a>(&'a self, comparison: &'a Comparison) -> Diff<'a> {
        Diff::new(comparison, &self.learned)
    }

    /// Formats a command's result on one line, with placeholders for its generated words.
    pub fn describe(&self, entry: &Entry) -> String {
        one_line(&Side::new(&self.reading_of(entry).output, &self.learned).text())
    }

    /// Lists the first few keys in which a case differs from a serial run.
    pub(crate) fn list_keys(&self, nearest: &Candidate<'_>) -> String {
        let mut keys = self.changed_keys(&main_difference(nearest).comparison);
        keys.truncate(MAX_KEYS);
        keys.join(", ")
    }

    /// Lists the keys against which saved signatures are matched. A new field can make a rival the
    /// nearest run, so its keys count too, unless it only has further differences.
    fn all_keys(&self, nearest: &Candidate<'_>) -> Vec<String> {
        let main = main_difference(nearest);
        let own_keys = self.changed_keys(&main.comparison);

        let mut all: BTreeSet<String> = own_keys.iter().take(MAX_LISTED_KEYS).cloned().collect();
        for rival in nearest.rivals.iter().map(main_difference) {
            let keys = self.changed_keys(&rival.comparison);
            if rival.entry.part == main.entry.part && own_keys.iter().any(|key| !keys.contains(key))
            {
                all.extend(keys.into_iter().take(MAX_LISTED_KEYS));
            }
        }

        all.remove(self.requests.name(main.entry.part));
        Vec::from_iter(all)
    }

    /// Returns the sorted keys whose values differ. If the statuses differ, only the outcome is
    /// named, because the bodies of a success and an error have little in common.
    fn changed_keys(&self, comparison: &Comparison) -> Vec<String> {
        let diff = self.diff(comparison);
        if diff.has(ChangeKind::Head) {
            vec![OUTCOME.to_owned()]
        } else {
            Vec::from_iter(diff.keys())
        }
    }

    /// Describes a candidate's requests up to an entry, as in `buy (canceled), then buy`.
    fn describe_order(&self, candidate: &Candidate<'_>, last: &Entry) -> String {
        let mut names = Vec::new();
        for step in &candidate.order {
            if !step.entry.part.is_state() {
                let fate = if step.fate == Fate::Made { "" } else { " (canceled)" };
                names.push(format!("{}{fate}", self.requests.name(step.entry.part)));
            }
            if std::ptr::eq(step.entry, last) {
                break;
            }
        }

        if names.is_empty() { self.requests.describe(&[]) } else { names.join(", then ") }
    }

    /// Formats the reply to each request, as further lines of a message.
    fn list_replies(&self, log: &[Entry]) -> String {
        let mut lines = String::new();
        for entry in log.iter().filter(|entry| !entry.part.is_state()) {
            let title = if lines.is_empty() { "replies" } else { "" };
            let name = self.requests.name(entry.part);
            let again = if matches!(entry.part, Part::Repeat(_)) { " again" } else { "" };
            lines += &format!("\n  {title:9}{name}{again}: {}", self.describe(entry));
        }
        lines
    }

    /// Names the requests to blame for a wrong state: those with an unknown outcome, which may be
    /// half done. If there are none, as in a race between two successes, all are named.
    fn suspects(&self, log: &[Entry]) -> String {
        let mut suspects: Vec<&Entry> = log.iter().filter(|entry| is_open(entry)).collect();
        if suspects.is_empty() {
            suspects = log.iter().filter(|entry| !entry.part.is_state()).collect();
        }

        let names: BTreeSet<&str> =
            suspects.iter().map(|entry| self.requests.name(entry.part)).collect();
        Vec::from_iter(names).join(", ")
    }

    /// Suggests the changes to the test that would accept a difference.
    fn hints(&self, log: &[Entry], nearest: &Candidate<'_>) -> Vec<String> {
        let Compared { entry, comparison } = main_difference(nearest);
        let diff = self.diff(comparison);
        let mut hints =
            Vec::from_iter(self.saga_hint(log, nearest).or_else(|| self.mask_hint(comparison)));
        if diff.has(ChangeKind::Order) {
            hints.push("if the order of these rows may differ, make the command sort them".into());
        }

        // The other remedies concern a command's output, and do not help if it gets no answer.
        if entry.reply.outcome == Outcome::Unknown {
            return hints;
        }

        let possible_error = self.possible_error(log, nearest);
        if let Some(name) = possible_error {
            hints.push(format!(
                "if the reply to `{name}` reports an error, make its command fail then: pipe it \
                 into `jq -e CONDITION`, or into `awk '{{ print }} /WORD/ {{ exit 1 }}'`"
            ));
        }

        if let Some(request) = entry.part.request() {
            // `reply = false` helps only if the request succeeded with other content. A repeat that
            // is refused, although the serial run accepts it, would still fail, and an error would
            // turn into a lost write.
            if entry.reply.outcome == Outcome::Acknowledged
                && !self.ignores_reply(entry.part)
                && possible_error.is_none()
            {
                let line = self.request_line(request, "reply = false");
                hints.push(format!("if this reply may differ, write {line}"));
            }
        } else if let Some(failed) = first_failed_request(log) {
            // A state that only has extra rows may be recording the failure, as an audit log does.
            if diff.has_only_extra_rows() {
                hints.push("if a failed request may leave such rows, omit them in `state`".into());
            }
            // Half-done work is harmless if the caller's next attempt completes it.
            if !self.requests.list[failed].retry && entry.part != Part::LateState {
                let line = self.request_line(failed, "retry = true");
                hints.push(format!("if callers repeat it until it succeeds, write {line}"));
            }
        }
        hints
    }

    /// Suggests `canceled` or `pending`, if the case looks like a saga that was undone.
    fn saga_hint(&self, log: &[Entry], nearest: &Candidate<'_>) -> Option<String> {
        let Compared { entry: wrong, comparison } = main_difference(nearest);
        if self.requests.canceled.is_empty() {
            // A key that was canceled stays canceled, so its repeat is refused.
            let is_refused_repeat = |entry: &Entry| {
                matches!(entry.part, Part::Repeat(_)) && entry.reply.outcome == Outcome::Refused
            };
            let may_be_undone = log
                .iter()
                .any(|entry| is_pending(self.requests, entry) || is_refused_repeat(entry))
                || wrong.part.is_state()
                    && log.iter().any(is_optional)
                    && self.diff(comparison).has_only_extra_rows();
            return may_be_undone.then(|| CANCELED_HINT.to_owned());
        }

        let is_promise = |entry: &&Entry| {
            matches!(entry.part, Part::Request(_))
                && !is_optional(entry)
                && !is_pending(self.requests, entry)
        };
        let request = log.iter().find(is_promise)?.part.request()?;
        let line = self.request_line(request, "pending = true");
        (comparison.actual.output.canceled > comparison.model.output.canceled)
            .then(|| format!("if its success only means that it was accepted, write {line}"))
    }

    /// Names a request whose success follows a fault, and has words that the serial reply lacks. It
    /// may be an error with the keys of an ordinary reply, which only the user can recognize.
    fn possible_error(&self, log: &[Entry], nearest: &Candidate<'_>) -> Option<&str> {
        let has_other_words =
            |comparison: &Comparison| comparison.wrong_words().any(|word| word.form == Form::Plain);
        let is_suspect = |entry: &&Entry| {
            if self.ignores_reply(entry.part) {
                return self.usual_reply(entry).is_some_and(|usual| usual.text != entry.reply.text);
            }
            nearest
                .differences()
                .any(|result| result.entry == *entry && has_other_words(&result.comparison))
        };

        let requests =
            log.iter().filter(|entry| !entry.part.is_state() && entry.reply.follows_fault);
        let suspect = requests
            .filter(|entry| entry.reply.outcome == Outcome::Acknowledged)
            .find(is_suspect)?;
        Some(self.requests.name(suspect.part))
    }

    /// Returns the serial reply to an entry's request where that request does real work.
    fn usual_reply(&self, entry: &Entry) -> Option<Reply> {
        let (request, others) =
            self.learned.contexts.get(entry.part.request()?)?.order.split_last()?;
        self.reply_at(&self.reply_after(others, *request)).ok()
    }

    /// Suggests a `mask` setting, if two outputs have the same rows but for a few values.
    pub(crate) fn mask_hint(&self, comparison: &Comparison) -> Option<String> {
        let diff = self.diff(comparison);
        let keys = Vec::from_iter(diff.keys());
        if keys.is_empty() || keys.len() > MAX_KEYS {
            return None;
        }

        // A mask hides fields, and cannot make up for a missing row.
        if !diff.has_equal_row_counts() {
            return None;
        }

        // The outcome, and a value outside any record, have no field that `mask` could name.
        let has_no_key =
            |word: &Word| word.field.path == word.field.key || word.field.key == CANCELED;
        if diff.has(ChangeKind::Head) || comparison.wrong_words().any(has_no_key) {
            return None;
        }

        // Something must be left to compare.
        let remains = |word: &Word| !word.field.is_key && !keys.contains(&word.field.key);
        if !comparison.model.output.words.iter().any(remains) {
            return None;
        }

        let mask = toml::Value::from([&self.requests.mask[..], &keys].concat());
        Some(format!("if these values may differ, set `mask = {mask}` in [workload]"))
    }

    /// Formats a request's line in `tribunal.toml`, with its current settings and a new one.
    fn request_line(&self, index: usize, new_setting: &str) -> String {
        let request = &self.requests.list[index];
        let retry = if request.retry { "retry = true, " } else { "" };
        let pending = if request.pending { "pending = true, " } else { "" };
        let reply = if request.reply { "" } else { "reply = false, " };
        format!("`{} = {{ run = \"…\", {retry}{reply}{pending}{new_setting} }}`", request.name)
    }
}

/// Chooses the difference to report. A wrong state, or a wrong reply to a repeat after the faults,
/// shows lasting damage, so it takes precedence over an earlier wrong reply.
fn main_difference<'a, 'log>(nearest: &'a Candidate<'log>) -> &'a Compared<'log> {
    let worst = nearest.differences().min_by_key(|difference| difference.is_ordinary_reply());
    worst.expect("a run that does not match has a difference")
}

/// Returns the first line of the message about a wrong result of the command `name`.
fn headline(wrong: &Entry, name: &str) -> String {
    match wrong.part {
        Part::State | Part::LateState if wrong.reply.outcome == Outcome::Unknown => {
            format!("it cannot be read after the faults: {}", one_line(&wrong.reply.summary))
        }
        Part::State => "no serial run leaves this state".to_owned(),
        Part::LateState => format!(
            "no serial run leaves this state, which was right at first, but wrong after {} s",
            wrong.start.as_secs()
        ),
        Part::Request(_) => format!("no serial run gives this reply to `{name}`"),
        Part::Repeat(_) => format!("after the faults, `{name}` is not answered as in a serial run"),
    }
}

/// Suggests ignoring a failure. The line must start the file, or TOML puts it in the last table.
fn ignore_hint(anomaly: &Anomaly) -> String {
    let signature = toml::Value::from(anomaly.signature());
    format!(
        "to search past it, start the test's file with `ignore = [{{ signature = {signature} }}]`"
    )
}

/// Returns the first request that was refused or has an unknown outcome, not counting repeats.
fn first_failed_request(log: &[Entry]) -> Option<usize> {
    let failed = log.iter().find(|entry| is_optional(entry))?;
    failed.part.request()
}

/// Formats how a command has ended and what it has printed, such as `401 not logged in`.
pub(crate) fn describe_failure(reply: &Reply) -> String {
    one_line(format!("{} {}", reply.summary, reply.text).trim())
}

/// Formats what the machines printed during a failed command, as further lines of a message.
pub(crate) fn quote_log(reply: &Reply) -> String {
    reply.server_log.iter().map(|line| format!("\n  log      {line}")).collect()
}
