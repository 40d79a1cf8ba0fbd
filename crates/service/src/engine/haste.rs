//! Spares the variants of a failing case of `[requests]` their *patient* runs.
//!
//! A difference counts only if it outlasts five more minutes, which doubles the cost of a failing
//! run. Shrinking and `why` make dozens of those. So once some damage has lasted in one variant,
//! the same damage is taken to last in the others.
//!
//! That can be wrong: a smaller case may only delay the job that the first has lost. But a case
//! that is reported always gets its patient run. If it then passes, shrinking starts over without
//! haste.
//!
//! Naming, shrinking and the story all judge the same case, and share its one patient run.

use super::processes::{Processes, hash};
use crate::protocol::{Course, Detail, Ran, Request};
use crate::requests::Damage;
use checkers::Anomaly;
use explorer::Outcome;
use std::collections::BTreeSet;

/// The most patient runs to remember.
const MAX_PATIENT_RUNS: usize = 8;

/// What the engine has assumed about variants.
#[derive(Debug, Default)]
pub(super) struct Haste {
    /// The damages that have outlasted a patient run.
    lasting: Vec<Damage>,
    /// The hashes of the cases that have gone without one.
    assumed: BTreeSet<u64>,
    is_off: bool,
}

impl Haste {
    pub(super) fn forget_damages(&mut self) {
        self.lasting.clear();
    }

    pub(super) fn note_lasting(&mut self, damage: &Damage) {
        if !self.is_off && !self.lasting.contains(damage) {
            self.lasting.push(damage.clone());
        }
    }

    /// Returns whether a variant's damage is taken to last, and remembers that.
    pub(super) fn assume_lasting(&mut self, case: &str, damage: &Damage) -> bool {
        let is_known = self.lasting.contains(damage);
        if is_known {
            self.assumed.insert(hash(case));
        }
        is_known
    }
}

impl Processes {
    /// Makes a patient run, unless it was one of the last few.
    pub(super) fn patient_run(&self, request: Request) -> Ran {
        let key = Request { snapshots: None, ..request.clone() };
        if let Some((_, ran)) = self.memory().patient_runs.iter().find(|(known, _)| *known == key) {
            return ran.clone();
        }

        let ran = self.run_once(request);
        // A run that has not reached its end may have met a busy host.
        if ran.outcome.verdict.holds() {
            let recent = &mut self.memory().patient_runs;
            recent.insert(0, (key, ran.clone()));
            recent.truncate(MAX_PATIENT_RUNS);
        }
        ran
    }

    /// Gives a variant the patient run that it has gone without. If that changes its signature,
    /// assumes nothing from now on, and returns `true`.
    pub(super) fn blame_haste(&self, case: &str) -> bool {
        if !self.memory().haste.assumed.remove(&hash(case)) {
            return false;
        }

        let signature = |outcome: Outcome| outcome.verdict.anomaly().map(Anomaly::signature);
        let assumed = self.known_outcome(case).and_then(signature);
        self.memory().haste.forget_damages();
        if assumed == signature(self.run_variant(case, Course::Planned, Detail::Outcome).outcome) {
            return false;
        }

        let mut memory = self.memory();
        memory.haste = Haste { is_off: true, ..Haste::default() };
        memory.forget_variants();
        true
    }
}
