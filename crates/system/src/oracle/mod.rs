//! The oracle for `[requests]`: the replies and the state of a case must equal those of some serial
//! run.
//!
//! A *case* overlaps requests, duplicates them and injects faults. Its *log* has an entry for each
//! request, and for each reading of the state. A *serial run* makes one request at a time, without
//! faults. The application is thus its own model, and the user need not write one. For example, if
//! two concurrent `add` requests both succeed but the cart has one item, the case fails, because
//! the serial run of `add, add` leaves two. A bug that also occurs serially goes unnoticed.
//!
//! Even correct runs differ in generated values, such as ids and timestamps. *Masks* hide those,
//! and the oracle compares *views*: outputs that have been parsed and masked.
//!
//! The oracle runs nothing itself. It is a pure function of a log and of the results that it asks
//! [`Runs`] for, so it can be tested without a simulator.
//!
//! | module | decides |
//! |---|---|
//! | `survey` | whether the serial runs can serve as a model at all |
//! | `orders` | in which orders the requests of a log may have taken effect |
//! | `compare` | whether one of those orders matches, or else which is nearest |
//! | `document`, `masks` | how an output becomes a view |
//! | `learning` | which further values are random, and must be masked |
//! | `explain` | how a mismatch is reported |

mod compare;
mod document;
mod explain;
mod learning;
mod masks;
mod orders;
mod survey;
#[cfg(test)]
mod tests;

pub(crate) use survey::Survey;

use checkers::{Anomaly, Verdict};
use compare::Mismatch;
use learning::ALL_VARIANTS;
use masks::{Masks, View};
use service::requests::{Entry, Part, Reply, Requests, Serial};
use std::collections::BTreeSet;
use std::time::Duration;

/// The results of a serial run after some of its requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observed {
    /// The reply to the last of those requests.
    pub(crate) reply: Reply,
    /// The output of the `state` command after that request.
    pub(crate) state: Reply,
}

/// Returns the results of a serial run after the given number of requests, or the run's verdict if
/// it fails. The oracle asks for the same results many times, so the caller should cache them.
pub(crate) type Runs<'a> = &'a dyn Fn(&Serial, usize) -> Result<Observed, Verdict>;

/// The result of comparing a case with the serial runs.
#[derive(Debug, PartialEq)]
pub(crate) enum Finding {
    /// Some serial run has the case's replies and states.
    Matches,
    /// The case differs only in values that time alone changes, so it proves nothing. The text
    /// lists keys of those values.
    Expired(String),
    /// No serial run explains the case.
    Differs {
        anomaly: Anomaly,
        /// The time by which the wrong result, and all commands that overlap it, had ended.
        ended_at: Duration,
    },
}

/// Judges the cases of one test.
pub(crate) struct Oracle<'a> {
    requests: &'a Requests,
    runs: Runs<'a>,
    /// The paths, such as `state.orders.code`, that are masked because their values differ between
    /// serial runs of the same requests.
    pub(crate) learned: BTreeSet<String>,
}

impl<'a> Oracle<'a> {
    /// Creates an oracle that has not learned any masks yet.
    pub(crate) fn new(requests: &'a Requests, runs: Runs<'a>) -> Self {
        Self { requests, runs, learned: BTreeSet::new() }
    }

    /// Compares a case's log with the serial runs. With `may_expire`, a mismatch that the case's
    /// long waits alone explain is [`Finding::Expired`] instead of a violation.
    ///
    /// # Errors
    /// If a serial run fails, or depends on its seed in a way that no mask hides.
    pub(crate) fn judge(&mut self, log: &[Entry], may_expire: bool) -> Result<Finding, Verdict> {
        let Some(mismatch) = self.confirmed_mismatch(log)? else {
            return Ok(Finding::Matches);
        };

        if may_expire && self.has_expired(log, &mismatch)? {
            let keys = mismatch.first_difference().keys();
            return Ok(Finding::Expired(keys.join(", ")));
        }
        Ok(self.explain(log, &mismatch))
    }

    /// Returns how a log differs from its nearest serial run, or `None` if some run matches.
    ///
    /// A difference may be just a random value that no mask covers yet, such as an order's
    /// confirmation code. So the nearest run is repeated with other seeds. If that adds a mask, the
    /// comparison starts over, because any order may match now.
    fn confirmed_mismatch<'log>(
        &mut self,
        log: &'log [Entry],
    ) -> Result<Option<Mismatch<'log>>, Verdict> {
        while let Some(mismatch) = self.nearest_mismatch(log)? {
            // Only the run without requests reads the initial state.
            let is_initial_state = mismatch.first_difference().request_count == 0;
            let serial = if is_initial_state { &self.serial(&[]) } else { &mismatch.serial };

            let has_new_masks = self.learn_masks(serial, ALL_VARIANTS)?;
            if !has_new_masks {
                return Ok(Some(mismatch));
            }
        }
        Ok(None)
    }

    /// Returns whether each differing value also changes in a serial run that is as slow as a case.
    ///
    /// Faults can make a case much longer than a serial run. If a cart expires after 60 s, and the
    /// case reads it after 90 s, the empty cart is no lost write. Only the paths of the changes
    /// must agree, and not their values, because the slow run does not have the case's exact times.
    fn has_expired(&self, log: &[Entry], mismatch: &Mismatch<'_>) -> Result<bool, Verdict> {
        let wait = Duration::from_secs(longest_gap(log).as_secs() + 1);
        let slow = Serial { wait: Some(wait), ..mismatch.serial.clone() };

        for difference in &mismatch.differences {
            let aged = self.view(&slow, difference.request_count, difference.entry.part)?;
            let changed_by_time = aged.changes(&difference.expected);
            // A difference in order alone has no changed values, and would pass the loop below.
            if changed_by_time.is_empty() {
                return Ok(false);
            }

            for change in difference.actual.changes(&difference.expected) {
                if !changed_by_time.iter().any(|leaf| leaf.path == change.path) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Returns the masks for a comparison: the built-in, the configured and the learned ones.
    fn masks(&self) -> Masks<'_> {
        Masks { requests: self.requests, learned: &self.learned, is_learning: false }
    }

    /// Describes the standard serial run of these requests, which lets the state settle after each.
    fn serial(&self, order: &[usize]) -> Serial {
        Serial { order: order.to_vec(), wait: Some(self.requests.wait), late: None, variant: 0 }
    }

    /// Returns the state or the last reply, as `part` selects, after some requests of a serial run.
    fn result(&self, serial: &Serial, request_count: usize, part: Part) -> Result<Reply, Verdict> {
        let observed = (self.runs)(serial, request_count)?;
        Ok(if part == Part::State { observed.state } else { observed.reply })
    }

    /// Returns [`Self::result`], parsed and masked.
    fn view(&self, serial: &Serial, request_count: usize, part: Part) -> Result<View, Verdict> {
        let result = self.result(serial, request_count, part)?;
        Ok(self.masks().view(part, &result))
    }

    /// Returns whether a command is a request with the setting `reply = false`.
    fn ignores_reply(&self, part: Part) -> bool {
        part.request().is_some_and(|index| !self.requests.list[index].reply)
    }
}

/// Identifies the JSON keys of a command's reply.
pub(crate) fn shape_id(name: &str, reply: &Reply) -> u64 {
    let fields: serde_json::Map<_, _> = serde_json::from_str(&reply.text).unwrap_or_default();
    let bytes = name.bytes().chain(fields.keys().flat_map(|key| key.bytes()));
    bytes.fold(0, |hash, byte| node::mix(hash, byte.into()))
}

/// Returns the longest time between the starts of two consecutive commands.
fn longest_gap(log: &[Entry]) -> Duration {
    let mut starts: Vec<Duration> = log.iter().map(|entry| entry.start).collect();
    starts.sort();

    let gaps = starts.windows(2).map(|pair| pair[1] - pair[0]);
    gaps.max().unwrap_or(Duration::ZERO)
}
