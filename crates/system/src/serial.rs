//! Judges a case of `[requests]`: gets the logs that the pure [`Oracle`] needs, and turns its
//! finding into a verdict.
//!
//! A case is correct if its replies and its state equal those of some *serial run*, which has no
//! faults and makes one request at a time. Serial runs are slow, and the same for every case that
//! shares their start, so this remembers them.

use crate::oracle::{Finding, Observed, Oracle, Survey};
use checkers::{Anomaly, Verdict};
use explorer::output::one_line;
use service::driver::Fact;
use service::judging::{Judge, Ruling, Run, Runs};
use service::requests::{Part, Requests, Serial};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// The judge of one test's cases.
#[derive(Debug)]
pub(crate) struct SerialJudge {
    pub(crate) requests: &'static Requests,
    allow_unchecked: &'static [&'static str],
    /// What is known about each start, by [`Runs::start_id`].
    models: Mutex<BTreeMap<u64, Model>>,
}

/// What is known about the serial runs from one start.
#[derive(Debug, Default)]
struct Model {
    /// Whether they can serve as a model, once that has been checked.
    survey: Option<Result<Survey, Verdict>>,
    /// The end of each run, and of each of its prefixes.
    results: BTreeMap<Serial, Observed>,
}

impl SerialJudge {
    pub(crate) fn new(
        requests: &'static Requests,
        allow_unchecked: &'static [&'static str],
    ) -> Self {
        Self { requests, allow_unchecked, models: Mutex::default() }
    }

    /// Returns the orders of requests whose last one is worth a sweep.
    pub(crate) fn contexts(&self, runs: &dyn Runs) -> Vec<Vec<usize>> {
        self.survey(runs).map(|survey| survey.contexts).unwrap_or_default()
    }

    /// Reads or updates a start's model. No run may happen in `access`, since other threads wait.
    fn with_model<T>(&self, runs: &dyn Runs, access: impl FnOnce(&mut Model) -> T) -> T {
        let mut models = self.models.lock().unwrap_or_else(PoisonError::into_inner);
        access(models.entry(runs.start_id()).or_default())
    }

    /// Checks, once for each start, that the serial runs can serve as a model.
    fn survey(&self, runs: &dyn Runs) -> Result<Survey, Verdict> {
        if let Some(known) = self.with_model(runs, |model| model.survey.clone()) {
            return known;
        }

        let observe = |serial: &Serial, count| self.observe(runs, serial, count);
        let survey = Oracle::new(self.requests, &observe).survey(self.allow_unchecked);
        self.with_model(runs, |model| model.survey = Some(survey.clone()));
        survey
    }

    /// Returns the last reply and the state after the first `count` requests of a serial run.
    fn observe(&self, runs: &dyn Runs, serial: &Serial, count: usize) -> Result<Observed, Verdict> {
        let prefix = Serial { order: serial.order[..count].to_vec(), ..serial.clone() };
        if let Some(known) = self.with_model(runs, |model| model.results.get(&prefix).cloned()) {
            return Ok(known);
        }

        // The whole run also answers the questions about longer prefixes, which usually follow.
        // It reads the state only after requests, so the initial state needs a run of its own.
        let results = self.run_serially(runs, if count == 0 { &prefix } else { serial })?;
        Ok(self.with_model(runs, |model| {
            model.results.extend(results);
            model.results[&prefix].clone()
        }))
    }

    /// Makes a serial run, and returns the end of each of its prefixes.
    fn run_serially(
        &self,
        runs: &dyn Runs,
        serial: &Serial,
    ) -> Result<BTreeMap<Serial, Observed>, Verdict> {
        let log = runs.log(Run::Serial(serial)).map_err(|verdict| self.blame(serial, verdict))?;

        let mut prefix = Serial { order: Vec::new(), ..serial.clone() };
        let mut results = BTreeMap::<Serial, Observed>::new();
        for entry in log {
            prefix.order.extend(entry.part.request());

            let observed = results.entry(prefix.clone()).or_default();
            match entry.part {
                Part::State | Part::LateState => observed.state = entry.reply,
                Part::Request(_) | Part::Repeat(_) => observed.reply = entry.reply,
            }
        }
        Ok(results)
    }

    /// Notes that a verdict is that of a serial run. A user would blame the case's faults.
    fn blame(&self, serial: &Serial, mut verdict: Verdict) -> Verdict {
        if let Verdict::Violated(Anomaly { message, .. }) | Verdict::Unknown(message) = &mut verdict
        {
            let order = self.requests.describe(&serial.order);
            *message +=
                &format!("\n  note     this happened without faults, in the serial run of {order}");
        }
        verdict
    }
}

impl Judge for SerialJudge {
    fn judge(&self, runs: &dyn Runs) -> Result<Ruling, Verdict> {
        let survey = self.survey(runs)?;

        // Each case starts from the survey's masks, so that its verdict depends on no other case.
        let observe = |serial: &Serial, count| self.observe(runs, serial, count);
        let mut oracle = Oracle::new(self.requests, &observe);
        oracle.learned.clone_from(&survey.learned);

        let mut ruling = compare(&mut oracle, &survey, runs).unwrap_or_else(Ruling::from);

        // A report must say what was compared, and what was left out.
        let masked = oracle.learned_since(&survey).map(|path| Fact::Masked(one_line(path)));
        ruling.facts.extend(masked);
        ruling.facts.extend(survey.warnings.iter().cloned().map(Fact::Warning));
        ruling.facts.push(Fact::Serial(survey.lines.join("\n")));
        Ok(ruling)
    }
}

/// Runs a case, and compares it with the serial runs.
///
/// # Errors
/// If one of the runs fails by itself. Its verdict is then the case's.
fn compare(oracle: &mut Oracle<'_>, survey: &Survey, runs: &dyn Runs) -> Result<Ruling, Verdict> {
    // A pipeline such as `curl | jq` can succeed without a reply. The survey knows which did.
    let mut log = runs.log(Run::Case)?;
    log.retain(|entry| entry.part != Part::LateState);
    survey.correct(&mut log);

    // A request with `retry` must be idempotent. If a second `pay` charges again, it does so in
    // the serial runs too, and the comparison below would accept that.
    if let Some(anomaly) = survey.repeated(&log) {
        return Ok(Verdict::Violated(anomaly.clone()).into());
    }

    let holds_with = |fact| Ruling { facts: vec![fact], ..Verdict::Holds.into() };
    Ok(match oracle.judge(&log, true)? {
        Finding::Matches => Verdict::Holds.into(),

        // A cart that expires during a long outage is no bug, but the case then proves nothing.
        Finding::Expired(keys) => holds_with(Fact::Unchecked(format!(
            "the case took so long that time alone changes {keys}"
        ))),

        // Late is not wrong: a worker that backs off after a fault may still do its job.
        Finding::Differs { .. } if matches_later(oracle, survey, runs)? => {
            holds_with(Fact::SlowState)
        }

        Finding::Differs { anomaly, ended_at } => {
            Ruling { decided_at: Some(ended_at), ..Verdict::Violated(anomaly).into() }
        }
    })
}

/// Returns whether the case matches a serial run if its state gets more time to settle.
fn matches_later(
    oracle: &mut Oracle<'_>,
    survey: &Survey,
    runs: &dyn Runs,
) -> Result<bool, Verdict> {
    match runs.log(Run::Patient { error_shapes: &[] }) {
        Ok(mut log) => {
            log.retain(|entry| entry.part != Part::LateState);
            survey.correct(&mut log);
            Ok(oracle.judge(&log, false)? == Finding::Matches)
        }

        // Without this run, we cannot tell a slow system from a wrong one.
        Err(Verdict::Unknown(why)) => Err(Verdict::Unknown(format!(
            "the case differs from the serial runs, but the run with more time to settle failed: \
             {why}"
        ))),

        // Another failure does not excuse the first.
        Err(_) => Ok(false),
    }
}
