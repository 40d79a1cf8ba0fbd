//! Lets the adversary inject faults into the heap engine.

use super::state::{Event, World};
use crate::model::adversary::{Act, Cluster, Ending, Host, disk_dice};
use crate::model::network::Network;
use crate::model::origin::OriginId;
use crate::model::plan::Plan;
use crate::trace::EventKind;
use history::What;
use node::{Node, NodeId};

impl<N: Node> Cluster for World<N> {
    fn now(&self) -> u64 {
        self.env.now
    }

    fn size(&self) -> usize {
        self.machines.len()
    }

    fn plan(&mut self) -> &mut Plan {
        &mut self.env.plan
    }

    fn links(&mut self) -> &mut Network {
        &mut self.env.links
    }

    fn host(&mut self, node: NodeId) -> &mut Host {
        &mut self.machine(node).host
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.machines[node.index()].node.is_some()
    }

    fn later(&mut self, at: u64, act: Act) {
        self.queue.push(at, Event::Act(act));
    }

    fn boot(&mut self, node: NodeId) {
        self.start(node);
    }

    fn kill(&mut self, node: NodeId, origin: OriginId) {
        let machine = self.machine(node);
        machine.node = None;
        machine.timers.clear();
        let effects = std::mem::take(&mut machine.effects);
        let inputs = std::mem::take(&mut machine.inputs);
        machine.after_sync.clear();
        machine.syncing = false;
        machine.steps = 0;
        effects.iter().rev().for_each(|queued| self.trace_prevented(node, &queued.effect));
        inputs.iter().for_each(|waiting| self.trace_unhandled(node, origin, waiting));
        for step in self.recorder.abandon_steps(self.env.now, node) {
            self.env.note_end(node, origin, step, &What::<N::Op, N::Ret>::Info);
        }
    }

    fn strike_disk(&mut self, node: NodeId, fault: usize, end: Ending) -> bool {
        let mut rng = disk_dice(self.env.seed, self.env.plan.fault(fault), node);
        let disk = &mut self.machine(node).disk;
        let gone = match end {
            Ending::Crash => {
                disk.crash(&mut rng);
                return false;
            }
            Ending::PowerLoss => disk.lose_power(&mut rng),
            Ending::TornWrite => disk.tear(&mut rng),
        };
        self.trace_lost_records(node, self.env.plan.origin(fault), &gone);
        !gone.is_empty()
    }

    fn was_held_up(&mut self, node: NodeId) -> bool {
        let machine = self.machine(node);
        let waits = !machine.effects.is_empty() || !machine.inputs.is_empty();
        waits && !machine.syncing
    }

    fn resume(&mut self, node: NodeId, fault: usize) {
        self.env.trace_fault(EventKind::Lifted, node, fault);
        self.resume_work(node);
    }

    fn note_fault(&mut self, what: EventKind, node: NodeId, fault: usize) {
        self.env.note_fault(what, node, fault);
    }

    fn tell_harm(&mut self, node: NodeId, fault: OriginId, text: &str) {
        self.env.trace_damage(node, fault, || text.to_owned());
    }

    fn end_faults(&mut self) -> OriginId {
        self.env.heal()
    }

    fn is_healed(&self) -> bool {
        self.env.healed
    }
}
