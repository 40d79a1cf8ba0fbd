//! Injects the faults that only services have, for a case or for a script.
//!
//! Such a fault is *started* when it is armed or injected, and *hits* when it first takes effect. A
//! fault on a connection or a DNS name hits only when the kernel records that it affected one. A
//! *rollout* deploys a version to one machine after another, each when the previous one is ready.

use crate::evidence::Fact;
use crate::execution::state::agenda::{Due, FIRST_STOP};
use crate::execution::state::faults::{Deployment, Started};
use crate::execution::state::topology::ip;
use crate::execution::state::trace::RunEvent;
use crate::execution::state::{SharedRun, State};
use crate::kinds;
use crate::scenario::event::EventData;
use crate::scenario::faults;
use checkers::Verdict;
use kernel::{Action, ConnectionFault, Loss, NameFault, Trigger, control};
use node::NodeId;
use std::time::Duration;
use world::parts::{Cluster as _, Syscall, boot_later, nanos};
use world::{Edge, EventKind, Fault, FaultKind, Kind, Origin, Place};

/// The last two bytes of the first new address given to a machine, `10.1.100.1`.
const FIRST_NEW_ADDRESS: usize = 100 << 8 | 1;

impl SharedRun {
    /// Injects a scripted fault. For a connection fault, `peer` is the other end, or `None` for
    /// any.
    pub(crate) fn inject(&self, peer: Option<NodeId>, fault: Kind) {
        let node = faults::victim(&fault);
        let mut state = self.state();
        let has_upgrade = state.topology[node].upgrade.is_some();
        let id = state.clients.take_id();
        if fault.kind() == FaultKind::Upgrade && !has_upgrade {
            let why = format!("{} has no second version to deploy", state.topology.name(node));
            return state.found(Verdict::Unknown(why));
        }

        state.note_scripted_fault();
        let is_scripted = true;
        state.inject(peer, id, &fault, is_scripted);
        let restarts = matches!(fault, Kind::NewAddress { .. } | Kind::Deploy { .. });
        state.topology[node].scripted.is_stopped &= !restarts;
        drop(state);
        self.perform_deferred();

        // A script that waits for the machine must not see its previous process.
        if restarts {
            self.boot(node);
            self.state().notify();
        }
    }

    /// Ends the scripted faults on the lookups of a machine's names.
    pub(crate) fn restore_name(&self, node: NodeId) {
        control::restore_name(self.state().topology[node].id);
    }
}

impl State {
    /// Schedules the service faults that are timed from the start of `call`, or from the start of
    /// the run if `call` is `None`.
    pub(in crate::execution) fn plan_service_faults(&mut self, call: Option<u32>) {
        let start = if call.is_some() { kernel::now() } else { 0 };
        for Fault { id, place, kind } in self.input.service_faults() {
            let at = match place {
                Place::At(at) if call.is_none() => at,
                Place::AfterCall { call: own, delay } if call == Some(own) => delay,
                _ => continue,
            };
            match kind {
                _ if self.input.anchor(Origin::Fault(id)).is_some() => {}
                // This counts from its machine's first start: see `plan_early_crashes`.
                Kind::EarlyCrash { .. } => {}
                // These must be in place before the call sends anything.
                Kind::Break { .. } | Kind::Dns { .. } if call.is_some() && at.is_zero() => {
                    self.strike_service_fault(id);
                }
                _ => {
                    self.agenda.add(start.saturating_add(nanos(at)), Due::ServiceFault(id));
                    // A call begins on a client's thread, so wake the loop that reads the agenda.
                    if call.is_some() {
                        control::interrupt();
                    }
                }
            }
        }
    }

    /// Marks the case's connection fault `id` as started, and returns it for the kernel to inject
    /// at the anchor's event. Returns `None` if `id` is not a connection fault.
    pub(in crate::execution) fn arm_break(&mut self, id: u32) -> Option<ConnectionFault> {
        let Kind::Break { node, phase, nth, breakage } = self.input.service_fault(id)? else {
            return None;
        };
        let is_scripted = false;
        self.faults.service.start(id, breakage.kind(), is_scripted);

        self.declare_dependencies(node);
        let ends = (self.topology.kernel_id(node), None);
        Some(ConnectionFault { id, ends, hits_test: false, phase, nth, breakage })
    }

    /// Tells the kernel which machines are a node's dependencies.
    fn declare_dependencies(&self, node: NodeId) {
        let topology = &self.topology;
        let is_dependency = |other: &NodeId| {
            kinds::is_dependency(topology.group_name(node), topology.group_name(*other))
        };
        let servers = (0..topology.node_count() as u16).map(NodeId).filter(is_dependency);
        let servers = servers.map(|server| topology[server].id).collect();
        control::set_dependencies(topology[node].id, servers);
    }

    /// Arms the early crashes of a machine that is starting for the first time.
    pub(in crate::execution) fn plan_early_crashes(&mut self, node: NodeId) {
        for fault in self.input.service_faults() {
            let Kind::EarlyCrash { node: victim, after, change: nth, .. } = fault.kind else {
                continue;
            };
            if victim != node {
                continue;
            }

            // Crash after the nth change to the disk. An `nth` of 0 means after a time instead.
            if nth == 0 {
                let at = kernel::now().saturating_add(nanos(after));
                self.agenda.add(at, Due::ServiceFault(fault.id));
                control::interrupt();
            } else {
                use Syscall::{Create, Rename, Sync, Unlink, Write};
                let calls = vec![Write, Sync, Create, Rename, Unlink];
                let action = Action::Stop(Edge::After, FIRST_STOP + fault.id as usize);
                control::arm(self.topology[node].id, Trigger { calls, nth, action });
            }
        }
    }

    /// Injects one of the case's faults, whose moment has come.
    pub(in crate::execution) fn strike_service_fault(&mut self, id: u32) {
        let Some(kind) = self.input.service_fault(id) else { return };
        if self.faults.are_over() {
            return;
        }

        match kind {
            Kind::Deploy { node, is_new } => self.queue_deployment(Deployment { node, id, is_new }),
            // The group has lost all the data that `may_lose` allows.
            Kind::Wipe { node } if self.topology.is_protected(node) => {}
            _ => self.inject_generated(id, &kind),
        }
    }

    /// Injects one of the case's faults. Unlike scripted faults, these never name a peer.
    fn inject_generated(&mut self, id: u32, fault: &Kind) {
        let peer = None;
        let is_scripted = false;
        self.inject(peer, id, fault, is_scripted);
    }

    /// Injects a fault. If it changes how the machine starts, this also restarts the machine.
    fn inject(&mut self, peer: Option<NodeId>, id: u32, fault: &Kind, is_scripted: bool) {
        self.faults.service.start(id, fault.kind(), is_scripted);

        let node = faults::victim(fault);
        let peer = peer.map(|peer| self.topology.kernel_id(peer));
        let machine = &mut self.topology[node];
        let hits_test = is_scripted;
        let is_job = machine.is_job_running == Some(true);
        let mut down = Duration::ZERO;
        match *fault {
            Kind::Replace { .. } => return self.order_replacement(node, id),
            // The kernel logs when these three take effect.
            Kind::SmallBuffers { .. } => return control::shrink_buffers(machine.id, id),
            Kind::Break { phase, nth, breakage, .. } => {
                let ends = (machine.id, peer);
                self.declare_dependencies(node);
                let fault = ConnectionFault { id, ends, hits_test, phase, nth, breakage };
                control::break_connection(fault);
                return self.catch_up();
            }
            Kind::Dns { lookups, lasts, .. } => {
                let machine = machine.id;
                let until = kernel::now().saturating_add(nanos(lasts));
                let fault = NameFault { id, machine, hits_test, effect: lookups, until };
                return control::add_name_fault(fault);
            }
            // This tells `run_once` that a fault has killed the job, so that it starts it again.
            Kind::EarlyCrash { .. } if is_job => machine.is_job_running = Some(false),
            // An early crash is meant for a first start, and none is in progress.
            Kind::EarlyCrash { .. } if machine.was_ready || !machine.up => return,
            Kind::EarlyCrash { loses_power, .. } => {
                machine.power = loses_power.then_some(Loss::Part)
            }
            Kind::NewAddress { down: time, .. } => {
                machine.next_ip = Some(ip(FIRST_NEW_ADDRESS + self.faults.service.moves));
                down = time;
                self.faults.service.moves += 1;
            }
            Kind::Deploy { is_new, .. } => machine.is_upgraded = Some(is_new),
            Kind::ClockStep { seconds, .. } => {
                let offset = &mut machine.host.clock.wall_offset_nanos;
                *offset = offset.saturating_add(seconds.saturating_mul(1_000_000_000));
                self.set_clock(node);
            }
            Kind::StalledSync { lasts, .. } => self.stall_syncs(node, id, lasts),
            Kind::Wipe { .. } => {
                machine.damage.needs_wipe = true;
                machine.damage.is_destroyed = true;
            }
            _ => unreachable!("{} is not in `Faults::SERVICE`", fault.kind()),
        }

        let text = world::describe_with(fault, |node| self.topology.name(node));
        let origin = Origin::Fault(id);
        self.note(EventKind::Fault, node, Some(origin), &text, || text.clone());
        // Only the end of a stall shows whether a sync has waited.
        if fault.kind() == FaultKind::StalledSync {
            return;
        }

        let restarts = fault.kind() != FaultKind::ClockStep;
        self.note_hit(id, kernel::now(), restarts.then_some(node));
        // A machine that is down keeps its planned start.
        if restarts && (is_job || self.is_up(node)) {
            self.restart_for(node, origin, fault.kind(), down);
        }
    }

    /// Stops a machine for a fault, and starts it again after the time `down`.
    fn restart_for(&mut self, node: NodeId, cause: Origin, kind: FaultKind, down: Duration) {
        let origin = self.faults.origins.add(cause);
        let machine = &mut self.topology[node];
        machine.host.paused = None;
        machine.host.boot = origin;

        // An early crash is always a kill. Other faults stop the program gracefully if it has a
        // grace period.
        machine.is_stop_planned = Some(machine.grace.is_some() && kind != FaultKind::EarlyCrash);
        self.kill(node, origin);
        self.topology[node].is_stop_planned = None;
        boot_later(self, node, down);
    }

    /// Records that the fault `id` took effect at `at`. `stops` is the machine that it stops, if
    /// any. Returns `false`, and records nothing, unless this is a started fault's first hit.
    pub(in crate::execution) fn note_hit(
        &mut self,
        id: u32,
        at: u64,
        stops: Option<NodeId>,
    ) -> bool {
        let Some(Started { kind, is_scripted, .. }) = self.faults.service.hit(id) else {
            return false;
        };
        self.findings.add(Fact::Hit(kind));
        self.note_injection_at(at, kind, stops.as_slice(), is_scripted);
        true
    }

    /// Queues the remaining deployments of a rollout that began before the heal, so that it ends.
    pub(in crate::execution) fn finish_rollout(&mut self) {
        let mut started = self.faults.service.started().values();
        if !started.any(|fault| fault.kind == FaultKind::Upgrade && !fault.is_scripted) {
            return;
        }

        for fault in self.input.service_faults() {
            if let Kind::Deploy { node, is_new } = fault.kind {
                self.queue_deployment(Deployment { node, id: fault.id, is_new });
            }
        }
    }

    fn queue_deployment(&mut self, deployment: Deployment) {
        let has_begun = self.faults.service.started().contains_key(&deployment.id);
        let has_upgrade = self.topology[deployment.node].upgrade.is_some();
        if !has_begun && has_upgrade && self.faults.rollout.push(deployment) {
            self.advance_rollout();
        }
    }

    /// Starts the next deployment, unless one is in progress.
    fn advance_rollout(&mut self) {
        if let Some(Deployment { node, id, is_new }) = self.faults.rollout.pop()
            && !self.faults.has_branched()
        {
            self.faults.rollout.begin(node, self.topology[node].incarnation);
            self.inject_generated(id, &Kind::Deploy { node, is_new });
        }
    }

    pub(in crate::execution) fn end_deployment(&mut self) {
        self.faults.rollout.end();
        self.advance_rollout();
        self.notify();
    }

    /// Records that a machine is ready, which ends its first start.
    ///
    /// The first run measures that start's length and its changes to the disk, so that cases can
    /// place early crashes within it.
    pub(in crate::execution) fn note_ready(&mut self, node: NodeId) {
        let machine = &mut self.topology[node];
        // The start that prepares a container's disk does not count.
        let is_preparing = machine.code.is_none()
            && machine.container.is_some()
            && machine.is_job_running.is_none();
        if is_preparing {
            return;
        }

        let was_ready = std::mem::replace(&mut machine.was_ready, true);
        if was_ready || !self.input.is_first_run() {
            return;
        }

        let since = machine.started_at;
        let is_job = machine.is_job_running.is_some();
        self.catch_up();

        // A job mostly changes other machines' disks, so its progress is measured only in time.
        let is_change = |event: &&RunEvent| {
            // Sends have no events yet, so these are all calls on the disk.
            let is_on_disk = matches!(event.data, Some(EventData::Syscall(_)));
            is_on_disk && event.node == node && event.at >= since
        };
        let changes = if is_job { 0 } else { self.trace.events.iter().filter(is_change).count() };

        let start = Some((Duration::from_nanos(kernel::now() - since), changes as u32));
        self.topology.update_group(node, |group| group.first_start = group.first_start.max(start));
    }

    /// Records as facts the kinds of service faults that the case or the script has requested.
    pub(in crate::execution) fn add_drawn_kinds(&mut self) {
        let planned = self.input.service_faults().into_iter().map(|fault| fault.kind.kind());
        let started = self.faults.service.started().values().map(|fault| fault.kind);
        for kind in planned.chain(started) {
            self.findings.add(Fact::Drawn(kind));
        }
    }

    /// Describes the case's faults that have not occurred, which shows that a saved case has
    /// drifted.
    ///
    /// Most faults must have hit. DNS faults, stalls and small buffers only need to have started,
    /// even if they affected no lookup, sync or long message. A random case also gives errors of
    /// dependencies to machines that make no HTTP call, so those count only with an anchor.
    pub(in crate::execution) fn missed_service_faults(&self) -> Vec<String> {
        let has_occurred = |started: &Started| {
            use FaultKind::{Dns, SmallBuffers, StalledSync};
            started.has_hit || matches!(started.kind, Dns | StalledSync | SmallBuffers)
        };

        let mut missed = Vec::new();
        for fault in self.input.service_faults() {
            let is_optional = faults::is_dependency_error(&fault.kind)
                && self.input.anchor(Origin::Fault(fault.id)).is_none();
            if !is_optional
                && !self.faults.service.started().get(&fault.id).is_some_and(has_occurred)
            {
                let text = world::describe_with(&fault.kind, |node| self.topology.name(node));
                missed.push(format!("the fault no longer occurs: {text}"));
            }
        }
        missed
    }
}
