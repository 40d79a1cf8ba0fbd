//! Makes the runs that a [`Judge`] and the sweep ask for, and applies the judge's ruling to a case.
//!
//! A judge needs dozens of serial runs, so they continue from a snapshot of the started machines.
//!
//! A *patient run* repeats a case with more time for its state to settle before that is read. A
//! case's *damage* says which of its results differ from the serial runs. The *sweep* is the
//! systematic search, which places a fault or a delay at each step of a request.

use super::judging::{Judge, Ruling, Run, Runs};
use crate::engine::controls::{case_as_run, idle};
use crate::engine::processes::{Processes, hash};
use crate::evidence::Fact;
use crate::execution::mask_credentials;
use crate::protocol::{Attempt, Course, Detail, Patience, Ran, Request};
use crate::scenario::sweep::{self, Insight};
use crate::scenario::{Service, ServiceCase, scenes};
use checkers::difference::add_earlier;
use checkers::{Anomaly, Verdict};
use explorer::Outcome;
use explorer::output::one_line;
use explorer::search::Rank;
use explorer::signature::{is_limited_to_keys, matches_pattern, pattern};
use history::requests::{self, Damage, Entry, OTHER_START, OTHER_START_DELAY, Part, Reply, Serial};
use std::cell::OnceCell;
use std::sync::Arc;
use world::Seed;
use world::parts::nanos;

/// The most patient runs to remember.
const MAX_PATIENT_RUNS: usize = 8;

/// The runs of one case.
struct CaseRuns<'a> {
    engine: &'a Processes,
    /// The request for the case itself, and its result once the judge has asked for it.
    request: Request,
    ran: OnceCell<Ran>,
    /// The case's patient run, without events.
    patient: OnceCell<Ran>,
    /// The request for the case without calls and faults, from which serial runs derive.
    idle_request: Request,
    shares_start: bool,
    calls: Vec<String>,
}

impl<'a> CaseRuns<'a> {
    fn new(engine: &'a Processes, request: Request) -> Self {
        let case = &request.case;
        // Only a start with a seed is shared. Serial runs from any other would be too slow, so they
        // use the test's usual start instead.
        let mut shared = case.clone();
        let shared_start = shared.settings.start.filter(|start| start.seed.is_some());
        shared.settings.start = shared_start.or(engine.usual_start);

        // Serial runs define correct behavior, so no service may race its dependency at the
        // start.
        shared.settings.eager = false;

        let shares_start = case.settings.start.is_some() && case.settings == shared.settings;

        let idle_request = engine.warm_request(&idle(&shared), Detail::Outcome);
        let calls = scenes::calls_of(case);

        Self {
            engine,
            request,
            ran: OnceCell::new(),
            patient: OnceCell::new(),
            idle_request,
            shares_start,
            calls,
        }
    }

    /// Returns the run of the case itself, and makes it if the judge has not.
    fn into_ran(self) -> Ran {
        self.ran.into_inner().unwrap_or_else(|| self.engine.run_once(self.request))
    }

    /// Returns the run that a report should show, with its verdict.
    fn into_reported(mut self, ruling: &Ruling) -> Ran {
        if let Some(ran) = self.later_failure(ruling) {
            return ran;
        }

        let mut ran = self.into_ran();
        ran.outcome.verdict = ruling.verdict.clone();
        // Events after the *horizon* cannot have caused the failure.
        ran.horizon = ruling.decided_at.map(nanos).or(ran.horizon);
        ran
    }

    /// Returns the patient run, if it fails in another way than the first.
    fn later_failure(&mut self, ruling: &Ruling) -> Option<Ran> {
        let later = ruling.later.as_ref()?;
        let first = ruling.verdict.anomaly()?;

        // If an entry of `ignore` accepts the first run's failure, report that one: the entry may
        // quote a text that only its message has. There are two exceptions. An accepted wrong reply
        // must not hide a state that goes wrong later. And an entry that lists the keys that may
        // differ must be matched against the later run's keys.
        let hides_worse = Rank::of(first) == Rank::Reply && Rank::of(&later.anomaly) < Rank::Reply;
        let is_accepted = self.engine.test.rules.ignore.iter().any(|(signature, text)| {
            !is_limited_to_keys(text) && matches_pattern(first, &pattern(signature, text))
        });
        if is_accepted && !hides_worse {
            return None;
        }

        let mut ran = self.patient.take()?;
        if self.request.detail != Detail::Outcome {
            let attempt = self.patient_attempt(&later.error_shapes);
            ran = self.engine.run_once(Request { attempt, ..self.request.clone() });
        }
        // A run that was cut short, for example by its deadline, cannot show the later failure.
        if !ran.outcome.verdict.holds() {
            return None;
        }

        let mut anomaly = later.anomaly.clone();
        add_earlier(&mut anomaly, first);
        ran.outcome.verdict = Verdict::Violated(anomaly);
        ran.horizon = Some(nanos(later.decided_at));
        Some(ran)
    }

    fn patient_attempt(&self, error_shapes: &[u64]) -> Attempt {
        Attempt {
            patience: Patience::Waits,
            error_shapes: error_shapes.to_vec(),
            ..self.request.attempt.clone()
        }
    }

    /// Repeats the case with the same faults and choices, but other waits after them. Few such
    /// runs are shown, so it records no events, and may use a snapshot.
    fn run_again(&self, attempt: Attempt) -> Ran {
        let original = &self.request;
        let warm = self.engine.warm_request(&original.case, Detail::Outcome);

        self.engine.patient_run(Request {
            attempt,
            course: original.course,
            snapshots: original.snapshots.or(warm.snapshots),
            ..warm
        })
    }

    /// Makes a serial run as a *control*: a run without faults, which the engine remembers.
    fn run_serially(&self, serial: &Serial) -> Ran {
        // Each variant has its own seed. Values that differ between the variants are generated
        // ones, such as ids, which the judge must not compare.
        let mut case = self.idle_request.case.clone();
        case.seed = Seed(case.seed.0.wrapping_add(serial.variant.into()));

        // Variants from `OTHER_START` on share a second start, which reveals values that are fixed
        // at boot. They get only one, because each start boots all machines.
        if serial.variant >= OTHER_START {
            case.settings.date_delay_s = Some(OTHER_START_DELAY.as_secs());
            if let Some(start) = &mut case.settings.start {
                start.seed = start.seed.map(|seed| seed ^ 1);
            };
        }

        // The recovery check needs a run without calls too. That run reads the initial state, so
        // it can serve as the serial run of no requests.
        let wait = self.engine.test.requests().map(|requests| requests.wait);
        let is_idle = *serial == Serial { wait, ..Serial::default() };

        self.engine.control(&self.idle_request, case, (!is_idle).then(|| serial.clone()))
    }
}

impl Runs for CaseRuns<'_> {
    fn log(&self, run: Run<'_>) -> Result<Vec<Entry>, Verdict> {
        let ran = match run {
            Run::Case => self.ran.get_or_init(|| self.engine.run_once(self.request.clone())),
            Run::Patient { error_shapes } => {
                self.patient.get_or_init(|| self.run_again(self.patient_attempt(error_shapes)))
            }
            Run::Prompt => &self
                .run_again(Attempt { patience: Patience::Hurries, ..self.request.attempt.clone() }),
            Run::Serial(serial) => &self.run_serially(serial),
        };

        match &ran.outcome.verdict {
            Verdict::Holds => Ok(ran.log.clone()),
            verdict => Err(verdict.clone()),
        }
    }

    fn scene(&self) -> Option<&str> {
        scenes::scene_of(&self.idle_request.case)
    }

    fn calls(&self) -> &[String] {
        &self.calls
    }

    fn start_id(&self) -> u64 {
        hash(&self.idle_request.case)
    }

    fn shares_start(&self) -> bool {
        self.shares_start
    }
}

impl Processes {
    /// Returns the runs of a case, as its judge gets them.
    pub fn runs(&self, case: &ServiceCase) -> Box<dyn Runs + '_> {
        Box::new(CaseRuns::new(self, self.warm_request(case, Detail::Outcome)))
    }

    /// Runs a case, and returns what its machines did. Returns `None` unless it passes.
    pub fn insight(&self, case: &ServiceCase) -> Option<Insight> {
        let ran = self.run_once(self.warm_request(case, Detail::Data));
        ran.outcome.verdict.holds().then_some(ran.insight)
    }

    /// Lets the engine name failures after the cases of this service's sweep.
    pub(crate) fn set_service(&self, service: &Arc<Service>) {
        self.service.get_or_init(|| Arc::downgrade(service));
    }

    /// Returns whether an entry of `ignore` matches an anomaly.
    pub(super) fn ignores(&self, anomaly: &Anomaly) -> bool {
        let mut known = self.test.rules.ignore.iter();
        known.any(|(signature, text)| matches_pattern(anomaly, &pattern(signature, text)))
    }

    /// Returns the request from which a case's serial runs derive.
    pub(super) fn idle_request(&self, case: &ServiceCase) -> Request {
        CaseRuns::new(self, self.warm_request(case, Detail::Outcome)).idle_request
    }

    /// Makes a patient run, unless it is among the last few, which are cached. Naming, shrinking
    /// and the report all judge the same case.
    fn patient_run(&self, request: Request) -> Ran {
        let key = Request { snapshots: None, ..request.clone() };
        if let Some((_, ran)) = self.memory().patient_runs.iter().find(|(known, _)| *known == key) {
            return ran.clone();
        }

        let ran = self.run_once(request);
        // Cache only a run that has reached its end. Any other may have been cut short by a busy
        // host.
        if ran.outcome.verdict.holds() {
            let recent = &mut self.memory().patient_runs;
            recent.insert(0, (key, ran.clone()));
            recent.truncate(MAX_PATIENT_RUNS);
        }
        ran
    }

    /// Judges a case without naming it, and remembers its damage.
    pub(super) fn find_damage(&self, case: &ServiceCase) -> Option<Damage> {
        let runs = CaseRuns::new(self, self.warm_request(case, Detail::Outcome));
        let ruling = self.judge.as_ref()?.judge(&runs).ok()?;

        self.remember_damage(case, &ruling);
        ruling.damage
    }

    /// Runs a case, and gives it the judge's verdict.
    pub(in crate::engine) fn run_judged(&self, judge: &dyn Judge, request: &Request) -> Ran {
        let case = &request.case;
        let runs = CaseRuns::new(self, request.clone());
        let mut ruling = match judge.judge(&runs) {
            Ok(ruling) => ruling,
            // The judge cannot decide any case of this test, so a search need not run this one.
            Err(Verdict::Unknown(why)) if !self.limits.loud => return Outcome::unknown(why).into(),
            // Run the case anyway if it has failed or the user is watching it, to get the output
            // that explains the verdict.
            Err(verdict) => {
                let mut ran = runs.into_ran();
                ran.outcome.verdict = ran.outcome.verdict.and(verdict);
                return ran;
            }
        };

        // Cache the damage, because naming another failure may need this case's.
        let is_plain = request.course == Course::Planned && request.attempt == Attempt::default();
        if is_plain && (ruling.damage.is_some() || sweep::has(case)) {
            self.remember_damage(case, &ruling);
        }
        if ruling.damage.is_some() {
            let as_run = runs.ran.get().and_then(|ran| case_as_run(request, ran));
            self.name_failure(as_run.unwrap_or_else(|| case.clone()), &mut ruling);
        }

        let mut ran = self.check_recovery_despite_replies(request, runs.into_reported(&ruling));

        // Results that the judge could not compare are no evidence that a fault was survived.
        if ruling.facts.iter().any(|fact| matches!(fact, Fact::Unchecked(_))) {
            ran.evidence.forget_checks();
        }
        ran.evidence.facts.extend(ruling.facts);
        ran.evidence.facts.extend(self.failures_without_fault(&ran.log));
        if ran.log.iter().any(|entry| entry.part == Part::LateState) {
            ran.evidence.facts.insert(Fact::LateReading);
        }
        ran
    }

    /// Returns a fact for each request with an unknown outcome, if the case has had no fault.
    ///
    /// The judge accepts a 500 that leaves a correct state. But if a race alone causes the error,
    /// as with two inserts of one key, real users will get it too, so the report mentions it.
    fn failures_without_fault(&self, log: &[Entry]) -> Vec<Fact> {
        let Some(declared) = self.test.requests() else { return Vec::new() };
        if log.iter().any(|entry| entry.reply.follows_fault) {
            return Vec::new();
        }

        let mut facts = Vec::new();
        for Entry { part, reply, .. } in log {
            let name = declared.name(*part);
            let is_exempt = part.is_state() || self.test.rules.allows(name);
            if reply.outcome == requests::Outcome::Unknown && !is_exempt {
                facts.push(Fact::FailedRequest {
                    request: declared.kind_of(name).to_owned(),
                    quote: quote(reply),
                });
            }
        }
        facts
    }
}

/// Returns the lines of a report that show a reply and its server's log.
fn quote(reply: &Reply) -> String {
    let words = reply.summary.split_whitespace().chain(reply.text.split_whitespace());
    let mut text = Vec::from_iter(words).join(" ");
    mask_credentials(&reply.credentials, [&mut text]);

    let mut lines = format!("    reply  {}", one_line(&text));
    for line in &reply.server_log {
        lines += &format!("\n    log    {line}");
    }
    lines
}
