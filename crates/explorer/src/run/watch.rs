//! Options for one run on the heap engine: what to collect, and how to steer it.

use super::look::Seen;
use super::round_trip::FirstLoss;
use std::fmt;
use std::sync::Mutex;
use world::{Fault, Network, Outline, Went};

/// What to collect from a run besides its outcome.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch<'a> {
    /// Whether to record every event.
    pub(crate) record: bool,
    /// Receives the outline of the run.
    pub(crate) sketch: Option<&'a Mutex<Outline>>,
    /// Overrides the engine's step limit.
    pub(crate) steps: Option<u64>,
    /// A checker whose violations are ignored.
    pub(crate) ignored_checker: Option<&'a str>,
    /// Makes the run diverge from its case.
    pub(crate) turn: Option<&'a Turn>,
    /// Whether to sample [`Scenario::pending`](crate::Scenario::pending).
    pub(crate) monitor: bool,
    /// Receives the first message, record or reply that does not survive serialization.
    pub(crate) loss: Option<&'a FirstLoss>,
    /// A strategy that steers the run.
    pub(crate) live: Option<&'a Mutex<Live>>,
    /// Receives the nodes' states and logs. Requires `record`.
    pub(crate) look: Option<&'a Mutex<Vec<Seen>>>,
}

/// The step at which a run departs from its case, and how it continues.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Turn {
    /// The number of steps before the run diverges.
    pub(crate) after: u64,
    /// The seed from then on.
    pub(crate) seed: u64,
    /// The network settings from then on.
    pub(crate) links: Network,
    /// The faults that replace the pending ones.
    pub(crate) faults: Vec<Fault>,
}

/// A callback that steers a run between two steps.
pub(crate) type React = dyn FnMut(&mut dyn world::Stage) + Send;

/// A strategy that steers a run.
#[doc(hidden)]
pub struct Live {
    pub(crate) react: Box<React>,
    /// The changes that it made to the case.
    pub(crate) went: Went,
}

impl fmt::Debug for Live {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Live").field("went", &self.went).finish_non_exhaustive()
    }
}
