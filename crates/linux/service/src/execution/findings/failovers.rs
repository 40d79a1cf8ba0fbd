//! Notices failovers, so that a report can say whether the search has reached any.
//!
//! A machine is *out* if it is halted, or cut off from at least half of its running group. In a
//! *failover*, calls fail while a machine is out, and later succeed before that machine returns.
//! This file gathers the calls' results and the machines' states. `state::failovers` has the rule.

use crate::evidence::Fact;
use crate::execution::state::State;
use crate::execution::state::failovers::EndedCall;
use crate::execution::state::machine::Machine;
use crate::execution::state::trace::Transfer;
use crate::scenario::roles::CallRole;
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use world::EventKind;

impl State {
    /// Records the end of one of the case's calls.
    pub(in crate::execution) fn finish_call(&mut self, id: u32, is_answered: bool) {
        self.clients.queues.finish(id, is_answered);

        // If a client picks its own server, its call's target is unknown.
        let test = &self.input.test;
        let knows_servers = test.servers().is_some() || !test.policy().clients_pick_servers;
        if knows_servers && self.topology.node_count() > 1 {
            self.watch_failover(id, is_answered);
        }
    }

    /// Passes a finished call to `state::failovers`. Returns `None` if the call says nothing about
    /// a failover, as when its client cannot reach its server.
    fn watch_failover(&mut self, id: u32, is_answered: bool) -> Option<()> {
        // A generated case numbers its calls in order, so try the index `id` before searching.
        let calls = &self.input.case()?.calls;
        let mut candidates = calls.get(id as usize).into_iter().chain(calls);
        let call = candidates.find(|call| call.id == id)?;
        let out = self.machines_out();

        // The kind of a call is its role, or the first word of its operation, such as `Put`.
        let kind = match self.input.test.servers() {
            // Skip `admin` commands, whose results do not depend on which machine leads.
            Some(_) => CallRole::of(&call.op, &[])?.name(&[]).to_owned(),
            // The kind matters only during an outage.
            None if out.is_empty() => String::new(),
            None => {
                let text = (self.clients.workload.as_ref()?.show)(&call.op).ok()?;
                text.chars().take_while(|letter| letter.is_alphabetic()).collect()
            }
        };

        let server = call.to;
        let client = self.topology.client(call.client);
        let is_reachable = self.is_connected(client, server) && self.is_connected(server, client);
        if !is_reachable {
            return None;
        }
        let began = *self.clients.queues.taken().get(&id)?;

        self.note_changes();
        let call = EndedCall { kind, server, began, ended: kernel::now(), is_answered };
        let transfers = &self.trace.transfers;
        let has_talked = |node, since| {
            let mut recent = transfers.iter().rev().take_while(|transfer| transfer.at >= since);
            recent.any(|Transfer { is_send, address, .. }| {
                *is_send && address.from == node && self.topology.is_node(address.to)
            })
        };
        self.clients.failovers.note_call(call, out, has_talked);
        Some(())
    }

    /// Tells `state::failovers` of the faults and restarts since the previous call.
    fn note_changes(&mut self) {
        let failovers = &mut self.clients.failovers;

        for event in self.trace.events.iter().skip(failovers.seen_events) {
            match event.what {
                EventKind::Fault => failovers.note_change(event.at),
                EventKind::Lifted => failovers.note_return(event.node, event.at),
                EventKind::Boot if event.incarnation > 1 => {
                    failovers.note_return(event.node, event.at);
                }
                _ => {}
            }
        }
        failovers.seen_events = self.trace.events.len();

        if failovers.seen_random_faults < self.trace.drawn.len() {
            failovers.seen_random_faults = self.trace.drawn.len();
            failovers.note_change(kernel::now());
        }
    }

    /// Returns the machines of replicated groups that cannot take part in them.
    fn machines_out(&self) -> Vec<NodeId> {
        let has_cuts = self.faults.links.has_cuts() || self.faults.scripted.affects_links();
        if !has_cuts && !self.topology.machines().any(Machine::is_halted) {
            return Vec::new();
        }

        let groups = self.topology.groups().iter().map(|group| self.topology.named(&group.name));
        let mut out = Vec::new();
        for members in groups.filter(|members| members.len() > 1) {
            // A standby is not out just because its primary has stopped.
            let (halted, running): (Vec<_>, Vec<_>) =
                members.into_iter().partition(|member| self.topology[*member].is_halted());
            out.extend(halted);
            out.extend(self.without_majority(&running));
        }
        out.sort();
        out
    }

    /// Returns those of these machines that reach at most half of them, counting themselves.
    fn without_majority(&self, machines: &[NodeId]) -> Vec<NodeId> {
        // The machines on the same side of every partition reach the same ones, so only one of them
        // is looked at. A script can cut single links.
        let mut sides: BTreeMap<_, Vec<NodeId>> = BTreeMap::new();
        for &node in machines {
            let alone = self.faults.scripted.affects_links().then_some(node);
            sides.entry((self.faults.links.sides_of(node), alone)).or_default().push(node);
        }

        let are_linked = |one, other| {
            one == other || self.is_connected(one, other) && self.is_connected(other, one)
        };
        let is_minority = |side: &&Vec<NodeId>| {
            let reached = sides.values().filter(|other| are_linked(side[0], other[0]));
            2 * reached.map(Vec::len).sum::<usize>() <= machines.len()
        };
        sides.values().filter(is_minority).flatten().copied().collect()
    }

    /// Returns the groups whose members have exchanged data, and the longest failover, as facts.
    pub(super) fn failover_facts(&self) -> Vec<Fact> {
        let mut links = BTreeSet::new();
        for Transfer { address, .. } in
            self.trace.transfers.iter().filter(|transfer| transfer.is_send)
        {
            links.insert((address.from, address.to));
        }

        let mut replicating = BTreeSet::new();
        for (from, to) in links {
            let are_nodes = from != to && self.topology.is_node(from) && self.topology.is_node(to);
            if are_nodes && self.topology.group_name(from) == self.topology.group_name(to) {
                replicating.insert(self.topology.group_name(from).to_owned());
            }
        }

        let longest_ms = self.clients.failovers.longest.map(|nanos| nanos / 1_000_000);
        let longest = longest_ms.map(Fact::Failover);
        replicating.into_iter().map(Fact::Replicates).chain(longest).collect()
    }
}
