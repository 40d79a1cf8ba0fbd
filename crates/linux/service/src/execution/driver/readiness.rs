//! Waits until a machine is ready, so that nothing uses a server that is still starting.
//!
//! A machine is *ready* once it shows the sign that the test has chosen, such as a line of output,
//! an open port or a passing health check. A *rolling upgrade* restarts machines one at a time, and
//! waits for each: `deployment` returns the machine to wait for, and `note_ready` lets the upgrade
//! continue.

use super::Driver;
use crate::execution::state::SharedRun;
use crate::execution::state::agenda::Due;
use crate::execution::state::machine::Watcher;
use crate::scenario::faults::ROLLOUT_PAUSE;
use kernel::control;
use node::NodeId;
use std::time::Duration;
use world::parts::nanos;

/// The controls for waiting until a machine is ready.
#[derive(Clone, Copy)]
pub struct ReadinessHandle<'a> {
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for waiting until a machine is ready.
    pub fn readiness(&self) -> ReadinessHandle<'_> {
        ReadinessHandle { shared: &self.shared }
    }
}

impl ReadinessHandle<'_> {
    /// Waits until a machine's current process has printed the text that means that it is ready.
    pub async fn await_ready_line(self, node: NodeId, text: &str) {
        let limit = crate::execution::machines::readiness::ready_timeout(self.shared.test());
        self.shared.await_line(node, text, Watcher::Readiness, limit).await;
    }

    /// Waits for a machine's next line with a text, on behalf of the script.
    pub async fn await_line(self, node: NodeId, text: &str, limit: Duration) {
        self.shared.await_line(node, text, Watcher::Script, limit).await;
    }

    /// Waits for `ready`, with the time limit of `Machine::wait_for_port`. `lack` describes what
    /// the machine has not done, for the message after a timeout.
    pub async fn await_ready(self, node: NodeId, ready: impl Future, lack: &str) {
        self.shared.await_ready(node, async { drop(ready.await) }, || lack.to_owned()).await;
    }

    /// Records that a machine is ready. That lets a rolling upgrade go on.
    pub fn note_ready(self, node: NodeId) {
        let mut state = self.shared.state();
        state.note_ready(node);

        // The upgrade continues after a pause. Interrupt the kernel, so that the run sees this new
        // entry in its agenda.
        if state.faults.rollout.deployed(&state.topology) == Some(node) {
            state.faults.rollout.settle();
            state.agenda.add(kernel::now() + nanos(ROLLOUT_PAUSE), Due::Deployed);
            control::interrupt();
        }
    }

    /// Waits until a rolling upgrade has restarted a machine, and returns that machine.
    pub async fn deployment(self) -> Option<NodeId> {
        self.shared.until(|state| state.faults.rollout.deployed(&state.topology).is_some()).await;
        let state = self.shared.state();
        state.faults.rollout.deployed(&state.topology)
    }

    /// Like `Machine::wait_until_healthy`. Returns whether there was anything to wait for.
    pub async fn await_health(self, node: NodeId) -> bool {
        self.shared.await_health(node).await
    }

    /// Like [`await_health`](Self::await_health), without the health check.
    pub async fn await_listener(self, node: NodeId) {
        // The caller has another sign of readiness, such as a health check that has passed.
        let is_only_sign = false;
        self.shared.await_listener(node, is_only_sign).await;
    }
}
