//! Notices failovers, so that a report can say whether the search has reached any.
//!
//! A machine is *out* if it is down, paused or stalled, or is cut off from most of its group. A
//! *failover* is an operation that succeeds while a machine is out, after one of the same kind has
//! failed on a server that is not. That needs no knowledge of leaders, and no verdict rests on it.
//!
//! A follower refuses writes during any outage, and the leader then accepts one. So a success does
//! not count if its server has answered all along.

use crate::evidence::Fact;
use crate::execution::state::State;
use crate::scenario::roles::CallRole;
use node::NodeId;
use std::collections::BTreeSet;

impl State {
    /// Records the end of one of the case's calls.
    pub(in crate::execution) fn finish_call(&mut self, id: u32, is_answered: bool) {
        self.clients.queues.finish(id, is_answered);

        // Other programs choose their own servers.
        let knows_servers = self.options.servers.is_some() || !self.options.client_kind.is_system();
        if knows_servers && self.machines.len() > 1 {
            self.watch_failover(id, is_answered);
        }
    }

    fn watch_failover(&mut self, id: u32, is_answered: bool) -> Option<()> {
        let call = self.case.as_ref()?.calls.iter().find(|call| call.id == id)?;
        let kind = match self.options.servers {
            Some(_) => CallRole::of(&call.op)?.name().to_owned(),
            None => {
                let text = (self.clients.workload.as_ref()?.show)(&call.op).ok()?;
                text.chars().take_while(|letter| letter.is_alphabetic()).collect()
            }
        };
        let server = call.to;
        let is_reachable = self.is_connected(self.client(call.client), server);
        let began = *self.clients.queues.taken.get(&id)?;

        let nodes = (0..self.machines.len() as u16).map(NodeId);
        let out = Vec::from_iter(nodes.filter(|node| self.is_out(*node)));
        let failovers = &mut self.clients.failovers;
        if failovers.out != out {
            failovers.kinds.values_mut().for_each(|kind| kind.failing_since = None);
            failovers.out = out;
        }

        let availability = failovers.kinds.entry(kind).or_default();
        let is_outage = !failovers.out.is_empty() && !failovers.out.contains(&server);
        if !is_answered {
            availability.server.take_if(|latest| *latest == server);
            if is_outage && is_reachable {
                availability.failing_since.get_or_insert(began);
            }
            return Some(());
        }

        let has_changed = availability.server.replace(server) != Some(server);
        let since = availability.failing_since.take().filter(|_| is_outage && has_changed)?;
        failovers.longest = failovers.longest.max(Some(kernel::now() - since));
        Some(())
    }

    /// Returns whether a machine of a replicated group cannot take part in it.
    fn is_out(&self, node: NodeId) -> bool {
        let machine = &self.machines[node.index()];
        let is_stopped = !machine.up
            || machine.host.paused.is_some()
            || machine.scripted.is_paused
            || !machine.stalls.is_empty();

        let members = self.members(node);
        let is_linked = |other: &&NodeId| {
            **other == node || self.is_connected(node, **other) && self.is_connected(**other, node)
        };
        let is_cut_off = 2 * members.iter().filter(is_linked).count() <= members.len();
        members.len() > 1 && (is_stopped || is_cut_off)
    }

    /// Returns the facts about failovers, once the run has ended.
    pub(super) fn failover_facts(&self) -> Vec<Fact> {
        let mut replicating = BTreeSet::new();
        for transfer in &self.trace.transfers {
            let sender = self.names.get(transfer.address.from.index());
            if transfer.address.from != transfer.address.to
                && sender == self.names.get(transfer.address.to.index())
            {
                replicating.extend(sender.map(|name| &name.0));
            }
        }

        let longest = self.clients.failovers.longest.map(|time| Fact::Failover(time / 1_000_000));
        replicating.into_iter().cloned().map(Fact::Replicates).chain(longest).collect()
    }
}
