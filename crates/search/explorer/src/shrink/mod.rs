//! Shrinks a failing case, keeping only changes after which it still fails with the same signature.
//!
//! The shrinker first turns random message faults into placed ones, which the case lists one by
//! one. It then removes calls, faults, nodes and clients: first in chunks, then singly, and then in
//! pairs. Last, it ties faults to specific effects, such as the sending of one type of message, and
//! simplifies values within what the scenario's strategies can draw. It only edits the given case
//! and never substitutes another, which might have a different bug with the same signature.
//!
//! A *candidate* is an edited copy of the best case so far, and replaces it if it fails in the same
//! way. This file orders the passes and judges candidates. The submodules propose them.
//!
//! A simulator with slow runs has a quick pass of its own, which comes first. If a search is
//! waiting for the result and that pass leaves a small case, the other passes are skipped.
//!
//! To *pin* a call or a fault is to fix it at the time at which it happened, so that removing other
//! parts does not move it. To *anchor* it is to tie it to the event before it.
//!
//! The result is 1-minimal: without any one of its calls, faults, clients or removable nodes, it no
//! longer fails with the signature. If a limit is reached first (40,000 runs, 100 million steps, or
//! the time in [`Effort`]), the result is the best case so far.

mod chunks;
pub mod edit;
mod effort;
mod moves;
mod needs;
mod ops;
mod passes;
mod simpler;
mod timing;
mod triggers;
mod walk;
mod window;

pub use chunks::remove_chunks;
pub use effort::Effort;

pub(crate) use edit::drop_call;
pub(crate) use effort::Deadline;
pub(crate) use simpler::simpler;

use crate::case::erased::{AnyCase, erase, typed};
use crate::case::protocol::Protocol;
use crate::case::runner::{Runner, size};
use crate::case::simulator::{Candidates, Pass};
use crate::run::abandon::unless_abandoned;
use crate::run::outcome::Outcome;
use crate::run::result::RunResult;
use crate::run::scenario::{CaseFor, Scenario};
use crate::run::signature::panic_location;
use crate::run::watch::Purpose;
use ops::{Pool, own_draws};
use proptest::test_runner::TestRunner;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use world::parts::STEP_LIMIT;

/// The result of shrinking.
#[derive(Clone, Debug)]
pub struct Shrunk<C> {
    /// The smallest case found.
    pub case: C,
    /// The number of candidates that were run.
    pub runs: u64,
    /// The total engine steps of those runs.
    pub steps: u64,
    /// The number of calls and faults before shrinking, including random message faults.
    pub before: (usize, usize),
    /// The number of calls and faults after shrinking.
    pub after: (usize, usize),
    /// Whether a limit or an interrupt stopped the shrinker, so that a smaller case may exist.
    pub cut_short: bool,
}

/// The maximum number of candidates to run.
const MAX_RUNS: u64 = 40_000;

/// The maximum total of engine steps. Runs can differ in length by a factor of a thousand.
const MAX_STEPS: u64 = 100_000_000;

/// A candidate's step limit, as a multiple of the original run's steps. If the original run hit the
/// engine's step limit, candidates get that limit divided by this factor.
const STEP_FACTOR: u64 = 16;

/// The most calls and faults in a result of [`Pass::Quick`] that needs no other pass.
const FEW_PARTS: usize = 6;

/// If more faults remain after the first removals, the shrinker tries lower fault rates.
const MANY_FAULTS: usize = 3 * walk::FEW_FAULTS;

/// The runs that [`Pass::Anchor`] gets beyond the limits of runs and time.
const ANCHOR_RUNS: u64 = 20;

/// How hard the shrinker tries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// A test is waiting for the result, so the simulator's quick pass and its limit of runs apply.
    Quick,
    Thorough,
}

/// Shrinks a case to a smaller one that still fails with `signature`. A case that does not fail
/// with `signature` is returned unchanged.
#[doc(alias = "minimize")]
pub fn shrink<S: Scenario>(scenario: &S, case: CaseFor<S>, signature: &str) -> Shrunk<CaseFor<S>> {
    let protocol = Protocol::new(scenario, None);
    let runner = Runner::new(&protocol);
    let effort = Effort::default();
    let case = erase(&case);
    let deadline = Deadline::new(&effort);

    let small = shrink_case(runner, case, signature, deadline, Depth::Thorough);
    let Shrunk { case, runs, steps, before, after, cut_short } = small;
    Shrunk { case: typed(&case), runs, steps, before, after, cut_short }
}

/// Implements [`shrink`] for any engine.
pub(crate) fn shrink_case(
    runner: Runner<'_>,
    case: AnyCase,
    signature: &str,
    deadline: Deadline<'_>,
    depth: Depth,
) -> Shrunk<AnyCase> {
    let runner = runner.with(Purpose::Shrinking);
    let first = Rc::new(runner.trace(&case));
    let outcome = &first.outcome;
    let (calls, faults) = size(&case);
    let before = (calls, faults + first.record.drawn.len());

    let steps = match outcome.steps {
        STEP_LIMIT.. => STEP_LIMIT / STEP_FACTOR,
        steps => steps.saturating_mul(STEP_FACTOR),
    };
    let bounded = runner.with_step_limit(steps);
    let max_runs = match depth {
        Depth::Quick => runner.properties.shrink_runs.unwrap_or(MAX_RUNS),
        Depth::Thorough => MAX_RUNS,
    };
    let mut shrinker = Shrinker {
        runner: bounded,
        signature,
        location: outcome.verdict.anomaly().and_then(panic_location),
        keeps_focus: runner.is_in_focus(&case, outcome),
        deadline,
        best: case.clone(),
        runs: 0,
        max_runs,
        steps: 0,
        draws: own_draws(runner, &case),
        pool: OnceCell::new(),
        recorded: Recorded { case: case.clone(), run: first.clone() },
    };
    // Every case that the shrinker has accepted fails, so an abandoned run loses no progress.
    let cut_short = unless_abandoned(|| shrinker.run_passes(runner, case, depth)).unwrap_or(true);

    let Shrinker { best: case, runs, steps, .. } = shrinker;
    let after = size(&case);
    Shrunk { case, runs, steps, before, after, cut_short }
}

/// The state of shrinking one failure.
struct Shrinker<'a> {
    runner: Runner<'a>,
    signature: &'a str,
    /// The source line, if the failure is a panic. Two `unwrap`s in one file share a signature, but
    /// are different bugs.
    location: Option<&'a str>,
    /// Whether the original failure is within the scenario's focus, so candidates must be too.
    keeps_focus: bool,
    deadline: Deadline<'a>,
    /// The smallest failing case so far.
    best: AnyCase,
    runs: u64,
    max_runs: u64,
    steps: u64,
    /// The generator's state before it drew the operation of each call, where that is known.
    draws: BTreeMap<u32, TestRunner>,
    /// Operations that can replace those of the case. They are drawn on first use.
    pool: OnceCell<Pool>,
    recorded: Recorded,
}

/// The most recently recorded case and its run, which is reused if runs are costly.
struct Recorded {
    case: AnyCase,
    run: Rc<RunResult>,
}

impl<'a> Shrinker<'a> {
    /// Shrinks the `original` case. Returns whether a limit has cut that short.
    fn run_passes(&mut self, unbounded: Runner<'a>, original: AnyCase, depth: Depth) -> bool {
        let is_done = self.run_quickly() && depth == Depth::Quick;
        let quick = self.best.clone();
        if !is_done {
            self.own_pass(Pass::Unanchor);
            self.run_general_passes();
        }

        if !self.best_fails(unbounded) {
            // The result fails only under the reduced step limit, so start over without that limit.
            self.runner = unbounded;
            self.best = original;
            self.run_general_passes();
        }

        let cut_short = self.is_exhausted();
        if cut_short && unbounded.has_slow_runs() && size(&quick) == size(&self.best) {
            // The unfinished passes have removed nothing, and the quick result is already anchored.
            self.best = quick;
        } else if !is_done {
            // Anchors let the saved case survive changes in timing, so this pass gets a few runs
            // even after a limit is reached.
            self.max_runs = self.runs + ANCHOR_RUNS;
            self.deadline = self.deadline.lifted();
            self.own_pass(Pass::Anchor);
        }
        cut_short
    }

    /// Runs the simulator's quick pass, if it has one. Returns whether the result is small.
    fn run_quickly(&mut self) -> bool {
        if !self.runner.has_slow_runs() {
            return false;
        }
        self.drop_nodes();
        self.own_pass(Pass::Quick);
        let (calls, faults) = size(&self.best);
        calls + faults <= FEW_PARTS
    }

    /// Runs the passes that apply to every scenario.
    fn run_general_passes(&mut self) {
        let found = self.best.clone();
        self.begin();
        if self.best.faults.len() > MANY_FAULTS {
            self.reduce_fault_rates(&found);
        }
        self.reduce();
        if self.replace_timing_faults() {
            self.reduce();
        }

        // No single edit helps any more, so walk randomly among similar cases. Pinning only
        // prepares for that walk, and is undone if the walk finds nothing.
        let reduced = self.best.clone();
        self.pin_faults();
        let pinned = self.best.clone();
        self.walk();
        if self.best == pinned {
            self.best = reduced;
        } else {
            self.reduce();
        }
    }

    /// Makes the calls and faults independent of each other, and removes most of them.
    fn begin(&mut self) {
        self.own_pass(Pass::Choices { is_minimal: false });
        self.pin_calls();
        self.pin_faults();
        self.narrow_calls();
        self.drop_calls();
        self.list_message_faults();
        self.drop_faults();
    }

    /// Removes and simplifies parts until nothing changes.
    fn reduce(&mut self) {
        loop {
            self.deadline.report_best(size(&self.best));
            let before = self.best.clone();
            self.drop_faults();
            self.pin_calls();
            self.pin_faults();
            self.drop_calls();
            self.drop_nodes();
            self.drop_clients();
            self.calm();
            self.simplify_faults();
            self.name_places();
            self.simplify_values();
            self.own_pass(Pass::Choices { is_minimal: self.best == before });
            if self.best == before {
                // This takes a quadratic number of runs, so it waits until nothing else helps.
                self.drop_pairs();
            }
            if self.best == before || self.is_exhausted() {
                return;
            }
        }
    }

    /// Runs a pass that the simulator implements itself.
    fn own_pass(&mut self, pass: Pass) {
        if self.is_exhausted() {
            return;
        }
        let runner = self.runner;
        let case = self.best.clone();
        let offer = &mut |case: &AnyCase| {
            let fails = self.offer(case.clone());
            self.deadline.report_best(size(&self.best));
            fails
        };
        let with = Candidates { trace: &|case| runner.trace(case), offer };
        runner.simulator.shrink_pass(pass, &case, with);
    }

    /// Returns the record of the best case, or an empty one if no candidate can run any more.
    fn record_best(&mut self) -> Rc<RunResult> {
        if self.is_exhausted() {
            return Rc::new(self.recorded.run.outcome.clone().into());
        } else if self.recorded.case != self.best || !self.runner.has_costly_runs() {
            let run = Rc::new(self.runner.trace(&self.best));
            self.recorded = Recorded { case: self.best.clone(), run };
        }
        self.recorded.run.clone()
    }

    fn is_exhausted(&self) -> bool {
        self.runs >= self.max_runs || self.steps >= MAX_STEPS || self.deadline.is_over()
    }

    /// Accepts a candidate if it still fails with the signature.
    fn offer(&mut self, candidate: AnyCase) -> bool {
        let same = candidate != self.best && self.fails(self.runner, &candidate).is_some();
        if same {
            self.best = candidate;
        }
        same
    }

    /// Runs a candidate, and returns its step count if it fails with the signature.
    fn fails(&mut self, runner: Runner<'_>, candidate: &AnyCase) -> Option<u64> {
        if self.is_exhausted() || !runner.scenario().can_run(candidate) {
            return None;
        }
        self.runs += 1;
        self.deadline.count_run();
        let outcome = runner.judge(candidate);
        self.steps += outcome.steps;
        let is_same = self.is_same_failure(&outcome)
            && (!self.keeps_focus || runner.is_in_focus(candidate, &outcome));
        is_same.then_some(outcome.steps)
    }

    fn is_same_failure(&self, outcome: &Outcome) -> bool {
        outcome.verdict.anomaly().is_some_and(|anomaly| {
            anomaly.signature() == self.signature && panic_location(anomaly) == self.location
        })
    }

    /// Returns whether the best case fails with the signature.
    fn best_fails(&mut self, runner: Runner<'_>) -> bool {
        let outcome = runner.judge(&self.best);
        self.steps += outcome.steps;
        self.is_same_failure(&outcome)
    }

    /// Offers an edited copy of the best case. Returns whether it was accepted.
    fn edit(&mut self, edit: impl FnOnce(&mut AnyCase)) -> bool {
        let mut candidate = self.best.clone();
        edit(&mut candidate);
        self.offer(candidate)
    }
}
