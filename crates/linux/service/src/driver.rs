//! The controls that a trial from a `tribunal.toml` needs besides [`Trial`].

pub use crate::execution::driver::*;
pub use crate::execution::mask_signature;

use crate::trial::{Machine, Trial};
use node::NodeId;

impl Driver {
    /// Takes control of a run, and creates the files below `/dev` through which programs report.
    pub fn new(trial: &Trial, files: &[&'static str]) -> Self {
        Self::of(&trial.shared, files)
    }

    /// Returns a machine's id.
    pub fn id(&self, machine: &Machine) -> NodeId {
        machine.id
    }
}
