//! Lets some machines of a group stay down after damage to their disks, as `may_lose` says.
//!
//! Many servers refuse to start on a log that a power loss has torn, and count on their replicas.
//! Such an exit would end the search before it has asked whether those replicas keep the data. So
//! the machine is *lost* instead: it stays down, the report warns of it, and the run goes on.
//!
//! A machine uses up the group's *allowance* if it is lost, if a fault has destroyed its data, or
//! if it has been replaced. Once the allowance is used up, the other machines are *protected*:
//! faults spare their disks. A cluster of three cannot be blamed for losing a write if two of its
//! copies are gone.

use super::readiness::ready_timeout;
use crate::evidence::Fact;
use crate::execution::state::State;
use crate::execution::state::membership::Stage;
use node::NodeId;
use world::EventKind;
use world::parts::nanos;

impl State {
    pub(in crate::execution) fn allowance(&self, node: NodeId) -> usize {
        self.group(node).map_or(0, |group| group.may_lose.into())
    }

    /// Returns whether other machines have used up the allowance of a node's group.
    pub(in crate::execution) fn is_protected(&self, node: NodeId) -> bool {
        let is_forfeit = |other: &NodeId| {
            let damage = &self.machines[other.index()].damage;
            let is_replaced = self.membership.stage(*other) > Some(Stage::Due);
            *other != node && (damage.is_lost || damage.is_destroyed || is_replaced)
        };
        let allowance = self.allowance(node);
        allowance > 0 && self.members(node).into_iter().filter(is_forfeit).count() >= allowance
    }

    pub(in crate::execution) fn is_damaged(&self, node: NodeId) -> bool {
        let damage = &self.machines[node.index()].damage;
        damage.is_unclean || damage.is_destroyed
    }

    /// Returns whether a node may stay down if it cannot start.
    pub(super) fn may_be_lost(&self, node: NodeId) -> bool {
        self.is_damaged(node) && self.allowance(node) > 0 && !self.is_protected(node)
    }

    /// Returns whether an exit of a node's process would count as a failure to start. A later one
    /// is a bug of its own, whatever has once happened to the disk.
    pub(super) fn is_just_started(&self, node: NodeId) -> bool {
        let uptime = kernel::now() - self.machines[node.index()].started_at;
        uptime < nanos(ready_timeout(&self.options))
    }

    /// Keeps a node down for good. The caller must end its process, without the state's lock.
    pub(super) fn lose(&mut self, node: NodeId, why: &str) {
        let name = self.name(node);
        let text = format!("stays down, as `may_lose` allows: {why}");
        self.note(EventKind::Mark, node, None, &text, || text.clone());

        self.set_down(node);
        let machine = &mut self.machines[node.index()];
        machine.damage.is_lost = true;
        machine.stable_time = None;
        // Without its code, the machine never starts again.
        machine.code = None;
        machine.upgrade = None;

        self.recovery.exits.retain(|exit| exit.name != name);
        self.collector.facts.remove(&Fact::KeepsExiting(name.clone()));
        self.recovery.observed.lost += 1;
        let group = self.names[node.index()].0.clone();
        self.collector.add(Fact::Lost { group, quote: format!("{name} {why}") });
        self.notify();
    }

    /// Returns the line to append to the report of a node that cannot start, or an empty string.
    pub(super) fn loss_hint(&self, node: NodeId) -> String {
        if !self.is_damaged(node) || self.members(node).len() < 2 {
            return String::new();
        }

        let group = &self.names[node.index()].0;
        let allowance = self.allowance(node);
        if allowance > 0 {
            return format!(
                "\n  note     {group} has already lost the {allowance} that it may lose"
            );
        }
        let setting = match self.options.client_kind.is_system() {
            true => format!("set `may_lose = 1` in [machines.{group}]"),
            false => "call `Machine::may_lose`".to_owned(),
        };
        format!(
            "\n  hint     a fault had hit its disk. If the others may go on without it, {setting}"
        )
    }
}
