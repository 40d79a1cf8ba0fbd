//! Runs one case on the heap engine and checks it.

pub use super::outcome::{Outcome, Record};
#[doc(hidden)]
pub use super::panic::{Panic, catch};
#[doc(hidden)]
pub use super::watch::{Live, Turn, Watch};

use super::look::StateRecorder;
use super::measure::Sample;
use super::monitor::Monitor;
use super::planted::{Planted, unknown_mutant};
use super::scenario::{CaseFor, Run, Scenario};
use super::shape::{Expected, time_to_end};
use checkers::Verdict;
use node::Node;
use std::borrow::Cow;
use std::sync::PoisonError;
use std::time::Duration;
use world::{CaseOf, End, Make, Misuse, Mutant, Scene, World};

/// Runs a case and checks it. A panic in a node or in the scenario is reported as a violation.
#[doc(alias = "run_case")]
pub fn judge<S: Scenario>(scenario: &S, case: &CaseFor<S>) -> Outcome {
    judge_with(scenario, case, Watch::default()).0
}

/// Like [`judge`], but also records every event. The outcome is the same.
pub fn judge_recorded<S: Scenario>(scenario: &S, case: &CaseFor<S>) -> (Outcome, Record) {
    judge_with(scenario, case, Watch { record: true, ..Watch::default() })
}

impl Watch<'_> {
    /// Turns a violation found by the ignored checker into a pass.
    fn filter(&self, verdict: Verdict) -> Verdict {
        let ignored = verdict.anomaly().is_some_and(|a| self.ignored_checker == Some(&*a.checker));
        if ignored { Verdict::Holds } else { verdict }
    }
}

/// Runs a case on the scenario's protocol, or on the planted bug that the case names.
pub(crate) fn judge_with<S: Scenario>(
    scenario: &S,
    case: &CaseFor<S>,
    watch: Watch<'_>,
) -> (Outcome, Record) {
    let Some(Mutant::Own(id)) = &case.mutant else {
        let mut world = World::new(case);
        if let Some(loss) = watch.loss {
            world.inspect_effects(super::round_trip::inspector(case.seed.0, loss.clone()));
        }
        return run(scenario, world, case, watch);
    };
    match scenario.mutants().iter().find(|planted| planted.id == id) {
        Some(planted) => planted.run(case, watch),
        None => (Outcome::unknown(unknown_mutant(&scenario.name(), id)), Record::default()),
    }
}

impl<Op: 'static, Config: 'static> Planted<Op, Config> {
    /// Creates a planted bug whose nodes `make` creates. Only `invariant`, `progress`, `check` and
    /// `measure` of `scenario` are used; the cases come from the correct scenario.
    pub fn new<S, N>(
        id: &'static str,
        about: String,
        expected: Expected,
        scenario: S,
        make: Make<N>,
    ) -> Self
    where
        N: Node<Op = Op, Config = Config>,
        S: Scenario<Node = N>,
    {
        let run = move |case: &_, watch: Watch<'_>| {
            run(&scenario, World::made_by(case, make), case, watch)
        };
        Self { id, about, expected, run: Some(Box::new(run)) }
    }
}

/// Runs `world`, which was created from `case`, to its end and checks it.
fn run<S: Scenario>(
    scenario: &S,
    mut world: World<S::Node>,
    case: &CaseFor<S>,
    watch: Watch<'_>,
) -> (Outcome, Record) {
    // Checks may inspect the case's faults, so include those added when the run branches.
    let other = watch.turn.map(|turn| {
        let faults = case.faults.iter().chain(&turn.faults).cloned().collect();
        CaseFor::<S> { network: turn.links.clone(), faults, ..case.clone() }
    });
    let case = other.as_ref().unwrap_or(case);
    if watch.record {
        world.record();
    }
    if watch.sketch.is_some() {
        world.sketch();
    }
    if let Some(steps) = watch.steps {
        world.limit_steps(steps);
    }
    let mut live = watch.live.map(|live| live.lock().unwrap_or_else(PoisonError::into_inner));
    if let Some(live) = &live {
        world.schedule(live.longest_hold);
    }
    // The digest at the case's `end_at`, if the run is extended beyond it.
    let mut digest = None;
    let judged = catch(|| {
        let mut invariant = scenario.invariant();
        let branch_step = watch.turn.map_or(u64::MAX, |turn| turn.after);
        let mut look = watch.look.map(StateRecorder::new);
        let mut monitor = watch.monitor.then(Monitor::default);
        loop {
            if let Some(live) = &mut live
                && let Some(now) = live.scheduler.act(&mut world)
                && has_settled(scenario, &world, case, now)
            {
                live.settled_at = Some(now);
                return (Verdict::Holds, Vec::new());
            }
            if !world.step() {
                break;
            }
            if let Some(look) = &mut look {
                look.step(&world, &|node| scenario.shown(node));
            }
            if let Some(monitor) = monitor.as_mut().filter(|it| it.is_due(world.now())) {
                monitor.poll(world.now(), scenario.pending(&world));
            }
            if let Some(turn) = watch.turn.filter(|_| world.steps() == branch_step) {
                world.diverge(turn.seed, &turn.links, &turn.faults);
            }
            if let Verdict::Violated(anomaly) = invariant(&world)
                && watch.ignored_checker != Some(&*anomaly.checker)
            {
                return (Verdict::Violated(anomaly), Vec::new());
            }
        }
        let scheduled = live.as_ref().map(|_| scheduled_case(&world, case));
        let judge = |world: &World<S::Node>| {
            if world.end() == End::Steps && !world.is_livelocked() {
                return (too_long(world.steps(), world.now()), Vec::new());
            }
            let run = Run { case: scheduled.as_ref().unwrap_or(case), scene: world };
            conclude(scenario, &run, ended_by(world.end(), world.misused()), |verdict| {
                watch.filter(verdict)
            })
        };
        let (mut verdict, mut samples) = judge(&world);
        // An unfinished operation can look like a violation, such as missing money or diverged
        // replicas.
        if verdict.is_violated() && world.prolong(time_to_end(case)) {
            digest = Some(world.digest());
            world.run();
            (verdict, samples) = judge(&world);
        }
        if let Some(monitor) = monitor.filter(|_| verdict.holds()) {
            samples.extend(monitor.end(world.now()));
        }
        (verdict, samples)
    });
    let (verdict, samples) = judged.unwrap_or_else(|panic| {
        world.trace_panic();
        (panic.verdict(world.running()), Vec::new())
    });
    if let Some(live) = &mut live {
        live.decisions = world.decisions();
    }
    let run = Run { case, scene: &world };
    let outcome = Outcome {
        verdict,
        digest: digest.unwrap_or_else(|| world.digest()),
        ended_at: world.now(),
        steps: world.steps(),
        deliveries: world.deliveries(),
        operations: run.counts(),
        errors: run.errors(),
        effective: world.effective(),
        marks: marks(world.marks()),
        uses: world.uses(),
        samples,
    };
    if let Some(sketch) = watch.sketch {
        *sketch.lock().unwrap_or_else(PoisonError::into_inner) = world.outline();
    }
    let record = match watch.record {
        false => Record::default(),
        true => Record {
            events: world.events().to_vec(),
            drawn: world.drawn().to_vec(),
            missed: world.missed(),
        },
    };
    (outcome, record)
}

/// Returns `case` with the scheduler's decisions so far applied to it.
fn scheduled_case<N: Node>(world: &World<N>, case: &CaseOf<N>) -> CaseOf<N> {
    let mut case = case.clone();
    world.decisions().apply(&mut case);
    case
}

/// Returns whether a scheduled run passes its final checks if it ends at `now`.
fn has_settled<S: Scenario>(
    scenario: &S,
    world: &World<S::Node>,
    case: &CaseFor<S>,
    now: u64,
) -> bool {
    let case = CaseFor::<S> { end_at: Duration::from_nanos(now), ..scheduled_case(world, case) };
    let run = Run { case: &case, scene: world };
    world.end() == End::Running && scenario.progress(&run).holds() && scenario.check(&run).holds()
}

fn marks(counted: &[(&'static str, u32)]) -> Vec<(Cow<'static, str>, u32)> {
    counted.iter().map(|(mark, times)| (Cow::Borrowed(*mark), *times)).collect()
}

/// Runs the scenario's final checks and measurements, unless `so_far` is a violation. `filter` is
/// applied to each verdict.
#[doc(hidden)]
pub fn conclude<S: Scenario>(
    scenario: &S,
    run: &Run<S::Node>,
    so_far: Verdict,
    filter: impl Fn(Verdict) -> Verdict,
) -> (Verdict, Vec<Sample>) {
    let checked = filter(so_far).and_then(|| filter(scenario.check(run)));
    let verdict = checked.and_then(|| filter(scenario.progress(run)));
    let samples = if verdict.holds() { scenario.measure(run) } else { Vec::new() };
    (verdict, samples)
}

/// Returns the verdict of a run that hit the step limit while virtual time was still advancing. Its
/// final checks must not run, because they expect the operations to have ended.
pub(crate) fn too_long(steps: u64, now: u64) -> Verdict {
    let time = Duration::from_nanos(now);
    Verdict::Unknown(format!(
        "the run reached its limit of {steps} steps after {time:.0?} of virtual time, which was \
         still advancing: shorten the case, or lengthen the periods of its timers"
    ))
}

/// Like [`ended`], but names the invalid effect that ended the run.
fn ended_by(end: End, misuse: Option<Misuse>) -> Verdict {
    match (end, misuse) {
        (End::Misuse(node), Some(what)) => no_such_way(format!("{node} {what}")),
        _ => ended(end),
    }
}

/// Returns the violation for a node that requested an invalid effect.
#[doc(hidden)]
pub fn no_such_way(message: String) -> Verdict {
    Verdict::violated("engine", "no such way", message)
}

/// Returns the verdict implied by how a run ended.
#[doc(hidden)]
pub fn ended(end: End) -> Verdict {
    match end {
        End::Running | End::Quiet | End::Time => Verdict::Holds,
        End::Steps => Verdict::violated(
            "progress",
            "livelock",
            "the run does not end: time stands still, or too many events are waiting",
        ),
        End::Misuse(node) => no_such_way(format!(
            "{node} answers a request that no client has sent, or sends to a node that does not \
             exist"
        )),
    }
}
