//! Injects faults, and ends them when the round is ready for that.
//!
//! The scheduler does not know in advance how long a fault should last. So it adds an *outage*, a
//! fault that lasts until the heal, and later shortens it, both in the run and in the case. A
//! *trap* is a restart that is placed at one of a node's next system calls. The run's *style* holds
//! its probabilities, and a *sample* is an earlier update that predicts the next.

use super::calls::AddedCall;
use super::sample::Sample;
use super::{MILLISECOND, Scheduler, odds};
use crate::execution::state::State;
use crate::execution::state::agenda::Due;
use crate::kinds::{AIMED_KINDS, DESTRUCTIVE};
use crate::scenario::timing::length;
use kernel::control;
use node::NodeId;
use std::time::Duration;
use world::parts::{Act, Cluster as _, Sides, Syscall, boot_later, nanos};
use world::{Direction, Edge, EffectPattern, Fault, FaultKind, Kind, Origin, Place};

/// A trap on any kind of system call is placed at most this many calls ahead.
const ANY_SYSCALL_REACH: u64 = 8;
/// A trap on one kind of system call is placed at most this many such calls ahead.
const ONE_SYSCALL_REACH: u64 = 2;
/// The times for which a message may be held, in milliseconds.
const HOLDS_MS: [u64; 4] = [200, 600, 1500, 3000];
/// The delays that may follow the end of an outage, in milliseconds. 3 is listed twice for weight.
const PAUSES_MS: [u64; 4] = [3, 3, 30, 300];

/// A fault that makes nodes unavailable until the scheduler ends it.
#[derive(Clone)]
pub(super) struct Outage {
    /// The fault's index in the plan, or its id if only services have its kind.
    pub(super) index: usize,
    pub(super) nodes: Vec<NodeId>,
    pub(super) kind: FaultKind,
}

impl Outage {
    pub(super) fn is(&self, kind: FaultKind) -> bool {
        self.kind == kind
    }

    /// Returns whether the nodes' processes keep running.
    pub(super) fn keeps_process(&self) -> bool {
        self.is(FaultKind::Cut) || self.is(FaultKind::Pause) || self.is(FaultKind::StalledSync)
    }

    /// Shortens the fault, both in the run and in the case, so that it ends almost at once.
    fn end(&self, state: &mut State) {
        if self.is(FaultKind::StalledSync) {
            return self.end_stall(state);
        }

        let index = self.index;
        let Some(since) = state.faults.injected_at().get(&index).copied() else { return };
        if state.faults.is_healed() {
            return;
        }
        let Some(lasts) = length(state.faults.plan.kind_mut(index)) else { return };
        *lasts = length_until_soon(since);
        let until = since + nanos(*lasts);
        state.input.scheduled_case_mut().faults[index] = state.faults.plan.fault(index).clone();

        if self.is(FaultKind::Cut) {
            return state.later(until, Act::Lift(index));
        }
        for &node in &self.nodes {
            let host = state.host(node);
            if let Some(pause) = host.paused.as_mut().filter(|pause| pause.fault == index) {
                pause.until = until;
                state.later(until, Act::Resume(node));
            } else if host.downed_by == Some(index) {
                boot_later(state, node, Duration::from_nanos(until - kernel::now()));
            }
        }
    }

    /// Like [`end`](Self::end), for a stall of syncs, which the plan does not track.
    fn end_stall(&self, state: &mut State) {
        let node = self.nodes[0];
        let id = self.index as u32;
        let Some(since) = state.topology[node].stalls.get(&id).copied() else { return };
        let lasts = length_until_soon(since);

        let faults = &mut state.input.scheduled_case_mut().faults;
        for fault in faults.iter_mut().filter(|fault| fault.id == id) {
            fault.kind = Kind::StalledSync { node, lasts };
        }
        state.agenda.add(since + nanos(lasts), Due::ResumeSyncs(id));
    }
}

impl Scheduler {
    pub(super) fn allows(&self, kind: FaultKind) -> bool {
        let own_kinds =
            self.draft.failover_run.map_or_default(|failover_run| failover_run.own_kinds);
        self.draft.bounds.kinds.and(own_kinds).has(kind)
    }

    /// Returns whether the test allows a kind of fault on a node.
    pub(super) fn can_hit(&self, node: NodeId, kind: FaultKind) -> bool {
        let topology = &self.shared.state().topology;
        let own =
            topology.group(node).and_then(|group| group.faults).or(self.draft.unlisted_faults);
        let may_lose_data = topology.allowance(node) > 0 && !topology.is_protected(node);

        self.allows(kind)
            && own.is_none_or(|own| own.has(kind))
            && (may_lose_data || !DESTRUCTIVE.has(kind))
    }

    /// Returns the kinds of outages for a node: those of the run's style, or else any.
    pub(super) fn kinds_for(&self, node: NodeId) -> Vec<FaultKind> {
        let mut kinds = self.style.kinds.clone();
        kinds.retain(|kind| self.can_hit(node, *kind));
        if kinds.is_empty() {
            kinds.extend(AIMED_KINDS.iter().filter(|kind| self.can_hit(node, *kind)));
        }
        kinds
    }

    pub(super) fn is_available(&self, state: &State, node: NodeId) -> bool {
        state.is_up(node) && !self.is_out(node)
    }

    /// Returns whether an outage has a node, which may still be starting otherwise.
    pub(super) fn is_out(&self, node: NodeId) -> bool {
        self.outages.iter().any(|outage| outage.nodes.contains(&node))
    }

    pub(super) fn available(&self) -> Vec<NodeId> {
        let state = self.shared.state();
        self.nodes.iter().copied().filter(|node| self.is_available(&state, *node)).collect()
    }

    pub(super) fn available_servers(&self) -> Vec<NodeId> {
        let mut nodes = self.available();
        nodes.retain(|node| self.servers.contains(node));
        nodes
    }

    /// Returns a fault that takes a node out until the heal.
    pub(super) fn outage(&mut self, kind: FaultKind, node: NodeId) -> Kind {
        self.outage_until(kind, node, self.limit)
    }

    /// Returns a fault that takes a node out at least until the time `end`.
    pub(super) fn outage_until(&mut self, kind: FaultKind, node: NodeId, end: u64) -> Kind {
        let lasts = Duration::from_nanos(end);
        match kind {
            FaultKind::Cut => {
                let visitor = self.visitor();
                let direction = match self.rng.below(odds::ONE_WAY_CUT_ONE_IN) {
                    0 => Direction::Into,
                    1 => Direction::OutOf,
                    _ => Direction::Both,
                };
                // A burst at the victim needs more than one client.
                let sides = match self.chance_if_any(self.style.burst) {
                    true => Sides { cut_off: vec![node], bridges: self.clients() },
                    false => Sides::of(&Vec::from_iter([node].into_iter().chain(visitor))),
                };
                Kind::Cut { nodes: sides.list(), direction, lasts }
            }
            FaultKind::PowerLoss if self.chance(odds::TOTAL_POWER_LOSS) => {
                let nodes = self.nodes.iter().copied().filter(|node| self.can_hit(*node, kind));
                Kind::PowerLoss { nodes: nodes.collect(), down: lasts }
            }
            FaultKind::PowerLoss => Kind::PowerLoss { nodes: vec![node], down: lasts },
            FaultKind::Reboot => Kind::Reboot { node, down: lasts },
            FaultKind::Pause => Kind::Pause { node, lasts },
            FaultKind::Crash => Kind::Crash { node, down: lasts },
            _ => Kind::Restart { node },
        }
    }

    /// Returns a fault that restarts a node at once, if the test allows one.
    fn restart(&mut self, node: NodeId) -> Option<Kind> {
        let down = Duration::ZERO;
        let mut kinds = vec![
            Kind::Restart { node },
            Kind::Crash { node, down },
            Kind::PowerLoss { nodes: vec![node], down },
        ];
        kinds.retain(|kind| self.can_hit(node, kind.kind()));
        kinds.get(self.rng.below(kinds.len().max(1) as u64) as usize).cloned()
    }

    /// Adds a fault to the case, and returns its index.
    pub(super) async fn add(&mut self, place: Place, kind: Kind) -> usize {
        self.decide(|state| {
            let index = state.faults.plan.len();
            let fault = Fault { id: state.faults.plan.unused_id(), place, kind };
            state.input.scheduled_case_mut().faults.push(fault.clone());
            state.faults.plan.add(&[fault], &mut state.faults.origins);
            if let Some(at) = state.faults.plan.time(index) {
                state.later(at, Act::Strike(index));
            }
            index
        })
        .await
    }

    pub(super) async fn add_now(&mut self, kind: Kind) -> usize {
        let at = self.soon();
        self.add(Place::At(at), kind).await
    }

    /// Injects a fault that only services have, and returns its id.
    pub(super) async fn add_own(&mut self, kind: Kind) -> u32 {
        let at = self.soon();
        let add = |state: &mut State| {
            let id = state.faults.plan.unused_id();
            let fault = Fault { id, place: Place::At(at), kind };
            state.input.scheduled_case_mut().faults.push(fault.clone());
            state.faults.plan.add(&[fault], &mut state.faults.origins);
            state.agenda.add(nanos(at), Due::ServiceFault(id));
            id
        };
        let id = self.decide(add).await;

        self.until(MILLISECOND, |state| state.faults.service.started().contains_key(&id)).await;
        id
    }

    /// Waits for a fault for at most `time`, and records its outage. Returns `false` and withdraws
    /// the fault if it has not been injected by then.
    pub(super) async fn await_fault(&mut self, index: usize, time: u64) -> bool {
        let was_injected = |state: &State| state.faults.plan.was_injected(index);
        if !self.until(time, was_injected).await {
            let withdraw = |state: &mut State| {
                control::disarm_stop(index) && state.input.decisions.withdrawn.insert(index)
            };
            if self.decide(withdraw).await {
                return false;
            }
            // The trigger has already fired, and the fault is waiting for its side of the system
            // call, such as the end of a sync.
            self.until(2 * self.sync + MILLISECOND, was_injected).await;
        }

        let mut kind = self.shared.state().faults.plan.fault(index).kind.clone();
        let listed = Vec::from_iter(kind.nodes_mut().into_iter().map(|node| *node));
        let mut nodes = Sides::of(&listed).cut_off;
        nodes.retain(|node| self.nodes.contains(node));
        self.outages.push(Outage { index, nodes, kind: kind.kind() });
        true
    }

    /// Sets a trap: the node restarts at one of its next system calls after `origin`. The kind of
    /// system call is drawn from `calls`. If `calls` is empty, any kind counts.
    pub(super) async fn add_trap(&mut self, node: NodeId, origin: Origin, calls: &[Syscall]) {
        let kind = self.restart(node);
        let syscall = self.pick(calls);
        let Some(kind) = kind else { return };

        let effect = syscall.map_or(EffectPattern::default(), |syscall| syscall.pattern());
        let reach = if syscall.is_some() { ONE_SYSCALL_REACH } else { ANY_SYSCALL_REACH };
        let nth = 1 + self.rng.below(reach) as u32;
        let origin = Some(origin);
        let edge = if self.chance(odds::TRAP_AFTER_SYSCALL) { Edge::After } else { Edge::Before };
        self.add(Place::Effect { edge, node, effect, origin, nth }, kind).await;
    }

    pub(super) fn origin(&self, index: usize) -> Origin {
        Origin::Fault(self.shared.state().faults.plan.fault(index).id)
    }

    /// Sometimes delays one of a call's messages past the next failover. Independently, sometimes
    /// makes the call's client send its request again, or crash.
    pub(super) async fn disturb(&mut self, call: AddedCall) {
        if let Some(sample) = self.sample
            && self.allows(FaultKind::Delay)
            && self.chance(self.style.hold)
        {
            self.hold_message(call, sample).await;
        }

        // The client may repeat its request during the call, just after it, or after a failover.
        let times =
            [self.usual_time() / 2, 3 * self.usual_time(), 400 * MILLISECOND, 900 * MILLISECOND];
        let after = Duration::from_micros(self.pick(&times).unwrap_or_default() / 1000);
        let kind = if self.chance(odds::RETRY) {
            Kind::Retry { after }
        } else {
            Kind::DuplicateRequest { after }
        };
        if self.allows(kind.kind()) && self.chance(self.style.repeat) {
            self.add(Place::Call(call.id), kind).await;
        } else if self.allows(FaultKind::ClientCrash) && self.chance(odds::CLIENT_CRASH) {
            let after = Duration::from_micros(self.rng.below(self.usual_time() / 1000 + 1));
            self.add(Place::Call(call.id), Kind::ClientCrash { after }).await;
        }
    }

    /// Picks a random message of the sample update, and delays its counterpart in `call`.
    async fn hold_message(&mut self, call: AddedCall, sample: Sample) {
        let address = sample.message(&self.shared.state().trace, call.id, &mut self.rng);
        let by = self.pick(&HOLDS_MS).unwrap_or_default() * MILLISECOND;
        let Some(mut address) = address else { return };

        // The sample may have had another client and another server.
        for end in [&mut address.from, &mut address.to] {
            *end =
                if self.nodes.contains(end) { swap(*end, sample.to, call.to) } else { call.client };
        }
        self.held_until = kernel::now() + by + self.usual_time();
        self.add(Place::Message(address), Kind::Delay { by: Duration::from_nanos(by) }).await;
    }

    /// Ends the outages that `is_due` selects, and returns them.
    pub(super) async fn end_outages(&mut self, is_due: impl Fn(&Outage) -> bool) -> Vec<Outage> {
        let outages: Vec<_> = self.outages.extract_if(.., |outage| is_due(outage)).collect();
        for outage in &outages {
            self.decide(|state| outage.end(state)).await;
        }
        outages
    }

    /// Ends the outages that `is_due` selects, and waits until their nodes are probably ready.
    pub(super) async fn recover(&mut self, is_due: impl Fn(&Outage) -> bool) {
        let outages = self.end_outages(is_due).await;

        let mut time = 0;
        if outages.iter().any(|outage| !outage.keeps_process()) {
            time = self.shared.test().times.startup_time.map_or(8 * self.sync, nanos);
        }
        if !outages.is_empty() {
            time += self.pick(&PAUSES_MS).unwrap_or_default() * MILLISECOND;
            self.refusers.clear();
            self.sleep(time).await;
        }
    }
}

/// Swaps `old` and `new`, and returns any other node unchanged. This maps a node's role in an
/// update that was sent to `old` onto an update that is sent to `new`.
pub(super) fn swap(node: NodeId, old: NodeId, new: NodeId) -> NodeId {
    match node {
        _ if node == old => new,
        _ if node == new => old,
        _ => node,
    }
}

/// Returns the duration, in whole milliseconds, that makes a fault which began at `since` end
/// within the next two milliseconds.
pub(super) fn length_until_soon(since: u64) -> Duration {
    Duration::from_millis((kernel::now() - since) / MILLISECOND + 2)
}
