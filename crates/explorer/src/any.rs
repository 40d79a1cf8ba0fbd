//! Scenarios with their types erased: what the command line, the registry and the fuzzer see.

pub use crate::exhibit::Exhibit;
pub use crate::replay::{Replay, Replayed};

use crate::campaign::{self, Budget, Finding, Progress, Report};
use crate::engine::{Engine, Runner};
use crate::erased::{Erased, erase};
use crate::exhibit::{self, exhibit_on};
use crate::generate::{Narrow, of_bytes, of_seed};
use crate::judge::Outcome;
use crate::look::Seen;
use crate::refit::refit;
use crate::replay::replay;
use crate::repro::{self, ReproError};
use crate::scenario::{CaseFor, Expected, Scenario, Shape};
use crate::shrink::Effort;
use crate::text;
use crate::why::{self, Why};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use world::{Mutant, Seed};

/// The engine to run on, if it is not the heap engine.
pub type On<'a> = Option<&'a Arc<dyn Engine>>;

/// A scenario as the registry knows it.
pub trait AnyScenario: Send + Sync {
    /// Its name.
    fn name(&self) -> String;
    /// One line about it.
    fn about(&self) -> String;
    /// Its shape.
    fn shape(&self) -> Shape;
    /// The ids of its own planted bugs, with one line about each.
    fn mutants(&self) -> Vec<(&'static str, &str)>;
    /// Whether this build can run one of the scenario's own planted bugs, or only list it.
    fn is_built(&self, mutant: &str) -> bool;
    /// What a campaign must show, with this planted bug or without one.
    fn expected(&self, mutant: Option<&Mutant>) -> Expected {
        crate::planted::expected(self.erased(), mutant)
    }
    /// Runs a campaign.
    fn explore(&self, budget: &Budget, progress: &Progress) -> Report;
    /// Runs one seed, and shrinks and describes its failure. `None` if it does not fail.
    fn exhibit(&self, seed: Seed, narrow: &Narrow, shrinking: bool) -> Option<Exhibit>;
    /// Like [`AnyScenario::exhibit`], but starts from the case that a campaign with this `narrow`
    /// found.
    fn exhibit_finding(
        &self,
        finding: &Finding,
        narrow: &Narrow,
        effort: Option<&Effort>,
    ) -> Option<Exhibit>;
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
    fn replay_on(&self, engine: On<'_>, path: &Path, text: &str) -> Result<Replay, ReproError>;
    /// As [`AnyScenario::replay`]; a run that takes more steps than that is given up as a livelock.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn replay_within(&self, path: &Path, text: &str, steps: u64) -> Result<Replay, ReproError>;
    /// Makes a saved case smaller. `None` if it does not fail.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn shrink(
        &self,
        engine: On<'_>,
        path: &Path,
        text: &str,
    ) -> Result<Option<Exhibit>, ReproError>;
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
    ) -> Result<Option<Exhibit>, ReproError>;
    /// Moves faults whose events no longer happen to nearby events, and returns the new repro text.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn refit(&self, engine: On<'_>, path: &Path, text: &str) -> Result<String, ReproError>;
    /// Why a saved case fails; `None` if it does not. On the heap engine.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn why(&self, path: &Path, text: &str) -> Result<Option<Why>, ReproError>;
    /// What nodes believed and had written in a saved case, step by step. On the heap engine.
    ///
    /// # Errors
    /// If its text is not a repro of this scenario.
    fn look(&self, path: &Path, text: &str) -> Result<Vec<Seen>, ReproError>;
    /// Decodes a case from a fuzzer's bytes, and runs it.
    fn fuzz(&self, bytes: &[u8], narrow: &Narrow) -> Outcome;
    /// Decodes a case from bytes, runs it, and shrinks and describes its failure. `None` if it does
    /// not fail. The repro stays valid when the generator changes; the bytes do not.
    fn exhibit_bytes(&self, bytes: &[u8], narrow: &Narrow) -> Option<Exhibit>;
    /// The text of the case that these bytes decode to.
    ///
    /// # Errors
    /// If the engine or the scenario does not accept the case: a bug of the generator, or of a
    /// scenario whose cluster its own `valid` refuses.
    fn bytes_text(&self, bytes: &[u8], narrow: &Narrow) -> Result<String, String>;
    /// The text of a seed's case.
    fn case_text(&self, seed: Seed, narrow: &Narrow) -> String;
    /// The same scenario, as the explorer itself sees it.
    #[doc(hidden)]
    fn erased(&self) -> &dyn Erased;
}

impl<S: Scenario> AnyScenario for S {
    fn name(&self) -> String {
        Scenario::name(self)
    }

    fn about(&self) -> String {
        Scenario::about(self)
    }

    fn shape(&self) -> Shape {
        Scenario::shape(self)
    }

    fn mutants(&self) -> Vec<(&'static str, &str)> {
        Scenario::mutants(self).iter().map(|planted| (planted.id, &*planted.about)).collect()
    }

    fn is_built(&self, mutant: &str) -> bool {
        Scenario::mutants(self).iter().any(|planted| planted.id == mutant && planted.is_built())
    }

    fn explore(&self, budget: &Budget, progress: &Progress) -> Report {
        campaign::run(self, budget, progress)
    }

    fn exhibit(&self, seed: Seed, narrow: &Narrow, shrinking: bool) -> Option<Exhibit> {
        let runner = Runner::new(self, narrow.engine.as_ref());
        exhibit_on(runner, of_seed(self, seed, narrow), shrinking.then(Effort::default).as_ref())
    }

    fn exhibit_finding(
        &self,
        finding: &Finding,
        narrow: &Narrow,
        effort: Option<&Effort>,
    ) -> Option<Exhibit> {
        exhibit::exhibit_finding(self, finding, narrow, effort)
    }

    fn replay_on(&self, engine: On<'_>, path: &Path, text: &str) -> Result<Replay, ReproError> {
        replay(Runner::new(self, engine), path, text)
    }

    fn replay_within(&self, path: &Path, text: &str, steps: u64) -> Result<Replay, ReproError> {
        replay(Runner::new(self, None).within(steps), path, text)
    }

    fn shrink(
        &self,
        engine: On<'_>,
        path: &Path,
        text: &str,
    ) -> Result<Option<Exhibit>, ReproError> {
        self.shrink_with(engine, path, text, &Effort::default())
    }

    fn shrink_with(
        &self,
        engine: On<'_>,
        path: &Path,
        text: &str,
        effort: &Effort,
    ) -> Result<Option<Exhibit>, ReproError> {
        let case = repro::parse_any(self, path, text)?.case;
        Ok(exhibit_on(Runner::new(self, engine), case, Some(effort)))
    }

    fn refit(&self, engine: On<'_>, path: &Path, text: &str) -> Result<String, ReproError> {
        refit(Runner::new(self, engine), path, text)
    }

    fn why(&self, path: &Path, text: &str) -> Result<Option<Why>, ReproError> {
        Ok(why::of(Runner::new(self, None), &repro::parse_any(self, path, text)?.case))
    }

    fn look(&self, path: &Path, text: &str) -> Result<Vec<Seen>, ReproError> {
        let seen = Mutex::new(Vec::new());
        let case = repro::parse_any(self, path, text)?.case;
        Runner::new(self, None).looking(&seen).record(&case);
        Ok(seen.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    fn fuzz(&self, bytes: &[u8], narrow: &Narrow) -> Outcome {
        Runner::new(self, None).judge(&of_bytes(self, bytes, narrow))
    }

    fn exhibit_bytes(&self, bytes: &[u8], narrow: &Narrow) -> Option<Exhibit> {
        exhibit_on(Runner::new(self, None), of_bytes(self, bytes, narrow), Some(&Effort::default()))
    }

    fn bytes_text(&self, bytes: &[u8], narrow: &Narrow) -> Result<String, String> {
        let case = of_bytes(self, bytes, narrow);
        case.check()?;
        if !Erased::valid(self, &case) {
            return Err("the scenario does not accept this case".into());
        }
        text::of(&case)
    }

    fn case_text(&self, seed: Seed, narrow: &Narrow) -> String {
        text::of(&of_seed(self, seed, narrow)).unwrap_or_else(|error| format!("# {error}"))
    }

    fn erased(&self) -> &dyn Erased {
        self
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
