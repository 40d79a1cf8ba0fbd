//! What the end of a Rust test's case has shown about its servers: whether they still answer, and
//! whether they have closed the connections of clients that have left.
//!
//! An operation such as a `pop` or a `lock` may rightly wait forever, and only its server knows
//! that. So a run gives no verdict, but a [`Suspicion`]. The engine then repeats each operation in
//! question on its own and without faults. One that goes unanswered there too *may wait*.

use crate::options::Options;
use checkers::Anomaly;
use node::NodeId;
use serde::{Deserialize, Serialize};

/// A check that Tribunal adds to a Rust test.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FinalCheck {
    /// A server that has answered before answers again, and no operation hangs for good.
    Recovery,
    /// A server closes a connection after its client has.
    Abandoned,
}

impl FinalCheck {
    /// Returns whether a test has this check. If `ignore` lists all of its failures, it is off:
    /// each ignored failure would discard the other checks of its case.
    pub(crate) fn is_on(self, options: &Options) -> bool {
        let signature = format!("progress / {}", self.class());
        !options.allow_unchecked.contains(&self.name())
            && !options.ignore.contains(&(&signature, ""))
    }

    /// Returns the name with which `allow_unchecked` turns it off.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Recovery => super::recovery::NAME,
            Self::Abandoned => "abandoned",
        }
    }

    /// Returns the class of its violation, whose checker is `progress`.
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Recovery => "no recovery",
            Self::Abandoned => "abandoned",
        }
    }
}

/// The results of a run's final checks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Liveness {
    /// Whether any operation of the run has gone unanswered.
    pub(crate) has_silence: bool,
    pub(crate) suspicion: Option<Suspicion>,
}

/// A violation, unless it is excused or passes with more time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Suspicion {
    pub(crate) anomaly: Anomaly,
    pub(crate) excuse: Excuse,
    /// The id of one call for each shape of operation that the case has.
    pub(crate) shapes: Vec<u32>,
    /// The machines that have answered any call.
    pub(crate) servers: Vec<NodeId>,
}

/// What would excuse a suspicion. Calls are given by their ids.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Excuse {
    /// No excuse is possible: no request is open on the connection that a server has kept.
    Nothing,
    /// A server has answered no operation, so all must be ones that may wait.
    AllWait,
    /// A server has left these calls unanswered. Some operation must be one that may wait, or make
    /// one of them wait, as closing a gate does.
    SomeWait(Vec<u32>),
}
