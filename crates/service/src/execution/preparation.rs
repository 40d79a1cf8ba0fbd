//! The controls for the run that only prepares a system's disks, and for a whole prepared system.

use super::driver::{Driver, generated};
use super::setup::PREPARED;
use crate::lifecycle::STOP_GRACE;
use kernel::control;
use node::NodeId;
use std::time::UNIX_EPOCH;

/// The name of the image with the files that are on no machine's disk.
const SHARED_FILES: &str = "the prepared data outside the disks";

impl Driver {
    /// Returns whether this run only prepares the disks.
    pub fn only_prepares(&self) -> bool {
        self.0.options().only_prepares
    }

    /// Ends the run that only prepares the disks.
    pub async fn end_preparation<T>(&self) -> T {
        {
            let (mut state, reads) = (self.0.state(), control::host_reads().into_iter());
            state.setups.host_reads = reads.map(|(path, kind)| (path.into(), kind)).collect();
            state.start_workload(generated(1));
        }
        std::future::pending().await
    }

    /// Stops the machines in this order, and keeps all files for the runs that follow.
    pub async fn keep_system(&self, order: &[NodeId]) {
        let running: Vec<_> = order.iter().filter(|node| self.is_up(**node)).collect();
        // All are asked first, because one may exit when another does.
        for node in order {
            let mut state = self.0.state();
            state.set_down(*node);
            let machine = &mut state.machines[node.index()];
            (machine.code, machine.grace, machine.setup_steps) =
                (None, machine.grace.or(Some(STOP_GRACE)), 0);
        }
        for node in running {
            let grace = self.0.state().machines[node.index()].grace;
            self.0.terminate(*node, grace.unwrap_or_default());
            self.poll(|| !self.is_stopping(*node)).await;
        }
        let date = UNIX_EPOCH.elapsed().ok().map(|time| time.as_secs() + 1);
        let mut state = self.0.state();
        (state.setups.images, state.setups.date) =
            ([(SHARED_FILES.to_owned(), control::shared_files())].into(), date);
        for node in order {
            let image =
                state.begin_step(*node).map(|step| (step, control::image(state.kernel_id(*node))));
            state.setups.images.extend(image);
        }
    }

    /// Restores what [`keep_system`](Self::keep_system) has kept.
    pub async fn restore_system(&self) {
        let Some(shared) = PREPARED.get().and_then(|images| images.get(SHARED_FILES)) else {
            return self
                .refuse("the system could not be prepared: run it without `prepare`".into())
                .await;
        };
        let mut state = self.0.state();
        for node in 0..state.machines.len() as u16 {
            state.begin_step(NodeId(node));
        }
        control::restore_shared_files(shared);
    }
}
