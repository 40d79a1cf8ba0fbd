//! Lets some machines of a group stay down after damage to their disks, as `may_lose` says.
//!
//! Many servers refuse to start on a log that a power loss has torn, and rely on their replicas.
//! Failing the test there would stop the search before it checks that the replicas keep the data.
//! So the machine is *lost* instead: it stays down, the report warns of it, and the run goes on.
//! `engine::losses` then checks that the lost writes are to blame.
//!
//! A machine uses up the group's *allowance* if it is lost, if a fault has destroyed its data, or
//! if it has been replaced. Once the allowance is used up, the other machines are *protected*:
//! faults spare their disks. A cluster of three cannot be blamed for losing a write if two of its
//! copies are gone.

use super::readiness::ready_timeout;
use crate::evidence::Fact;
use crate::execution::state::State;
use crate::test::Source;
use node::NodeId;
use world::EventKind;
use world::parts::nanos;

impl State {
    /// Returns whether a node's process is so young that its exit counts as a failure to start.
    /// Earlier damage to the disk does not excuse a later exit.
    pub(super) fn is_just_started(&self, node: NodeId) -> bool {
        self.topology[node].uptime() < nanos(ready_timeout(&self.input.test))
    }

    /// Keeps a node down permanently. The caller must unlock the state and then end the process.
    pub(super) fn lose(&mut self, node: NodeId, why: &str) {
        let name = self.topology.name(node);
        let text = format!("stays down, as `may_lose` allows: {why}");
        self.note(EventKind::Mark, node, None, &text, || text.clone());

        self.set_down(node);
        let machine = &mut self.topology[node];
        machine.damage.is_lost = true;
        machine.stable_time = None;
        // Without its code, the machine never starts again.
        machine.code = None;
        machine.upgrade = None;

        self.driven.recovery.note_loss(&name);
        self.findings.retract(&Fact::KeepsExiting(name.clone()));

        let group = self.topology.group_name(node).to_owned();
        self.findings.add(Fact::Lost { group, quote: format!("{name} {why}") });
        self.notify();
    }

    /// Returns the line to append to the report of a node that cannot start, or an empty string.
    pub(super) fn loss_hint(&self, node: NodeId) -> String {
        if !self.topology[node].is_damaged() || self.topology.members(node).len() < 2 {
            return String::new();
        }

        let group = self.topology.group_name(node);
        let allowance = self.topology.allowance(node);
        if allowance > 0 {
            return checkers::field!(
                "note",
                "{group} has already lost the {allowance} that it may lose"
            )
            .below();
        }
        let setting = match self.input.test.policy().source {
            Source::File => format!("set `may_lose = 1` in [machines.{group}]"),
            Source::Code => "call `Machine::may_lose`".to_owned(),
        };
        checkers::field!(
            "hint",
            "a fault had hit its disk. If the others may go on without it, {setting}"
        )
        .below()
    }
}
