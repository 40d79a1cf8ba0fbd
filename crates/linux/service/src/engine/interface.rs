//! Implements `explorer`'s [`Engine`] for services, by choosing the kind of run for each purpose.
//!
//! A *cold* run starts from the beginning, and the others may resume a snapshot: see
//! [`processes`]. A *story* is the detailed run that a report shows. In a *scheduled* run, the
//! scheduler chooses the calls and the faults as the run goes, and returns its decisions.

use super::build_id;
use super::inputs::{self, LINKER_CACHE};
use super::processes::{self, Processes};
use crate::evidence::Evidence;
use crate::job::CUT_SHORT;
use crate::kinds::{ALL_KINDS, NAME};
use crate::narration;
use crate::protocol::{Course, Detail, Ran, Request};
use crate::scenario::anchors;
use crate::scenario::event::RunData;
use crate::scenario::text::parse_case;
use checkers::Verdict;
use explorer::engine::{Brief, Counted, Disk, Judged, Properties, Purpose, Scheduled, Traced};
use explorer::{AnyScenario, Engine, Outcome, Record};
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use world::{Fault, Faults, Place};

/// The directory in which a system's test caches how many *neighbors* of a saved case, which are
/// similar cases, have passed.
const NEIGHBORS: &str = "target/tribunal/nearby";

/// The most decisions of the scheduler to recover after a case's process has died.
const MAX_DECISIONS: u32 = 1000;
/// A limit on the scheduler's decisions that no run reaches.
const ALL_DECISIONS: u32 = u32::MAX;

impl Ran {
    fn into_pair(self) -> (Outcome, Record) {
        (self.outcome, self.record)
    }

    fn into_traced(self) -> Traced {
        let Self { outcome, record, payloads, insight, drift, exchanges, horizon, .. } = self;
        let meanings =
            payloads.iter().filter_map(|(index, payload)| Some((*index, payload.meaning()?)));
        let meanings = meanings.collect();
        let data = Rc::new(RunData { payloads, insight });
        Traced {
            outcome,
            record,
            meanings,
            exchanges,
            horizon,
            drift,
            witnesses: BTreeMap::new(),
            unchecked: None,
            data,
        }
    }

    fn into_judged(self) -> Judged {
        Judged { outcome: self.outcome, evidence: Some(Box::new(self.evidence)) }
    }
}

impl Engine for Processes {
    fn name(&self) -> &'static str {
        NAME
    }

    fn kinds(&self) -> Faults {
        ALL_KINDS
    }

    fn is_deterministic(&self) -> bool {
        true
    }

    /// Returns false, so that the generator places faults only at points in time.
    /// `Scenario::vary_case` then moves some of them to system calls.
    fn sees_effects(&self) -> bool {
        false
    }

    fn properties(&self) -> Properties {
        Properties {
            has_costly_runs: true,
            has_scheduler: true,
            counts_evidence: true,
            exports_disks: true,
            checks_serialization: true,
            has_unstable_events: true,
        }
    }

    fn narrate(
        &self,
        run: &Traced,
        faults: &[Fault],
        names: &[String],
    ) -> Option<explorer::story::Trace> {
        Some(narration::trace(run, faults, names))
    }

    fn schedule(&self, case: &str, bounds: Brief) -> Option<(Scheduled, Judged)> {
        let course = self.scheduled_course(bounds, ALL_DECISIONS);
        let mut whole = if self.limits.loud && self.shares_starts {
            // A passing run is reused as the story, so that the machines start only once.
            let ran = self.run(self.request(case, course, Detail::Sources));
            self.memory().shown = ran.outcome.verdict.holds().then(|| ran.clone());
            ran
        } else {
            self.run_drawn(case, course)
        };

        match whole.scheduled.take() {
            Some(scheduled) => Some((scheduled, whole.into_judged())),
            None => self.recover_decisions(case, bounds, whole),
        }
    }

    fn count(&self, case: Counted<'_>, evidence: Option<Box<dyn Any>>) {
        let evidence = evidence.and_then(|evidence| evidence.downcast::<Evidence>().ok());
        self.ledger.add(case, *evidence.unwrap_or_default());
    }

    fn branch(&self, case: &str, at: u64, seed: u64) -> Outcome {
        self.run_variant(case, Course::Branched(at, seed), Detail::Outcome).outcome
    }

    fn has_snapshots(&self) -> bool {
        self.shares_starts
    }

    /// Returns true only for a system with shared starts. The closures of a Rust test may depend on
    /// heap addresses, which a snapshot changes.
    fn trusts_snapshots(&self) -> bool {
        self.shares_starts && self.options.client_kind.is_system()
    }

    fn blame_snapshots(&self, case: &str) -> bool {
        self.audit(case)
    }

    fn passed_neighbors(&self, key: &str) -> usize {
        self.neighbors_file(key)
            .and_then(|path| std::fs::read_to_string(path).ok()?.parse().ok())
            .unwrap_or(0)
    }

    fn keep_passed_neighbors(&self, key: &str, count: usize) {
        if let Some(file) = self.neighbors_file(key) {
            // Ignore a failure: without the file, the neighbors only run again.
            _ = std::fs::create_dir_all(NEIGHBORS)
                .and_then(|()| std::fs::write(file, count.to_string()));
        }
    }

    fn judge_for_search(&self, _: &dyn AnyScenario, case: &str, is_cold: bool) -> Judged {
        let shown = self.memory().shown.take();
        match is_cold {
            true => shown.unwrap_or_else(|| self.run_cold(case, Detail::Outcome)).into_judged(),
            false => self.run_drawn(case, Course::Planned).into_judged(),
        }
    }

    fn judge_for_shrinking(&self, _: &dyn AnyScenario, case: &str) -> Outcome {
        if let Some(outcome) = self.known_outcome(case) {
            return outcome;
        }

        let run = |detail| self.run_variant(case, Course::Planned, detail);
        if self.has_programs.load(Ordering::Relaxed) {
            // Events cost little next to a program's run, and the shrinker needs them if it fails.
            self.recorded(case, Detail::Data, || run(Detail::Data)).outcome
        } else {
            run(Detail::Outcome).outcome
        }
    }

    fn places_near(&self, run: &Traced, index: usize) -> Option<Vec<Place>> {
        Some(crate::scenario::places::near(run, index))
    }

    fn judge(&self, _: &str, case: &str, recording: bool) -> (Outcome, Record) {
        let ran = if recording { self.story(case) } else { self.run_cold(case, Detail::Outcome) };
        ran.into_pair()
    }

    fn trace(&self, _: &dyn AnyScenario, case: &str, purpose: Purpose) -> Traced {
        let variant = || self.run_variant(case, Course::Planned, Detail::Data);
        let has_programs = self.has_programs.load(Ordering::Relaxed);
        let mut ran = match purpose {
            Purpose::Contrast if self.trusts_snapshots() => {
                self.run_variant(case, Course::Planned, Detail::Sources)
            }
            Purpose::Story | Purpose::Contrast => self.story(case),
            Purpose::StoryWithLogs => self.story_with_logs(case),
            Purpose::Shrinking => self.recorded(case, Detail::Data, variant),
            Purpose::Comparing if has_programs => self.run_cold(case, Detail::Calls),
            Purpose::Comparing => self.run_cold(case, Detail::Sources),
        };
        if !matches!(purpose, Purpose::Story | Purpose::StoryWithLogs) {
            return ran.into_traced();
        }

        self.contrast_with_serial(case, &mut ran);
        let unchecked = if self.limits.loud { None } else { self.why_vacuous(case, &ran) };
        let mut run = Traced { unchecked, ..ran.into_traced() };
        if let Ok(case) = parse_case(case) {
            run.drift.splice(..0, anchors::lost_anchors(&case, &run));
            run.witnesses = anchors::witnesses(&case, &run);
        }
        run
    }

    /// Returns a hash of everything outside the case that its run depends on, by name.
    fn inputs(&self, case: &str) -> BTreeMap<String, String> {
        let mut all = inputs::of_disks();
        all.extend(self.source.clone().map(|(name, hash)| (name, inputs::fingerprint(hash))));
        all.extend(inputs::of_environment(&self.options));

        if self.has_programs.load(Ordering::Relaxed) {
            let paths = self.input_paths(case).into_iter().filter(|(path, _)| path != LINKER_CACHE);
            all.extend(paths.filter_map(|(path, host)| {
                Some((path, inputs::of_bytes(&std::fs::read(host).ok()?)))
            }));
        }
        all
    }

    fn files_read(&self) -> BTreeSet<PathBuf> {
        self.memory().files_read.iter().map(PathBuf::from).collect()
    }

    fn export(&self, case: &str, disk: &Disk) -> Result<(), String> {
        let mut request = self.request(case, Course::Planned, Detail::Outcome);
        request.shown.disk = Some(disk.clone());
        let Ran { exported, outcome, .. } = self.serve(&self.pools.quiet, &request)?;
        exported.unwrap_or_else(|| Err(outcome.verdict.to_string()))
    }

    fn record_with_logs(&self, _: &dyn AnyScenario, case: &str) -> (Outcome, Record) {
        self.story_with_logs(case).into_pair()
    }
}

impl Processes {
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
        case: &str,
        bounds: Brief,
        died: Ran,
    ) -> Option<(Scheduled, Judged)> {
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
                Some(all) if ran.outcome.verdict != Verdict::Unknown(CUT_SHORT.into()) => {
                    return Some((all, ran.into_judged()));
                }
                Some(first) => {
                    untried.start = decisions + 1;
                    longest = Some(first);
                }
            }
            decisions = untried.start.midpoint(untried.end);
        }
        Some((longest?, died.into_judged()))
    }

    /// Returns the file that counts the passed neighbors of a saved case. Only systems have one.
    fn neighbors_file(&self, key: &str) -> Option<PathBuf> {
        let name = format!("{:016x}", node::mix(build_id()?, processes::hash(key)));
        self.options.client_kind.is_system().then(|| Path::new(NEIGHBORS).join(name))
    }

    /// Returns the run that a report shows. A command that shows one case reuses its only run.
    fn story(&self, case: &str) -> Ran {
        let shown = self.memory().shown.take();
        let run = || self.run_cold(case, Detail::Sources);
        let ran = shown.unwrap_or_else(|| self.recorded(case, Detail::Sources, run));
        self.memory().shown = self.limits.loud.then(|| ran.clone());
        ran
    }

    /// Captures the logs in a second run. Capturing hides events from the service's own subscriber,
    /// which can change the run, so the logs are used only if both runs have the same digest.
    fn story_with_logs(&self, case: &str) -> Ran {
        let mut ran = self.story(case);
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
