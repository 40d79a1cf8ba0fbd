//! Recognizes failovers from the ends of calls, without any knowledge of leaders.
//!
//! A machine is *out* if it is down, paused or stalled, or reaches at most half of its group's
//! running members. In a *failover*, a server fails an operation while another machine is out, and
//! then answers one of the same kind, although that machine is still out. No verdict rests on this.
//!
//! The system must have ended the failures by itself. So these do not count as failovers:
//!
//! - One server fails and a different one answers, as when a follower refuses an update and the
//!   leader accepts it.
//! - A fault begins or ends between the two calls, or a packet is delayed at random.
//! - The server has just restarted or resumed, and may still be starting. The same applies if
//!   another machine has just returned, and has not sent anything to a peer yet.
//! - The system had never answered before, so its failures did not begin with the outage.

use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// How long a machine that has returned may take to start, unless it answers earlier.
const START_TIME_NS: u64 = 3_000_000_000;

/// What the ends of calls have shown about failovers.
#[derive(Default)]
pub(in crate::execution) struct Failovers {
    /// The number of events in the packed trace that have been examined.
    pub(in crate::execution) seen_events: usize,
    /// The number of random packet delays and losses already examined.
    pub(in crate::execution) seen_random_faults: usize,
    /// The machines that were out when the latest call ended.
    out: Vec<NodeId>,
    /// When a fault last began or ended.
    changed_at: u64,
    /// When each machine has returned, unless it has answered since.
    returned_at: BTreeMap<NodeId, u64>,
    has_answered: bool,
    /// The failures since the latest change, for each kind of operation.
    failures: BTreeMap<String, Failures>,
    /// The duration of the longest failover so far, in nanoseconds.
    pub(in crate::execution) longest: Option<u64>,
}

struct Failures {
    /// The start of the failed call that ended first. An overlapping call that failed later may
    /// have begun earlier.
    since: u64,
    /// The servers whose failures only the outage explains.
    servers: BTreeSet<NodeId>,
}

/// A call that has ended, from a client that reaches its server.
pub(in crate::execution) struct EndedCall {
    /// The kind of its operation.
    pub(in crate::execution) kind: String,
    pub(in crate::execution) server: NodeId,
    pub(in crate::execution) began: u64,
    pub(in crate::execution) ended: u64,
    pub(in crate::execution) is_answered: bool,
}

impl Failovers {
    /// Records that a fault has begun or ended.
    pub(in crate::execution) fn note_change(&mut self, at: u64) {
        self.changed_at = self.changed_at.max(at);
        self.failures.clear();
    }

    /// Records that a machine has restarted, or that its fault has ended.
    pub(in crate::execution) fn note_return(&mut self, node: NodeId, at: u64) {
        self.note_change(at);
        self.returned_at.insert(node, at);
    }

    /// Records the end of a call, and the machines that are out now. `has_talked` says whether a
    /// machine has sent data to another since a time.
    pub(in crate::execution) fn note_call(
        &mut self,
        call: EndedCall,
        out: Vec<NodeId>,
        has_talked: impl Fn(NodeId, u64) -> bool,
    ) {
        let EndedCall { kind, server, began, ended, is_answered } = call;
        if self.out != out {
            self.failures.clear();
            self.out = out;
        }

        if is_answered {
            self.has_answered = true;
            self.returned_at.remove(&server);

            let failures = self.failures.get(&kind);
            if let Some(failures) = failures.filter(|failures| failures.servers.contains(&server)) {
                self.longest = self.longest.max(Some(ended - failures.since));
                self.failures.remove(&kind);
            }
            return;
        }

        let is_outage = !self.out.is_empty() && !self.out.contains(&server);
        if !is_outage || !self.has_answered || began < self.changed_at {
            return;
        }

        let mut returned = self.returned_at.iter().filter(|(node, _)| !self.out.contains(node));
        let is_starting = returned.any(|(&node, &at)| {
            began < at + START_TIME_NS && (node == server || !has_talked(node, at))
        });
        let first = Failures { since: began, servers: BTreeSet::new() };
        let failures = self.failures.entry(kind).or_insert(first);
        failures.servers.extend((!is_starting).then_some(server));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Adds a call of one second, while machine 0 is out.
    fn call(failovers: &mut Failovers, server: u16, at_s: u64, is_answered: bool) {
        let call = EndedCall {
            kind: "update".to_owned(),
            server: NodeId(server),
            began: at_s * SECOND,
            ended: (at_s + 1) * SECOND,
            is_answered,
        };
        failovers.note_call(call, vec![NodeId(0)], |_, _| false);
    }

    fn outage() -> Failovers {
        let mut failovers = Failovers { has_answered: true, ..Failovers::default() };
        failovers.note_change(10 * SECOND);
        failovers
    }

    #[test]
    fn only_the_server_that_has_failed_can_end_a_failover() {
        let mut failovers = outage();
        call(&mut failovers, 1, 10, false);
        call(&mut failovers, 2, 11, true);
        assert_eq!(failovers.longest, None);

        call(&mut failovers, 1, 12, true);
        assert_eq!(failovers.longest, Some(3 * SECOND));
    }

    #[test]
    fn the_end_of_another_fault_is_no_failover() {
        let mut failovers = outage();
        call(&mut failovers, 1, 10, false);
        failovers.note_change(12 * SECOND);
        call(&mut failovers, 1, 13, true);
        assert_eq!(failovers.longest, None);
    }

    #[test]
    fn a_slow_start_is_no_failover() {
        let mut failovers = outage();
        failovers.note_return(NodeId(2), 10 * SECOND);
        call(&mut failovers, 1, 10, false);
        call(&mut failovers, 1, 11, true);
        assert_eq!(failovers.longest, None);
    }
}
