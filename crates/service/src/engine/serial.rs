//! Makes the runs without faults that [`evidence::serial`](crate::evidence::serial) and the sweep
//! need. All of them may continue from the snapshot of one start.

use super::processes::{Processes, hash};
use super::recovery::idle;
use crate::evidence::Fact;
use crate::evidence::serial::{Finding, OTHER_START, Oracle, Survey};
use crate::protocol::{Attempt, Course, Detail, Patience, Ran, Request, Snapshots};
use crate::requests::{Part, Reply, Requests, Serial};
use crate::scenario::anchors::Insight;
use crate::scenario::config::{Settings, Start};
use crate::scenario::{ServiceCase, sweep};
use checkers::Verdict;
use explorer::Outcome;
use explorer::output::one_line;
use std::collections::BTreeMap;
use world::Seed;

/// What is known about the serial runs from one start.
#[derive(Debug, Default)]
pub(super) struct Model {
    survey: Option<Result<Survey, Verdict>>,
    /// The last reply and the last state of each run, and of each of its prefixes.
    results: BTreeMap<Serial, [Reply; 2]>,
}

impl sweep::Runs for Processes {
    fn contexts(&self, case: &ServiceCase) -> Vec<Vec<usize>> {
        let survey = |requests| self.with_oracle(requests, case, |_, it| it.contexts).ok();
        self.options.requests.and_then(survey).unwrap_or_default()
    }

    fn insight(&self, case: &ServiceCase) -> Option<Insight> {
        let ran = self.run_once(self.warm_request(&toml::to_string(case).ok()?, Detail::Data));
        ran.outcome.verdict.holds().then_some(ran.insight)
    }
}

impl Processes {
    fn warm_request(&self, case: &str, detail: Detail) -> Request {
        let snapshots = self.with_start(case).map(|_| Snapshots::Start);
        Request { snapshots, ..self.request(case, Course::Planned, detail) }
    }

    /// Calls `work` with the oracle for a case.
    fn with_oracle<T>(
        &self,
        requests: &Requests,
        case: &ServiceCase,
        work: impl FnOnce(&mut Oracle<'_>, Survey) -> T,
    ) -> Result<T, Verdict> {
        // Serial runs from a start that no other case shares would be too slow.
        let mut shared = case.clone();
        Settings::update(&mut shared.nodes, |it| {
            it.start = it.start.filter(|it| it.seed.is_some()).or(self.usual_start);
            it.eager = false;
        });
        let idle = idle(&shared);
        let request =
            self.warm_request(&toml::to_string(&idle).unwrap_or_default(), Detail::Outcome);
        let key = hash(&request.case);
        let runs = |serial: &Serial, count: usize| {
            let prefix = Serial { order: serial.order[..count].to_vec(), ..serial.clone() };
            if !self.memory().models.entry(key).or_default().results.contains_key(&prefix) {
                let whole = if count == 0 { &prefix } else { serial };
                let results = self.run_serial(requests, &request, idle.clone(), whole)?;
                self.memory().models.entry(key).or_default().results.extend(results);
            }
            Ok(self.memory().models[&key].results[&prefix].clone())
        };
        let mut oracle = Oracle::new(requests, &runs);
        let known = self.memory().models.entry(key).or_default().survey.clone();
        let survey = known.unwrap_or_else(|| oracle.survey(self.options.allow_unchecked));
        self.memory().models.entry(key).or_default().survey = Some(survey.clone());
        let survey = survey?;
        oracle.learned.clone_from(&survey.learned);
        Ok(work(&mut oracle, survey))
    }

    /// Returns the results of a serial run and of its prefixes.
    fn run_serial(
        &self,
        requests: &Requests,
        request: &Request,
        mut case: ServiceCase,
        serial: &Serial,
    ) -> Result<BTreeMap<Serial, [Reply; 2]>, Verdict> {
        case.seed = Seed(case.seed.0.wrapping_add(serial.variant.into()));
        if serial.variant >= OTHER_START {
            let other = |it: Start| Start { seed: it.seed.map(|seed| seed ^ 1), ..it };
            Settings::update(&mut case.nodes, |it| it.start = it.start.map(other));
        }
        // The recovery check's control without calls reads the initial state too.
        let is_idle =
            *serial == Serial { order: Vec::new(), wait: Some(requests.wait), variant: 0 };
        let Ran { outcome, log, .. } =
            self.control(request, case, (!is_idle).then(|| serial.clone()));
        let mut verdict = outcome.verdict;
        if let Some(message) = super::processes::message_of(&mut verdict) {
            let order = requests.describe(&serial.order);
            *message +=
                &format!("\n  note     this happened without faults, in the serial run of {order}");
            return Err(verdict);
        }
        let (mut prefix, mut results) =
            (Serial { order: Vec::new(), ..serial.clone() }, BTreeMap::new());
        for entry in log {
            prefix.order.extend(entry.part.request());
            let pair: &mut [Reply; 2] = results.entry(prefix.clone()).or_default();
            pair[usize::from(entry.part == Part::State)] = entry.reply;
        }
        Ok(results)
    }

    /// Runs a case of `[requests]`, and replaces its verdict by the oracle's.
    pub(super) fn run_requests(
        &self,
        requests: &Requests,
        request: &Request,
        case: &ServiceCase,
    ) -> Ran {
        let judged = self.with_oracle(requests, case, |oracle, survey| {
            let (mut ran, mut facts) = (self.run_once(request.clone()), Vec::new());
            if ran.outcome.verdict.holds() {
                match self.compare_serially(oracle, &survey, request, &mut ran) {
                    Ok(fact) => facts.extend(fact),
                    Err(verdict) => ran.outcome.verdict = verdict,
                }
            }
            let mut ran = self.check_recovery(request, ran);
            if let [Fact::Unchecked(_)] = facts[..] {
                ran.evidence.forget_checks();
            }
            facts.extend(oracle.learned_since(&survey).map(|path| Fact::Masked(one_line(path))));
            facts.extend(survey.warnings.iter().cloned().map(Fact::Warning));
            facts.push(Fact::Serial(survey.lines.join("\n")));
            ran.evidence.facts.extend(facts);
            ran
        });
        judged.unwrap_or_else(|verdict| match verdict {
            // A case that is shown has the output which explains this.
            Verdict::Unknown(why) if !self.limits.loud => Outcome::unknown(why).into(),
            verdict => {
                let mut ran = self.run_once(request.clone());
                ran.outcome.verdict = ran.outcome.verdict.and(verdict);
                ran
            }
        })
    }

    /// Returns what there is to say about a run that passes, or else its verdict.
    fn compare_serially(
        &self,
        oracle: &mut Oracle<'_>,
        survey: &Survey,
        request: &Request,
        ran: &mut Ran,
    ) -> Result<Option<Fact>, Verdict> {
        survey.correct(&mut ran.log);
        let (anomaly, end) = match survey.repeated(&ran.log) {
            Some(anomaly) => return Err(Verdict::Violated(anomaly.clone())),
            None => match oracle.judge(&ran.log, true)? {
                Finding::Matches => return Ok(None),
                Finding::Differs(anomaly, end) => (anomaly, end),
                Finding::Expired(keys) => {
                    let why = format!("the case took so long that time alone changes {keys}");
                    return Ok(Some(Fact::Unchecked(why)));
                }
            },
        };
        let attempt = Attempt { patience: Patience::Waits, ..request.attempt.clone() };
        let warm = self.warm_request(&request.case, Detail::Outcome);
        let snapshots = request.snapshots.or(warm.snapshots);
        let mut late =
            self.run_once(Request { attempt, course: request.course, snapshots, ..warm });
        survey.correct(&mut late.log);
        match late.outcome.verdict {
            Verdict::Holds if oracle.judge(&late.log, false)? == Finding::Matches => {
                Ok(Some(Fact::SlowState))
            }
            Verdict::Unknown(why) => Err(Verdict::Unknown(format!(
                "the case differs from the serial runs, but the run with more time to settle \
                 failed: {why}"
            ))),
            _ => {
                ran.horizon = Some(world::parts::nanos(end));
                Err(Verdict::Violated(anomaly))
            }
        }
    }
}
