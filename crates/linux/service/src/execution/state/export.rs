//! Exports a machine's disk from a run to the host, for `tribunal export`.

use super::topology::Topology;
use crate::protocol::Disk;
use kernel::{Image, control};
use node::NodeId;

/// A disk to export. Its files are taken once, at the moment that the user has chosen.
pub(in crate::execution) struct Export {
    disk: Disk,
    image: Option<Image>,
}

impl Export {
    pub(in crate::execution) fn new(disk: Disk) -> Self {
        Self { disk, image: None }
    }

    /// Takes the disk's files, if their moment has come. `boot` is the node that is about to start,
    /// or `None` at the end of the run.
    pub(in crate::execution) fn keep_if_due(&mut self, topology: &Topology, boot: Option<NodeId>) {
        let Disk { node, crash, .. } = self.disk;
        let machine = &topology[node];
        // Without `--crash`, the disk is taken at the end of the run. With it, the disk is taken
        // after the nth crash, before the node can start again.
        let is_due = match crash {
            None => boot.is_none(),
            Some(nth) => {
                let has_crashed = nth == machine.incarnation as usize && !machine.up;
                has_crashed && boot.is_none_or(|boot| boot == node)
            }
        };

        if is_due && self.image.is_none() {
            self.image = Some(control::image(machine.id));
        }
    }

    /// Writes the files to the host. Call this after the run.
    ///
    /// # Errors
    /// If the chosen crash has not happened, or the files cannot be written.
    pub(in crate::execution) fn write(&self, topology: &Topology) -> Result<(), String> {
        let Disk { node, to, .. } = &self.disk;
        let Some(image) = &self.image else {
            let machine = &topology[*node];
            let crashes = machine.incarnation - u32::from(machine.up);
            return Err(format!("--crash: {} has only {crashes}", topology.name(*node)));
        };

        let written = std::fs::create_dir_all(to).and_then(|()| image.export(to));
        written.map_err(|error| format!("{}: {error}", to.display()))
    }
}
