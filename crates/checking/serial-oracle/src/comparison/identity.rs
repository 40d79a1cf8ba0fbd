//! Checks that renamed and generated ids still identify the same things as in the serial run.
//!
//! - **Ids do not merge.** A column has at least as many different ids as in the serial run, or
//!   else two guests have got one room. It may have more, such as those of concurrent workers.
//! - **References stay intact.** If a reply or a row has the id of some row in the serial run, it
//!   has that row's id in the case too. Otherwise a caller has been given someone else's order.
//!
//! Equal UUIDs always mean the same thing. Equal numbers often do not, because each sequence starts
//! at 1. So a number counts as a reference only if the names fit, as `order_id` and `orders` do.

use super::{Comparison, Initial};
use crate::Oracle;
use crate::align::{Change, ChangeKind};
use crate::output::ids::{is_id, is_own};
use crate::output::words::Form;
use crate::output::{Output, Span, Word, hash};
use checkers::Verdict;
use history::requests::STATE;
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet};

/// An id in more places, such as a tenant's in each row, would take quadratic time to follow.
const MAX_PLACES: usize = 64;
/// The shortest opaque value that counts as a reference, and the shortest that must not repeat.
/// A shorter one may well name a process, which serves many requests.
const MIN_TOKEN_LEN: usize = 8;
const MIN_RANDOM_LEN: usize = 16;

/// An id in the model, with the word that stands for it in the case.
struct Occurrence<'a> {
    /// The index of its comparison.
    result: usize,
    is_in_state: bool,
    /// Its words on both sides, the hashes of their texts, and its first word in the model.
    pair: Change,
    model: u64,
    actual: u64,
    word: &'a Word,
    /// Whether it is too long to equal another by chance.
    is_unique: bool,
    /// Whether it also differs from all others that are generated in the same second.
    is_random: bool,
    /// Whether `state` lists what it identifies, in a table that may have no name.
    is_listed: bool,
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
        let initial = self.initial()?;
        let mut occurrences = Vec::new();
        for (result, comparison) in comparisons.iter().enumerate() {
            occurrences.extend(self.occurrences(result, comparison, initial));
        }

        let mut broken = merged(&occurrences);
        if broken.is_empty() {
            // A name from the start may be that of a process, which changes at each restart.
            broken = dangling(&occurrences);
            broken.retain(|id| {
                let words = comparisons[id.result].model.output.words_of(&id.pair.model);
                !words.iter().any(|word| initial.has_name(word))
            });
        }

        let mut changes = vec![Vec::new(); comparisons.len()];
        for id in broken {
            changes[id.result].push(id.pair.clone());
        }
        Ok(changes)
    }

    fn occurrences<'a>(
        &self,
        result: usize,
        comparison: &'a Comparison,
        initial: &Initial,
    ) -> Vec<Occurrence<'a>> {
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
        for pair in self.id_pairs(comparison) {
            let word = &output.words[pair.model.words.start];
            let text = output.text_of(&pair.model);
            let is_token = is_token(output, &pair.model);
            let is_whole = word.is_whole_value || pair.model.words.len() > 1;
            let outline = *outlines.entry(word.row).or_insert_with(|| outline(word.row));

            occurrences.push(Occurrence {
                result,
                is_in_state: comparison.position.part.is_state(),
                model: hash(text),
                actual: hash(comparison.actual.output.text_of(&pair.actual)),
                word,
                is_unique: word.form.is_unique() || is_token,
                // A signed token with dots, such as a JWT, may depend only on the time.
                is_random: word.form == Form::Uuid
                    || is_token && is_whole && text.len() >= MIN_RANDOM_LEN && !text.contains('.'),
                is_listed: word.id.as_ref().is_some_and(|id| initial.listed.contains(&id.entity)),
                place: hash((result, outline, word.field.slot)),
                pair,
            });
        }
        occurrences
    }

    /// Returns the model's ids, UUIDs and tokens, each with its counterpart.
    fn id_pairs(&self, comparison: &Comparison) -> Vec<Change> {
        let Comparison { model, actual, alignment, .. } = comparison;
        let mut pairs = alignment.tokens.clone();
        pairs.retain(|pair| is_token(&model.output, &pair.model));
        let in_tokens: BTreeSet<usize> =
            pairs.iter().flat_map(|pair| pair.model.words.clone()).collect();

        let span = |output: &Output, index: usize| Span {
            words: index..index + 1,
            bytes: output.words[index].bytes.clone(),
        };
        for (index, word) in model.output.words.iter().enumerate() {
            // Small ids that are drawn at random can be equal by chance.
            let may_collide = word.bytes.len() <= 3 && self.learned.is_generated(word);
            if (word.id.is_some() && !may_collide || word.form.is_unique())
                && !in_tokens.contains(&index)
                && !is_part_of_token(comparison, index)
                && let Some(partner) = alignment.partner(index)
            {
                let model = span(&model.output, index);
                pairs.push(Change {
                    kind: ChangeKind::Words,
                    model,
                    actual: span(&actual.output, partner),
                });
            }
        }
        pairs
    }
}

/// Returns whether some words make up one long opaque value, such as a Nano ID.
fn is_token(output: &Output, span: &Span) -> bool {
    let text = output.text_of(span);
    let has_known_part =
        output.words_of(span).iter().any(|word| matches!(word.form, Form::Uuid | Form::Time));

    // A name such as `warehouse-north-1` may be drawn from only a few.
    let is_mixed =
        text.bytes().filter(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase()).count()
            > text.len() / 4;
    let has_id_key = output.words_of(span).iter().all(|word| is_id(&word.field.key));
    let is_opaque =
        (is_mixed || has_id_key) && text.bytes().filter(u8::is_ascii_alphabetic).count() > 2;
    text.len() >= MIN_TOKEN_LEN
        && is_opaque
        && !has_known_part
        && !text.trim_end_matches('=').contains('=')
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
        self.word.id.as_ref().map_or(is_own(&self.word.field.key), |id| id.is_own)
    }

    /// Identifies the ids with which this one must not merge: those of its column in one reading of
    /// the state, or in all replies.
    fn column(&self) -> Option<u64> {
        let reading = self.is_in_state.then_some(self.result);
        if self.is_random {
            return Some(hash((reading, &self.word.field.key)));
        }

        match self.word.id.as_ref()? {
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
                let has_same_path = self.word.field.slot == target.word.field.slot;
                target.result < self.result && target.is_own_id() && has_same_path
            }
        };

        is_candidate && (self.is_unique || self.has_name_of(target))
    }

    fn has_name_of(&self, target: &Self) -> bool {
        let Some((own, other)) = self.word.id.as_ref().zip(target.word.id.as_ref()) else {
            return false;
        };

        // A reply usually has the new row, or a part of it.
        let keys = &self.word.field.table.keys;
        let other_keys = &target.word.field.table.keys;
        let is_same_row = own.is_own && other.is_own && keys.is_subset(other_keys);

        let table = &target.word.field.table;
        let is_unnamed =
            other.is_own && table.name == STATE && table.id != self.word.field.table.id;
        is_same_row || own.entity == other.entity || self.is_listed && is_unnamed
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
            meanings.entry(id.actual).or_default().insert(id.model);
        }

        let expected: BTreeSet<&u64> = meanings.values().flatten().collect();
        if meanings.len() < expected.len() {
            let is_shared = |id: &&Occurrence<'a>| meanings[&id.actual].len() > 1;
            let shared = column.into_iter().filter(is_shared);
            merged.extend(shared.filter(|id| id.model != id.actual));
        }
    }
    merged
}

/// Returns the references whose targets have other ids in the case.
fn dangling<'o, 'a>(occurrences: &'o [Occurrence<'a>]) -> Vec<&'o Occurrence<'a>> {
    let mut by_text = FxHashMap::<u64, BTreeMap<u64, &Occurrence<'a>>>::default();
    let mut places_in_case = FxHashMap::<u64, BTreeSet<u64>>::default();
    for id in occurrences {
        by_text.entry(id.model).or_default().insert(id.place, id);
        places_in_case.entry(id.actual).or_default().insert(id.place);
    }

    // References in equal rows are paired arbitrarily too, so they pool their targets.
    let mut references = Vec::new();
    let mut targets = FxHashMap::<u64, BTreeSet<u64>>::default();
    for id in occurrences {
        let equal_ids = &by_text[&id.model];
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

    references.retain(|id| targets[&id.place].is_disjoint(&places_in_case[&id.actual]));
    references
}
