//! A scenario's own planted bugs: the same cases, run on nodes in each of which one rule is broken.
//!
//! A case names its bug, so campaigns, shrinking and repros know nothing of all this: only the run
//! itself goes another way.

use crate::erased::Erased;
use crate::judge::{Outcome, Record, Watch, run};
use crate::scenario::{ConfigOf, Expected, OpOf, Scenario};
use node::Node;
use world::{Case, Make, Mutant, World};

/// A planted bug, and what runs a case under it.
pub struct Planted<Op, Config> {
    /// Its name on command lines and in files: one plain word.
    pub id: &'static str,
    /// One line for lists.
    pub about: String,
    /// What a campaign must show: a control does no harm, and must stay green.
    pub expected: Expected,
    run: Option<Run<Op, Config>>,
}

type Run<Op, Config> = Box<dyn Fn(&Case<Op, Config>, Watch<'_>) -> (Outcome, Record) + Send + Sync>;

impl<Op: 'static, Config: 'static> Planted<Op, Config> {
    /// A planted bug whose nodes `make` creates. Only `invariant`, `progress`, `check` and
    /// `measure` of `scenario` are used; the cases come from the correct scenario.
    pub fn new<S, N>(
        id: &'static str,
        about: String,
        expected: Expected,
        scenario: S,
        make: Make<N>,
    ) -> Self
    where
        N: Node<Op = Op, Config = Config>,
        S: Scenario<Node = N>,
    {
        let run = move |case: &_, watch: Watch<'_>| {
            run(&scenario, World::made_by(case, make), case, watch)
        };
        Self { id, about, expected, run: Some(Box::new(run)) }
    }

    /// A bug that this build knows by name and cannot run: another build has its copy.
    pub fn unbuilt(id: &'static str, about: String, expected: Expected) -> Self {
        Self { id, about, expected, run: None }
    }

    /// Whether this build can run it.
    pub fn is_built(&self) -> bool {
        self.run.is_some()
    }

    pub(crate) fn run(&self, case: &Case<Op, Config>, watch: Watch<'_>) -> (Outcome, Record) {
        match &self.run {
            Some(run) => run(case, watch),
            None => {
                let reason = format!("this build does not include the planted bug {}", self.id);
                (Outcome::unknown(reason), Record::default())
            }
        }
    }
}

/// A planted bug of a scenario.
type PlantedIn<S> = Planted<OpOf<S>, ConfigOf<S>>;

/// The scenario's own bug that a case names, if it names one.
///
/// # Errors
/// Says that the scenario has no such bug.
pub(crate) fn own<'a, S: Scenario>(
    scenario: &'a S,
    mutant: Option<&Mutant>,
) -> Result<Option<&'a PlantedIn<S>>, String> {
    let Some(Mutant::Own(id)) = mutant else { return Ok(None) };
    let found = scenario.mutants().iter().find(|planted| planted.id == id);
    found.map(Some).ok_or_else(|| lacks(&scenario.name(), id))
}

/// What a campaign over these cases must show.
pub(crate) fn expected(scenario: &dyn Erased, mutant: Option<&Mutant>) -> Expected {
    match mutant {
        None => scenario.shape().expected,
        Some(Mutant::Own(id)) => scenario.own_mutant(id).unwrap_or(Expected::Violated),
        Some(_) => Expected::Violated,
    }
}

/// Whether a case names a bug that the scenario has, if any.
///
/// # Errors
/// Says which one it has not.
pub(crate) fn known(scenario: &dyn Erased, mutant: Option<&Mutant>) -> Result<(), String> {
    match mutant {
        Some(Mutant::Own(id)) if scenario.own_mutant(id).is_none() => {
            Err(lacks(&scenario.name(), id))
        }
        _ => Ok(()),
    }
}

fn lacks(scenario: &str, id: &str) -> String {
    format!("{scenario} has no mutant {id:?}")
}
