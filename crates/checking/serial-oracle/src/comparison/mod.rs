//! Decides whether the results of a case equal those of one serial run.
//!
//! A *case* is the run being judged, and a *serial run* makes one request at a time, without
//! faults. A *result* is a reply or a reading of the state.
//!
//! The rule is that **any value on which all serial runs agree is compared, even if it looks
//! random.** Each result is aligned with its *model*, the result at the same position of the serial
//! run. Each difference is a *change*. A change is wrong unless it has one of two *excuses*:
//!
//! - The word is *generated*, like a token or a timestamp: it also differs between *variants* of
//!   the serial run, which have other seeds and start times. See [`generated`].
//! - The word is *renumbered*: it is the id of a row that the case has created, or a reference to
//!   such a row. See [`renumbering`] and [`sequences`].
//!
//! Neither excuse covers a stale word that a request should have replaced, or two distinct ids that
//! have become equal ([`identity`]). A missing or extra row is always wrong.

mod generated;
mod identity;
mod renumbering;
mod sequences;

pub(crate) use renumbering::{Initial, is_from_sequence, number_in};

use crate::Oracle;
use crate::align::{Alignment, Change, ChangeKind};
use crate::learning::VARIANTS;
use crate::model::{Position, Reading};
use crate::output::Word;
use checkers::Verdict;
use history::requests::Disturbance;
use identity::Identities;
use renumbering::Trend;
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

/// A result, aligned with its model.
pub(crate) struct Comparison {
    /// The position of the model.
    pub(crate) position: Position,
    pub(crate) model: Reading,
    pub(crate) actual: Reading,
    pub(crate) alignment: Rc<Alignment>,
    /// The changes without an excuse, once they have been verified.
    pub(crate) wrong: Vec<Change>,
    /// Whether an id has merged with another or refers to the wrong row, although each change has
    /// an excuse by itself.
    pub(crate) breaks_identity: bool,
    /// Whether two different ids of the model are equal here, which no setting should accept.
    pub(crate) has_merged_ids: bool,
    // Computing any of the remaining fields may need another serial run, so they are filled lazily.
    /// The model in each variant of its serial run.
    variants: [OnceCell<Other>; VARIANTS.len()],
    /// The serial run's earlier states, indexed by the number of requests made.
    earlier_states: Vec<OnceCell<Other>>,
    /// For each of those states, the hashes of its words in a second reading.
    lasting_words: Vec<OnceCell<BTreeSet<u64>>>,
    /// The trend of each field of numbers.
    trends: OnceCell<BTreeMap<u64, Trend>>,
    /// The fields whose numbers are higher after each disturbance, unless that run has failed.
    skipping_fields: RefCell<BTreeMap<Disturbance, Result<BTreeSet<u64>, Verdict>>>,
}

/// Another result of a serial run, aligned with the model.
struct Other {
    reading: Reading,
    alignment: Rc<Alignment>,
}

/// The facts about a run that decide which excuses it gets.
#[derive(Default)]
pub(crate) struct Circumstances {
    /// Whether the run starts like the serial runs, and so has the same values from `setup`.
    pub(crate) shares_start: bool,
    /// Whether two of its requests may have run at once.
    pub(crate) has_overlap: bool,
    /// The numeric ids in all its results.
    pub(crate) ids: BTreeSet<u64>,
    /// The requests of which an attempt may have been rolled back.
    pub(crate) failed_requests: BTreeSet<usize>,
    /// Whether a fault has taken effect in it.
    pub(crate) has_had_fault: bool,
}

impl Circumstances {
    /// Returns whether anything has happened that makes a sequence skip numbers. A crash does so
    /// even if every request succeeds.
    fn may_have_gaps(&self) -> bool {
        self.has_had_fault || !self.failed_requests.is_empty()
    }
}

/// Whether a comparison may make further serial runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effort {
    /// Makes no further runs, and assumes every excuse that such runs might confirm. This is enough
    /// to rule out an order of requests, but not to accept one.
    Quick,
    /// Makes the runs that show whether each excuse applies.
    Full,
}

impl Comparison {
    pub(crate) fn differs(&self) -> bool {
        !self.wrong.is_empty()
    }

    /// Iterates over both sides' words in the wrong changes, without punctuation.
    pub(crate) fn wrong_words(&self) -> impl Iterator<Item = &Word> {
        let words = self.wrong.iter().flat_map(|change| self.words_of(change));
        words.filter(|word| !word.form.is_punctuation())
    }

    pub(crate) fn wrong_paths(&self) -> BTreeSet<&str> {
        self.wrong_words().map(|word| word.field.path.as_str()).collect()
    }

    fn words_of(&self, change: &Change) -> impl Iterator<Item = &Word> {
        change.words(&self.model.output, &self.actual.output)
    }

    /// Returns the model's word and the actual one, if a change replaces just one.
    pub(crate) fn single_words(&self, change: &Change) -> Option<[&Word; 2]> {
        let [model, actual] = change.single_words()?;
        Some([&self.model.output.words[model], &self.actual.output.words[actual]])
    }

    /// Returns the model's number and the actual one, if a change replaces just a number.
    pub(crate) fn numbers(&self, change: &Change) -> Option<[u64; 2]> {
        let model = number_in(self.model.output.text_of(&change.model))?;
        Some([model, number_in(self.actual.output.text_of(&change.actual))?])
    }
}

impl Oracle<'_> {
    /// Aligns a result with its model. [`Self::verify`] then decides which changes are wrong.
    pub(crate) fn compare(
        &self,
        position: Position,
        actual: Reading,
    ) -> Result<Comparison, Verdict> {
        let model = self.reading_at(&position)?;
        Ok(Comparison {
            alignment: self.align(&model, &actual),
            earlier_states: (0..position.request_count).map(|_| OnceCell::new()).collect(),
            lasting_words: vec![OnceCell::new(); position.request_count],
            variants: Default::default(),
            wrong: Vec::new(),
            breaks_identity: false,
            has_merged_ids: false,
            trends: OnceCell::new(),
            skipping_fields: RefCell::default(),
            position,
            model,
            actual,
        })
    }

    /// Returns whether a result is wrong regardless of the other results. This rules out most
    /// orders of requests without running their later requests.
    pub(crate) fn is_hopeless(&self, comparison: &Comparison, case: &Circumstances) -> bool {
        !comparison.alignment.changes.iter().all(|change| {
            is_excusable(comparison, change)
                && (self.is_in_varying_field(comparison, change)
                    || may_be_renumbered(comparison, change, case)
                    || self.may_be_plain_gap(comparison, change, case))
        })
    }

    /// Finds the wrong changes in the results of one run. They are checked together, because ids
    /// must be renumbered alike in the replies and the state.
    pub(crate) fn verify(
        &self,
        comparisons: &mut [&mut Comparison],
        case: &Circumstances,
        effort: Effort,
    ) -> Result<(), Verdict> {
        if comparisons.iter().all(|comparison| comparison.alignment.changes.is_empty()) {
            return Ok(());
        }

        let all: Vec<&Comparison> = comparisons.iter().map(|comparison| &**comparison).collect();
        let identities = self.identities(&all)?;
        let mut unexcused = vec![Vec::new(); all.len()];
        for (result, comparison) in all.iter().enumerate() {
            for change in &comparison.alignment.changes {
                if !self.has_excuse(&identities, comparison, change, case, effort)? {
                    unexcused[result].push(change.clone());
                }
            }
        }
        let broken =
            self.broken_identities(&identities, |result| unexcused[result].is_empty(), effort)?;

        for (comparison, wrong) in comparisons.iter_mut().zip(unexcused) {
            comparison.wrong = wrong;
            comparison.breaks_identity = false;
            comparison.has_merged_ids = false;
        }
        for id in broken {
            let comparison = &mut *comparisons[id.result];
            comparison.wrong.push(id.change);
            comparison.breaks_identity = true;
            comparison.has_merged_ids |= id.has_merged;
        }
        Ok(())
    }

    /// Compares two results of serial runs, as if the second were a case's.
    pub(crate) fn compare_serial(
        &self,
        model: &Position,
        other: &Position,
    ) -> Result<Comparison, Verdict> {
        let mut comparison = self.compare(model.clone(), self.reading_at(other)?)?;
        let case = Circumstances { shares_start: true, ..Circumstances::default() };
        self.verify(&mut [&mut comparison], &case, Effort::Full)?;
        Ok(comparison)
    }

    /// Returns whether a change is generated or renumbered.
    fn has_excuse(
        &self,
        identities: &Identities<'_>,
        comparison: &Comparison,
        change: &Change,
        case: &Circumstances,
        effort: Effort,
    ) -> Result<bool, Verdict> {
        if !is_excusable(comparison, change) {
            return Ok(false);
        }

        let is_generated = self.is_in_varying_field(comparison, change)
            && (effort == Effort::Quick || self.is_generated(comparison, change, case)?);
        Ok(is_generated || self.is_renumbered(identities, comparison, change, case, effort)?)
    }

    /// Looks for the case's words in the serial run's earlier states, at the position of a change.
    /// Returns the number of requests before the first state that has them.
    ///
    /// Such a value is *stale*: a later request's write was lost. For example, an API key that
    /// keeps its old value after a rotation must not be excused as a newly generated key.
    fn stale_since(
        &self,
        comparison: &Comparison,
        change: &Change,
    ) -> Result<Option<usize>, Verdict> {
        let actual = comparison.actual.output.text_of(&change.actual);
        for request_count in 0..comparison.position.request_count {
            if self.earlier_text(comparison, change, request_count)? == Some(actual) {
                return Ok(Some(request_count));
            }
        }
        Ok(None)
    }

    /// Returns the text that the serial run's state had in place of a change's words after
    /// `request_count` requests. Returns `None` if that state had the same words or lacked their
    /// row, or if the result is a reply.
    fn earlier_text<'c>(
        &self,
        comparison: &'c Comparison,
        change: &Change,
        request_count: usize,
    ) -> Result<Option<&'c str>, Verdict> {
        if !comparison.position.part.is_state()
            || request_count >= comparison.position.request_count
        {
            return Ok(None);
        }

        let position = || self.state_after(&comparison.position.order()[..request_count]);
        let earlier =
            self.other(comparison, &comparison.earlier_states[request_count], position)?;
        Ok(earlier.text_instead_of(change))
    }

    /// Returns whether a word of an earlier state disappears when that state is read a second time,
    /// as a CSRF token does. Such a word was never stored, so it cannot be stale.
    fn is_volatile(
        &self,
        comparison: &Comparison,
        word: &Word,
        request_count: usize,
    ) -> Result<bool, Verdict> {
        let cell = &comparison.lasting_words[request_count];
        if cell.get().is_none() {
            let words = self.lasting_words(&comparison.position.order()[..request_count])?;
            cell.get_or_init(|| words);
        }
        Ok(cell.get().is_some_and(|lasting| !lasting.contains(&word.hash)))
    }

    /// Reads the state after these requests a second time, and returns the hashes of its words.
    fn lasting_words(&self, order: &[usize]) -> Result<BTreeSet<u64>, Verdict> {
        let again = self.state_after(order).later(self.requests.wait + Duration::from_secs(1));
        Ok(self.reading_at(&again)?.output.words.iter().map(|word| word.hash).collect())
    }

    /// Aligns another result with the model, unless `cell` already has it.
    fn other<'c>(
        &self,
        comparison: &Comparison,
        cell: &'c OnceCell<Other>,
        position: impl FnOnce() -> Position,
    ) -> Result<&'c Other, Verdict> {
        if let Some(known) = cell.get() {
            return Ok(known);
        }

        let reading = self.reading_at(&position())?;
        let alignment = self.align(&comparison.model, &reading);
        Ok(cell.get_or_init(|| Other { reading, alignment }))
    }
}

impl Other {
    /// Returns this result's text in place of a change's words, if this result also differs from
    /// the model in exactly that range of words.
    fn text_instead_of(&self, change: &Change) -> Option<&str> {
        let own = self.alignment.change_at(change.model.words.start)?;
        (own.model.words == change.model.words).then(|| self.reading.output.text_of(&own.actual))
    }
}

/// Returns whether a change only replaces words, none of which the user has listed in `exact`.
fn is_excusable(comparison: &Comparison, change: &Change) -> bool {
    change.kind == ChangeKind::Words && !comparison.words_of(change).any(|word| word.field.is_exact)
}

/// Returns whether a renumbering could excuse a change, judging only by its words.
fn may_be_renumbered(comparison: &Comparison, change: &Change, case: &Circumstances) -> bool {
    let Some([model, actual]) = comparison.single_words(change) else { return false };
    let number = number_in(comparison.actual.output.spell(actual));
    model.id.is_some() || number.is_some_and(|number| case.ids.contains(&number))
}
