//! Sets up the faults at system calls and on packets, and carries out the case's power losses.
//!
//! Such a fault is placed by a count, as in "the third write after call 7 starts". When that count
//! begins, the fault is *armed*: the kernel gets a trigger for it. A power loss discards some of
//! the writes that were not synced, and the trace lists what has become of each.

use crate::execution::secrets::SECRETS;
use crate::execution::state::State;
use crate::execution::state::agenda::CountFrom;
use crate::execution::state::trace::LostEvent;
use crate::scenario::anchors;
use crate::scenario::config::{Config, LostWrite, PlacedError};
use crate::scenario::event::EventData;
use kernel::{Action, Fate, Loss, PacketFault, PacketTrigger, Trigger, Unsynced, control};
use node::{NodeId, mix};
use std::collections::{BTreeMap, BTreeSet};
use world::parts::{Lost, Syscall, Tag, nanos};
use world::{Address, EventKind, Kind, Origin, Place};

impl State {
    /// Gives each machine the file system behavior that the case has chosen for it.
    pub(in crate::execution) fn set_disks(&self) {
        let nodes = self.input.configs();
        for (machine, Config { choices, .. }) in self.topology.machines().zip(nodes) {
            control::set_disk_model(machine.id, choices.disk);
            control::evict_failed_pages(machine.id, choices.evict);
        }
    }

    /// Arms the faults whose count of system calls or packets begins now.
    pub(in crate::execution) fn arm(&self, count_from: CountFrom) {
        let Some(case) = self.input.case() else { return };
        if self.faults.are_over() {
            return;
        }

        let origin = match count_from {
            CountFrom::Start => None,
            CountFrom::Call(id) => Some(Origin::Call(id)),
            CountFrom::Fault { origin, .. } => Some(origin),
        };
        let only = if let CountFrom::Fault { node, .. } = count_from { Some(node) } else { None };
        let is_due = |start: Option<Origin>, node: NodeId| {
            // Counting from a node's first boot is the same as counting from the run's start.
            start.filter(|start| !matches!(start, Origin::Boot(_))) == origin
                && only.is_none_or(|only| only == node)
        };

        for (index, fault) in case.faults.iter().enumerate() {
            match fault.place {
                // An anchor replaces the fault's own place.
                _ if anchors::find(case, Origin::Fault(fault.id)).is_some() => {}
                Place::Effect { edge, node, ref effect, origin, nth } if is_due(origin, node) => {
                    let Some(machine) = self.topology.get(node) else { continue };
                    let calls = Syscall::matching(effect);
                    let action = Action::Stop(edge, index);
                    control::arm(machine.id, Trigger { calls, nth, action });
                }
                Place::Message(Address { from, to, origin, nth }) if is_due(Some(origin), from) => {
                    let fault = match fault.kind {
                        Kind::Delay { by } => PacketFault::Delay(nanos(by)),
                        Kind::Loss => PacketFault::Loss,
                        _ => continue,
                    };
                    let link = (self.topology.kernel_id(from), self.topology.kernel_id(to));
                    control::arm_packet(PacketTrigger { link, nth, fault, number: index });
                }
                _ => {}
            }
        }

        for (machine, node) in self.topology.machines().zip(&case.nodes) {
            for &PlacedError { since_call, syscall, nth, error } in &node.choices.io_errors {
                if since_call.map(Origin::Call) == origin {
                    let calls = vec![syscall];
                    let action = Action::Fail(error);
                    control::arm(machine.id, Trigger { calls, nth, action });
                }
            }
        }
    }

    /// Returns the nodes that have a fault whose place counts from `start`.
    pub(super) fn nodes_counting_from(&self, start: Origin) -> BTreeSet<NodeId> {
        let faults = self.input.case().into_iter().flat_map(|case| &case.faults);
        let nodes = faults.filter_map(|fault| match fault.place {
            Place::Effect { node, origin, .. } if origin == Some(start) => Some(node),
            Place::Message(Address { from, origin, .. }) if origin == start => Some(from),
            _ => None,
        });
        nodes.filter(|node| self.topology.is_node(*node)).collect()
    }

    /// Returns which writes a node's power loss discards: those that the case selects, or else
    /// `usual`.
    pub(in crate::execution) fn loss(&self, node: NodeId, cause: Origin, usual: Loss) -> Loss {
        let Some(case) = self.input.case() else { return usual };
        let is_generated = case.faults.iter().any(|fault| Origin::Fault(fault.id) == cause);

        // The node's group has used up `may_lose`, so this power loss must keep every write.
        if is_generated && self.topology.is_protected(node) {
            return Loss::ByFile(Vec::new());
        }

        let choices = &case.nodes[node.index()].choices;
        match (&choices.lost, choices.loss_seed, usual) {
            (Some(lost), ..) => {
                let now = lost.iter().filter(|lost| Origin::Fault(lost.fault) == cause);
                let convert = |lost: &LostWrite| {
                    (lost.file.clone(), Lost { write: lost.write, sectors: lost.sectors })
                };
                Loss::ByFile(now.map(convert).collect())
            }
            (None, ..) if choices.loses_all => Loss::Everything,
            (None, Some(seed), Loss::Part) => Loss::Drawn(mix(case.seed.0, seed.into())),
            (None, _, usual) => usual,
        }
    }

    /// Adds the fate of each unsynced write to the trace, and marks the disk as damaged, unless all
    /// were kept.
    pub(in crate::execution) fn note_losses(
        &mut self,
        node: NodeId,
        cause: Origin,
        writes: Vec<Unsynced>,
    ) {
        if writes.iter().all(|write| write.fate == Fate::Kept) {
            return;
        }
        self.topology[node].damage.is_unclean = true;
        self.catch_up();

        let mut counts = BTreeMap::<String, u32>::new();
        for write in writes {
            let count = counts.entry(write.path.clone()).or_default();
            let index_in_file = *count;
            *count += 1;
            self.note_unsynced(node, cause, write, index_in_file);
        }
    }

    /// Traces one unsynced write. If the write is lost, also records how a case can select it.
    /// `index_in_file` is its position among the unsynced writes to the same file.
    fn note_unsynced(&mut self, node: NodeId, cause: Origin, write: Unsynced, index_in_file: u32) {
        let index = self.trace.next_index();
        let kept = write.fate == Fate::Kept;
        let (text, path) = write.describe();
        self.note(EventKind::Mark, node, Some(cause), &text, || text.clone());
        if let Some(event) = self.trace.just_pushed() {
            event.tag = Some(Tag::Unsynced { kept, path });
        }
        if kept {
            return;
        }

        if let Origin::Fault(fault) = cause {
            let sectors = if let Fate::Torn { sectors, .. } = write.fate { sectors } else { 0 };
            // A saved case must not contain a secret. If the path has one, the case names the
            // write by its position among all unsynced writes.
            let file = Some(write.path.clone()).filter(|path| SECRETS.masked(path) == *path);
            let write = if file.is_some() { index_in_file } else { write.index };
            let lost = LostWrite { fault, file, write, sectors };
            self.trace.tag(EventData::LostWrite(Box::new(lost)));
        }

        // Explain each file system rule that permits a loss only once in a run. The rule's evidence
        // gets its own event, because the printed trace truncates long lines.
        let mut evidence = Vec::new();
        for rule in write.rules() {
            let is_cited =
                self.trace.lost.iter().any(|lost| lost.write.rules().any(|cited| cited == rule));
            if !is_cited {
                evidence.push(self.trace.next_index());
                let text = format!("rule {}: {}", rule.describe().0, rule.evidence());
                self.note(EventKind::Mark, node, Some(cause), &text, || text.clone());
            }
        }
        self.trace.lost.push(LostEvent { index, node, at: kernel::now(), write, evidence });
    }
}
