//! Finds out [`Why`] a protocol's case fails on the heap engine.
//!
//! Runs are cheap there. So besides the [`removals`](super::removals), this tries each milder form
//! of a fault, and compares every passing run with the failing one.
//!
//! It also looks for the decisive step. A *continuation* replays the failing run up to a *branch
//! point*, and goes on with a new seed and new faults. The decisive step is where the share of
//! failing continuations rises most.
//!
//! [`Futures`] counts the continuations from one branch point, and a [`Turning`] is the interval
//! between two neighboring branch points.

use super::removals::{FailingRun, Removal, Variant, Wording};
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::alternative_faults;
use crate::report::trace::terse;
use crate::report::why::{Futures, Nearest, Turning, Why, Without};
use crate::run::outcome::address;
use crate::run::watch::Branch;
use crate::shrink::simpler;
use node::mix;
use world::{Fault, Place, TraceEvent};

/// The number of continuations from each branch point.
const CONTINUATIONS: u64 = 200;
/// The minimum number of continuations from a branch point. Fewer would measure only noise.
const MIN_CONTINUATIONS: u64 = 20;
/// The maximum number of branch points.
const BRANCH_POINTS: usize = 40;
/// The budget of steps for all continuations, if each is as long as the failing run. A continuation
/// may be up to [`MAX_GROWTH`] times as long, so the total can exceed this.
const MAX_STEPS: u64 = 60_000_000;
/// A continuation is stopped after this many times the steps of the failing run.
const MAX_GROWTH: u64 = 20;
/// A step is decisive only if it raises the share of failing continuations by this much.
const MIN_RISE: f64 = 0.2;

/// Explains a failing case. Returns `None` if it does not fail.
pub(crate) fn explain(runner: Runner<'_>, case: AnyCase) -> Option<Why> {
    let run = FailingRun::record(runner, case)?;

    let mut parts = Vec::new();
    let mut variants = Vec::new();
    for Removal { part, passing, fault, .. } in run.removals(&ProtocolWording) {
        parts.push(part);
        variants.extend(passing);
        if let Some(index) = fault {
            variants.extend(passing_milder_faults(&run, index));
        }
    }
    let nearest = nearest(&run, &variants);

    let futures = bisect(&run);
    let steepest = intervals(&futures).max_by(|one, other| rise(one).total_cmp(&rise(other)));
    let turning = steepest.filter(|interval| rise(interval) >= MIN_RISE);

    let FailingRun { anomaly, events, names, .. } = run;
    Some(Why { anomaly, parts, nearest, futures, turning, events, names })
}

struct ProtocolWording;

impl Wording for ProtocolWording {
    fn operation(&self, planned: String, _start: Option<&TraceEvent>) -> String {
        planned
    }

    fn fault(&self, run: &FailingRun<'_>, fault: &Fault) -> String {
        let what = run.describe(&fault.kind);
        let Place::Message(hit) = fault.place else { return run.locate(fault, &what) };

        // A fault on a message has no event of its own, so the message identifies it.
        let arrival = run.events.iter().find(|event| address(event) == Some(hit));
        let message = arrival.map_or("a message", |event| {
            event.dropped().map_or(&*event.text, |(_, message)| message)
        });
        format!("{}, from {} to {}: {what}", terse(message), run.name(hit.from), run.name(hit.to))
    }
}

/// Returns the variants that pass with a milder fault in place of the one with this index.
fn passing_milder_faults(run: &FailingRun<'_>, index: usize) -> Vec<Variant> {
    let mut variants = Vec::new();
    for kind in simpler(&run.case.faults[index].kind) {
        let mut case = run.case.clone();
        case.faults[index].kind = kind;

        if run.classify(&case) == Without::Passes {
            let milder = ProtocolWording.fault(run, &case.faults[index]);
            let change = format!("with a milder fault, {milder}");
            variants.push(Variant { change, case, keeps_calls: true });
        }
    }
    variants
}

/// Returns the passing run that shares the longest prefix of events with the failing run. Variants
/// that keep all calls take priority, and the first variant wins a tie.
fn nearest(run: &FailingRun<'_>, variants: &[Variant]) -> Option<Nearest> {
    let compared = variants.iter().rev().map(|variant| (variant.keeps_calls, run.compare(variant)));
    let (_, nearest) =
        compared.max_by_key(|(keeps_calls, nearest)| (*keeps_calls, nearest.first))?;
    Some(nearest)
}

/// Returns each pair of neighboring branch points.
fn intervals(futures: &[Futures]) -> impl Iterator<Item = Turning> {
    futures.array_windows().map(|&[before, after]| Turning { before, after })
}

/// Returns by how much the share of failing continuations rises between two branch points.
fn rise(interval: &Turning) -> f64 {
    interval.after.share() - interval.before.share()
}

/// Measures branch points, each in the middle of the steepest interval between the known ones.
/// Returns them in order.
fn bisect(run: &FailingRun<'_>) -> Vec<Futures> {
    let affordable = MAX_STEPS / (run.steps.max(1) * BRANCH_POINTS as u64);
    // Give up if the run is too short to bisect, or so long, as in a livelock, that the minimum
    // number of continuations would exceed the step budget.
    if run.steps < 2 || affordable < MIN_CONTINUATIONS {
        return Vec::new();
    }
    let count = affordable.min(CONTINUATIONS) as u32;

    let mut futures = vec![continue_from(run, 1, count), continue_from(run, run.steps, count)];
    while futures.len() < BRANCH_POINTS {
        let width = |interval: &Turning| interval.after.step - interval.before.step;
        let steepest =
            intervals(&futures).filter(|interval| width(interval) > 1).max_by(|one, other| {
                rise(one).total_cmp(&rise(other)).then(width(one).cmp(&width(other)))
            });
        let Some(Turning { before, after }) = steepest else { break };

        let step = before.step.midpoint(after.step);
        let position = futures.partition_point(|known| known.step < step);
        futures.insert(position, continue_from(run, step, count));
    }
    futures
}

/// Runs `tried` continuations from one step.
fn continue_from(run: &FailingRun<'_>, step: u64, tried: u32) -> Futures {
    let FailingRun { runner, case, .. } = run;

    let mut failed = 0;
    for continuation in 0..tried {
        let seed = mix(mix(case.seed.0, step), continuation.into());
        let schedule = alternative_faults(runner.scenario(), case, seed);
        let branch =
            Branch { after_steps: step, seed, network: schedule.links, faults: schedule.faults };

        let outcome = runner.with_step_limit(run.steps * MAX_GROWTH).branching(&branch).judge(case);
        failed += u32::from(run.recurs_in(&outcome.verdict));
    }

    let record = runner.with_step_limit(step).trace(case).record;
    Futures { step, events: record.events.len(), failed, tried }
}
