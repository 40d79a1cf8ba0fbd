//! Implements `explorer`'s [`Simulator`] for a service on its engine. Each method restores the
//! types of its case, and hands it to the module that does the work.

use super::Trials;
use crate::kinds::{ALL_KINDS, NAME};
use crate::narration;
use crate::scenario::event::RunData;
use crate::scenario::{ServiceCase, places, shrink};
use explorer::simulator::{
    AnyCase, Brief, Candidates, CaseSpace, Cost, Counted, Pass, Properties, RunResult, Scheduled,
    Simulator, Watch, erase, typed,
};
use explorer::trace::Trace;
use std::any::Any;
use std::collections::BTreeMap;
use std::path::PathBuf;
use world::{Place, Seed};

impl Simulator for Trials<'_> {
    fn space(&self) -> &dyn CaseSpace {
        self.service
    }

    fn properties(&self) -> Properties {
        Properties {
            engine: Some(NAME),
            kinds: ALL_KINDS,
            // `vary` moves some of the timed faults to system calls.
            sees_effects: false,
            has_unstable_events: true,
            cost: if self.service.runs_programs { Cost::VeryHigh } else { Cost::High },
            snapshots: self.engine.snapshots(),
            favors_scheduler: self.service.favors_scheduler(),
            scheduled_calls: Some(self.service.most_calls()),
            shrink_runs: self.service.shrink_runs(),
            ..Properties::HEAP
        }
    }

    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> RunResult {
        match watch.record {
            true => self.engine.trace(&typed(case), watch.purpose),
            false => self.engine.judge(&typed(case), watch.purpose).into(),
        }
    }

    fn vary(&self, case: &mut AnyCase) {
        let mut varied = typed(case);
        self.service.vary(&mut varied);
        *case = erase(&varied);
    }

    fn planned_seed(&self, campaign: u64, index: u64) -> Result<Seed, u64> {
        self.service.planned_seed(campaign, index)
    }

    fn planned_case(&self, seed: Seed) -> Option<AnyCase> {
        self.service.planned_case(seed).as_ref().map(erase)
    }

    fn schedule(&self, case: &AnyCase, brief: Brief) -> Option<(Scheduled, RunResult)> {
        let case = Some(typed(case)).filter(|case| self.service.suits_scheduler(case, brief))?;
        self.engine.schedule(&case, brief)
    }

    fn count(&self, case: Counted<'_>, data: &dyn Any) {
        let evidence = data.downcast_ref::<RunData>().map(|data| data.evidence.clone());
        let mut evidence = evidence.unwrap_or_default();
        evidence.facts.extend(self.service.sites_found(case.seed));
        self.service.ledger.add(case, evidence);
    }

    fn blame_snapshots(&self, case: &AnyCase) -> bool {
        self.engine.audit(&typed(case))
    }

    fn shrink_pass(&self, pass: Pass, case: &AnyCase, with: Candidates<'_, AnyCase>) {
        let candidates = Candidates {
            trace: &|case| (with.trace)(&erase(case)),
            offer: &mut |case| (with.offer)(&erase(case)),
        };
        shrink::run(self.service, pass, typed(case), candidates);
    }

    fn places_near(&self, run: &RunResult, index: usize) -> Option<Vec<Place>> {
        Some(places::near(run, index))
    }

    fn narrate(&self, run: &RunResult, case: &AnyCase) -> Option<Trace> {
        let RunData { annotations, .. } = run.data.downcast_ref()?;
        let names = self.space().machine_names(case);
        let servers = case.nodes.len();
        let body = servers + usize::from(case.clients.count);
        let style = self.service.test.policy().trace;
        let final_client = (style.has_final_client && body < names.len()).then_some(body);

        let machines = narration::Machines { names: &names, servers, final_client };
        Some(narration::trace(&run.record, annotations, &case.faults, machines))
    }

    fn unusual_settings(&self, case: &AnyCase) -> Vec<(String, AnyCase)> {
        erase_all(self.service.unusual_settings(&typed(case)))
    }

    fn inputs(&self, case: &AnyCase) -> BTreeMap<String, String> {
        self.engine.inputs(&typed(case))
    }

    fn neighbors(&self, case: &AnyCase, run: &RunResult) -> Vec<(String, AnyCase)> {
        erase_all(self.service.neighbors(&typed(case), run))
    }

    fn neighbors_file(&self, key: &str) -> Option<PathBuf> {
        self.engine.neighbors_file(key)
    }
}

/// Erases the types of cases that each have a description.
fn erase_all(cases: Vec<(String, ServiceCase)>) -> Vec<(String, AnyCase)> {
    cases.into_iter().map(|(text, case)| (text, erase(&case))).collect()
}
