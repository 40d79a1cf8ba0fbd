//! The settings of a search, and its live progress.

use super::rank::Rank;
use super::results::Finding;
use crate::case::space::CaseSpace;
use crate::generate::CaseOptions;
use crate::generate::seeds::campaign_of;
use crate::run::focus::Focus;
use crate::run::shape::Shape;
use crate::run::signature;
use crate::strategies::Strategy;
use checkers::Anomaly;
use std::num::NonZero;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use world::{FaultKind, Faults, Seed};

/// The entry of [`Budget::except`] that stands for all failures outside the scenario's focus.
/// Users write literals of `Budget`, so it cannot have a private field for this.
const OUTSIDE_FOCUS: &str = "(outside the focus)";
/// The entry of [`Budget::except`] that stands for [`Exceptions::past_replies`], which cannot have
/// a field either. It matches no failure.
const PAST_REPLIES: &str = "(past replies)";

/// The settings of a search: how many cases to run, and which.
///
/// # Examples
///
/// A thousand cases with only crashes and partitions, which stop at the first failure:
///
/// ```
/// # mod tribunal { pub mod prelude {
/// #     pub use {explorer::{Budget, CaseOptions}, world::{FaultKind, Faults}};
/// # } }
/// use tribunal::prelude::*;
///
/// let faults = Faults::of(&[FaultKind::Crash, FaultKind::Cut]);
/// let narrow = CaseOptions { faults: Some(faults), ..CaseOptions::default() };
/// let budget = Budget { narrow, first: true, ..Budget::seeds(1_000) };
/// ```
#[doc(alias("config", "options"))]
#[derive(Clone, Debug)]
pub struct Budget {
    /// The maximum number of cases.
    pub seeds: u64,
    /// The time limit. When it expires, each thread stops where it is, so some cases may be
    /// skipped.
    pub time: Option<Duration>,
    /// If set, only the case of this seed is run.
    pub only: Option<Seed>,
    /// The number from which all seeds derive. The default is a hash of the scenario's name.
    pub campaign: Option<u64>,
    /// The restrictions on the generated cases, and the mutant to enable, if any.
    pub narrow: CaseOptions,
    /// The number of threads, which does not affect the report. By default the engine chooses; the
    /// heap engine uses one per core.
    pub jobs: Option<NonZero<usize>>,
    /// Whether to stop at the first violation.
    #[doc(alias = "fail_fast")]
    pub first: bool,
    /// How cases are proposed.
    pub strategy: Strategy,
    /// Signatures of known failures to ignore. Such a failure neither changes the verdict nor stops
    /// the search. It is listed in [`Report::known`](crate::Report::known). An entry of the form
    /// `SIGNATURE ~ TEXT` matches only the failures whose message contains the text.
    pub except: Vec<String>,
}

impl Budget {
    /// Creates a budget that runs `seeds` cases on all cores, with the default [`Strategy`]. The
    /// cases are the same each time.
    pub fn seeds(seeds: u64) -> Self {
        Self {
            seeds,
            time: None,
            only: None,
            campaign: None,
            narrow: CaseOptions::default(),
            jobs: None,
            first: false,
            strategy: Strategy::default(),
            except: Vec::new(),
        }
    }

    pub(crate) fn is_focused(&self) -> bool {
        self.except.iter().any(|known| known == OUTSIDE_FOCUS)
    }

    /// Returns the number that the search's seeds derive from.
    pub(super) fn campaign_for(&self, scenario: &dyn CaseSpace) -> u64 {
        self.campaign.unwrap_or_else(|| campaign_of(&scenario.name()))
    }

    /// Returns the strategy to use: the configured one, or `Random` if the configured one does not
    /// support the budget's other settings, such as a limit on the number of faults.
    pub(crate) fn effective_strategy(&self) -> Strategy {
        let needs_heap = self.strategy == Strategy::Sweep;
        let narrowed = self.narrow.limits_size() || needs_heap && self.narrow.engine.is_some();
        if narrowed || self.only.is_some() { Strategy::Random } else { self.strategy }
    }

    /// Returns the kinds of faults that the search's cases can have.
    pub(super) fn fault_kinds(&self, shape: &Shape) -> Faults {
        let engine = self.narrow.engine.as_ref().map_or(Faults::ALL, |engine| engine.kinds());
        match self.narrow.max_faults {
            Some(0) => Faults::NONE,
            _ => shape.kinds().only(self.narrow.faults.unwrap_or(Faults::ALL)).only(engine),
        }
    }
}

/// The failures that a [`Budget`] ignores or goes on after. This is a trait so that users, who can
/// name `Budget`, cannot call these methods.
pub trait Exceptions {
    /// Restricts the cases to the faults and sizes of `focus`, and ignores failures outside it.
    fn focused(self, focus: Focus) -> Self;

    /// Keeps searching, even with `first`, after a case that differs from a serial run only in its
    /// replies. Such a difference is common and often harmless, so stopping there could hide a
    /// later case with a lost update.
    #[must_use]
    fn past_replies(self) -> Self;

    /// Returns whether this failure ends the search. The caller must check separately whether the
    /// failure is ignored.
    fn stops_at(&self, anomaly: &Anomaly) -> bool;

    /// Iterates over the entries of `except` that the user has written.
    fn patterns(&self) -> impl Iterator<Item = &String>;

    /// Returns the kinds of faults that a thorough search with this budget should exercise.
    fn expected_faults(&self, shape: &Shape) -> Faults;

    /// Returns whether `except` lists this anomaly.
    fn excepts(&self, anomaly: &Anomaly) -> bool;
}

impl Exceptions for Budget {
    fn focused(mut self, focus: Focus) -> Self {
        self.narrow.faults = focus.faults;
        self.narrow.max_calls = focus.max_calls;
        self.narrow.max_faults = focus.max_faults;
        self.except.push(OUTSIDE_FOCUS.to_owned());
        self
    }

    fn past_replies(mut self) -> Self {
        self.except.push(PAST_REPLIES.to_owned());
        self
    }

    fn stops_at(&self, anomaly: &Anomaly) -> bool {
        let passes_replies = self.except.iter().any(|entry| entry == PAST_REPLIES);
        self.first && !(passes_replies && Rank::of(anomaly) == Rank::Reply)
    }

    fn patterns(&self) -> impl Iterator<Item = &String> {
        self.except.iter().filter(|entry| ![OUTSIDE_FOCUS, PAST_REPLIES].contains(&entry.as_str()))
    }

    fn expected_faults(&self, shape: &Shape) -> Faults {
        let kinds = self.fault_kinds(shape);

        // `Faults::ALL` includes `retire`, but only `may_lose` gives it a node to remove.
        if shape.may_lose == 0 { kinds.without(Faults::of(&[FaultKind::Retire])) } else { kinds }
    }

    fn excepts(&self, anomaly: &Anomaly) -> bool {
        self.patterns().any(|known| signature::matches_pattern(anomaly, known))
    }
}

/// Lets another thread watch a running search, and stop it.
#[derive(Debug, Default)]
pub struct Progress {
    /// The number of cases finished.
    pub cases: AtomicU64,
    /// The number of engine steps so far.
    pub steps: AtomicU64,
    /// Violations so far, including repeats.
    pub violations: AtomicU64,
    /// One failing case per signature, added as soon as a thread finds it. The list is unordered,
    /// and an entry need not be the earliest case with its signature.
    pub found: Mutex<Vec<Finding>>,
    /// Set this to stop the search. It still reports its results so far.
    pub stop: AtomicBool,
}

impl Progress {
    /// Returns whether a case before this index has failed with the same signature.
    pub(super) fn has_earlier(&self, anomaly: &Anomaly, index: u64) -> bool {
        let found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        found.iter().any(|earlier| {
            earlier.index < index && earlier.anomaly.signature() == anomaly.signature()
        })
    }

    /// Adds a finding, unless a listed one has the same signature or panicked at the same line.
    pub(super) fn add_finding(&self, finding: Option<&Finding>) {
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(finding) = finding else { return };
        let new = &finding.anomaly;
        let line = signature::panic_location(new);
        let is_same = |known: &Anomaly| {
            known.signature() == new.signature()
                || line.is_some() && signature::panic_location(known) == line
        };
        if !found.iter().any(|known| is_same(&known.anomaly)) {
            found.push(finding.clone());
        }
    }
}
