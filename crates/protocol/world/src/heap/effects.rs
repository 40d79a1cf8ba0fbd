//! Applies a node's effects. A fault can be injected before, during or after each one.

use super::sim_node::{ArmedTimer, Flow, Queued};
use super::state::{Event, World};
use crate::fault::{Edge, FaultKind, Faults, SyncFailure};
use crate::model::adversary::{self, Cluster as _, Failing};
use crate::model::clock::nanos;
use crate::model::disk::DOWN_WHEN_FULL;
use crate::model::end::{End, Misuse};
use crate::model::origin::OriginId;
use crate::trace::{EventKind, debug, told_of};
use node::{Effect, Node, NodeId};
use std::panic::Location;

impl<N: Node> World<N> {
    /// Returns whether a node's effects must take the slow path, because they have to be recorded
    /// or checked for faults that they trigger.
    #[inline(always)]
    pub(super) fn is_watched(&self, id: NodeId) -> bool {
        self.env.trace.events.is_some()
            || !self.env.healed && (self.outline.is_some() || self.env.plan.is_armed(id))
    }

    /// Applies one effect of a node, with the faults that are placed on it.
    #[inline(never)]
    pub(super) fn apply(
        &mut self,
        id: NodeId,
        effect: Effect<N>,
        place: &'static Location<'static>,
        origin: OriginId,
    ) -> Flow {
        if self.outline.is_some() && !self.env.healed {
            self.sketch_effect(id, &effect, origin);
        }
        if !self.env.plan.is_armed(id) || self.env.healed {
            return self.perform(id, effect, place, origin, &[]);
        }
        let due = self.env.plan.due(id, &effect, self.env.origins.get(origin));
        self.strike_all(&due, Edge::Before);
        self.apply_due(id, effect, place, origin, due)
    }

    /// Applies an effect whose `Before` faults have already been injected. If those faults blocked
    /// the node, the effect is queued instead, and if they killed the node, it is discarded.
    pub(super) fn apply_due(
        &mut self,
        id: NodeId,
        effect: Effect<N>,
        place: &'static Location<'static>,
        origin: OriginId,
        due: Vec<(Edge, usize)>,
    ) -> Flow {
        let flow = self.machine(id).flow();
        match flow {
            Flow::Running => return self.perform(id, effect, place, origin, &due),
            Flow::Blocked => {
                let queued = Queued { effect, place, origin, due: Some(due) };
                self.machine(id).effects.push(queued);
            }
            Flow::Dead => self.trace_prevented(id, &effect),
        }
        flow
    }

    #[inline]
    fn perform(
        &mut self,
        id: NodeId,
        effect: Effect<N>,
        place: &'static Location<'static>,
        origin: OriginId,
        due: &[(Edge, usize)],
    ) -> Flow {
        if self.env.trace.events.is_some() {
            self.record_effect(id, &effect, place, origin);
        }
        match effect {
            Effect::Persist(record) => {
                self.env.uses.disk = true;
                self.env.trace.hash(self.env.now, EventKind::Persist, id, &record);
                if let Some(fault) = self.machine(id).host.full {
                    return self.fail_full_disk(id, fault);
                }
                self.machine(id).disk.write(record);
            }
            Effect::Force(record) => {
                self.env.trace.hash(self.env.now, EventKind::Force, id, &record);
                self.machine(id).disk.write(record);
                return self.sync(id, due);
            }
            Effect::Snapshot(records) => {
                self.env.trace.hash(self.env.now, EventKind::Snapshot, id, &records);
                self.machine(id).disk.replace(records);
                return self.sync(id, due);
            }
            Effect::Send(to, msg) => self.send_peer(id, to, origin, msg),
            Effect::SetTimer { after, timer, background } => {
                let owner = if background { self.machine(id).host.boot } else { origin };
                self.set_timer(id, timer, nanos(after), owner);
            }
            Effect::CancelTimer(timer) => {
                self.machine(id).timers.retain(|armed| armed.timer != timer);
            }
            Effect::Reply(request, answer) => self.reply(id, request, answer),
            Effect::Invoke(step, op) => {
                self.env.note(EventKind::Invoke, id, origin, &op, |event| event.text = debug(&op));
                self.recorder.begin_step(self.env.now, id, step, op);
            }
            Effect::Complete(step, outcome) => {
                if let Some(what) = self.recorder.end_step(self.env.now, id, step, outcome) {
                    self.env.note_end(id, origin, step, what);
                }
            }
            Effect::Mark(label) => self.env.mark(label),
        }
        if !due.is_empty() {
            self.strike_all(due, Edge::During);
            self.strike_all(due, Edge::After);
        }
        self.machine(id).flow()
    }

    /// Ends the run because a node requested an invalid effect.
    #[cold]
    pub(super) fn misuse(&mut self, id: NodeId, what: Misuse) {
        (self.end, self.misuse) = (End::Misuse(id), Some(what));
    }

    /// Sets a timer for `after` nanoseconds of the node's own clock. If a timer with the same value
    /// is pending, it is replaced.
    fn set_timer(&mut self, id: NodeId, timer: N::Timer, after: u64, origin: OriginId) {
        self.timers += 1;
        let key = self.timers;
        let machine = &mut self.machines[id.index()];
        self.env.count_monotonic_use(&machine.host);
        let clock = &machine.host.clock;
        let at = clock.global(clock.local(self.env.now).saturating_add(after)).max(self.env.now);
        self.queue.push(at, Event::Timer { node: id, key });
        match machine.timers.iter_mut().find(|armed| armed.timer == timer) {
            Some(armed) => (armed.key, armed.origin) = (key, origin),
            None => machine.timers.push(ArmedTimer { key, timer, origin }),
        }
    }

    /// Starts the sync of a `Force` or `Snapshot` effect. The node is blocked until the sync
    /// completes.
    fn sync(&mut self, id: NodeId, due: &[(Edge, usize)]) -> Flow {
        self.env.uses.disk = true;
        self.strike_all(due, Edge::During);
        let machine = &mut self.machines[id.index()];
        if machine.node.is_none() {
            return Flow::Dead;
        }
        if let Some(fault) = machine.host.full {
            return self.fail_full_disk(id, fault);
        }
        if let Some(failing) = machine.host.failing.take() {
            return self.fail_disk(id, failing, "the sync fails: the node crashes");
        }
        if machine.host.slow > 0 {
            self.env.plan.count(Faults::of(&[FaultKind::SlowSync]));
        }
        let cost = self.env.sync.saturating_add(machine.host.slow);
        if cost == 0 {
            machine.disk.sync();
            self.changed = Some(id);
            self.strike_all(due, Edge::After);
            return self.machine(id).flow();
        }
        let later = due.iter().filter(|(edge, _)| *edge == Edge::After).map(|(_, fault)| *fault);
        machine.after_sync.extend(later);
        machine.syncing = true;
        machine.syncs += 1;
        let token = machine.syncs;
        self.queue.push(self.env.now.saturating_add(cost), Event::Synced { node: id, token });
        Flow::Blocked
    }

    /// Completes a sync, and resumes the work that waited for it.
    pub(super) fn finish_sync(&mut self, id: NodeId, token: u32) {
        let machine = self.machine(id);
        if !machine.syncing || machine.syncs != token {
            return;
        }
        machine.syncing = false;
        machine.disk.sync();
        let (origin, after) = (machine.host.boot, std::mem::take(&mut machine.after_sync));
        self.changed = Some(id);
        self.env.note(EventKind::Synced, id, origin, &0u8, |_| {});
        for fault in after {
            adversary::strike(self, fault);
        }
        self.resume_work(id);
    }

    fn fail_full_disk(&mut self, id: NodeId, fault: usize) -> Flow {
        let leaves = SyncFailure::Lost;
        let failing = Failing { leaves, fault, down: DOWN_WHEN_FULL };
        self.fail_disk(id, failing, "the disk is full: the node crashes")
    }

    /// Crashes a node whose disk failed. Disk errors always cause a crash, so protocol code never
    /// has to handle them.
    fn fail_disk(&mut self, id: NodeId, failing: Failing, why: &str) -> Flow {
        let Failing { leaves, fault, down } = failing;
        let origin = self.env.plan.origin(fault);
        self.env.plan.effective(fault);
        self.tell_harm(id, origin, why);
        let gone = self.machine(id).disk.fail(leaves);
        self.trace_lost_records(id, origin, &gone);
        adversary::stop(self, id, fault);
        adversary::boot_later(self, id, down);
        Flow::Dead
    }

    fn strike_all(&mut self, due: &[(Edge, usize)], side: Edge) {
        for (edge, fault) in due {
            if *edge == side {
                adversary::strike(self, *fault);
            }
        }
    }

    fn record_effect(
        &mut self,
        id: NodeId,
        effect: &Effect<N>,
        place: &'static Location<'static>,
        origin: OriginId,
    ) {
        let Some((what, peer, text)) = told_of(effect) else { return };
        if let Some(event) = self.env.event(what, id, origin) {
            (event.text, event.peer, event.source) = (text, peer, Some(place));
            event.set_backlog(self.machines[id.index()].backlog());
        }
    }
}
