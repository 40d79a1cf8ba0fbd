//! Observes a running node, and injects faults between its effects.

use super::port::FrameKind;
use super::sim::{Shared, ShellNode, Sim};
use checkers::Verdict;
use node::{Context, Effect, Incarnation, Node, NodeId};
use node_runtime::{Event, Observer, Refused};
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::panic::Location;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use world::parts::{self, OriginId};
use world::{Edge, End, EventKind};

/// Observes one incarnation.
pub(super) struct NodeObserver<N: Node> {
    pub(super) sim: Shared<N>,
    pub(super) me: NodeId,
    pub(super) token: u32,
}

/// Whether a node can apply its remaining effects.
enum Flow {
    Running,
    /// The node is paused.
    Blocked,
    /// The process has ended.
    Dead,
}

impl<N: Node> NodeObserver<N> {
    /// Waits while the process is paused. Breaks if it has ended.
    async fn wait_while_paused(&self) -> ControlFlow<()> {
        loop {
            match self.sim.borrow_mut().flow(self.me, self.token) {
                Flow::Running => return ControlFlow::Continue(()),
                Flow::Dead => return ControlFlow::Break(()),
                Flow::Blocked => {}
            }
            // Yield, so that madsim parks the paused task until it is resumed.
            let mut yielded = false;
            poll_fn(|cx| {
                if std::mem::replace(&mut yielded, true) {
                    return Poll::Ready(());
                }
                cx.waker().wake_by_ref();
                Poll::Pending
            })
            .await;
        }
    }
}

impl<N: Node> Observer<N> for NodeObserver<N> {
    fn born(&mut self, node: &Arc<Mutex<N>>) {
        self.sim.borrow_mut().machine(self.me).node = Some(Arc::clone(node));
    }

    fn booted(&mut self, incarnation: Incarnation, log: &[N::Record]) {
        self.sim.borrow_mut().booted(self.me, incarnation, log);
    }

    fn event(&mut self, event: &Event<N>) {
        self.sim.borrow_mut().note_input(self.me, event);
    }

    fn handled(&mut self, _: &N, context: &Context) {
        let sim = &mut *self.sim.borrow_mut();
        sim.env.count_clock_reads(&sim.machines[self.me.index()].host, context);
    }

    async fn effect(
        &mut self,
        edge: node_runtime::Edge,
        effect: &Effect<N>,
        place: &'static Location<'static>,
    ) -> ControlFlow<()> {
        if edge != node_runtime::Edge::Before {
            self.sim.borrow_mut().done(self.me, edge, effect);
            return self.wait_while_paused().await;
        }
        self.sim.borrow_mut().before_effect(self.me, effect);
        if self.wait_while_paused().await.is_break() {
            return ControlFlow::Break(());
        }
        self.sim.borrow_mut().perform(self.me, effect, place);
        match self.sim.borrow().end {
            End::Running => ControlFlow::Continue(()),
            _ => ControlFlow::Break(()),
        }
    }

    /// Does nothing: the same frame is reported to the transport's `distrust`, which handles it.
    fn refused(&mut self, _: NodeId, _: &Refused) {}
}

impl<N: Node> Sim<N> {
    fn flow(&mut self, id: NodeId, token: u32) -> Flow {
        let running = self.end == End::Running;
        let machine = self.machine(id);
        if !running || !machine.up || machine.host.token != token {
            Flow::Dead
        } else if machine.host.paused.is_some() {
            machine.held_up = true;
            Flow::Blocked
        } else {
            Flow::Running
        }
    }

    /// Checks the log that a starting node found. It must either begin with all the durable
    /// records, or equal the snapshot that was being written when the node went down.
    fn booted(&mut self, id: NodeId, incarnation: Incarnation, log: &[N::Record]) {
        let machine = self.machine(id);
        let grown = log.starts_with(&machine.log[..machine.synced]);
        let (durable, before) = (machine.synced, machine.incarnation);
        let kept = grown || machine.beside.as_deref() == Some(log);
        machine.rewrites += u32::from(!grown);
        machine.log = log.to_vec();
        machine.synced = log.len();
        machine.beside = None;
        machine.incarnation = incarnation;
        machine.disk_fault = None;
        let origin = machine.host.boot;
        if !kept {
            let message = format!(
                "{id} starts with {} records, which do not begin with the {durable} durable ones",
                log.len()
            );
            self.report(Verdict::violated("log", "durable record lost", message));
        }
        if incarnation <= before {
            let message = format!("{id} starts incarnation {incarnation} after {before}");
            self.report(Verdict::violated("log", "life begun again", message));
        }
        self.changed.push(id);
        self.env.note_boot(id, origin, incarnation, log.len());
    }

    /// Records an input to the node. The effects that follow inherit the input's origin (root
    /// cause).
    fn note_input(&mut self, id: NodeId, event: &Event<N>) {
        self.tick();
        self.count_step();
        let machine = &mut self.machines[id.index()];
        machine.host.busy = true;
        let boot = machine.host.boot;
        let last = self.ports[id.index()].last;
        let received = last.map_or((boot, 0), |(header, _)| (header.origin, header.nth));
        match event {
            Event::Message(from, msg) => {
                let (origin, nth) = match *from == id {
                    true => (machine.own.pop_front().unwrap_or(boot), 0),
                    false => received,
                };
                machine.origin = origin;
                self.env.note(EventKind::Receive, id, origin, &(*from, msg), |event| {
                    event.peer = Some(*from);
                    event.nth = nth;
                    event.text = format!("{msg:?}");
                });
            }
            Event::Request(request, op) => {
                let (mut origin, nth) = received;
                if let Some(call) = self.calls.find(*request) {
                    origin = self.env.call_origin(call);
                }
                self.machines[id.index()].origin = origin;
                self.env.note(
                    EventKind::Request,
                    id,
                    origin,
                    &(request.client, *request, op),
                    |event| {
                        event.peer = Some(request.client);
                        event.nth = nth;
                        event.text = format!("{op:?}");
                    },
                );
            }
            Event::Timer(timer) => {
                let origin = machine.timers.remove(timer).unwrap_or(boot);
                machine.origin = origin;
                self.env.note(EventKind::Timer, id, origin, timer, |event| {
                    event.text = format!("{timer:?}");
                });
            }
        }
    }

    /// Injects the faults that are placed before an effect.
    fn before_effect(&mut self, id: NodeId, effect: &Effect<N>) {
        self.machine(id).due.clear();
        if !self.env.plan.is_armed(id) || self.env.healed {
            return;
        }
        let origin = self.env.origins.get(self.machines[id.index()].origin);
        self.machine(id).due = self.env.plan.due(id, effect, origin);
        self.strike_due(id, Edge::Before);
    }

    fn strike_due(&mut self, id: NodeId, side: Edge) {
        // Clone, because a fault may kill the process and clear the list.
        let due = self.machine(id).due.clone();
        for (edge, fault) in due {
            if edge == side {
                parts::strike(self, fault);
            }
        }
    }

    /// Records an effect that the shell is about to perform.
    fn perform(&mut self, id: NodeId, effect: &Effect<N>, place: &'static Location<'static>) {
        let machine = &mut self.machines[id.index()];
        let (origin, boot) = (machine.origin, machine.host.boot);
        match effect {
            Effect::Persist(_) | Effect::Force(_) | Effect::Snapshot(_) => {
                self.env.uses.disk = true
            }
            Effect::Send(to, _) if *to == id => machine.own.push_back(origin),
            Effect::Send(..) => machine.sending = Some((origin, FrameKind::Peer)),
            Effect::SetTimer { timer, background, .. } => {
                machine.timers.insert(timer.clone(), if *background { boot } else { origin });
                self.env.count_monotonic_use(&machine.host);
            }
            Effect::CancelTimer(timer) => drop(machine.timers.remove(timer)),
            Effect::Reply(request, _) => self.count_reply(id, *request),
            Effect::Invoke(step, op) => {
                self.env.note(EventKind::Invoke, id, origin, op, |event| {
                    event.text = format!("{op:?}")
                });
                self.recorder.begin_step(self.env.now, id, *step, op.clone());
            }
            Effect::Complete(step, outcome) => {
                if let Some(what) = self.recorder.end_step(self.env.now, id, *step, outcome.clone())
                {
                    self.env.note_end(id, origin, step, what);
                }
            }
            Effect::Mark(label) => self.env.mark(label),
        }
        self.note_effect(id, effect, place, origin);
    }

    /// Counts a reply, and labels the frame that the shell is about to send for it.
    fn count_reply(&mut self, id: NodeId, request: node::RequestId) {
        let Some((call, reply)) = self.calls.reply(request) else {
            return self.misuse(id, format!("{id} {}", world::Misuse::Reply(request)));
        };
        self.machine(id).sending =
            Some((self.env.call_origin(call), FrameKind::Answer(call, reply)));
    }

    /// Handles an effect that is in progress (`During`) or has completed (`After`).
    fn done(&mut self, id: NodeId, edge: node_runtime::Edge, effect: &Effect<N>) {
        let machine = &mut self.machines[id.index()];
        let synced = matches!(effect, Effect::Force(_) | Effect::Snapshot(_));
        if edge == node_runtime::Edge::During {
            match effect {
                Effect::Force(record) => machine.log.push(record.clone()),
                Effect::Snapshot(records) => machine.beside = Some(records.clone()),
                _ => {}
            }
            return self.strike_due(id, Edge::During);
        }
        if let Effect::Persist(record) = effect {
            machine.log.push(record.clone());
        }
        if synced {
            machine.sync();
            let boot = machine.host.boot;
            self.changed.push(id);
            self.env.note(EventKind::Synced, id, boot, &0u8, |_| {});
        } else {
            self.strike_due(id, Edge::During);
        }
        self.strike_due(id, Edge::After);
    }

    /// Adds an effect to the digest and the trace. `Invoke` and `Complete` are added when they
    /// enter the history.
    fn note_effect(
        &mut self,
        id: NodeId,
        effect: &Effect<N>,
        place: &'static Location<'static>,
        origin: OriginId,
    ) {
        let (trace, at) = (&mut self.env.trace, self.env.now);
        match effect {
            Effect::Persist(record) => trace.hash(at, EventKind::Persist, id, record),
            Effect::Force(record) => trace.hash(at, EventKind::Force, id, record),
            Effect::Snapshot(records) => trace.hash(at, EventKind::Snapshot, id, records),
            Effect::Send(to, msg) => trace.hash(at, EventKind::Send, id, &(*to, msg)),
            Effect::SetTimer { after, timer, .. } => {
                trace.hash(at, EventKind::SetTimer, id, &(*after, timer));
            }
            Effect::CancelTimer(timer) => trace.hash(at, EventKind::CancelTimer, id, timer),
            Effect::Reply(request, answer) => {
                trace.hash(at, EventKind::Reply, id, &(*request, answer));
            }
            Effect::Mark(label) => trace.hash(at, EventKind::Mark, id, label),
            Effect::Invoke(..) | Effect::Complete(..) => {}
        }
        if trace.events.is_none() {
            return;
        }
        let Some((what, peer, text)) = parts::told_of(effect) else { return };
        if let Some(event) = self.env.event(what, id, origin) {
            (event.peer, event.text, event.source) = (peer, text, Some(place));
        }
    }
}

impl<N: Node> ShellNode<N> {
    /// Marks all written records as synced.
    fn sync(&mut self) {
        if let Some(records) = self.beside.take() {
            self.log = records;
            self.rewrites += 1;
        }
        self.synced = self.log.len();
    }
}
