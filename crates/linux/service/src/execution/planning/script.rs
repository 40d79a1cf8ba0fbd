//! The faults and calls that the test's body asks for. They are not part of the case: the body
//! makes them again in every run.

use crate::evidence::Fact;
use crate::execution::calls::attempts::Attempts;
use crate::execution::calls::clients::NO_ANSWER;
use crate::execution::state::machine::{Machine, Watcher};
use crate::execution::state::{SharedRun, State};
use crate::scenario::timing::CALL_TIMEOUT;
use crate::workload::{Answered, Failure, LinkAction, MachineAction, Workload};
use explorer::Data;
use kernel::{Loss, control};
use node::NodeId;
use std::collections::BTreeSet;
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
        self.shared.state().script.idle.push(next);
    }
}

impl SharedRun {
    pub(crate) fn declare_script(&self, workload: Workload) {
        let mut state = self.state();
        state.assert_not_solo();
        let is_first = state.script.workload.is_none() && state.clients.workload.is_none();
        assert!(is_first, "call `script` once, and run generated calls with its `clients`");
        state.catch_up();
        state.script.workload = Some(workload);
    }

    pub(crate) fn assert_no_script(&self) {
        let has_script = self.state().script.workload.is_some();
        assert!(!has_script, "a test with a script runs its clients with `script.clients(…)`");
    }

    /// Makes a call from the body's machine, and returns what `read` makes of its result.
    pub(crate) async fn call<T>(&self, to: NodeId, op: Data, read: impl Fn(&Answered) -> T) -> T {
        let (call, process, workload, give_up) = {
            let state = &mut *self.state();
            let (id, client) = (state.script.take_id(), state.clients.count());
            let process = state.script.idle.pop().unwrap_or_else(|| state.clients.new_process());
            let give_up = state.case.as_ref().map(|case| case.clients.give_up);
            let give_up = give_up.or(state.options.call_timeout).unwrap_or(CALL_TIMEOUT);
            let workload = state.script.workload.clone().expect("a script has declared it");
            (Call { id, at: Duration::ZERO, client, to, op }, process, workload, give_up)
        };
        let number = self.begin(&call, process, &workload);
        let mut open = OpenCall { shared: self, call: &call, process, number, result: None };
        let result = timeout(give_up, Attempts::start(self, &workload, &call).outcome()).await;
        read(open.result.insert(result.unwrap_or_else(|_| Err(Failure::Info(NO_ANSWER.into())))))
    }

    pub(crate) fn act_on_machine(&self, node: NodeId, action: MachineAction) {
        self.state().act_on_machine(node, action);
        self.perform_deferred();
        if let MachineAction::Restart | MachineAction::Wipe = action {
            self.state().machines[node.index()].scripted.is_stopped = false;
            self.boot(node);
            self.state().notify();
        }
    }

    pub(crate) fn set_latency(&self, link: Option<(NodeId, NodeId)>, latency: Duration) {
        let state = self.state();
        let link = link.map(|(from, to)| (state.kernel_id(from), state.kernel_id(to)));
        control::set_latency(link, nanos(latency));
    }

    /// Acts on the links between `node` and `peer`, or else all other nodes.
    pub(crate) fn act_on_links(&self, node: NodeId, peer: Option<NodeId>, action: LinkAction) {
        let state = &mut *self.state();
        let others = peer.map_or("the other nodes".to_owned(), |peer| state.name(peer));
        let name = state.name(node);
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
            state.note_injection(kind, &[], true);
        }
        let all = (0..state.machines.len() as u16).map(NodeId);
        // Clients still reach an isolated node. But a lone server has only the test to lose.
        let spared = state.solo.tester.filter(|_| action == LinkAction::Cut && state.has_peers());
        let is_meant = |other| peer.map_or(Some(other) != spared, |peer| peer == other);
        for other in all.filter(|other| *other != node && is_meant(*other)) {
            state.act_on_link((node, other), action);
            if action != LinkAction::CutOneWay {
                state.act_on_link((other, node), action);
            }
        }
        state.set_links();
    }

    /// Undoes what the script has done to the machines and links.
    pub(in crate::execution) fn end_scripted_faults(&self) {
        control::disarm_scripted();
        let nodes = (0..self.state().machines.len() as u16).map(NodeId);
        for node in nodes {
            self.restore_name(node);
            self.state().end_stalls(node, true);
            let (is_stopped, is_paused, is_cut, is_held) = {
                let state = self.state();
                let (machine, script) = (&state.machines[node.index()].scripted, &state.script);
                let has = |links: &BTreeSet<_>| links.iter().any(|(from, _)| *from == node);
                (machine.is_stopped, machine.is_paused, has(&script.cuts), has(&script.held))
            };
            let links = [(is_cut, LinkAction::Repair), (is_held, LinkAction::Release)];
            for (_, action) in links.into_iter().filter(|(is_due, _)| *is_due) {
                self.act_on_links(node, None, action);
            }
            let own = [(is_paused, MachineAction::Resume), (is_stopped, MachineAction::Restart)];
            for (_, action) in own.into_iter().filter(|(is_due, _)| *is_due) {
                self.act_on_machine(node, action);
            }
        }
    }

    /// Starts to look for a mark, and returns the future that waits for it.
    pub(crate) fn await_mark(&self, node: NodeId, label: &str) -> impl Future<Output = ()> + use<> {
        let (shared, marks) = (self.clone(), &mut self.state().script.marks);
        let index = marks.len();
        marks.push(Some((node, label.to_owned())));
        async move { shared.until(|state| state.script.marks[index].is_none()).await }
    }
}

impl State {
    pub(in crate::execution) fn note_scripted_fault(&mut self) {
        self.collector.add(Fact::ScriptedFault);
        self.script.outlasts_heal |= self.faults.healed;
    }

    pub(in crate::execution) fn note_scripted(
        &mut self,
        what: EventKind,
        node: NodeId,
        text: String,
    ) -> OriginId {
        if what == EventKind::Fault {
            self.note_scripted_fault();
        }
        let origin = Origin::Fault(self.script.take_id());
        self.note(what, node, Some(origin), &text, || text.clone());
        self.faults.origins.add(origin)
    }

    fn act_on_machine(&mut self, node: NodeId, action: MachineAction) {
        assert!(!self.is_tester(node), "the test runs on `trial.client()`, and cannot stop it");
        let is_up = self.is_up(node);
        let machine = &mut self.machines[node.index()];
        machine.damage.needs_wipe |= action == MachineAction::Wipe;
        machine.damage.is_destroyed |= action == MachineAction::Wipe;

        let is_paused = machine.scripted.is_paused;
        if action == MachineAction::Resume && !self.stalls(node, true).is_empty() {
            self.end_stalls(node, true);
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
            self.note_injection(FaultKind::Pause, &[], true);
        }
        let machine = &mut self.machines[node.index()];
        if let MachineAction::Pause | MachineAction::Resume = action {
            machine.scripted.is_paused = is_up && action == MachineAction::Pause;
            control::pause(machine.id, machine.scripted.is_paused || machine.host.paused.is_some());
            return machine.allow_startup();
        }
        (machine.scripted.is_stopped, machine.host.paused, machine.host.boot) =
            (true, None, origin);
        machine.host.token += 1;
        machine.power = (action == MachineAction::CutPower).then_some(Loss::Part);
        if is_up || machine.power.is_some() {
            let kind =
                if machine.power.is_some() { FaultKind::PowerLoss } else { FaultKind::Crash };
            self.note_injection(kind, &[node], true);
            self.kill(node, origin);
        }
    }

    fn act_on_link(&mut self, link: (NodeId, NodeId), action: LinkAction) {
        match action {
            LinkAction::Cut | LinkAction::CutOneWay => self.script.cuts.insert(link),
            LinkAction::Repair => self.script.cuts.remove(&link),
            LinkAction::Hold => self.script.held.insert(link),
            LinkAction::Release => self.script.held.remove(&link),
        };
        let is_held = self.script.held.contains(&link);
        control::hold(self.kernel_id(link.0), self.kernel_id(link.1), is_held);
        self.machines[link.0.index()].allow_startup();
    }

    /// Returns whether a generated or a scripted fault may still be in progress.
    pub(in crate::execution) fn has_faults(&self) -> bool {
        let is_hit = |machine: &Machine| {
            let is_stalled = machine.stalls.keys().any(|id| self.service.started[id].is_scripted);
            machine.scripted.is_stopped || machine.scripted.is_paused || is_stalled
        };
        !self.faults.healed
            || !self.script.cuts.is_empty()
            || !self.script.held.is_empty()
            || self.machines.iter().any(is_hit)
    }

    /// Returns whether the body has been waiting for this mark, and wakes it if so.
    pub(in crate::execution) fn reach_mark(&mut self, node: NodeId, label: &str) -> bool {
        let is_reached = |mark: &mut (NodeId, String)| mark.0 == node && mark.1 == label;
        let reached =
            self.script.marks.iter_mut().filter_map(|mark| mark.take_if(is_reached)).count() > 0;
        if reached {
            self.notify();
        }
        reached
    }

    /// Returns the next line of a node's output that contains `text`, and skips those before it.
    pub(in crate::execution) fn find_output(
        &mut self,
        node: NodeId,
        text: &str,
        by: Watcher,
    ) -> Option<String> {
        self.catch_up();
        let from = self.machines[node.index()].scripted.output_from[by as usize];
        let mut events = self.trace.events.iter().enumerate().skip(from);
        let found = events
            .find(|(_, event)| event.node == node && event.is_log() && event.text.contains(text));
        let (next, line) = match found {
            // Several tasks may wait for one start.
            Some((index, event)) => {
                (index + usize::from(by == Watcher::Script), Some(event.text.clone()))
            }
            None => (self.trace.events.len(), None),
        };
        self.machines[node.index()].scripted.output_from[by as usize] = next;
        line
    }
}
