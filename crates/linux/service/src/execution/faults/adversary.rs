//! Applies faults to the kernel's machines.
//!
//! The report counts how often each kind of fault was *effective*. In general, a fault is effective
//! if a client's call was in progress while it lasted. A fault that ends a process is effective if
//! a call had started during that process's lifetime, or if the fault was placed at a system call.
//! A disk fault is effective if it affected a system call.

use crate::execution::machines::stops::grace;
use crate::execution::scheduler::{self, Scheduling};
use crate::execution::state::agenda::{Due, FIRST_CALL_STOP, FIRST_STOP};
use crate::execution::state::driven::Inspection;
use crate::execution::state::faults::MachineAction;
use crate::execution::state::machine::Machine;
use crate::execution::state::{SharedRun, State};
use crate::scenario::starts::is_wrong_clock;
use checkers::Verdict;
use kernel::{Loss, control};
use node::NodeId;
use std::task::{Context, Waker};
use std::time::Duration;
use world::parts::{
    Act, Change, Cluster, Ending, Host, Links, OriginId, Plan, STOPPING, act, nanos,
};
use world::{EventKind, Fault, FaultKind, Faults, Kind, Origin};

/// How long to keep running a test's body that has exceeded the default time limit, in case it is
/// only sleeping.
const OVERTIME: Duration = Duration::from_secs(24 * 60 * 60);

/// How often an overdue heal checks whether a stall has ended.
const STALL_POLL: Duration = Duration::from_millis(500);

/// For this long after an inspection begins, nothing arrives on the connections that were open. A
/// query then sees their transactions as they were, although it takes virtual time itself.
const STANDSTILL: Duration = Duration::from_millis(500);

/// Performs the scheduled actions in order. Between actions, a thread may stop at a system call
/// that has a fault placed on it. This function then injects that fault. It also polls the
/// scheduler, if there is one, whenever it has woken up.
pub(in crate::execution) fn drive(shared: &SharedRun) {
    let mut scheduling: Option<Scheduling> = None;
    loop {
        let draft = shared.state().binding.draft.take();
        scheduling = scheduling.or(draft.map(|draft| scheduler::start(draft, shared.clone())));
        let cx = &mut Context::from_waker(Waker::noop());
        scheduling.take_if(|scheduler| scheduler.as_mut().poll(cx).is_ready());

        let next = {
            let mut state = shared.state();
            if scheduling.is_none() && !state.binding.is_pending() {
                let clients = state.topology.client_count();
                state.clients.queues.dismiss_if_idle(clients);
            }
            state.agenda.next_time()
        };
        let stop = kernel::next_stop(next).map(|stop| match stop {
            FIRST_CALL_STOP.. => Due::Release((stop - FIRST_CALL_STOP) as u32),
            FIRST_STOP.. => Due::ServiceFault((stop - FIRST_STOP) as u32),
            _ => Due::Act(Act::Strike(stop)),
        });

        let mut state = shared.state();
        let now = kernel::now();
        if let Some(branch) = state.faults.branch.take_if(|branch| branch.at <= now) {
            state.branch_off(branch.seed);
        }
        state.inspect_if_due(now);
        state.check_deadlock();
        if state.waiters.awaits_output {
            state.catch_up();
        }
        if control::has_news() {
            state.notify();
        }

        match stop.or_else(|| state.agenda.pop(now)) {
            // A case cannot know when a caller gives up, so the heal and the deadline wait.
            Some(Due::Act(Act::Heal)) if control::is_outlasting_caller() => {
                let next_check = now + nanos(STALL_POLL);
                state.faults.recovered_at = next_check;
                state.later(next_check, Act::Heal);
            }
            Some(Due::Act(Act::Heal)) => {
                act(&mut *state, Act::Heal);
                state.finish_rollout();
            }
            Some(Due::Act(Act::Strike(fault))) => state.strike_or_postpone(fault),
            Some(Due::Act(due)) => act(&mut *state, due),
            Some(Due::LoseFailedSync(fault)) => state.lose_failed_sync(fault),
            Some(Due::ServiceFault(id)) => state.strike_service_fault(id),
            Some(Due::ResumeSyncs(id)) => state.resume_syncs(id),
            Some(Due::Rejoin) => state.end_absence(),
            Some(Due::Deployed) => state.end_deployment(),
            Some(Due::Call(client)) => state.clients.queues.wake(client),
            Some(Due::Release(call)) => state.release(call),
            Some(Due::End) => state.reach_end(),
            Some(Due::Wake) | None => {}
        }
        drop(state);
        shared.perform_deferred();
    }
}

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
                    let writes = control::lose_power(machine, &loss);
                    self.state().note_losses(node, cause, writes);
                }
            }
        }
    }
}

impl State {
    /// Schedules the case's preemptions, its end, its faults at system calls, and those at a time
    /// that `is_due` selects.
    pub(in crate::execution) fn plan_all(&mut self, is_due: fn(&Fault) -> bool) {
        self.set_schedules();
        self.arm(None, None);
        self.plan_faults(is_due);
        self.plan_service_faults(None);
        self.plan_end();
    }

    pub(in crate::execution) fn plan_faults(&mut self, is_due: fn(&Fault) -> bool) {
        for fault in 0..self.faults.plan.len() {
            if let Some(at) =
                self.fault_time(fault).filter(|_| is_due(self.faults.plan.fault(fault)))
            {
                self.later(at, Act::Strike(fault));
            }
        }
    }

    /// Injects a fault, unless it must spare its machine's disk, or wait for the end of a restart.
    fn strike_or_postpone(&mut self, fault: usize) {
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

    /// Returns whether a fault that begins now hits a call. Without a workload, every fault counts.
    pub(in crate::execution) fn is_busy(&self) -> bool {
        self.clients.are_busy() || self.input.options.has_no_workload
    }

    /// Ends the start of a system. Faults that are overdue are injected at once.
    pub(in crate::execution) fn allow_faults(&mut self) {
        if self.startup.end()
            && let Some(case) = self.input.case()
        {
            control::set_conditions(case.network.clone(), case.sync);
            self.plan_all(|fault| !is_wrong_clock(fault));
        }
    }

    /// Schedules the heal and the deadline at the case's times, and at no others.
    pub(in crate::execution) fn plan_end(&mut self) {
        let Some((heal_at, end_at)) = self.input.case().map(|case| (case.heal_at, case.end_at))
        else {
            return;
        };
        self.agenda.cancel(|due| matches!(due, Due::End | Due::Act(Act::Heal)));
        // A plain test cannot wait for a heal, and may sleep for a year unless it sets a limit.
        if self.input.options.is_plain {
            if let Some(limit) = self.input.options.finish_timeout {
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

    /// Goes on without faults, and with another seed.
    fn branch_off(&mut self, seed: u64) {
        self.cancel_faults();
        control::reseed(seed);
        self.wake_anchored();
    }

    /// Begins the inspection of `tribunal exec`, if its time has come. No further fault or call
    /// then starts.
    pub(in crate::execution) fn inspect_if_due(&mut self, now: u64) {
        let is_due = matches!(self.driven.inspection, Some(Inspection::At(at)) if at <= now);
        if !is_due {
            return;
        }
        self.driven.inspection = Some(Inspection::Begun);

        // Faults in progress still end, so that a crashed machine comes back.
        self.cancel_faults();
        self.agenda
            .cancel(|due| !matches!(due, Due::Act(Act::Lift(_) | Act::Boot { .. } | Act::Heal)));
        for client in self.topology.clients() {
            let is_paused = true;
            control::pause(*client, is_paused);
        }

        control::heal_network();
        control::hold_connections(nanos(STANDSTILL));
        self.notify();
    }

    /// Ends the run if no thread can ever run again.
    fn check_deadlock(&mut self) {
        if control::has_deadlocked() && !self.findings.has_verdict() {
            let text = "every thread waits, and no timer is set";
            self.found(Verdict::violated("progress", "deadlock", text));
        }
    }

    /// Handles the deadline of the run, which counts from the end of the faults and the calls.
    ///
    /// The default limit is set by the harness and not by the test, so exceeding it is a violation
    /// only if the body is stuck. To find out, the machines are paused and the body runs on alone.
    fn reach_end(&mut self) {
        if self.input.options.is_plain {
            let what = "the test is still running at its `finish_timeout`";
            return self.found(Verdict::violated("progress", "no end", what));
        }
        let Some(case) = self.input.case() else { return };
        let limit = self.input.options.finish_timeout;
        let waiting = if self.clients.are_busy() { nanos(case.clients.give_up) } else { 0 };
        let planned = case.calls.iter().map(|call| call.at).fold(case.heal_at, Duration::max);
        let held = self.clients.queues.queued().filter_map(|call| self.input.wait_limit(call));
        let idle_from = held
            .fold(nanos(planned), u64::max)
            .max(self.clients.last_call + waiting)
            .max(self.faults.recovered_at);
        let due = idle_from + nanos(limit.unwrap_or(case.end_at - case.heal_at));
        if !self.findings.is_in_overtime() && due > kernel::now() {
            self.agenda.add(due, Due::End);
        } else if !self.findings.is_in_overtime() && limit.is_none() {
            self.findings.begin_overtime();
            self.topology.pause_others(true);
            self.agenda.add(kernel::now() + nanos(OVERTIME), Due::End);
        } else {
            self.give_up();
        }
    }

    /// Ends the run because the body is stuck.
    pub(in crate::execution) fn give_up(&mut self) {
        const ADVICE: &str = ": check that its requests have a timeout";
        let (who, advice) = match self.driven.running.first() {
            None => ("the test's body".to_owned(), ""),
            Some(None) => ("final".to_owned(), ADVICE),
            Some(Some(client)) => (format!("client {client}"), ADVICE),
        };
        let what = format!(
            "{who} is still running long after the faults ended (see `finish_timeout`){advice}"
        );
        self.found(Verdict::violated("progress", "no end", what));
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
        if let Some(case) = self.input.case().filter(|_| !self.faults.is_healed()) {
            let random = Faults::of(&[FaultKind::Delay, FaultKind::Loss]);
            met = met.and(case.network.fates().only(random));
        }
        self.faults.plan.count(met);
    }

    /// Passes the current partitions and link delays to the kernel.
    pub(in crate::execution) fn set_links(&self) {
        let machines = || (0..self.topology.body().0).map(NodeId);
        for from in machines() {
            for to in machines().filter(|to| *to != from) {
                let sender = self.topology.kernel_id(from);
                let receiver = self.topology.kernel_id(to);
                control::connect(sender, receiver, self.is_connected(from, to));
                if !self.input.is_first_run() {
                    control::slow_link(sender, receiver, self.faults.links.slowness(from, to));
                }
            }
        }
    }

    /// Returns whether neither a fault of the case nor the script has partitioned a link.
    pub(in crate::execution) fn is_connected(&self, from: NodeId, to: NodeId) -> bool {
        let is_spared = !self.topology.is_node(from.max(to))
            && !self.input.options.client_kind.can_be_partitioned();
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

    fn lose_failed_sync(&mut self, index: usize) {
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
        machine.damage.is_unclean |= machine.power.is_some() || control::was_refused(machine.id);

        let id = machine.id;
        let grace = grace(machine, &self.input, cause).filter(|_| machine.runs_program());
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

    /// Only records that the node loses power. The kernel discards the unsynced data later, when
    /// the process has ended.
    fn strike_disk(&mut self, node: NodeId, _: usize, end: Ending) -> bool {
        let machine = &mut self.topology[node];
        if machine.up && end != Ending::Crash {
            machine.power = Some(Loss::Part);
        }
        false
    }

    /// Returns false: for a service, a pause counts as effective only when it overlaps a call.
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
                control::pause(self.topology[node].id, true);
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
            self.faults.announce(fault, self.trace.events.len() - 1);

            // The count of a node that this fault stops begins at its restart.
            let mut stopped = Vec::new();
            if STOPPING.has(kind.kind()) {
                stopped.extend(kind.nodes_mut().into_iter().map(|node| *node));
            }
            self.note_injection(kind.kind(), &stopped, false);
            for node in self.topology.nodes().filter(|node| !stopped.contains(node)) {
                self.arm(Some(origin), Some(node));
            }
            self.reach(origin, false);
        }
    }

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
        self.topology.machines().for_each(|machine| control::repair_disk(machine.id));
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

/// The kinds of faults that affect every later call.
const LASTING: Faults = Faults::of(&[
    FaultKind::SlowLink,
    FaultKind::WallOffset,
    FaultKind::WallJump,
    FaultKind::WallDrift,
    FaultKind::Rate,
]);
