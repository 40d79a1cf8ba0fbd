//! The input of a run: the test's options, and the case.
//!
//! The *first run* of a test has no case: it only collects what the test's body declares, so that
//! cases can be generated.

use crate::scenario::ServiceCase;
use crate::scenario::anchors::{self, Anchor, LONGEST_WAIT};
use crate::scenario::config::Config;
use crate::scenario::faults;
use crate::scenario::vary::Varied;
use crate::test::{Recovery, Test};
use explorer::Data;
use std::collections::BTreeSet;
use std::sync::Arc;
use world::case::Settings;
use world::parts::{Plan, Tag, nanos};
use world::{Call, Fault, FaultKind, Kind, Origin, Place, TraceEvent};

/// The test and the case that a run executes.
///
/// A run has a case from its start, or never gets one. The case may be replaced by one that would
/// have run identically so far, and a scheduler may add to it. A varied setting must be declared
/// with the same list of values each time.
pub(in crate::execution) struct Input {
    pub(in crate::execution) test: Arc<Test>,
    case: Option<ServiceCase>,
    /// The settings of the first run.
    first_settings: Settings,
    /// The settings that the body has declared so far.
    varied: Vec<Varied>,
    pub(in crate::execution) decisions: Decisions,
}

/// The scheduler's decisions that the run's case does not record.
#[derive(Default)]
pub(in crate::execution) struct Decisions {
    /// For each added call, the index of its operation among the draft's operations.
    pub(in crate::execution) chosen_ops: Vec<usize>,
    /// The indices of the faults that the scheduler withdrew before they were injected.
    pub(in crate::execution) withdrawn: BTreeSet<usize>,
}

impl Input {
    pub(super) fn new(case: Option<ServiceCase>, test: Arc<Test>) -> Self {
        let mut first_settings = Settings::default();
        first_settings.name_server = test.machines.name_server;
        Self { test, case, first_settings, varied: Vec::new(), decisions: Decisions::default() }
    }

    pub(in crate::execution) fn case(&self) -> Option<&ServiceCase> {
        self.case.as_ref()
    }

    /// Returns the case for the scheduler to change.
    pub(in crate::execution) fn scheduled_case_mut(&mut self) -> &mut ServiceCase {
        self.case.as_mut().expect("a scheduled run has a case")
    }

    pub(in crate::execution) fn replace_case(&mut self, case: ServiceCase) {
        debug_assert!(self.case.is_some(), "the first run never gets a case");
        self.case = Some(case);
    }

    pub(in crate::execution) fn is_first_run(&self) -> bool {
        self.case.is_none()
    }

    /// Returns whether the run has a recovery phase, as each case does whose clients are programs.
    pub(in crate::execution) fn has_recovery_phase(&self) -> bool {
        !self.is_first_run() && self.test.policy().recovery == Recovery::Phase
    }

    /// Returns the case's seed, or 0 in the first run.
    pub(in crate::execution) fn seed(&self) -> u64 {
        self.case().map_or(0, |case| case.seed.0)
    }

    /// Returns the case's configuration of each node.
    pub(in crate::execution) fn configs(&self) -> &[Config] {
        self.case().map_or(&[], |case| &case.nodes)
    }

    pub(in crate::execution) fn calls(&self) -> &[Call<Data>] {
        self.case().map_or(&[], |case| &case.calls)
    }

    /// Returns the case's settings. The first run has those of the options.
    pub(in crate::execution) fn settings(&self) -> &Settings {
        self.case().map_or(&self.first_settings, |case| &case.settings)
    }

    /// Returns the case's faults of the kinds that only services have.
    pub(in crate::execution) fn service_faults(&self) -> Vec<Fault> {
        self.case.iter().flat_map(faults::of_service).cloned().collect()
    }

    /// Returns what the service fault with this id does.
    pub(in crate::execution) fn service_fault(&self, id: u32) -> Option<Kind> {
        Some(faults::find(self.case()?, id)?.kind.clone())
    }

    /// Returns the kind of the case's fault to which an event belongs.
    pub(in crate::execution) fn fault_kind(&self, event: &TraceEvent) -> Option<FaultKind> {
        if event.tag == Some(Tag::Stall) {
            return Some(FaultKind::Pause);
        }

        let Origin::Fault(id) = event.origin? else { return None };
        Some(self.case()?.faults.iter().find(|fault| fault.id == id)?.kind.kind())
    }

    /// Iterates over the case's *anchors*, which tie faults, calls and preemptions to events.
    pub(in crate::execution) fn anchors(&self) -> impl Iterator<Item = &Anchor> {
        self.case.iter().flat_map(anchors::of)
    }

    /// Returns the anchor that places a fault or a call.
    pub(in crate::execution) fn anchor(&self, part: Origin) -> Option<&Anchor> {
        anchors::find(self.case()?, part)
    }

    /// Returns when a call stops waiting for its anchor, if it has one.
    pub(in crate::execution) fn wait_limit(&self, call: &Call<Data>) -> Option<u64> {
        self.anchor(Origin::Call(call.id))?;
        Some(nanos(call.at).saturating_add(nanos(LONGEST_WAIT)))
    }

    /// Returns the case without the scheduler's faults that were never injected.
    pub(in crate::execution) fn case_as_run(&self, plan: &Plan) -> Option<ServiceCase> {
        let mut case = self.case.clone()?;
        if !self.decisions.chosen_ops.is_empty() {
            let mut indices = 0..;
            let is_timed =
                |fault: &Fault| matches!(fault.place, Place::At(_) | Place::AfterCall { .. });
            let was_injected = |index| plan.was_injected(index);
            case.faults.retain(|fault| indices.next().is_some_and(was_injected) || is_timed(fault));
        }
        Some(case)
    }

    /// Declares a setting, and returns the index of its value in this run.
    pub(super) fn vary(&mut self, setting: &Varied) -> usize {
        let index = match &self.case {
            Some(case) => setting.index_in(case),
            None => {
                self.test.preparation.prepared_values.get(self.varied.len()).copied().unwrap_or(0)
            }
        };

        let name = &setting.name;
        match self.varied.iter().find(|known| known.name == *name) {
            Some(known) => assert!(known == setting, "vary: {name:?} has two lists of values"),
            None => self.varied.push(setting.clone()),
        }
        index
    }

    /// Returns the settings that the body has declared so far.
    pub(in crate::execution) fn varied(&self) -> &[Varied] {
        &self.varied
    }
}
