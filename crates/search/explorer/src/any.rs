//! The object-safe interface to a protocol's scenario, which the command line, the registry and the
//! fuzzer use.
//!
//! The provided methods are compiled again for each scenario that is used without [`boxed`], so
//! they must stay short.

pub use crate::report::counterexample::{Counterexample, Rerun};
pub use crate::report::replayed::{Drift, Replay, Replayed};
pub use crate::triage::counterexample::CaseSource;

use crate::case::engine::Engine;
use crate::case::erased::erase;
use crate::case::protocol::{Erased, Protocol};
use crate::case::repro::{self, ReproError};
use crate::case::runner::Runner;
use crate::case::simulator::Simulator;
use crate::case::text;
use crate::generate::{CaseOptions, from_bytes};
use crate::report::why::Why;
use crate::run::look::Seen;
use crate::run::outcome::Outcome;
use crate::run::scenario::{CaseFor, Expected, Scenario, Shape};
use crate::search::{self, Broken, Budget, Progress, Report, SeedToken};
use crate::shrink::Effort;
use crate::strategies::case_of;
use crate::triage::counterexample::{counterexample_of_case, counterexample_of_source};
use crate::triage::explain::explain;
use crate::triage::replay::replay;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use world::{Mutant, Seed};

/// Whether this build compiles scenarios for the heap engine alone.
pub const ONLY_HEAP: bool = !cfg!(any(feature = "real", madsim));

/// The engine to run on. `None` selects the heap engine, the default in-process simulator.
pub type On<'a> = Option<&'a Arc<dyn Engine>>;

/// How to replay a saved case.
#[derive(Clone, Copy, Default)]
pub struct ReplayOptions<'a> {
    /// The engine.
    pub engine: On<'a>,
    /// Whether to skip the second run that tells changed code from nondeterminism.
    pub once: bool,
    /// The number of steps after which the run is stopped. Only the heap engine obeys this.
    pub max_steps: Option<u64>,
}

/// A [`Scenario`] of any type. Every scenario implements this trait, so a list of different ones is
/// a `Vec<Box<dyn AnyScenario>>`.
///
/// The methods of its supertrait are internal.
#[doc(alias = "DynScenario")]
pub trait AnyScenario: Commands {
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

    /// Returns the id and description of each of the scenario's own mutants.
    fn mutants(&self) -> Vec<(&'static str, &str)> {
        self.erased().mutants().iter().map(|planted| (planted.id, planted.about)).collect()
    }

    /// Runs a search.
    fn explore(&self, budget: &Budget, progress: &Progress) -> Report {
        search::run(&self.on(budget.narrow.engine.as_ref()), budget, progress)
    }
}

impl<S: Commands> AnyScenario for S {}

/// What the command line and the fuzz targets do with a scenario. To call these methods on a
/// `dyn AnyScenario`, you need not import this trait.
///
/// A method that takes the `text` of a saved case fails if that is not one of this scenario. It
/// uses `path` only in messages.
#[diagnostic::on_unimplemented(message = "`{Self}` does not implement `Scenario`")]
pub trait Commands: Send + Sync {
    /// Returns the scenario without its types.
    fn erased(&self) -> &dyn Erased;

    /// Returns the scenario on an engine.
    fn on<'a>(&'a self, engine: On<'a>) -> Protocol<'a> {
        Protocol::new(self.erased(), engine)
    }

    /// Returns whether this build can run a mutant, and not just list it.
    fn is_built(&self, mutant: &str) -> bool {
        self.erased().mutants().iter().any(|planted| planted.id == mutant && planted.is_built)
    }

    /// Returns the verdict that a search should reach, with or without a mutant.
    fn expected(&self, mutant: Option<&Mutant>) -> Expected {
        self.erased().expected(mutant)
    }

    /// Runs the case of one seed, without shrinking or saving it. Fails if there is none.
    fn rerun(&self, seed: SeedToken, budget: &Budget) -> Result<Rerun, String> {
        <dyn Simulator>::rerun(&self.on(budget.narrow.engine.as_ref()), seed, budget)
    }

    /// Describes the failure of a case, after shrinking it if there is an `effort`. Returns `None`
    /// if the case does not fail. For a finding, pass the `narrow` that its search ran with.
    ///
    /// # Errors
    /// If the case does not run the same way each time.
    fn counterexample(
        &self,
        source: CaseSource<'_>,
        narrow: &CaseOptions,
        effort: Option<&Effort>,
    ) -> Result<Option<Counterexample>, Broken> {
        counterexample_of_source(&self.on(narrow.engine.as_ref()), source, narrow, effort)
    }

    /// Replays a saved case.
    fn replay(
        &self,
        path: &Path,
        text: &str,
        options: ReplayOptions<'_>,
    ) -> Result<Replay, ReproError> {
        let protocol = self.on(options.engine);
        let runner = Runner::new(&protocol);
        let runner = options.max_steps.map_or(runner, |steps| runner.with_step_limit(steps));
        replay(runner, path, text, !options.once)
    }

    /// Explains why a saved case fails on the heap engine. Returns `None` if it does not fail.
    fn why(&self, path: &Path, text: &str) -> Result<Option<Why>, ReproError> {
        let case = repro::parse_any(self.erased(), path, text)?.case;
        Ok(explain(Runner::new(&self.on(None)).with_logs(), case))
    }

    /// Returns the nodes' states and logs after each step of a saved case, on the heap engine.
    fn look(&self, path: &Path, text: &str) -> Result<Vec<Seen>, ReproError> {
        let seen = Mutex::new(Vec::new());
        let case = repro::parse_any(self.erased(), path, text)?.case;
        Runner::new(&self.on(None)).with_logs().collecting(&seen).trace(&case);
        Ok(seen.into_inner().unwrap_or_else(PoisonError::into_inner))
    }

    /// Decodes a case from a fuzzer's bytes, and runs it on the heap engine.
    fn fuzz(&self, bytes: &[u8], narrow: &CaseOptions) -> Outcome {
        let case = from_bytes(&self.on(narrow.engine.as_ref()), bytes, narrow);
        Runner::new(&self.on(None)).judge(&case)
    }

    /// Returns the case that these bytes decode to, as TOML.
    ///
    /// # Errors
    /// If the engine or the scenario rejects the case. That is a bug in the generator, or in a
    /// scenario whose `valid` rejects its own cluster.
    fn bytes_text(&self, bytes: &[u8], narrow: &CaseOptions) -> Result<String, String> {
        let case = from_bytes(&self.on(narrow.engine.as_ref()), bytes, narrow);
        case.check()?;
        if !self.erased().valid(&case) {
            return Err("the scenario does not accept this case".into());
        }
        text::to_toml(&case)
    }

    /// Returns the case that a seed generates, as TOML.
    fn case_text(&self, seed: Seed, narrow: &CaseOptions) -> String {
        text::to_toml(&case_of(&self.on(narrow.engine.as_ref()), seed, narrow))
            .unwrap_or_else(|error| format!("# {error}"))
    }
}

impl<S: Scenario> Commands for S {
    fn erased(&self) -> &dyn Erased {
        self
    }
}

/// Boxes a scenario. Unlike `Box::new`, this does not compile the trait's methods again for it.
pub fn boxed(scenario: impl Scenario) -> Box<dyn AnyScenario> {
    struct Boxed(Box<dyn Erased>);
    impl Commands for Boxed {
        fn erased(&self) -> &dyn Erased {
            &*self.0
        }
    }
    Box::new(Boxed(Box::new(scenario)))
}

/// Describes a failing case, after shrinking it if `shrinking` is set. Returns `None` if the case
/// does not fail, or runs differently each time.
pub fn counterexample<S: Scenario>(
    scenario: &S,
    case: CaseFor<S>,
    shrinking: bool,
) -> Option<Counterexample> {
    let effort = shrinking.then(Effort::default);
    counterexample_of_case(Runner::new(&scenario.on(None)), erase(&case), effort.as_ref()).ok()?
}
