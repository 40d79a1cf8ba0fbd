//! Decides whether a word that differs from the model is a new id with another number.
//!
//! A failed request can use up a number of a sequence, and concurrent requests can draw theirs in
//! either order. So an id may be *renamed*, unless the initial state already has it: no gap
//! explains why a card is in column 1 instead of column 2.
//!
//! Other words may repeat an id without a key that says so, as in `Order 34 is paid`. They may
//! follow the renaming of one column. A number with a key of its own, such as `"quantity": 2`, may
//! not, because small numbers often equal an id by chance.

use super::{Circumstances, Comparison};
use crate::Oracle;
use crate::align::Change;
use crate::output::ids::{entity, listed_by};
use crate::output::words::Form;
use crate::output::{Output, Word, hash};
use checkers::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// The ids that exist before any request.
#[derive(Default)]
pub(crate) struct Initial {
    /// A hash of each id with its column, and another with its entity.
    ids: BTreeSet<u64>,
    /// The hashes of the stored UUIDs, codes and tokens.
    names: BTreeSet<u64>,
    /// The entities that the command of the state names.
    pub(super) listed: BTreeSet<String>,
}

/// How the ids of a case correspond to those of a serial run.
pub(super) struct Renaming<'a> {
    initial: &'a Initial,
    /// For each column, maps the model's smallest id to the case's smallest, and so on.
    columns: Vec<BTreeMap<u64, u64>>,
    /// The contexts whose numbers follow one of the columns.
    following: BTreeSet<u64>,
    /// Whether any numeric id differs from its counterpart.
    has_renamed: bool,
}

/// A number in the model, and its counterpart.
#[derive(Clone, Copy)]
struct Pair {
    model: u64,
    actual: u64,
}

impl Initial {
    pub(super) fn has_name(&self, word: &Word) -> bool {
        self.names.contains(&word.hash)
    }

    /// Returns whether an id is old. So is an `owner_id`, or the `id` of an `owner`, that names one
    /// of the initial `owners`.
    pub(crate) fn has_id(&self, word: &Word) -> bool {
        word.id.as_ref().is_some_and(|id| {
            self.ids.contains(&hash((id.column, word.hash)))
                || !(id.is_own && is_in_plural(word))
                    && self.ids.contains(&hash((&id.entity, word.hash)))
        })
    }
}

impl<'a> Renaming<'a> {
    pub(super) fn new(initial: &'a Initial, comparisons: &[&Comparison]) -> Self {
        let words = comparisons.iter().flat_map(|comparison| &comparison.model.output.words);
        let mut entities: BTreeSet<&str> =
            words.filter_map(|word| Some(word.id.as_ref()?.entity.as_str())).collect();
        entities.extend(initial.listed.iter().map(String::as_str));

        let mut ids = BTreeMap::<u64, Vec<Pair>>::new();
        let mut mentions = BTreeMap::<u64, Vec<Pair>>::new();
        for comparison in comparisons {
            let model = &*comparison.model.output;
            // The only number of a reply, as in `{"result": 34}`, is usually the new id.
            let is_number = |word: &&Word| word.form == Form::Integer && word.id.is_none();
            let is_renamed_id = |index: usize| {
                model.words[index].id.is_some() && comparison.alignment.change_at(index).is_some()
            };
            let is_bare = !comparison.position.part.is_state()
                && !(0..model.words.len()).any(is_renamed_id)
                && model.words.iter().filter(is_number).count() == 1;

            for (index, word) in model.words.iter().enumerate() {
                let Some(pair) = pair_at(comparison, index) else { continue };
                if let Some(id) = &word.id {
                    ids.entry(id.column).or_default().push(pair);
                } else if is_bare
                    || is_in_text(word)
                    || entities.contains(&*entity(&word.field.key))
                {
                    mentions.entry(context(model, index)).or_default().push(pair);
                }
            }
        }

        let columns: Vec<_> = ids.values().filter_map(|pairs| by_rank(pairs)).collect();
        mentions.retain(|_, pairs| {
            pairs.iter().any(Pair::differs) && columns.iter().any(|column| follow(pairs, column))
        });
        let has_renamed = ids.values().flatten().any(Pair::differs);
        Self { initial, columns, following: mentions.into_keys().collect(), has_renamed }
    }

    fn columns_with(&self, pair: Pair) -> usize {
        self.columns.iter().filter(|column| column.get(&pair.model) == Some(&pair.actual)).count()
    }

    fn case_has_id(&self, id: u64) -> bool {
        self.columns.iter().any(|column| column.get(&id).is_some_and(|actual| *actual >= id))
    }
}

impl Pair {
    fn differs(&self) -> bool {
        self.model != self.actual
    }
}

/// Returns whether a renaming could excuse a change, judging only by its words.
pub(super) fn may_apply(comparison: &Comparison, change: &Change, case: &Circumstances) -> bool {
    let Some([model, _]) = comparison.single_words(change) else { return false };
    model.id.is_some()
        || model.form == Form::Token
        || pair_at(comparison, change.model.words.start)
            .is_some_and(|pair| case.ids.contains(&pair.actual))
}

impl Oracle<'_> {
    pub(crate) fn initial(&self) -> Result<&Initial, Verdict> {
        if let Some(known) = self.initial.get() {
            return Ok(known);
        }

        let mut initial = Initial { listed: listed_by(&self.requests.state), ..Initial::default() };
        for word in &self.reading_at(&self.state_after(&[]))?.output.words {
            if let Some(id) = &word.id {
                initial.ids.insert(hash((id.column, word.hash)));
                // Names such as `data` and `node` are shared by unrelated tables.
                if !id.is_own || is_in_plural(word) {
                    initial.ids.insert(hash((&id.entity, word.hash)));
                }
            }
            if word.form.is_unique() {
                initial.names.insert(word.hash);
            }
        }

        if !initial.names.is_empty() {
            initial.names = &initial.names & &self.lasting_words(&[])?;
        }
        Ok(self.initial.get_or_init(|| initial))
    }

    pub(super) fn is_renamed(
        &self,
        comparison: &Comparison,
        change: &Change,
        renaming: &Renaming<'_>,
        case: &Circumstances,
    ) -> Result<bool, Verdict> {
        let Some([model, actual]) = comparison.single_words(change) else { return Ok(false) };
        let index = change.model.words.start;
        let initial = renaming.initial;
        if [model, actual].into_iter().any(|word| initial.has_id(word) || initial.has_name(word)) {
            return Ok(false);
        }

        if is_from_sequence(model) && is_from_sequence(actual) {
            return self.may_be_renumbered(comparison, change, renaming, case);
        }

        // A token, such as an ETag, can be the hash of a renamed id.
        if model.form == Form::Token && actual.form == Form::Token {
            return Ok(renaming.has_renamed && self.stale_since(comparison, change)?.is_none());
        }

        let follows = pair_at(comparison, index).is_some()
            && renaming.following.contains(&context(&comparison.model.output, index));
        Ok(follows && !self.is_counter(comparison, change)?)
    }

    /// Returns whether a gap or a race explains why an id differs, rather than a wrong write.
    fn may_be_renumbered(
        &self,
        comparison: &Comparison,
        change: &Change,
        renaming: &Renaming<'_>,
        case: &Circumstances,
    ) -> Result<bool, Verdict> {
        let index = change.model.words.start;
        if let Some(pair) = pair_at(comparison, index) {
            // Of two concurrent payments, the first may write `last_payment_id` last. But if the
            // second id is nowhere else either, that field is a counter which has lost an update.
            let is_lower = pair.actual < pair.model;
            let is_overtaken = case.has_overlap && is_lower && renaming.case_has_id(pair.model);

            // A reference that an old row already had, such as its `status_id`, rarely comes from
            // a sequence. So another column must show the gap.
            let is_reference =
                comparison.model.output.words[index].id.as_ref().is_some_and(|id| !id.is_own);
            let is_old_field = is_reference && self.was_number(comparison, change, 0)?;
            if is_overtaken || is_old_field {
                return Ok(is_overtaken || renaming.columns_with(pair) > 1);
            }
        }
        Ok(self.stale_since(comparison, change)?.is_none())
    }

    /// Returns whether the state after some of the requests had another number in this place.
    fn was_number(
        &self,
        comparison: &Comparison,
        change: &Change,
        request_count: usize,
    ) -> Result<bool, Verdict> {
        let earlier = self.earlier_text(comparison, change, request_count)?;
        Ok(earlier.is_some_and(|text| text.parse::<u64>().is_ok()))
    }

    /// Returns whether a number has replaced another, as in `2 orders`. An id comes with its row.
    fn is_counter(&self, comparison: &Comparison, change: &Change) -> Result<bool, Verdict> {
        for request_count in 0..comparison.position.request_count {
            if self.was_number(comparison, change, request_count)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns whether a word is an id that may be renamed even if all serial runs agree on it. A UUID
/// on which they agree is no such id.
pub(crate) fn is_from_sequence(word: &Word) -> bool {
    word.id.as_ref().is_some_and(|id| match word.form {
        Form::Uuid => false,
        Form::Code | Form::Token => id.is_own,
        _ => true,
    })
}

fn is_in_plural(word: &Word) -> bool {
    word.field.table.name.ends_with('s')
}

fn is_in_text(word: &Word) -> bool {
    !word.is_whole_value || word.form != Form::Integer || word.field.is_key
}

/// Returns the numbers in a word of the model and in its partner, such as `INV0002` and `INV0034`.
fn pair_at(comparison: &Comparison, index: usize) -> Option<Pair> {
    let model = &*comparison.model.output;
    let actual = &*comparison.actual.output;
    let model = model.spell(&model.words[index]);
    let actual = actual.spell(&actual.words[comparison.alignment.partner(index)?]);

    let pair = Pair { model: number_in(model)?, actual: number_in(actual)? };
    let has_same_prefix =
        model.trim_end_matches(char::is_numeric) == actual.trim_end_matches(char::is_numeric);
    has_same_prefix.then_some(pair)
}

/// Reads a number, which may follow some letters.
pub(crate) fn number_in(word: &str) -> Option<u64> {
    word.trim_start_matches(char::is_alphabetic).parse().ok()
}

/// Identifies the numbers that mean the same: those with one key, and after one word.
fn context(output: &Output, index: usize) -> u64 {
    const MAX_DISTANCE: usize = 4;

    let word = &output.words[index];
    let mut before = output.words[..index].iter().rev().take(MAX_DISTANCE);
    let label = before.find(|other| other.row == word.row && other.form == Form::Plain);
    hash((&word.field.key, word.is_whole_value, label.map(|label| label.hash)))
}

/// Pairs a column's ids in numerical order, if both sides have equally many.
fn by_rank(pairs: &[Pair]) -> Option<BTreeMap<u64, u64>> {
    let model: BTreeSet<u64> = pairs.iter().map(|pair| pair.model).collect();
    let actual: BTreeSet<u64> = pairs.iter().map(|pair| pair.actual).collect();
    (model.len() == actual.len()).then(|| model.into_iter().zip(actual).collect())
}

/// Returns whether some numbers are a column's ids on both sides, in any order. Counts of 1 and 1
/// in place of 1 and 2 are not, even if the ids 1 and 2 have been swapped.
fn follow(numbers: &[Pair], column: &BTreeMap<u64, u64>) -> bool {
    let are_renamed = |includes: &dyn Fn(&Pair) -> bool| {
        let pairs = || numbers.iter().filter(|pair| includes(pair));
        let expected: BTreeSet<_> = pairs().map(|pair| column.get(&pair.model)).collect();
        expected == pairs().map(|pair| Some(&pair.actual)).collect()
    };

    // With the ids 2 and 3 for 1 and 2, the two rows with a 2 may have been paired.
    are_renamed(&Pair::differs)
        || are_renamed(&|pair| pair.differs() || column.contains_key(&pair.model))
}
