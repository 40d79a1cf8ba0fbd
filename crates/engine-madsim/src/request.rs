//! The host's request to a worker.

use serde::{Deserialize, Serialize};

/// The name of the worker, its package and its binary.
pub(crate) const WORKER: &str = "engine-madsim";

/// A case to run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request {
    /// The scenario's name.
    pub scenario: String,
    /// The case, as TOML.
    pub case: String,
    /// Whether frames go over madsim's TCP, and not over our network.
    pub streams: bool,
    /// Whether to keep every event.
    pub recording: bool,
}
