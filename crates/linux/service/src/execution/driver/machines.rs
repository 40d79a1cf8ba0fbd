//! Reports the state of the machines under test, and sets their restart policies.
//!
//! A server is normally expected to keep running. A *supervised* one may exit, and is then
//! restarted, as under a process manager. Each start is a new *incarnation*, so comparing that
//! number before and after a command reveals a restart in between. A *scripted* fault is one that
//! the user's script has ordered, such as `crash db`.

use super::Driver;
use crate::execution::state::SharedRun;
use crate::execution::state::machine::Supervisor;
use kernel::control;
use node::NodeId;
use std::time::Duration;

/// The controls for the state of the machines, and their restart policies.
#[derive(Clone, Copy)]
pub struct MachinesHandle<'a> {
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for the state of the machines, and their restart policies.
    pub fn machines(&self) -> MachinesHandle<'_> {
        MachinesHandle { shared: &self.shared }
    }
}

impl MachinesHandle<'_> {
    /// Returns how often a machine has started.
    pub fn incarnation(self, node: NodeId) -> u32 {
        self.shared.state().topology.get(node).map_or(0, |machine| machine.incarnation)
    }

    /// Returns whether a machine's program has failed soon after its start, and has not worked
    /// since.
    pub fn keeps_exiting(self, node: NodeId) -> bool {
        self.shared.state().topology.keeps_exiting(node)
    }

    /// Restarts a machine's program when it exits with one of `statuses`, or with any if `None`.
    pub fn supervise(self, node: NodeId, statuses: Option<Vec<i32>>) {
        self.shared.state().topology[node].supervisor.get_or_insert_default().statuses = statuses;
    }

    /// Restarts a machine's program whenever it fails. An exit with status 0 is unexpected.
    pub fn supervise_failures(self, node: NodeId) {
        let supervisor = Supervisor { statuses: None, rejects_success: true };
        self.shared.state().topology[node].supervisor = Some(supervisor);
    }

    /// Returns whether a scripted fault keeps a machine down.
    pub fn is_stopped(self, node: NodeId) -> bool {
        self.shared.state().topology[node].scripted.is_stopped
    }

    /// Returns whether a machine's program has received `SIGTERM`, and has not exited yet.
    pub fn is_stopping(self, node: NodeId) -> bool {
        self.shared.state().topology[node].stopping.is_some()
    }

    /// Returns the time since a machine's process has started.
    pub fn uptime(self, node: NodeId) -> Duration {
        Duration::from_nanos(self.shared.state().topology[node].uptime())
    }

    /// Returns whether a machine's process is running.
    pub fn is_up(self, node: NodeId) -> bool {
        self.shared.state().topology[node].up
    }

    /// Makes all changes to a machine's disk durable, so that no power loss can undo them.
    pub fn flush(self, node: NodeId) {
        control::flush(self.shared.state().topology.kernel_id(node));
    }

    /// Returns the machine with a name.
    pub fn find(self, name: &str) -> Option<NodeId> {
        let state = self.shared.state();
        state.topology.nodes().find(|node| state.topology.name(*node) == name)
    }

    /// Waits until the run has a verdict, for example because a machine's program has exited.
    pub async fn failure(self) {
        self.shared.until(|state| state.findings.has_verdict()).await;
    }
}
