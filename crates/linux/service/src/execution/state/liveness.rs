//! Tracks which servers have answered a Rust test's clients, for the checks at the end of a case.

use crate::evidence::liveness::Liveness;
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The answered and unanswered calls of a run.
#[derive(Default)]
pub(in crate::execution) struct Answers {
    /// The id of the last call that each server has answered.
    pub(in crate::execution) last: BTreeMap<NodeId, u32>,
    /// The servers that have answered since the heal, and since the last unanswered call.
    pub(in crate::execution) confirmed: BTreeSet<NodeId>,
    /// The ids of the calls that have gone unanswered.
    pub(in crate::execution) silent: Vec<u32>,
    /// The ids of the calls that began after the heal and hung, and whose retries have all hung
    /// too.
    pub(in crate::execution) hung: BTreeSet<u32>,
    /// The results of the final checks.
    pub(in crate::execution) found: Liveness,
}

impl Answers {
    /// Records that a server has answered a call.
    pub(in crate::execution) fn add(&mut self, server: NodeId, call: u32, is_healed: bool) {
        self.last.insert(server, call);
        if is_healed {
            self.confirmed.insert(server);
        }
    }

    /// Records that a call has gone unanswered. Any server may be the cause, because the test's
    /// code chooses where a call really goes.
    pub(in crate::execution) fn add_silence(&mut self, call: u32, has_hung: bool) {
        self.confirmed.clear();
        self.silent.push(call);
        self.hung.extend(has_hung.then_some(call));
        self.found.has_silence = true;
    }

    /// Returns the servers that have yet to show that they still answer.
    pub(in crate::execution) fn unconfirmed(&self) -> Vec<NodeId> {
        self.last.keys().copied().filter(|server| !self.confirmed.contains(server)).collect()
    }
}
