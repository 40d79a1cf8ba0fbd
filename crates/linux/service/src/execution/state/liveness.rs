//! Tracks which servers have answered a Rust test's clients, for the checks at the end of a case.

use crate::evidence::liveness::{FailedCall, Liveness};
use explorer::Data;
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use world::Call;

/// The answered and unanswered calls of a run.
#[derive(Default)]
pub(in crate::execution) struct Answers {
    /// The id of the last call that each server has answered.
    pub(in crate::execution) last: BTreeMap<NodeId, u32>,
    /// The servers that have answered since the heal, and since the last unanswered call.
    pub(in crate::execution) confirmed: BTreeSet<NodeId>,
    /// The calls that have succeeded, in the order of their ends.
    pub(in crate::execution) successes: Vec<SucceededCall>,
    /// The ids of the calls that began after the heal and hung, and whose retries have all hung
    /// too.
    pub(in crate::execution) hung: BTreeSet<u32>,
    /// The requests of the final checks that have ended.
    pub(in crate::execution) probes: Vec<EndedProbe>,
    /// The results of the final checks.
    pub(in crate::execution) found: Liveness,
}

#[derive(Clone, Copy)]
pub(in crate::execution) struct SucceededCall {
    pub(in crate::execution) id: u32,
    pub(in crate::execution) began_after_heal: bool,
    /// The number of calls that had failed by its end.
    pub(in crate::execution) earlier_failures: usize,
}

pub(in crate::execution) struct EndedProbe {
    pub(in crate::execution) id: u32,
    pub(in crate::execution) server: NodeId,
    /// The fingerprint of its error, and its text.
    pub(in crate::execution) error: Option<(u64, String)>,
}

impl Answers {
    /// Records that a server has answered a call.
    pub(in crate::execution) fn add(&mut self, server: NodeId, call: u32, is_healed: bool) {
        self.last.insert(server, call);
        if is_healed {
            self.confirmed.insert(server);
        }
    }

    /// Records that a call has succeeded, or else the fingerprint of its error.
    pub(in crate::execution) fn add_result(
        &mut self,
        &Call { id, to: server, .. }: &Call<Data>,
        error: Option<u64>,
        began_after_heal: bool,
    ) {
        let earlier_failures = self.found.failures.len();
        match error {
            Some(error) => self.found.failures.push(FailedCall { id, server, error }),
            None => self.successes.push(SucceededCall { id, began_after_heal, earlier_failures }),
        }
    }

    /// Makes the successes so far count as before the heal, because a scripted fault follows them.
    pub(in crate::execution) fn doubt_successes(&mut self) {
        self.confirmed.clear();
        for success in &mut self.successes {
            success.began_after_heal = false;
        }
    }

    /// Records that a call has gone unanswered. Any server may be the cause, because the test's
    /// code chooses where a call really goes.
    pub(in crate::execution) fn add_silence(&mut self, call: u32, has_hung: bool) {
        self.confirmed.clear();
        self.found.silent.push(call);
        self.hung.extend(has_hung.then_some(call));
        self.found.has_silence = true;
    }

    /// Returns the servers that have yet to show that they still answer.
    pub(in crate::execution) fn unconfirmed(&self) -> Vec<NodeId> {
        self.last.keys().copied().filter(|server| !self.confirmed.contains(server)).collect()
    }
}
