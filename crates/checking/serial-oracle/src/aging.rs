//! Accounts for what time alone does to the state, as when a cart expires.
//!
//! After a fault, a case reads the state once more, minutes later. That *late reading* shows a job
//! that was delivered again, or a timer that a crash has lost. Its model is a serial run that has
//! waited as long. The case's requests ran at different times, though, so "as long" is a range:
//! from the age of its last request to that of its first. Either end may match.

use crate::Oracle;
use crate::comparison::{Circumstances, Comparison, Effort};
use crate::model::Position;
use crate::nearest::{Candidate, Compared};
use crate::sagas::Step;
use checkers::Verdict;
use history::requests::{Entry, Part};
use std::time::Duration;

/// Waits are rounded outwards to this many seconds, so that cases can share their serial runs.
const STEP: u64 = 15;
/// The seconds by which a timer may fire earlier or later than in a serial run.
const MARGIN: u64 = 5;

impl Oracle<'_> {
    /// Aligns a late reading with the model that fits it best. `order` ends with that reading.
    pub(crate) fn compare_late(
        &self,
        entry: &Entry,
        order: &[Step<'_>],
        position: &Position,
        case: &Circumstances,
    ) -> Result<Comparison, Verdict> {
        let actual = self.reading_of(entry);
        let [shortest, longest] = waits(order.iter().map(|step| step.entry), entry);

        // Most states never change by themselves. The usual serial run then saves a slow one.
        let settled = Position { part: Part::State, ..position.clone() };
        let first = if self.state_ages()? { position.later(shortest) } else { settled };
        let mut comparison = self.compare(first, actual.clone())?;
        self.verify(&mut [&mut comparison], case, Effort::Quick)?;

        if comparison.differs() {
            self.compare(position.later(longest), actual)
        } else {
            Ok(comparison)
        }
    }

    /// Returns whether the state after any request is different by the time of a late reading.
    fn state_ages(&self) -> Result<bool, Verdict> {
        if let Some(known) = self.state_ages.get() {
            return Ok(*known);
        }

        let wait = round_up(self.requests.late_wait);
        let mut ages = self.learned.contexts.is_empty();
        for context in &self.learned.contexts {
            let settled = self.state_after(&context.order);
            ages = ages || self.compare_serial(&settled, &settled.later(wait))?.differs();
        }
        Ok(*self.state_ages.get_or_init(|| ages))
    }

    /// Returns whether only the late reading is wrong, and only in fields that change within its
    /// range of waits. For example, one row is "3 minutes ago", and an older one "4 minutes ago".
    pub(crate) fn is_still_aging(
        &self,
        log: &[Entry],
        nearest: &Candidate<'_>,
    ) -> Result<bool, Verdict> {
        for Compared { entry, comparison } in nearest.differences() {
            if entry.part != Part::LateState {
                return Ok(false);
            }

            let [young, old] = waits(log.iter(), entry).map(|wait| comparison.position.later(wait));
            if !explains(&self.compare_serial(&old, &young)?, comparison) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether each differing value also changes in a serial run that is as slow as a case.
    ///
    /// Faults can make a case much longer than a serial run. If a cart expires after 60 s, and the
    /// case first reads it after 90 s, the empty cart is no lost write.
    pub(crate) fn has_expired(
        &self,
        log: &[Entry],
        nearest: &Candidate<'_>,
    ) -> Result<bool, Verdict> {
        let wait = Duration::from_secs(longest_gap(log).as_secs() + 1);

        for Compared { entry, comparison } in nearest.differences() {
            // The late reading's model has already waited.
            let position = &comparison.position;
            if entry.part == Part::LateState
                || !explains(
                    &self.compare_serial(position, &position.with_wait(Some(wait)))?,
                    comparison,
                )
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Returns whether time changes all fields in which a case is wrong. Their values need not agree,
/// because no serial run has the case's exact times.
fn explains(by_time: &Comparison, case: &Comparison) -> bool {
    by_time.differs() && case.wrong_paths().is_subset(&by_time.wrong_paths())
}

/// Returns the shortest and the longest time for which a late reading has waited after a request.
fn waits<'a>(entries: impl Iterator<Item = &'a Entry> + Clone, late: &Entry) -> [Duration; 2] {
    let requests = entries.filter(|entry| !entry.part.is_state());
    let first_start = requests.clone().map(|entry| entry.start).min().unwrap_or_default();
    let last_end = requests.map(|entry| entry.end).max().unwrap_or_default();

    let shortest = late.start.saturating_sub(last_end).as_secs().saturating_sub(MARGIN);
    [Duration::from_secs(shortest / STEP * STEP), round_up(late.end.saturating_sub(first_start))]
}

fn round_up(wait: Duration) -> Duration {
    Duration::from_secs((wait.as_secs() + MARGIN).next_multiple_of(STEP))
}

/// Returns the longest time between the starts of two consecutive commands before the late reading.
fn longest_gap(log: &[Entry]) -> Duration {
    let early = log.iter().filter(|entry| entry.part != Part::LateState);
    let mut starts: Vec<Duration> = early.map(|entry| entry.start).collect();
    starts.sort();

    let gaps = starts.array_windows().map(|&[start, next]| next - start);
    gaps.max().unwrap_or(Duration::ZERO)
}
