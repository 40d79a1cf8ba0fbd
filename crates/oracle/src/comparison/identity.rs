//! Checks that renamed and generated ids still identify the same things as in the serial run.
//!
//! - **Ids do not merge.** A column has at least as many different ids as in the serial run, or
//!   else two guests have got one room. It may have more, such as those of concurrent workers.
//! - **References stay intact.** If a reply or a row has the id of some row in the serial run, it
//!   has that row's id in the case too. Otherwise a caller has been given someone else's order.
//!
//! Equal UUIDs always mean the same thing. Equal numbers often do not, because each sequence starts
//! at 1. So a number counts as a reference only if the names fit, as `order_id` and `orders` do.

use super::Comparison;
use crate::Oracle;
use crate::align::{Change, ChangeKind};
use crate::output::words::Form;
use crate::output::{Span, Word, hash};
use checkers::Verdict;
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet};

/// An id in more places, such as a tenant's in each row, would take quadratic time to follow.
const MAX_PLACES: usize = 64;

/// An id in the model, with the word that stands for it in the case.
struct Occurrence<'a> {
    /// The index of its comparison.
    result: usize,
    is_in_state: bool,
    /// The indices of the two words.
    indices: [usize; 2],
    model: &'a Word,
    actual: &'a Word,
    /// Identifies its field in all rows that differ only in ids and generated words. Such rows are
    /// paired arbitrarily, so any of their ids may stand for this one.
    place: u64,
}

impl Oracle<'_> {
    /// Returns, for each comparison, the ids that have merged or that refer to the wrong row.
    pub(super) fn broken_identities(
        &self,
        comparisons: &[&Comparison],
    ) -> Result<Vec<Vec<Change>>, Verdict> {
        let mut occurrences = Vec::new();
        for (result, comparison) in comparisons.iter().enumerate() {
            occurrences.extend(self.occurrences(result, comparison));
        }

        let mut broken = merged(&occurrences);
        if broken.is_empty() {
            // A name from the start may be that of a process, which changes at each restart.
            let initial = self.initial()?;
            broken = dangling(&occurrences);
            broken.retain(|occurrence| !initial.has_name(occurrence.model));
        }

        let mut changes = vec![Vec::new(); comparisons.len()];
        for Occurrence { result, indices, model, actual, .. } in broken {
            let span =
                |index, word: &Word| Span { words: index..index + 1, bytes: word.bytes.clone() };
            changes[*result].push(Change {
                kind: ChangeKind::Words,
                model: span(indices[0], model),
                actual: span(indices[1], actual),
            });
        }
        Ok(changes)
    }

    fn occurrences<'a>(&self, result: usize, comparison: &'a Comparison) -> Vec<Occurrence<'a>> {
        let output = &*comparison.model.output;
        let changes = comparison.alignment.changes.iter();
        let changed_words = changes.flat_map(|change| output.words_of(&change.model));
        let changed_slots: BTreeSet<u64> = changed_words.map(|word| word.field.slot).collect();
        let varies = |word: &Word| self.learned.slots.varying.contains(&word.field.slot);

        let is_data = |word: &&Word| {
            let may_repeat_id = !word.is_whole_value && word.form != Form::Plain;
            word.id.is_none()
                && !(may_repeat_id || word.form.is_unique())
                && !(varies(word) || changed_slots.contains(&word.field.slot))
        };
        let outline = |row: usize| {
            let data = output.words[output.rows[row].clone()].iter().filter(is_data);
            data.fold(0, |sum: u64, word| sum.wrapping_add(word.hash))
        };

        let mut outlines = BTreeMap::new();
        let mut occurrences = Vec::new();
        for (index, model) in output.words.iter().enumerate() {
            // Small ids that are drawn at random can be equal by chance.
            let is_id = model.id.is_some() && !(model.bytes.len() <= 3 && varies(model));
            if (is_id || model.form.is_unique())
                && !is_part_of_token(comparison, index)
                && let Some(partner) = comparison.alignment.partner(index)
            {
                let outline = *outlines.entry(model.row).or_insert_with(|| outline(model.row));
                occurrences.push(Occurrence {
                    result,
                    is_in_state: comparison.position.part.is_state(),
                    indices: [index, partner],
                    model,
                    actual: &comparison.actual.output.words[partner],
                    place: hash((result, outline, model.field.slot)),
                });
            }
        }
        occurrences
    }
}

/// Returns whether a word is one of several that make up a generated value, as in Base64. Each run
/// divides such a value differently, so its parts do not correspond.
fn is_part_of_token(comparison: &Comparison, index: usize) -> bool {
    let words = &comparison.model.output.words;
    let is_dash = |index: usize| words.get(index).is_some_and(|word| word.form == Form::Joiner);
    let is_changed = |index: usize| comparison.alignment.change_at(index).is_some();

    !matches!(words[index].form, Form::Integer | Form::Uuid)
        && (is_dash(index + 1) && is_changed(index + 2)
            || index >= 2 && is_dash(index - 1) && is_changed(index - 2))
}

impl Occurrence<'_> {
    fn is_own_id(&self) -> bool {
        self.model.id.as_ref().is_some_and(|id| id.is_own)
    }

    /// Identifies the ids with which this one must not merge: those of its column in one reading of
    /// the state, or in all replies.
    fn column(&self) -> Option<u64> {
        let reading = self.is_in_state.then_some(self.result);
        let Word { id, form, field, is_whole_value, .. } = self.model;

        // A part of a token may depend only on the time, as in two JWTs from the same second.
        if *form == Form::Uuid || *form == Form::Token && *is_whole_value {
            return Some(hash((reading, &field.key)));
        }
        match id.as_ref()? {
            id if id.is_own || self.is_in_state => Some(hash((reading, id.column))),
            id => Some(hash(&id.entity)),
        }
    }

    /// Returns whether this id refers to another with the same text in the model.
    fn refers_to(&self, target: &Self) -> bool {
        let is_candidate = match (self.is_in_state, target.is_in_state) {
            (true, true) => self.result == target.result && !self.is_own_id() && target.is_own_id(),
            (true, false) => false,
            (false, true) => true,
            // A repeated request with an idempotency key gets the first one's id.
            (false, false) => {
                let has_same_path = self.model.field.slot == target.model.field.slot;
                target.result < self.result && target.is_own_id() && has_same_path
            }
        };

        is_candidate && (self.model.form.is_unique() || self.has_name_of(target))
    }

    fn has_name_of(&self, target: &Self) -> bool {
        let Some((own, other)) = self.model.id.as_ref().zip(target.model.id.as_ref()) else {
            return false;
        };

        // A reply usually has the new row, or a part of it.
        let keys = &self.model.field.table.keys;
        let other_keys = &target.model.field.table.keys;
        let is_same_row = own.is_own && other.is_own && keys.is_subset(other_keys);
        is_same_row || own.entity == other.entity
    }
}

/// Returns the ids that stand for several of the model's, in columns that have too few.
fn merged<'o, 'a>(occurrences: &'o [Occurrence<'a>]) -> Vec<&'o Occurrence<'a>> {
    let mut columns = BTreeMap::<u64, Vec<&Occurrence<'a>>>::new();
    for occurrence in occurrences {
        if let Some(column) = occurrence.column() {
            columns.entry(column).or_default().push(occurrence);
        }
    }

    let mut merged = Vec::new();
    for column in columns.into_values() {
        let mut meanings = FxHashMap::<u64, BTreeSet<u64>>::default();
        for id in &column {
            meanings.entry(id.actual.hash).or_default().insert(id.model.hash);
        }

        let expected: BTreeSet<&u64> = meanings.values().flatten().collect();
        if meanings.len() < expected.len() {
            let is_shared = |id: &&Occurrence<'a>| meanings[&id.actual.hash].len() > 1;
            let shared = column.into_iter().filter(is_shared);
            merged.extend(shared.filter(|id| id.model.hash != id.actual.hash));
        }
    }
    merged
}

/// Returns the references whose targets have other ids in the case.
fn dangling<'o, 'a>(occurrences: &'o [Occurrence<'a>]) -> Vec<&'o Occurrence<'a>> {
    let mut by_text = FxHashMap::<u64, BTreeMap<u64, &Occurrence<'a>>>::default();
    let mut places_in_case = FxHashMap::<u64, BTreeSet<u64>>::default();
    for id in occurrences {
        by_text.entry(id.model.hash).or_default().insert(id.place, id);
        places_in_case.entry(id.actual.hash).or_default().insert(id.place);
    }

    // References in equal rows are paired arbitrarily too, so they pool their targets.
    let mut references = Vec::new();
    let mut targets = FxHashMap::<u64, BTreeSet<u64>>::default();
    for id in occurrences {
        let equal_ids = &by_text[&id.model.hash];
        if equal_ids.len() > MAX_PLACES || !equal_ids.values().any(|other| id.refers_to(other)) {
            continue;
        }

        // A reply's `"id": 1` may mean any column of the state that has a 1.
        let may_be_meant =
            |other: &&&Occurrence<'a>| id.refers_to(other) || !id.is_in_state && other.is_in_state;
        let places = equal_ids.values().filter(may_be_meant).map(|other| other.place);
        targets.entry(id.place).or_default().extend(places);
        references.push(id);
    }

    references.retain(|id| targets[&id.place].is_disjoint(&places_in_case[&id.actual.hash]));
    references
}
