//! The scheduler's decisions about calls: when each starts, from which client and to which node.
//!
//! A *probe* is a call that is reserved for after the heal, to observe the final state. All `u64`
//! times are virtual nanoseconds.

use super::{Scheduler, odds};
use crate::case::erased::AnyCase;
use crate::strategies::space::Space;
use node::NodeId;
use world::parts::Control;
use world::{FaultKind, Kind};

/// The scheduler's state for the calls of a run.
pub(super) struct Calls {
    /// For each client, the nodes that it may contact first.
    entries: Vec<Vec<NodeId>>,
    /// The clients, ordered by when they last started a call, oldest first.
    clients: Vec<u16>,
    /// The number of calls that may still start in the current phase: before the heal, or after it.
    left: usize,
    /// The number of calls reserved for after the heal, or `None` after the heal.
    probes: Option<usize>,
}

impl Calls {
    pub(super) fn new(space: &Space<'_>, case: &AnyCase) -> Self {
        let clients: Vec<u16> = (0..case.clients.count).collect();
        let entries = clients.iter().map(|client| space.scenario.entries(&case.nodes, *client));

        // At least half of the calls come before the heal.
        let probes = odds::PROBES.min(case.calls.len() / 2);
        let left = case.calls.len() - probes;
        Self { entries: entries.collect(), clients, left, probes: Some(probes) }
    }

    /// Returns whether a call may start now.
    pub(super) fn has_more(&self) -> bool {
        self.left > 0
    }

    /// Returns whether the heal has happened and a call reserved for after it has yet to start.
    pub(super) fn has_probes(&self) -> bool {
        self.probes.is_none() && self.has_more()
    }

    /// Drops the calls that have not started by the heal, except those reserved for after it.
    pub(super) fn keep_only_probes(&mut self) {
        self.left = self.probes.take().expect("a run heals only once");
    }

    /// Returns the clients that have a call in progress, starting with the one that has waited
    /// longest.
    pub(super) fn open<'a>(&'a self, run: &'a dyn Control) -> impl Iterator<Item = u16> + 'a {
        self.clients.iter().copied().filter(|client| run.is_calling(*client))
    }

    /// Returns the number of clients that have no call in progress.
    pub(super) fn idle(&self, run: &dyn Control) -> usize {
        self.clients.len() - self.open(run).count()
    }

    /// Picks the clients to isolate together with a node, preferring idle ones. Picks half of all
    /// clients, or `least` clients if that is more.
    pub(super) fn companions(&self, least: usize, run: &dyn Control) -> Vec<u16> {
        let mut clients = self.clients.clone();
        clients.sort_by_key(|client| run.is_calling(*client));
        clients.truncate(least.max(self.clients.len() / 2));
        clients
    }
}

impl Scheduler {
    /// Returns the number of clients to keep idle, so that they can call a node once it is
    /// isolated.
    pub(super) fn reserve(&self) -> usize {
        self.style.reserve.min(self.calls.clients.len().saturating_sub(1))
    }

    /// Starts the next call, to `target` if a client may send it there. Returns false if there is
    /// no call left, or no idle client.
    pub(super) fn call(&mut self, target: Option<NodeId>, at: u64, run: &mut dyn Control) -> bool {
        if !self.calls.has_more() {
            return false;
        }

        // Without a target, prefer the node that had the last fault, and then the likely leader.
        let prefers_focus = self.focus.is_some() && self.chance(odds::CALL_FOCUS);
        let focus = if prefers_focus { self.focus } else { None };
        let hub = self.chance(self.style.to_leader).then_some(self.hub);
        let target = target.or(focus).or(hub);

        // Each idle client proposes a node. Prefer a client that can reach its node, and among
        // those, one that proposes the target.
        let count = self.calls.clients.len();
        let first = self.rng.below(count as u64) as usize;
        let idle = (first..count).chain(0..first).filter(|client| !run.is_calling(*client as u16));
        let candidates = idle.map(|client| {
            let entries = &self.calls.entries[client];
            let any = entries[self.rng.below(entries.len() as u64) as usize];
            (client as u16, target.filter(|node| entries.contains(node)).unwrap_or(any))
        });
        let best = candidates.max_by_key(|&(client, to)| {
            let is_cut_off = self.faults.separates(NodeId(self.nodes + client), to);
            (run.is_up(to) && !is_cut_off, Some(to) == target)
        });
        let Some((client, to)) = best else { return false };

        run.call(client, to, at);
        self.calls.left -= 1;
        self.calls.clients.retain(|other| *other != client);
        self.calls.clients.push(client);
        self.is_pending = true;
        true
    }

    /// Crashes the client that has waited longest, if too few clients are idle to start more calls.
    /// Returns whether it crashed one.
    pub(super) fn evict(&mut self, at: u64, run: &mut dyn Control) -> bool {
        let idle = self.calls.idle(run);
        let is_needed = self.allowed.has(FaultKind::ClientCrash)
            && self.calls.has_more()
            && (idle == 0 || idle <= self.reserve() && self.is_quiet);
        if !is_needed {
            return false;
        }

        let Some(oldest) = self.calls.open(run).next() else { return false };
        run.disturb(oldest, |after| Kind::ClientCrash { after }, at);
        true
    }

    /// Makes a random client resend the call that it is waiting on.
    pub(super) fn retry(&mut self, at: u64, run: &mut dyn Control) {
        let open: Vec<u16> = self.calls.open(run).collect();
        if self.allowed.has(FaultKind::Retry) && !open.is_empty() {
            run.disturb(self.pick(&open), |after| Kind::Retry { after }, at);
        }
    }
}
