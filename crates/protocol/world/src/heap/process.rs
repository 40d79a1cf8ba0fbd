//! Starts a node's process, runs its handlers, and queues its inputs while it is blocked.

use super::sim_node::{ArmedTimer, Flow, Input, Queued, SimNode, Waiting};
use super::state::World;
use crate::model::adversary::{self, Cluster as _};
use crate::model::disk::READ_AGAIN;
use crate::model::origin::OriginId;
use crate::trace::{EventKind, Tag, debug, take_logs};
use node::{Effect, Node, NodeId};

impl<N: Node> World<N> {
    pub(super) fn machine(&mut self, id: NodeId) -> &mut SimNode<N> {
        &mut self.machines[id.index()]
    }

    /// Passes an input to a node, or queues it if the node is syncing or paused.
    #[inline(always)]
    pub(super) fn dispatch(&mut self, id: NodeId, input: Input<N>, origin: OriginId) {
        match self.machine(id).flow() {
            Flow::Running => self.handle(id, input, origin),
            Flow::Blocked => self.machine(id).inputs.push_back(Waiting::Input(input, origin)),
            Flow::Dead => {}
        }
    }

    /// Fires a timer, unless it was canceled or reset.
    pub(super) fn fire_timer(&mut self, id: NodeId, key: u64) {
        let machine = &mut self.machines[id.index()];
        let Some(at) = machine.timers.iter().position(|armed| armed.key == key) else { return };
        if machine.flow() == Flow::Blocked {
            return machine.inputs.push_back(Waiting::Timer(key));
        }
        let ArmedTimer { timer, origin, .. } = machine.timers.swap_remove(at);
        self.env.note(EventKind::Timer, id, origin, &timer, |event| {
            event.text = debug(&timer);
            event.set_backlog(machine.backlog());
        });
        self.handle(id, Input::Timer(timer), origin);
    }

    /// Runs one handler, and then its effects.
    #[inline(always)]
    fn handle(&mut self, id: NodeId, input: Input<N>, origin: OriginId) {
        if self.env.trace.events.is_some() {
            self.trace_input(Some(&input), origin);
        }
        if self.outline.is_some() && !self.env.healed {
            self.sketch_input(id, &input, origin);
        }
        let machine = &mut self.machines[id.index()];
        machine.host.busy = true;
        self.running = Some(id);
        let cx = &mut self.cx;
        cx.context =
            machine.context(id, self.env.now, self.env.seed, self.env.origins.code(origin));
        let Some(node) = machine.node.as_mut() else { return };
        match (&self.mutation, input) {
            (None, Input::Message(from, msg)) => node.on_message(from, msg, cx),
            (None, Input::Timer(timer)) => node.on_timer(timer, cx),
            (None, Input::Request(request, op)) => node.on_request(request, op, cx),
            (Some(bug), Input::Message(from, msg)) => bug.on_message(node, from, msg, cx),
            (Some(bug), Input::Timer(timer)) => bug.on_timer(node, timer, cx),
            (Some(bug), Input::Request(request, op)) => bug.on_request(node, request, op, cx),
        }
        self.apply_effects(id, origin);
    }

    /// Adds an input to the outline.
    #[cold]
    fn sketch_input(&mut self, id: NodeId, input: &Input<N>, origin: OriginId) {
        let Some(outline) = &mut self.outline else { return };
        let (place, origin) = ((self.env.now, id), self.env.origins.get(origin));
        match input {
            Input::Message(from, msg) => outline.add_input(place, Some(*from), origin, msg),
            Input::Request(id, _) => outline.add_input(place, Some(id.client), origin, id),
            Input::Timer(timer) => outline.add_input(place, None, origin, timer),
        }
    }

    /// Saves the input of the handler that is about to run, so that the trace can show it if the
    /// handler panics. `input` is `None` when the node is starting.
    #[cold]
    fn trace_input(&mut self, input: Option<&Input<N>>, origin: OriginId) {
        // Discard lines logged between handlers: they came from a check, not from a node.
        take_logs();
        let (from, text) = match input {
            Some(Input::Message(from, msg)) => (Some(*from), debug(msg)),
            Some(Input::Request(request, op)) => (Some(request.client), debug(op)),
            Some(Input::Timer(timer)) => (None, format!("timer {}", debug(timer))),
            None => (None, "its start".to_owned()),
        };
        self.handling = Some((from, text, origin));
    }

    /// After a handler has panicked, adds the handler's log lines and input to the trace, if the
    /// run is recorded.
    pub fn trace_panic(&mut self) {
        let (Some(id), Some((from, text, origin))) = (self.running, self.handling.take()) else {
            return;
        };
        self.env.trace_logs(id, origin);
        if let Some(event) = self.env.event(EventKind::Mark, id, origin) {
            (event.peer, event.text) = (from, text);
            event.tag = Some(Tag::Panic);
        }
    }

    /// Applies the effects that a handler requested.
    #[inline]
    fn apply_effects(&mut self, id: NodeId, origin: OriginId) {
        self.running = None;
        if self.env.trace.events.is_some() {
            self.env.trace_logs(id, origin);
        }
        let machine = &mut self.machines[id.index()];
        machine.steps = self.cx.context.next_step;
        self.env.count_clock_reads(&machine.host, &self.cx.context);
        if let Some(inspector) = &mut self.inspector {
            self.cx.buffer().iter().for_each(|(effect, _)| inspector(effect));
        }
        if self.scheduled.is_some() {
            self.observe_handler(id);
        }
        // Reverse the buffer, so that `pop` yields the effects in order.
        if self.cx.buffer().len() > 1 {
            self.cx.buffer().reverse();
        }
        let watched = self.is_watched(id);
        while let Some((effect, place)) = self.cx.buffer().pop() {
            let flow = match effect {
                Effect::Send(to, msg) if !watched => {
                    self.send_peer(id, to, origin, msg);
                    continue;
                }
                effect => self.apply(id, effect, place, origin),
            };
            if flow != Flow::Running {
                return self.defer_effects(id, flow, origin);
            }
        }
    }

    /// Queues a handler's remaining effects, or discards them if the process has ended.
    #[inline(never)]
    fn defer_effects(&mut self, id: NodeId, flow: Flow, origin: OriginId) {
        // The effect that blocked may be queued already, and must stay first.
        let behind = self.machine(id).effects.len().saturating_sub(1);
        while let Some((effect, place)) = self.cx.buffer().pop() {
            if flow == Flow::Dead {
                self.trace_prevented(id, &effect);
            } else {
                let queued = Queued { effect, place, origin, due: None };
                self.machine(id).effects.insert(behind, queued);
            }
        }
    }

    /// Resumes a blocked node: first its deferred effects, then its queued inputs.
    pub(super) fn resume_work(&mut self, id: NodeId) {
        while self.machine(id).flow() == Flow::Running {
            if let Some(queued) = self.machine(id).effects.pop() {
                let Queued { effect, place, origin, due } = queued;
                match due {
                    None => self.apply(id, effect, place, origin),
                    Some(due) => self.apply_due(id, effect, place, origin, due),
                };
                continue;
            }
            match self.machine(id).inputs.pop_front() {
                Some(Waiting::Input(input, origin)) => self.handle(id, input, origin),
                Some(Waiting::Timer(key)) => self.fire_timer(id, key),
                None => return,
            }
        }
    }

    /// Starts a node's process, unless a disk fault prevents it.
    pub(super) fn start(&mut self, id: NodeId) {
        let machine = &mut self.machines[id.index()];
        // A start must sync its incarnation number, which fails on a full disk.
        if let Some(fault) = machine.host.full {
            self.env.plan.effective(fault);
            let text = "the disk is full: the node cannot start";
            return self.tell_harm(id, self.env.plan.origin(fault), text);
        }
        if let Some((permanent, fault)) = machine.host.rot.take()
            && !machine.disk.written().is_empty()
        {
            return self.fail_start(id, permanent, fault);
        }
        machine.disk.sync();
        machine.incarnation += 1;
        machine.host.start();
        let (origin, incarnation) = (machine.host.boot, machine.incarnation);
        let records = machine.disk.written().len();
        self.changed = Some(id);
        self.env.note_boot(id, origin, incarnation, records);
        self.running = Some(id);
        if self.env.trace.events.is_some() {
            self.trace_input(None, origin);
        }
        let machine = &mut self.machines[id.index()];
        if let Some(outline) = &mut self.outline {
            let origin = self.env.origins.get(origin);
            outline.add_start((self.env.now, id), origin, &machine.disk.written());
        }
        let cx = &mut self.cx;
        cx.context =
            machine.context(id, self.env.now, self.env.seed, self.env.origins.code(origin));
        let node = machine.node.insert((self.make)(id, &self.configs[id.index()]));
        match &self.mutation {
            None => node.on_start(machine.disk.written(), cx),
            Some(bug) => bug.on_start(node, machine.disk.written(), cx),
        }
        self.apply_effects(id, origin);
    }

    /// Handles corrupt data at start: the node retries, or stays down if the damage is permanent.
    fn fail_start(&mut self, id: NodeId, permanent: bool, fault: usize) {
        self.env.plan.effective(fault);
        let origin = self.env.plan.origin(fault);
        if permanent {
            self.tell_harm(id, origin, "corrupt log: the node stays down");
            self.machine(id).host.retired = true;
        } else {
            self.tell_harm(id, origin, "corrupt record: the node retries the read");
            adversary::boot_later(self, id, READ_AGAIN);
        }
    }
}
