//! Implements the interfaces through which `world`'s adversary (its fault injector) acts on
//! madsim's processes and on the simulated links, disks and clocks.

use super::port::Port;
use super::sim::{Event, Sim};
use history::What;
use node::{Node, NodeId};
use world::EventKind;
use world::parts::{Act, Change, Cluster, Ending, Host, Links, OriginId, Plan, disk_dice};

impl<N: Node> Cluster for Sim<N> {
    fn now(&self) -> u64 {
        self.env.now
    }

    fn size(&self) -> usize {
        self.machines.len()
    }

    fn plan(&mut self) -> &mut Plan {
        &mut self.env.plan
    }

    fn links(&mut self) -> &mut Links {
        &mut self.env.links
    }

    fn host(&mut self, node: NodeId) -> &mut Host {
        &mut self.machine(node).host
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.machines[node.index()].up
    }

    fn later(&mut self, at: u64, act: Act) {
        self.queue.push(at, Event::Act(act));
    }

    fn boot(&mut self, node: NodeId) {
        self.start(node);
    }

    /// Kills the node's tasks, which drops its in-memory state.
    fn kill(&mut self, node: NodeId, origin: OriginId) {
        let machine = self.machine(node);
        let killed = machine.task.filter(|_| machine.up);
        machine.up = false;
        machine.node = None;
        machine.timers.clear();
        machine.own.clear();
        machine.sending = None;
        machine.disk_fault = None;
        self.ports[node.index()] = Port::default();
        if let Some(task) = killed {
            self.handle.kill(task);
            self.woken += 1;
        }
        for step in self.recorder.abandon_steps(self.env.now, node) {
            self.env.note_end(node, origin, step, &What::<N::Op, N::Ret>::Info);
        }
    }

    fn strike_disk(&mut self, node: NodeId, fault: usize, end: Ending) -> bool {
        let mut rng = disk_dice(self.env.seed, self.env.plan.fault(fault), node);
        let files = &mut self.machine(node).files;
        match end {
            Ending::Crash => false,
            Ending::PowerLoss => files.lose_power(false, &mut rng),
            Ending::TornWrite => files.lose_power(true, &mut rng),
        }
    }

    fn was_held_up(&mut self, node: NodeId) -> bool {
        std::mem::take(&mut self.machine(node).held_up)
    }

    fn resume(&mut self, node: NodeId, _: usize) {
        if let Some(task) = self.machine(node).task {
            self.handle.resume(task);
            self.woken += 1;
        }
    }

    /// Forwards partitions and pauses to madsim. Disks and clocks read their fault state on each
    /// use.
    fn changed(&mut self, change: Change) {
        match change {
            Change::Links => self.cut_streams(),
            Change::Pause(node) => {
                if let Some(task) = self.machine(node).task {
                    self.handle.pause(task);
                }
            }
            Change::Clock(_) | Change::Disk(_) => {}
        }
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
