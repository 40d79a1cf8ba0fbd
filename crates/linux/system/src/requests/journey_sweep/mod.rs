//! The sweep of a journey: which writes race in which scene, and in what order.
//!
//! A write's *scene* is the state of the system just before it, and the other writes that succeed
//! there are its *partners*. A *pair* is two different writes, which race if one is a partner in
//! the scene of the other. A write is *visible* if a read shows its effect. A scene is *usable* if
//! its write replays as recorded, and its serial runs succeed and agree. [`passes`] has more terms.
//!
//! The *sweep* tries a fault or a *hold* (a delay) at each message and disk write of a request. A
//! journey has far more such cases than `[requests]`, and most bugs are at a commit. So a search
//! has three parts, and by default runs only the first:
//!
//! 1. The *first pass* has holds and faults only at commits, for a bounded number of pairs.
//! 2. The *rest* has the other pairs, and all other steps.
//! 3. Random cases.
//!
//! Planning takes several runs in each scene, so the first pass is planned in *stages*, each just
//! before it runs. A stage is one scene in one [`Round`]. A fork server keeps the snapshot of one
//! scene, which then serves both the planning and the cases.
//!
//! For example, a journey with the visible writes `book` and then `cancel` has six stages:
//!
//! | round     | scene of `book`                        | scene of `cancel`                   |
//! |-----------|----------------------------------------|-------------------------------------|
//! | `Own`     | 0: `book` alone                        | 1: `cancel` alone                   |
//! | `Later`   | 2: with the reads, and with `cancel`   | 3: with the reads                   |
//! | `Earlier` | 4: empty, because no write is earlier  | 5: with `book`, unless 2 races them |
//!
//! - `scenes`: tries each write in its own scene, and in those of other writes
//! - `caches`: races the reads with each write
//! - `footprint`: the tables that a write touches
//! - `passes`: the cases for the writes that succeed
//! - `table`: the report

mod caches;
mod footprint;
mod passes;
mod scenes;
mod table;

use crate::requests::judge::SerialJudge;
use crate::sweep::deviation::Deviation;
use crate::sweep::most_similar;
use explorer::Data;
use node::Rng;
use passes::{Pairs, PlannedCase};
use scenes::{Partner, Scenes};
use service::Processes;
use service::Service;
use service::scenario::sweep::{Account, Size, Sweep, Tallies, position, seed_at};
use service::scenario::{ServiceCase, scenes::calls_of, scenes::scene_of};
use std::sync::{Arc, OnceLock};
use test_runner::Outlook;
use world::Seed;

/// The parts of the first pass, in their order. Each visits all scenes.
#[derive(Clone, Copy)]
enum Round {
    /// The write alone, if a read shows its effect. This gives each such write some cases early.
    Own,
    /// The write with the reads, with refused requests, and with later writes.
    Later,
    /// The write with each earlier write, unless the pair already races in the earlier scene.
    Earlier,
}

/// All rounds, each at the index of its discriminant.
const ROUNDS: [Round; 3] = [Round::Own, Round::Later, Round::Earlier];

/// Identifies a stage of the first pass.
#[derive(Clone, Copy)]
struct StageId {
    round: Round,
    /// The index of the write in whose scene the stage's cases start.
    write: usize,
}

impl StageId {
    /// Returns the stage at an index of the first pass, in a journey with `write_count` writes.
    fn from_index(index: usize, write_count: usize) -> Self {
        Self { round: ROUNDS[index / write_count], write: index % write_count }
    }

    /// Returns the stage's index in the first pass, in a journey with `write_count` writes.
    fn to_index(self, write_count: usize) -> usize {
        self.round as usize * write_count + self.write
    }
}

/// What the plan has at a position.
enum Lookup<'a> {
    Case(&'a PlannedCase),
    /// The position is beyond the plan, which has `length` cases.
    PastEnd {
        length: u64,
    },
}

/// The plan of a journey's cases, which grows as the search goes on.
pub(crate) struct JourneySweep {
    scenes: Scenes,
    pairs: Pairs,
    /// The first pass, in the order of [`StageId::to_index`].
    stages: Vec<OnceLock<Stage>>,
    rest: OnceLock<Stage>,
    outlook: Arc<Outlook>,
    jobs: usize,
}

/// A part of the plan that is computed as a unit.
#[derive(Default)]
struct Stage {
    /// The partners that were found while this stage was planned.
    partners: Vec<Partner>,
    cases: Vec<PlannedCase>,
}

impl JourneySweep {
    /// Creates the sweep, which plans on `jobs` threads.
    pub(crate) fn new(
        engine: Arc<Processes>,
        judge: Arc<SerialJudge>,
        outlook: Arc<Outlook>,
        jobs: usize,
    ) -> Self {
        let scenes = Scenes::new(engine, judge);
        Self {
            pairs: Pairs::new(scenes.writes()),
            stages: (0..ROUNDS.len() * scenes.writes().len()).map(|_| OnceLock::new()).collect(),
            scenes,
            rest: OnceLock::new(),
            outlook,
            jobs,
        }
    }

    /// Returns the cell that holds a stage once it is planned.
    fn stage_cell(&self, id: StageId) -> &OnceLock<Stage> {
        &self.stages[id.to_index(self.scenes.writes().len())]
    }

    /// Returns a stage of the first pass, and plans it if needed.
    fn stage(&self, service: &Service, id: StageId) -> &Stage {
        self.stage_cell(id).get_or_init(|| self.plan_stage(service, id).unwrap_or_default())
    }

    /// Plans one round in a write's scene. Returns `None` if that scene is not usable.
    fn plan_stage(&self, service: &Service, StageId { round, write }: StageId) -> Option<Stage> {
        let scene = self.scenes.get(service, write).as_ref().ok()?;
        let pairs = &self.pairs.first;
        let mut cases = Vec::new();

        let partners = match round {
            Round::Own => {
                if scene.own.is_visible {
                    cases.extend(passes::plan_write_alone(service, scene));
                }
                Vec::new()
            }
            // Without a visible write, no case could show a wrong state.
            _ if !self.scenes.usable(service).iter().any(|scene| scene.own.is_visible) => {
                Vec::new()
            }
            Round::Later => {
                cases.extend(passes::plan_remaining_alone(service, scene));
                cases.extend(caches::races(service, &self.scenes, scene));
                let mut partners = self.scenes.refused_partners(scene);
                partners.extend(self.scenes.later_partners(scene, pairs));
                partners
            }
            Round::Earlier => {
                // The earlier writes may already have this one as a partner.
                let earlier = (0..write)
                    .map(|write| self.stage(service, StageId { round: Round::Later, write }));
                let known = Vec::from_iter(earlier.flat_map(|stage| &stage.partners));
                self.scenes.earlier_partners(service, scene, pairs, &known)
            }
        };

        for partner in &partners {
            cases.extend(passes::races_at_commits(service, &scene.own, &partner.write));
        }
        Some(Stage { partners, cases })
    }

    /// Returns the stages that have been planned, up to the first that has not.
    fn known_stages(&self) -> impl Iterator<Item = &Stage> {
        self.stages.iter().map_while(OnceLock::get)
    }

    fn known_cases(&self) -> impl Iterator<Item = &PlannedCase> {
        self.known_stages().flat_map(|stage| &stage.cases)
    }

    /// Plans until the first pass has more than `done` cases, or is complete. Returns their number.
    fn plan_until(&self, service: &Service, done: u64) -> u64 {
        let write_count = self.scenes.writes().len();
        loop {
            // Another thread may be planning too, so both numbers must come from one snapshot.
            let known = Vec::from_iter(self.known_stages());
            let cases = known.iter().map(|stage| stage.cases.len() as u64).sum();
            if cases > done || known.len() == self.stages.len() {
                return cases;
            }

            let StageId { round, write: next } = StageId::from_index(known.len(), write_count);
            self.outlook.set_stage(Some(format!(
                "planning: write {} of {write_count}, round {} of {}",
                next + 1,
                round as usize + 1,
                ROUNDS.len()
            )));

            // Only stages of one round are planned together, because a round needs those before it.
            let writes = next..write_count.min(next + self.jobs);
            let ids = Vec::from_iter(writes.map(|write| StageId { round, write }));
            process_pool::parallel_map(self.jobs, &ids, |id| _ = self.stage(service, *id));
            self.outlook.set_stage(None);
        }
    }

    /// Plans the whole first pass, and returns the partners that it has found.
    fn first_partners(&self, service: &Service) -> Vec<&Partner> {
        self.plan_until(service, u64::MAX);
        self.known_stages().flat_map(|stage| &stage.partners).collect()
    }

    /// Returns the cases that follow the first pass, and plans them if needed.
    fn rest(&self, service: &Service) -> &Stage {
        self.rest.get_or_init(|| {
            let first = self.first_partners(service);
            let scenes = self.scenes.usable(service);
            let pairs = &self.pairs.left_out;

            self.outlook.set_stage(Some("planning: the other pairs".to_owned()));
            let later = process_pool::parallel_map(self.jobs, &scenes, |scene| {
                self.scenes.later_partners(scene, pairs)
            });
            let known = Vec::from_iter(later.iter().flatten());
            let earlier = process_pool::parallel_map(self.jobs, &scenes, |scene| {
                self.scenes.earlier_partners(service, scene, pairs, &known)
            });
            self.outlook.set_stage(None);

            let partners = Vec::from_iter(later.into_iter().chain(earlier).flatten());
            let new = Vec::from_iter(&partners);
            let cases =
                passes::plan_after_first_pass(service, &scenes, &first, &new, self.known_cases());
            Stage { partners, cases }
        })
    }

    /// Looks up a position in the first pass and then in the rest, and plans that far if needed.
    fn look_up(&self, service: &Service, position: u64) -> Lookup<'_> {
        let first = self.plan_until(service, position);
        if position < first {
            let case = self.known_cases().nth(position as usize);
            return case.map_or(Lookup::PastEnd { length: first }, Lookup::Case);
        }

        let rest = &self.rest(service).cases;
        match rest.get((position - first) as usize) {
            Some(case) => Lookup::Case(case),
            None => Lookup::PastEnd { length: first + rest.len() as u64 },
        }
    }

    /// Returns a case for each step and deviation of a saved case's calls. This prepares only that
    /// case's scene, which is much faster than planning the whole sweep.
    fn cases_like(&self, service: &Service, saved: &ServiceCase) -> Option<Vec<ServiceCase>> {
        let requests = self.scenes.requests();
        let scene = self.scenes.get(service, requests.index_of(scene_of(saved)?)?).as_ref().ok()?;
        let names = calls_of(saved);
        let traced = self.scenes.try_write(scene, requests.index_of(names.first()?)?)?.traced;

        let hold = Deviation::Hold(requests.index_of(names.last()?));
        let deviations = [&[hold, Deviation::Duplicate][..], &passes::FAULTS].concat();
        let planned = passes::at_each_step(service, &traced, &deviations);
        Some(planned.iter().filter_map(|planned| planned.build(service)).collect())
    }
}

impl Sweep for JourneySweep {
    fn size(&self, service: &Service) -> Size {
        let cases = self.plan_until(service, u64::MAX);
        Size { cases, seeds: cases }
    }

    fn unswept(&self) -> &[String] {
        &[]
    }

    fn seed(&self, service: &Service, index: u64) -> Result<Seed, u64> {
        match self.look_up(service, index) {
            Lookup::Case(_) => Ok(seed_at(index)),
            // The trait asks for the case's index among the random ones, which follow the plan.
            Lookup::PastEnd { length } => Err(index - length),
        }
    }

    fn case(&self, service: &Service, seed: Seed) -> Option<ServiceCase> {
        let Lookup::Case(planned) = self.look_up(service, position(seed)?) else { return None };
        let case = planned.build(service)?;
        Some(ServiceCase { seed, ..case })
    }

    fn other_steps(&self, service: &Service, saved: &ServiceCase) -> Vec<ServiceCase> {
        // The case may call its writes by their former names.
        let requests = self.scenes.requests();
        let mut renamed = saved.clone();
        for (call, name) in renamed.calls.iter_mut().zip(calls_of(saved)) {
            let current = requests.index_of(&name).map(|index| requests.list[index].name.clone());
            call.op = Data::Text(current.unwrap_or(name));
        }
        most_similar(&renamed, || self.cases_like(service, saved).unwrap_or_default())
    }

    fn search_length(&self, service: &Service, seeds: u64) -> u64 {
        // With 0 seeds, the test leaves the length to the sweep. A sweep without any case has
        // nothing to test, whatever the test asks for.
        if seeds > 0 && self.plan_until(service, 0) > 0 {
            return seeds;
        }

        let first_pass = self.size(service).cases;
        self.outlook.expect(first_pass);
        first_pass
    }

    fn plan_beyond(&self, service: &Service, done: u64) -> Option<u64> {
        let cases = self.plan_until(service, done);
        if self.known_stages().count() == self.stages.len() {
            self.outlook.expect(cases);
        }
        (cases > done).then_some(cases)
    }

    /// Puts a random case in a scene, with the writes that succeed there. A *batch* is a series of
    /// random cases that start from one snapshot, so all its cases get the same scene.
    fn adapt(&self, service: &Service, case: &mut ServiceCase) {
        let partners = &self.first_partners(service);
        let mut scenes = self.scenes.usable(service);
        scenes.retain(|scene| scene.own.is_visible);

        let choice = Rng::new(explorer::batch_of(case.seed)).below(scenes.len().max(1) as u64);
        let Some(scene) = scenes.get(choice as usize) else { return };
        let mut writes = vec![&scene.own];
        writes.extend(scene.partners(partners));

        let mut rng = Rng::new(case.seed.0);
        for (index, call) in case.calls.iter_mut().enumerate() {
            // The first call is the scene's own write.
            let chosen = if index == 0 { 0 } else { rng.below(writes.len() as u64) as usize };
            call.op = Data::Text(writes[chosen].traced.name.clone());
        }
        service.move_to_scene(case, &scene.own.traced.name, scene.own.traced.call.at);
    }

    fn account(&self, service: &Service, tallies: &Tallies) -> Option<Account> {
        self.known_stages().next().map(|_| table::account(self, service, tallies))
    }
}
