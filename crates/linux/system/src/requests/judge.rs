//! Judges a case of `[requests]`: gets the logs that the pure [`Oracle`] needs, and turns its
//! finding into a verdict.
//!
//! A case is correct if its replies and its state equal those of some *serial run*, which has no
//! faults and makes one request at a time. Serial runs are slow, and the same for every case that
//! shares their start, so this remembers them.
//!
//! - A *log* has an entry for each request of a run, and for each reading of the state.
//! - A *start* is the system as it is before the first request. In a journey, the recorded requests
//!   of a user's script, each write has a start of its own: its *scene*.
//! - A *survey* checks that the serial runs from a start can serve as a model. It also learns which
//!   values vary by themselves, such as times, and *masks* those: they are not compared.
//! - The *late reading* is another reading of the state, minutes after the heal. It shows a job
//!   that a queue has delivered again. A *repeat* of a request may follow it.
//!
//! A case is judged in these steps:
//!
//! 1. The serial runs from its start are surveyed, unless an earlier case has done that.
//! 2. `correct_outcomes` marks the requests that only seem to have succeeded.
//! 3. `find_difference` looks for a serial run with the same results.
//! 4. If there is none, `reconsider` runs the case again with more time, because a system that is
//!    only slow is not wrong.

use super::watched::{Watched, message_mut};
use checkers::{Anomaly, Verdict};
use explorer::output::one_line;
use history::requests::{Entry, Outcome, Part, Requests, Serial};
use serial_oracle::{Case, Finding, Oracle, Position, Survey, shape_id};
use service::driver::Fact;
use service::judging::{Judge, LaterFailure, Ruling, Run, Runs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

/// The judge of one test's cases.
#[derive(Debug)]
pub(crate) struct SerialJudge {
    /// The requests of the test's file. A journey has none there.
    declared: &'static Requests,
    allow_unchecked: &'static [&'static str],
    /// What is known about each start, by [`Runs::start_id`].
    models: Mutex<BTreeMap<u64, Model>>,
}

/// What is known about the serial runs from one start.
#[derive(Debug, Default)]
struct Model {
    /// For each [cast](SerialJudge::cast) so far, its survey, or the verdict that says why the
    /// serial runs cannot serve as a model.
    studies: BTreeMap<Vec<usize>, Result<Arc<Study>, Verdict>>,
    /// The results of all serial runs so far.
    results: BTreeMap<Key, Entry>,
}

/// A survey, and the settings under which it holds.
#[derive(Debug)]
struct Study {
    requests: Requests,
    survey: Survey,
}

/// Identifies a result by the requests that have led to it, so that runs with a common prefix share
/// results. For example, the reply to `add` is the same in `add, pay` and in `add, cancel`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    /// The serial run, cut off after the result.
    prefix: Serial,
    /// Whether the result is a reading of the state. Otherwise it is the last request's reply.
    is_state: bool,
}

impl Key {
    fn of(position: &Position) -> Self {
        // The time of the late reading affects no other result.
        let late = if position.part == Part::LateState { position.serial.late } else { None };
        let prefix = Serial { order: position.order().to_vec(), late, ..position.serial };
        Self { prefix, is_state: position.part.is_state() }
    }
}

impl SerialJudge {
    pub(crate) fn new(
        requests: &'static Requests,
        allow_unchecked: &'static [&'static str],
    ) -> Self {
        Self { declared: requests, allow_unchecked, models: Mutex::default() }
    }

    /// Returns the *contexts* to sweep: orders of requests in which the last one does real work,
    /// such as `add, pay` for `pay`. Returns none if the survey fails, which `judge` reports.
    pub(crate) fn contexts(&self, runs: &dyn Runs) -> Vec<Vec<usize>> {
        self.study(runs, Vec::new()).map(|study| study.survey.contexts.clone()).unwrap_or_default()
    }

    /// Returns the recorded requests of a journey, or else those of the test's file.
    pub(crate) fn requests(&self) -> &'static Requests {
        service::recording::current().map_or(self.declared, |recording| &recording.requests)
    }

    /// Returns the result of a request in a serial run that makes only this request.
    pub(crate) fn alone(&self, runs: &dyn Runs, request: usize) -> Result<Entry, Verdict> {
        let wait = Some(self.requests().wait);
        let serial = Serial { order: vec![request], wait, late: None, variant: 0 };
        let request_count = 1;
        self.observe(runs, &Position::new(serial, request_count, Part::Request(request)))
    }

    /// Returns whether the state of a scene shows the effect of a write.
    pub(crate) fn is_visible(&self, runs: &dyn Runs, write: usize) -> Result<bool, Verdict> {
        let cast = self.cast(runs, std::slice::from_ref(&self.requests().list[write].name))?;
        Ok(self.study(runs, cast)?.survey.is_visible(write))
    }

    /// Returns the entries of `mask` that leave something out in a scene.
    pub(crate) fn used_masks(&self, runs: &dyn Runs) -> Result<BTreeSet<String>, Verdict> {
        Ok(self.study(runs, self.cast(runs, &[])?)?.survey.used_masks.clone())
    }

    /// Returns the entries of `mask` in the test's file.
    pub(crate) fn declared_masks(&self) -> &'static [String] {
        &self.declared.mask
    }

    /// Returns the *cast* of a case: the indices of the writes that its survey must cover. Those
    /// are the scene's own write, and then the others with these names.
    ///
    /// For `[requests]` it is empty, because one survey covers them all.
    fn cast(&self, runs: &dyn Runs, names: &[String]) -> Result<Vec<usize>, Verdict> {
        if !self.requests().is_journey {
            return Ok(Vec::new());
        }

        let own =
            runs.scene().ok_or_else(|| Verdict::Unknown("the case is from no journey".into()))?;
        let index_of = |name: &str| {
            let missing = || Verdict::Unknown(format!("the journey has no write `{name}`"));
            self.requests().write_of(name).ok_or_else(missing)
        };

        let mut cast = vec![index_of(own)?];
        for name in BTreeSet::from_iter(names) {
            let index = index_of(name)?;
            if index != cast[0] {
                cast.push(index);
            }
        }
        Ok(cast)
    }

    /// Reads or updates a start's model. `access` holds the lock, so it must not make a run.
    fn with_model<T>(&self, runs: &dyn Runs, access: impl FnOnce(&mut Model) -> T) -> T {
        let mut models = self.models.lock().unwrap_or_else(PoisonError::into_inner);
        access(models.entry(runs.start_id()).or_default())
    }

    /// Checks, once for each start and cast, that the serial runs can serve as a model.
    fn study(&self, runs: &dyn Runs, cast: Vec<usize>) -> Result<Arc<Study>, Verdict> {
        if let Some(known) = self.with_model(runs, |model| model.studies.get(&cast).cloned()) {
            return known;
        }

        // `Watched` collects the runs' credentials, which no stored text may contain.
        let runs = &Watched::new(runs);
        let mut study = self.new_study(runs, &cast);
        match &mut study {
            Ok(study) => runs.mask(study.survey.texts_mut()),
            Err(verdict) => runs.mask(message_mut(verdict)),
        }

        let study = study.map(Arc::new);
        self.with_model(runs, |model| model.studies.insert(cast, study.clone()));
        study
    }

    /// Surveys the serial runs of a cast.
    fn new_study(&self, runs: &Watched<'_>, cast: &[usize]) -> Result<Study, Verdict> {
        let observe = |position: &Position| runs.note(self.observe(runs.runs, position));
        let mut requests = self.requests().clone();
        if !requests.is_journey {
            return Ok(Study {
                survey: Survey::of(&requests, &observe, self.allow_unchecked)?,
                requests,
            });
        }

        // The survey treats every value in a request's text as a constant. But a write outside the
        // cast may contain an id that the cast has yet to generate, as `DELETE /orders/7` does. So
        // the texts of those writes are removed.
        for (index, request) in requests.list.iter_mut().enumerate() {
            if !cast.contains(&index) {
                request.run = String::new();
            }
        }
        requests.mask.extend(serial_oracle::changed_by_reading(&requests, &observe)?);
        Ok(Study { survey: Survey::of_scene(&requests, &observe, cast)?, requests })
    }

    /// Returns one result of a serial run, and makes that run if necessary.
    fn observe(&self, runs: &dyn Runs, position: &Position) -> Result<Entry, Verdict> {
        let key = Key::of(position);
        let known = || self.with_model(runs, |model| model.results.get(&key).cloned());
        if let Some(entry) = known() {
            return Ok(entry);
        }

        // Make the whole serial run, because the oracle usually asks for its later results next. A
        // run reads the state only after requests, so the initial state needs a run without any.
        let serial = if position.request_count == 0 { &key.prefix } else { &position.serial };
        let log = runs.log(Run::Serial(serial)).map_err(|verdict| self.blame(serial, verdict))?;

        let mut request_count = 0;
        for entry in log {
            request_count += usize::from(!entry.part.is_state());
            let position = Position::new(serial.clone(), request_count, entry.part);
            self.with_model(runs, |model| model.results.insert(Key::of(&position), entry));
        }

        known().ok_or_else(|| self.blame(serial, Verdict::Unknown("a run has ended early".into())))
    }

    /// Adds a note that a verdict is from a serial run, or a user would blame the case's faults.
    fn blame(&self, serial: &Serial, mut verdict: Verdict) -> Verdict {
        if let Some(message) = message_mut(&mut verdict) {
            let order = self.requests().describe(&serial.order);
            *message +=
                &format!("\n  note     this happened without faults, in the serial run of {order}");
        }
        verdict
    }
}

impl Judge for SerialJudge {
    fn judge(&self, runs: &dyn Runs) -> Result<Ruling, Verdict> {
        let study = self.study(runs, self.cast(runs, runs.calls())?)?;
        let Study { requests, survey } = &*study;

        let watched = Watched::new(runs);
        let observe = |position: &Position| watched.note(self.observe(runs, position));
        let mut oracle = Oracle::new(requests, &observe, survey);
        let mut ruling = compare(&mut oracle, survey, &watched).unwrap_or_else(Ruling::from);
        watched.mask_ruling(&mut ruling);

        // A report must say what was compared, and what was left out.
        if requests.is_journey {
            // A key such as `created_at` recurs in many reads and replies, whose paths would fill
            // pages. So a journey lists only the keys: all that the oracle has learned to mask, and
            // those that `new_study` has added to the declared masks.
            let nothing = Survey::default();
            let by_reading = requests.mask[self.declared.mask.len()..].iter().map(String::as_str);
            let keys = oracle.learned_since(&nothing).chain(by_reading).filter_map(last_name);
            ruling.facts.extend(keys.map(|key| Fact::Masked(one_line(key))));
            return Ok(ruling);
        }

        let masked = oracle.learned_since(survey).map(|path| Fact::Masked(one_line(path)));
        ruling.facts.extend(masked);
        ruling.facts.extend(survey.warnings.iter().cloned().map(Fact::Warning));
        ruling.facts.push(Fact::Serial(survey.lines.join("\n")));
        ruling.facts.extend(survey.masks.iter().cloned().map(Fact::SerialMask));
        ruling.facts.extend(survey.masks.is_empty().then_some(Fact::NoSerialMask));
        Ok(ruling)
    }
}

/// Returns the last part of a path that is not just a position, such as `#2/5`.
fn last_name(path: &str) -> Option<&str> {
    path.rsplit('.').find(|part| !part.starts_with(['#', '*', '<']))
}

/// Turns a difference only in successful replies into a warning. A journey races all its writes in
/// pairs, and many such differences are harmless, as when two deletions both succeed.
fn warn_of_replies(anomaly: &Anomaly, requests: &Requests, runs: &dyn Runs) -> Fact {
    let mut kinds = Vec::from_iter(runs.calls().iter().map(|name| requests.kind_of(name)));
    kinds.sort_unstable();

    // Quote only the difference. The first line, and all from `differs` on, describe a violation.
    let lines = anomaly.message.lines().skip(1).take_while(|line| !line.starts_with("  differs"));
    let quote = Vec::from_iter(lines.map(|line| format!("  {line}"))).join("\n");
    Fact::RepliesDiffer { requests: kinds.join(" + "), quote }
}

/// Runs a case, and compares it with the serial runs.
///
/// # Errors
/// If one of the runs fails by itself. Its verdict is then the case's.
fn compare(oracle: &mut Oracle<'_>, survey: &Survey, runs: &dyn Runs) -> Result<Ruling, Verdict> {
    let mut log = runs.log(Run::Case)?;
    let unfamiliar = correct_outcomes(oracle, survey, &mut log)?;

    // A request with `retry` must be idempotent. If a second `pay` charges again, it does so in
    // the serial runs too, and the comparison below would accept that.
    if let Some(anomaly) = survey.repeated(&log) {
        return Ok(Verdict::Violated(anomaly.clone()).into());
    }

    let holds_with = |fact| Ruling { facts: vec![fact], ..Verdict::Holds.into() };
    let mut ruling = match find_difference(oracle, survey, runs, &log)? {
        Finding::Matches => Verdict::Holds.into(),

        Finding::Aging(keys) => holds_with(Fact::Warning(format!(
            "time alone keeps changing {keys}, so some late readings of the state left that out"
        ))),

        // A cart that expires during a long outage is no bug, but the case then proves nothing.
        Finding::Expired(keys) => holds_with(Fact::Unchecked(format!(
            "the case took so long that time alone changes {keys}: set a shorter `fault_period`"
        ))),

        Finding::Differs { anomaly, damage, .. }
            if damage.has_only_replies && oracle.requests().warns_of_replies =>
        {
            holds_with(warn_of_replies(&anomaly, oracle.requests(), runs))
        }

        Finding::Differs { anomaly, damage, ended_at } => {
            let first = Ruling {
                decided_at: Some(ended_at),
                damage: Some(damage),
                ..Verdict::Violated(anomaly).into()
            };
            reconsider(first, oracle, survey, runs)?
        }
    };

    ruling.facts.extend(unfamiliar);
    ruling.facts.extend(oracle.has_canceled(until_late_reading(&log))?.then_some(Fact::Canceled));
    Ok(ruling)
}

/// Returns a log up to and including its late reading, or all of it if it has none.
fn until_late_reading(log: &[Entry]) -> &[Entry] {
    log.split_inclusive(|entry| entry.part == Part::LateState).next().unwrap_or_default()
}

/// Judges a log up to its late reading, and then the repeat that follows that.
fn find_difference(
    oracle: &mut Oracle<'_>,
    survey: &Survey,
    runs: &dyn Runs,
    log: &[Entry],
) -> Result<Finding, Verdict> {
    let shares_start = runs.shares_start();
    let head = until_late_reading(log);
    let first = oracle.judge(Case { log: head, shares_start, may_expire: true })?;

    // A wrong state decides the case. Wrong replies may be only a warning, so after those the
    // repeat must still be judged.
    let is_final = match &first {
        Finding::Differs { damage, .. } => !damage.has_only_replies,
        _ => false,
    };
    if is_final || head.len() == log.len() {
        return Ok(first);
    }

    // Judge the log with the repeat, and without the late reading. Expiry is no excuse here,
    // because the run below tests that explanation.
    let rest = Vec::from_iter(log.iter().filter(|entry| entry.part != Part::LateState).cloned());
    let repeated = oracle.judge(Case { log: &rest, shares_start, may_expire: false })?;
    if repeated == Finding::Matches {
        return Ok(first);
    }

    // The repeat came minutes later than in a serial run, and a session may have expired by then.
    // So its difference counts only if a run that repeats the request promptly differs too.
    let mut prompt = runs.log(Run::Prompt)?;
    correct_outcomes(oracle, survey, &mut prompt)?;
    match oracle.judge(Case { log: &prompt, shares_start, may_expire: true })? {
        Finding::Differs { .. } => Ok(repeated),
        _ => Ok(first),
    }
}

/// Gives an unknown outcome to each request that only seems to have succeeded.
///
/// That includes an *unfamiliar* reply, which resembles that of no serial run, such as a 200 with
/// an error in its body. Returns a fact for each of those, so that a pass can report them.
fn correct_outcomes(
    oracle: &Oracle<'_>,
    survey: &Survey,
    log: &mut [Entry],
) -> Result<Vec<Fact>, Verdict> {
    // A pipeline such as `curl | jq` can succeed without a reply. The survey knows which did.
    survey.correct(log);
    prolong_pending(oracle.requests(), log);

    let mut facts = Vec::new();
    for index in 0..log.len() {
        let entry = &log[index];
        if entry.part.is_state() || !oracle.is_unfamiliar(log, entry)? {
            continue;
        }

        let request = oracle.requests().name(entry.part).to_owned();
        let example = oracle.describe(entry);
        log[index].reply.outcome = Outcome::Unknown;
        log[index].reply.summary = format!("unlike any serial reply: {example}");
        facts.push(Fact::UnfamiliarReply { request, example, ordinal: facts.len() });
    }
    Ok(facts)
}

/// Lets a request that was only accepted, as with a 202, take effect after the case's later calls.
/// An order's saga may find the stock that arrived after its reply.
///
/// `[requests]` without `canceled` are exempt: their author has chosen them, perhaps to test a
/// queue's order.
fn prolong_pending(requests: &Requests, log: &mut [Entry]) {
    const ACCEPTED: u16 = 202;
    if !requests.is_journey && requests.canceled.is_empty() {
        return;
    }

    let call_count = log.iter().take_while(|entry| matches!(entry.part, Part::Request(_))).count();
    let calls = &mut log[..call_count];
    let last_end = calls.iter().map(|call| call.end).max().unwrap_or_default();
    for call in calls.iter_mut().filter(|call| call.reply.outcome == Outcome::Acknowledged) {
        let is_pending = call.part.request().is_some_and(|index| requests.list[index].pending);
        if is_pending || call.reply.status == Some(ACCEPTED) {
            call.end = last_end;
        }
    }
}

/// Returns whether a longer run has a result that the first lacks, or lacks one that it has.
fn results_differ(first: &[Entry], later: &[Entry]) -> bool {
    let is_in = |log: &[Entry], entry: &Entry| {
        log.iter().any(|other| other.part == entry.part && other.reply.text == entry.reply.text)
    };
    !first.iter().all(|entry| is_in(later, entry)) || !later.iter().all(|entry| is_in(first, entry))
}

/// Revises the ruling on a `first` run that differs from all serial runs. The case is run again,
/// with more time for the state to settle, and more attempts for the last commands.
fn reconsider(
    mut first: Ruling,
    oracle: &mut Oracle<'_>,
    survey: &Survey,
    runs: &dyn Runs,
) -> Result<Ruling, Verdict> {
    // A run retries its last commands after an error, but takes an error in a 200 for a success.
    // So it is told the shapes of the replies that no serial run has given.
    let first_log = runs.log(Run::Case)?;
    let mut error_shapes = Vec::new();
    for entry in &first_log {
        if oracle.is_unfamiliar(&first_log, entry)? {
            error_shapes.push(shape_id(oracle.requests().name(entry.part), &entry.reply));
        }
    }

    match runs.log(Run::Patient { error_shapes: &error_shapes }) {
        Ok(mut log) => {
            correct_outcomes(oracle, survey, &mut log)?;

            // If the extra time has changed a result, the cause may be an expiry, such as that of a
            // session. The oracle may then answer `Expired`, which leaves the first ruling.
            let has_changed = results_differ(&first_log, &log);
            let case =
                Case { log: &log, shares_start: runs.shares_start(), may_expire: has_changed };
            Ok(match oracle.judge(case)? {
                // Late is not wrong: a worker that backs off after a fault may still do its job.
                Finding::Matches | Finding::Aging(_) => {
                    Ruling { facts: vec![Fact::SlowState], ..Verdict::Holds.into() }
                }
                Finding::Differs { anomaly, damage, .. }
                    if damage.has_only_replies && oracle.requests().warns_of_replies =>
                {
                    let warning = warn_of_replies(&anomaly, oracle.requests(), runs);
                    Ruling { facts: vec![Fact::SlowState, warning], ..Verdict::Holds.into() }
                }
                // The case is still wrong, but in another way. The report shows both results.
                Finding::Differs { anomaly, damage, ended_at } if has_changed => {
                    let later = LaterFailure { anomaly, decided_at: ended_at, error_shapes };
                    Ruling { later: Some(later), damage: Some(damage), ..first }
                }
                // The longer run has shown nothing new, and the first is shorter to explain.
                _ => first,
            })
        }

        // Without this run, we cannot tell a slow system from a wrong one.
        Err(Verdict::Unknown(why)) => Err(Verdict::Unknown(format!(
            "the case differs from the serial runs, but the run with more time to settle failed: \
             {why}"
        ))),

        // Another failure does not excuse the first.
        Err(other) => {
            if let (Verdict::Violated(anomaly), Some(other)) = (&mut first.verdict, other.anomaly())
            {
                let signature = one_line(&other.signature());
                anomaly.message += &format!("\n  note     with more time, it ends in {signature}");
            }
            Ok(first)
        }
    }
}
