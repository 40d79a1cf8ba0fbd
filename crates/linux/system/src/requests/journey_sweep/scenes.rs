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
use history::requests::{Outcome, Requests};
use service::Service;
use service::judging::Rehearsals;
use service::scenario::scenes::set_scene;
use service::scenario::sweep::setup_time;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use test_runner::Outlook;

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
    rehearsal: Rehearsal,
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
    pub(super) outlook: Arc<Outlook>,
    jobs: usize,
    all: Vec<OnceLock<Result<Scene, Obstacle>>>,
}

impl Probed {
    /// Returns whether it can interfere with another write. A login that only reads cannot.
    fn has_effect(&self) -> bool {
        self.is_visible || self.target.has_commit()
    }
}

impl Scene {
    pub(super) fn partners<'a>(&self, all: &'a [Meeting]) -> impl Iterator<Item = &'a Probed> {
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
    pub(super) fn new(
        engine: Arc<dyn Rehearsals>,
        judge: Arc<SerialJudge>,
        outlook: Arc<Outlook>,
        jobs: usize,
    ) -> Self {
        let all = judge.requests().list.iter().map(|_| OnceLock::new()).collect();
        Self { engine, judge, outlook, jobs, all }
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

        let journey = Journey::current().expect("only a recorded journey has writes");
        let recorded = journey.exchange(journey.writes[index]).response.status;
        let entry = self.judge.alone(&*runs, index)?;
        if entry.reply.status != Some(recorded) {
            let words = Vec::from_iter(entry.reply.text.split_whitespace()).join(" ");
            let live = one_line(format!("{} {words}", entry.reply.summary).trim_end());
            return Err(Obstacle::NotReplayed(format!(
                "the script got {recorded}, a replay {live}"
            )));
        }
        let is_visible = self.judge.is_visible(&*runs, index)?;

        let time = self.requests().wait + (entry.end - entry.start);
        let rehearsal = Rehearsal::new(&*self.engine, idle, entry.start, time);
        let target =
            rehearsal.as_ref().and_then(|rehearsal| self.rehearse(rehearsal, &[index], time));
        let Some((rehearsal, target)) = rehearsal.zip(target) else {
            let why = "a run without faults fails: check `final` and the assertions";
            return Err(Obstacle::NoModel(why.to_owned()));
        };

        let mut scene =
            Scene { own: Probed { index, is_visible, target }, repeated: Vec::new(), rehearsal };
        let previous = index.checked_sub(1).and_then(|previous| self.probe(&scene, previous));
        scene.repeated.extend(previous.filter(|write| write.is_visible).map(|write| write.target));

        // No scene follows the last write.
        if index + 1 == self.all.len() && is_visible {
            let second = self.rehearse(&scene.rehearsal, &[index, index], time);
            scene.repeated.extend(second.filter(|target| target.has_commit()));
        }
        Ok(scene)
    }

    fn rehearse(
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

    /// Finds a scene for each of these pairs that has one.
    pub(super) fn meet(&self, service: &Service, pairs: &[Pair]) -> Vec<Meeting> {
        let mut meetings = self.in_each_scene(service, "later", |own| {
            pairs.iter().filter(|pair| pair.earlier == own).map(|pair| pair.later).collect()
        });

        // A write can succeed too early and do nothing, as the deletion of a missing row does.
        let own = |write| self.get(service, write).as_ref().ok().map(|scene| &scene.own);
        let has_met = |pair: &Pair| {
            let is_ever_visible = own(pair.later).is_some_and(|write| write.is_visible);
            meetings.iter().any(|Meeting { scene, partner }| {
                *scene == pair.earlier
                    && partner.index == pair.later
                    && (partner.is_visible || !is_ever_visible)
            })
        };
        let mut unmet = pairs.to_vec();
        unmet.retain(|pair| own(pair.earlier).is_some_and(Probed::has_effect) && !has_met(pair));

        meetings.extend(self.in_each_scene(service, "earlier", |own| {
            unmet.iter().filter(|pair| pair.later == own).map(|pair| pair.earlier).collect()
        }));
        self.outlook.set_stage(None);
        meetings
    }

    /// Tries the `candidates` for the partners of each write. The progress line says `which`.
    fn in_each_scene(
        &self,
        service: &Service,
        which: &str,
        candidates: impl Fn(usize) -> Vec<usize> + Sync,
    ) -> Vec<Meeting> {
        let count = self.all.len();
        let started = AtomicUsize::new(0);

        let visit = |&write: &usize| {
            let number = started.fetch_add(1, Ordering::Relaxed) + 1;
            let stage = format!("planning: write {number} of {count}, with {which} ones");
            self.outlook.set_stage(Some(stage));

            let scene = self.get(service, write).as_ref().ok();
            let Some(scene) = scene.filter(|scene| scene.own.has_effect()) else {
                return Vec::new();
            };

            let mut partners = Vec::from_iter(
                candidates(write).into_iter().filter_map(|other| self.probe(scene, other)),
            );
            partners.retain(|other| other.is_visible || other.has_effect() && scene.own.is_visible);
            partners.into_iter().map(|partner| Meeting { scene: write, partner }).collect()
        };

        let writes = Vec::from_iter(0..count);
        process_pool::parallel_map(self.jobs, &writes, visit).into_iter().flatten().collect()
    }
}
