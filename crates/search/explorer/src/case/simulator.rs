//! The one interface through which searching, shrinking and replaying run a case. A
//! [protocol on its engine](Protocol) implements it, and so does a service.
//!
//! A *snapshot* is a stored state of started machines, from which a run can go on. A *cold* run
//! starts from the beginning instead. A *neighbor* is a slightly changed copy of a saved case.

pub use super::erased::{AnyCase, AnyConfig, AnyOp, downcast_nodes, erase, erase_nodes, typed};
pub use super::protocol::{Erased, Protocol};
pub use super::space::{CaseSpace, DrawOp, Format};
pub use super::text::to_toml;
pub use crate::run::brief::{Brief, Scheduled};
pub use crate::run::op_traits::OpTraits;
pub use crate::run::result::{Checking, RunResult};
pub use crate::run::watch::{Purpose, Watch};

use crate::run::focus::Focus;
use crate::run::shape::Shape;
use crate::run::term::Term;
use crate::run::trace::Trace;
use checkers::Verdict;
use std::any::Any;
use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::PathBuf;
use world::{Faults, Place, Seed};

/// Runs the cases of one subject. The provided methods let it improve on `explorer`'s generic ways
/// to draw, shrink and explain them.
pub trait Simulator: Sync {
    /// Returns the cases that it can run.
    fn space(&self) -> &dyn CaseSpace;

    /// Returns what its runs can do, and what they cost.
    fn properties(&self) -> Properties;

    /// Runs and checks a case. Any error in the run is reported as a verdict.
    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> RunResult;

    /// Returns the shape of its random cases.
    fn shape(&self) -> Shape {
        self.space().shape()
    }

    /// Changes a random case in ways that a [`Shape`] cannot express.
    fn vary(&self, _case: &mut AnyCase) {}

    /// Returns the seed of a campaign's case at `index`, if that case is planned instead of random.
    ///
    /// # Errors
    /// Otherwise returns its index among the unplanned cases.
    fn planned_seed(&self, _campaign: u64, index: u64) -> Result<Seed, u64> {
        Err(index)
    }

    /// Returns the case of a [planned seed](Self::planned_seed), or `None` for any other seed.
    fn planned_case(&self, _seed: Seed) -> Option<AnyCase> {
        None
    }

    /// Runs a case with times and faults that are chosen during the run, within the limits in
    /// `brief`. The case's calls only supply operations. Returns `None` if it is unsuitable.
    fn schedule(&self, _case: &AnyCase, _brief: Brief) -> Option<(Scheduled, RunResult)> {
        None
    }

    /// Adds up what a search's case has checked. `data` is its run's [`RunResult::data`].
    fn count(&self, _case: Counted<'_>, _data: &dyn Any) {}

    /// Checks whether snapshots gave a case two different outcomes. If so, stops using them, and
    /// returns `true`.
    fn blame_snapshots(&self, _case: &AnyCase) -> bool {
        false
    }

    /// Returns the failure that a case should show, if its protocol is broken on purpose.
    fn focus(&self, _case: &AnyCase) -> Option<Focus> {
        None
    }

    /// Runs a pass of its own on the shrinker's smallest case so far.
    fn shrink_pass(&self, _pass: Pass, _case: &AnyCase, _with: Candidates<'_, AnyCase>) {}

    /// Returns the places near the event at `index` to which the shrinker may move a fault, if its
    /// events are not the effects of a `Node`.
    fn places_near(&self, _run: &RunResult, _index: usize) -> Option<Vec<Place>> {
        None
    }

    /// Returns a run's trace, if its events are not the effects of a `Node`.
    fn narrate(&self, _run: &RunResult, _case: &AnyCase) -> Option<Trace> {
        None
    }

    /// Returns each setting that differs from its default: a description, and the case with that
    /// one setting reset.
    fn unusual_settings(&self, _case: &AnyCase) -> Vec<(String, AnyCase)> {
        Vec::new()
    }

    /// Returns fingerprints of what a case's run depends on besides the case, by name.
    fn inputs(&self, _case: &AnyCase) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// Returns the neighbors that may still reach a saved case's bug, although its `run` passes.
    /// The likeliest come first, and each has a description of its change.
    fn neighbors(&self, _case: &AnyCase, _run: &RunResult) -> Vec<(String, AnyCase)> {
        Vec::new()
    }

    /// Returns the file in which later commands find how many neighbors have passed. `key`
    /// describes the saved case and all its inputs.
    fn neighbors_file(&self, _key: &str) -> Option<PathBuf> {
        None
    }
}

/// What a simulator's runs can do, and what they cost.
#[derive(Clone, Copy, Debug)]
pub struct Properties {
    /// The name of its engine in saved cases, unless that is the heap engine.
    pub engine: Option<&'static str>,
    /// The kinds of faults that it supports.
    pub kinds: Faults,
    /// Whether a case always runs the same way. Only then is it shrunk.
    pub is_deterministic: bool,
    /// Whether a fault can be tied to a node's effect or to a message. If not, the generator places
    /// each at a fixed time.
    pub sees_effects: bool,
    /// Whether almost any change to the code under test adds or removes events. A fix may then
    /// remove the event at which a saved case places a fault.
    pub has_unstable_events: bool,
    /// The cost of a run.
    pub cost: Cost,
    /// Its use of snapshots.
    pub snapshots: Snapshots,
    /// Whether three in four of a search's cases should be scheduled, instead of half.
    pub favors_scheduler: bool,
    /// The most calls in a case that it schedules, if that differs from [`Shape::calls`].
    pub scheduled_calls: Option<u16>,
    /// How many cases to run in parallel, or `None` for one per core.
    pub jobs: Option<NonZero<usize>>,
    /// The most runs with which a search's failure is shrunk, if they are limited.
    pub shrink_runs: Option<u64>,
    /// The notation that a trace's legend explains.
    pub terms: &'static [Term],
}

impl Properties {
    /// The properties of the heap engine.
    pub const HEAP: Self = Self {
        engine: None,
        kinds: Faults::ALL,
        is_deterministic: true,
        sees_effects: true,
        has_unstable_events: false,
        cost: Cost::Low,
        snapshots: Snapshots::None,
        favors_scheduler: false,
        scheduled_calls: None,
        jobs: None,
        shrink_runs: None,
        terms: &[],
    };
}

/// The cost of a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Cost {
    /// A search has thousands of cases.
    Low,
    /// A search has few cases, and the shrinker few attempts. Both avoid runs that are unlikely to
    /// show something new.
    High,
    /// The shrinker can afford little more than the simulator's own [`Pass::Quick`].
    VeryHigh,
}

/// A simulator's use of snapshots.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Snapshots {
    /// Every run is cold.
    None,
    /// A failure from a snapshot counts only once it has run cold too.
    Confirmed,
    /// Such a failure may end a search. Only the shrunk case is confirmed by a cold run.
    Trusted,
}

/// A case of a search, as [`Simulator::count`] sees it.
#[derive(Clone, Copy, Debug)]
pub struct Counted<'a> {
    /// Its index in the search.
    pub index: u64,
    /// Its seed.
    pub seed: Seed,
    /// Its verdict.
    pub verdict: &'a Verdict,
    /// Whether the search ignores its failure.
    pub is_ignored: bool,
    /// Whether the search ends with it, so that later cases do not count.
    pub is_last: bool,
}

/// A step of shrinking that needs to know a simulator's configurations or events.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pass {
    /// Shrinks the whole case in few runs, and ends like [`Pass::Anchor`].
    Quick,
    /// Undoes [`Pass::Anchor`], so that the shrinker can move calls and faults.
    Unanchor,
    /// Simplifies the choices that [`Simulator::vary`] has stored in the configurations.
    Choices {
        /// Whether nothing else can be removed from the case. Until then the run may still change,
        /// so configurations should not depend on its details.
        is_minimal: bool,
    },
    /// Ties calls and faults to the events before them.
    Anchor,
}

/// Lets a [`Pass`] try other cases.
pub struct Candidates<'a, C> {
    /// Runs and records a case.
    pub trace: &'a dyn Fn(&C) -> RunResult,
    /// Runs a case, and makes it the smallest case so far if it still fails. Returns whether it was
    /// kept.
    pub offer: &'a mut dyn FnMut(&C) -> bool,
}
