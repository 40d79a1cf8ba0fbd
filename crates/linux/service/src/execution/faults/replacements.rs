//! Moves a member's machine through the stages of its replacement, as the `operator` asks.

use crate::evidence::Fact;
use crate::execution::state::State;
use crate::execution::state::agenda::Due;
use crate::execution::state::machine::Damage;
use crate::execution::state::membership::{Replacement, Stage};
use crate::scenario::faults::Effect;
use kernel::control;
use node::NodeId;
use world::parts::{Cluster as _, ServiceKind, nanos};
use world::{EventKind, Origin};

impl State {
    /// Hands a fault that has struck to the operator.
    pub(super) fn order_replacement(&mut self, node: NodeId, fault: u32) {
        let may_leave = self.topology.group(node).is_some_and(|group| group.may_leave);
        let has_peers = self.topology.members(node).len() > 1;
        if may_leave && has_peers && self.topology.membership.order(node, fault) {
            self.notify();
        }
    }

    /// Tells the tasks and the scheduler of a new stage.
    fn enter(&mut self, stage: Stage) {
        self.topology.membership.ordered().stage = stage;
        self.notify();
        control::interrupt();
    }

    /// Adds a line in the member's column.
    pub(super) fn note_replacement(&mut self, what: EventKind, text: String) {
        let Replacement { node, fault, .. } = *self.topology.membership.ordered();
        self.note(what, node, Some(Origin::Fault(fault)), &text, || text.clone());
    }

    /// Returns the replacement's fault. The first run has none.
    fn replacement_effect(&mut self) -> Option<Effect> {
        let id = self.topology.membership.ordered().fault;
        self.input.service_fault(id).map(|(_, fault)| fault.effect)
    }

    /// Excuses the member, because `leave` is about to be tried.
    pub(super) fn begin_leaving(&mut self) {
        let node = self.topology.membership.ordered().node;
        if let Some(effect) = self.replacement_effect() {
            self.note_replacement(EventKind::Fault, effect.describe(&self.topology.name(node)));
        }

        // A call may fail before `leave` has succeeded.
        self.faults.note_injected(ServiceKind::Replace);
        self.enter(Stage::Leaving);
    }

    /// Stops the member, which has left.
    pub(super) fn stop_member(&mut self) {
        let Replacement { node, fault, .. } = *self.topology.membership.ordered();
        let text = format!("{} has left, and is stopped", self.topology.name(node));
        self.note_replacement(EventKind::Fault, text);
        self.note_hit(fault, kernel::now(), Some(node));

        self.topology.membership.ordered().left_at = Some(kernel::now());
        if let Some(Effect::Replace { away }) = self.replacement_effect() {
            self.agenda.add(kernel::now().saturating_add(nanos(away)), Due::Rejoin);
        }
        self.enter(Stage::Away);

        if self.is_up(node) {
            let origin = self.faults.origins.add(Origin::Fault(fault));
            self.host(node).paused = None;
            self.kill(node, origin);
        }
    }

    /// Ends the member's time away.
    pub(in crate::execution) fn end_absence(&mut self) {
        if self.topology.membership.ordered().stage == Stage::Away {
            self.enter(Stage::Joining);
        }
    }

    /// Starts the member on its initial disk. Whatever had damaged the old one is gone with it, so
    /// `may_lose` excuses no failure of this start.
    pub(super) fn start_member(&mut self) {
        let Replacement { node, fault, .. } = *self.topology.membership.ordered();
        let text = format!("{} has joined, with its initial disk", self.topology.name(node));
        self.note_replacement(EventKind::Fault, text);

        let origin = self.faults.origins.add(Origin::Fault(fault));
        let machine = &mut self.topology[node];
        machine.damage = Damage { needs_wipe: true, ..Damage::default() };
        machine.host.rot = None;
        machine.host.boot = origin;

        self.enter(Stage::Joined);
        self.boot(node);
    }

    /// Ends the operator's work. `outcome` is what the report should know of it.
    pub(super) fn end_replacement(&mut self, outcome: Option<Fact>) {
        if let Some(fact) = outcome {
            self.findings.add(fact);
        }
        self.topology.membership.ordered().is_over = true;
        self.notify();
        control::interrupt();
    }
}
