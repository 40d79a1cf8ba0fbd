//! Decides whether a number that differs from the model is a new row's id, or a reference to one.
//!
//! A failed request can use up a number of a sequence, and concurrent requests can take their
//! numbers in either order. Neither happens in a serial run. So **a row that the case has created
//! may have a different id, and any other number may differ only by following such an id.** For
//! example, if order 1 becomes order 2, an item's `order_id` may change from 1 to 2 as well.
//!
//! A key such as `owner_id` does not say whether it identifies its own row, or which table it
//! refers to. The oracle infers that from the field's [`Trend`] in a serial run that makes each
//! request twice: a second task gets a new `task_id`, but the same `owner_id`.
//!
//! A request that succeeds only once, such as the purchase of the last item in stock, shows no
//! trend. The oracle then checks whether the request *draws* an id: in its serial run, it adds the
//! id to the state and returns it in the reply. A draw excuses only a higher id, and only if an
//! attempt of that request may have failed and used up numbers. Without such a reply,
//! [`sequences`](super::sequences) makes an experiment.
//!
//! The [parent module](super) defines *model*, and [`identity`](super::identity) *own* and *old*.

use super::identity::{Identities, Occurrence};
use super::{Circumstances, Comparison, Effort};
use crate::Oracle;
use crate::align::Change;
use crate::output::ids::Id;
use crate::output::words::Form;
use crate::output::{Output, Word, hash};
use checkers::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// The ids that exist before any request.
#[derive(Default)]
pub(crate) struct Initial {
    /// The initial ids in each column.
    ids: BTreeMap<u64, BTreeSet<u64>>,
    /// The columns of `ids` that identify their own rows.
    own_columns: BTreeSet<u64>,
    /// The hashes of the stored UUIDs, codes and tokens.
    names: BTreeSet<u64>,
}

/// How a field changes when a serial run makes each request twice.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trend {
    /// The field gets a new value, as from a sequence.
    Advances,
    /// The field appears in more rows, but gets no new value. So it refers to existing rows.
    Repeats,
    /// The field gets neither new values nor more rows, as when the requests are idempotent. This
    /// is no evidence either way.
    Stays,
}

/// An id from a sequence in a result of a serial run.
struct Number<'a> {
    id: &'a Id,
    value: u64,
    /// Whether it follows a number sign, as in `Order #1`.
    is_caption: bool,
    /// Whether its row has an `id`, so that any other id there is a reference.
    has_own_id: bool,
}

impl Initial {
    /// Returns whether the state has had a UUID, a code or a token from the start.
    pub(super) fn has_name(&self, word: &Word) -> bool {
        self.names.contains(&word.hash)
    }

    /// Returns whether an id's column has had it from the start.
    pub(crate) fn has_id(&self, output: &Output, word: &Word) -> bool {
        let column = word.id.as_ref().and_then(|id| self.ids.get(&id.column));
        column.is_some_and(|ids| ids.contains(&value_of(output.spell(word))))
    }

    /// Returns whether some table has had rows with all of these numbers from the start.
    pub(super) fn has_rows(&self, numbers: &[u64]) -> bool {
        let has_all = |column: &u64| numbers.iter().all(|number| self.ids[column].contains(number));
        self.own_columns.iter().any(has_all)
    }
}

impl Oracle<'_> {
    /// Returns the ids of the state before any request. The first call reads that state.
    pub(crate) fn initial(&self) -> Result<&Initial, Verdict> {
        if let Some(known) = self.initial.get() {
            return Ok(known);
        }

        let mut initial = Initial::default();
        let output = self.reading_at(&self.state_after(&[]))?.output;
        for word in &output.words {
            if let Some(id) = &word.id {
                initial.ids.entry(id.column).or_default().insert(value_of(output.spell(word)));
                if id.is_own() {
                    initial.own_columns.insert(id.column);
                }
            }
            if word.form.is_unique() {
                initial.names.insert(word.hash);
            }
        }

        // A token that changes at each reading, such as a CSRF token, is not stored.
        if !initial.names.is_empty() {
            initial.names = &initial.names & &self.lasting_words(&[])?;
        }
        Ok(self.initial.get_or_init(|| initial))
    }

    /// Returns whether the renumbering of new rows explains a change.
    pub(super) fn is_renumbered(
        &self,
        identities: &Identities<'_>,
        comparison: &Comparison,
        change: &Change,
        case: &Circumstances,
        effort: Effort,
    ) -> Result<bool, Verdict> {
        let Comparison { model, actual, .. } = comparison;
        let Some(number) = identities.number_at(comparison, change) else { return Ok(false) };
        let Some([old, new]) = comparison.single_words(change) else { return Ok(false) };

        let initial = self.initial()?;
        // Only new rows can be renumbered, so a change from or to an old id is a real difference.
        let is_initial = |output, word| initial.has_id(output, word) || initial.has_name(word);
        if is_initial(&model.output, old) || is_initial(&actual.output, new) {
            return Ok(false);
        }

        let may_have_gap = is_from_sequence(old) && is_from_sequence(new);
        Ok((may_have_gap && self.numbers_new_row(number, effort)?)
            || self.follows_new_row(identities, number, effort)?
            || (may_have_gap && self.follows_failed_draw(identities, number, case, effort)?)
            || self.is_gap(identities, number, case, effort)?)
    }

    /// Returns whether an id is higher because a failed attempt has used up numbers.
    ///
    /// For example, the first attempt of `buy` is rolled back, so its retry creates `/orders/2`
    /// where the model has `/orders/1`. The gap may have any size, because PostgreSQL skips up to
    /// 32 numbers after a crash. This excuse does not extend to plain numbers: `2 items` instead of
    /// `1 items` may be a duplicated effect.
    fn follows_failed_draw(
        &self,
        identities: &Identities<'_>,
        number: &Occurrence<'_>,
        case: &Circumstances,
        effort: Effort,
    ) -> Result<bool, Verdict> {
        let Some(id) = &number.word.id else { return Ok(false) };
        if case.failed_requests.is_empty()
            || number.actual < number.model
            || self.initial()?.has_rows(&[number.model, number.actual])
            || self.replaces_number(number)?
            || self.shows(number, Trend::Repeats, effort)?
        {
            return Ok(false);
        }

        for &request in &case.failed_requests {
            let labels = self.labels_drawn_by(request)?;
            if labels.contains(&id.label()) && identities.is_renamed_alike(number, &labels) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the [labels](Id::label) of the ids that a request draws in its *context*: the serial
    /// run in which it does real work, such as `add, pay` for `pay`.
    fn labels_drawn_by(&self, request: usize) -> Result<BTreeSet<u64>, Verdict> {
        let Some(context) = self.learned.context_of(request) else { return Ok(BTreeSet::new()) };
        let others = &context.order[..context.order.len() - 1];
        let before = self.reading_at(&self.state_after(others))?.output;
        let after = self.reading_at(&self.state_after(&context.order))?.output;
        let reply = self.reading_at(&self.reply_after(others, request))?.output;

        // The ids that the request adds to the state. In a row with an `id`, others are references.
        let old = numbers_of(&before);
        let old = BTreeSet::from_iter(old.iter().map(|number| (number.id.column, number.value)));
        let mut added = numbers_of(&after);
        added.retain(|new| !new.has_own_id && !old.contains(&(new.id.column, new.value)));

        // Keep the added ids that the request's reply also contains.
        let named = numbers_of(&reply);
        let mut labels = BTreeSet::new();
        for value in BTreeSet::from_iter(named.iter().map(|number| number.value)) {
            let has_value = |number: &&Number<'_>| number.value == value;
            labels.extend(labels_of_one_row(
                &Vec::from_iter(named.iter().filter(has_value)),
                &Vec::from_iter(added.iter().filter(has_value)),
            ));
        }
        Ok(labels)
    }

    /// Returns whether an id is the number of a row that the case has created.
    fn numbers_new_row(&self, id: &Occurrence<'_>, effort: Effort) -> Result<bool, Verdict> {
        if self.replaces_number(id)? {
            return Ok(false);
        }
        // An `id` in the state identifies its own row, unless repeating the requests adds rows with
        // the same value.
        if id.is_row_number() {
            return Ok(!self.shows(id, Trend::Repeats, effort)?);
        }

        // An `id` in a reply may belong to an old row, such as the room that a guest was given. It
        // is accepted at once only if no old row has that number.
        let initial = self.initial()?;
        if id.is_own() && !initial.has_rows(&[id.model]) {
            return Ok(true);
        }
        Ok(!initial.has_rows(&[id.model, id.actual])
            && (effort == Effort::Quick || self.shows(id, Trend::Advances, effort)?))
    }

    /// Returns whether a number changes exactly as a new row's id does, and is likely to refer to
    /// that row rather than equal its id by chance.
    fn follows_new_row(
        &self,
        identities: &Identities<'_>,
        number: &Occurrence<'_>,
        effort: Effort,
    ) -> Result<bool, Verdict> {
        let is_id = number.word.id.is_some();
        // A plain number that replaces an earlier one is a count, as when `1 orders` becomes
        // `2 orders`. An id may replace another and still be a reference, as in `last_order_id`.
        if !is_id && self.replaces_number(number)? {
            return Ok(false);
        }

        for row in identities.rows_followed_by(number) {
            if !row.is_row_number() && !self.numbers_new_row(row, effort)? {
                continue;
            }
            if effort == Effort::Quick {
                return Ok(true);
            }

            // Guess from the number's form whether it is a reference. A quantity often equals an id
            // by chance, so a bare integer field is not assumed to be one. Nor is an id in the
            // state if the rows have only swapped their numbers, because a different order of
            // requests can also produce such a swap.
            let is_in_text = !number.word.is_whole_value || number.word.form != Form::Integer;
            let is_likely = if number.is_in_state() {
                is_in_text || (is_id && identities.has_gap(row))
            } else {
                is_in_text || is_id || number.is_only_number()
            };

            // If the row's id advances in a run twice as long, a reference to it advances too, but
            // a quantity repeats. Without such evidence, the form of the number decides.
            let trend = self.trend(number)?;
            let row_advances = self.trend(row)? == Trend::Advances;
            let is_confirmed = row_advances && trend == Trend::Advances;
            let is_refuted = row_advances && trend == Trend::Repeats;
            if is_confirmed || (is_likely && !is_refuted) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether an earlier state had another number in the same row and field.
    pub(super) fn replaces_number(&self, number: &Occurrence<'_>) -> Result<bool, Verdict> {
        for request_count in 0..number.comparison.position.request_count {
            let earlier = self.earlier_text(number.comparison, &number.pair, request_count)?;
            // Equal rows are paired arbitrarily, so a row's own id can appear to replace another.
            // An own id therefore counts only if it is stale: the case still has the earlier value.
            let is_stale = earlier.is_some_and(|text| value_of(text) == number.actual);
            let had_number = earlier.is_some_and(|text| number_in(text).is_some());
            if is_stale || (had_number && !number.is_own()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether a field is known to have this trend. Always returns `false` with
    /// [`Effort::Quick`], because finding a trend needs another serial run.
    pub(super) fn shows(
        &self,
        number: &Occurrence<'_>,
        trend: Trend,
        effort: Effort,
    ) -> Result<bool, Verdict> {
        Ok(effort == Effort::Full && self.trend(number)? == trend)
    }

    /// Returns the trend of a number's field. The first call for a result repeats its requests.
    fn trend(&self, number: &Occurrence<'_>) -> Result<Trend, Verdict> {
        let Comparison { position, model, trends, .. } = number.comparison;
        if trends.get().is_none() {
            let twice = position.order().repeat(2);
            let again = match twice.split_last() {
                Some((last, others)) if !number.is_in_state() => self.reply_after(others, *last),
                _ => self.state_after(&twice),
            };
            let after = self.reading_at(&again)?.output;
            trends.get_or_init(|| compare_fields(&model.output, &after));
        }

        let known = trends.get().and_then(|trends| trends.get(&number.field));
        Ok(known.copied().unwrap_or(Trend::Stays))
    }
}

/// Returns the numeric ids of an output that may come from a sequence.
fn numbers_of(output: &Output) -> Vec<Number<'_>> {
    let mut numbers = Vec::new();
    for word in output.words.iter().filter(|word| is_from_sequence(word)) {
        if let (Some(id), Some(value)) = (&word.id, number_in(output.spell(word))) {
            let is_caption = output.text[..word.bytes.start].ends_with('#');
            numbers.push(Number { id, value, is_caption, has_own_id: word.field.table.has_own_id });
        }
    }
    numbers
}

/// Returns the labels under which a reply and a state name the same new row. All ids in `reply` and
/// `state` have the same value.
///
/// Each sequence starts at 1, so equal values alone prove little. If the reply has `/orders/1`,
/// then `/orders/1` and `Order #1` in the state name that row, but `/users/1` refers to another.
fn labels_of_one_row(reply: &[&Number<'_>], state: &[&Number<'_>]) -> BTreeSet<u64> {
    let label = |number: &&Number<'_>| number.id.label();
    let is_caption = |number: &&&Number<'_>| number.is_caption;
    let in_reply = BTreeSet::from_iter(reply.iter().map(label));
    let mut labels = &in_reply & &BTreeSet::from_iter(state.iter().map(label));

    if labels.is_empty() {
        if !state.iter().any(|number| number.is_caption) {
            return labels;
        }
        labels = in_reply;
    }
    labels.extend(reply.iter().chain(state).filter(is_caption).map(label));
    labels
}

/// Returns the trend of each numeric field. `after` is from a run that makes the requests of
/// `before` twice.
fn compare_fields(before: &Output, after: &Output) -> BTreeMap<u64, Trend> {
    let values_by_field = |output: &Output| {
        let mut fields = BTreeMap::<u64, Vec<u64>>::new();
        for (index, word) in output.words.iter().enumerate() {
            if word.id.is_some() || number_in(output.spell(word)).is_some() {
                fields.entry(field_of(output, index)).or_default().push(word.hash);
            }
        }
        fields
    };

    let mut before = values_by_field(before);
    let mut trends = BTreeMap::new();
    for (field, values) in values_by_field(after) {
        let old = before.remove(&field).unwrap_or_default();
        let distinct = BTreeSet::from_iter(&old);
        let trend = if values.iter().any(|value| !distinct.contains(value)) {
            Trend::Advances
        } else if values.len() > old.len() {
            Trend::Repeats
        } else {
            Trend::Stays
        };
        trends.insert(field, trend);
    }
    trends
}

/// Returns whether a word is an id that may come from a sequence, and so may differ in a case even
/// though all serial runs agree on it. A UUID never counts, and a code or a token counts only as a
/// row's own id.
pub(crate) fn is_from_sequence(word: &Word) -> bool {
    word.id.as_ref().is_some_and(|id| match word.form {
        Form::Uuid => false,
        Form::Code | Form::Token => id.is_own(),
        _ => true,
    })
}

/// Reads a number, which may follow some letters, as in `INV0034`.
pub(crate) fn number_in(word: &str) -> Option<u64> {
    word.trim_start_matches(char::is_alphabetic).parse().ok()
}

/// Returns the number in an id, or else a hash of it.
pub(super) fn value_of(text: &str) -> u64 {
    number_in(text).unwrap_or_else(|| hash(text))
}

/// Returns a hash that groups the numbers with the same meaning. Ids are grouped by column. Other
/// numbers are grouped by their path and, inside a text, by the nearest plain word before them,
/// such as `Total` in `Total: 5`.
pub(super) fn field_of(output: &Output, index: usize) -> u64 {
    /// How many words before a number its label may be.
    const MAX_DISTANCE: usize = 4;

    let word = &output.words[index];
    if let Some(id) = &word.id {
        return id.column;
    }

    let mut before = output.words[..index].iter().rev().take(MAX_DISTANCE);
    let is_label = |other: &&Word| other.row == word.row && other.form == Form::Plain;
    let label = if word.is_whole_value { None } else { before.find(is_label) };
    hash((word.field.slot, label.map(|label| label.hash)))
}
