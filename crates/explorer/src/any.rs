//! Scenarios with their types erased: what the command line, the registry and the fuzzer see.

pub use crate::report::exhibit::Exhibit;
pub use crate::report::replay::{Replay, Replayed};

use crate::campaign::{self, Budget, Finding, Progress, Report};
use crate::case::erased::{Erased, erase};
use crate::case::repro::{self, ReproError};
use crate::case::runner::Runner;
use crate::case::text;
use crate::generate::{Narrow, of_bytes, of_seed};
use crate::report::exhibit::{self, exhibit_on};
use crate::report::refit::refit;
use crate::report::replay::replay;
use crate::report::why::{self, Why};
use crate::run::engine::Engine;
use crate::run::look::Seen;
use crate::run::outcome::Outcome;
use crate::run::scenario::{CaseFor, Expected, Scenario, Shape};
use crate::shrink::Effort;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use world::{Mutant, Seed};

/// The engine to run on, if it is not the heap engine.
pub type On<'a> = Option<&'a Arc<dyn Engine>>;

/// A scenario as the registry knows it.
pub trait AnyScenario: Send + Sync {
    /// Its name.
    fn name(&self) -> String {
        self.erased().name()
    }

    /// One line about it.
    fn about(&self) -> String {
        self.erased().about()
    }

    /// Its shape.
    fn shape(&self) -> Shape {
        self.erased().shape()
    }

    /// The ids of its own planted bugs, with one line about each.
    fn mutants(&self) -> Vec<(&'static str, &str)> {
        self.erased().mutants().iter().map(|planted| (planted.id, planted.about)).collect()
    }

    /// Whether this build can run one of the scenario's own planted bugs, or only list it.
    fn is_built(&self, mutant: &str) -> bool {
        self.erased().mutant(mutant).is_some_and(|planted| planted.is_built)
    }

    /// What a campaign must show, with this planted bug or without one.
    fn expected(&self, mutant: Option<&Mutant>) -> Expected {
        self.erased().expected(mutant)
    }

    /// Runs a campaign.
    fn explore(&self, budget: &Budget, progress: &Progress) -> Report {
        campaign::run(self.erased(), budget, progress)
    }

    /// Runs one seed, and shrinks and describes its failure. `None` if it does not fail.
    fn exhibit(&self, seed: Seed, narrow: &Narrow, shrinking: bool) -> Option<Exhibit> {
        let runner = Runner::new(self.erased(), narrow.engine.as_ref());
        exhibit_on(
            runner,
            of_seed(self.erased(), seed, narrow),
            shrinking.then(Effort::default).as_ref(),
        )
    }

    /// Like [`AnyScenario::exhibit`], but starts from the case that a campaign with this `narrow`
    /// found.
    fn exhibit_finding(
        &self,
        finding: &Finding,
        narrow: &Narrow,
        effort: Option<&Effort>,
    ) -> Option<Exhibit> {
        exhibit::exhibit_finding(self.erased(), finding, narrow, effort)
    }

    /// Runs a saved case again, on the heap engine.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn replay(&self, path: &Path, text: &str) -> Result<Replay, ReproError> {
        self.replay_on(None, path, text)
    }

    /// As [`AnyScenario::replay`], on another engine.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn replay_on(&self, engine: On<'_>, path: &Path, text: &str) -> Result<Replay, ReproError> {
        replay(Runner::new(self.erased(), engine), path, text)
    }

    /// As [`AnyScenario::replay`]; a run that takes more steps than that is given up as a livelock.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn replay_within(&self, path: &Path, text: &str, steps: u64) -> Result<Replay, ReproError> {
        replay(Runner::new(self.erased(), None).within(steps), path, text)
    }

    /// Makes a saved case smaller. `None` if it does not fail.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn shrink(
        &self,
        engine: On<'_>,
        path: &Path,
        text: &str,
    ) -> Result<Option<Exhibit>, ReproError> {
        self.shrink_with(engine, path, text, &Effort::default())
    }

    /// Like [`AnyScenario::shrink`], within the limits of `effort`.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn shrink_with(
        &self,
        engine: On<'_>,
        path: &Path,
        text: &str,
        effort: &Effort,
    ) -> Result<Option<Exhibit>, ReproError> {
        let case = repro::parse_any(self.erased(), path, text)?.case;
        Ok(exhibit_on(Runner::new(self.erased(), engine), case, Some(effort)))
    }

    /// Moves faults whose events no longer happen to nearby events, and returns the new repro text.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn refit(&self, engine: On<'_>, path: &Path, text: &str) -> Result<String, ReproError> {
        refit(Runner::new(self.erased(), engine), path, text)
    }

    /// Why a saved case fails; `None` if it does not. On the heap engine.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn why(&self, path: &Path, text: &str) -> Result<Option<Why>, ReproError> {
        Ok(why::of(
            Runner::new(self.erased(), None),
            &repro::parse_any(self.erased(), path, text)?.case,
        ))
    }

    /// What nodes believed and had written in a saved case, step by step. On the heap engine.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn look(&self, path: &Path, text: &str) -> Result<Vec<Seen>, ReproError> {
        let seen = Mutex::new(Vec::new());
        let case = repro::parse_any(self.erased(), path, text)?.case;
        Runner::new(self.erased(), None).looking(&seen).record(&case);
        Ok(seen.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    /// Decodes a case from a fuzzer's bytes, and runs it.
    fn fuzz(&self, bytes: &[u8], narrow: &Narrow) -> Outcome {
        Runner::new(self.erased(), None).judge(&of_bytes(self.erased(), bytes, narrow))
    }

    /// Decodes a case from bytes, runs it, and shrinks and describes its failure. `None` if it does
    /// not fail. The repro stays valid when the generator changes; the bytes do not.
    fn exhibit_bytes(&self, bytes: &[u8], narrow: &Narrow) -> Option<Exhibit> {
        exhibit_on(
            Runner::new(self.erased(), None),
            of_bytes(self.erased(), bytes, narrow),
            Some(&Effort::default()),
        )
    }

    /// The text of the case that these bytes decode to.
    ///
    /// # Errors
    /// If the engine or the scenario does not accept the case: a bug of the generator, or of a
    /// scenario whose cluster its own `valid` refuses.
    fn bytes_text(&self, bytes: &[u8], narrow: &Narrow) -> Result<String, String> {
        let case = of_bytes(self.erased(), bytes, narrow);
        case.check()?;
        if !self.erased().valid(&case) {
            return Err("the scenario does not accept this case".into());
        }
        text::of(&case)
    }

    /// The text of a seed's case.
    fn case_text(&self, seed: Seed, narrow: &Narrow) -> String {
        text::of(&of_seed(self.erased(), seed, narrow)).unwrap_or_else(|error| format!("# {error}"))
    }

    /// The same scenario, as the explorer itself sees it.
    #[doc(hidden)]
    fn erased(&self) -> &dyn Erased;
}

impl<S: Scenario> AnyScenario for S {
    fn erased(&self) -> &dyn Erased {
        self
    }
}

/// Lets lower layers pass an erased scenario to an [`Engine`].
#[doc(hidden)]
impl AnyScenario for &dyn Erased {
    fn erased(&self) -> &dyn Erased {
        *self
    }
}

/// Shrinks and describes a failing case. `None` if it does not fail.
pub fn exhibit<S: Scenario>(scenario: &S, case: CaseFor<S>, shrinking: bool) -> Option<Exhibit> {
    exhibit_on(
        Runner::new(scenario, None),
        erase::<S::Node>(&case),
        shrinking.then(Effort::default).as_ref(),
    )
}
