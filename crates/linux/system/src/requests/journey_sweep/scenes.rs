//! Finds the scenes of a journey that can be tested, and the writes that can meet in each.
//!
//! A *scene* is the moment before a write. Its own write must succeed there as it did for the
//! script. Another write is its *partner* if that succeeds there too. Of a pair, the later write
//! moves forward to the earlier one's scene. If it cannot, say because it needs an id that does not
//! exist yet, the earlier write is repeated in the later scene.
//!
//! Only runs decide this. Sessions and users connect nearly all writes, so an analysis of their
//! conflicts would save little.

use super::passes::Pair;
use crate::requests::journey::Journey;
use crate::requests::judge::SerialJudge;
use crate::sweep::targets::{Rehearsal, Target};
use checkers::Verdict;
use explorer::output::one_line;
use history::requests::{COLD, Outcome, Request, Requests};
use service::Service;
use service::judging::Rehearsals;
use service::scenario::scenes::set_scene;
use service::scenario::sweep::setup_time;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A write that succeeds in some scene.
pub(super) struct Probed {
    /// Its index among the journey's writes.
    pub(super) index: usize,
    /// Whether the scene's state shows its effect.
    pub(super) is_visible: bool,
    pub(super) target: Arc<Target>,
}

pub(super) struct Scene {
    pub(super) own: Probed,
    /// Writes that have run once already. A second copy may take another path, such as an update in
    /// place of an insert, so two further copies overlap.
    pub(super) repeated: Vec<Arc<Target>>,
    pub(super) rehearsal: Rehearsal,
    /// The time in which its write settles.
    pub(super) time: Duration,
    used_masks: BTreeSet<String>,
}

/// The reason why a write is not tested.
pub(super) enum Obstacle {
    /// It does not get its recorded status.
    NotReplayed(String),
    /// The serial runs of its scene fail, or disagree.
    NoModel(String),
}

/// A partner, and the index of the write whose scene it is in.
pub(super) struct Meeting {
    pub(super) scene: usize,
    pub(super) partner: Probed,
}

/// The scenes of a journey. Each takes several runs, and is prepared when it is first needed.
pub(super) struct Scenes {
    engine: Arc<dyn Rehearsals>,
    judge: Arc<SerialJudge>,
    all: Vec<OnceLock<Result<Scene, Obstacle>>>,
}

impl Probed {
    /// Returns whether it can interfere with another write. A login that only reads cannot, but a
    /// link may fill a cache.
    pub(super) fn has_effect(&self) -> bool {
        self.is_visible || self.target.has_commit() || journey().is_link(self.index)
    }
}

impl Scene {
    pub(super) fn partners<'a>(&self, all: &[&'a Meeting]) -> impl Iterator<Item = &'a Probed> {
        all.iter().filter(|meeting| meeting.scene == self.own.index).map(|meeting| &meeting.partner)
    }
}

impl From<Verdict> for Obstacle {
    fn from(verdict: Verdict) -> Self {
        Self::NoModel(match verdict {
            Verdict::Unknown(why) => why,
            other => other.anomaly().map(ToString::to_string).unwrap_or_default(),
        })
    }
}

impl Scenes {
    pub(super) fn new(engine: Arc<dyn Rehearsals>, judge: Arc<SerialJudge>) -> Self {
        let count = Journey::current().map_or(0, |journey| journey.writes.len());
        Self { engine, judge, all: (0..count).map(|_| OnceLock::new()).collect() }
    }

    /// Returns the requests that have a scene.
    pub(super) fn writes(&self) -> &'static [Request] {
        &self.requests().list[..self.all.len()]
    }

    /// Returns the entries of `mask` that name no read, and leave nothing out in these scenes.
    pub(super) fn unused_masks(&self, scenes: &[&Scene]) -> Vec<&'static String> {
        let reads = &journey().reads;
        let is_used = |entry: &String| {
            reads.iter().any(|read| read.name == *entry)
                || scenes.iter().any(|scene| scene.used_masks.contains(entry))
        };
        self.judge.declared_masks().iter().filter(|entry| !is_used(entry)).collect()
    }

    /// Returns a scene only if it has been prepared.
    pub(super) fn known(&self, write: usize) -> Option<&Result<Scene, Obstacle>> {
        self.all[write].get()
    }

    pub(super) fn requests(&self) -> &'static Requests {
        self.judge.requests()
    }

    /// Returns the scene before the write with this index.
    pub(super) fn get(&self, service: &Service, write: usize) -> &Result<Scene, Obstacle> {
        self.all[write].get_or_init(|| self.prepare(service, write))
    }

    pub(super) fn usable(&self, service: &Service) -> Vec<&Scene> {
        (0..self.all.len()).flat_map(|write| self.get(service, write)).collect()
    }

    fn prepare(&self, service: &Service, index: usize) -> Result<Scene, Obstacle> {
        let mut idle = service.calm_case(Vec::new(), setup_time(service));
        set_scene(&mut idle, Some(&self.requests().list[index].name));
        let runs = self.engine.runs(&idle);

        let recorded = journey().exchange(journey().writes[index]).response.status;
        let entry = self.judge.alone(&*runs, index)?;
        if entry.reply.status != Some(recorded) {
            let words = Vec::from_iter(entry.reply.text.split_whitespace()).join(" ");
            let live = one_line(format!("{} {words}", entry.reply.summary).trim_end());
            return Err(Obstacle::NotReplayed(format!(
                "the script got {recorded}, a replay {live}"
            )));
        }
        let is_visible = self.judge.is_visible(&*runs, index)?;
        let used_masks = self.judge.used_masks(&*runs)?;

        let time = self.requests().wait + (entry.end - entry.start);
        let rehearsal = Rehearsal::new(&*self.engine, idle, entry.start, time);
        let target =
            rehearsal.as_ref().and_then(|rehearsal| self.rehearse(rehearsal, &[index], time));
        let Some((rehearsal, target)) = rehearsal.zip(target) else {
            let why = "a run without faults fails: check `final` and the assertions";
            return Err(Obstacle::NoModel(why.to_owned()));
        };

        let own = Probed { index, is_visible, target };
        let mut scene = Scene { own, repeated: Vec::new(), rehearsal, time, used_masks };
        let previous = index.checked_sub(1).and_then(|previous| self.probe(&scene, previous));
        scene.repeated.extend(previous.filter(|write| write.is_visible).map(|write| write.target));

        // No scene follows the last write.
        if index + 1 == self.all.len() && is_visible {
            let second = self.rehearse(&scene.rehearsal, &[index, index], time);
            scene.repeated.extend(second.filter(|target| target.has_commit()));
        }
        Ok(scene)
    }

    /// Watches a scene's twin with cold caches. Returns `None` unless its write succeeds there.
    pub(super) fn cold(&self, scene: &Scene) -> Option<Rehearsal> {
        let mut idle = scene.rehearsal.idle_case.clone();
        set_scene(&mut idle, Some(&format!("{}{COLD}", scene.own.target.name)));

        let runs = self.engine.runs(&idle);
        let entry = self.judge.alone(&*runs, scene.own.index).ok()?;
        let is_visible = self.judge.is_visible(&*runs, scene.own.index).ok()?;
        if entry.reply.outcome != Outcome::Acknowledged || !is_visible {
            return None;
        }
        Rehearsal::new(&*self.engine, idle, entry.start, scene.time)
    }

    pub(super) fn rehearse(
        &self,
        rehearsal: &Rehearsal,
        context: &[usize],
        time: Duration,
    ) -> Option<Arc<Target>> {
        rehearsal.target(&*self.engine, self.requests(), context, time).map(Arc::new)
    }

    /// Tries a write in a scene. Returns `None` unless it succeeds there.
    pub(super) fn probe(&self, scene: &Scene, index: usize) -> Option<Probed> {
        let runs = self.engine.runs(&scene.rehearsal.idle_case);
        let entry = self.judge.alone(&*runs, index).ok()?;
        if entry.reply.outcome != Outcome::Acknowledged {
            return None;
        }

        let is_visible = self.judge.is_visible(&*runs, index).ok()?;
        let time = self.requests().wait + (entry.end - entry.start);
        Some(Probed { index, is_visible, target: self.rehearse(&scene.rehearsal, &[index], time)? })
    }

    /// Tries the later writes of a scene's pairs there.
    pub(super) fn meet_later(&self, scene: &Scene, pairs: &[Pair]) -> Vec<Meeting> {
        let own = pairs.iter().filter(|pair| pair.earlier == scene.own.index);
        self.meet(scene, own.map(|pair| pair.later))
    }

    /// Tries the earlier writes of a scene's pairs there, unless the two have `met`.
    pub(super) fn meet_earlier(
        &self,
        service: &Service,
        scene: &Scene,
        pairs: &[Pair],
        met: &[&Meeting],
    ) -> Vec<Meeting> {
        // A write can succeed too early and do nothing, as the deletion of a missing row does.
        let has_met = |earlier: usize| {
            met.iter().any(|Meeting { scene: place, partner }| {
                (*place, partner.index) == (earlier, scene.own.index)
                    && (partner.is_visible || !scene.own.is_visible)
            })
        };
        let has_effect =
            |write| self.get(service, write).as_ref().is_ok_and(|scene| scene.own.has_effect());

        let own = pairs.iter().filter(|pair| pair.later == scene.own.index);
        let earlier = own.map(|pair| pair.earlier);
        self.meet(scene, earlier.filter(|write| has_effect(*write) && !has_met(*write)))
    }

    /// Tries the requests that the script saw refused near a scene.
    pub(super) fn meet_refused(&self, scene: &Scene) -> Vec<Meeting> {
        /// In how many scenes before and after its own moment each is tried.
        const REACH: [usize; 2] = [10, 2];

        let is_near = |request: &usize| {
            let step = journey().step_of(*request);
            let next = journey().writes.partition_point(|write| Some(*write) < step);
            (next.saturating_sub(REACH[0])..next + REACH[1]).contains(&scene.own.index)
        };
        self.meet(scene, journey().refused_requests().filter(is_near))
    }

    fn meet(&self, scene: &Scene, candidates: impl Iterator<Item = usize>) -> Vec<Meeting> {
        candidates
            .filter(|_| scene.own.has_effect())
            .filter_map(|other| self.probe(scene, other))
            .filter(|other| other.is_visible || other.has_effect() && scene.own.is_visible)
            .map(|partner| Meeting { scene: scene.own.index, partner })
            .collect()
    }
}

pub(super) fn journey() -> &'static Journey {
    Journey::current().expect("only a recorded journey has scenes")
}
