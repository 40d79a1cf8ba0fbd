//! The final checks of a Rust test's case, and their results: whether its servers still answer, and
//! whether they have closed the connections of clients that have left.
//!
//! An operation such as a `pop` or a `lock` may wait forever in a correct server, and a follower
//! may refuse everything. One run cannot distinguish that from a server that is stuck. So a run
//! returns a [`Suspicion`] instead of a verdict, which runs without faults may *excuse*: see
//! `engine::liveness`.

use super::recovery::fingerprint;
use crate::test::Test;
use crate::workload::Failure;
use checkers::Anomaly;
use node::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A check that Tribunal adds to a Rust test.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum FinalCheck {
    /// Each kind of operation that has worked before works again, and none hangs for good.
    Recovery,
    /// A server closes a connection after its client has.
    Abandoned,
}

impl FinalCheck {
    /// Returns whether a test has this check.
    ///
    /// `allow_unchecked` turns it off. So does an entry of `ignore` that matches all of its
    /// failures, because each ignored failure would discard the other checks of its case.
    pub(crate) fn is_on(self, test: &Test) -> bool {
        let signature = format!("progress / {}", self.class());
        !test.rules.allows(self.name()) && !test.rules.ignore.contains(&(signature, String::new()))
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

/// Returns the *shape* of an operation's text: its letters. `Put(1, 2)` has that of `Put(3, 4)`.
pub(crate) fn shape(op: &str) -> String {
    op.replace(|c: char| !c.is_alphabetic(), "")
}

/// Returns the fingerprint of an operation's error. That leaves out numbers and the operation's own
/// words, so "no user bob" for `Get("bob")` equals "no user eve" for `Get("eve")`.
pub(crate) fn error_of(op: &str, failure: &Failure) -> u64 {
    let (Failure::Fail(error) | Failure::Info(error)) = failure;
    let own = Vec::from_iter(op.split(|letter: char| !letter.is_alphanumeric()));
    fingerprint(error, |word| !word.contains(char::is_numeric) && !own.contains(&word))
}

/// The fingerprint of a call that has hung.
pub(crate) const SILENCE: u64 = u64::MAX;

/// The results of a run's final checks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Liveness {
    /// Whether any operation of the run has gone unanswered.
    pub(crate) has_silence: bool,
    /// The ids of the calls that have gone unanswered.
    pub(crate) silent: Vec<u32>,
    /// The calls that have not succeeded, with or without a reply. A control adds those that fail
    /// when they are repeated after its body has ended.
    pub(crate) failures: Vec<FailedCall>,
    /// The checks that have failed, the most basic first.
    pub(crate) suspicions: Vec<Suspicion>,
    /// Whether no kind of operation works at any server.
    pub(crate) is_down: bool,
    /// Whether the body has ended with a scripted fault in progress.
    pub(crate) has_unended_fault: bool,
    /// The result of a control that looks for that.
    pub(crate) exhaustion: Exhaustion,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct FailedCall {
    pub(crate) id: u32,
    pub(crate) server: NodeId,
    /// The result of [`error_of`], or [`SILENCE`].
    pub(crate) error: u64,
}

/// Whether a service stops working for good after many operations without faults, and why.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) enum Exhaustion {
    /// It keeps working.
    #[default]
    None,
    /// It stops with the test's body, or stays so across a restart, as when its stock has run out.
    Normal,
    /// A restart cures it, so it has leaked something.
    Leak,
    /// It stops, and the test lets no fault restart it.
    Unexplained,
}

/// A failed final check. It becomes a violation unless it is excused, or the check passes in a run
/// with more time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Suspicion {
    pub(crate) check: FinalCheck,
    pub(crate) anomaly: Anomaly,
    pub(crate) excuse: Excuse,
    /// The id of one call for each [`shape`] of operation that the case has.
    pub(crate) shapes: Vec<u32>,
    /// The machines that have answered any call, or for a kind of operation those that were asked.
    pub(crate) servers: Vec<NodeId>,
}

/// What would excuse a suspicion. Calls are given by their ids.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Excuse {
    /// No excuse is possible: a server has kept a connection that has no request in progress.
    Nothing,
    /// A server has answered no operation. That is excused only if every operation may wait.
    AllWait {
        /// Whether no other server has answered either.
        is_everyone: bool,
    },
    /// A server has left these calls unanswered. That is excused if any operation may wait on its
    /// own, or if one of these calls waits after another operation, such as one that closes a gate.
    SomeWait(Vec<u32>),
    /// A kind of operation fails. That is excused if it fails on as many servers without faults.
    Fails {
        /// A call of that kind which has succeeded earlier.
        call: u32,
        /// The number of servers at which it fails.
        servers: usize,
        /// The fingerprints of the latest errors, if it fails on all servers.
        errors: Vec<u64>,
    },
}

/// What the controls have excused so far. A rerun with more time does not wait for that again.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Excused {
    /// Whether calls may go unanswered.
    pub(crate) has_waits: bool,
    /// Whether connections may stay open.
    pub(crate) has_open_requests: bool,
    /// The number of servers at which each [`shape`] of operation may fail.
    pub(crate) failures: BTreeMap<String, usize>,
}
