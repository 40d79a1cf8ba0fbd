//! Schedules a case's faults, and applies them to the kernel's machines.
//!
//! `world` decides what each kind of fault does, and calls the [`Cluster`] methods here to do it. A
//! fault *strikes* when it is injected, and all faults end at the *heal*. A process can start or
//! end only while the state is unlocked, so those actions are *deferred*: queued until then.
//!
//! The report counts how often each kind of fault was *effective*. In general, a fault is effective
//! if a client's call was in progress while it lasted. A fault that ends a process is effective if
//! a call had started during that process's lifetime, or if the fault was placed at a system call.
//! A disk fault is effective if it affected a system call.

use crate::execution::machines::stops::grace;
use crate::execution::state::agenda::{CountFrom, Due, Moment};
use crate::execution::state::faults::MachineAction;
use crate::execution::state::machine::Machine;
use crate::execution::state::{SharedRun, State};
use crate::scenario::starts::is_wrong_clock;
use kernel::{Loss, Partition, control};
use node::NodeId;
use std::time::Duration;
use world::parts::{
    Act, Change, Cluster, Ending, Host, Links, OriginId, Plan, STOPPING, act, nanos,
};
use world::{EventKind, Fault, FaultKind, Faults, Kind, Origin};

/// The kinds of faults that affect every later call.
const LASTING: Faults = Faults::of(&[
    FaultKind::SlowLink,
    FaultKind::WallOffset,
    FaultKind::WallJump,
    FaultKind::WallDrift,
    FaultKind::Rate,
]);

impl SharedRun {
    /// Performs the deferred actions. The caller must not hold the state's lock.
    pub(in crate::execution) fn perform_deferred(&self) {
        let deferred = self.state().faults.take_deferred();
        for action in deferred {
            match action {
                MachineAction::Boot(node) => {
                    self.boot(node);
                    self.state().notify();
                }
                MachineAction::Crash(machine) => control::crash(machine),
                MachineAction::Terminate { node, grace } => self.terminate(node, grace),
                MachineAction::LosePower { node, machine, cause, loss } => {
                    let notes = self.state().binding.spared_notes();
                    control::exempt_strays(notes);
                    let writes = control::lose_power(machine, &loss);
                    self.state().note_losses(node, cause, writes);
                }
            }
        }
    }
}

impl State {
    /// Schedules the case's preemptions, heal, deadline and faults. Of the plan's timed faults,
    /// only those that `is_due` selects are scheduled.
    pub(in crate::execution) fn plan_all(&mut self, is_due: fn(&Fault) -> bool) {
        self.set_schedules();
        self.arm(CountFrom::Start);
        self.plan_faults(is_due);
        let since_call = None;
        self.plan_service_faults(since_call);
        self.plan_end();
    }

    /// Schedules the faults that are placed at a time, if `is_due` selects them.
    pub(in crate::execution) fn plan_faults(&mut self, is_due: fn(&Fault) -> bool) {
        for fault in 0..self.faults.plan.len() {
            if let Some(at) = self.fault_time(fault)
                && is_due(self.faults.plan.fault(fault))
            {
                self.later(at, Act::Strike(fault));
            }
        }
    }

    /// Injects a fault, unless it must spare its machine's disk, or wait for the end of a restart.
    pub(in crate::execution) fn strike_or_postpone(&mut self, fault: usize) {
        // `cancel_faults` does not remove the faults from the agenda, so the plan may lack this
        // one.
        let is_planned = fault < self.faults.plan.len();
        if is_planned && !self.claim_disk(fault) {
            return;
        }

        let until = match is_planned.then(|| &self.faults.plan.fault(fault).kind) {
            Some(Kind::Crash { node, .. } | Kind::Restart { node }) => {
                self.topology.get(*node).and_then(Machine::sheltered_until)
            }
            _ => None,
        };
        match until {
            Some(at) => self.later(at, Act::Strike(fault)),
            None => act(self, Act::Strike(fault)),
        }
    }

    /// Returns whether a fault that begins now overlaps a call. Always `true` without a workload.
    pub(in crate::execution) fn is_busy(&self) -> bool {
        self.clients.are_busy() || self.input.test.has_no_workload()
    }

    /// Ends the startup phase, and schedules the case's faults. Overdue ones are injected at once.
    pub(in crate::execution) fn allow_faults(&mut self) {
        if self.startup.end()
            && let Some(case) = self.input.case()
        {
            control::set_conditions(case.network.clone(), case.sync);
            self.plan_all(|fault| !is_wrong_clock(fault));
        }
    }

    /// Schedules the heal and the deadline at the case's times, replacing any earlier schedule.
    pub(in crate::execution) fn plan_end(&mut self) {
        let Some(case) = self.input.case() else { return };
        let heal_at = case.heal_at;
        let end_at = case.end_at;
        self.agenda.cancel(|due| matches!(due, Due::End | Due::Act(Act::Heal)));

        // A plain test cannot wait for a heal, and may sleep for a year unless it sets a limit.
        if self.input.test.is_plain() {
            if let Some(limit) = self.input.test.times.finish_timeout {
                self.agenda.add(nanos(limit), Due::End);
            }
            return;
        }

        self.later(nanos(heal_at), Act::Heal);
        self.agenda.add(nanos(end_at), Due::End);
    }

    /// Cancels all faults that have not been injected.
    pub(in crate::execution) fn cancel_faults(&mut self) {
        self.faults.note_branch();
        self.set_schedules();
        self.faults.plan.replace(&[], &mut self.faults.origins);
        control::disarm();
    }

    /// Marks the faults in progress as effective, because a call is starting.
    pub(in crate::execution) fn meets_call(&mut self) {
        let mut met = Faults::NONE;
        if self.faults.links.has_cuts() {
            met.add(FaultKind::Cut);
        }

        for machine in self.topology.machines_mut().filter(|machine| machine.up) {
            machine.host.busy = true;
            if machine.host.paused.is_some() {
                met.add(FaultKind::Pause);
            }
        }

        if let Some(case) = self.input.case()
            && !self.faults.is_healed()
        {
            let random = Faults::of(&[FaultKind::Delay, FaultKind::Loss]);
            met = met.and(case.network.fates().only(random));
        }
        self.faults.plan.count(met);
    }

    /// Passes the case's current partitions and link delays to the kernel.
    fn set_links(&self) {
        let Self { topology, faults, input, .. } = self;
        let end = if input.test.relays_clients() { topology.client(0) } else { topology.body() };
        let exposed = Vec::from_iter((0..end.0).map(NodeId));
        let ids = |side: Vec<_>| side.into_iter().map(|id| topology.kernel_id(id)).collect();
        let partitions = faults.links.blocked(&exposed).into_iter().map(|[senders, receivers]| {
            Partition { senders: ids(senders), receivers: ids(receivers) }
        });
        control::set_partitions(partitions.collect());

        let delays = faults.links.slow_links().filter(|(from, to)| from != to).map(|(from, to)| {
            ((topology.kernel_id(from), topology.kernel_id(to)), faults.links.slowness(from, to))
        });
        control::set_slow_links(delays.collect());
    }

    /// Returns whether neither a fault of the case nor the script has partitioned a link.
    pub(in crate::execution) fn is_connected(&self, from: NodeId, to: NodeId) -> bool {
        let is_spared = !self.topology.is_node(from.max(to)) && self.input.test.relays_clients();
        is_spared
            || self.faults.links.cut_by(from, to).is_none()
                && !self.faults.scripted.is_partitioned(from, to)
    }

    /// Passes a node's disk faults to the kernel. After a failed sync, the node gets time to react
    /// and then loses power. The power loss exposes any data that the node wrongly assumed durable.
    fn set_disk(&mut self, node: NodeId) {
        let machine = &mut self.topology[node];
        machine.allow_startup();
        // A sync that is in progress keeps the delay with which it began.
        let delay = std::mem::replace(&mut machine.sync_delay, machine.host.slow);
        machine.ready_at = machine.ready_at.max(kernel::now().saturating_add(delay));

        control::fill(machine.id, machine.host.full.is_some());
        control::slow_sync(machine.id, machine.host.slow);

        if let Some(failing) = machine.host.failing.take() {
            control::fail_sync(machine.id);
            let at = kernel::now().saturating_add(nanos(failing.down));
            self.agenda.add(at, Due::LoseFailedSync(failing.fault));
        }
    }

    /// Cuts a node's power, if the fault with this index has made one of its syncs fail.
    pub(in crate::execution) fn lose_failed_sync(&mut self, index: usize) {
        let Kind::FailedSync { node, .. } = self.faults.plan.fault(index).kind else { return };
        if !control::has_failed(self.topology[node].id) {
            return;
        }

        self.faults.plan.effective(index);
        if !self.faults.is_healed() && self.is_up(node) {
            let text = || "power loss after the failed sync".to_owned();
            self.note(EventKind::Fault, node, None, &index, text);
            self.topology[node].power = Some(Loss::Everything);
            world::parts::stop(self, node, index);
            world::parts::boot_later(self, node, Duration::ZERO);
        }
    }
}

impl Cluster for State {
    fn now(&self) -> u64 {
        kernel::now()
    }

    fn size(&self) -> usize {
        self.topology.node_count()
    }

    fn plan(&mut self) -> &mut Plan {
        &mut self.faults.plan
    }

    fn links(&mut self) -> &mut Links {
        &mut self.faults.links
    }

    fn host(&mut self, node: NodeId) -> &mut Host {
        &mut self.topology[node].host
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.topology[node].up
    }

    fn later(&mut self, at: u64, act: Act) {
        self.agenda.add(at, Due::Act(act));
    }

    fn boot(&mut self, node: NodeId) {
        self.faults.defer(MachineAction::Boot(node));
    }

    fn kill(&mut self, node: NodeId, origin: OriginId) {
        let cause = self.faults.origins.get(origin);
        self.set_down(node);
        self.binding.has_lost_power |= self.topology[node].power.is_some();

        let machine = &mut self.topology[node];
        machine.scripted.is_paused = false;
        machine.damage.is_unclean |= control::was_refused(machine.id);

        let id = machine.id;
        let grace = if machine.runs_program() { grace(machine, &self.input, cause) } else { None };
        let action = match (machine.power.take(), grace) {
            (Some(usual), _) => {
                let loss = self.loss(node, cause, usual);
                MachineAction::LosePower { node, machine: id, cause, loss }
            }
            (None, Some(grace)) => MachineAction::Terminate { node, grace },
            (None, None) => MachineAction::Crash(id),
        };
        self.faults.defer(action);
    }

    /// Records that the node loses power, unless only its process crashes.
    ///
    /// Returns `false`, because no write has been lost yet: the kernel discards the unsynced data
    /// once the process has ended. The run takes those losses from the kernel at its end.
    fn strike_disk(&mut self, node: NodeId, _: usize, end: Ending) -> bool {
        let machine = &mut self.topology[node];
        if machine.up && end != Ending::Crash {
            machine.power = Some(Loss::Part);
        }
        false
    }

    /// Returns `false`, because the kernel does not say what a pause has delayed. A pause counts as
    /// effective if it overlaps a call instead: see [`State::meets_call`].
    fn was_held_up(&mut self, _: NodeId) -> bool {
        false
    }

    fn resume(&mut self, node: NodeId, _: usize) {
        let machine = &mut self.topology[node];
        control::pause(machine.id, machine.scripted.is_paused);
        machine.allow_startup();
    }

    fn changed(&mut self, change: Change) {
        match change {
            Change::Links => self.set_links(),
            Change::Clock(node) => self.set_clock(node),
            Change::Disk(node) => self.set_disk(node),
            Change::Pause(node) => {
                let is_paused = true;
                control::pause(self.topology[node].id, is_paused);
                if self.is_busy() {
                    self.faults.plan.count(Faults::of(&[FaultKind::Pause]));
                }
            }
        }
    }

    fn note_fault(&mut self, what: EventKind, node: NodeId, fault: usize) {
        let Fault { id, mut kind, .. } = self.faults.plan.fault(fault).clone();
        let begins = what == EventKind::Fault;
        if begins && (LASTING.has(kind.kind()) || kind.kind() == FaultKind::Cut && self.is_busy()) {
            self.faults.plan.effective(fault);
        }

        let origin = self.faults.origins.get(self.faults.plan.origin(fault));
        let text = match kind {
            // The damage is known only when the machine starts.
            Kind::BitRot { .. } => "crash".to_owned(),
            _ => world::describe_with(&kind, |node| self.topology.name(node)),
        };
        self.note(what, node, Some(origin), &id, || text);
        if begins {
            self.faults.announce(fault, self.trace.next_index() - 1);

            let mut stopped = Vec::new();
            if STOPPING.has(kind.kind()) {
                stopped.extend(kind.nodes_mut().into_iter().map(|node| *node));
            }
            let is_scripted = false;
            self.note_injection(kind.kind(), &stopped, is_scripted);

            // Another fault may be placed relative to this one, as in "at the node's second sync
            // after the crash". A node that is stopped counts those calls from its restart, so
            // its next boot arms such faults.
            for node in self.nodes_counting_from(origin) {
                if !stopped.contains(&node) {
                    self.arm(CountFrom::Fault { origin, node });
                }
            }
            self.reach(origin, Moment::Start);
        }
    }

    /// Does nothing. `world` calls this to number the crashes of a crash loop, but a service's
    /// trace already numbers each start.
    fn tell_harm(&mut self, _: NodeId, _: OriginId, _: &str) {}

    fn end_faults(&mut self) -> OriginId {
        self.faults.note_heal();
        self.faults.scripted.outlasts_heal |= self.has_faults();

        for node in self.topology.nodes() {
            let is_scripted = false;
            self.end_stalls(node, is_scripted);
        }
        self.set_schedules();
        self.catch_up();
        control::disarm();
        control::heal_network();
        for machine in self.topology.machines() {
            control::repair_disk(machine.id);
        }

        let text = || "all faults end".to_owned();
        self.note(EventKind::Heal, NodeId(0), Some(Origin::Heal), &0u8, text);
        self.notify();
        self.wake_anchored();
        self.faults.heal_origin
    }

    fn is_healed(&self) -> bool {
        self.faults.is_healed()
    }
}
