//! What the end of a Rust test's case has shown about its servers: whether they still answer, and
//! whether they have closed the connections of clients that have left.
//!
//! An operation such as a `pop` or a `lock` may rightly wait forever, and only its server knows
//! that. So a run gives no verdict, but a [`Suspicion`]. The engine then repeats each operation in
//! question on its own and without faults. One that goes unanswered there too *may wait*.

use crate::options::Options;
use checkers::Anomaly;
use serde::{Deserialize, Serialize};

/// A check that Tribunal adds to a Rust test.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FinalCheck {
    /// A server that has answered before answers again.
    Recovery,
    /// A server closes a connection after its client has.
    Abandoned,
}

impl FinalCheck {
    /// Returns whether a test has this check. One whose failures are all ignored would only make
    /// the test's own checks count for nothing.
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
}

/// What would excuse a suspicion. Each list has the ids of calls with different operations.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Excuse {
    /// Nothing would: no request is open on the connection that a server has kept.
    Nothing,
    /// That all of these may wait, because a server has answered none.
    AllWait(Vec<u32>),
    /// That one of these may wait, because a server still works on some request.
    AnyWaits(Vec<u32>),
}
