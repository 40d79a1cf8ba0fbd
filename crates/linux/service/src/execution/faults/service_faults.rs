//! Injects the faults that only services have, for a case or for a script.

use crate::evidence::Fact;
use crate::evidence::recovery::{Asked, RequiredCall, Response};
use crate::execution::state::agenda::{Due, FIRST_STOP};
use crate::execution::state::faults::{ServiceFaults, Started};
use crate::execution::state::{SharedRun, State, ip};
use crate::scenario::config::Rule;
use crate::scenario::event::EventData;
use crate::scenario::faults::{self, Effect, ServiceFault};
use crate::scenario::{anchors, roles};
use checkers::Verdict;
use explorer::Data;
use kernel::{Action, ConnectionFault, Loss, NameFault, Trigger, control};
use node::NodeId;
use std::time::Duration;
use world::parts::{Cluster as _, ServiceKind, Syscall, boot_later, fault_words, nanos};
use world::{Call, Edge, EventKind, Origin};

/// The number of the first address that a machine moves to.
const FIRST_NEW_ADDRESS: usize = 100 << 8 | 1;

impl SharedRun {
    /// Injects a scripted fault. For one on a connection, `peer` is the other end, if that matters.
    pub(crate) fn inject(&self, node: NodeId, peer: Option<NodeId>, effect: Effect) {
        let mut state = self.state();
        let has_upgrade = state.machines[node.index()].upgrade.is_some();
        let id = state.script.take_id();
        if effect.kind() == ServiceKind::Upgrade && !has_upgrade {
            let why = format!("{} has no second version to deploy", state.name(node));
            return state.found(Verdict::Unknown(why));
        }
        state.note_scripted_fault();
        state.inject(node, peer, id, effect, true);
        let restarts = matches!(effect, Effect::NewAddress { .. } | Effect::Deploy { .. });
        state.machines[node.index()].scripted.is_stopped &= !restarts;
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
        control::restore_name(self.state().machines[node.index()].id);
    }
}

impl State {
    fn service_faults(&self) -> Vec<(NodeId, ServiceFault)> {
        self.case.as_ref().map_or_else(Vec::new, |case| faults::all(&case.nodes))
    }

    /// Schedules the case's faults that count from a call, or else from the start of the run.
    pub(in crate::execution) fn plan_service_faults(&mut self, call: Option<u32>) {
        let start = if call.is_some() { kernel::now() } else { 0 };
        for (_, ServiceFault { id, since_call, at, effect }) in self.service_faults() {
            let anchor = self.case.as_ref().and_then(|case| anchors::find(case, Origin::Fault(id)));
            match effect {
                _ if since_call != call || anchor.is_some() => {}
                Effect::EarlyCrash { .. } => {}
                // These must be in place before the call sends anything.
                Effect::Break { .. } | Effect::Dns { .. } if call.is_some() && at.is_zero() => {
                    self.strike_service_fault(id);
                }
                _ => {
                    self.agenda.add(start.saturating_add(nanos(at)), Due::ServiceFault(id));
                    call.into_iter().for_each(|_| control::interrupt());
                }
            }
        }
    }

    /// Returns one of the case's faults on a connection, for a cue to inject.
    pub(in crate::execution) fn arm_break(&mut self, id: u32) -> Option<ConnectionFault> {
        let (node, ServiceFault { effect, .. }) = faults::find(self.case.as_ref()?, id)?;
        let Effect::Break { phase, nth, breakage } = effect else { return None };
        let (kind, ends) = (effect.kind(), (self.kernel_id(node), None));
        self.service.started.insert(id, Started { kind, is_scripted: false, has_hit: false });
        Some(ConnectionFault { id, ends, hits_test: false, phase, nth, breakage })
    }

    /// Arms the early crashes of a machine that is starting for the first time.
    pub(in crate::execution) fn plan_early_crashes(&mut self, node: NodeId) {
        for (_, fault) in self.service_faults().into_iter().filter(|(target, _)| *target == node) {
            let Effect::EarlyCrash { change: nth, .. } = fault.effect else { continue };
            if nth == 0 {
                let at = kernel::now().saturating_add(nanos(fault.at));
                self.agenda.add(at, Due::ServiceFault(fault.id));
                control::interrupt();
            } else {
                use Syscall::{Create, Rename, Sync, Unlink, Write};
                let calls = vec![Write, Sync, Create, Rename, Unlink];
                let action = Action::Stop(Edge::After, FIRST_STOP + fault.id as usize);
                control::arm(self.machines[node.index()].id, Trigger { calls, nth, action });
            }
        }
    }

    /// Injects one of the case's faults, whose moment has come.
    pub(in crate::execution) fn strike_service_fault(&mut self, id: u32) {
        let fault = self.service_faults().into_iter().find(|(_, fault)| fault.id == id);
        match fault.filter(|_| !self.faults.are_over()) {
            Some((node, ServiceFault { effect: Effect::Deploy { is_new }, .. })) => {
                self.queue_deployment(node, id, is_new);
            }
            Some((node, ServiceFault { effect: Effect::Wipe, .. })) if self.is_protected(node) => {}
            Some((node, fault)) => self.inject(node, None, id, fault.effect, false),
            None => {}
        }
    }

    fn inject(
        &mut self,
        node: NodeId,
        peer: Option<NodeId>,
        id: u32,
        effect: Effect,
        is_scripted: bool,
    ) {
        let (name, peer) = (self.name(node), peer.map(|peer| self.kernel_id(peer)));
        let (machine, hits_test) = (&mut self.machines[node.index()], is_scripted);
        self.service
            .started
            .insert(id, Started { kind: effect.kind(), is_scripted, has_hit: false });
        let (mut down, is_job) = (Duration::ZERO, machine.is_job_running == Some(true));
        match effect {
            Effect::Replace { .. } => return self.order_replacement(node, id),
            // The kernel logs when these three take effect.
            Effect::SmallBuffers => return control::shrink_buffers(machine.id, id),
            Effect::Break { phase, nth, breakage } => {
                let ends = (machine.id, peer);
                control::break_connection(ConnectionFault {
                    id,
                    ends,
                    hits_test,
                    phase,
                    nth,
                    breakage,
                });
                return self.catch_up();
            }
            Effect::Dns { lookups, lasts } => {
                let (machine, until) = (machine.id, kernel::now().saturating_add(nanos(lasts)));
                return control::add_name_fault(NameFault {
                    id,
                    machine,
                    hits_test,
                    effect: lookups,
                    until,
                });
            }
            Effect::EarlyCrash { .. } if is_job => machine.is_job_running = Some(false),
            Effect::EarlyCrash { .. } if machine.was_ready || !machine.up => return,
            Effect::EarlyCrash { loses_power, .. } => {
                machine.power = loses_power.then_some(Loss::Part)
            }
            Effect::NewAddress { down: time } => {
                (machine.next_ip, down) = (Some(ip(FIRST_NEW_ADDRESS + self.service.moves)), time);
                self.service.moves += 1;
            }
            Effect::Deploy { is_new } => machine.is_upgraded = Some(is_new),
            Effect::ClockStep { seconds } => {
                let offset = &mut machine.host.clock.wall_offset_nanos;
                *offset = offset.saturating_add(seconds.saturating_mul(1_000_000_000));
                self.set_clock(node);
            }
            Effect::StalledSync { lasts } => self.stall_syncs(node, id, lasts),
            Effect::Wipe => {
                machine.damage.needs_wipe = true;
                machine.damage.is_destroyed = true;
            }
        }
        let (text, origin) = (effect.describe(&name), Origin::Fault(id));
        self.note(EventKind::Fault, node, Some(origin), &text, || text.clone());
        // Only the end of a stall shows whether a sync has waited.
        if effect.kind() == ServiceKind::StalledSync {
            return;
        }

        let restarts = effect.kind() != ServiceKind::ClockStep;
        self.note_hit(id, kernel::now(), Some(node).filter(|_| restarts));
        // A machine that is down keeps its planned start.
        if restarts && (is_job || self.is_up(node)) {
            let (origin, host) =
                (self.faults.origins.add(origin), &mut self.machines[node.index()].host);
            (host.paused, host.boot) = (None, origin);
            // An early crash gives no warning, and a deployment always does.
            let machine = &mut self.machines[node.index()];
            machine.is_stop_planned =
                Some(machine.grace.is_some() && effect.kind() != ServiceKind::EarlyCrash);
            self.kill(node, origin);
            self.machines[node.index()].is_stop_planned = None;
            boot_later(self, node, down);
        }
    }

    /// Records that a fault takes effect, and the machine that it stops. Returns whether that is
    /// the first time.
    pub(in crate::execution) fn note_hit(
        &mut self,
        id: u32,
        at: u64,
        stops: Option<NodeId>,
    ) -> bool {
        let Some(fault) = self.service.started.get_mut(&id).filter(|fault| !fault.has_hit) else {
            return false;
        };
        fault.has_hit = true;
        let Started { kind, is_scripted, .. } = *fault;
        self.collector.add(Fact::Hit(kind));
        self.note_injection_at(at, kind.into(), stops.as_slice(), is_scripted);
        true
    }

    /// Lets a rollout that has begun go on after the heal, until it is complete.
    pub(in crate::execution) fn finish_rollout(&mut self) {
        let has_begun = self
            .service
            .started
            .values()
            .any(|fault| fault.kind == ServiceKind::Upgrade && !fault.is_scripted);
        for (node, fault) in self.service_faults().into_iter().filter(|_| has_begun) {
            if let Effect::Deploy { is_new } = fault.effect {
                self.queue_deployment(node, fault.id, is_new);
            }
        }
    }

    fn queue_deployment(&mut self, node: NodeId, id: u32, is_new: bool) {
        let ServiceFaults { started, rollout, .. } = &mut self.service;
        let is_known = started.contains_key(&id) || rollout.contains(&(node, id, is_new));
        if !is_known && self.machines[node.index()].upgrade.is_some() {
            rollout.push_back((node, id, is_new));
            self.advance_rollout();
        }
    }

    /// Starts the next deployment, unless one is in progress.
    fn advance_rollout(&mut self) {
        if !self.service.is_rolling_out()
            && let Some((node, id, is_new)) = self.service.rollout.pop_front()
            && !self.faults.has_branched
        {
            self.service.deploying = Some((node, self.machines[node.index()].incarnation));
            self.inject(node, None, id, Effect::Deploy { is_new }, false);
        }
    }

    /// Returns the machine that has started with a newly deployed version, and is not ready yet.
    pub(in crate::execution) fn deployed(&self) -> Option<NodeId> {
        let (node, before) = self.service.deploying.filter(|_| !self.service.is_settling)?;
        (self.machines[node.index()].incarnation > before).then_some(node)
    }

    pub(in crate::execution) fn end_deployment(&mut self) {
        (self.service.deploying, self.service.is_settling) = (None, false);
        self.advance_rollout();
        self.notify();
    }

    /// Records that a machine is ready, which ends its first start. The first run measures that.
    pub(in crate::execution) fn note_ready(&mut self, node: NodeId) {
        let machine = &mut self.machines[node.index()];
        // The start that prepares a container's disk does not count.
        let is_preparing = machine.code.is_none()
            && machine.container.is_some()
            && machine.is_job_running.is_none();
        if is_preparing || std::mem::replace(&mut machine.was_ready, true) || self.case.is_some() {
            return;
        }
        // A job mostly changes the disks of other machines, so only its time says how far it is.
        let (since, is_job) = (machine.started_at, machine.is_job_running.is_some());
        self.catch_up();
        let own = self
            .trace
            .events
            .iter()
            .filter(|event| event.node == node && event.at >= since && !is_job);
        let changes = own.filter(
            |event| matches!(event.data, Some(EventData::Syscall(call)) if call != Syscall::Send),
        );
        let start = (Duration::from_nanos(kernel::now() - since), changes.count() as u32);
        let name = &self.names[node.index()].0;
        for group in self.groups.iter_mut().filter(|group| group.name == *name) {
            group.first_start = group.first_start.max(Some(start));
        }
    }

    /// Records the kinds that the case or the script has asked for.
    pub(in crate::execution) fn add_drawn_kinds(&mut self) {
        let planned = self.service_faults().into_iter().map(|(_, fault)| fault.effect.kind());
        let started = self.service.started.values().map(|fault| fault.kind);
        self.collector.facts.extend(planned.chain(started).map(Fact::Drawn));
    }

    /// Describes the case's faults whose moments have not come. A fault on a name needs no lookup,
    /// a stall no sync, and small buffers no long message.
    pub(in crate::execution) fn missed_service_faults(&self) -> Vec<String> {
        let mut faults = self.service_faults();
        faults.retain(|(_, fault)| {
            let started = self.service.started.get(&fault.id);
            !started.is_some_and(|started| {
                started.has_hit
                    || matches!(
                        started.kind,
                        ServiceKind::Dns | ServiceKind::StalledSync | ServiceKind::SmallBuffers
                    )
            })
        });
        let describe = |(node, fault): (_, ServiceFault)| fault.effect.describe(&self.name(node));
        faults
            .into_iter()
            .map(|fault| format!("the fault no longer occurs: {}", describe(fault)))
            .collect()
    }

    /// Judges the end of an operation, if the test requires answers under all the faults so far.
    pub(in crate::execution) fn check_availability(
        &mut self,
        client: NodeId,
        call: u32,
        failure: Option<&str>,
    ) {
        let (required, asked) = (self.options.available_kinds(), self.recovery.ending.take());
        let failure = failure
            .filter(|_| asked.iter().all(|exchange| exchange.response != Response::Answered));
        // With `available_during = "none"`, requests must be answered until the first fault.
        let has_requests =
            self.options.requests.is_some() && self.settings().follows(Rule::AvailableRequests);
        let is_set = !self.options.available_during.is_empty();
        let is_checked = !required.is_empty() || has_requests && is_set;
        let Some(case) = self.case.as_ref().filter(|_| is_checked) else { return };
        // An operator's command may be refused by a healthy server, such as by a follower.
        let is_admin = |own: &Call<Data>| own.id == call && roles::admin_name(&own.op).is_some();
        if self.options.servers.is_some() && case.calls.iter().any(is_admin) {
            return;
        }

        let kinds = self.service.injected.and(self.faults.plan.effects()).and(case.network.fates());
        let is_disturbed =
            case.nodes.iter().any(|config| config.choices.slow || config.choices.busy)
                || self.collector.facts.contains(&Fact::IoError)
                || has_requests && self.has_stalled();
        // A test need not wait for its servers' first start. Requests begin only after that.
        let is_starting =
            !has_requests && kinds.is_empty() && self.clients.operations.succeeded == 0;
        // No server can prevent an error that a fault gives the client itself.
        let is_answered_by_fault = failure.is_some() && self.service.answered.contains(&client);
        if is_disturbed
            || is_starting
            || is_answered_by_fault
            || self.recovery.counted.is_some()
            || !kinds.without(required).is_empty()
        {
            return;
        }
        self.collector
            .facts
            .extend((!kinds.is_empty() && failure.is_none()).then_some(Fact::Available));
        if let Some(why) = failure {
            let kinds = fault_words(kinds, ", ");
            let required = fault_words(required, ",");
            let text = format!(
                "{} got no answer to call {call}, although `available_during` is {required:?} and \
                 the faults so far are: {kinds}\n  {why}",
                self.name(client)
            );
            match asked.filter(Asked::is_fail) {
                Some(asked) => self.recovery.observed.required.push(RequiredCall { asked, text }),
                None => self.found(Verdict::violated("availability", "failed operation", text)),
            }
        }
    }
}
