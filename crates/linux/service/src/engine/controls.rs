//! Runs a case again without its faults. Such a run is the case's *control*.
//!
//! A control shows what is normal for the system. For example, an operation that fails there too
//! says nothing about a fault. Verdicts on recovery and on serial runs compare with controls, and
//! so does the decision whether a case has checked anything.

use super::processes::{Processes, hash};
use crate::kinds::ALL_KINDS;
use crate::protocol::{Attempt, Course, Detail, Patience, Ran, Request, Shown};
use crate::scenario::config::Config;
use crate::scenario::timing::FINISH_TIMEOUT;
use crate::scenario::{ServiceCase, scenes, starts};
use history::requests::Serial;
use world::{FaultKind, Faults};

/// The most controls to remember.
const MAX_CONTROLS: usize = 1000;

/// What tells the cached controls apart.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ControlKey {
    /// The hash of the case.
    case: u64,
    serial: Option<Serial>,
    is_patient: bool,
    skips_script: bool,
}

impl Processes {
    /// Returns the run of a case without its faults. Results are cached, because cases that differ
    /// only in their faults, as many do while shrinking, have the same control.
    pub(super) fn control(
        &self,
        request: &Request,
        case: ServiceCase,
        serial: Option<Serial>,
    ) -> Ran {
        self.control_with(request, case, Attempt { serial, ..Attempt::default() })
    }

    /// Like [`control`](Self::control), with the other settings of `attempt`.
    pub(super) fn control_with(
        &self,
        request: &Request,
        case: ServiceCase,
        attempt: Attempt,
    ) -> Ran {
        let mut request = control_request(request, case);
        let is_patient = attempt.patience != Patience::None;
        let key = ControlKey {
            case: hash(&request.case),
            serial: attempt.serial.clone(),
            is_patient,
            skips_script: attempt.skips_script,
        };
        request.attempt = Attempt { omitted: ALL_KINDS, ..attempt };

        if let Some(known) = self.memory().controls.get(&key) {
            return known.clone();
        }

        let ran = self.run_once(request);
        let controls = &mut self.memory().controls;
        if controls.len() >= MAX_CONTROLS {
            controls.clear();
        }
        controls.entry(key).or_insert(ran).clone()
    }

    /// Returns why a run that holds has checked nothing, if so. Implements `RunResult::unchecked`.
    pub(super) fn why_vacuous(&self, case: &ServiceCase, ran: &Ran) -> Option<String> {
        let request = self.request(case, Course::Planned, Detail::Outcome);
        let (operations, _) = ran.outcome.operations;
        if !ran.outcome.verdict.holds() || operations == 0 {
            return None;
        }

        if let Some(doubt) = ran.evidence.unsettled_doubt(&self.test.rules) {
            return Some(doubt);
        }

        // A function that never works, say because its URL is wrong, cannot reveal a bug.
        let control = || self.control(&request, case.clone(), None);
        for function in ran.observed.broken() {
            let is_exempt = self.test.rules.allows(function);
            if !is_exempt && control().observed.broken().contains(function) {
                return Some(format!(
                    "the case checked nothing: {function} fails even without faults"
                ));
            }
        }

        ran.evidence.why_vacuous(|| control().evidence)
    }
}

/// Returns a case without calls. It is the same for all cases with one shared start.
pub(super) fn idle(case: &ServiceCase) -> ServiceCase {
    let mut idle = match starts::prefix(case) {
        Some(shared_start) => ServiceCase { end_at: FINISH_TIMEOUT, ..shared_start },
        None => ServiceCase { calls: Vec::new(), ..case.clone() },
    };
    scenes::set_scene(&mut idle, scenes::scene_of(case));
    idle
}

/// Returns the request for a case without any faults.
pub(super) fn control_request(request: &Request, mut case: ServiceCase) -> Request {
    case.nodes.iter_mut().for_each(Config::remove_faults);
    case.anchors.clear();
    case.settings.eager = false;
    case.settings.hangs_up_early = false;
    request_without(request, case, ALL_KINDS)
}

/// Returns the request for a case without some kinds of faults.
pub(super) fn request_without(
    request: &Request,
    mut case: ServiceCase,
    omitted: Faults,
) -> Request {
    case.faults.retain(|fault| !omitted.has(fault.kind.kind()));
    if omitted.has(FaultKind::Loss) {
        case.network.loss = 0;
    }
    if omitted.has(FaultKind::Delay) {
        case.network.delay = 0;
    }

    Request {
        case,
        course: Course::Planned,
        attempt: Attempt { omitted, ..Attempt::default() },
        detail: Detail::Outcome,
        shown: Shown::default(),
        logs: false,
        ..request.clone()
    }
}

/// Returns a request's case, with the calls and faults that the scheduler has chosen.
pub(super) fn case_as_run(request: &Request, ran: &Ran) -> Option<ServiceCase> {
    let case = request.case.clone();
    match ran.scheduled.clone() {
        Some(scheduled) => scheduled.apply(case),
        None => Some(case),
    }
}

/// Returns the request for a case from [`case_as_run`], which has the scheduler's decisions.
pub(super) fn request_for(request: &Request, case: &ServiceCase) -> Request {
    let course = match request.course {
        Course::Scheduled(..) => Course::Planned,
        course => course,
    };
    Request { case: case.clone(), course, ..request.clone() }
}
