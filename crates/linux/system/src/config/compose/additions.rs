//! The settings from a Compose file for which a `tribunal.toml` has no key.

use super::build;
use service::lifecycle::Rules;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// What a service waits for before it starts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Condition {
    Started,
    Healthy,
    Completed,
}

/// The settings of a service for which a machine's table has no key. A group that does not come
/// from a Compose service has the defaults.
#[derive(Default, Debug)]
pub(crate) struct Managed {
    /// Whether the group is a service of the Compose file.
    pub(crate) is_service: bool,
    /// Whether that service has no `build:`, and so is not the user's own code.
    pub(crate) is_stock: bool,
    pub(crate) rules: Rules,
    /// The entries of `after` that stem from `depends_on`.
    pub(crate) conditions: BTreeMap<String, Condition>,
    /// The name of the service's machines, if it differs from the service's own.
    pub(crate) renamed: Option<String>,
    /// The further names of each replica.
    pub(crate) names: Vec<Vec<String>>,
    pub(crate) has_fixed_address: bool,
    /// Whether it has a named volume that another container mounts too.
    pub(crate) shares_volume: bool,
    /// The sources of the volumes that it may write.
    pub(crate) volumes: BTreeSet<String>,
}

/// What a Compose file contributes besides the machines.
#[derive(Default)]
pub(crate) struct Composed {
    pub(crate) builds: build::Plan,
    /// The override file that `compose` does not list.
    pub(crate) unread: Option<PathBuf>,
    /// The contents of the `secrets`, by name.
    pub(crate) secrets: BTreeMap<String, String>,
    /// The settings of which a saved case has hashes.
    pub(crate) hashed: BTreeMap<String, String>,
    /// The services that `skip` leaves out.
    pub(crate) skipped: Vec<String>,
    /// The secrets from `.env` and `env_file`, with their names.
    pub(crate) private: Vec<(String, String)>,
    /// The lines for the report.
    pub(crate) notes: Vec<String>,
}
