//! Runs type-erased cases on any engine.

use super::erased::{AnyCase, Erased};
use super::text;
use crate::run::engine::Engine;
use crate::run::look::Seen;
use crate::run::outcome::{Outcome, Record};
use crate::run::watch::{Live, Turn, Watch};
use std::sync::{Arc, Mutex, PoisonError};
use world::{Faults, Mutant, Outline, Stage, Went};

/// A campaign runs one in this many cases twice, to detect nondeterminism.
pub(crate) const TWICE: u64 = 20;

/// Runs the cases of one scenario on one engine.
#[derive(Clone, Copy)]
pub(crate) struct Runner<'a> {
    scenario: &'a dyn Erased,
    engine: Option<&'a Arc<dyn Engine>>,
    deaf_to: Option<&'a str>,
    steps: Option<u64>,
    turn: Option<&'a Turn>,
    look: Option<&'a Mutex<Vec<Seen>>>,
}

impl<'a> Runner<'a> {
    /// On the heap engine, unless another one is named.
    pub(crate) fn new(scenario: &'a dyn Erased, engine: Option<&'a Arc<dyn Engine>>) -> Self {
        Self { scenario, engine, deaf_to: None, steps: None, turn: None, look: None }
    }

    /// Ignores the violations of one checker. Heap engine only.
    pub(crate) fn ignoring(self, checker: Option<&'a str>) -> Self {
        Self { deaf_to: checker, ..self }
    }

    /// The same with another bound on the steps of a run, on the heap engine.
    pub(crate) fn within(self, steps: u64) -> Self {
        Self { steps: Some(steps), ..self }
    }

    /// The same, where runs leave their cases; on the heap engine.
    pub(crate) fn turning(self, turn: &'a Turn) -> Self {
        Self { turn: Some(turn), ..self }
    }

    /// The same, where recorded runs keep what nodes believed and had written; on the heap engine.
    pub(crate) fn looking(self, seen: &'a Mutex<Vec<Seen>>) -> Self {
        Self { look: Some(seen), ..self }
    }

    /// Whose cases they are.
    pub(crate) fn scenario(&self) -> &'a dyn Erased {
        self.scenario
    }

    /// Runs a case and judges it.
    pub(crate) fn judge(&self, case: &AnyCase) -> Outcome {
        match self.engine {
            None => self.scenario.run(case, self.watch(false)).0,
            Some(engine) => self.elsewhere(&**engine, case, false).0,
        }
    }

    /// As [`Runner::judge`], and keeps every event.
    pub(crate) fn record(&self, case: &AnyCase) -> (Outcome, Record) {
        match self.engine {
            None => self.scenario.run(case, self.watch(true)),
            Some(engine) => self.elsewhere(&**engine, case, true),
        }
    }

    /// As [`Runner::judge`], and measures what an operator watches, on the heap engine.
    pub(crate) fn monitor(&self, case: &AnyCase) -> Outcome {
        let watch = Watch { monitor: true, ..self.watch(false) };
        self.engine.map_or_else(|| self.scenario.run(case, watch).0, |_| self.judge(case))
    }

    /// As [`Runner::judge`], and keeps the run in brief; on the heap engine.
    pub(crate) fn sketch(&self, case: &AnyCase) -> (Outcome, Outline) {
        let sketch = Mutex::default();
        let watch = Watch { sketch: Some(&sketch), ..self.watch(false) };
        let (outcome, _) = self.scenario.run(case, watch);
        (outcome, sketch.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    /// As [`Runner::sketch`], where somebody acts in the run. The case becomes one that runs the
    /// same by itself.
    pub(crate) fn live(
        &self,
        case: &mut AnyCase,
        react: impl FnMut(&mut dyn Stage) + Send + 'static,
    ) -> (Outcome, Outline) {
        let sketch = Mutex::default();
        let live = Mutex::new(Live { react: Box::new(react), went: Went::default() });
        let watch = Watch { sketch: Some(&sketch), live: Some(&live), ..self.watch(false) };
        let (outcome, _) = self.scenario.run(case, watch);
        case.take_in(&live.into_inner().unwrap_or_else(PoisonError::into_inner).went);
        (outcome, sketch.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    /// The engine, if it is not the heap engine.
    pub(crate) fn engine(&self) -> Option<Arc<dyn Engine>> {
        self.engine.cloned()
    }

    /// The engine's name, if it is not the heap engine.
    pub(crate) fn engine_name(&self) -> Option<&'static str> {
        self.engine.map(|engine| engine.name())
    }

    /// The kinds of faults that it has.
    pub(crate) fn kinds(&self) -> Faults {
        self.engine.map_or(Faults::ALL, |engine| engine.kinds())
    }

    /// Whether one case always runs the same.
    pub(crate) fn is_deterministic(&self) -> bool {
        self.engine.is_none_or(|engine| engine.is_deterministic())
    }

    fn watch(&self, record: bool) -> Watch<'a> {
        let Self { steps, deaf_to, turn, look, .. } = *self;
        Watch { record, steps, deaf_to, turn, look, ..Watch::default() }
    }

    fn elsewhere(&self, engine: &dyn Engine, case: &AnyCase, recording: bool) -> (Outcome, Record) {
        // Another engine knows no copies: it would run the right protocol instead.
        if let Some(Mutant::Own(id)) = &case.mutant {
            let reason = format!("{} has no mutant {id:?}: use the heap engine", engine.name());
            return (Outcome::unknown(reason), Record::default());
        }
        match text::of(case) {
            Ok(text) => engine.judge_scenario(&self.scenario, &text, recording),
            Err(error) => {
                let message = format!("the case {error}");
                (Outcome::violated("engine", "no such case", message), Record::default())
            }
        }
    }
}
