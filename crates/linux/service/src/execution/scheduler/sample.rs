//! What the nodes do for one update. The next update will probably be much the same, so this says
//! which node leads, and at which system calls a fault can hit.

use crate::execution::state::trace::{Trace, Transfer};
use crate::kinds::pick;
use crate::scenario::event::EventData;
use node::{NodeId, Rng};
use std::collections::{BTreeMap, BTreeSet};
use world::parts::Syscall;
use world::{Address, Edge, EventKind, FaultKind, Origin};

/// An update that was answered.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    /// The node that its client called.
    pub(super) to: NodeId,
    pub(super) begun_at: u64,
    pub(super) took: u64,
}

/// One of a node's system calls. Calls that are equal count as one place.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Site<'a> {
    node: NodeId,
    syscall: Syscall,
    peer: Option<NodeId>,
    file: Option<&'a str>,
}

impl Sample {
    /// Returns the system calls from the update's start until a while after its answer, because
    /// some replicas may be behind. Those of each kind are in order.
    fn sites<'a>(&self, trace: &'a Trace) -> Vec<Site<'a>> {
        let answered_at = self.begun_at + self.took;
        let limit = answered_at + self.took;
        let first = trace.events.partition_point(|event| event.at <= self.begun_at);
        let until = |end| trace.events[first..].iter().take_while(move |event| event.at <= end);
        let next_call =
            until(limit).find(|event| event.at > answered_at && event.what == EventKind::Invoke);
        let end = next_call.map_or(limit, |call| call.at);

        let on_disk = until(end).filter_map(|event| {
            let Some(EventData::Syscall(syscall)) = event.data else { return None };
            Some(Site { node: event.node, syscall, peer: None, file: event.file.as_deref() })
        });
        let sends = self.sends(trace, end).filter(|send| send.is_traced).map(|send| {
            let Address { from, to, .. } = send.address;
            Site { node: from, syscall: Syscall::Send, peer: Some(to), file: None }
        });
        on_disk.chain(sends).collect()
    }

    /// Iterates over the sends from the update's start until the time `end`.
    fn sends<'a>(&self, trace: &'a Trace, end: u64) -> impl Iterator<Item = &'a Transfer> {
        let first = trace.transfers.partition_point(|transfer| transfer.at <= self.begun_at);
        let during = trace.transfers[first..].iter().take_while(move |own| own.at <= end);
        during.filter(|transfer| transfer.is_send)
    }

    /// Returns whether a node has made a kind of system call for the update.
    pub(super) fn has_syscall(&self, trace: &Trace, node: NodeId, syscall: Syscall) -> bool {
        self.sites(trace).iter().any(|site| site.node == node && site.syscall == syscall)
    }

    /// Returns the node that has sent to the most other nodes. Of several, this is the one with the
    /// most system calls.
    pub(super) fn leader(&self, trace: &Trace, nodes: usize) -> NodeId {
        let mut work: BTreeMap<NodeId, (BTreeSet<NodeId>, usize)> = BTreeMap::new();
        for Site { node, peer, syscall, .. } in self.sites(trace) {
            let (peers, writes) = work.entry(node).or_default();
            peers.extend(peer.filter(|peer| peer.index() < nodes));
            *writes += 1 + usize::from(syscall != Syscall::Send);
        }
        let busiest = work.iter().max_by_key(|(_, (peers, calls))| (peers.len(), *calls));
        busiest.map_or(self.to, |(node, _)| *node)
    }

    /// Picks one of the system calls that `node` has made, and returns its kind, its number among
    /// those of that kind, and an edge. Each file and each peer is equally likely, however many
    /// calls it has.
    pub(super) fn aim(
        &self,
        trace: &Trace,
        node: NodeId,
        fault: FaultKind,
        rng: &mut Rng,
    ) -> Option<(Syscall, u32, Edge)> {
        use Edge::{After, Before, During};
        let mut sites = self.sites(trace);
        sites.retain(|site| site.node == node);
        let mut places: BTreeMap<Site<'_>, Vec<usize>> = BTreeMap::new();
        sites.iter().enumerate().for_each(|(at, site)| places.entry(*site).or_default().push(at));
        // Only a power loss can tell a sync from the write before it, and a partition sees neither.
        let matters = |syscall| match fault {
            FaultKind::Cut => syscall == Syscall::Send,
            FaultKind::Crash | FaultKind::Restart => syscall != Syscall::Sync,
            _ => true,
        };
        places.retain(|site, _| matters(site.syscall));
        let (site, calls) = places.iter().nth(rng.below(places.len().max(1) as u64) as usize)?;
        let earlier = &sites[..=pick(rng, calls)];
        let nth = earlier.iter().filter(|other| other.syscall == site.syscall).count();
        let edges = match site.syscall {
            Syscall::Sync => [During, During, During, After],
            Syscall::Write => [During, After, After, After],
            _ => [Before, After, After, After],
        };
        Some((site.syscall, nth as u32, pick(rng, &edges)))
    }

    /// Picks one of the update's messages, as a message of `call`.
    pub(super) fn message(&self, trace: &Trace, call: u32, rng: &mut Rng) -> Option<Address> {
        let sends = Vec::from_iter(self.sends(trace, self.begun_at + self.took));
        let send = sends.get(rng.below(sends.len().max(1) as u64) as usize)?;
        Some(Address { origin: Origin::Call(call), ..send.address })
    }
}
