//! One run of one case, from the first event to the verdict.

use crate::generate;
use crate::look::{Look, Seen};
use crate::measure::Sample;
use crate::monitor::Monitor;
use crate::planted;
use crate::scenario::{CaseFor, Run, Scenario};
use checkers::{Anomaly, Verdict};
use node::NodeId;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, Once, PoisonError};
use world::{
    Drawn, End, Fault, Faults, Misuse, Network, Outline, Scene, TraceEvent, Uses, Went, World,
};

/// The result of a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// The scenario's verdict.
    pub verdict: Verdict,
    /// The digest of its trace.
    pub digest: u64,
    /// Virtual nanoseconds at its end.
    pub ended_at: u64,
    /// Steps of the engine.
    pub steps: u64,
    /// Messages that arrived.
    pub deliveries: u64,
    /// Operations begun, and those that took effect.
    pub operations: (u32, u32),
    /// Where no operation took effect: why not, each reason counted.
    #[serde(default)]
    pub errors: Vec<(String, u32)>,
    /// Fault kinds that changed what happened.
    pub effective: Faults,
    /// The marks that were reached, with their counts.
    pub marks: Vec<(Cow<'static, str>, u32)>,
    /// What nodes made use of.
    pub uses: Uses,
    /// What was measured, if it holds.
    pub samples: Vec<Sample>,
}

impl Outcome {
    /// The outcome of a case that was not run.
    pub fn unknown(reason: String) -> Self {
        Self::of(Verdict::Unknown(reason))
    }

    /// The outcome of a failed run for which there are no statistics.
    pub fn violated(
        checker: &'static str,
        class: &'static str,
        message: impl Into<String>,
    ) -> Self {
        Self::of(Verdict::violated(checker, class, message))
    }

    /// A verdict, and nothing else.
    fn of(verdict: Verdict) -> Self {
        Self {
            verdict,
            digest: 0,
            ended_at: 0,
            steps: 0,
            deliveries: 0,
            operations: (0, 0),
            errors: Vec::new(),
            effective: Faults::NONE,
            marks: Vec::new(),
            uses: Uses::default(),
            samples: Vec::new(),
        }
    }
}

/// The details of a run, for stories and pages.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// Every event.
    pub events: Vec<TraceEvent>,
    /// The random fates, as placed faults.
    pub drawn: Vec<Drawn>,
    /// Placed faults that found nothing to strike.
    pub missed: Vec<Fault>,
}

/// Runs a case and judges it. A panic in a node or in the scenario is a finding.
pub fn judge<S: Scenario>(scenario: &S, case: &CaseFor<S>) -> Outcome {
    watched(scenario, case, Watch::default()).0
}

/// As [`judge`], and keeps every event. The outcome is the same.
pub fn judge_recorded<S: Scenario>(scenario: &S, case: &CaseFor<S>) -> (Outcome, Record) {
    watched(scenario, case, Watch { record: true, ..Watch::default() })
}

/// What to collect from a run besides its outcome.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch<'a> {
    /// Every event.
    pub(crate) record: bool,
    /// The run in brief.
    pub(crate) sketch: Option<&'a Mutex<Outline>>,
    /// Another bound on the engine's steps.
    pub(crate) steps: Option<u64>,
    /// A checker whose findings do not count.
    pub(crate) deaf_to: Option<&'a str>,
    /// Another future than the case's.
    pub(crate) turn: Option<&'a Turn>,
    /// What an operator watches ([`Scenario::pending`]), among the samples.
    pub(crate) monitor: bool,
    /// Who acts while it goes on.
    pub(crate) live: Option<&'a Mutex<Live>>,
    /// Where nodes' states and logs are kept, of a run that records.
    pub(crate) look: Option<&'a Mutex<Vec<Seen>>>,
}

/// The step at which a run departs from its case, and how it continues.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Turn {
    /// After so many steps of the engine.
    pub(crate) after: u64,
    /// Its dice from then on.
    pub(crate) seed: u64,
    /// What its links are drawn as.
    pub(crate) links: Network,
    /// In place of the faults that have not struck yet.
    pub(crate) faults: Vec<Fault>,
}

/// What somebody does between two steps of a run.
pub(crate) type React = dyn FnMut(&mut dyn world::Stage) + Send;

/// An observer that can intervene in a run.
#[doc(hidden)]
pub struct Live {
    pub(crate) react: Box<React>,
    /// What became of the case.
    pub(crate) went: Went,
}

impl fmt::Debug for Live {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Live").field("went", &self.went).finish_non_exhaustive()
    }
}

impl Watch<'_> {
    /// What is left of a verdict.
    fn hear(&self, verdict: Verdict) -> Verdict {
        let unheard = verdict.anomaly().is_some_and(|a| self.deaf_to == Some(&*a.checker));
        if unheard { Verdict::Holds } else { verdict }
    }
}

/// Runs a case on the right node, or on the broken one that it names.
pub(crate) fn watched<S: Scenario>(
    scenario: &S,
    case: &CaseFor<S>,
    watch: Watch<'_>,
) -> (Outcome, Record) {
    match planted::own(scenario, case.mutant.as_ref()) {
        Ok(None) => run(scenario, World::new(case), case, watch),
        Ok(Some(planted)) => planted.run(case, watch),
        // Whoever reads a case refuses it before this.
        Err(reason) => (Outcome::unknown(reason), Record::default()),
    }
}

/// Runs a world of this case to its end.
pub(crate) fn run<S: Scenario>(
    scenario: &S,
    mut world: World<S::Node>,
    case: &CaseFor<S>,
    watch: Watch<'_>,
) -> (Outcome, Record) {
    // Judges may ask what could go wrong.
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
    if live.is_some() {
        world.watch();
    }
    // Of the run as long as the case has it.
    let mut digest = None;
    let judged = catch(|| {
        let mut invariant = scenario.invariant();
        let turning = watch.turn.map_or(u64::MAX, |turn| turn.after);
        let mut look = watch.look.map(Look::new);
        let mut monitor = watch.monitor.then(Monitor::default);
        while world.step() {
            if let Some(look) = &mut look {
                look.step(scenario, &world);
            }
            if let Some(monitor) = monitor.as_mut().filter(|it| it.is_due(world.now())) {
                monitor.look(world.now(), scenario.pending(&world));
            }
            if let Some(turn) = watch.turn.filter(|_| world.steps() == turning) {
                world.diverge(turn.seed, &turn.links, &turn.faults);
            }
            if let Some(live) = &mut live {
                (live.react)(&mut world);
            }
            if watch.sketch.is_some() && !world.is_healed() {
                world.sketch_phase(scenario.phase(&world));
            }
            if let Verdict::Violated(anomaly) = invariant(&world)
                && watch.deaf_to != Some(&*anomaly.checker)
            {
                return (Verdict::Violated(anomaly), Vec::new());
            }
        }
        let went = live.as_ref().map(|_| {
            let mut case = case.clone();
            case.take_in(&world.went());
            case
        });
        let judge = |world: &World<S::Node>| {
            let run = Run { case: went.as_ref().unwrap_or(case), scene: world };
            conclude(scenario, &run, ended_by(world.end(), world.misused()), |verdict| {
                watch.hear(verdict)
            })
        };
        let (mut verdict, mut samples) = judge(&world);
        // Half of an operation can look like anything: money that is gone, replicas that differ.
        if verdict.is_violated() && world.prolong(generate::time_to_end(case)) {
            digest = Some(world.digest());
            world.run();
            (verdict, samples) = judge(&world);
        }
        if let Some(monitor) = monitor.filter(|_| verdict.holds()) {
            samples.extend(monitor.end(world.now()));
        }
        (verdict, samples)
    });
    let (verdict, samples) =
        judged.unwrap_or_else(|panic| (panic.verdict(world.running()), Vec::new()));
    if let Some(live) = &mut live {
        live.went = world.went();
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

fn marks(counted: &[(&'static str, u32)]) -> Vec<(Cow<'static, str>, u32)> {
    counted.iter().map(|(mark, times)| (Cow::Borrowed(*mark), *times)).collect()
}

/// Runs the scenario's final checks and measurements on a run that has not failed so far. `hear`
/// filters each verdict.
pub fn conclude<S: Scenario>(
    scenario: &S,
    run: &Run<S::Node>,
    so_far: Verdict,
    hear: impl Fn(Verdict) -> Verdict,
) -> (Verdict, Vec<Sample>) {
    let checked = hear(so_far).and_then(|| hear(scenario.check(run)));
    let verdict = checked.and_then(|| hear(scenario.progress(run)));
    let samples = if verdict.holds() { scenario.measure(run) } else { Vec::new() };
    (verdict, samples)
}

/// As [`ended`], and says what a node did that ended the run.
fn ended_by(end: End, misuse: Option<Misuse>) -> Verdict {
    match (end, misuse) {
        (End::Misuse(node), Some(what)) => no_such_way(format!("{node} {what}")),
        _ => ended(end),
    }
}

/// The verdict on a node that asked for an impossible effect.
pub fn no_such_way(message: String) -> Verdict {
    Verdict::violated("engine", "no such way", message)
}

/// The verdict that follows from how a run ended.
pub fn ended(end: End) -> Verdict {
    match end {
        End::Running | End::Quiet | End::Time => Verdict::Holds,
        End::Steps => Verdict::violated(
            "progress",
            "livelock",
            "the run does not end: it exceeds the limit on steps or waiting events",
        ),
        End::Misuse(node) => no_such_way(format!(
            "{node} answers a request that no client has sent, or sends to a node that does not \
             exist"
        )),
    }
}

/// A panic that was caught.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Panic {
    /// What it said.
    pub message: String,
    /// File and line.
    pub place: String,
}

thread_local! {
    static CATCHING: Cell<bool> = const { Cell::new(false) };
    static CAUGHT: RefCell<Option<Panic>> = const { RefCell::new(None) };
}

/// Runs `f` and catches a panic without printing it. It is reported as a finding later.
///
/// # Errors
/// The panic.
pub fn catch<T>(f: impl FnOnce() -> T) -> Result<T, Panic> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !CATCHING.get() {
                return before(info);
            }
            let place = info.location().map_or(String::new(), |at| {
                let file = at.file().rsplit('/').next().unwrap_or_default();
                format!("{file}:{}", at.line())
            });
            CAUGHT.set(Some(Panic { message: message(info.payload()), place }));
        }));
    });
    let before = CATCHING.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(f));
    CATCHING.set(before);
    result.map_err(|payload| {
        CAUGHT.take().unwrap_or_else(|| Panic { message: message(&*payload), place: String::new() })
    })
}

fn message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| payload.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic".into())
}

impl Panic {
    /// As a finding: in a node, or in the scenario.
    pub fn verdict(self, running: Option<NodeId>) -> Verdict {
        let who = running.map_or("the scenario".to_owned(), |node| node.to_string());
        Verdict::Violated(Anomaly {
            checker: "panic".into(),
            class: "panic".into(),
            place: self.place.clone().into(),
            message: format!("{who} panics at {}: {}", self.place, self.message),
        })
    }
}
