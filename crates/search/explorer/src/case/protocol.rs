//! A protocol on its engine, as a [`Simulator`].
//!
//! `erasure.rs` implements [`Erased`], in a layer above the engines that it calls. With the feature
//! `real`, that trait names one from `engines::real`, whose public functions have no other way to
//! recover the node type.

use super::engine::Engine;
use super::erased::AnyCase;
use super::simulator::{Properties, Simulator};
use super::space::CaseSpace;
#[cfg(all(feature = "real", unix, not(madsim)))]
use crate::engines::real::Deployable;
use crate::run::focus::Focus;
use crate::run::logs::Capture;
use crate::run::outcome::{Outcome, Record};
use crate::run::result::RunResult;
use crate::run::shape::Shape;
use crate::run::term::Term;
use crate::run::watch::{Purpose, Watch};
use std::sync::Arc;
use world::Mutant;
use world::parts::queue_log;

/// A [`Scenario`](crate::Scenario) without its types. Every scenario implements it.
pub trait Erased: CaseSpace {
    /// Returns a one-line description.
    fn about(&self) -> String;
    /// Returns the failure that the protocol should show, if it is broken on purpose.
    fn focus(&self) -> Option<Focus>;
    /// Returns whether a case can count as showing that failure.
    fn suits_focus(&self, case: &AnyCase) -> bool;
    /// Returns the protocol's notation.
    fn terms(&self) -> &'static [Term];
    /// Returns the scenario's own mutants.
    fn mutants(&self) -> Vec<AnyPlanted<'_>>;
    /// Runs a case on the heap engine and checks it.
    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> (Outcome, Record);
    /// Runs and checks a case on madsim, with the servers and clients of `node_runtime`.
    #[cfg(all(feature = "madsim", madsim))]
    fn run_on_madsim(&self, case: &AnyCase, streams: bool, recording: bool) -> (Outcome, Record);
    /// Returns the scenario's interface for running as real processes.
    #[cfg(all(feature = "real", unix, not(madsim)))]
    fn deployable(&self) -> &dyn Deployable;
}

/// A planted bug, without the types of its scenario.
pub struct AnyPlanted<'a> {
    pub(crate) id: &'static str,
    pub(crate) about: &'a str,
    pub(crate) is_built: bool,
}

/// A protocol on its engine.
#[derive(Clone, Copy)]
pub struct Protocol<'a> {
    scenario: &'a dyn Erased,
    /// `None` for the heap engine.
    engine: Option<&'a dyn Engine>,
}

impl<'a> Protocol<'a> {
    /// Puts a scenario on `engine`, or on the heap engine if that is `None`.
    pub fn new(scenario: &'a dyn Erased, engine: Option<&'a Arc<dyn Engine>>) -> Self {
        Self { scenario, engine: engine.map(Arc::as_ref) }
    }
}

impl Simulator for Protocol<'_> {
    fn space(&self) -> &dyn CaseSpace {
        self.scenario
    }

    fn properties(&self) -> Properties {
        let heap = Properties { terms: self.scenario.terms(), ..Properties::HEAP };
        self.engine.map_or(heap, |engine| Properties {
            engine: Some(engine.name()),
            kinds: engine.kinds(),
            is_deterministic: engine.is_deterministic(),
            sees_effects: engine.sees_effects(),
            jobs: engine.jobs(),
            ..heap
        })
    }

    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> RunResult {
        let Some(engine) = self.engine else {
            let run = || self.scenario.run(case, watch);
            let has_logs = watch.record && watch.purpose == Purpose::ReportWithLogs;
            let capture = if has_logs { Capture::from_env(queue_log) } else { None };
            return capture.map_or_else(run, |capture| capture.during(run)).into();
        };

        // Other engines lack the mutants, and would silently run the correct protocol.
        if let Some(Mutant::Own(id)) = &case.mutant {
            let why = format!("{} has no mutant {id:?}: use the heap engine", engine.name());
            return Outcome::unknown(why).into();
        }
        engine.judge(self.scenario, case, watch.record).into()
    }

    fn shape(&self) -> Shape {
        let shape = self.scenario.shape();
        if let Some(engine) = self.engine { engine.shape(shape) } else { shape }
    }

    /// Returns none on other engines than `heap`, where its check would take too long.
    fn focus(&self, case: &AnyCase) -> Option<Focus> {
        self.scenario.focus().filter(|_| self.engine.is_none() && self.scenario.suits_focus(case))
    }
}
