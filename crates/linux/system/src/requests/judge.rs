//! Makes and caches the serial runs against which the cases of `[requests]` are judged.
//!
//! A case is correct if its replies and its state equal those of some *serial run*, which has no
//! faults and makes one request at a time. Serial runs are slow, and the same for every case that
//! shares their start, so [`SerialJudge`] remembers them. The pure [`Oracle`] compares a case with
//! them, and [`rules`] turns its finding into a verdict.
//!
//! - A *log* has an entry for each request of a run, and for each reading of the state.
//! - A *start* is the system as it is before the first request. In a journey, the recorded requests
//!   of a user's script, each write has a start of its own: its *scene*.
//! - A *survey* checks that the serial runs from a start can serve as a model. It also learns which
//!   values vary by themselves, such as times, and *masks* those: they are not compared.
//! - The *late reading* is another reading of the state, minutes after the heal. It shows a job
//!   that a queue has delivered again.

mod rules;

use super::watched::{Watched, message_mut};
use checkers::Verdict;
use explorer::output::one_line;
use history::requests::{Entry, Part, Requests, Serial};
use serial_oracle::{Oracle, Position, Survey};
use service::driver::Fact;
use service::judging::{Judge, Ruling, Run, Runs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

/// The judge of one test's cases.
#[derive(Debug)]
pub(crate) struct SerialJudge {
    /// The requests of the test's file. A journey has none there.
    declared: Requests,
    allow_unchecked: Vec<String>,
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
    /// The masks that a journey needs because reading the state changes their values.
    /// `requests.mask` includes them.
    changed_by_reading: BTreeSet<String>,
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
    /// Returns the judge of a test, if that has `[requests]`.
    pub(crate) fn of(test: &service::Test) -> Option<Self> {
        let declared = test.requests()?.clone();
        let allow_unchecked = test.rules.allow_unchecked.clone();
        Some(Self { declared, allow_unchecked, models: Mutex::default() })
    }

    /// Returns the *contexts* to sweep: orders of requests in which the last one does real work,
    /// such as `add, pay` for `pay`. Returns none if the survey fails, which `judge` reports.
    pub(crate) fn contexts(&self, runs: &dyn Runs) -> Vec<Vec<usize>> {
        self.study(runs, Vec::new()).map_or_default(|study| study.survey.contexts.clone())
    }

    /// Returns the recorded requests of a journey, or else those of the test's file.
    pub(crate) fn requests(&self) -> &Requests {
        service::recording::current().map_or(&self.declared, |recording| &recording.requests)
    }

    /// Returns the result of a request in a serial run that makes only this request.
    pub(crate) fn alone(&self, runs: &dyn Runs, request: usize) -> Result<Entry, Verdict> {
        let wait = Some(self.requests().wait);
        let serial = Serial { order: vec![request], wait, ..Serial::default() };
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
    pub(crate) fn declared_masks(&self) -> &[String] {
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
            Ok(study) => runs.redact(study.survey.texts_mut()),
            Err(verdict) => runs.redact(message_mut(verdict)),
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
            let allowed = Vec::from_iter(self.allow_unchecked.iter().map(String::as_str));
            let survey = Survey::of(&requests, &observe, &allowed)?;
            return Ok(Study { requests, survey, changed_by_reading: BTreeSet::new() });
        }

        // The survey treats every value in a request's text as a constant. But a write outside the
        // cast may contain an id that the cast has yet to generate, as `DELETE /orders/7` does. So
        // the texts of those writes are removed.
        for (index, request) in requests.list.iter_mut().enumerate() {
            if !cast.contains(&index) {
                request.run = String::new();
            }
        }

        let changed_by_reading = serial_oracle::changed_by_reading(&requests, &observe)?;
        requests.mask.extend(changed_by_reading.iter().cloned());
        let survey = Survey::of_scene(&requests, &observe, cast)?;
        Ok(Study { requests, survey, changed_by_reading })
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
            *message += &checkers::field!(
                "note",
                "this happened without faults, in the serial run of {order}"
            )
            .below();
        }
        verdict
    }
}

impl Judge for SerialJudge {
    fn judge(&self, runs: &dyn Runs) -> Result<Ruling, Verdict> {
        let study = self.study(runs, self.cast(runs, runs.calls())?)?;
        let Study { requests, survey, changed_by_reading } = &*study;

        let watched = Watched::new(runs);
        let observe = |position: &Position| watched.note(self.observe(runs, position));
        let mut oracle = Oracle::new(requests, &observe, survey);
        let mut ruling = rules::compare(&mut oracle, survey, &watched).unwrap_or_else(Ruling::from);
        watched.redact_ruling(&mut ruling);

        // A report must say what was compared, and what was left out.
        if requests.is_journey {
            // A key such as `created_at` recurs in many reads and replies, whose paths would fill
            // pages. So a journey lists only the keys: all that the oracle has learned to mask, and
            // those that a reading changes.
            let nothing = Survey::default();
            let by_reading = changed_by_reading.iter().map(String::as_str);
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
