//! Which faults a run has planned and injected, and which of them are still in effect.

use crate::scenario::ServiceCase;
use kernel::Loss;
use node::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use world::parts::{Links, OriginId, Origins, Plan, ServiceKind};
use world::{Faults, Origin};

/// The state of a run's faults.
pub(in crate::execution) struct Adversary {
    pub(in crate::execution) plan: Plan,
    pub(in crate::execution) origins: Origins,
    pub(in crate::execution) heal_origin: OriginId,
    pub(in crate::execution) links: Links,
    pub(in crate::execution) deferred: Vec<MachineAction>,
    /// When each fault was injected, by its index.
    pub(in crate::execution) injected_at: BTreeMap<usize, u64>,
    /// The indices of the events at which the plan's faults have begun.
    pub(in crate::execution) announcements: Vec<usize>,
    pub(in crate::execution) healed: bool,
    /// The time until which `Trial::heal` waits. The body's time limit does not run before.
    pub(in crate::execution) recovered_at: u64,
    /// The time from which the run goes on without faults, and its new seed.
    pub(in crate::execution) branch: Option<(u64, u64)>,
    /// Whether that time has come.
    pub(in crate::execution) has_branched: bool,
    /// Whether the call has begun for which a machine's breakpoints wait.
    pub(in crate::execution) has_set_breakpoints: bool,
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
        let machines = nodes + case.map_or(0, |case| case.clients.count.into());
        Self {
            plan: Plan::new(case.map_or(&[], |case| &case.faults), &mut origins),
            origins,
            heal_origin,
            links: Links::new(&network, 0, machines),
            deferred: Vec::new(),
            injected_at: BTreeMap::new(),
            announcements: Vec::new(),
            healed: false,
            recovered_at: 0,
            branch: None,
            has_branched: false,
            has_set_breakpoints: false,
        }
    }

    /// Returns whether no further fault may be injected.
    pub(in crate::execution) fn are_over(&self) -> bool {
        self.healed || self.has_branched
    }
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

/// The state of the faults that only services have.
#[derive(Default)]
pub(in crate::execution) struct ServiceFaults {
    /// Those that were armed or injected, by id.
    pub(in crate::execution) started: BTreeMap<u32, Started>,
    /// The deployments that wait for their turn.
    pub(in crate::execution) rollout: VecDeque<(NodeId, u32, bool)>,
    /// The machine whose deployment is in progress, and its incarnation before that.
    pub(in crate::execution) deploying: Option<(NodeId, u32)>,
    /// Whether that machine is ready, and the rollout only pauses before the next one.
    pub(in crate::execution) is_settling: bool,
    pub(in crate::execution) moves: usize,
    /// The machines and clients that a fault has given an error reply.
    pub(in crate::execution) answered: node::Set<NodeId>,
    /// The kinds of all faults that have been injected, of either type.
    pub(in crate::execution) injected: Faults,
    pub(in crate::execution) clock_errors: ClockErrors,
}

impl ServiceFaults {
    pub(in crate::execution) fn is_rolling_out(&self) -> bool {
        self.deploying.is_some()
    }

    /// Returns the generated kinds that have had an effect.
    pub(in crate::execution) fn effects(&self) -> Faults {
        let hits = self.started.values().filter(|fault| fault.has_hit && !fault.is_scripted);
        hits.fold(Faults::NONE, |kinds, fault| kinds.with(fault.kind))
    }
}

/// One of those faults, once it is armed or injected.
pub(in crate::execution) struct Started {
    pub(in crate::execution) kind: ServiceKind,
    pub(in crate::execution) is_scripted: bool,
    pub(in crate::execution) has_hit: bool,
}

/// The largest errors that any machine's wall clock has had.
#[derive(Default)]
pub(in crate::execution) struct ClockErrors {
    pub(in crate::execution) offset_nanos: u64,
    pub(in crate::execution) drift_ppm: u64,
}
