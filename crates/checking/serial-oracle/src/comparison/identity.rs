//! Checks that renumbered and generated ids still identify the same things as in the serial run.
//!
//! - **Ids do not merge.** A column must have at least as many distinct ids as in the serial run.
//!   For example, rooms 1 and 2 must not become 1 and 1, which gives two guests one room.
//! - **References stay intact.** If a reply or a row has the id of some row in the serial run, it
//!   must have that row's id in the case too. Otherwise a caller may have been given someone else's
//!   order.
//!
//! Equal UUIDs always identify the same thing. Equal numbers often do not, because each sequence
//! starts at 1. A number may therefore refer to any row that has that id, and the reference is
//! intact if it matches at least one of those rows in the case.
//!
//! Terms:
//!
//! - A *case* is the run being judged. A *serial run* makes one request at a time, without faults.
//! - A *result* is a reply or a reading of the state. Its *model* is the corresponding result in
//!   the serial run.
//! - An id is *own* if it identifies the row that contains it, as `id` does and `owner_id` does
//!   not. It is *old* if the state had it before any request, and *new* otherwise.
//! - A *token* is a long opaque value, such as a Nano ID.
//! - The *targets* of an id are the ids of the rows to which it may refer.
//! - A *place* is one field in a group of rows that differ only in ids and generated words. The
//!   alignment pairs such rows arbitrarily, so the ids in one place are interchangeable.

use super::renumbering::{Trend, field_of, number_in, value_of};
use super::{Comparison, Effort};
use crate::align::{Change, ChangeKind};
use crate::output::ids::{is_id, is_own};
use crate::output::words::Form;
use crate::output::{Output, Span, Word, hash};
use crate::{Oracle, Position};
use checkers::Verdict;
use history::requests::Part;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The maximum number of places in which an id is a target, and of values that a place pools.
/// Without a limit, an id that is in every row, such as a tenant's, would take quadratic time.
const MAX_PLACES: usize = 64;
/// The shortest opaque value that counts as a reference.
const MIN_TOKEN_LEN: usize = 8;
/// The minimum length of a token that must not repeat. A shorter token may name a process, and then
/// legitimately appears in many requests.
const MIN_RANDOM_LEN: usize = 16;

/// The maximum length at which two randomly generated ids are likely to be equal by chance.
const MAX_SHORT_ID_LEN: usize = 3;

/// An id or a number in the model, paired with the corresponding word in the case.
pub(super) struct Occurrence<'a> {
    pub(super) comparison: &'a Comparison,
    /// The index of `comparison` among the run's results.
    result: usize,
    /// Its words in the model and in the case.
    pub(super) pair: Change,
    /// Its value in the model, from [`value_of`].
    pub(super) model: u64,
    /// Its value in the case.
    pub(super) actual: u64,
    /// Its first word in the model.
    pub(super) word: &'a Word,
    /// See [`field_of`].
    pub(super) field: u64,
    /// Whether the id was in its column before any request.
    is_old: bool,
    /// Whether the id is too long to equal another id by chance.
    is_unique: bool,
    /// Whether the id is a UUID or a long random token, which should differ even from ids generated
    /// in the same second.
    is_random: bool,
    /// A hash that identifies the id's place, as defined in the module doc.
    place: u64,
}

/// The occurrences in all results of one run.
#[derive(Default)]
pub(super) struct Identities<'a> {
    all: Vec<Occurrence<'a>>,
    /// The index in `all` of each one-word occurrence, keyed by the address of its result and the
    /// index of its word in the model.
    by_word: FxHashMap<(*const Comparison, usize), usize>,
    /// For each value in the model, and each place that has it, the index in `all` of one such id.
    by_value: FxHashMap<u64, BTreeMap<u64, usize>>,
    /// The values that the model has in each place.
    model_values: FxHashMap<u64, BTreeSet<u64>>,
    actual_values: FxHashSet<ActualValue>,
}

/// A value that the case has in some place.
#[derive(PartialEq, Eq, Hash)]
struct ActualValue {
    value: u64,
    place: u64,
    /// Whether the model's id there is old.
    is_old: bool,
}

/// An id that identifies something else in the case than in the model.
pub(super) struct Broken {
    pub(super) result: usize,
    pub(super) change: Change,
    /// Whether the id equals another id from which it should differ. If `false`, the id refers to
    /// the wrong row.
    pub(super) has_merged: bool,
}

impl Broken {
    /// Creates the finding for an id that names the wrong row.
    fn at(id: &Occurrence<'_>) -> Self {
        Self { result: id.result, change: id.pair.clone(), has_merged: false }
    }
}

impl Oracle<'_> {
    /// Collects and indexes the ids in all results of one run.
    pub(super) fn identities<'a>(
        &self,
        comparisons: &[&'a Comparison],
    ) -> Result<Identities<'a>, Verdict> {
        let mut identities = Identities::default();
        for (result, comparison) in comparisons.iter().enumerate() {
            for occurrence in self.occurrences(result, comparison)? {
                identities.add(occurrence);
            }
        }
        Ok(identities)
    }

    /// Returns the ids that have merged. If there are none, returns the ids that refer to the wrong
    /// row.
    ///
    /// Only the results that `is_right` accepts are examined. In a result with another mismatch,
    /// the alignment may have paired the ids wrongly.
    pub(super) fn broken_identities(
        &self,
        identities: &Identities<'_>,
        is_right: impl Fn(usize) -> bool,
        effort: Effort,
    ) -> Result<Vec<Broken>, Verdict> {
        let ids = Vec::from_iter(identities.all.iter().filter(|id| is_right(id.result)));

        // Numbers that are drawn at random can be equal by chance.
        let mut merged = find_merged(&ids);
        merged.retain(|id| id.is_identifier() || !self.learned.is_generated(id.word));
        let mut repeated = Vec::new();
        for id in merged {
            if !self.may_repeat(id, effort)? {
                repeated.push(Broken { has_merged: true, ..Broken::at(id) });
            }
        }
        if !repeated.is_empty() {
            return Ok(repeated);
        }

        // The key and the model's value of each reference that has changed, such as `order_id` 1.
        let renumbered = ids.iter().filter(|id| id.differs());
        let renumbered =
            BTreeSet::from_iter(renumbered.filter_map(|id| Some((id.name()?, id.model))));

        let mut dangling = Vec::new();
        for id in ids.into_iter().filter(|id| id.is_identifier()) {
            let mut targets = identities.targets(id);
            targets.retain(|target| is_right(target.result));
            let is_followed = id.name().is_some_and(|name| renumbered.contains(&(name, id.model)));
            if self.dangles(identities, id, &targets, is_followed, effort)? {
                dangling.push(Broken::at(id));
            }
        }
        Ok(dangling)
    }

    /// Returns whether a token also repeats in a serial run that makes its requests twice, without
    /// pauses. Such a token depends on the time, like an ETag that hashes a row with its date, so a
    /// repeat in the case is not an error. A quick comparison assumes that it does repeat.
    fn may_repeat(&self, id: &Occurrence<'_>, effort: Effort) -> Result<bool, Verdict> {
        if !id.is_random || id.word.form == Form::Uuid || id.word.id.is_some() {
            return Ok(false);
        }
        if effort == Effort::Quick {
            return Ok(true);
        }

        let order = id.comparison.position.serial.order.repeat(2);
        let count_repeats = |position: &Position| -> Result<usize, Verdict> {
            let serial = &position.serial;
            let replies = (1..).zip(&serial.order).map(|(count, request)| {
                Position::new(serial.clone(), count, Part::Request(*request))
            });
            let results = if id.is_in_state() { vec![position.clone()] } else { replies.collect() };

            let mut values = Vec::new();
            for result in results {
                let output = self.reading_at(&result)?.output;
                let is_alike =
                    |word: &&Word| word.field.key == id.word.field.key && word.form == id.word.form;
                values.extend(output.words.iter().filter(is_alike).map(|word| word.hash));
            }
            Ok(values.len() - BTreeSet::from_iter(&values).len())
        };
        let usual = self.state_after(&order);
        Ok(count_repeats(&usual.with_wait(Some(Duration::ZERO)))? > count_repeats(&usual)?)
    }

    /// Returns whether an id refers to a new row in the model, but not to that row in the case.
    ///
    /// For example, the case creates order 2 where the model creates order 1, but its reply still
    /// has `"id": 1`. `is_followed` is `true` if another reference with the same key and the same
    /// value in the model has changed in the case, which suggests that the row was renumbered.
    fn dangles(
        &self,
        identities: &Identities<'_>,
        id: &Occurrence<'_>,
        targets: &[&Occurrence<'_>],
        is_followed: bool,
        effort: Effort,
    ) -> Result<bool, Verdict> {
        // Only new rows can be renumbered. The reference is intact if, in the case, some target has
        // the same value as the reference. An old row does not count if `is_followed`: the equal
        // references have then changed with a new row, so this one should have changed too.
        let has_new_target =
            targets.iter().any(|target| target.model == id.model && !target.is_old);
        let fits = |target: &&Occurrence<'_>| {
            identities.case_has(target, id.actual) && !(target.is_old && is_followed)
        };
        if !has_new_target || targets.iter().any(fits) {
            return Ok(false);
        }

        if id.is_unique {
            // A unique value that the initial state already had may name a process. Such a name
            // changes at each restart, so it is not treated as a reference.
            let words = id.comparison.model.output.words_of(&id.pair.model);
            let initial = self.initial()?;
            return Ok(!words.iter().any(|word| initial.has_name(word)));
        }

        // An unchanged number may refer to a table that the state does not show, so it dangles only
        // with further evidence: equal references have changed, it is the reply's own id or only
        // number, or it is new and its field advances like a sequence.
        let stands_for_reply = !id.is_in_state() && (id.is_own() || id.is_only_number());
        Ok(id.differs()
            || is_followed
            || stands_for_reply
            || !id.is_old && self.shows(id, Trend::Advances, effort)?)
    }

    /// Returns the ids and the changed numbers of one result, which has the index `result`.
    fn occurrences<'a>(
        &self,
        result: usize,
        comparison: &'a Comparison,
    ) -> Result<Vec<Occurrence<'a>>, Verdict> {
        let initial = self.initial()?;
        let output = &*comparison.model.output;
        let changes = comparison.alignment.changes.iter();
        let changed_words = changes.flat_map(|change| output.words_of(&change.model));
        let changed_slots: BTreeSet<u64> = changed_words.map(|word| word.field.slot).collect();
        let varies = |word: &Word| self.learned.slots.varying.contains(&word.field.slot);

        // A row's outline is a hash of its data, without anything that may differ between runs.
        // Rows with equal outlines share their places.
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
        for pair in self.id_pairs(comparison, &changed_slots) {
            let word = &output.words[pair.model.words.start];
            let text = output.text_of(&pair.model);
            let is_token = is_token(output, &pair.model);
            let is_whole = word.is_whole_value || pair.model.words.len() > 1;
            let outline = *outlines.entry(word.row).or_insert_with(|| outline(word.row));

            occurrences.push(Occurrence {
                comparison,
                result,
                model: value_of(text),
                actual: value_of(comparison.actual.output.text_of(&pair.actual)),
                word,
                field: field_of(output, pair.model.words.start),
                is_old: initial.has_id(output, word),
                is_unique: word.form.is_unique() && number_in(text).is_none() || is_token,
                // A signed token with dots, such as a JWT, may depend only on the time.
                is_random: word.form == Form::Uuid
                    || is_token && is_whole && text.len() >= MIN_RANDOM_LEN && !text.contains('.'),
                place: hash((result, outline, word.field.slot)),
                pair,
            });
        }
        Ok(occurrences)
    }

    /// Returns the model's ids, UUIDs and tokens, and the numbers in its changed fields, each
    /// paired with the corresponding words of the case.
    fn id_pairs(&self, comparison: &Comparison, changed_slots: &BTreeSet<u64>) -> Vec<Change> {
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
            let may_collide =
                word.bytes.len() <= MAX_SHORT_ID_LEN && self.learned.is_generated(word);
            let is_number = changed_slots.contains(&word.field.slot)
                && number_in(model.output.spell(word)).is_some();
            if ((word.id.is_some() || is_number) && !may_collide || word.form.is_unique())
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

impl<'a> Identities<'a> {
    fn add(&mut self, id: Occurrence<'a>) {
        let index = self.all.len();
        if let Some([word, _]) = id.pair.single_words() {
            self.by_word.insert((id.comparison, word), index);
        }
        if id.is_identifier() {
            self.by_value.entry(id.model).or_default().insert(id.place, index);
            self.actual_values.insert(ActualValue {
                value: id.actual,
                place: id.place,
                is_old: id.is_old,
            });
        }
        self.model_values.entry(id.place).or_default().insert(id.model);
        self.all.push(id);
    }

    /// Returns the occurrence that a one-word change replaces. Unless it is an own id, only its
    /// trailing digits may differ, as between `INV2` and `INV34`.
    pub(super) fn number_at(
        &self,
        result: &Comparison,
        change: &Change,
    ) -> Option<&Occurrence<'a>> {
        let number = &self.all[*self.by_word.get(&(result, change.single_words()?[0]))?];
        let Comparison { model, actual, .. } = result;
        let [model, actual] =
            [model.output.text_of(&change.model), actual.output.text_of(&change.actual)]
                .map(|text| text.trim_end_matches(char::is_numeric));
        (model == actual || number.is_own()).then_some(number)
    }

    /// Returns the targets of `id` in the model. The references in one place are interchangeable,
    /// so this includes the targets of the other references in `id`'s place.
    fn targets(&self, id: &Occurrence<'_>) -> Vec<&Occurrence<'a>> {
        let pooled = Some(&self.model_values[&id.place]).filter(|all| all.len() <= MAX_PLACES);
        let values = pooled.into_iter().flatten().filter(|value| **value != id.model);

        let places = values.chain([&id.model]).filter_map(|value| self.by_value.get(value));
        let others = places.filter(|places| places.len() <= MAX_PLACES).flat_map(BTreeMap::values);
        others.map(|index| &self.all[*index]).filter(|other| id.may_refer_to(other)).collect()
    }

    /// Returns whether the case has `value` in `id`'s place. Old and new ids are kept apart.
    fn case_has(&self, id: &Occurrence<'_>, value: u64) -> bool {
        self.actual_values.contains(&ActualValue { value, place: id.place, is_old: id.is_old })
    }

    /// Returns the new rows' ids that equal `number` both in the model and in the case.
    pub(super) fn rows_followed_by(&self, number: &Occurrence<'_>) -> Vec<&Occurrence<'a>> {
        let mut rows = self.targets(number);
        rows.retain(|row| !row.is_old && self.case_has(row, number.actual));
        rows
    }

    /// Returns whether `id` is renumbered consistently: every new id that has one of these labels,
    /// and equals `id` in the model, also equals `id` in the case.
    ///
    /// At least one such id must be in the state, because a reply alone may name a row that does
    /// not exist.
    pub(super) fn is_renamed_alike(&self, id: &Occurrence<'_>, labels: &BTreeSet<u64>) -> bool {
        let places = self.by_value.get(&id.model).into_iter().flat_map(BTreeMap::values);
        let mut namesakes = Vec::from_iter(places.map(|index| &self.all[*index]));
        namesakes.retain(|other| {
            !other.is_old && other.word.id.as_ref().is_some_and(|id| labels.contains(&id.label()))
        });

        // Either id may be in one of several equal rows, which are paired arbitrarily, so check in
        // both directions.
        let agrees = |other: &&Occurrence<'_>| {
            self.case_has(other, id.actual) || self.case_has(id, other.actual)
        };
        namesakes.iter().any(|other| other.is_in_state()) && namesakes.iter().all(agrees)
    }

    /// Returns whether a reading of the state has the same change as `number`, or is its result.
    pub(super) fn is_changed_in_state(&self, number: &Occurrence<'_>) -> bool {
        let is_alike = |other: &Occurrence<'_>| {
            other.is_in_state() && other.model == number.model && other.actual == number.actual
        };
        self.all.iter().any(is_alike)
    }

    /// Returns whether the model has a new row whose id equals `number`.
    pub(super) fn has_new_target(&self, number: &Occurrence<'_>) -> bool {
        self.targets(number).iter().any(|target| target.model == number.model && !target.is_old)
    }

    /// Returns whether a column has a number in the case that it lacks in the model.
    pub(super) fn has_gap(&self, id: &Occurrence<'_>) -> bool {
        let column =
            || self.all.iter().filter(|other| (other.result, other.field) == (id.result, id.field));
        let model = BTreeSet::from_iter(column().map(|other| other.model));
        column().any(|other| !model.contains(&other.actual))
    }
}

/// Returns whether some words make up one long opaque value, such as a Nano ID.
fn is_token(output: &Output, span: &Span) -> bool {
    let text = output.text_of(span);
    let has_known_part =
        output.words_of(span).iter().any(|word| matches!(word.form, Form::Uuid | Form::Time));

    // Require many digits or capitals, or a key such as `id`. A readable name such as
    // `warehouse-north-1` may come from a small set, and so repeat by chance.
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

/// Returns whether a word is one of several that make up a generated value, as in Base64. Random
/// punctuation splits such a value at different points in each run, so its parts do not correspond.
fn is_part_of_token(comparison: &Comparison, index: usize) -> bool {
    let words = &comparison.model.output.words;
    let is_dash = |index: usize| words.get(index).is_some_and(|word| word.form == Form::Joiner);
    let is_changed = |index: usize| comparison.alignment.change_at(index).is_some();

    !matches!(words[index].form, Form::Integer | Form::Uuid)
        && (is_dash(index + 1) && is_changed(index + 2)
            || index >= 2 && is_dash(index - 1) && is_changed(index - 2))
}

impl Occurrence<'_> {
    pub(super) fn is_in_state(&self) -> bool {
        self.comparison.position.part.is_state()
    }

    fn differs(&self) -> bool {
        self.model != self.actual
    }

    /// Returns whether this is written like an id or is unique, unlike a plain number such as a
    /// count.
    fn is_identifier(&self) -> bool {
        self.word.id.is_some() || self.is_unique
    }

    pub(super) fn is_own(&self) -> bool {
        self.word.id.as_ref().map_or(is_own(&self.word.field.key), |id| id.is_own())
    }

    /// Returns whether it is the `id` of a row of the state.
    pub(super) fn is_row_number(&self) -> bool {
        self.is_in_state() && self.is_own()
    }

    /// Returns whether its output has no other number, like `{"result": 34}`.
    pub(super) fn is_only_number(&self) -> bool {
        let mut words = self.comparison.model.output.words.iter();
        words.all(|word| word.form != Form::Integer || word.hash == self.word.hash)
    }

    /// Returns the hash of its key, such as `order_id`, unless it is an own id or a plain number.
    fn name(&self) -> Option<u64> {
        self.word.id.as_ref()?.name
    }

    /// Returns a hash that groups the ids which must stay distinct: those of one column in one
    /// reading of the state, or those of one column across all replies.
    fn column(&self) -> u64 {
        let reading = self.is_in_state().then_some(self.result);
        match self.name() {
            _ if self.is_random => hash((reading, &self.word.field.key)),
            Some(name) if !self.is_in_state() => name,
            _ => hash((reading, self.field)),
        }
    }

    /// Returns whether this id may refer to `target`, given that they are equal in the model.
    fn may_refer_to(&self, target: &Occurrence<'_>) -> bool {
        // A row without an `id` may be numbered by a key such as `order_id`, or by a link.
        let is_numbered = !target.word.field.table.has_own_id && target.field != self.field;
        let has_its_name = self.word.id.is_none() || self.name() == target.name();
        let is_row = target.is_own() || !self.is_unique && is_numbered && has_its_name;

        let [own, other] = [self.comparison, target.comparison].map(|result| &result.position);
        match (self.is_in_state(), target.is_in_state()) {
            // Within one reading of the state, a reference such as `order_id` names a row.
            (true, true) => self.result == target.result && !self.is_own() && is_row,
            // The state never refers to a reply.
            (true, false) => false,
            // A reply can refer only to a state that was read after its request. This excludes the
            // initial state, which is read in a separate run and so may contain the same random
            // tokens as the first reply.
            (false, true) => own.request_count <= other.request_count && (is_row || self.is_unique),
            // A plain number may repeat an id of the same reply.
            (false, false) if self.result == target.result => !self.is_identifier(),
            // A repeated request with an idempotency key gets the first one's id.
            (false, false) => {
                let has_same_path = self.word.field.slot == target.word.field.slot;
                target.result < self.result && target.is_own() && has_same_path
            }
        }
    }
}

/// Returns the ids that have merged, as when the model has rooms 1 and 2, but the case has 1 and 1.
/// Only a column with fewer distinct values than in the model counts.
fn find_merged<'o, 'a>(occurrences: &[&'o Occurrence<'a>]) -> Vec<&'o Occurrence<'a>> {
    let mut columns = BTreeMap::<u64, Vec<&Occurrence<'a>>>::new();
    for id in occurrences.iter().filter(|id| id.is_random || id.word.id.is_some() || !id.is_unique)
    {
        columns.entry(id.column()).or_default().push(id);
    }

    let mut merged = Vec::new();
    for column in columns.into_values() {
        // For each value in the case, the values that the model has at the same positions.
        let mut meanings = FxHashMap::<u64, BTreeSet<u64>>::default();
        for id in &column {
            meanings.entry(id.actual).or_default().insert(id.model);
        }

        let expected: BTreeSet<&u64> = meanings.values().flatten().collect();
        if meanings.len() < expected.len() {
            let is_shared = |id: &&Occurrence<'a>| meanings[&id.actual].len() > 1;
            merged.extend(column.into_iter().filter(is_shared).filter(|id| id.differs()));
        }
    }
    merged
}
