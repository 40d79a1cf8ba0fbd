//! Tracks which faults a run has planned and injected, and which of them are still in effect.
//!
//! *Generated* faults come from the case, and *scripted* ones from the test's body. The generated
//! kinds that protocols have too are in the *plan*, and are known by their indices there. Those
//! that only services have are known by their ids.
//!
//! A run may also *branch*: go on with another seed, and without the faults that are still to come.

use super::topology::Topology;
use crate::scenario::ServiceCase;
use crate::workload::LinkAction;
use kernel::Loss;
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use world::parts::{Links, OriginId, Origins, Plan};
use world::{Clock, FaultKind, Faults, Origin};

/// The state of a run's faults.
///
/// Neither the heal nor a branch is ever undone. The records only accumulate: a kind stays in
/// `injected` after its fault has ended, and the clock errors are the largest so far.
pub(in crate::execution) struct Adversary {
    pub(in crate::execution) plan: Plan,
    pub(in crate::execution) origins: Origins,
    pub(in crate::execution) heal_origin: OriginId,
    /// The partitions and delays that the plan's faults have put on the links.
    pub(in crate::execution) links: Links,
    pub(in crate::execution) scripted: ScriptedFaults,
    pub(in crate::execution) service: ServiceFaults,
    pub(in crate::execution) rollout: Rollout,
    /// The branch that is still to come.
    pub(in crate::execution) branch: Option<Branch>,
    /// The time until which `Trial::heal` waits. The body's time limit starts no earlier than this.
    pub(in crate::execution) recovered_at: u64,
    /// Whether the call that activates a machine's breakpoints has begun.
    pub(in crate::execution) has_set_breakpoints: bool,
    /// For each machine, when a packet to or from it was last lost or delayed.
    pub(in crate::execution) packet_fault_at: BTreeMap<NodeId, u64>,

    is_healed: bool,
    has_branched: bool,
    deferred: Vec<MachineAction>,
    /// The kinds of all faults that have been injected.
    injected: Faults,
    /// When each of the plan's faults was injected, by its index.
    injected_at: BTreeMap<usize, u64>,
    /// The indices of the events at which the plan's faults have begun.
    announcements: Vec<usize>,
    clock_offset_nanos: u64,
    clock_drift_ppm: u64,
}

impl Adversary {
    pub(in crate::execution) fn new(case: Option<&ServiceCase>) -> Self {
        let nodes = case.map_or(0, |case| case.nodes.len());
        let mut origins = Origins::new(nodes, nodes + 1);
        for node in 0..nodes {
            origins.add(Origin::Boot(node as u16));
        }
        let heal_origin = origins.add(Origin::Heal);

        let network = case.map(|case| case.network.clone()).unwrap_or_default();
        Self {
            plan: Plan::new(case.map_or(&[], |case| &case.faults), &mut origins),
            origins,
            heal_origin,
            links: Links::from_config(&network, 0),
            scripted: ScriptedFaults::default(),
            service: ServiceFaults::default(),
            rollout: Rollout::default(),
            branch: None,
            recovered_at: 0,
            has_set_breakpoints: false,
            packet_fault_at: BTreeMap::new(),
            is_healed: false,
            has_branched: false,
            deferred: Vec::new(),
            injected: Faults::NONE,
            injected_at: BTreeMap::new(),
            announcements: Vec::new(),
            clock_offset_nanos: 0,
            clock_drift_ppm: 0,
        }
    }

    pub(in crate::execution) fn note_heal(&mut self) {
        self.is_healed = true;
    }

    pub(in crate::execution) fn is_healed(&self) -> bool {
        self.is_healed
    }

    pub(in crate::execution) fn note_branch(&mut self) {
        self.has_branched = true;
    }

    pub(in crate::execution) fn has_branched(&self) -> bool {
        self.has_branched
    }

    /// Returns whether no further fault may be injected.
    pub(in crate::execution) fn are_over(&self) -> bool {
        self.is_healed || self.has_branched
    }

    pub(in crate::execution) fn defer(&mut self, action: MachineAction) {
        self.deferred.push(action);
    }

    pub(in crate::execution) fn take_deferred(&mut self) -> Vec<MachineAction> {
        std::mem::take(&mut self.deferred)
    }

    pub(in crate::execution) fn note_injected(&mut self, kind: FaultKind) {
        self.injected = self.injected.with(kind);
    }

    /// Returns the kinds of all faults that have been injected, whether generated or scripted.
    pub(in crate::execution) fn injected(&self) -> Faults {
        self.injected
    }

    /// Returns the injected kinds, and those that took effect without an injection, such as random
    /// delays.
    pub(in crate::execution) fn kinds_so_far(&self) -> Faults {
        self.injected.and(self.plan.effects())
    }

    /// Records that one of the plan's faults begins now, with the event at this index.
    pub(in crate::execution) fn announce(&mut self, fault: usize, event: usize) {
        self.injected_at.insert(fault, kernel::now());
        self.announcements.push(event);
    }

    /// Returns when each of the plan's faults was injected, by its index.
    pub(in crate::execution) fn injected_at(&self) -> &BTreeMap<usize, u64> {
        &self.injected_at
    }

    /// Returns the indices of the events at which the plan's faults have begun, in order.
    pub(in crate::execution) fn announcements(&self) -> &[usize] {
        &self.announcements
    }

    /// Records how wrong a machine's clock has become.
    pub(in crate::execution) fn note_clock(&mut self, clock: &Clock) {
        let offset = clock.wall_offset_nanos.unsigned_abs();
        self.clock_offset_nanos = self.clock_offset_nanos.max(offset);
        self.clock_drift_ppm = self.clock_drift_ppm.max(clock.wall_ppm.unsigned_abs());
    }

    /// Returns an upper bound on how far any wall clock has been from the true time.
    pub(in crate::execution) fn clock_error(&self) -> Duration {
        const MILLION: u64 = 1_000_000;
        let drift_nanos = kernel::now().div_ceil(MILLION).saturating_mul(self.clock_drift_ppm);
        Duration::from_nanos(self.clock_offset_nanos.saturating_add(drift_nanos))
    }
}

/// The point from which a run goes on without faults.
#[derive(Clone, Copy)]
pub(in crate::execution) struct Branch {
    pub(in crate::execution) at: u64,
    pub(in crate::execution) seed: u64,
}

/// An action on a machine. It is deferred until the run's state is unlocked, because the machine's
/// threads also lock that state.
#[derive(Clone, Debug)]
pub(in crate::execution) enum MachineAction {
    Boot(NodeId),
    Crash(kernel::Id),
    Terminate { node: NodeId, grace: Duration },
    LosePower { node: NodeId, machine: kernel::Id, cause: Origin, loss: Loss },
}

/// The links that the script has partitioned or held. Each is directed, and stored as `(from, to)`.
#[derive(Default)]
pub(in crate::execution) struct ScriptedFaults {
    partitioned: BTreeSet<(NodeId, NodeId)>,
    held: BTreeSet<(NodeId, NodeId)>,
    /// Whether any scripted fault was in progress at the heal, or has begun later.
    pub(in crate::execution) outlasts_heal: bool,
}

impl ScriptedFaults {
    pub(in crate::execution) fn apply(&mut self, from: NodeId, to: NodeId, action: LinkAction) {
        let link = (from, to);
        match action {
            LinkAction::Cut | LinkAction::CutOneWay => self.partitioned.insert(link),
            LinkAction::Repair => self.partitioned.remove(&link),
            LinkAction::Hold => self.held.insert(link),
            LinkAction::Release => self.held.remove(&link),
        };
    }

    pub(in crate::execution) fn is_partitioned(&self, from: NodeId, to: NodeId) -> bool {
        self.partitioned.contains(&(from, to))
    }

    pub(in crate::execution) fn is_held(&self, from: NodeId, to: NodeId) -> bool {
        self.held.contains(&(from, to))
    }

    pub(in crate::execution) fn affects_links(&self) -> bool {
        !self.partitioned.is_empty() || !self.held.is_empty()
    }

    /// Returns the actions that would restore the links from a node.
    pub(in crate::execution) fn repairs(&self, node: NodeId) -> Vec<LinkAction> {
        let mut repairs = Vec::new();
        if self.partitioned.iter().any(|(from, _)| *from == node) {
            repairs.push(LinkAction::Repair);
        }
        if self.held.iter().any(|(from, _)| *from == node) {
            repairs.push(LinkAction::Release);
        }
        repairs
    }
}

/// The state of the faults that only services have. Each is *started* when it is armed or injected,
/// and can *hit*, or first take effect, only after that.
#[derive(Default)]
pub(in crate::execution) struct ServiceFaults {
    started: BTreeMap<u32, Started>,
    /// The number of times that a machine has moved to a new address.
    pub(in crate::execution) moves: usize,
    /// The machines and clients that a fault has given an error reply.
    pub(in crate::execution) answered: BTreeSet<NodeId>,
}

/// A service fault that has been armed or injected.
#[derive(Clone, Copy)]
pub(in crate::execution) struct Started {
    pub(in crate::execution) kind: FaultKind,
    pub(in crate::execution) is_scripted: bool,
    pub(in crate::execution) has_hit: bool,
}

impl ServiceFaults {
    pub(in crate::execution) fn start(&mut self, id: u32, kind: FaultKind, is_scripted: bool) {
        self.started.insert(id, Started { kind, is_scripted, has_hit: false });
    }

    /// Records that a fault takes effect. Returns it if that is the first time.
    pub(in crate::execution) fn hit(&mut self, id: u32) -> Option<Started> {
        let fault = self.started.get_mut(&id).filter(|fault| !fault.has_hit)?;
        fault.has_hit = true;
        Some(*fault)
    }

    /// Returns the started faults, by their ids.
    pub(in crate::execution) fn started(&self) -> &BTreeMap<u32, Started> {
        &self.started
    }

    /// Returns the generated kinds that have had an effect.
    pub(in crate::execution) fn effects(&self) -> Faults {
        let hits = self.started.values().filter(|fault| fault.has_hit && !fault.is_scripted);
        hits.fold(Faults::NONE, |kinds, fault| kinds.with(fault.kind))
    }
}

/// The restart of one machine with another version.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::execution) struct Deployment {
    pub(in crate::execution) node: NodeId,
    /// The id of its fault.
    pub(in crate::execution) id: u32,
    pub(in crate::execution) is_new: bool,
}

/// A rolling upgrade. At most one deployment is in progress, and the queue has no duplicates.
#[derive(Default)]
pub(in crate::execution) struct Rollout {
    waiting: VecDeque<Deployment>,
    /// The machine whose deployment is in progress, and its incarnation before that.
    current: Option<(NodeId, u32)>,
    /// Whether that machine is ready, and the rollout only pauses before the next one.
    is_settling: bool,
}

impl Rollout {
    /// Adds a deployment. Returns `false` if it is waiting already.
    pub(in crate::execution) fn push(&mut self, deployment: Deployment) -> bool {
        let is_added = !self.waiting.contains(&deployment);
        self.waiting.extend(is_added.then_some(deployment));
        is_added
    }

    /// Takes the next deployment, unless one is in progress.
    pub(in crate::execution) fn pop(&mut self) -> Option<Deployment> {
        if self.is_in_progress() { None } else { self.waiting.pop_front() }
    }

    /// Begins the deployment of a node that has this incarnation.
    pub(in crate::execution) fn begin(&mut self, node: NodeId, incarnation: u32) {
        debug_assert!(self.current.is_none(), "deployments take turns");
        self.current = Some((node, incarnation));
    }

    pub(in crate::execution) fn is_in_progress(&self) -> bool {
        self.current.is_some()
    }

    /// Returns whether the deployment in progress replaces this incarnation of a node.
    pub(in crate::execution) fn replaces(&self, node: NodeId, incarnation: u32) -> bool {
        self.current == Some((node, incarnation))
    }

    /// Returns the machine that has started with its new version, and is not ready yet.
    pub(in crate::execution) fn deployed(&self, topology: &Topology) -> Option<NodeId> {
        let (node, before) = self.current.filter(|_| !self.is_settling)?;
        (topology[node].incarnation > before).then_some(node)
    }

    /// Records that the machine being deployed is ready.
    pub(in crate::execution) fn settle(&mut self) {
        debug_assert!(self.current.is_some(), "only a deployment settles");
        self.is_settling = true;
    }

    /// Ends the deployment in progress.
    pub(in crate::execution) fn end(&mut self) {
        self.current = None;
        self.is_settling = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deployments_take_turns() {
        let deployment = |node| Deployment { node: NodeId(node), id: node.into(), is_new: true };
        let mut rollout = Rollout::default();
        assert!(rollout.push(deployment(0)) && rollout.push(deployment(1)));
        assert!(!rollout.push(deployment(1)));

        assert_eq!(rollout.pop(), Some(deployment(0)));
        rollout.begin(NodeId(0), 1);
        assert_eq!(rollout.pop(), None);

        rollout.end();
        assert_eq!(rollout.pop(), Some(deployment(1)));
    }
}
