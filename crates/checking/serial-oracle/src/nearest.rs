//! Decides whether some serial run has the results of a case, and if none does, which is nearest.
//!
//! A case's *log* has an entry for each request, and for each reading of the state. An *order* is a
//! sequence in which those entries may have taken effect. Its *serial run* makes the same requests
//! one at a time, without faults. The case matches if, for one order, each entry agrees with the
//! result at the same position of that run.
//!
//! If no order matches, the report shows a diff against the *nearest* run. A diff against an
//! arbitrary run would bury the bug among differences that are due only to the order.

use crate::Oracle;
use crate::comparison::{Circumstances, Comparison, Effort};
use crate::model::Position;
use crate::orders::{is_open, is_optional, possible_orders};
use crate::sagas::{Fate, Step, count_canceled, with_fates};
use checkers::Verdict;
use history::requests::{Entry, Outcome, Part, Reply, Serial};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The most orders that are compared beyond their first difference. Each can cost further runs.
const MAX_CANDIDATES: usize = 12;

/// A result of a case, compared with the corresponding result of a serial run.
pub(crate) struct Compared<'log> {
    pub(crate) entry: &'log Entry,
    pub(crate) comparison: Comparison,
}

/// An order, and the comparison of a case with its serial run.
pub(crate) struct Candidate<'log> {
    pub(crate) order: Vec<Step<'log>>,
    pub(crate) serial: Serial,
    /// The number of entries that have been compared, and the results of those that have one.
    done: usize,
    results: Vec<Compared<'log>>,
    /// For the nearest run, the others that are almost as near. A request that is half done, for
    /// example, is about as near to the run with it as to the run without.
    pub(crate) rivals: Vec<Self>,
}

/// How far a case is from a serial run. Fields are compared from top to bottom, so a run with the
/// right state and two wrong replies is nearer than one with a wrong state.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Distance {
    wrong_states: usize,
    has_wrong_late_state: bool,
    wrong_results: usize,
    wrong_words: usize,
}

impl Compared<'_> {
    /// Returns whether this is the reply to an ordinary request, rather than a state or the reply
    /// to a repeat after the faults.
    pub(crate) fn is_ordinary_reply(&self) -> bool {
        matches!(self.entry.part, Part::Request(_))
    }
}

impl<'log> Candidate<'log> {
    /// Iterates over the wrong results, in the run's order.
    pub(crate) fn differences(&self) -> impl Iterator<Item = &Compared<'log>> {
        self.results.iter().filter(|result| result.comparison.differs())
    }

    /// Returns each id that has another number in the case, with that number.
    pub(crate) fn renumbered_ids(&self) -> BTreeSet<[u64; 2]> {
        let mut ids = BTreeSet::new();
        for Compared { comparison, .. } in &self.results {
            for change in &comparison.alignment.changes {
                let is_id = comparison.single_words(change).is_some_and(|[id, _]| id.id.is_some());
                ids.extend(comparison.numbers(change).filter(|_| is_id));
            }
        }
        ids
    }

    fn matches(&self) -> bool {
        self.differences().next().is_none()
    }

    /// Counts the required entries that have been compared. Optional entries (failed requests) do
    /// not count, or an order would rank higher just for including more of them.
    fn progress(&self) -> usize {
        self.order[..self.done].iter().filter(|step| !is_optional(step.entry)).count()
    }

    fn distance(&self) -> Distance {
        let mut distance = Distance::default();
        for Compared { entry, comparison } in self.differences() {
            distance.wrong_states += usize::from(entry.part == Part::State);
            distance.has_wrong_late_state |= entry.part == Part::LateState;
            distance.wrong_results += 1;
            distance.wrong_words += comparison.wrong_words().count();
        }
        distance
    }
}

impl Oracle<'_> {
    /// Returns the serial run that is nearest to a log, or `None` if some run matches.
    pub(crate) fn nearest_mismatch<'log>(
        &self,
        log: &'log [Entry],
        case: &Circumstances,
    ) -> Result<Option<Candidate<'log>>, Verdict> {
        let mut orders = with_fates(self.requests, possible_orders(&Vec::from_iter(log)));
        // Short orders are the cheapest to run, and the easiest to understand.
        orders.sort_by_key(|order| (order.len(), count_canceled(order)));

        // Look for a match. One difference is enough to rule out an order.
        let mut candidates = Vec::new();
        for order in orders {
            let requests = Vec::from_iter(order.iter().filter_map(Step::made_request));
            let serial = self.serial(&requests);
            let mut candidate =
                Candidate { order, serial, done: 0, results: Vec::new(), rivals: Vec::new() };

            let is_promising = self.compare_until_hopeless(&mut candidate, case)?;
            if is_promising && self.accepts(&mut candidate, case)? {
                return Ok(None);
            }
            candidates.push((Reverse((candidate.progress(), is_promising)), candidate));
        }

        // Compare in full only the orders that agreed for longest.
        candidates.sort_by_key(|(rank, _)| *rank);
        let mut mismatches = Vec::new();
        for (_, mut candidate) in candidates.into_iter().take(MAX_CANDIDATES) {
            while !self.compare_until_hopeless(&mut candidate, case)? {}
            if self.accepts(&mut candidate, case)?
                || self.matches_without_waiting(&candidate, case)?
            {
                return Ok(None);
            }
            mismatches.push(candidate);
        }

        // A quick comparison excuses more, so a run can seem nearer than one that had a full one.
        mismatches.sort_by_cached_key(Candidate::distance);
        for _ in 0..mismatches.len() {
            let seemed = mismatches[0].distance();
            self.verify_all(&mut mismatches[0].results, case, Effort::Full)?;
            if mismatches[0].distance() <= seemed {
                break;
            }
            mismatches.sort_by_cached_key(Candidate::distance);
        }

        let mut mismatches = mismatches.into_iter();
        let Some(mut nearest) = mismatches.next() else { return Ok(None) };

        let results_only =
            |candidate: &Candidate<'_>| Distance { wrong_words: 0, ..candidate.distance() };
        let least = results_only(&nearest);
        nearest.rivals = mismatches.filter(|other| results_only(other) == least).collect();
        let most_words = 2 * nearest.distance().wrong_words;
        nearest.rivals.retain(|other| other.distance().wrong_words <= most_words);

        self.verify_all(&mut nearest.results, case, Effort::Full)?;
        Ok(Some(nearest))
    }

    /// Compares the next entries. Stops after one that is plainly wrong, and then returns `false`.
    fn compare_until_hopeless(
        &self,
        candidate: &mut Candidate<'_>,
        case: &Circumstances,
    ) -> Result<bool, Verdict> {
        while let Some(&Step { entry, fate }) = candidate.order.get(candidate.done) {
            candidate.done += 1;
            if fate != Fate::Made {
                continue;
            }

            let so_far = &candidate.order[..candidate.done];
            let position = Position {
                serial: candidate.serial.clone(),
                request_count: so_far.iter().filter_map(Step::made_request).count(),
                part: entry.part,
                extra_canceled: count_canceled(so_far),
            };

            let comparison = if entry.part == Part::LateState {
                // Once a state is wrong, a later one adds nothing, and its runs are slow.
                self.verify_all(&mut candidate.results, case, Effort::Quick)?;
                if candidate.distance().wrong_states > 0 {
                    continue;
                }
                self.compare_late(entry, so_far, &position, case)?
            } else {
                let Some(comparison) = self.compare_entry(entry, position)? else { continue };
                comparison
            };

            let is_hopeless = self.is_hopeless(&comparison, case);
            candidate.results.push(Compared { entry, comparison });
            if is_hopeless {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether all results match. Variants run only if nothing else is in the way.
    fn accepts(
        &self,
        candidate: &mut Candidate<'_>,
        case: &Circumstances,
    ) -> Result<bool, Verdict> {
        self.verify_all(&mut candidate.results, case, Effort::Quick)?;
        if candidate.differences().all(Compared::is_ordinary_reply) {
            self.verify_all(&mut candidate.results, case, Effort::Full)?;
        }
        Ok(candidate.matches())
    }

    fn verify_all(
        &self,
        results: &mut [Compared<'_>],
        case: &Circumstances,
        effort: Effort,
    ) -> Result<(), Verdict> {
        let comparisons = results.iter_mut().map(|result| &mut result.comparison);
        self.verify(&mut Vec::from_iter(comparisons), case, effort)
    }

    /// Aligns an entry with a result of a serial run, unless there is nothing to compare.
    fn compare_entry(
        &self,
        entry: &Entry,
        position: Position,
    ) -> Result<Option<Comparison>, Verdict> {
        let Entry { part, reply, .. } = entry;

        // A request with an unknown outcome, such as a timeout, has no reply to compare.
        if is_open(entry) {
            return Ok(None);
        }

        // With `reply = false`, the user accepts any reply, such as one with a concurrent change.
        // But a repeat after the faults must still succeed, or else fail like the serial run's.
        // That finds a lock which a crash has left behind.
        if self.ignores_reply(*part)
            && (matches!(part, Part::Request(_))
                || reply.outcome == Outcome::Acknowledged
                || reply.outcome == self.reply_at(&position)?.outcome)
        {
            return Ok(None);
        }

        // What has arrived of a truncated body is right. Its status and `Location` remain.
        if reply.may_be_cut && self.is_cut_short(reply, &position)? {
            let text = self.reply_at(&position)?.text;
            let whole = Entry { reply: Reply { text, ..reply.clone() }, ..*entry };
            let comparison = self.compare(position, self.reading_of(&whole))?;
            let is_wrong = self.is_hopeless(&comparison, &Circumstances::default());
            return Ok(is_wrong.then_some(comparison));
        }

        self.compare(position, self.reading_of(entry)).map(Some)
    }

    /// Returns whether the only differences are replies that the serial run also gives if it does
    /// not wait between requests.
    ///
    /// A serial run normally lets background work finish after each request, and a case need not.
    /// A read just after `pay` may rightly say "pending" where the serial run says "paid". The run
    /// without waits excuses no state or repeat: its background work can race, so it may show the
    /// very bug that the case has found.
    fn matches_without_waiting(
        &self,
        candidate: &Candidate<'_>,
        case: &Circumstances,
    ) -> Result<bool, Verdict> {
        let may_be_early = |result: &Compared<'_>| {
            result.is_ordinary_reply() && !result.comparison.breaks_identity
        };
        if !candidate.differences().all(may_be_early) {
            return Ok(false);
        }

        let mut results = Vec::new();
        for &Compared { entry, ref comparison } in candidate.differences() {
            let comparison = self.compare_entry(entry, comparison.position.with_wait(None))?;
            results.extend(comparison.map(|comparison| Compared { entry, comparison }));
        }
        if results.iter().any(|result| self.is_hopeless(&result.comparison, case)) {
            return Ok(false);
        }

        self.verify_all(&mut results, case, Effort::Full)?;
        Ok(!results.iter().any(|result| result.comparison.differs()))
    }
}
