//! Chooses the kind of run for each of `explorer`'s purposes.
//!
//! A *cold* run starts from the beginning, and the others may resume a snapshot: see
//! [`processes`](super::processes). In a *scheduled* run, the scheduler chooses the calls and the
//! faults as the run goes, and returns its decisions.

use super::build_id;
use super::inputs::{self, LINKER_CACHE};
use super::processes::{Processes, hash_bytes};
use crate::evidence::Fact;
use crate::narration::Annotations;
use crate::protocol::{Attempt, Course, Detail, Disk, Ran, Request};
use crate::scenario::event::RunData;
use crate::scenario::{ServiceCase, anchors};
use crate::test::Source;
use explorer::Outcome;
use explorer::simulator::{Brief, Checking, Purpose, RunResult, Scheduled, Snapshots};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::atomic::Ordering;

/// The directory in which a system's test caches how many *neighbors* of a saved case, which are
/// similar cases, have passed.
const NEIGHBORS: &str = "target/tribunal/nearby";

/// The most decisions of the scheduler to recover after a case's process has died.
const MAX_DECISIONS: u32 = 1000;
/// A limit on the scheduler's decisions that no run reaches.
const ALL_DECISIONS: u32 = u32::MAX;

impl From<Ran> for RunResult {
    fn from(mut ran: Ran) -> Self {
        let checking = Checking { steps: ran.checker.steps, is_undecided: ran.is_undecided() };
        if checking.is_undecided {
            ran.evidence.forget_checks();
            ran.evidence.facts.insert(Fact::HardHistory);
        }

        let Ran { outcome, record, payloads, insight, evidence, drift, exchanges, horizon, .. } =
            ran;
        let meanings =
            payloads.iter().filter_map(|(index, payload)| Some((*index, payload.meaning()?)));
        let annotations = Annotations { meanings: meanings.collect(), exchanges, horizon };
        let data = Rc::new(RunData { payloads, insight, evidence, annotations });
        Self { drift, checking, data, ..(outcome, record).into() }
    }
}

impl Processes {
    /// Returns how far a search may rely on snapshots.
    pub(crate) fn snapshots(&self) -> Snapshots {
        if self.shares_starts { self.test.policy().snapshots } else { Snapshots::None }
    }

    /// Runs a case without recording it.
    pub(crate) fn judge(&self, case: &ServiceCase, purpose: Purpose) -> Ran {
        match purpose {
            Purpose::Search => self.run_drawn(case, Course::Planned),
            Purpose::Shrinking => self.judge_variant(case),
            _ => self.run_cold(case, Detail::Outcome),
        }
    }

    /// Makes a search's first try of a case, from the snapshot of its start if possible.
    fn run_drawn(&self, case: &ServiceCase, course: Course) -> Ran {
        let run = |is_first_try| {
            let attempt = Attempt { is_first_try, ..Attempt::default() };
            self.run(Request { course, attempt, ..self.warm_request(case, Detail::Outcome) })
        };

        // The small budget must not fail a body that asserts that its history holds.
        let ran = run(true);
        if ran.checker.gave_up.is_some() && !ran.is_undecided() { run(false) } else { ran }
    }

    fn judge_variant(&self, case: &ServiceCase) -> Ran {
        if let Some(outcome) = self.known_outcome(case) {
            return outcome.into();
        }

        let run = |detail| self.run_variant(case, Course::Planned, detail);
        if self.has_programs.load(Ordering::Relaxed) {
            // Events cost little next to a program's run, and the shrinker needs them if it fails.
            self.recorded(case, Detail::Data, || run(Detail::Data))
        } else {
            run(Detail::Outcome)
        }
    }

    /// Runs and records a case.
    pub(crate) fn trace(&self, case: &ServiceCase, purpose: Purpose) -> RunResult {
        let variant = || self.run_variant(case, Course::Planned, Detail::Data);
        let has_programs = self.has_programs.load(Ordering::Relaxed);
        let mut ran = match purpose {
            Purpose::Contrast if self.snapshots() == Snapshots::Trusted => {
                self.run_variant(case, Course::Planned, Detail::Sources)
            }
            Purpose::Report | Purpose::Search | Purpose::Contrast => self.shown_run(case),
            Purpose::ReportWithLogs => self.shown_run_with_logs(case),
            Purpose::Shrinking => self.recorded(case, Detail::Data, variant),
            Purpose::Comparing if has_programs => self.run_cold(case, Detail::Calls),
            Purpose::Comparing => self.run_cold(case, Detail::Sources),
        };
        if !matches!(purpose, Purpose::Report | Purpose::ReportWithLogs) {
            return ran.into();
        }

        self.contrast_with_serial(case, &mut ran);
        let unchecked = if self.limits.loud { None } else { self.why_vacuous(case, &ran) };
        let mut run = RunResult { unchecked, ..ran.into() };
        run.drift.splice(..0, anchors::lost_anchors(case, &run));
        run.witnesses = anchors::witnesses(case, &run);
        run
    }

    /// Runs a case under the scheduler, and returns its decisions too.
    pub(crate) fn schedule(
        &self,
        case: &ServiceCase,
        bounds: Brief,
    ) -> Option<(Scheduled, RunResult)> {
        let course = self.scheduled_course(bounds, ALL_DECISIONS);
        let mut whole = if self.limits.loud && self.shares_starts {
            // A passing run is reused as the trace, so that the machines start only once.
            let ran = self.run(self.request(case, course, Detail::Sources));
            self.memory().shown = ran.outcome.verdict.holds().then(|| ran.clone());
            ran
        } else {
            self.run_drawn(case, course)
        };

        match whole.scheduled.take() {
            Some(scheduled) => Some((scheduled, whole.into())),
            None => self.recover_decisions(case, bounds, whole),
        }
    }

    /// Runs a case up to the time `at`, in nanoseconds. From there it runs with another seed, and
    /// without further faults.
    pub(crate) fn branch(&self, case: &ServiceCase, at: u64, seed: u64) -> Outcome {
        self.run_variant(case, Course::Branched(at, seed), Detail::Outcome).outcome
    }

    /// Returns a hash of everything outside the case that its run depends on, by name.
    pub(crate) fn inputs(&self, case: &ServiceCase) -> BTreeMap<String, String> {
        let mut all = inputs::of_disks();
        all.extend(self.source.clone().map(|(name, hash)| (name, inputs::fingerprint(hash))));
        all.extend(inputs::of_environment(&self.test));

        if self.has_programs.load(Ordering::Relaxed) {
            let paths = self.input_paths(case).into_iter().filter(|(path, _)| path != LINKER_CACHE);
            all.extend(paths.filter_map(|(path, host)| {
                Some((path, inputs::of_bytes(&std::fs::read(host).ok()?)))
            }));
        }
        all
    }

    /// Returns the external files that all runs so far have read.
    pub(crate) fn files_read(&self) -> BTreeSet<PathBuf> {
        self.memory().files_read.iter().map(PathBuf::from).collect()
    }

    /// Runs a case, and copies the files on a machine's disk into a directory.
    pub(crate) fn export(&self, case: &ServiceCase, disk: Disk) -> Result<(), String> {
        let mut request = self.request(case, Course::Planned, Detail::Outcome);
        request.shown.disk = Some(disk);
        let Ran { exported, outcome, .. } = self.serve(&self.pools.quiet, &request)?;
        exported.unwrap_or_else(|| Err(outcome.verdict.to_string()))
    }

    /// Returns the course of a scheduled run that ends after `decisions` decisions.
    fn scheduled_course(&self, bounds: Brief, decisions: u32) -> Course {
        Course::Scheduled(bounds, decisions, self.idle_limit, self.limits.unlisted_faults)
    }

    /// Recovers the decisions of a scheduled run whose process has `died` without reporting them.
    ///
    /// This bisects on the number of decisions, for the longest run that is cut short before its
    /// process dies. A case with that run's decisions should lead to the same death.
    fn recover_decisions(
        &self,
        case: &ServiceCase,
        bounds: Brief,
        died: Ran,
    ) -> Option<(Scheduled, RunResult)> {
        let mut untried = 0..MAX_DECISIONS;
        let mut longest = None;
        // A death that is not a violation suggests a kill from outside. The whole run will then
        // probably succeed the second time, so try that first.
        let mut decisions =
            if died.outcome.verdict.is_violated() { MAX_DECISIONS / 2 } else { ALL_DECISIONS };

        while !untried.is_empty() {
            let mut ran = self.run_drawn(case, self.scheduled_course(bounds, decisions));
            match ran.scheduled.take() {
                // The process has died again.
                None => untried.end = untried.end.min(decisions),
                // The run has reached its own end this time, so its verdict counts.
                Some(all) if !ran.is_cut_short || ran.outcome.verdict.is_violated() => {
                    return Some((all, ran.into()));
                }
                Some(first) => {
                    untried.start = decisions + 1;
                    longest = Some(first);
                }
            }
            decisions = untried.start.midpoint(untried.end);
        }
        Some((longest?, died.into()))
    }

    /// Returns the file that counts the passed neighbors of a saved case. Only systems have one.
    pub(crate) fn neighbors_file(&self, key: &str) -> Option<PathBuf> {
        let name = format!("{:016x}", node::mix(build_id()?, hash_bytes(key.as_bytes())));
        (self.test.policy().source == Source::File).then(|| Path::new(NEIGHBORS).join(name))
    }

    /// Returns the run that a report shows. A command that shows one case reuses its only run.
    fn shown_run(&self, case: &ServiceCase) -> Ran {
        let shown = self.memory().shown.take();
        let run = || self.run_cold(case, Detail::Sources);
        shown.unwrap_or_else(|| self.recorded(case, Detail::Sources, run))
    }

    /// Captures the logs in a second run. Capturing hides events from the service's own subscriber,
    /// which can change the run, so the logs are used only if both runs have the same digest.
    fn shown_run_with_logs(&self, case: &ServiceCase) -> Ran {
        let mut ran = self.shown_run(case);
        let Some(mut note) = ran.record.events.first().cloned() else { return ran };

        let request = self.request(case, Course::Planned, Detail::Sources);
        let logged = self.run(Request { logs: true, ..request });
        if logged.outcome.digest == ran.outcome.digest {
            return Ran { outcome: ran.outcome, ..logged };
        }

        note.set_log("log lines are left out: capturing them changes this run".to_owned());
        ran.record.events.insert(0, note);

        // Payloads are keyed by the indices of their events, which the note has shifted.
        ran.payloads = ran.payloads.into_iter().map(|(index, data)| (index + 1, data)).collect();
        ran
    }
}
