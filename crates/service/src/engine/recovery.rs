//! Checks that a system recovers from its faults.
//!
//! If an operation of the final command gets no answer, the case runs up to twice more. A control
//! run without faults shows whether the operation can be answered at all. If so, a patient run
//! gives the machines the case's extra wait before the final command, and decides the verdict.

use super::processes::{Processes, hash};
use crate::evidence::{Answers, Fact, FinalOperation};
use crate::protocol::{Attempt, Course, Detail, Ran, Request, Shown};
use crate::scenario::ServiceCase;
use crate::scenario::config::{Config, Settings};
use checkers::{Anomaly, Verdict};
use world::Call;
use world::parts::AnyKind;

/// The name in `allow_unchecked` with which a system need not recover.
const NAME: &str = "recovery";

impl Processes {
    /// Returns the result of a case whose first run has this result.
    pub(super) fn check_recovery(&self, request: &Request, first: Ran) -> Ran {
        if !first.outcome.verdict.holds() || !self.must_recover(&first) {
            return first;
        }
        let Some(case) = case_as_run(request, &first) else { return first };
        let Some(wait) = Settings::of(&case.nodes)
            .extra_wait_s
            .map(|it| std::time::Duration::from_secs(it.into()))
        else {
            return first;
        };
        let control = self.control(request, case);
        if !self.missing(&first).any(|it| is_answerable(it, &control)) {
            return first;
        }
        let mut patient = self.run_once(Request { attempt: Attempt::Patient, ..request.clone() });
        let missing = self.missing(&patient).find(|it| is_answerable(it, &control)).cloned();
        match (&patient.outcome.verdict, missing) {
            (Verdict::Unknown(why), _) => {
                let why = format!(
                    "final got no answer, and the run with more time to recover failed: {why}"
                );
                patient.outcome.verdict = Verdict::Unknown(why);
            }
            (Verdict::Holds, Some(operation)) => {
                let message = format!(
                    "final gets no answer to {operation}, even {wait:?} after the machines are \
                     ready again. Without faults it gets one. If the system need not recover, set \
                     `allow_unchecked = [{NAME:?}]`"
                );
                let place = operation.function.into();
                let anomaly = Anomaly { place, ..Anomaly::new("progress", "no recovery", message) };
                patient.outcome.verdict = Verdict::Violated(anomaly);
            }
            _ => _ = patient.evidence.facts.insert(Fact::SlowRecovery),
        }
        patient
    }

    /// Returns whether a run lacks an answer that the test requires.
    fn must_recover(&self, ran: &Ran) -> bool {
        let allowed = self.options.allow_unchecked;
        let is_allowed = |kind: AnyKind| allowed.iter().any(|name| name.parse() == Ok(kind));
        self.missing(ran).next().is_some()
            && !allowed.contains(&NAME)
            && !ran.evidence.faults.iter().any(|(hit, _)| is_allowed(hit.kind))
    }

    /// Iterates over the unanswered operations of a run that the test does not allow to fail.
    fn missing<'a>(&self, ran: &'a Ran) -> impl Iterator<Item = &'a FinalOperation> {
        let allowed = self.options.allow_unchecked;
        ran.evidence.unanswered().filter(move |it| !allowed.contains(&&*it.function))
    }

    /// Returns the operations of the final command in a case without its faults.
    fn control(&self, request: &Request, mut case: ServiceCase) -> Answers {
        case.faults.clear();
        (case.network.loss, case.network.delay) = (0, 0);
        case.nodes.iter_mut().for_each(Config::remove_faults);
        let Ok(case) = toml::to_string(&case) else { return Answers::new() };
        let key = hash(&case);
        if let Some(known) = self.memory().controls.get(&key) {
            return known.clone();
        }
        let (course, attempt, detail) = (Course::Planned, Attempt::Control, Detail::Outcome);
        let shown = Shown::default();
        let control = Request { case, course, attempt, detail, shown, ..request.clone() };
        let answers = self.run_once(control).evidence.answers;
        self.memory().controls.insert(key, answers.clone());
        answers
    }
}

/// Returns whether the control run shows that an operation can get an answer. If it lacks the key,
/// which may be a timestamp, the others of that function decide.
fn is_answerable(operation: &FinalOperation, control: &Answers) -> bool {
    let mut alike = control.iter().filter(|(it, _)| it.function == operation.function).peekable();
    match control.iter().find(|(it, _)| it == operation) {
        Some((_, is_answered)) => *is_answered,
        None => alike.peek().is_some() && alike.all(|(_, is_answered)| *is_answered),
    }
}

/// Returns a request's case, with the calls that the scheduler has chosen.
fn case_as_run(request: &Request, ran: &Ran) -> Option<ServiceCase> {
    let mut case: ServiceCase = toml::from_str(&request.case).ok()?;
    if let Some(scheduled) = ran.scheduled.clone() {
        let call = |Call { id, at, client, to, op }: Call<usize>| {
            Some(Call { id, at, client, to, op: case.calls.get(op)?.op.clone() })
        };
        case.calls = scheduled.calls.into_iter().map(call).collect::<Option<_>>()?;
        (case.heal_at, case.end_at) = (scheduled.heal_at, scheduled.end_at);
        case.network = scheduled.network;
    }
    Some(case)
}
