//! The shrinker: works on the case as data, and never takes another case for it, which might have
//! another bug. What is left is 1-minimal: no call, fault or client can be left out without losing
//! the signature, nor a node where the scenario says how one is. Unless a bound ended it: then it
//! is the best case so far.

mod edit;
mod effort;
mod moves;
mod needs;
mod places;
mod ranges;
mod simpler;
mod walk;

pub use effort::Effort;

pub(crate) use edit::drop_call;
pub(crate) use effort::Begun;
pub(crate) use simpler::simpler;

use crate::case::erased::{AnyCase, erase, typed};
use crate::case::runner::Runner;
use crate::run::outcome::Record;
use crate::run::scenario::{CaseFor, Scenario};
use edit::{leave_out, renumber, strikes, without_node};
use node::{Map, NodeId};
use places::{beside, struck};
use ranges::Within;
use simpler::{joined, shorter, vary};
use std::cell::OnceCell;
use std::time::Duration;
use world::case::Profile;
use world::parts::STEP_LIMIT;
use world::{Fault, Happening, Kind, Origin, Place};

/// What shrinking came to.
#[derive(Clone, Debug)]
pub struct Shrunk<C> {
    /// The smallest case found.
    pub case: C,
    /// Candidates that were run.
    pub runs: u64,
    /// Engine steps that they took.
    pub steps: u64,
    /// Calls and faults before, random fates counted as faults.
    pub before: (usize, usize),
    /// Calls and faults after.
    pub after: (usize, usize),
    /// A bound ended it, or somebody did: it may be smaller.
    pub cut_short: bool,
}

/// Runs after which the best case so far is taken.
const MOST_RUNS: u64 = 40_000;

/// Engine steps after which it is taken, for a run may be a thousand times as long as another one.
const MOST_STEPS: u64 = 100_000_000;

/// A run that takes so many times the steps of the one that is made smaller shows something else,
/// and one that makes no end is known by such a part of it.
const LONGER: u64 = 16;

/// Makes a case smaller while its signature stays the same. A case that does not show the signature
/// comes back as it is.
pub fn shrink<S: Scenario>(scenario: &S, case: CaseFor<S>, signature: &str) -> Shrunk<CaseFor<S>> {
    let (runner, effort) = (Runner::new(scenario, None), Effort::default());
    let small = shrink_on(runner, erase::<S::Node>(&case), signature, Begun::new(&effort));
    let Shrunk { case, runs, steps, before, after, cut_short } = small;
    Shrunk { case: typed::<S>(&case), runs, steps, before, after, cut_short }
}

pub(crate) fn shrink_on(
    runner: Runner<'_>,
    case: AnyCase,
    signature: &str,
    begun: Begun<'_>,
) -> Shrunk<AnyCase> {
    let (outcome, record) = runner.record(&case);
    let before = (case.calls.len(), case.faults.len() + record.drawn.len());
    let steps = match outcome.steps {
        STEP_LIMIT.. => STEP_LIMIT / LONGER,
        steps => steps.saturating_mul(LONGER),
    };
    let bounded = runner.within(steps);
    let mut shrinker = Shrinker {
        runner: bounded,
        signature,
        begun,
        best: case.clone(),
        runs: 0,
        steps: 0,
        within: OnceCell::new(),
    };
    shrinker.run();
    if !shrinker.shows(runner) {
        // It is not what the whole run shows.
        (shrinker.runner, shrinker.best) = (runner, case);
        shrinker.run();
    }
    let cut_short = shrinker.is_spent();
    let Shrinker { best: case, runs, steps, .. } = shrinker;
    let after = (case.calls.len(), case.faults.len());
    Shrunk { case, runs, steps, before, after, cut_short }
}

struct Shrinker<'a> {
    runner: Runner<'a>,
    signature: &'a str,
    begun: Begun<'a>,
    best: AnyCase,
    runs: u64,
    steps: u64,
    within: OnceCell<Within>,
}

impl Shrinker<'_> {
    fn run(&mut self) {
        let found = self.best.clone();
        self.begin();
        if self.best.faults.len() > 3 * walk::FEW {
            self.thin(&found);
        }
        self.reduce();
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
        self.pin_calls();
        self.pin_faults();
        self.drop_calls();
        self.place_fates();
        self.drop_faults();
    }

    /// Leaves out and simplifies, until nothing changes.
    fn reduce(&mut self) {
        loop {
            self.begun.best((self.best.calls.len(), self.best.faults.len()));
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
            if self.best == before {
                self.drop_pairs();
                self.join_calls();
            }
            if self.best == before || self.is_spent() {
                return;
            }
        }
    }

    /// Lets every call begin at the time at which it really begins, so that the end of a client's
    /// earlier call no longer matters to it.
    fn pin_calls(&mut self) {
        let (_, record) = self.runner.record(&self.best);
        let begins = record.events.iter().filter_map(|event| match (event.what, event.origin) {
            (Happening::Invoke, Some(Origin::Call(call))) if event.incarnation == 0 => {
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

    /// Lets faults that strike at an effect strike at its time, so that counting effects no longer
    /// ties them to calls that have nothing to do with them. They get named places in the end.
    fn pin_faults(&mut self) {
        let (_, record) = self.runner.record(&self.best);
        for index in 0..self.best.faults.len() {
            let fault = &self.best.faults[index];
            if let (Place::Effect { .. }, Some(at)) = (&fault.place, struck(&record.events, fault))
            {
                let after = Duration::from_nanos(record.events[at].at + 1);
                self.edit(|case| case.faults[index].place = Place::At(after));
            }
        }
    }

    /// What cannot be left out alone may be left out in pairs: a call and a fault, two calls, two
    /// faults.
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

    /// Two operations that are lists, transactions say, become one.
    fn join_calls(&mut self) {
        let (scenario, calls) = (self.runner.scenario(), self.best.calls.clone());
        for (first, second) in (0..calls.len()).flat_map(|b| (0..b).map(move |a| (a, b))) {
            let (Ok(a), Ok(b)) = (calls[first].op.data(), calls[second].op.data()) else { return };
            let Some(both) = joined(&a, &b) else { continue };
            let drawn = self.within.get_or_init(|| Within::of(scenario)).strangers(&both) == 0;
            let (true, Ok(mut op)) = (drawn, scenario.read_op(both)) else { continue };
            scenario.fit(&mut op, &self.best.nodes);
            let took = self.edit(|case| {
                case.calls[second].op = op;
                drop_call(case, first..first + 1);
            });
            if took {
                return;
            }
        }
    }

    fn is_spent(&self) -> bool {
        self.runs >= MOST_RUNS || self.steps >= MOST_STEPS || self.begun.is_over()
    }

    /// Takes a candidate if it still shows the signature.
    fn offer(&mut self, candidate: AnyCase) -> bool {
        let same = candidate != self.best && self.fails(self.runner, &candidate).is_some();
        if same {
            self.best = candidate;
        }
        same
    }

    /// The steps of a candidate's run, if it shows the signature.
    fn fails(&mut self, runner: Runner<'_>, candidate: &AnyCase) -> Option<u64> {
        if self.is_spent()
            || candidate.calls.is_empty()
            || candidate.check().is_err()
            || !runner.scenario().valid(candidate)
        {
            return None;
        }
        self.runs += 1;
        self.begun.ran();
        let outcome = runner.judge(candidate);
        self.steps += outcome.steps;
        (outcome.verdict.anomaly()?.signature() == self.signature).then_some(outcome.steps)
    }

    /// Whether the best case shows the signature.
    fn shows(&mut self, runner: Runner<'_>) -> bool {
        let outcome = runner.judge(&self.best);
        self.steps += outcome.steps;
        outcome.verdict.anomaly().is_some_and(|a| a.signature() == self.signature)
    }

    fn edit(&mut self, edit: impl FnOnce(&mut AnyCase)) -> bool {
        let mut candidate = self.best.clone();
        edit(&mut candidate);
        self.offer(candidate)
    }

    /// Leaves out runs of a list: halves first, then smaller ones, then single ones.
    fn drop_runs(
        &mut self,
        length: impl Fn(&AnyCase) -> usize,
        drop: impl Fn(&mut AnyCase, std::ops::Range<usize>),
    ) {
        let mut size = length(&self.best).div_ceil(2).max(1);
        loop {
            let mut end = length(&self.best);
            while end > 0 {
                let start = end.saturating_sub(size);
                self.edit(|case| drop(case, start..end));
                end = start.min(length(&self.best));
            }
            if size == 1 {
                return;
            }
            size = size.div_ceil(2);
        }
    }

    fn drop_calls(&mut self) {
        self.drop_runs(|case| case.calls.len(), drop_call);
    }

    fn drop_faults(&mut self) {
        self.drop_runs(|case| case.faults.len(), |case, range| drop(case.faults.drain(range)));
    }

    /// Turns random fates into placed ones, which can be left out one by one.
    fn place_fates(&mut self) {
        if self.best.network.fates().is_empty() {
            return;
        }
        let (_, record) = self.runner.record(&self.best);
        let Record { drawn, .. } = record;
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

    /// Clients without a call go; then calls move to clients with a smaller number.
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
                candidate.faults.retain(|fault| !strikes(fault, machine));
                candidate.faults.iter_mut().for_each(|fault| leave_out(fault, machine));
            }
            let moved = |n: NodeId| n > machine || n == machine && used;
            renumber(&mut candidate, |n| if moved(n) { NodeId(n.0 - 1) } else { n });
            self.offer(candidate);
        }
    }

    /// Plainer links and disks.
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

    /// Places a fault that strikes at a time, or at any effect, on the named effect beside it: a
    /// repro then reads as a story, and survives other timings.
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
            let (_, record) = self.runner.record(&self.best);
            for place in beside(&record.events, &fault) {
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

    /// Integers of an operation towards 0, and its lists shorter.
    fn simplify_op(&mut self, index: usize) {
        let mut place = 0;
        loop {
            let Ok(value) = self.best.calls[index].op.data() else { return };
            let mut candidates = Vec::new();
            let mut leaf = 0;
            vary(&value, &mut leaf, place, &mut candidates);
            let within = self.within.get_or_init(|| Within::of(self.runner.scenario()));
            let strangers = within.strangers(&value);
            candidates.retain(|simpler| within.strangers(simpler) <= strangers);
            if place >= leaf {
                return;
            }
            let took = candidates.into_iter().any(|value| {
                let Ok(mut op) = self.runner.scenario().read_op(value) else { return false };
                self.runner.scenario().fit(&mut op, &self.best.nodes);
                self.edit(|case| case.calls[index].op = op)
            });
            if !took {
                place += 1;
            }
        }
    }
}
