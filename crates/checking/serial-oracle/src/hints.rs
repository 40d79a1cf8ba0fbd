//! Suggests the settings that would accept a difference.
//!
//! Only the user knows whether a difference is intended. But each remedy can also hide bugs, and
//! people paste the first line that makes a test pass. So a remedy is offered only where it fits,
//! and never a `mask` for a value that the requests change, such as a balance.

use crate::Oracle;
use crate::align::ChangeKind;
use crate::comparison::Comparison;
use crate::explain::main_difference;
use crate::nearest::{Candidate, Compared};
use crate::orders::is_optional;
use crate::output::words::Form;
use crate::output::{CANCELED, Word};
use crate::sagas::is_pending;
use checkers::Verdict;
use history::requests::{Entry, Outcome, Part, Reply};
use std::collections::BTreeSet;

/// The most keys that a hint adds to `mask`.
const MAX_KEYS: usize = 4;
pub(crate) const CANCELED_HINT: &str = "if this is a saga that may be undone, say in \
    [workload] what its row then looks like, as in `canceled = { status = \"canceled\" }`";
const HARMLESS_HINT: &str = "use `mask` only if the value records how the work was done, as a \
     worker's id does, and no caller relies on it";

impl Oracle<'_> {
    /// Suggests the changes to the test that would accept a difference.
    pub(crate) fn hints(&self, log: &[Entry], nearest: &Candidate<'_>) -> Vec<String> {
        let Compared { entry, comparison } = main_difference(nearest);
        let diff = self.diff(comparison);

        // Requests also change values that look the same afterwards, such as the money on hold.
        let mask_hint = || if entry.part.is_state() { None } else { self.mask_hint(comparison) };
        let remedy = self.id_hint(nearest).or_else(|| self.saga_hint(log, nearest));
        let mut hints = Vec::from_iter(remedy.or_else(mask_hint));
        if hints.is_empty()
            && comparison.wrong.iter().all(|change| change.kind == ChangeKind::Words)
        {
            hints.push(HARMLESS_HINT.into());
        }

        // The other remedies concern a command's output, and do not help if it gets no answer.
        // A journey has no commands to change.
        if entry.reply.outcome == Outcome::Unknown || self.requests.is_journey {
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

    /// Suggests the paths to mask, if all wrong words may be ids for which the evidence is lacking.
    fn id_hint(&self, nearest: &Candidate<'_>) -> Option<String> {
        let renumbered = nearest.renumbered_ids();
        let mut paths = BTreeSet::new();
        for Compared { comparison, .. } in nearest.differences() {
            for change in &comparison.wrong {
                let words =
                    comparison.single_words(change).filter(|_| !comparison.has_merged_ids)?;
                let numbers = comparison.numbers(change);

                // A token, such as an ETag, can be the hash of an id.
                let is_token = words.iter().all(|word| word.form == Form::Token);
                let may_be_id = words.iter().all(|word| word.id.is_some())
                    || numbers.is_some_and(|numbers| renumbered.contains(&numbers))
                    || is_token && !renumbered.is_empty();
                let field = &words[0].field;
                if !may_be_id || field.is_exact || field.is_key {
                    return None;
                }
                paths.insert(field.path.clone());
            }
        }

        let mask = toml::Value::from([self.requests.mask.clone(), Vec::from_iter(paths)].concat());
        Some(format!(
            "no run shows that these ids may differ. If they come from a sequence with gaps, or \
             name a worker, set `mask = {mask}` in [workload]"
        ))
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
        let line = match self.requests.is_journey {
            true => format!(
                "`pending = [{:?}]` in [workload]",
                self.requests.kind_of(&self.requests.list[request].name)
            ),
            false => self.request_line(request, "pending = true"),
        };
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
            self.learned.context_of(entry.part.request()?)?.order.split_last()?;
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

        let changed = self.keys_that_requests_change(comparison).ok()?;
        if keys.iter().any(|key| changed.contains(key)) {
            return None;
        }

        let mask = toml::Value::from([&self.requests.mask[..], &keys].concat());
        Some(format!("if these values may differ, set `mask = {mask}` in [workload]"))
    }

    /// Returns the keys of the values that a request changes in the state. For a reply, that
    /// includes those in which a second copy's differs, such as the number of a seat.
    fn keys_that_requests_change(
        &self,
        comparison: &Comparison,
    ) -> Result<BTreeSet<String>, Verdict> {
        let position = &comparison.position;
        let contexts = self.learned.contexts.iter().map(|context| &context.order[..]);
        let prefixes = (1..=position.request_count).map(|count| &position.order()[..count]);

        let mut keys = BTreeSet::new();
        for order in contexts.chain(prefixes) {
            keys.extend(self.diff(&self.effect_of(order)?).keys());

            if let Some((&request, others)) = order.split_last()
                && position.part.request() == Some(request)
            {
                let first = self.reply_after(others, request);
                let copies = self.compare_serial(&first, &self.reply_after(order, request))?;
                keys.extend(self.diff(&copies).keys());
            }
        }
        Ok(keys)
    }

    /// Says how to leave out a part of the state that is no use as a model.
    pub(crate) fn advice_to_omit(&self) -> &'static str {
        match self.requests.is_journey {
            true => "add its key, or the name of the whole read, to `mask` in [workload]",
            false => "leave what keeps changing out of `state`",
        }
    }

    /// Formats a request's line in `tribunal.toml`, with its current settings and a new one.
    pub(crate) fn request_line(&self, index: usize, new_setting: &str) -> String {
        let request = &self.requests.list[index];
        let retry = if request.retry { "retry = true, " } else { "" };
        let pending = if request.pending { "pending = true, " } else { "" };
        let reply = if request.reply { "" } else { "reply = false, " };
        format!("`{} = {{ run = \"…\", {retry}{reply}{pending}{new_setting} }}`", request.name)
    }
}

/// Returns the first request that was refused or has an unknown outcome, not counting repeats.
fn first_failed_request(log: &[Entry]) -> Option<usize> {
    let failed = log.iter().find(|entry| is_optional(entry))?;
    failed.part.request()
}
