//! A summary of what a sweep covered, for reports and stored shard results.

use super::limits::{MOST_DEVIATIONS, MOST_EFFECTS, MOST_OVERTAKERS, REPEATS, WORKLOADS};
use serde::{Deserialize, Serialize};
use world::Faults;

/// The number of workloads in earlier releases, whose sweep did not reorder deliveries. Used to
/// recognize their stored results.
const EARLIER_WORKLOADS: u64 = 3;
const _: () = assert!(WORKLOADS as u64 != EARLIER_WORKLOADS);

/// The size of a sweep. It runs its fault-free workloads first, then the schedules with one
/// deviation, then those with two, and then those with three. A deviation is a fault or a reordered
/// delivery.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Swept {
    /// The number of fault-free workloads.
    pub calm: u64,
    /// The number of effects (writes, sends and answers) in those workloads at which faults are
    /// placed.
    pub effects: u64,
    /// The number of messages in those workloads that the sweep loses, duplicates or delays.
    pub messages: u64,
    /// The kinds of faults that occur in the cases with one deviation.
    pub kinds: Faults,
    /// The number of cases with one deviation.
    pub singles: u64,
    /// The number of cases with two deviations, or `None` if the search did not finish them.
    pub pairs: Option<u64>,
    /// The index of the first case that did not run. It is set if the sweep skipped that case but
    /// ran later ones, or if it stopped partway through the cases with three deviations. So the
    /// sweep is complete if this is `None` and more than [`Swept::cases`] cases ran.
    pub gap: Option<u64>,
}

impl Swept {
    /// Summarizes what the first `cases` cases show, if all of them passed.
    pub fn shown(&self, cases: u64) -> String {
        let Self { calm, effects, messages, singles, .. } = *self;
        let workloads = format!("{calm} workloads ({effects} effects, {messages} messages)");
        let run = self.gap.unwrap_or(cases);
        let all = |bound: &str| format!("exhausted: every schedule of {workloads} with {bound}");
        let and = |bound: &str, more: u64, next: &str| match more {
            0 => format!("{} passes; none with {next} was tried", all(bound)),
            _ => format!("{} passes, as do the first {more} with {next}", all(bound)),
        };
        let shown = match (run.checked_sub(calm + singles), run.checked_sub(self.cases())) {
            _ if run < calm => format!("only {run} of {calm} workloads ran, without deviations"),
            _ if singles == 0 => format!("no fault that is allowed can be placed in {workloads}"),
            (None, _) => format!(
                "no bound was exhausted: the first {} of {singles} schedules of {workloads} with \
                 1 deviation pass",
                run - calm
            ),
            (Some(pairs), triples) if triples.is_none() || self.pairs.is_none() => {
                and("up to 1 deviation", pairs, "2")
            }
            (_, Some(1..)) if self.gap.is_none() => {
                format!("{} passes", all(&format!("up to {MOST_DEVIATIONS} deviations")))
            }
            (_, triples) => and("up to 2 deviations", triples.unwrap_or(0), "3"),
        };
        match calm {
            EARLIER_WORKLOADS => format!(
                "{shown} (in an earlier release, which did not reorder deliveries, and tried only \
                 pairs at most 64 effects apart)"
            ),
            _ => shown,
        }
    }

    /// Describes what a sweep does not cover.
    pub fn limits() -> String {
        format!(
            "not tried: other workloads, other timings of the same order of events, clock and \
             client faults, partitions and pauses that start between handlers, deviations after a \
             run's first {MOST_EFFECTS} effects or {REPEATS} repeats of a background event, and \
             moving a message past more than {MOST_OVERTAKERS} events"
        )
    }

    /// Returns the number of cases with at most two deviations, as far as it is known.
    pub fn cases(&self) -> u64 {
        self.calm + self.singles + self.pairs.unwrap_or(0)
    }

    /// Combines the result of the cases below `end` with that of a later shard, which has seen more
    /// of the sweep. `is_adjacent` says that the later shard starts at `end` and skipped no case.
    pub(crate) fn followed_by(self, later: Self, end: u64, is_adjacent: bool) -> Self {
        // Shards of different releases can number their cases differently.
        let is_same = (self.calm, self.singles) == (later.calm, later.singles);
        match self.gap.filter(|gap| *gap < end) {
            None if is_adjacent && is_same => later,
            gap => Self { gap: gap.or(Some(end)), ..self },
        }
    }
}
