//! The oracle for `[requests]`: the replies and the state of a case must equal those of some serial
//! run.
//!
//! A *case* overlaps requests, duplicates them and injects faults. Its *log* has an entry for each
//! request, and for each reading of the state. A *serial run* makes one request at a time, without
//! faults. The application is thus its own model, and the user need not write one. For example, if
//! two concurrent `add` requests both succeed but the cart has one item, the case fails, because
//! the serial run of `add, add` leaves two. A bug that also occurs serially goes unnoticed.
//!
//! The oracle runs nothing itself. It is a pure function of a log and of the results that it asks
//! [`Runs`] for, so it can be tested without a simulator.
//!
//! | module | decides |
//! |---|---|
//! | `survey`, `scenes`, `visibility` | whether the serial runs can serve as a model at all |
//! | `replies` | which successes are really errors, or truncated |
//! | `orders` | in which orders the requests of a log may have taken effect |
//! | `sagas` | which of them may have been canceled instead |
//! | `nearest` | whether one of those orders matches, or else which is nearest |
//! | `output`, `align` | which words of two outputs differ |
//! | `comparison` | which of those differences are wrong: **start here** |
//! | `learning` | which words are generated |
//! | `aging` | what time alone explains |
//! | `explain`, `diff`, `hints` | how a mismatch is reported |

mod aging;
mod align;
mod comparison;
mod diff;
mod explain;
mod hints;
pub mod json;
mod learning;
mod model;
mod nearest;
mod orders;
mod output;
mod replies;
mod sagas;
mod scenes;
mod survey;
mod visibility;

pub use model::{Position, Runs};
pub use output::named_values;
pub use replies::shape_id;
pub use scenes::changed_by_reading;
pub use survey::Survey;

use checkers::{Anomaly, Verdict};
use comparison::{Circumstances, Initial, number_in};
use history::requests::{Damage, Entry, Part, Requests};
use learning::Learned;
use model::Cache;
use nearest::Candidate;
use std::cell::OnceCell;
use std::time::Duration;

/// A run to judge.
#[derive(Clone, Copy)]
pub struct Case<'a> {
    /// An entry for each request and each reading of the state.
    pub log: &'a [Entry],
    /// Whether the run starts like the serial runs, and so has the same values from `setup`.
    pub shares_start: bool,
    /// Whether its long waits may explain a mismatch, as [`Finding::Expired`].
    pub may_expire: bool,
}

/// The result of comparing a case with the serial runs.
#[derive(Debug, PartialEq)]
pub enum Finding {
    /// Some serial run has the case's replies and states.
    Matches,
    /// The case matches, except for these keys in its *late reading*, which reads the state again
    /// minutes after a fault. Their values were still changing with time, as when a cart expires.
    Aging(String),
    /// The case differs only in these keys, which time alone changes, so it proves nothing.
    Expired(String),
    /// No serial run explains the case.
    Differs {
        /// The report. Its signature is incomplete, because one log cannot show which faults or
        /// overlaps the bug needs.
        anomaly: Anomaly,
        /// What is wrong.
        damage: Damage,
        /// The time by which the wrong result, and all commands that overlap it, had ended.
        ended_at: Duration,
    },
}

/// Judges the cases of one test.
pub struct Oracle<'a> {
    requests: &'a Requests,
    runs: Runs<'a>,
    learned: Learned,
    cache: Cache,
    initial: OnceCell<Initial>,
    /// Whether the state changes with time alone. Computed on first use.
    state_ages: OnceCell<bool>,
}

impl<'a> Oracle<'a> {
    /// Creates an oracle that starts from the results of a survey. Use a new oracle for each case,
    /// so that no verdict depends on another case.
    pub fn new(requests: &'a Requests, runs: Runs<'a>, survey: &Survey) -> Self {
        Self {
            requests,
            runs,
            learned: survey.learned.clone(),
            cache: Cache::default(),
            initial: OnceCell::new(),
            state_ages: OnceCell::new(),
        }
    }

    /// Returns the test's requests.
    pub fn requests(&self) -> &'a Requests {
        self.requests
    }

    /// Compares a case with the serial runs.
    ///
    /// # Errors
    /// If a serial run fails, or depends on its seed in more than generated words.
    pub fn judge(&mut self, case: Case<'_>) -> Result<Finding, Verdict> {
        let Some(nearest) = self.confirmed_mismatch(case)? else {
            return Ok(Finding::Matches);
        };

        Ok(if self.is_still_aging(case.log, &nearest)? {
            Finding::Aging(self.list_keys(&nearest))
        } else if case.may_expire && self.has_expired(case.log, &nearest)? {
            Finding::Expired(self.list_keys(&nearest))
        } else {
            self.explain(case.log, &nearest)
        })
    }

    /// Returns the serial run that is nearest to a case, or `None` if some run matches.
    ///
    /// A difference may be in a field that is not yet known to vary, such as an order's
    /// confirmation code. So the nearest run is repeated with other seeds. If that reveals more
    /// generated words, the comparison starts over, because any order of requests may match now.
    fn confirmed_mismatch<'log>(
        &mut self,
        case: Case<'log>,
    ) -> Result<Option<Candidate<'log>>, Verdict> {
        let circumstances = self.circumstances(case);

        let mut has_learned = false;
        while let Some(nearest) = self.nearest_mismatch(case.log, &circumstances)? {
            let mut positions = self.compared_positions(&nearest.serial);
            for difference in nearest.differences().filter(|result| result.entry.part.is_state()) {
                positions.push(difference.comparison.position.clone());
            }

            if !self.learn(&positions)? {
                for difference in nearest.differences() {
                    self.check_rows_are_stable(&difference.comparison)?;
                }
                return Ok(Some(nearest));
            }
            has_learned = true;
        }

        if has_learned {
            self.check_effects_stay_visible()?;
        }
        Ok(None)
    }

    fn circumstances(&self, case: Case<'_>) -> Circumstances {
        let mut circumstances = Circumstances {
            shares_start: case.shares_start,
            has_overlap: orders::has_overlap(case.log),
            failed_requests: orders::failed_requests(case.log),
            has_had_fault: case.log.iter().any(|entry| entry.reply.follows_fault),
            ..Circumstances::default()
        };

        for entry in case.log {
            let output = self.reading_of(entry).output;
            let ids = output.words.iter().filter(|word| word.id.is_some());
            circumstances.ids.extend(ids.filter_map(|id| number_in(output.spell(id))));
        }
        circumstances
    }

    /// Returns whether a command is a request with the setting `reply = false`.
    fn ignores_reply(&self, part: Part) -> bool {
        part.request().is_some_and(|index| !self.requests.list[index].reply)
    }
}
