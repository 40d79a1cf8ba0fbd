//! Makes the runs that searching, shrinking and explaining need from a [`Simulator`].

use super::context::Context;
use super::erased::AnyCase;
use super::options::CaseOptions;
use super::simulator::{Cost, Properties, Simulator, Snapshots};
use super::space::CaseSpace;
use crate::run::logs;
use crate::run::look::Seen;
use crate::run::outcome::Outcome;
use crate::run::result::RunResult;
use crate::run::watch::{Branch, Purpose, Schedule, ScheduledRun, Watch};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use world::Outline;
use world::parts::Decisions;

/// A search runs one in this many cases twice, to detect nondeterminism.
pub const RERUN_EVERY: u64 = 20;
/// If runs are costly, only this many of the first cases run twice.
const FIRST_COSTLY_RERUNS: u64 = 4;

/// Returns whether a search runs the case with this index twice, to detect nondeterminism.
///
/// One in [`RERUN_EVERY`] cases runs twice. So do the first few, because a short search would
/// otherwise check only one or two.
///
/// With snapshots, a second run must boot all machines again, so only the 20th, 80th, 320th case
/// and so on run twice. That is enough because nondeterminism usually affects most cases of a
/// system, and each failure is repeated anyway.
pub(crate) fn runs_twice(runner: Runner<'_>, index: u64) -> bool {
    if runner.has_snapshots() {
        let mut numbers = std::iter::successors(Some(RERUN_EVERY), |number| number.checked_mul(4));
        return numbers.any(|number| number - 1 == index);
    }
    let first = if runner.has_costly_runs() { FIRST_COSTLY_RERUNS } else { RERUN_EVERY };
    index < first || index.is_multiple_of(RERUN_EVERY)
}

/// A simulator, and the options of its next runs.
#[derive(Clone, Copy)]
pub(crate) struct Runner<'a> {
    pub(crate) simulator: &'a dyn Simulator,
    pub(crate) properties: Properties,
    watch: Watch<'a>,
}

impl CaseOptions {
    /// Returns the runner for a search with these restrictions.
    pub(crate) fn runner<'a>(&'a self, simulator: &'a dyn Simulator) -> Runner<'a> {
        let watch = Watch { ignored_checker: self.deaf_to.as_deref(), ..Watch::default() };
        Runner { watch, ..Runner::new(simulator) }
    }
}

impl<'a> Runner<'a> {
    pub(crate) fn new(simulator: &'a dyn Simulator) -> Self {
        Self { simulator, properties: simulator.properties(), watch: Watch::default() }
    }

    /// Gives the runs another purpose.
    pub(crate) fn with(self, purpose: Purpose) -> Self {
        Self { watch: Watch { purpose, ..self.watch }, ..self }
    }

    /// Includes the log lines that `RUST_LOG` selects in recorded runs.
    pub(crate) fn with_logs(self) -> Self {
        if logs::is_enabled() { self.with(Purpose::ReportWithLogs) } else { self }
    }

    /// Lets a run that is shown beside a similar case start from a snapshot. This has no effect if
    /// the run includes log lines.
    pub(crate) fn for_contrast(self) -> Self {
        let has_logs = self.watch.purpose == Purpose::ReportWithLogs;
        if has_logs { self } else { self.with(Purpose::Contrast) }
    }

    /// Limits the steps of each run. Heap engine only.
    pub(crate) fn with_step_limit(self, steps: u64) -> Self {
        Self { watch: Watch { step_limit: Some(steps), ..self.watch }, ..self }
    }

    /// Makes each run diverge from its case at the step that `branch` gives. Heap engine only.
    pub(crate) fn branching(self, branch: &'a Branch) -> Self {
        Self { watch: Watch { branch: Some(branch), ..self.watch }, ..self }
    }

    /// Collects the nodes' states and logs in recorded runs. Heap engine only.
    pub(crate) fn collecting(self, seen: &'a Mutex<Vec<Seen>>) -> Self {
        Self { watch: Watch { node_states: Some(seen), ..self.watch }, ..self }
    }

    pub(crate) fn scenario(&self) -> &'a dyn CaseSpace {
        self.simulator.space()
    }

    pub(crate) fn is_heap(&self) -> bool {
        self.properties.engine.is_none()
    }

    pub(crate) fn has_costly_runs(&self) -> bool {
        self.properties.cost >= Cost::High
    }

    pub(crate) fn has_slow_runs(&self) -> bool {
        self.properties.cost == Cost::VeryHigh
    }

    pub(crate) fn has_snapshots(&self) -> bool {
        self.properties.snapshots != Snapshots::None
    }

    /// Runs a case and checks it.
    pub(crate) fn run(&self, case: &AnyCase) -> RunResult {
        self.simulator.run(case, self.watch)
    }

    /// Like [`Runner::run`], but returns only the outcome.
    pub(crate) fn judge(&self, case: &AnyCase) -> Outcome {
        self.run(case).outcome
    }

    /// Like [`Runner::run`], but also records every event.
    pub(crate) fn trace(&self, case: &AnyCase) -> RunResult {
        self.simulator.run(case, Watch { record: true, ..self.watch })
    }

    /// Returns whether a case with this outcome fails within the scenario's
    /// [`Focus`](crate::Focus). This may take two more runs.
    pub(crate) fn is_in_focus(&self, case: &AnyCase, outcome: &Outcome) -> bool {
        let Some(anomaly) = outcome.verdict.anomaly() else { return false };
        let Some(focus) = self.simulator.focus(case) else { return false };

        let hits_only = |role| {
            let mut faults = case.faults.clone();
            let mut nodes = faults.iter_mut().flat_map(|fault| fault.kind.nodes_mut());
            nodes.all(|node| self.scenario().role(&case.nodes, *node).starts_with(role))
        };
        let passes_without_faults = || {
            let calm = AnyCase { network: case.network.calm(), faults: Vec::new(), ..case.clone() };
            Self::new(self.simulator).judge(&calm).verdict.holds()
        };

        // The last two requirements each take a run, so they come last.
        anomaly.signature() == focus.signature
            && focus.faults.is_none_or(|kinds| case.drawn().without(kinds).is_empty())
            && focus.role.is_none_or(hits_only)
            && focus.faults.is_none_or(|kinds| kinds.is_empty() || passes_without_faults())
            && focus.condition.is_none_or(|holds| holds(&self.trace(case).record.events))
    }

    /// Like [`Runner::judge`]. On the heap engine, it also measures how long work stays pending,
    /// and checks that values survive serialization.
    ///
    /// # Errors
    /// If a message, record or reply does not survive serialization. The message names its type.
    pub(crate) fn monitor(&self, case: &AnyCase) -> Result<Outcome, String> {
        let loss = Arc::default();
        let watch = Watch { samples_pending: true, round_trip_loss: Some(&loss), ..self.watch };
        let run = self.simulator.run(case, watch);
        loss.get().cloned().map_or(Ok(run.outcome), Err)
    }

    /// Like [`Runner::judge`], but also returns the run's outline: its effects and messages, in
    /// order. Heap engine only.
    pub(crate) fn sketch(&self, case: &AnyCase) -> (Outcome, Outline) {
        let outline = Mutex::default();
        let run = self.simulator.run(case, Watch { outline: Some(&outline), ..self.watch });
        (run.outcome, outline.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    /// Runs a case under a scheduler, and writes the scheduler's decisions into the case. Returns
    /// the outcome, and the end time if the run ended early because its checks had passed. Heap
    /// engine only.
    pub(crate) fn schedule(
        &self,
        case: &mut AnyCase,
        scheduler: Box<dyn Schedule>,
        longest_hold: Duration,
    ) -> (Outcome, Option<Duration>) {
        let decisions = Decisions::default();
        let scheduled =
            Mutex::new(ScheduledRun { scheduler, longest_hold, decisions, settled_at: None });
        let run = self.simulator.run(case, Watch { scheduled: Some(&scheduled), ..self.watch });
        let scheduled = scheduled.into_inner().unwrap_or_else(PoisonError::into_inner);
        scheduled.decisions.apply(case);
        (run.outcome, scheduled.settled_at.map(Duration::from_nanos))
    }

    /// Returns what a saved case records about its run.
    pub(crate) fn context(&self, case: &AnyCase, run: &RunResult) -> Context {
        Context { witnesses: run.witnesses.clone(), inputs: self.simulator.inputs(case) }
    }
}

/// Returns the numbers of a case's calls and faults.
pub(crate) fn size(case: &AnyCase) -> (usize, usize) {
    (case.calls.len(), case.faults.len())
}
