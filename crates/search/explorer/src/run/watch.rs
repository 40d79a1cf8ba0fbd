//! Options for one run: why it is made, what to collect, and how to control it.

use super::look::Seen;
use super::round_trip::FirstLoss;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;
use world::parts::{Control, Decisions};
use world::{Fault, Network, Outline};

/// The reason for a run, which determines its detail, and whether it may start from a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Purpose {
    /// The run decides a verdict, or is shown as a trace. It never starts from a snapshot.
    #[default]
    Report,
    /// As for `Report`, with the log lines that `RUST_LOG` selects.
    ReportWithLogs,
    /// The run is a search's first try of a case. Its checker may have a small budget.
    Search,
    /// The run guides the shrinker, and is never shown. Its result may be that of an earlier run.
    Shrinking,
    /// The run is compared with another run, so it may record extra events.
    Comparing,
    /// The run is shown beside the trace of a similar case.
    Contrast,
}

/// The options of a run. Only the heap engine obeys the private ones.
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch<'a> {
    /// The reason for the run.
    pub purpose: Purpose,
    /// Whether to record every event.
    pub record: bool,
    /// Receives the outline of the run.
    pub(crate) outline: Option<&'a Mutex<Outline>>,
    /// Overrides the engine's step limit.
    pub(crate) step_limit: Option<u64>,
    /// A checker whose violations are ignored.
    pub(crate) ignored_checker: Option<&'a str>,
    /// Makes the run diverge from its case.
    pub(crate) branch: Option<&'a Branch>,
    /// Whether to sample [`Scenario::pending`](crate::Scenario::pending).
    pub(crate) samples_pending: bool,
    /// Receives the first message, record or reply that does not survive serialization.
    pub(crate) round_trip_loss: Option<&'a FirstLoss>,
    /// The scheduler that controls the run.
    pub(crate) scheduled: Option<&'a Mutex<ScheduledRun>>,
    /// Receives the nodes' states and logs. Requires `record`.
    pub(crate) node_states: Option<&'a Mutex<Vec<Seen>>>,
}

/// The step at which a run departs from its case, and how it continues.
#[derive(Clone, Debug)]
pub struct Branch {
    /// The number of steps before the run diverges.
    pub(crate) after_steps: u64,
    /// The seed from then on.
    pub(crate) seed: u64,
    /// The network settings from then on.
    pub(crate) network: Network,
    /// The faults that replace the pending ones.
    pub(crate) faults: Vec<Fault>,
}

/// Decides the calls and faults of a run while it proceeds.
pub(crate) trait Schedule: Send {
    /// Acts before the next step of the run. May return a time, earlier than that step, at which
    /// the run should end provided that its checks pass. If they do not, this is called again.
    fn act(&mut self, run: &mut dyn Control) -> Option<u64>;
}

/// A scheduler, and the results of its run.
pub struct ScheduledRun {
    pub(crate) scheduler: Box<dyn Schedule>,
    /// The longest time for which the scheduler may hold a message.
    pub(crate) longest_hold: Duration,
    /// The calls and faults that the scheduler has chosen. Set when the run ends.
    pub(crate) decisions: Decisions,
    /// The time at which the run ended, if that was before its deadline.
    pub(crate) settled_at: Option<u64>,
}

impl fmt::Debug for ScheduledRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScheduledRun").field("decisions", &self.decisions).finish_non_exhaustive()
    }
}
