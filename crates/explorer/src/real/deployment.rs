//! The file that describes a cluster: the nodes' addresses and the data folder.

use super::error::{Error, FileError};
use crate::case::repro::{self, ReproError};
use crate::generate::{Narrow, case_of_seed};
use crate::run::scenario::{ConfigOf, Scenario};
use node::{Mutation, Node, NodeId};
use serde::{Deserialize, Serialize};
use shell::Identity;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use world::{Faults, Seed};

/// A cluster as one of its nodes sees it. In a file it is TOML.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(
    deny_unknown_fields,
    bound(serialize = "Config: Serialize", deserialize = "Config: Deserialize<'de>")
)]
pub(crate) struct Deployment<Config> {
    /// The scenario whose nodes these are.
    pub(crate) scenario: String,
    /// The cluster: two of one scenario on one machine must not mix.
    pub(crate) cluster: Seed,
    /// What the protocol's dice are keyed by.
    pub(crate) seed: Seed,
    /// A planted bug.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mutant: Option<Mutation>,
    /// The moment on the machine's monotonic clock, in nanoseconds, that nodes call 0.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) start: u64,
    /// The folder in which each node has one of its own: `n0`, `n1` and so on. In the file it is
    /// seen from there, so that a copy of the file's folder is a cluster of its own.
    pub(crate) data: PathBuf,
    /// Where each node is called; at its own place, where it listens. Port 0 is any free one.
    pub(crate) addresses: Vec<SocketAddr>,
    /// One configuration a node.
    #[serde(with = "world::case::nodes")]
    pub(crate) nodes: Vec<Config>,
}

fn is_zero(n: &u64) -> bool {
    *n == 0
}

/// A deployment of a scenario with these nodes.
pub(crate) type DeploymentOf<N> = Deployment<<N as Node>::Config>;

impl<Config: Serialize + for<'de> Deserialize<'de>> Deployment<Config> {
    /// Reads a file.
    ///
    /// # Errors
    /// When it cannot be read, or says something else.
    pub(crate) fn read(path: &Path) -> Result<Self, FileError> {
        let io = |source| FileError::Io { path: path.to_owned(), source };
        let wrong = |reason| FileError::Text { path: path.to_owned(), reason };
        let text = fs::read_to_string(path).map_err(io)?;
        let mut deployment: Self = toml::from_str(&text).map_err(|e| wrong(e.to_string()))?;
        deployment.data = home(path, &deployment.data);
        let (nodes, addresses) = (deployment.nodes.len(), deployment.addresses.len());
        if nodes != addresses || nodes == 0 || nodes > world::case::MAX_NODES {
            let most = world::case::MAX_NODES;
            return Err(wrong(format!(
                "{nodes} nodes and {addresses} addresses: expected 1 to {most}, as many of each"
            )));
        }
        Ok(deployment)
    }

    /// Writes a file.
    ///
    /// # Errors
    /// When TOML cannot say it, or the file cannot be written.
    pub(crate) fn write(&self, path: &Path) -> Result<(), FileError> {
        let text = toml::to_string(self).map_err(|error| FileError::Text {
            path: path.to_owned(),
            reason: format!("the configuration cannot be written: {error}"),
        })?;
        repro::write(path, &text).map(drop).map_err(|error| match error {
            ReproError::File { path, source } => FileError::Io { path, source },
            ReproError::Text { path, reason } => FileError::Text { path, reason },
        })
    }
}

/// Where the data is of which a file says this.
///
/// Older versions wrote down where the file's folder stood. A copy of such a folder, or one that
/// has moved, has its data beside the file too: it must not write into the first one's.
fn home(file: &Path, data: &Path) -> PathBuf {
    let folder = file.parent().unwrap_or(Path::new(""));
    let copied = file.file_name().is_some_and(|name| data.join(name).exists());
    let moved = !data.exists() && folder.join(NodeId(0).to_string()).exists();
    let home = if data.is_absolute() && (copied || moved) { folder } else { &folder.join(data) };
    home.components().collect()
}

/// Whether the folder of a cluster's file lacks something that was there: then none is made in its
/// place, for a node that has forgotten what it promised breaks the others' promises too.
///
/// # Errors
/// Names what is gone, and what to do.
pub(crate) fn whole(file: &Path) -> Result<(), FileError> {
    let folder = file.parent().unwrap_or(Path::new(""));
    let there = |node: usize| folder.join(NodeId(node as u16).to_string()).exists();
    let last = (0..world::case::MAX_NODES).rev().find(|node| there(*node));
    let gone = match last {
        Some(_) if !is_written(file) => Some(file.to_owned()),
        // Nodes start one after the other: a start that was ended has left out the last ones.
        Some(last) => {
            (0..last).find(|node| !there(*node)).map(|node| folder.join(format!("n{node}")))
        }
        None => None,
    };
    gone.map_or(Ok(()), |path| {
        let reason = "is gone, and the data of other nodes is there: put it back, or take an empty \
                      folder";
        Err(FileError::Text { path, reason: reason.to_owned() })
    })
}

/// Whether a cluster's file is there. One of which only the name was written is not.
pub(crate) fn is_written(file: &Path) -> bool {
    fs::metadata(file).is_ok_and(|file| !file.is_file() || file.len() > 0)
}

impl<Config> Deployment<Config> {
    /// Who a machine of this cluster is.
    pub(crate) fn identity(&self, machine: NodeId) -> Identity {
        let (scenario, cluster) = (self.scenario.clone(), self.cluster.0);
        Identity { scenario, cluster, node: machine }
    }

    /// The folder of a node.
    pub(crate) fn folder(&self, node: NodeId) -> PathBuf {
        self.data.join(node.to_string())
    }
}

/// A scenario's cluster, as its file describes it.
///
/// # Errors
/// When it cannot be read, or is of another scenario.
pub(crate) fn of<S: Scenario>(scenario: &S, file: &Path) -> Result<DeploymentOf<S::Node>, Error> {
    let deployment = DeploymentOf::<S::Node>::read(file)?;
    if deployment.scenario != scenario.name() {
        let (found, expected) = (deployment.scenario, scenario.name());
        return Err(Error::Scenario { found, expected });
    }
    Ok(deployment)
}

/// A cluster as the scenario would put on trial, on ports that are free, with its data beside its
/// file.
///
/// # Errors
/// When there are none.
pub(crate) fn invent<S: Scenario>(
    scenario: &S,
    seed: Seed,
) -> Result<Deployment<ConfigOf<S>>, Error> {
    let calm = Narrow { faults: Some(Faults::NONE), ..Narrow::default() };
    let nodes = case_of_seed(scenario, seed, &calm).nodes;
    let no_port = |source| Error::System { doing: "find a free port on 127.0.0.1", source };
    // All are held until all are known, so that no two are the same.
    let held: Vec<TcpListener> = nodes
        .iter()
        .map(|_| TcpListener::bind(("127.0.0.1", 0)))
        .collect::<Result<_, _>>()
        .map_err(no_port)?;
    let addresses = held.iter().map(TcpListener::local_addr).collect::<Result<_, _>>();
    Ok(Deployment {
        scenario: scenario.name(),
        cluster: seed,
        seed,
        mutant: None,
        start: 0,
        data: PathBuf::from("."),
        addresses: addresses.map_err(no_port)?,
        nodes,
    })
}
