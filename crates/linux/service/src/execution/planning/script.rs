//! Makes the calls and injects the faults that the test's body asks for.
//!
//! These are *scripted*. They are not part of the case, because the body makes them again in every
//! run. A case's own faults are *generated*. A machine keeps the two kinds apart, so that the end
//! of a generated pause does not end a scripted one.

use crate::evidence::Fact;
use crate::execution::calls::attempts::Attempts;
use crate::execution::calls::clients::NO_ANSWER;
use crate::execution::state::machine::{Machine, Scripted, Watcher};
use crate::execution::state::{SharedRun, State};
use crate::scenario::timing::CALL_TIMEOUT;
use crate::workload::{Answered, Failure, LinkAction, MachineAction, Workload};
use explorer::Data;
use kernel::{Loss, control};
use node::NodeId;
use std::time::Duration;
use tokio::time::timeout;
use world::parts::{Cluster as _, OriginId, nanos};
use world::{Call, EventKind, FaultKind, Origin};

/// A scripted call in progress. If the body drops it, its outcome is unknown.
struct OpenCall<'a> {
    shared: &'a SharedRun,
    call: &'a Call<Data>,
    process: u32,
    number: u32,
    result: Option<Answered>,
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        let result = self.result.take().unwrap_or_else(|| Err(Failure::Info(NO_ANSWER.into())));
        let next = self.shared.end(self.call, self.process, self.number, result);
        self.shared.state().clients.release_process(next);
    }
}

impl SharedRun {
    pub(crate) fn declare_script(&self, workload: Workload) {
        let mut state = self.state();
        state.topology.assert_not_solo();
        let is_first = !state.clients.are_declared();
        assert!(is_first, "call `script` once, and run generated calls with its `clients`");
        state.catch_up();
        state.clients.script = Some(workload);
        state.topology.add_script();
    }

    pub(crate) fn assert_no_script(&self) {
        let has_script = self.state().clients.script.is_some();
        assert!(!has_script, "a test with a script runs its clients with `script.clients(…)`");
    }

    /// Makes a call from the body's machine, and returns `read` applied to its result.
    pub(crate) async fn call<T>(&self, to: NodeId, op: Data, read: impl Fn(&Answered) -> T) -> T {
        let (call, process, workload, give_up) = {
            let state = &mut *self.state();
            let id = state.clients.take_id();
            let client = state.topology.client_count();
            let process = state.clients.take_process();
            let give_up = state.input.case().map(|case| case.clients.give_up);
            let give_up = give_up.or(state.input.test.times.call_timeout).unwrap_or(CALL_TIMEOUT);
            let workload = state.clients.script.clone().expect("a script has declared it");
            (Call { id, at: Duration::ZERO, client, to, op }, process, workload, give_up)
        };

        let number = self.begin(&call, process, &workload);
        let mut open = OpenCall { shared: self, call: &call, process, number, result: None };
        let result = timeout(give_up, Attempts::start(self, &workload, &call).outcome()).await;
        read(open.result.insert(result.unwrap_or_else(|_| Err(Failure::Info(NO_ANSWER.into())))))
    }

    /// Returns whether this run is a control that skips the scripted faults.
    pub(crate) fn skips_script(&self) -> bool {
        self.state().binding.skips_script()
    }

    /// Applies a scripted action to a machine, including the start that follows a restart.
    pub(crate) fn act_on_machine(&self, node: NodeId, action: MachineAction) {
        // A wipe is meant to lose data, and the start of a machine that is down is no fault.
        let is_start = action == MachineAction::Restart && !self.state().is_up(node);
        if action != MachineAction::Wipe && !is_start && self.skips_script() {
            return;
        }

        self.state().act_on_machine(node, action);
        self.perform_deferred();
        if let MachineAction::Restart | MachineAction::Wipe = action {
            self.state().topology[node].scripted.is_stopped = false;
            self.boot(node);
            self.state().notify();
        }
    }

    /// Sets the latency from one node to another, or with `None` that of all links.
    pub(crate) fn set_latency(&self, link: Option<(NodeId, NodeId)>, latency: Duration) {
        let state = self.state();
        let link =
            link.map(|(from, to)| (state.topology.kernel_id(from), state.topology.kernel_id(to)));
        control::set_latency(link, nanos(latency));
    }

    /// Acts on the links between `node` and `peer`, or all other nodes if `peer` is `None`.
    pub(crate) fn act_on_links(&self, node: NodeId, peer: Option<NodeId>, action: LinkAction) {
        let state = &mut *self.state();
        if state.binding.skips_script() {
            return;
        }

        let others = peer.map_or("the other nodes".to_owned(), |peer| state.topology.name(peer));
        let name = state.topology.name(node);
        let (what, text) = match action {
            LinkAction::Cut => (EventKind::Fault, format!("{name} partitioned from {others}")),
            LinkAction::CutOneWay => {
                (EventKind::Fault, format!("messages from {name} to {others} dropped"))
            }
            LinkAction::Hold => {
                (EventKind::Fault, format!("messages between {name} and {others} held"))
            }
            LinkAction::Repair => (EventKind::Lifted, format!("partition from {others}")),
            LinkAction::Release => (EventKind::Lifted, format!("hold of messages with {others}")),
        };

        state.note_scripted(what, node, text);
        if what == EventKind::Fault {
            let kind = if action == LinkAction::Hold { FaultKind::Delay } else { FaultKind::Cut };
            let is_scripted = true;
            state.note_injection(kind, &[], is_scripted);
        }

        // In a test without clients, isolating a node keeps its link to the test's own machine. The
        // exception is a test with a single server, where that link is the only one to cut.
        let spares_tester = action == LinkAction::Cut && state.topology.has_peers();
        let spared = state.topology.tester().filter(|_| spares_tester);
        let is_meant = |other| peer.map_or(Some(other) != spared, |peer| peer == other);
        for other in state.topology.nodes().filter(|other| *other != node && is_meant(*other)) {
            state.act_on_link(node, other, action);
            if action != LinkAction::CutOneWay {
                state.act_on_link(other, node, action);
            }
        }
    }

    /// Undoes what the script has done to the machines and links.
    pub(in crate::execution) fn end_scripted_faults(&self) {
        control::disarm_scripted();
        let nodes = self.state().topology.nodes();
        for node in nodes {
            self.restore_name(node);
            let is_scripted = true;
            self.state().end_stalls(node, is_scripted);

            let Scripted { is_stopped, is_paused, .. } = self.state().topology[node].scripted;
            let repairs = self.state().faults.scripted.repairs(node);
            for action in repairs {
                let any_peer = None;
                self.act_on_links(node, any_peer, action);
            }
            if is_paused {
                self.act_on_machine(node, MachineAction::Resume);
            }
            if is_stopped {
                self.act_on_machine(node, MachineAction::Restart);
            }
        }
    }

    /// Starts to look for a mark, and returns the future that waits for it.
    pub(crate) fn await_mark(&self, node: NodeId, label: &str) -> impl Future<Output = ()> + use<> {
        let wait = self.state().waiters.await_mark(node, label);
        let shared = self.clone();
        async move { shared.until(|state| state.waiters.has_reached(wait)).await }
    }
}

impl State {
    pub(in crate::execution) fn note_scripted_fault(&mut self) {
        self.findings.add(Fact::ScriptedFault);
        self.faults.scripted.outlasts_heal |= self.faults.is_healed();
        self.clients.answers.doubt_successes();
    }

    /// Traces the start or the end of a scripted fault, and returns the origin of its consequences.
    pub(in crate::execution) fn note_scripted(
        &mut self,
        what: EventKind,
        node: NodeId,
        text: String,
    ) -> OriginId {
        if what == EventKind::Fault {
            self.note_scripted_fault();
        }
        let origin = Origin::Fault(self.clients.take_id());
        self.note(what, node, Some(origin), &text, || text.clone());
        self.faults.origins.add(origin)
    }

    /// Stops, pauses or resumes a machine. For a restart, the caller then boots it.
    fn act_on_machine(&mut self, node: NodeId, action: MachineAction) {
        assert!(
            self.topology.tester() != Some(node),
            "the test runs on `trial.client()`, and cannot stop it"
        );
        let is_up = self.is_up(node);
        let machine = &mut self.topology[node];
        machine.damage.needs_wipe |= action == MachineAction::Wipe;
        machine.damage.is_destroyed |= action == MachineAction::Wipe;

        // `Resume` also ends stalled syncs. Unless the machine is paused too, stop there, so that
        // the trace does not show the end of a pause that never began.
        let is_scripted = true;
        let is_paused = machine.scripted.is_paused;
        if action == MachineAction::Resume && !self.stalls(node, is_scripted).is_empty() {
            self.end_stalls(node, is_scripted);
            if !is_paused {
                return;
            }
        }

        let (what, text) = match action {
            MachineAction::Wipe => (EventKind::Fault, "restart with the first disk"),
            MachineAction::Crash => (EventKind::Fault, "crash"),
            MachineAction::Restart if !is_up => return,
            MachineAction::Restart => (EventKind::Fault, "crash and immediate restart"),
            MachineAction::CutPower => (EventKind::Fault, "power loss"),
            MachineAction::Pause => (EventKind::Fault, "pause"),
            MachineAction::Resume => (EventKind::Lifted, "pause"),
        };
        let origin = self.note_scripted(what, node, text.to_owned());
        if is_up && action == MachineAction::Pause {
            self.note_injection(FaultKind::Pause, &[], is_scripted);
        }

        let machine = &mut self.topology[node];
        if let MachineAction::Pause | MachineAction::Resume = action {
            machine.scripted.is_paused = is_up && action == MachineAction::Pause;
            control::pause(machine.id, machine.scripted.is_paused || machine.host.paused.is_some());
            return machine.allow_startup();
        }

        // Every other action stops the machine. A new token cancels any start that is planned.
        machine.scripted.is_stopped = true;
        machine.host.paused = None;
        machine.host.boot = origin;
        machine.host.token += 1;
        machine.power = (action == MachineAction::CutPower).then_some(Loss::Part);

        // A power loss also hits the unsynced writes of a machine that is down.
        if is_up || machine.power.is_some() {
            let kind =
                if machine.power.is_some() { FaultKind::PowerLoss } else { FaultKind::Crash };
            self.note_injection(kind, &[node], is_scripted);
            self.kill(node, origin);
        }
    }

    fn act_on_link(&mut self, from: NodeId, to: NodeId, action: LinkAction) {
        self.faults.scripted.apply(from, to, action);
        let [sender, receiver] = [from, to].map(|node| self.topology.kernel_id(node));
        control::connect(sender, receiver, !self.faults.scripted.is_partitioned(from, to));
        control::hold(sender, receiver, self.faults.scripted.is_held(from, to));
        self.topology[from].allow_startup();
    }

    /// Returns whether a generated or a scripted fault may still be in progress.
    pub(in crate::execution) fn has_faults(&self) -> bool {
        !self.faults.is_healed() || self.has_scripted_faults()
    }

    /// Returns whether the script keeps a machine down, paused, stalled or cut off.
    pub(in crate::execution) fn has_scripted_faults(&self) -> bool {
        let is_hit = |machine: &Machine| {
            let is_stalled =
                machine.stalls.keys().any(|id| self.faults.service.started()[id].is_scripted);
            machine.scripted.is_stopped || machine.scripted.is_paused || is_stalled
        };
        self.faults.scripted.affects_links() || self.topology.machines().any(is_hit)
    }

    /// Returns the next line of a node's output that contains `text`, and skips those before it.
    pub(in crate::execution) fn find_output(
        &mut self,
        node: NodeId,
        text: &str,
        by: Watcher,
    ) -> Option<String> {
        self.catch_up();
        let from = self.topology[node].scripted.output_from[by as usize];
        let mut events = self.trace.events.iter().enumerate().skip(from);
        let found = events
            .find(|(_, event)| event.node == node && event.is_log() && event.text.contains(text));
        let (next, line) = match found {
            // The script consumes its line. A wait for readiness does not, because several tasks
            // may wait for one start.
            Some((index, event)) => {
                (index + usize::from(by == Watcher::Script), Some(event.text.clone()))
            }
            None => (self.trace.events.len(), None),
        };
        self.topology[node].scripted.output_from[by as usize] = next;
        line
    }
}
