//! The data that the `driver` records while it runs a test from a `tribunal.toml`.
//!
//! After the faults end, a *recovery phase* checks that the system works again. In a *watch*, the
//! machines idle so that a crash loop can show. The *first run* has no faults.

use super::clients::OperationCounts;
use super::contained::Contained;
use crate::evidence::recovery::{Asked, LateExit, Observed, Probe};
use checkers::Anomaly;
use explorer::Sample;
use history::requests::Entry;
use node::NodeId;
use std::time::Duration;

/// The settings and observations that a `Driver` has recorded in its run.
#[derive(Default)]
pub(in crate::execution) struct Driven {
    /// How long the clients have taken in the first run.
    pub(in crate::execution) calm_length: Duration,
    /// The commands of the workload that have not ended, oldest first.
    pub(in crate::execution) running: Vec<RunningCommand>,
    /// The failures of the first run, which goes on after them.
    pub(in crate::execution) failures: Vec<Anomaly>,
    /// When the clients start, if they are programs.
    pub(in crate::execution) setup_end: Option<u64>,
    /// How long the machines can idle at an acceptable cost, as measured in the first run.
    pub(in crate::execution) idle_limit: Duration,
    /// Whether the system's start has a random choice, so that fewer cases should share one.
    pub(in crate::execution) varies_starts: bool,
    /// Whether any call can be removed without changing the others, as when clients read `PLAN`.
    pub(in crate::execution) reads_plan: bool,
    /// The history to attach, with its tag.
    pub(in crate::execution) history: Option<(world::parts::Tag, String)>,
    /// The calls that a history's checker has cited.
    pub(in crate::execution) cited: Vec<u32>,
    /// The calls that the printed trace shows to explain the cited ones.
    pub(in crate::execution) related: Vec<u32>,
    /// Whether the clients do nothing, because the test has only a script.
    pub(in crate::execution) hides_clients: bool,
    /// The container in which all commands of the workload run.
    pub(in crate::execution) container: Option<Contained>,
    /// The number of messages to report instead of the nodes' sends.
    pub(in crate::execution) messages: Option<u64>,
    pub(in crate::execution) samples: Vec<Sample>,
    /// The results of `[requests]` and `state`.
    pub(in crate::execution) log: Vec<Entry>,
    /// When clients have sent requests that `duplicate` selects.
    pub(in crate::execution) repeatable: Vec<u64>,
    pub(in crate::execution) inspection: Option<Inspection>,
    pub(in crate::execution) recovery: Recovery,
}

/// A command of the workload that has not ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::execution) enum RunningCommand {
    /// The client with this number.
    Client(u16),
    /// The final command. The setup and the script share its machine, and count as it.
    Final,
}

/// The state of a run's recovery.
#[derive(Default)]
pub(in crate::execution) struct Recovery {
    /// The observations that are judged after the run.
    pub(in crate::execution) observed: Observed,
    /// The exits that a watch considers.
    pub(in crate::execution) exits: Vec<LateExit>,
    /// The operation that is about to end.
    pub(in crate::execution) ending: Option<Asked>,
    /// When the machines were ready again after the heal.
    pub(in crate::execution) ready_at: Duration,
    /// The number of connections open at `ready_at`. Each may be dead, and make one request fail.
    pub(in crate::execution) held_connections: usize,
    /// When the latest round began.
    pub(in crate::execution) round_began: Duration,
    pub(in crate::execution) is_in_round: bool,
    /// The probe to which the operations in progress belong.
    pub(in crate::execution) probing: Option<Probing>,
    /// During a watch: the number of exits over which a machine's minimum restart delay doubles
    /// four times. A smaller number backs off faster. The growth stops at 128 times the base delay.
    pub(in crate::execution) throttle: Option<u32>,
    /// Once added requests have begun: the counts of operations before them, for the report.
    pub(in crate::execution) counted: Option<OperationCounts>,
}

/// A probe's attempt at one server.
#[derive(Clone)]
pub(in crate::execution) struct Probing {
    pub(in crate::execution) probe: Probe,
    pub(in crate::execution) server: NodeId,
}

impl Recovery {
    /// Returns whether the requests that only decide recovery have begun.
    pub(in crate::execution) fn has_added_requests(&self) -> bool {
        self.counted.is_some()
    }

    /// Records that the machine with this name stays down, which excuses its exits.
    pub(in crate::execution) fn note_loss(&mut self, name: &str) {
        self.exits.retain(|exit| exit.name != name);
        self.observed.lost += 1;
    }
}

/// The state of a run that is inspected.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::execution) enum Inspection {
    /// The inspection begins at this time, in nanoseconds.
    At(u64),
    Begun,
}
