//! The object-safe interface to a scenario, which the command line, the registry and the fuzzer
//! use.

#[doc(hidden)]
pub use crate::triage::exhibit::Counterexample as Exhibit;
pub use crate::triage::exhibit::{Counterexample, Rerun};
pub use crate::triage::replay::{Replay, Replayed};

use crate::campaign::{self, Broken, Budget, Finding, Progress, Report, SeedToken};
use crate::case::erased::{Erased, erase};
use crate::case::repro::{self, ReproError};
use crate::case::runner::Runner;
use crate::case::text;
use crate::generate::{CaseOptions, from_bytes};
use crate::run::engine::Engine;
use crate::run::look::Seen;
use crate::run::outcome::Outcome;
use crate::run::scenario::{CaseFor, Expected, Scenario, Shape};
use crate::search::case_of;
use crate::shrink::Effort;
use crate::triage::exhibit::{self, exhibit_case};
use crate::triage::explain::{self, Why};
use crate::triage::refit::refit;
use crate::triage::replay::replay;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use world::{Mutant, Seed};

/// The engine to run on. `None` selects the heap engine, the default in-process simulator.
pub type On<'a> = Option<&'a Arc<dyn Engine>>;

/// A [`Scenario`] of any type. Every scenario implements this trait.
#[doc(alias = "DynScenario")]
pub trait AnyScenario: Send + Sync {
    /// Returns the scenario's name.
    fn name(&self) -> String {
        self.erased().name()
    }

    /// Returns a one-line description.
    fn about(&self) -> String {
        self.erased().about()
    }

    /// Returns the scenario's [`Shape`].
    fn shape(&self) -> Shape {
        self.erased().shape()
    }

    /// Returns the id and description of each of the scenario's own planted bugs.
    fn mutants(&self) -> Vec<(&'static str, &str)> {
        self.erased().mutants().iter().map(|planted| (planted.id, planted.about)).collect()
    }

    /// Returns whether this build can run a planted bug, and not just list it.
    fn is_built(&self, mutant: &str) -> bool {
        self.erased().mutant(mutant).is_some_and(|planted| planted.is_built)
    }

    /// Returns the verdict that a campaign should reach, with or without a planted bug.
    fn expected(&self, mutant: Option<&Mutant>) -> Expected {
        self.erased().expected(mutant)
    }

    /// Runs a campaign.
    fn explore(&self, budget: &Budget, progress: &Progress) -> Report {
        campaign::run(self.erased(), budget, progress)
    }

    /// Runs one case without shrinking or saving it. Only the `narrow` and `except` fields of
    /// `budget` are used. A random case takes exactly one run. A case from another search strategy
    /// takes more, because the strategy must run other cases to generate it.
    ///
    /// # Errors
    /// If no campaign with this `narrow` has such a case.
    fn rerun(&self, seed: SeedToken, budget: &Budget) -> Result<Rerun, String> {
        exhibit::rerun(self.erased(), seed, budget)
    }

    /// Runs the case that `seed` generates and describes its failure, after shrinking it if
    /// `shrinking` is set. Returns `None` if the case does not fail.
    fn exhibit(&self, seed: Seed, narrow: &CaseOptions, shrinking: bool) -> Option<Counterexample> {
        let runner = Runner::new(self.erased(), narrow.engine.as_ref());
        let case = case_of(self.erased(), seed, narrow);
        let exhibit =
            exhibit_case(runner, case, shrinking.then(Effort::default).as_ref()).ok()??;
        Some(exhibit.with_origin(&SeedToken::from(seed).flags(narrow)))
    }

    /// Like [`AnyScenario::exhibit`], but starts from a finding's case. Pass the `narrow` that the
    /// finding's campaign ran with.
    fn exhibit_finding(
        &self,
        finding: &Finding,
        narrow: &CaseOptions,
        effort: Option<&Effort>,
    ) -> Option<Counterexample> {
        exhibit::exhibit_finding(self.erased(), finding, narrow, effort).ok()
    }

    /// Like [`AnyScenario::exhibit_finding`], for a finding of `report`. The repro records the seed
    /// that finds the failure again.
    ///
    /// # Errors
    /// If the case does not run the same way each time.
    fn try_exhibit(
        &self,
        report: &Report,
        finding: &Finding,
        narrow: &CaseOptions,
        effort: Option<&Effort>,
    ) -> Result<Counterexample, Broken> {
        let exhibit = exhibit::exhibit_finding(self.erased(), finding, narrow, effort)?;
        Ok(exhibit.with_origin(&report.token(finding).flags(narrow)))
    }

    /// Replays a saved case on the heap engine. `path` is used only in messages.
    ///
    /// # Errors
    /// If `text` is not a repro of this scenario.
    fn replay(&self, path: &Path, text: &str) -> Result<Replay, ReproError> {
        self.replay_on(None, path, text)
    }

    /// Like [`AnyScenario::replay`], on the given engine.
    ///
    /// # Errors
    /// If `text` is not a repro of this scenario.
    fn replay_on(&self, engine: On<'_>, path: &Path, text: &str) -> Result<Replay, ReproError> {
        replay(Runner::new(self.erased(), engine), path, text, true)
    }

    /// Like [`AnyScenario::replay_on`], but never repeats the run to check for nondeterminism.
    ///
    /// # Errors
    /// If `text` is not a repro of this scenario.
    fn replay_once(&self, engine: On<'_>, path: &Path, text: &str) -> Result<Replay, ReproError> {
        replay(Runner::new(self.erased(), engine), path, text, false)
    }

    /// Like [`AnyScenario::replay`], but stops the run after `steps` steps.
    ///
    /// # Errors
    /// If `text` is not a repro of this scenario.
    fn replay_within(&self, path: &Path, text: &str, steps: u64) -> Result<Replay, ReproError> {
        replay(Runner::new(self.erased(), None).with_step_limit(steps), path, text, false)
    }

    /// Shrinks a saved case. Returns `None` if it does not fail.
    ///
    /// # Errors
    /// If `text` is not a repro of this scenario.
    fn shrink(
        &self,
        engine: On<'_>,
        path: &Path,
        text: &str,
    ) -> Result<Option<Counterexample>, ReproError> {
        self.shrink_with(engine, path, text, &Effort::default())
    }

    /// Like [`AnyScenario::shrink`], within the limits of `effort`.
    ///
    /// # Errors
    /// If `text` is not a repro of this scenario.
    fn shrink_with(
        &self,
        engine: On<'_>,
        path: &Path,
        text: &str,
        effort: &Effort,
    ) -> Result<Option<Counterexample>, ReproError> {
        let saved = repro::parse_any(self.erased(), path, text)?;
        let exhibit = exhibit_case(Runner::new(self.erased(), engine), saved.case, Some(effort));
        let invalid = |why: Broken| ReproError::Text { path: path.into(), reason: why.to_string() };
        Ok(exhibit.map_err(invalid)?.map(|exhibit| match repro::origin(text) {
            // Keep the saved seed only if the run is unchanged. If the run has changed, the seed
            // may no longer find the failure.
            Some(flags) if repro::hex(exhibit.digest) == saved.digest => {
                exhibit.with_origin(&flags)
            }
            _ => exhibit,
        }))
    }

    /// Updates a saved case after the code has changed. A fault that is tied to an event that no
    /// longer happens is moved to a nearby event. Returns the new repro text.
    ///
    /// # Errors
    /// If `text` is not a repro of this scenario.
    fn refit(&self, engine: On<'_>, path: &Path, text: &str) -> Result<String, ReproError> {
        refit(Runner::new(self.erased(), engine), path, text)
    }

    /// Explains why a saved case fails on the heap engine. Returns `None` if it does not fail.
    ///
    /// # Errors
    /// If `text` is not a repro of this scenario.
    #[doc(alias = "explain")]
    fn why(&self, path: &Path, text: &str) -> Result<Option<Why>, ReproError> {
        Ok(explain::explain(
            Runner::new(self.erased(), None).with_logs(),
            &repro::parse_any(self.erased(), path, text)?.case,
        ))
    }

    /// Returns the nodes' states and logs after each step of a saved case, on the heap engine.
    ///
    /// # Errors
    /// If `text` is not a repro of this scenario.
    #[doc(alias = "inspect")]
    fn look(&self, path: &Path, text: &str) -> Result<Vec<Seen>, ReproError> {
        let seen = Mutex::new(Vec::new());
        let case = repro::parse_any(self.erased(), path, text)?.case;
        Runner::new(self.erased(), None).with_logs().collecting(&seen).record(&case);
        Ok(seen.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    /// Decodes a case from a fuzzer's bytes, and runs it.
    fn fuzz(&self, bytes: &[u8], narrow: &CaseOptions) -> Outcome {
        Runner::new(self.erased(), None).judge(&from_bytes(self.erased(), bytes, narrow))
    }

    /// Decodes a case from a fuzzer's bytes, runs it, and shrinks and describes its failure.
    /// Returns `None` if it does not fail. Save the resulting repro rather than the bytes, which
    /// decode to a different case once the generator changes.
    fn exhibit_bytes(&self, bytes: &[u8], narrow: &CaseOptions) -> Option<Counterexample> {
        let case = from_bytes(self.erased(), bytes, narrow);
        exhibit_case(Runner::new(self.erased(), None), case, Some(&Effort::default())).ok()?
    }

    /// Returns the case that these bytes decode to, as TOML.
    ///
    /// # Errors
    /// If the engine or the scenario rejects the case. That is a bug in the generator, or in a
    /// scenario whose `valid` rejects its own cluster.
    fn bytes_text(&self, bytes: &[u8], narrow: &CaseOptions) -> Result<String, String> {
        let case = from_bytes(self.erased(), bytes, narrow);
        case.check()?;
        if !self.erased().valid(&case) {
            return Err("the scenario does not accept this case".into());
        }
        text::to_toml(&case)
    }

    /// Returns the case that a seed generates, as TOML.
    fn case_text(&self, seed: Seed, narrow: &CaseOptions) -> String {
        text::to_toml(&case_of(self.erased(), seed, narrow))
            .unwrap_or_else(|error| format!("# {error}"))
    }

    /// Returns the scenario's internal interface.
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

/// Whether this build compiles scenarios for the heap engine alone.
#[doc(hidden)]
pub const ONLY_HEAP: bool = !cfg!(any(feature = "real", madsim));

/// Boxes a scenario. Unlike `Box::new`, this does not compile the trait's methods again for it.
#[doc(hidden)]
pub fn boxed(scenario: impl Scenario) -> Box<dyn AnyScenario> {
    struct Boxed(Box<dyn Erased>);
    impl AnyScenario for Boxed {
        fn erased(&self) -> &dyn Erased {
            &*self.0
        }
    }
    Box::new(Boxed(Box::new(scenario)))
}

/// Shrinks and describes a failing case. `None` if it does not fail.
pub fn exhibit<S: Scenario>(
    scenario: &S,
    case: CaseFor<S>,
    shrinking: bool,
) -> Option<Counterexample> {
    let effort = shrinking.then(Effort::default);
    exhibit_case(Runner::new(scenario, None), erase::<S::Node>(&case), effort.as_ref()).ok()?
}
