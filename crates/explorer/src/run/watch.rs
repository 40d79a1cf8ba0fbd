//! Options for one run on the heap engine: what to collect, and how to steer it.

use super::look::Seen;
use std::fmt;
use std::sync::Mutex;
use world::{Fault, Network, Outline, Went};

/// What to collect from a run besides its outcome.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch<'a> {
    /// Every event.
    pub(crate) record: bool,
    /// The run in brief.
    pub(crate) sketch: Option<&'a Mutex<Outline>>,
    /// Another bound on the engine's steps.
    pub(crate) steps: Option<u64>,
    /// A checker whose findings do not count.
    pub(crate) deaf_to: Option<&'a str>,
    /// Another future than the case's.
    pub(crate) turn: Option<&'a Turn>,
    /// What an operator watches ([`Scenario::pending`]), among the samples.
    pub(crate) monitor: bool,
    /// Who acts while it goes on.
    pub(crate) live: Option<&'a Mutex<Live>>,
    /// Where nodes' states and logs are kept, of a run that records.
    pub(crate) look: Option<&'a Mutex<Vec<Seen>>>,
}

/// The step at which a run departs from its case, and how it continues.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Turn {
    /// After so many steps of the engine.
    pub(crate) after: u64,
    /// Its dice from then on.
    pub(crate) seed: u64,
    /// What its links are drawn as.
    pub(crate) links: Network,
    /// In place of the faults that have not struck yet.
    pub(crate) faults: Vec<Fault>,
}

/// What somebody does between two steps of a run.
pub(crate) type React = dyn FnMut(&mut dyn world::Stage) + Send;

/// An observer that can intervene in a run.
#[doc(hidden)]
pub struct Live {
    pub(crate) react: Box<React>,
    /// What became of the case.
    pub(crate) went: Went,
}

impl fmt::Debug for Live {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Live").field("went", &self.went).finish_non_exhaustive()
    }
}
