//! The sweep of a journey: which writes meet in which scene, and in what order.
//!
//! Its cases are those of `[requests]`. But there are far more of them, and most bugs are at a
//! commit. So a campaign has three parts, and by default runs only the first:
//!
//! 1. The *first pass* has holds and faults only at commits, for a bounded number of pairs.
//! 2. The *rest* has the other pairs, and all other steps. It is planned only if it is reached.
//! 3. Random cases.
//!
//! A fork server keeps the snapshot of one scene, so the cases of a scene are consecutive.
//!
//! - `scenes`: tries each write in its own scene, and in those of other writes
//! - `passes`: the cases for those that succeed
//! - `table`: the report

mod passes;
mod scenes;
mod table;

use crate::requests::judge::SerialJudge;
use crate::sweep::deviation::Deviation;
use crate::sweep::most_similar;
use explorer::{Data, Finding};
use node::Rng;
use passes::{Pairs, PlannedCase};
use scenes::{Meeting, Scenes};
use service::Service;
use service::judging::Rehearsals;
use service::scenario::sweep::{Account, Size, Sweep, Tallies, position, seed_at};
use service::scenario::{ServiceCase, scenes::calls_of, scenes::scene_of};
use std::sync::{Arc, OnceLock};
use test_runner::Outlook;
use world::Seed;

pub(crate) struct JourneySweep {
    scenes: Scenes,
    pairs: Pairs,
    first: OnceLock<Pass>,
    rest: OnceLock<Pass>,
}

struct Pass {
    /// The pairs that are new in it.
    meetings: Vec<Meeting>,
    cases: Vec<PlannedCase>,
}

impl JourneySweep {
    /// Creates the sweep, which plans on `jobs` threads.
    pub(crate) fn new(
        engine: Arc<dyn Rehearsals>,
        judge: Arc<SerialJudge>,
        outlook: Arc<Outlook>,
        jobs: usize,
    ) -> Self {
        Self {
            pairs: Pairs::new(&judge.requests().list),
            scenes: Scenes::new(engine, judge, outlook, jobs),
            first: OnceLock::new(),
            rest: OnceLock::new(),
        }
    }

    fn first(&self, service: &Service) -> &Pass {
        self.first.get_or_init(|| {
            let meetings = self.scenes.meet(service, &self.pairs.first);
            let scenes = self.scenes.usable(service);

            // Without a visible write, no case could show a wrong state.
            let has_visible = scenes.iter().any(|scene| scene.own.is_visible);
            let cases =
                if has_visible { passes::first(service, &scenes, &meetings) } else { Vec::new() };
            Pass { meetings, cases }
        })
    }

    fn rest(&self, service: &Service) -> &Pass {
        self.rest.get_or_init(|| {
            let first = self.first(service);
            let meetings = self.scenes.meet(service, &self.pairs.left_out);
            let cases = passes::rest(service, &self.scenes.usable(service), first, &meetings);
            Pass { meetings, cases }
        })
    }

    /// Returns the case at a position, or as the error the number of planned cases.
    fn planned(&self, service: &Service, position: u64) -> Result<&PlannedCase, u64> {
        let first = &self.first(service).cases;
        if let Some(case) = first.get(position as usize) {
            return Ok(case);
        }

        let rest = &self.rest(service).cases;
        rest.get(position as usize - first.len()).ok_or((first.len() + rest.len()) as u64)
    }

    /// Returns the cases with the calls of a saved one, at each step. That needs no other scene.
    fn cases_like(&self, service: &Service, saved: &ServiceCase) -> Option<Vec<ServiceCase>> {
        let requests = self.scenes.requests();
        let scene = self.scenes.get(service, requests.index_of(scene_of(saved)?)?).as_ref().ok()?;
        let names = calls_of(saved);
        let target = self.scenes.probe(scene, requests.index_of(names.first()?)?)?.target;

        let hold = Deviation::Hold(requests.index_of(names.last()?));
        let deviations = [&[hold, Deviation::Duplicate][..], &passes::FAULTS].concat();
        let planned = passes::at_each_step(service, &target, &deviations);
        Some(planned.iter().filter_map(|planned| planned.build(service)).collect())
    }
}

impl Sweep for JourneySweep {
    fn size(&self, service: &Service) -> Size {
        let cases = self.first(service).cases.len() as u64;
        Size { cases, seeds: cases }
    }

    fn unswept(&self) -> &[String] {
        &[]
    }

    fn seed(&self, service: &Service, index: u64) -> Result<Seed, u64> {
        self.planned(service, index).map(|_| seed_at(index)).map_err(|planned| index - planned)
    }

    fn case(&self, service: &Service, seed: Seed) -> Option<ServiceCase> {
        let case = self.planned(service, position(seed)?).ok()?.build(service)?;
        Some(ServiceCase { seed, ..case })
    }

    fn other_steps(&self, service: &Service, saved: &ServiceCase) -> Vec<ServiceCase> {
        most_similar(saved, || self.cases_like(service, saved).unwrap_or_default())
    }

    fn swept_finding(&self, _: &Finding) -> Option<Finding> {
        None
    }

    fn campaign_length(&self, service: &Service, seeds: u64) -> u64 {
        let first_pass = self.size(service).cases;
        if seeds > 0 && first_pass > 0 {
            return seeds;
        }

        self.scenes.outlook.expect(first_pass);
        first_pass
    }

    /// Puts a random case in the scene of its batch, with the writes that meet there.
    fn adapt(&self, service: &Service, case: &mut ServiceCase) {
        let meetings = &self.first(service).meetings;
        let mut scenes = self.scenes.usable(service);
        scenes.retain(|scene| scene.own.is_visible);

        let choice = Rng::new(explorer::batch_of(case.seed)).below(scenes.len().max(1) as u64);
        let Some(scene) = scenes.get(choice as usize) else { return };
        let mut cast = vec![&scene.own];
        cast.extend(scene.partners(meetings));

        let mut rng = Rng::new(case.seed.0);
        for (index, call) in case.calls.iter_mut().enumerate() {
            let member = if index == 0 { 0 } else { rng.below(cast.len() as u64) as usize };
            call.op = Data::Text(cast[member].target.name.clone());
        }
        service.move_to_scene(case, &scene.own.target.name, scene.own.target.call.at);
    }

    fn account(&self, service: &Service, tallies: &Tallies) -> Option<Account> {
        Some(table::account(self, self.first.get()?, service, tallies))
    }
}
