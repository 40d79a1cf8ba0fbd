//! `tribunal serve`: runs a scenario's nodes as local processes, over TCP and files.

#[cfg(all(feature = "real", not(madsim)))]
pub(crate) mod cluster;
#[cfg(all(feature = "real", not(madsim)))]
pub(super) mod keys;
#[cfg(all(feature = "real", not(madsim)))]
mod logging;
#[cfg(all(feature = "real", not(madsim)))]
mod processes;

use crate::exit::Failure;
use crate::resolve::scenarios::{Registry, find};
use clap::Args;
use std::path::{Path, PathBuf};
use world::Seed;

/// The name of the configuration file in a cluster's directory.
pub(crate) const FILE: &str = "cluster.toml";

/// The flags that name an existing cluster.
#[derive(Args)]
pub(super) struct Location {
    /// The directory that was passed to `serve`
    #[arg(long, value_name = "DIR", required_unless_present = "config")]
    data: Option<PathBuf>,
    /// The cluster's configuration file, instead of --data
    #[arg(long, value_name = "FILE", conflicts_with = "data")]
    config: Option<PathBuf>,
}

impl Location {
    /// Returns the path of the cluster's configuration file.
    pub(super) fn file(&self) -> PathBuf {
        let data = self.data.as_deref().unwrap_or(Path::new(""));
        self.config.clone().unwrap_or_else(|| data.join(FILE))
    }
}

/// Run a scenario's cluster as processes on this machine, or with --node one node of it
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal serve bank --data /var/tmp/bank\n  \
    tribunal serve bank --node 0 --config /var/tmp/bank/cluster.toml")]
pub(crate) struct Arguments {
    /// The scenario, by name
    scenario: String,
    /// Run only this node, in this process: 0 is the first
    #[arg(long, value_name = "I", requires = "config", conflicts_with = "data")]
    #[arg(allow_negative_numbers = true)]
    node: Option<u16>,
    /// The cluster's configuration file: `cluster.toml` in its directory
    #[arg(long, value_name = "FILE", requires = "node")]
    config: Option<PathBuf>,
    /// The directory for the cluster's data; an existing cluster is restarted [default: a temporary
    /// directory]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// The seed that chooses a new cluster's configuration, such as 0x29
    #[arg(long, value_name = "S", conflicts_with = "node")]
    seed: Option<Seed>,
    /// Write a new cluster's configuration to --data, but do not start it
    #[arg(long, requires = "data")]
    no_start: bool,
    /// Record the node's events and effects in this new file, for the `real` engine
    #[arg(long, value_name = "FILE", requires = "node", hide = true)]
    journal: Option<PathBuf>,
    /// Exit when standard input closes
    #[arg(long, requires = "node", hide = true)]
    leashed: bool,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let scenario = find(registry, &arguments.scenario)?;
    #[cfg(all(feature = "real", not(madsim)))]
    return processes::run(scenario, arguments);
    #[cfg(any(not(feature = "real"), madsim))]
    crate::resolve::rebuild::reexec_with(crate::resolve::rebuild::Part::Real, &[scenario])
}
