//! Shrinks a failing case, keeping only changes after which it still fails with the same signature.
//!
//! The shrinker first turns random message faults into placed ones, which the case lists one by
//! one. It then removes calls, faults, nodes and clients: first in chunks, then singly, and then in
//! pairs. Last, it ties faults to specific effects, such as the sending of one type of message, and
//! simplifies values within what the scenario's strategies can draw. It only edits the given case
//! and never substitutes another, which might have a different bug with the same signature.
//!
//! A scenario with slow runs has a quick pass of its own, which comes first. If that leaves a small
//! case of a search's failure, the other passes are skipped.
//!
//! The result is 1-minimal: without any one of its calls, faults, clients or removable nodes, it no
//! longer fails with the signature. If a limit is reached first (40,000 runs, 100 million steps, or
//! the time in [`Effort`]), the result is the best case so far.

mod chunks;
#[doc(hidden)]
pub mod edit;
mod effort;
mod moves;
mod needs;
mod ops;
mod simpler;
mod timing;
mod triggers;
mod walk;
mod window;

#[doc(hidden)]
pub use chunks::remove_chunks;
pub use effort::Effort;

pub(crate) use edit::drop_call;
pub(crate) use effort::Deadline;
pub(crate) use simpler::simpler;

use crate::case::erased::{AnyCase, erase, typed};
use crate::case::runner::Runner;
use crate::run::abandon::unless_abandoned;
use crate::run::outcome::{Outcome, Record};
use crate::run::scenario::{Candidates, CaseFor, Pass, Scenario};
use crate::run::signature::{self, panic_location};
use crate::run::traced::Traced;
use edit::{depends_on, remove_from, renumber, without_node};
use node::{Map, NodeId};
use ops::{Pool, own_draws};
use proptest::test_runner::TestRunner;
use simpler::shorter;
use std::cell::OnceCell;
use std::rc::Rc;
use std::time::Duration;
use triggers::{adjacent_places, injection_event};
use world::case::Profile;
use world::parts::STEP_LIMIT;
use world::{EventKind, Fault, Kind, Origin, Place};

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

/// The runs that [`Pass::Anchor`] gets beyond the limits of runs and time.
const ANCHOR_RUNS: u64 = 20;

/// How hard the shrinker tries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// A test is waiting for the result, so the scenario's quick pass and its limit of runs apply.
    Quick,
    Thorough,
}

/// Shrinks a case to a smaller one that still fails with `signature`. A case that does not fail
/// with `signature` is returned unchanged.
#[doc(alias = "minimize")]
pub fn shrink<S: Scenario>(scenario: &S, case: CaseFor<S>, signature: &str) -> Shrunk<CaseFor<S>> {
    let (runner, effort) = (Runner::new(scenario, None), Effort::default());
    let (case, deadline) = (erase::<S::Node>(&case), Deadline::new(&effort));
    let small = shrink_case(runner, case, signature, deadline, Depth::Thorough);
    let Shrunk { case, runs, steps, before, after, cut_short } = small;
    Shrunk { case: typed::<S>(&case), runs, steps, before, after, cut_short }
}

pub(crate) fn shrink_case(
    runner: Runner<'_>,
    case: AnyCase,
    signature: &str,
    deadline: Deadline<'_>,
    depth: Depth,
) -> Shrunk<AnyCase> {
    let runner = runner.for_shrinking();
    let first = Rc::new(runner.trace(&case));
    let (outcome, (calls, faults)) = (&first.outcome, runner.size(&case));
    let before = (calls, faults + first.record.drawn.len());
    let steps = match outcome.steps {
        STEP_LIMIT.. => STEP_LIMIT / STEP_FACTOR,
        steps => steps.saturating_mul(STEP_FACTOR),
    };
    let bounded = runner.with_step_limit(steps);
    let limit = runner.scenario().shrink_runs().filter(|_| depth == Depth::Quick);
    let mut shrinker = Shrinker {
        runner: bounded,
        signature,
        location: outcome.verdict.anomaly().and_then(panic_location),
        keeps_focus: runner.is_in_focus(&case, outcome),
        deadline,
        best: case.clone(),
        runs: 0,
        max_runs: limit.unwrap_or(MAX_RUNS),
        steps: 0,
        draws: own_draws(runner, &case),
        pool: OnceCell::new(),
        recorded: (case.clone(), first.clone()),
    };
    // Every case that the shrinker has accepted fails, so an abandoned run loses no progress.
    let cut_short = unless_abandoned(|| shrinker.run_passes(runner, case, depth)).unwrap_or(true);

    let Shrinker { best: case, runs, steps, .. } = shrinker;
    let after = runner.size(&case);
    Shrunk { case, runs, steps, before, after, cut_short }
}

struct Shrinker<'a> {
    runner: Runner<'a>,
    signature: &'a str,
    /// The source line, if the failure is a panic. Two `unwrap`s in one file share a signature, but
    /// are different bugs.
    location: Option<&'a str>,
    /// Whether the original failure is within the scenario's focus, so candidates must be too.
    keeps_focus: bool,
    deadline: Deadline<'a>,
    best: AnyCase,
    runs: u64,
    max_runs: u64,
    steps: u64,
    /// The generator's state before it drew the operation of each call, where that is known.
    draws: Map<u32, TestRunner>,
    pool: OnceCell<Pool>,
    /// The case that was recorded last, and its record.
    recorded: (AnyCase, Rc<Traced>),
}

impl<'a> Shrinker<'a> {
    /// Shrinks the `original` case. Returns whether a limit has cut that short.
    fn run_passes(&mut self, unbounded: Runner<'a>, original: AnyCase, depth: Depth) -> bool {
        let is_done = self.run_quickly() && depth == Depth::Quick;
        let quick = self.best.clone();
        if !is_done {
            self.own_pass(Pass::Unanchor);
            self.run();
        }

        if !self.best_fails(unbounded) {
            // The result fails only under the reduced step limit, so start over without that limit.
            self.runner = unbounded;
            self.best = original;
            self.run();
        }

        let cut_short = self.is_exhausted();
        if cut_short
            && unbounded.scenario().has_slow_runs()
            && unbounded.size(&quick) == unbounded.size(&self.best)
        {
            self.best = quick;
        } else if !is_done {
            self.max_runs = self.runs + ANCHOR_RUNS;
            self.deadline = self.deadline.lifted();
            self.own_pass(Pass::Anchor);
        }
        cut_short
    }

    /// Runs the scenario's quick pass, if it has one. Returns whether the result is small.
    fn run_quickly(&mut self) -> bool {
        if !self.runner.scenario().has_slow_runs() {
            return false;
        }
        self.drop_nodes();
        self.own_pass(Pass::Quick);
        let (calls, faults) = self.runner.size(&self.best);
        calls + faults <= FEW_PARTS
    }

    fn run(&mut self) {
        let found = self.best.clone();
        self.begin();
        if self.best.faults.len() > 3 * walk::FEW_FAULTS {
            self.reduce_fault_rates(&found);
        }
        self.reduce();
        if self.replace_timing_faults() {
            self.reduce();
        }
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

    fn begin(&mut self) {
        self.own_pass(Pass::Choices { is_minimal: false });
        self.pin_calls();
        self.pin_faults();
        self.narrow_calls();
        self.drop_calls();
        self.place_fates();
        self.drop_faults();
    }

    /// Removes and simplifies parts until nothing changes.
    fn reduce(&mut self) {
        loop {
            self.deadline.report_best(self.runner.size(&self.best));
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
                self.drop_pairs();
            }
            if self.best == before || self.is_exhausted() {
                return;
            }
        }
    }

    /// Runs one of the scenario's passes.
    fn own_pass(&mut self, pass: Pass) {
        if self.is_exhausted() {
            return;
        }
        let (runner, case) = (self.runner, self.best.clone());
        let offer = &mut |case: &AnyCase| {
            let fails = self.offer(case.clone());
            self.deadline.report_best(runner.size(&self.best));
            fails
        };
        let with = Candidates { trace: &|case| runner.trace(case), offer };
        runner.scenario().shrink_pass(pass, &case, with);
    }

    /// Sets each call's time to its actual start, so that it no longer depends on the client's
    /// previous call. A program starts its operation after its call is due, so that time would keep
    /// growing, and its scenario's own passes do this instead.
    fn pin_calls(&mut self) {
        if self.runner.scenario().has_slow_runs() {
            return;
        }
        let record = &self.record_best().record;
        let begins = record.events.iter().filter_map(|event| match (event.what, event.origin) {
            (EventKind::Invoke, Some(Origin::Call(call))) if event.incarnation == 0 => {
                Some((call, Duration::from_nanos(event.at)))
            }
            _ => None,
        });
        let begins: Map<u32, Duration> = begins.collect();
        self.edit(|case| {
            for call in &mut case.calls {
                call.at = begins.get(&call.id).copied().unwrap_or(call.at);
            }
        });
    }

    /// Makes each fault that is placed at an effect fire at that effect's time instead. An effect
    /// is identified by a count, which would change if an unrelated call were removed.
    /// `name_places` later moves the faults back to effects.
    fn pin_faults(&mut self) {
        let record = &self.record_best().record;
        for index in 0..self.best.faults.len() {
            let fault = &self.best.faults[index];
            if let (Place::Effect { .. }, Some(at)) =
                (&fault.place, injection_event(&record.events, fault))
            {
                let after = Duration::from_nanos(record.events[at].at + 1);
                self.edit(|case| case.faults[index].place = Place::At(after));
            }
        }
    }

    /// Tries to remove two items at once, for every pair among the calls and faults, since some can
    /// only be removed together.
    fn drop_pairs(&mut self) {
        let mut first = 0;
        while first < self.best.calls.len() + self.best.faults.len() {
            let mut second = first + 1;
            while second < self.best.calls.len() + self.best.faults.len() {
                let calls = self.best.calls.len();
                let took = self.edit(|case| {
                    for index in [second, first] {
                        if index >= calls && index - calls < case.faults.len() {
                            case.faults.remove(index - calls);
                        } else if index < calls {
                            drop_call(case, index..index + 1);
                        }
                    }
                });
                if !took {
                    second += 1;
                }
            }
            first += 1;
        }
    }

    /// Returns the record of the best case, or an empty one if no candidate can run any more.
    fn record_best(&mut self) -> Rc<Traced> {
        if self.is_exhausted() {
            return Rc::new((self.recorded.1.outcome.clone(), Record::default()).into());
        } else if self.recorded.0 != self.best || !self.runner.properties().has_costly_runs {
            self.recorded = (self.best.clone(), Rc::new(self.runner.trace(&self.best)));
        }
        self.recorded.1.clone()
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
            signature::matches_strictly(anomaly, self.signature)
                && panic_location(anomaly) == self.location
        })
    }

    /// Returns whether the best case fails with the signature.
    fn best_fails(&mut self, runner: Runner<'_>) -> bool {
        let outcome = runner.judge(&self.best);
        self.steps += outcome.steps;
        self.is_same_failure(&outcome)
    }

    fn edit(&mut self, edit: impl FnOnce(&mut AnyCase)) -> bool {
        let mut candidate = self.best.clone();
        edit(&mut candidate);
        self.offer(candidate)
    }

    /// Removes chunks of a list: halves first, then smaller chunks, then single items.
    fn drop_chunks(
        &mut self,
        length: impl Fn(&AnyCase) -> usize,
        drop: impl Fn(&mut AnyCase, std::ops::Range<usize>),
    ) {
        let count = length(&self.best);
        let halve = |size: usize, _length| if size > 1 { size.div_ceil(2) } else { 0 };

        remove_chunks(count, count.div_ceil(2), halve, |chunk| {
            self.edit(|case| drop(case, chunk));
            length(&self.best)
        });
    }

    fn drop_calls(&mut self) {
        self.drop_chunks(|case| case.calls.len(), drop_call);
    }

    fn drop_faults(&mut self) {
        self.drop_chunks(|case| case.faults.len(), |case, range| drop(case.faults.drain(range)));
        let scenario = self.runner.scenario();
        self.drop_chunks(
            |case| scenario.own_faults(&case.nodes).len(),
            |case, range| {
                for (id, _) in &scenario.own_faults(&case.nodes)[range] {
                    scenario.remove_own_fault(&mut case.nodes, *id);
                }
            },
        );
    }

    /// Replaces the network's random message faults with an explicit list of those that occurred,
    /// so that they can be removed individually.
    fn place_fates(&mut self) {
        if self.best.network.fates().is_empty() {
            return;
        }
        let drawn = self.record_best().record.drawn.clone();
        self.edit(|case| {
            case.network = case.network.calm();
            let free = case.faults.iter().map(|fault| fault.id + 1).max().unwrap_or(0);
            let placed = (free..).zip(drawn).map(|(id, drawn)| Fault {
                id,
                place: Place::Message(drawn.address),
                kind: drawn.kind,
            });
            case.faults.extend(placed);
        });
    }

    fn drop_nodes(&mut self) {
        for node in (0..self.best.nodes.len() as u16).rev().map(NodeId) {
            if let Some(candidate) = without_node(self.runner.scenario(), &self.best, node) {
                self.offer(candidate);
            }
        }
    }

    /// Removes clients without calls, and tries to merge each other client into the previous one.
    fn drop_clients(&mut self) {
        for client in (0..self.best.clients.count).rev() {
            let servers = self.best.nodes.len() as u16;
            let machine = NodeId(servers + client);
            let used = self.best.calls.iter().any(|call| call.client == client);
            let mut candidate = self.best.clone();
            if used {
                if client == 0 {
                    continue;
                }
                let calls = candidate.calls.iter_mut();
                calls.filter(|c| c.client == client).for_each(|c| c.client = client - 1);
            }
            if candidate.clients.count == 1 {
                continue;
            }
            candidate.clients.count -= 1;
            for call in candidate.calls.iter_mut().filter(|c| c.client > client) {
                call.client -= 1;
            }
            if !used {
                candidate.faults.retain(|fault| !depends_on(fault, machine));
                candidate.faults.iter_mut().for_each(|fault| remove_from(fault, machine));
            }
            let moved = |n: NodeId| n > machine || n == machine && used;
            renumber(&mut candidate, |n| if moved(n) { NodeId(n.0 - 1) } else { n });
            self.offer(candidate);
        }
    }

    /// Simplifies the network and disk settings.
    fn calm(&mut self) {
        self.edit(|case| case.network.profile = Profile::Datagram);
        self.edit(|case| case.sync = Duration::ZERO);
        self.edit(|case| {
            case.network.fastest = Duration::from_millis(1);
            case.network.slowest = Duration::from_millis(1);
        });
        self.edit(|case| case.network.slowest = case.network.fastest);
    }

    fn simplify_faults(&mut self) {
        for index in 0..self.best.faults.len() {
            for kind in simpler(&self.best.faults[index].kind) {
                if self.edit(|case| case.faults[index].kind = kind) {
                    break;
                }
            }
        }
    }

    /// Moves faults to a nearby effect that names its type of message or record, unless they are at
    /// such an effect already. Applies to faults placed at a time or at an effect. The repro is
    /// then easier to read, and survives changes in timing.
    fn name_places(&mut self) {
        for index in 0..self.best.faults.len() {
            let fault = self.best.faults[index].clone();
            let named = match &fault.place {
                Place::At(_) => false,
                Place::Effect { effect, .. } => effect.variant.is_some(),
                Place::Message(_) | Place::Call(_) => continue,
            };
            let clock = matches!(
                fault.kind,
                Kind::Rate { .. } | Kind::WallOffset { .. } | Kind::WallDrift { .. }
            );
            if named || clock {
                continue;
            }
            let run = self.record_best();
            let record = &run.record;
            let engine = self.runner.engine().zip(injection_event(&record.events, &fault));
            let own = engine.and_then(|(engine, at)| engine.places_near(&run, at));
            for place in own.unwrap_or_else(|| adjacent_places(&record.events, &fault)) {
                if self.edit(|case| case.faults[index].place = place) {
                    break;
                }
            }
        }
    }

    fn simplify_values(&mut self) {
        for index in 0..self.best.calls.len() {
            self.simplify_op(index);
            let at = self.best.calls[index].at;
            for simpler in shorter(at) {
                if self.edit(|case| case.calls[index].at = simpler) {
                    break;
                }
            }
        }
        for index in 0..self.best.faults.len() {
            if let Place::At(at) = self.best.faults[index].place {
                let whole = Duration::from_millis(at.as_millis() as u64);
                self.edit(|case| case.faults[index].place = Place::At(whole));
            }
        }
    }
}
