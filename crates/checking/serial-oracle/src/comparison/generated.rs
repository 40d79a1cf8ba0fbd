//! Decides whether words that differ from the model are *generated*, like tokens and timestamps.
//!
//! A *variant* repeats the model's serial run with another seed and start time. No fault or race
//! explains a word that differs there, so a case may differ in it too. The mask covers only that
//! word of that row: a form's CSRF token does not hide the `value` of its other inputs.
//!
//! A generated word is still not arbitrary:
//!
//! - It must be there. `null` or an empty text is a write that never happened.
//! - A time may differ only by the durations of the two runs, and by the case's clock faults.
//! - It must be new. The key that a request should have rotated does not pass for its successor.

use super::{Circumstances, Comparison, Other};
use crate::Oracle;
use crate::align::Change;
use crate::learning::VARIANTS;
use crate::model::Reading;
use crate::output::words::{Form, is_joiner};
use crate::output::{Output, Span, Word};
use checkers::Verdict;
use history::requests::{OTHER_START, OTHER_START_DELAY};
use std::time::Duration;

/// How programs print a value that was never set.
const ABSENT: [&str; 6] = ["null", "NULL", "None", "nil", "undefined", "false"];
/// A random word of this length may well equal the one that it replaces.
const SHORT: usize = 2;
/// A value of this length, such as a token, cannot shrink to half of it, such as `pending`.
const LONG: usize = 8;
/// How far a value is measured to each side of a change. This keeps the time linear.
const MAX_REACH: usize = 256;
const NIL_UUID: &str = "00000000-0000-0000-0000-000000000000";
/// The most punctuation between two parts of an encoded value.
const MAX_JOINERS: usize = 4;

impl Oracle<'_> {
    /// Returns whether any word has ever varied in the field of a change. Variants are expensive,
    /// so only then do they run at once. Otherwise they run before a mismatch is reported.
    pub(super) fn is_in_varying_field(&self, comparison: &Comparison, change: &Change) -> bool {
        comparison
            .words_of(change)
            .any(|word| self.learned.slots.varying.contains(&word.field.slot))
    }

    pub(super) fn is_generated(
        &self,
        comparison: &Comparison,
        change: &Change,
        case: &Circumstances,
    ) -> Result<bool, Verdict> {
        if is_present(comparison, change)
            && self.varies(comparison, change)?
            && self.has_usual_length(comparison, change)?
            && self.is_on_time(comparison, change)?
            && self.is_fresh(comparison, change, case)?
            && !self.replaces_initial_name(comparison, change, case)?
        {
            return Ok(true);
        }

        // Whatever those rules say, a value that a serial run gives is right.
        let actual = comparison.actual.output.text_of(&change.actual);
        let words = comparison.actual.output.words_of(&change.actual);
        if words.iter().any(|word| word.form.is_unique() || word.form == Form::Time) {
            return Ok(false);
        }
        self.any_variant(comparison, |_, other| other.text_instead_of(change) == Some(actual))
    }

    /// Runs the model's variants until one passes a test.
    fn any_variant(
        &self,
        comparison: &Comparison,
        test: impl Fn(u32, &Other) -> bool,
    ) -> Result<bool, Verdict> {
        for (variant, cell) in VARIANTS.into_iter().zip(&comparison.variants) {
            let position = || comparison.position.in_variant(variant);
            if test(variant, self.other(comparison, cell, position)?) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the serial runs disagree about the model's words in a change.
    fn varies(&self, comparison: &Comparison, change: &Change) -> Result<bool, Verdict> {
        let model = &*comparison.model.output;
        let word_varies = |index: usize| -> Result<bool, Verdict> {
            let differs = |_, other: &Other| other.alignment.change_at(index).is_some();
            Ok(self.learned.is_generated(&model.words[index])
                || self.any_variant(comparison, differs)?)
        };

        let mut own_words = change.model.words.clone().collect::<Vec<_>>();
        own_words.retain(|index| !model.words[*index].form.is_punctuation());
        for &index in &own_words {
            if !word_varies(index)? {
                return Ok(false);
            }
        }

        // `a1 b2` has one code more than `c3`. That is wrong, unless the number of words also
        // varies between serial runs, as in `midnight` and `12:01 a.m.`.
        if comparison.words_of(change).any(|word| word.form == Form::Separator) {
            return self
                .any_variant(comparison, |_, other| other.alignment.has_respacing(&change.model));
        }

        // The change may be only a further part of a token, as the `-x9` in `aB3-x9`.
        if own_words.is_empty() {
            for index in joined_neighbors(model, &change.model) {
                if word_varies(index)? {
                    return Ok(true);
                }
            }
            return Ok(false);
        }
        Ok(true)
    }

    /// Returns `false` for a short placeholder in place of a value that always has one length.
    fn has_usual_length(&self, comparison: &Comparison, change: &Change) -> Result<bool, Verdict> {
        let model = &*comparison.model.output;
        let expected = extent(model, &change.model);
        if expected < LONG || 2 * extent(&comparison.actual.output, &change.actual) > expected {
            return Ok(true);
        }

        self.any_variant(comparison, |_, other| {
            let own = other.alignment.change_at(change.model.words.start);
            own.is_some_and(|own| extent(&other.reading.output, &own.actual) != expected)
        })
    }

    /// Returns `false` for a time that is further from the model's than the two runs explain. A
    /// renewal that was lost, for example, leaves "now plus 30 days" instead of 60.
    fn is_on_time(&self, comparison: &Comparison, change: &Change) -> Result<bool, Verdict> {
        let Comparison { model, actual, .. } = comparison;
        let is_time =
            matches!(model.output.words_of(&change.model), [word] if word.form == Form::Time);
        if !is_time || follows_clock(model, actual, change, Duration::ZERO) {
            return Ok(true);
        }

        // It may be a random number that looks like a time, or an expiry with jitter.
        self.any_variant(comparison, |variant, other| {
            let delay = if variant >= OTHER_START { OTHER_START_DELAY } else { Duration::ZERO };
            let own = other.alignment.change_at(change.model.words.start);
            own.is_some_and(|own| !follows_clock(model, &other.reading, own, delay))
        })
    }

    /// Returns `false` for a value that an earlier state had, and that a request has replaced.
    fn is_fresh(
        &self,
        comparison: &Comparison,
        change: &Change,
        case: &Circumstances,
    ) -> Result<bool, Verdict> {
        let actual = &*comparison.actual.output;
        let words =
            actual.words_of(&change.actual).iter().filter(|word| !word.form.is_punctuation());
        let Some(word) = words.max_by_key(|word| word.bytes.len()) else { return Ok(true) };
        let Some(request_count) = self.stale_since(comparison, change)? else { return Ok(true) };

        let is_short = change.model.bytes.len().max(change.actual.bytes.len()) <= SHORT;
        let may_be_coincidence = match actual.time_of(word) {
            // The case's request may have run at just that time.
            Some(time) => time.resolution > 0 || request_count > 0,
            // A server that seeds its generator at startup draws the same values in each run. Of
            // two concurrent requests, the one with the first value may write last.
            None if request_count > 0 && case.has_overlap => {
                is_short || !self.learned.is_constant(word)
            }
            None => is_short,
        };

        Ok(may_be_coincidence || self.is_volatile(comparison, word, request_count)?)
    }

    /// Returns whether the model has a UUID or a key from `setup`, which the case must have too.
    ///
    /// Such a word varies only with the start. So does the id of a process, which a crash rightly
    /// changes. It is thus compared only if requests replace it, or the case has another one from
    /// `setup` in its place, as when a card is in the wrong column.
    fn replaces_initial_name(
        &self,
        comparison: &Comparison,
        change: &Change,
        case: &Circumstances,
    ) -> Result<bool, Verdict> {
        let Some([model, actual]) = comparison.single_words(change) else { return Ok(false) };
        let initial = self.initial()?;
        let is_data = self.learned.replaced.contains(&model.hash) || initial.has_name(actual);
        if !case.shares_start || !initial.has_name(model) || !is_data {
            return Ok(false);
        }

        // The request may pick one of them at random.
        let position = || comparison.position.in_variant(VARIANTS[0]);
        let same_start = self.other(comparison, &comparison.variants[0], position)?;
        Ok(same_start.text_instead_of(change).is_none())
    }
}

/// Returns whether the actual words can be a generated value of the model's kind.
fn is_present(comparison: &Comparison, change: &Change) -> bool {
    let actual = &*comparison.actual.output;
    let text = actual.text_of(&change.actual);
    let forms = |words: &[Word]| Vec::from_iter(words.iter().map(|word| word.form));

    // In Base64, the part between two dashes can have any length.
    let continues = |c: char| c.is_alphanumeric() || "-_+/%.".contains(c);
    let is_part = actual.text[..change.actual.bytes.start].ends_with(continues)
        || actual.text[change.actual.bytes.end..].starts_with(continues);

    match forms(comparison.model.output.words_of(&change.model))[..] {
        _ if ABSENT.contains(&text) || text == NIL_UUID => false,
        [Form::Uuid] => forms(actual.words_of(&change.actual)) == [Form::Uuid],
        _ => is_part || !text.is_empty(),
    }
}

/// Returns the length of the value around a span, up to the next separators.
fn extent(output: &Output, span: &Span) -> usize {
    let continues = |c: &char| c.is_alphanumeric() || is_joiner(*c);
    let before = output.text[..span.bytes.start].chars().rev().take(MAX_REACH);
    let after = output.text[span.bytes.end..].chars().take(MAX_REACH);
    before.take_while(continues).count() + span.bytes.len() + after.take_while(continues).count()
}

/// Returns whether two times can be the same distance from some moment of their own runs. The
/// other run's clocks have started `delay` later.
fn follows_clock(model: &Reading, other: &Reading, change: &Change, delay: Duration) -> bool {
    let time = |reading: &Reading, span| match reading.output.words_of(span) {
        [word] => reading.output.time_of(word),
        _ => None,
    };
    let Some((expected, found)) = time(model, &change.model).zip(time(other, &change.actual))
    else {
        return false;
    };

    let seconds = |duration: Duration| duration.as_secs() as i64 + 1;
    let slack = seconds(other.clock_error) + expected.resolution;
    let earliest = -seconds(model.at) - slack;
    let latest = seconds(other.at + delay) + slack;
    (earliest..=latest).contains(&found.since(expected))
}

/// Iterates over the words before and after a span from which only joiners separate it.
fn joined_neighbors(output: &Output, span: &Span) -> impl Iterator<Item = usize> {
    let is_word = |index: &usize| output.words[*index].form != Form::Joiner;
    let before = (0..span.words.start).rev().take(MAX_JOINERS).find(is_word);
    let after = (span.words.end..output.words.len()).take(MAX_JOINERS).find(is_word);

    before.into_iter().chain(after).filter(move |index| {
        let word = &output.words[*index];
        let between = word.bytes.end.min(span.bytes.end)..word.bytes.start.max(span.bytes.start);
        word.form != Form::Separator && output.text[between].chars().all(is_joiner)
    })
}
