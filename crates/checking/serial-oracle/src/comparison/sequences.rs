//! Learns by experiment which numbers come from a sequence, and so may have gaps.
//!
//! A seat's `order_id` is 2 in the serial run, and 34 after a crash of PostgreSQL. If the state
//! does not show the orders, no reply names the id, and the request succeeds only once, then no
//! serial run tells that gap from a wrong reference. So the serial run is repeated with a
//! [`Disturbance`], which makes sequences skip numbers. A field *skips* if it is then higher.
//!
//! A bug can make a field skip too, but hardly under both disturbances. A quantity that a retry
//! doubles skips only after a rollback, and a price that a restart forgets only after a restart. So
//! a plain number must skip under both. One is enough for a number that is written like an id: a
//! single statement has no `COMMIT` to lose, and an unused sequence has reserved no numbers.
//!
//! The [parent module](super) defines *model*, and [`identity`](super::identity) *own* and *old*.

use super::identity::{Identities, Occurrence};
use super::renumbering::{Trend, field_of, is_from_sequence};
use super::{Circumstances, Comparison, Effort};
use crate::Oracle;
use crate::align::{Change, ChangeKind};
use checkers::Verdict;
use history::requests::Disturbance;
use std::collections::BTreeSet;

impl Oracle<'_> {
    /// Returns whether a number is higher than the model's because its sequence has a gap.
    pub(super) fn is_gap(
        &self,
        identities: &Identities<'_>,
        number: &Occurrence<'_>,
        case: &Circumstances,
        effort: Effort,
    ) -> Result<bool, Verdict> {
        if !case.may_have_gaps() || !self.may_be_drawn(identities, number)? {
            return Ok(false);
        }

        let is_id = number.word.id.is_some();
        if is_id && effort == Effort::Quick {
            return Ok(true);
        }
        if is_id && self.shows(number, Trend::Repeats, effort)? {
            return Ok(false);
        }

        // One experiment can decide: an id that skips, or a plain number that does not. An
        // experiment that has failed matters only if the other leaves the question open.
        let mut failure = None;
        for disturbance in [Disturbance::Rollback, Disturbance::Restart] {
            match self.skips(number.comparison, number.field, disturbance) {
                Ok(skips) if skips == is_id => return Ok(skips),
                Ok(_) => {}
                Err(verdict) => failure = Some(verdict),
            }
        }
        failure.map_or(Ok(!is_id), Err)
    }

    /// Returns whether a gap could explain a change, although its number is not written like an id.
    ///
    /// Most higher numbers are counts that show a wrong order. Such an order must rank below one
    /// that agrees for longer, so even this first look makes the experiment.
    pub(super) fn may_be_plain_gap(
        &self,
        comparison: &Comparison,
        change: &Change,
        case: &Circumstances,
    ) -> bool {
        let field = || field_of(&comparison.model.output, change.model.words.start);
        case.may_have_gaps()
            && comparison.numbers(change).is_some_and(|[model, actual]| actual > model)
            && self.skips(comparison, field(), Disturbance::Rollback).unwrap_or(true)
    }

    /// Returns whether a number looks like one that a request has drawn, before any experiment.
    fn may_be_drawn(
        &self,
        identities: &Identities<'_>,
        number: &Occurrence<'_>,
    ) -> Result<bool, Verdict> {
        // A number that replaces another is a count or a version, and old rows are not renumbered.
        if number.actual <= number.model
            || self.replaces_number(number)?
            || self.initial()?.has_rows(&[number.model, number.actual])
        {
            return Ok(false);
        }

        // A reply alone may name a row that does not exist, so the state must have the number too.
        Ok(match &number.word.id {
            Some(id) => {
                is_from_sequence(number.word)
                    && identities.is_renamed_alike(number, &BTreeSet::from([id.label()]))
            }
            // If the state shows the row that it may refer to, it has to follow that row's id.
            None => identities.is_changed_in_state(number) && !identities.has_new_target(number),
        })
    }

    /// Returns whether a field of a result skips under a disturbance. The error is an unknown
    /// verdict, because an experiment that the system does not survive shows nothing.
    fn skips(
        &self,
        comparison: &Comparison,
        field: u64,
        disturbance: Disturbance,
    ) -> Result<bool, Verdict> {
        let mut known = comparison.skipping_fields.borrow_mut();
        let experiment = || self.skipping_fields(comparison, disturbance);
        let why = match known.entry(disturbance).or_insert_with(experiment) {
            Ok(fields) => return Ok(fields.contains(&field)),
            Err(Verdict::Unknown(why)) => why.clone(),
            Err(verdict) => verdict.to_string(),
        };
        Err(Verdict::Unknown(format!(
            "a number is higher than in the serial run, and the experiment that shows whether it \
             comes from a sequence with a gap has failed: {why}"
        )))
    }

    /// Makes an experiment, and returns the fields of a result that skip.
    fn skipping_fields(
        &self,
        comparison: &Comparison,
        disturbance: Disturbance,
    ) -> Result<BTreeSet<u64>, Verdict> {
        let reading = self.reading_at(&comparison.position.disturbed(disturbance))?;
        let disturbed = self.compare(comparison.position.clone(), reading)?;
        let changes = &disturbed.alignment.changes;

        // With a missing or an extra row, the disturbance was not harmless.
        if changes.iter().any(|change| change.kind != ChangeKind::Words) {
            return Ok(BTreeSet::new());
        }

        let mut fields = BTreeSet::new();
        for change in changes {
            if disturbed.numbers(change).is_some_and(|[model, actual]| actual > model) {
                fields.insert(field_of(&comparison.model.output, change.model.words.start));
            }
        }
        Ok(fields)
    }
}
