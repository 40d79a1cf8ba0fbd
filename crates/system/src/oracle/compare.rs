//! Decides whether some serial run has the results of a case, and if none does, which is nearest.
//!
//! A case's *log* has an entry for each request, and for each reading of the state. An *order* is a
//! sequence in which those entries may have taken effect. Its *serial run* makes the same requests
//! one at a time, without faults. The case matches if, for one order, each entry agrees with the
//! result at the same position of that run. Results are compared as *views*, in which generated
//! values such as ids are masked.
//!
//! If no order matches, the report shows a diff against the *nearest* run. A diff against an
//! arbitrary run would bury the bug among differences that are due only to the order.

use super::Oracle;
use super::masks::View;
use super::orders::{is_open, is_optional, possible_orders};
use checkers::Verdict;
use service::requests::{Entry, Outcome, Part, Serial};
use std::cmp::Reverse;

/// The most orders that are compared beyond their first difference. Each can cost further runs.
const MAX_CANDIDATES: usize = 12;

/// A result of a case that differs from the corresponding result of a serial run.
pub(super) struct Difference<'log> {
    pub(super) entry: &'log Entry,
    /// The number of requests in the order, up to and including the entry.
    pub(super) request_count: usize,
    /// The result in the case.
    pub(super) actual: View,
    /// The result in the serial run.
    pub(super) expected: View,
}

/// A serial run, and how a case differs from it.
pub(super) struct Mismatch<'log> {
    pub(super) serial: Serial,
    /// The differences in the run's order. There is at least one.
    pub(super) differences: Vec<Difference<'log>>,
}

/// An order that does not match, but may be the nearest.
struct Candidate<'log> {
    order: Vec<&'log Entry>,
    /// The number of required entries before its first difference. Optional entries (failed
    /// requests) do not count, or an order would rank higher just for including more of them.
    agreed: usize,
}

/// How far a case is from a serial run. Fields are compared from top to bottom, so a run with the
/// right state and two wrong replies is nearer than one with a wrong state.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Distance {
    wrong_states: usize,
    wrong_results: usize,
    wrong_values: usize,
}

/// An entry, with its position in an order.
struct Placed<'log> {
    entry: &'log Entry,
    /// The number of requests up to and including the entry.
    request_count: usize,
}

impl Difference<'_> {
    /// Returns whether this is the reply to an ordinary request, rather than a state or the reply
    /// to a repeat after the faults.
    pub(super) fn is_ordinary_reply(&self) -> bool {
        matches!(self.entry.part, Part::Request(_))
    }
}

impl<'log> Mismatch<'log> {
    pub(super) fn first_difference(&self) -> &Difference<'log> {
        &self.differences[0]
    }

    fn distance(&self) -> Distance {
        let mut distance = Distance::default();
        for difference in &self.differences {
            if difference.entry.part == Part::State {
                distance.wrong_states += 1;
            }
            distance.wrong_results += 1;
            distance.wrong_values += difference.actual.changes(&difference.expected).len();
        }
        distance
    }
}

impl Oracle<'_> {
    /// Returns how a log differs from its nearest serial run, or `None` if some run matches.
    pub(super) fn nearest_mismatch<'log>(
        &self,
        log: &'log [Entry],
    ) -> Result<Option<Mismatch<'log>>, Verdict> {
        let entries: Vec<&Entry> = log.iter().collect();
        let mut orders = possible_orders(&entries);
        // Short orders are the cheapest to run, and the easiest to understand.
        orders.sort_by_key(Vec::len);

        // Look for a match. One difference is enough to rule out an order.
        let mut candidates = Vec::new();
        for order in orders {
            let Some(index) = self.index_of_first_difference(&order)? else {
                return Ok(None);
            };
            let agreed = order[..index].iter().filter(|entry| !is_optional(entry)).count();
            candidates.push(Candidate { order, agreed });
        }

        // Compare in full only the orders that agreed for longest.
        candidates.sort_by_key(|candidate| Reverse(candidate.agreed));
        let mut mismatches = Vec::new();
        for candidate in candidates.iter().take(MAX_CANDIDATES) {
            let mismatch = self.compare_in_full(candidate)?;
            if self.matches_without_waiting(&mismatch)? {
                return Ok(None);
            }
            mismatches.push(mismatch);
        }

        Ok(mismatches.into_iter().min_by_key(Mismatch::distance))
    }

    /// Describes the serial run that makes the requests of an order.
    fn serial_of(&self, order: &[&Entry]) -> Serial {
        let requests: Vec<usize> = order.iter().filter_map(|entry| entry.part.request()).collect();
        self.serial(&requests)
    }

    /// Finds the first entry that differs from an order's serial run. `None` means a match.
    fn index_of_first_difference(&self, order: &[&Entry]) -> Result<Option<usize>, Verdict> {
        let serial = self.serial_of(order);
        for (index, placed) in place_entries(order).into_iter().enumerate() {
            if self.compare_entry(placed.entry, &serial, placed.request_count)?.is_some() {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }

    /// Collects all differences between a candidate and its serial run.
    fn compare_in_full<'log>(
        &self,
        candidate: &Candidate<'log>,
    ) -> Result<Mismatch<'log>, Verdict> {
        let serial = self.serial_of(&candidate.order);
        let mut differences = Vec::new();
        for Placed { entry, request_count } in place_entries(&candidate.order) {
            if let Some(difference) = self.compare_entry(entry, &serial, request_count)? {
                differences.push(difference);
            }
        }
        Ok(Mismatch { serial, differences })
    }

    /// Compares an entry with the result after `request_count` requests of a serial run. Returns
    /// `None` if they agree.
    fn compare_entry<'log>(
        &self,
        entry: &'log Entry,
        serial: &Serial,
        request_count: usize,
    ) -> Result<Option<Difference<'log>>, Verdict> {
        let Entry { part, reply, .. } = entry;

        // A request with an unknown outcome, such as a timeout, has no reply to compare.
        if is_open(entry) {
            return Ok(None);
        }
        // With `reply = false`, the user accepts any reply, such as one with a concurrent change.
        let ignores_reply = self.ignores_reply(*part);
        if ignores_reply && matches!(part, Part::Request(_)) {
            return Ok(None);
        }

        let serial_reply = self.result(serial, request_count, *part)?;
        let actual = self.masks().view(*part, reply);
        let expected = self.masks().view(*part, &serial_reply);
        if actual == expected {
            return Ok(None);
        }

        // An HTTP body without a length ends when its connection closes, so a crash can truncate it
        // without an error. Only the head, which is the status, can be trusted then.
        if reply.may_be_cut && actual.head == expected.head {
            return Ok(None);
        }

        // Even with `reply = false`, a repeat after the faults must succeed, or else fail like the
        // serial run's. That finds a lock which a crash has left behind.
        let has_acceptable_outcome =
            reply.outcome == Outcome::Acknowledged || reply.outcome == serial_reply.outcome;
        if ignores_reply && has_acceptable_outcome {
            return Ok(None);
        }

        Ok(Some(Difference { entry, request_count, actual, expected }))
    }

    /// Returns whether the only differences are replies that the serial run also gives if it does
    /// not wait between requests.
    ///
    /// A serial run normally lets background work finish after each request, and a case need not.
    /// A read just after `pay` may rightly say "pending" where the serial run says "paid". The run
    /// without waits excuses no state or repeat: its background work can race, so it may show the
    /// very bug that the case has found.
    fn matches_without_waiting(&self, mismatch: &Mismatch<'_>) -> Result<bool, Verdict> {
        if !mismatch.differences.iter().all(Difference::is_ordinary_reply) {
            return Ok(false);
        }

        let without_waits = Serial { wait: None, ..mismatch.serial.clone() };
        for Difference { entry, request_count, .. } in &mismatch.differences {
            if self.compare_entry(entry, &without_waits, *request_count)?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Counts the requests up to each entry. For `add, state, pay`, the counts are 1, 1 and 2.
fn place_entries<'log>(order: &[&'log Entry]) -> Vec<Placed<'log>> {
    let mut placed = Vec::new();
    let mut request_count = 0;
    for &entry in order {
        if entry.part != Part::State {
            request_count += 1;
        }
        placed.push(Placed { entry, request_count });
    }
    placed
}
