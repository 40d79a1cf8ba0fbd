//! Reports how a case differs from its nearest serial run.
//!
//! By now, the oracle has found that no serial run has the case's results. This file chooses the
//! difference to show, and builds:
//!
//! - The [`Damage`]: the kind of result that is wrong, and its paths. The engine compares it with
//!   that of smaller cases, and so finds the requests that the signature names.
//! - The *message*: the case's replies, a diff, and the `hints`.

use crate::align::ChangeKind;
use crate::comparison::Comparison;
use crate::diff::{Diff, Side};
use crate::nearest::{Candidate, Compared};
use crate::orders::is_open;
use crate::output::CANCELED;
use crate::sagas::Fate;
use crate::{Finding, Oracle};
use checkers::difference::{self, Difference};
use checkers::message::one_line;
use checkers::{Anomaly, Verdict, field};
use history::requests::{Damage, DamageKind, Entry, Outcome, Part, Reply};
use std::collections::BTreeSet;

/// The checker's name in signatures.
pub(crate) const CHECKER: &str = "serial";
/// The most keys in a warning.
const MAX_KEYS: usize = 4;
/// The most keys that a message lists for one serial run.
const MAX_LISTED_KEYS: usize = 16;
/// The key under which a reply's status or outcome differs.
const OUTCOME: &str = "(outcome)";

impl Oracle<'_> {
    /// Builds the report of a case that matches no serial run.
    pub(crate) fn explain(&self, log: &[Entry], nearest: &Candidate<'_>) -> Finding {
        let Compared { entry: wrong, comparison } = main_difference(nearest);
        // A command that started after the wrong result cannot have caused it.
        let log: Vec<Entry> = log.iter().filter(|entry| entry.start < wrong.end).cloned().collect();

        let name = self.requests.name(wrong.part);
        let mut message = self.list_replies(&log);
        let compared = match (self.requests.is_journey, wrong.part.is_state()) {
            (true, true) => "the reads".to_owned(),
            (true, false) => format!("the reply to `{name}`"),
            (false, _) => format!("the output of `{name}`"),
        };
        message += &field!(
            "nearest",
            "{}: {compared} in that serial run (-) and here (+){}",
            self.describe_order(nearest, wrong),
            self.diff(comparison).text()
        )
        .below();
        message += &self.other_statuses(nearest, wrong);
        if comparison.breaks_identity {
            message += &field!(
                "note",
                "new ids may differ, but this one repeats another, or names the wrong row"
            )
            .below();
        }

        // Signatures of earlier releases are matched against this field.
        let kind = match wrong.part {
            Part::State | Part::LateState => difference::Kind::State,
            Part::Request(_) => difference::Kind::Reply,
            Part::Repeat(_) => difference::Kind::Repeat,
        };
        let requests = if wrong.part.is_state() { self.suspects(&log) } else { name.to_owned() };
        let difference = Difference { kind, requests, keys: self.all_keys(nearest) };
        let keys =
            nearest.differences().map(|result| self.diff(&result.comparison)).flat_map(|diff| {
                if diff.has(ChangeKind::Head) {
                    [OUTCOME.to_owned()].into()
                } else {
                    diff.precise_keys()
                }
            });

        let damage = self.damage(&log, nearest);
        let mut anomaly = Anomaly::new(CHECKER, damage.class(), headline(wrong, name));
        difference::add(&mut anomaly, message, difference, keys.collect());
        for hint in self.hints(&log, nearest) {
            anomaly.message += &field!("hint", "{hint}").below();
        }

        let ended_at = log.iter().map(|entry| entry.end).max().unwrap_or(wrong.end);
        Finding::Differs { anomaly, damage, ended_at }
    }

    /// Summarizes how a case differs from its nearest serial run.
    fn damage(&self, log: &[Entry], nearest: &Candidate<'_>) -> Damage {
        let wrong = main_difference(nearest).entry;
        let is_success =
            |result: &Compared<'_>| result.entry.reply.outcome == Outcome::Acknowledged;

        // A failed request after the first reading is only an attempt at the repeat.
        let has_unknown_outcome =
            log.iter().take_while(|entry| !entry.part.is_state()).any(is_open);
        let follows_fault = log.iter().any(|entry| entry.reply.follows_fault);

        // If nothing has failed, only a link is repeated. That reads the state: its target.
        let reads_link = |result: &Compared<'_>| {
            matches!(result.entry.part, Part::Repeat(_))
                && !(follows_fault
                    || has_unknown_outcome
                    || result.entry.reply.locations.is_empty())
        };
        let has_wrong_link = nearest.differences().any(reads_link);

        let kind = match wrong.part {
            _ if has_wrong_link => DamageKind::State,
            Part::Repeat(_) => DamageKind::Repeat,
            Part::Request(_) if nearest.differences().all(is_success) => DamageKind::Reply,
            // An order may leave out a refused request. If the nearest has it, it took effect.
            Part::Request(_) | Part::State | Part::LateState => DamageKind::State,
        };

        let paths = self.damaged_paths(nearest);
        let mut possible_paths = paths.clone();
        possible_paths.extend(nearest.rivals.iter().flat_map(|rival| self.damaged_paths(rival)));

        let has_only_replies = !has_wrong_link
            && nearest
                .differences()
                .all(|result| !result.entry.part.is_state() && is_success(result));
        Damage { kind, paths, possible_paths, has_unknown_outcome, follows_fault, has_only_replies }
    }

    /// Returns the paths of the main difference from a serial run. If the status is wrong, or no
    /// word is, the command's name stands for its whole output.
    fn damaged_paths(&self, candidate: &Candidate<'_>) -> BTreeSet<String> {
        let Compared { entry, comparison } = main_difference(candidate);
        let paths = comparison.wrong_paths();
        if paths.is_empty() || self.diff(comparison).has(ChangeKind::Head) {
            return BTreeSet::from([self.requests.name(entry.part).to_owned()]);
        }

        paths.into_iter().map(str::to_owned).collect()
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
            _ if self.requests.is_journey => self.advice_to_omit().into(),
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

        // A value without a key of its own, as in `[1, 2]`, has the command's name for a key.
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

    /// Notes each request that gets another status in the serial run. An extra row makes sense only
    /// to a reader who knows that its request should have been refused.
    fn other_statuses(&self, nearest: &Candidate<'_>, shown: &Entry) -> String {
        let mut lines = String::new();
        for Compared { entry, comparison } in nearest.differences() {
            let status = &comparison.model.output.head;
            let has_other_status = *status != comparison.actual.output.head;
            let is_listed = entry.start < shown.end && !std::ptr::eq(*entry, shown);
            if has_other_status && is_listed && entry.reply.status.is_some() {
                let name = self.requests.name(entry.part);
                lines += &field!("note", "in that serial run, one `{name}` gets: {status}").below();
            }
        }
        lines
    }

    /// Formats the reply to each request, as further lines of a message.
    fn list_replies(&self, log: &[Entry]) -> String {
        let mut lines = String::new();
        for entry in log.iter().filter(|entry| !entry.part.is_state()) {
            let title = if lines.is_empty() { "replies" } else { "" };
            let name = self.requests.name(entry.part);
            let again = if matches!(entry.part, Part::Repeat(_)) { " again" } else { "" };
            lines += &field!(title, "{name}{again}: {}", self.describe(entry)).below();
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
}

/// Chooses the difference to report. A wrong state, or a wrong reply to a repeat after the faults,
/// shows lasting damage, so it takes precedence over an earlier wrong reply.
pub(crate) fn main_difference<'a, 'log>(nearest: &'a Candidate<'log>) -> &'a Compared<'log> {
    let worst = nearest.differences().min_by_key(|difference| difference.is_ordinary_reply());
    worst.expect("a run that does not match has a difference")
}

/// Returns the first line of the message about a wrong result of the command `name`.
fn headline(wrong: &Entry, name: &str) -> String {
    match wrong.part {
        Part::State | Part::LateState if wrong.reply.outcome == Outcome::Unknown => {
            format!("the state cannot be read after the faults: {}", one_line(&wrong.reply.summary))
        }
        Part::State => "no serial run leaves this state".to_owned(),
        Part::LateState => format!(
            "no serial run leaves this state, which was right at first, but wrong after {} s",
            wrong.start.as_secs()
        ),
        // An order may leave out a refused request, so the nearest has it only for its effect.
        Part::Request(_) if wrong.reply.outcome == Outcome::Refused => {
            format!("`{name}` was refused, but has taken effect")
        }
        Part::Request(_) => format!("no serial run gives this reply to `{name}`"),
        Part::Repeat(_) => format!("after the faults, `{name}` is not answered as in a serial run"),
    }
}

/// Formats how a command has ended and what it has printed, such as `401 not logged in`.
pub(crate) fn describe_failure(reply: &Reply) -> String {
    one_line(format!("{} {}", reply.summary, reply.text).trim())
}

/// Formats what the machines printed during a failed command, as further lines of a message.
pub(crate) fn quote_log(reply: &Reply) -> String {
    reply.server_log.iter().map(|line| field!("log", "{line}").below()).collect()
}
