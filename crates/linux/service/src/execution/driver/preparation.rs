//! Prepares a system's disks once, so that no case has to repeat slow steps such as migrations.
//!
//! A separate run, without a case, performs the steps and keeps a snapshot of each disk, called an
//! *image*. Later runs start from the images. A step covers either one machine, or the whole
//! system if `prepare = true` is at the top of the `tribunal.toml`. An image has files but no
//! processes, so the machines are stopped gracefully before it is taken.

use super::{Driver, generated};
use crate::execution::machines::setup::PREPARED;
use crate::execution::secrets::SECRETS;
use crate::execution::state::SharedRun;
use crate::lifecycle::STOP_GRACE;
use crate::scenario::vary::Varied;
use kernel::control;
use node::NodeId;
use std::process::Command;

/// The name of the image with the files that are on no machine's disk.
const SHARED_FILES: &str = "the prepared data outside the disks";

/// The controls for the disks that are prepared once for all cases.
#[derive(Clone, Copy)]
pub struct PreparationHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for the disks that are prepared once for all cases.
    pub fn preparation(&self) -> PreparationHandle<'_> {
        PreparationHandle { driver: self, shared: &self.shared }
    }
}

impl PreparationHandle<'_> {
    /// Declares a setting with at least one value, and returns the index of this run's value.
    pub fn vary(self, name: &str, values: &[String]) -> usize {
        // Cases store the values, and reports show them.
        let mut values = values.to_vec();
        values.iter_mut().for_each(|value| SECRETS.mask_distinctly(value));
        self.shared.vary(Varied { name: name.to_owned(), values })
    }

    /// Returns whether this run only prepares the disks.
    pub fn only_prepares(self) -> bool {
        self.shared.test().preparation.only_prepares
    }

    /// Runs a machine's first start as a step: runs `command` until `ready`, and keeps the disk.
    pub async fn prepare(self, node: NodeId, command: &Command, ready: impl Future) {
        self.shared.prepare(node, command, ready).await;
    }

    /// Ends the run that only prepares the disks. Never returns.
    pub async fn end<T>(self) -> T {
        {
            let mut state = self.shared.state();
            // Cached disks stay valid only while these files of the host are unchanged.
            let reads = control::host_reads().into_iter();
            state.startup.setups.host_reads =
                reads.map(|(path, kind)| (path.into(), kind)).collect();

            // A run without a case ends as soon as it has declared a workload.
            state.start_workload(generated(1, self.shared.test()));
        }
        std::future::pending().await
    }

    /// Stops the machines in this order, and keeps all files for the runs that follow.
    pub async fn keep_system(self, order: &[NodeId]) {
        self.stop_machines(order).await;

        let mut state = self.shared.state();
        state.startup.setups.images = [(SHARED_FILES.to_owned(), control::shared_files())].into();
        state.startup.setups.note_date();

        // `begin_step` returns a name to save the image under, unless the step already has an
        // image.
        for &node in order {
            if let Some(step) = state.begin_step(node) {
                let image = control::image(state.topology.kernel_id(node));
                state.startup.setups.images.insert(step, image);
            }
        }
    }

    /// Stops the machines for good, one at a time. Each gets its grace period to exit.
    async fn stop_machines(self, order: &[NodeId]) {
        let machines = self.driver.machines();
        let running: Vec<_> = order.iter().copied().filter(|node| machines.is_up(*node)).collect();

        // All are marked as down first, because one may exit when another does.
        for &node in order {
            let mut state = self.shared.state();
            state.set_down(node);
            let machine = &mut state.topology[node];

            // Without its code, the machine never starts again.
            machine.code = None;
            machine.grace = machine.grace.or(Some(STOP_GRACE));

            // An image is named after the number of its step. Later runs skip the earlier steps, so
            // they look for the whole system's image under the first number.
            machine.setup_steps = 0;
        }

        for node in running {
            let grace = self.shared.state().topology[node].grace;
            self.shared.terminate(node, grace.unwrap_or_default());
            self.driver.poll(|| !machines.is_stopping(node)).await;
        }
    }

    /// Restores what [`keep_system`](Self::keep_system) has kept.
    pub async fn restore_system(self) {
        let Some(shared_files) = PREPARED.get().and_then(|images| images.get(SHARED_FILES)) else {
            let why = "the system could not be prepared: run it without `prepare`";
            return self.driver.refuse(why.into()).await;
        };

        // Beginning a step that already has an image restores that image.
        let mut state = self.shared.state();
        for node in state.topology.nodes() {
            state.begin_step(node);
        }
        control::restore_shared_files(shared_files);
    }
}
