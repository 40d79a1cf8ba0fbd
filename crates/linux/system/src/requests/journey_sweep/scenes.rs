//! Finds where each write of a journey can be tested, and which other writes can race with it.
//!
//! A *scene* is the moment of the script just before a write, which is the scene's *own* write.
//! That must succeed there as it did for the script. Another write is a *partner* if it succeeds
//! there too. A write is *visible* if a read shows its effect.
//!
//! Take a script that creates an order, and then pays for it. Of such a pair, the later write is
//! first tried in the scene of the earlier one. The payment fails there, because its order does not
//! exist yet. So the earlier write is tried in the later scene, where it creates a second order.
//!
//! Only runs decide this. Sessions and users connect nearly all writes, so an analysis of their
//! conflicts would save little. A write is identified by its index among the journey's requests.

use super::passes::Pair;
use crate::requests::journey::Journey;
use crate::requests::judge::SerialJudge;
use crate::sweep::calls::{Baseline, TracedCall};
use checkers::Verdict;
use explorer::output::one_line;
use history::requests::{COLD, Entry, Outcome, Request, Requests};
use service::Processes;
use service::Service;
use service::scenario::scenes::set_scene;
use service::scenario::sweep::setup_time;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The number of scenes before its place in the script in which a refused request is tried. An
/// earlier write usually causes the refusal, for example by taking the last seat.
const SCENES_BEFORE_REFUSAL: usize = 10;
/// The number of scenes after its place in the script in which a refused request is tried.
const SCENES_AFTER_REFUSAL: usize = 2;

/// A write that succeeds in a scene, with what it does there.
pub(super) struct Write {
    pub(super) index: usize,
    pub(super) is_visible: bool,
    /// Its messages and disk writes there.
    pub(super) traced: Arc<TracedCall>,
}

/// A scene that can be tested.
pub(super) struct Scene {
    pub(super) own: Write,
    /// Writes that have already run once, and are raced against a copy of themselves. A second run
    /// may take another code path, such as an update in place of an insert.
    pub(super) repeated: Vec<Arc<TracedCall>>,
    /// The idle system at this moment.
    pub(super) baseline: Baseline,
    /// The time that its own write takes, including its background work.
    pub(super) settling_time: Duration,
    /// The entries of `mask` that leave something out of its state.
    used_masks: BTreeSet<String>,
}

/// The reason why a write is not tested.
pub(super) enum Obstacle {
    /// The replayed write gets a different HTTP status than the script did.
    NotReplayed(String),
    /// The serial runs of its scene fail, or disagree.
    NoModel(String),
}

/// A write that succeeds in the scene of another.
pub(super) struct Partner {
    /// The index of the scene's own write.
    pub(super) scene: usize,
    pub(super) write: Write,
}

/// The scenes of a journey. Each takes several runs, and is prepared when it is first needed.
pub(super) struct Scenes {
    engine: Arc<Processes>,
    judge: Arc<SerialJudge>,
    all: Vec<OnceLock<Result<Scene, Obstacle>>>,
}

impl Write {
    /// Returns whether this write can interfere with another. A login that only reads cannot. A
    /// *link*, a GET that redirects, can do so even without a commit, because it may put old data
    /// in a cache.
    pub(super) fn has_effect(&self) -> bool {
        self.is_visible || self.traced.has_commit() || journey().is_link(self.index)
    }
}

impl Scene {
    /// Returns this scene's partners, out of those of all scenes.
    pub(super) fn partners<'a>(&self, all: &[&'a Partner]) -> impl Iterator<Item = &'a Write> {
        all.iter().filter(|partner| partner.scene == self.own.index).map(|partner| &partner.write)
    }
}

impl From<Verdict> for Obstacle {
    fn from(verdict: Verdict) -> Self {
        Self::NoModel(match verdict {
            Verdict::Unknown(why) => why,
            other => other.anomaly().map_or_default(ToString::to_string),
        })
    }
}

impl Scenes {
    pub(super) fn new(engine: Arc<Processes>, judge: Arc<SerialJudge>) -> Self {
        let count = Journey::current().map_or(0, |journey| journey.writes.len());
        Self { engine, judge, all: (0..count).map(|_| OnceLock::new()).collect() }
    }

    /// Returns all requests of the journey: its writes, the refused ones, and one for the reads.
    pub(super) fn requests(&self) -> &'static Requests {
        &service::recording::current().expect("the first run has recorded the journey").requests
    }

    /// Returns the requests that have a scene.
    pub(super) fn writes(&self) -> &'static [Request] {
        &self.requests().list[..self.all.len()]
    }

    /// Returns the scene before a write, and prepares it if needed.
    pub(super) fn get(&self, service: &Service, write: usize) -> &Result<Scene, Obstacle> {
        self.all[write].get_or_init(|| self.prepare(service, write))
    }

    /// Returns a scene only if it has been prepared.
    pub(super) fn known(&self, write: usize) -> Option<&Result<Scene, Obstacle>> {
        self.all[write].get()
    }

    /// Prepares all scenes, and returns those without an obstacle.
    pub(super) fn usable(&self, service: &Service) -> Vec<&Scene> {
        (0..self.all.len()).filter_map(|write| self.get(service, write).as_ref().ok()).collect()
    }

    /// Returns the entries of `mask` that name no read, and leave nothing out in these scenes.
    pub(super) fn unused_masks(&self, scenes: &[&Scene]) -> Vec<&String> {
        let reads = &journey().reads;
        let is_used = |entry: &String| {
            reads.iter().any(|read| read.name == *entry)
                || scenes.iter().any(|scene| scene.used_masks.contains(entry))
        };
        self.judge.declared_masks().iter().filter(|entry| !is_used(entry)).collect()
    }

    /// Replays the script up to a write, and runs that write alone.
    fn prepare(&self, service: &Service, index: usize) -> Result<Scene, Obstacle> {
        let mut idle_case = service.calm_case(Vec::new(), setup_time(service));
        set_scene(&mut idle_case, Some(&self.requests().list[index].name));
        let runs = self.engine.runs(&idle_case);

        let result = self.judge.alone(&*runs, index)?;
        check_status(index, &result)?;
        let is_visible = self.judge.is_visible(&*runs, index)?;
        let used_masks = self.judge.used_masks(&*runs)?;

        let failed = || {
            let why = "a run without faults fails: check `final` and the assertions";
            Obstacle::NoModel(why.to_owned())
        };
        let settling_time = self.settling_time(&result);
        let baseline = Baseline::new(&self.engine, idle_case, result.start, settling_time)
            .ok_or_else(failed)?;
        let traced = self.trace(&baseline, &[index], settling_time).ok_or_else(failed)?;

        let own = Write { index, is_visible, traced };
        let mut scene = Scene { own, repeated: Vec::new(), baseline, settling_time, used_masks };
        scene.repeated = self.repeated_writes(&scene);
        Ok(scene)
    }

    /// Traces the writes that can run for a second time in a scene.
    fn repeated_writes(&self, scene: &Scene) -> Vec<Arc<TracedCall>> {
        let index = scene.own.index;
        let mut repeated = Vec::new();

        // The script has just made the previous write.
        if index > 0
            && let Some(previous) = self.try_write(scene, index - 1)
            && previous.is_visible
        {
            repeated.push(previous.traced);
        }

        // No scene follows the last write, so it is repeated in its own.
        if index + 1 == self.all.len()
            && scene.own.is_visible
            && let Some(second) = self.trace(&scene.baseline, &[index, index], scene.settling_time)
            && second.has_commit()
        {
            repeated.push(second);
        }
        repeated
    }

    /// Returns the baseline of a scene in which no read has filled a cache yet, if its own write
    /// succeeds and is visible there too.
    pub(super) fn with_cold_caches(&self, scene: &Scene) -> Option<Baseline> {
        let mut idle_case = scene.baseline.idle_case.clone();
        set_scene(&mut idle_case, Some(&format!("{}{COLD}", scene.own.traced.name)));

        let runs = self.engine.runs(&idle_case);
        let result = self.judge.alone(&*runs, scene.own.index).ok()?;
        let is_visible = self.judge.is_visible(&*runs, scene.own.index).ok()?;
        if result.reply.outcome != Outcome::Acknowledged || !is_visible {
            return None;
        }
        Baseline::new(&self.engine, idle_case, result.start, scene.settling_time)
    }

    /// Runs some requests in turn, and lists the steps of the last. Returns `None` if that fails.
    pub(super) fn trace(
        &self,
        baseline: &Baseline,
        requests: &[usize],
        time_per_request: Duration,
    ) -> Option<Arc<TracedCall>> {
        baseline.trace(&self.engine, self.requests(), requests, time_per_request).map(Arc::new)
    }

    /// Runs a write alone in a scene. Returns `None` unless it succeeds there.
    pub(super) fn try_write(&self, scene: &Scene, index: usize) -> Option<Write> {
        let runs = self.engine.runs(&scene.baseline.idle_case);
        let result = self.judge.alone(&*runs, index).ok()?;
        if result.reply.outcome != Outcome::Acknowledged {
            return None;
        }

        let is_visible = self.judge.is_visible(&*runs, index).ok()?;
        let traced = self.trace(&scene.baseline, &[index], self.settling_time(&result))?;
        Some(Write { index, is_visible, traced })
    }

    fn settling_time(&self, result: &Entry) -> Duration {
        self.requests().wait + (result.end - result.start)
    }

    /// Returns a scene's partners among the later writes of its pairs.
    pub(super) fn later_partners(&self, scene: &Scene, pairs: &[Pair]) -> Vec<Partner> {
        let own_pairs = pairs.iter().filter(|pair| pair.earlier == scene.own.index);
        self.partners_among(scene, own_pairs.map(|pair| pair.later))
    }

    /// Returns a scene's partners among the earlier writes of its pairs. A pair is left out if
    /// `known` shows that it races in the earlier scene already.
    pub(super) fn earlier_partners(
        &self,
        service: &Service,
        scene: &Scene,
        pairs: &[Pair],
        known: &[&Partner],
    ) -> Vec<Partner> {
        let own = &scene.own;
        // A write can succeed too early and do nothing, as the deletion of a missing row does.
        let does_its_work = |write: &Write| write.is_visible || !own.is_visible;
        let races_already = |earlier: usize| {
            let mut partners = known.iter().filter(|partner| partner.scene == earlier);
            partners
                .any(|partner| partner.write.index == own.index && does_its_work(&partner.write))
        };
        let has_effect =
            |write| self.get(service, write).as_ref().is_ok_and(|scene| scene.own.has_effect());

        let own_pairs = pairs.iter().filter(|pair| pair.later == own.index);
        let earlier = own_pairs.map(|pair| pair.earlier);
        self.partners_among(
            scene,
            earlier.filter(|&write| has_effect(write) && !races_already(write)),
        )
    }

    /// Returns a scene's partners among the requests that the script saw refused near it.
    pub(super) fn refused_partners(&self, scene: &Scene) -> Vec<Partner> {
        let is_near = |request: &usize| {
            let step = journey().step_of(*request);
            let next_write = journey().writes.partition_point(|write| Some(*write) < step);
            let first = next_write.saturating_sub(SCENES_BEFORE_REFUSAL);
            (first..next_write + SCENES_AFTER_REFUSAL).contains(&scene.own.index)
        };
        self.partners_among(scene, journey().refused_requests().filter(is_near))
    }

    /// Tries writes in a scene, and keeps those whose race with its own write could show a bug:
    /// both have an effect, and at least one is visible.
    fn partners_among(&self, scene: &Scene, writes: impl Iterator<Item = usize>) -> Vec<Partner> {
        let mut partners = Vec::new();
        for index in writes {
            if scene.own.has_effect()
                && let Some(write) = self.try_write(scene, index)
                && write.has_effect()
                && (write.is_visible || scene.own.is_visible)
            {
                partners.push(Partner { scene: scene.own.index, write });
            }
        }
        partners
    }
}

/// Checks that the replay of a write has got the same HTTP status as the script.
fn check_status(write: usize, replayed: &Entry) -> Result<(), Obstacle> {
    let recorded = journey().exchange(journey().writes[write]).response.status;
    if replayed.reply.status == Some(recorded) {
        return Ok(());
    }

    let body = Vec::from_iter(replayed.reply.text.split_whitespace()).join(" ");
    let reply = one_line(format!("{} {body}", replayed.reply.summary).trim_end());
    Err(Obstacle::NotReplayed(format!("the script got {recorded}, a replay {reply}")))
}

pub(super) fn journey() -> &'static Journey {
    Journey::current().expect("only a recorded journey has scenes")
}
