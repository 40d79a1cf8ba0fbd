//! The file that describes a cluster: the nodes' addresses and the data folder.

use super::error::{Error, FileError};
use crate::case::repro::{self, ReproError};
use crate::case::value;
use crate::generate::{CaseOptions, case_of_seed};
use crate::run::scenario::{ConfigOf, Scenario};
use node::{Mutation, Node, NodeId};
use node_runtime::Identity;
use node_runtime::tcp::Tls;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::fmt::Debug;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{fs, io};
use toml::{Table, Value};
use world::{Faults, Seed};

/// A cluster as one of its nodes sees it. It is stored as TOML.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(
    deny_unknown_fields,
    bound(serialize = "Config: Serialize", deserialize = "Config: Deserialize<'de>")
)]
pub(crate) struct Deployment<Config> {
    /// The scenario's name.
    pub(crate) scenario: String,
    /// A random id that distinguishes two clusters of the same scenario.
    pub(crate) cluster: Seed,
    /// The seed of the protocol's RNG.
    pub(crate) seed: Seed,
    /// A planted bug.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mutant: Option<Mutation>,
    /// The monotonic time, in nanoseconds, that nodes treat as zero.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) start: u64,
    /// The parent of the nodes' directories `n0`, `n1` and so on. It is stored relative to the
    /// file, so a copy of the file's directory is an independent cluster.
    pub(crate) data: PathBuf,
    /// The directory with the cluster's keys, relative to the file. Without it there is no TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tls: Option<PathBuf>,
    /// The address of each node. A node listens on its own entry, where port 0 means any free port.
    pub(crate) addresses: Vec<SocketAddr>,
    /// One configuration per node.
    #[serde(with = "world::case::nodes")]
    pub(crate) nodes: Vec<Config>,
}

/// The name of the key that is set to `true` in a file whose configurations contain
/// [markers](value). In other files, configurations are read literally.
const MARKERS: &str = "markers";

fn is_zero(n: &u64) -> bool {
    *n == 0
}

/// The deployment type of node `N`.
pub(crate) type DeploymentOf<N> = Deployment<<N as Node>::Config>;

impl<Config: Serialize + DeserializeOwned + PartialEq + Debug> Deployment<Config> {
    /// Reads a file.
    ///
    /// # Errors
    /// If the file cannot be read, or is invalid.
    pub(crate) fn read(path: &Path) -> Result<Self, FileError> {
        let io = |source| FileError::Io { path: path.to_owned(), source };
        let wrong = |reason| FileError::Text { path: path.to_owned(), reason };
        let text = fs::read_to_string(path).map_err(io)?;
        let mut deployment = Self::parse(&text).map_err(wrong)?;
        deployment.data = resolve_data_dir(path, &deployment.data);
        deployment.tls = deployment.tls.map(|keys| path.parent().unwrap_or(path).join(keys));
        let (nodes, addresses) = (deployment.nodes.len(), deployment.addresses.len());
        if nodes != addresses || nodes == 0 || nodes > world::case::MAX_NODES {
            let most = world::case::MAX_NODES;
            return Err(wrong(format!(
                "{nodes} nodes and {addresses} addresses: expected 1 to {most}, as many of each"
            )));
        }
        Ok(deployment)
    }

    fn parse(text: &str) -> Result<Self, String> {
        // Fall back to plain `toml`, which accepts a node count and the integers beyond `i64` that
        // earlier releases wrote.
        let direct = || toml::from_str::<Self>(text).map_err(|error| error.to_string());
        let Ok(mut table) = text.parse::<Table>() else { return direct() };
        let is_marked = table.remove(MARKERS) == Some(Value::Boolean(true));
        let fall_back = |error: String| if is_marked { Err(error) } else { direct() };
        let mut file: Deployment<Value> = match table.try_into() {
            Ok(file) => file,
            Err(error) => return fall_back(error.to_string()),
        };
        if !is_marked {
            file.nodes.iter_mut().for_each(value::escape);
        }
        let nodes: Result<_, _> = file.nodes.iter().cloned().map(value::decode).collect();
        nodes.map(|nodes| file.with_nodes(nodes)).or_else(|error| fall_back(error.message))
    }

    fn to_text(&self) -> Result<String, String> {
        if world::case::plain::<Config>().is_some() {
            return toml::to_string(self).map_err(|error| error.to_string());
        }
        let nodes: Result<_, _> = self.nodes.iter().map(value::encode).collect();
        let file = self.with_nodes(nodes.map_err(|lossy| lossy.reason)?);
        let text = toml::to_string(&file).map_err(|error| error.to_string())?;
        let is_marked = file.nodes.iter().any(value::has_markers);
        Ok(if is_marked { format!("{MARKERS} = true\n{text}") } else { text })
    }

    /// Writes a file.
    ///
    /// # Errors
    /// If the configuration would not be read back unchanged, or the file cannot be written.
    pub(crate) fn write(&self, path: &Path) -> Result<(), FileError> {
        let text = self.to_text().map_err(|error| FileError::Text {
            path: path.to_owned(),
            reason: format!("the configuration cannot be written: {error}"),
        })?;
        repro::write(path, &text).map(drop).map_err(|error| match error {
            ReproError::File { path, source } => FileError::Io { path, source },
            ReproError::Text { path, reason } => FileError::Text { path, reason },
        })
    }
}

/// Resolves the data directory that a cluster file names.
///
/// Older versions stored an absolute path. If the cluster's directory has since been copied or
/// moved, this returns the directory that contains the file, so that a copy never writes into the
/// original.
fn resolve_data_dir(file: &Path, data: &Path) -> PathBuf {
    let folder = file.parent().unwrap_or(Path::new(""));
    let copied = file.file_name().is_some_and(|name| data.join(name).exists());
    let moved = !data.exists() && folder.join(NodeId(0).to_string()).exists();
    let dir = if data.is_absolute() && (copied || moved) { folder } else { &folder.join(data) };
    dir.components().collect()
}

/// Checks that no part of an existing cluster is missing. A missing part is never recreated: a node
/// that has lost its log could break the guarantees of the whole cluster.
///
/// # Errors
/// If a part is missing. The message says what to do.
pub(crate) fn check_complete(file: &Path) -> Result<(), FileError> {
    let folder = file.parent().unwrap_or(Path::new(""));
    let there = |node: usize| folder.join(NodeId(node as u16).to_string()).exists();
    let last = (0..world::case::MAX_NODES).rev().find(|node| there(*node));
    let gone = match last {
        Some(_) if !exists(file) => Some(file.to_owned()),
        // Nodes start in order, so the last nodes may have no directory if the first start was
        // interrupted. Only a gap counts as missing.
        Some(last) => {
            (0..last).find(|node| !there(*node)).map(|node| folder.join(format!("n{node}")))
        }
        None => None,
    };
    gone.map_or(Ok(()), |path| {
        let reason = "is missing, but other nodes have data: restore it, or use an empty directory";
        Err(FileError::Text { path, reason: reason.to_owned() })
    })
}

/// Returns whether a cluster's file exists and is not empty.
pub(crate) fn exists(file: &Path) -> bool {
    fs::metadata(file).is_ok_and(|file| !file.is_file() || file.len() > 0)
}

impl<Config> Deployment<Config> {
    /// Returns the same cluster with other configurations.
    pub(crate) fn with_nodes<Other>(&self, nodes: Vec<Other>) -> Deployment<Other> {
        Deployment {
            scenario: self.scenario.clone(),
            cluster: self.cluster,
            seed: self.seed,
            mutant: self.mutant.clone(),
            start: self.start,
            data: self.data.clone(),
            tls: self.tls.clone(),
            addresses: self.addresses.clone(),
            nodes,
        }
    }

    /// Returns the identity of a machine in this cluster.
    pub(crate) fn identity(&self, machine: NodeId) -> Identity {
        let (scenario, cluster) = (self.scenario.clone(), self.cluster.0);
        Identity { scenario, cluster, node: machine }
    }

    /// Loads a machine's keys, if the cluster uses TLS.
    pub(crate) fn keys(&self, machine: NodeId) -> Result<Option<Tls>, FileError> {
        let load = |directory| Tls::load(directory, machine, self.addresses.len() as u16);
        Ok(self.tls.as_deref().map(load).transpose()?)
    }

    /// Returns a node's data directory.
    pub(crate) fn folder(&self, node: NodeId) -> PathBuf {
        self.data.join(node.to_string())
    }
}

/// Reads a cluster's file, and checks that it belongs to this scenario.
///
/// # Errors
/// If the file cannot be read, or belongs to another scenario.
pub(crate) fn load<S: Scenario>(scenario: &S, file: &Path) -> Result<DeploymentOf<S::Node>, Error> {
    let deployment = DeploymentOf::<S::Node>::read(file)?;
    if deployment.scenario != scenario.name() {
        let (found, expected) = (deployment.scenario, scenario.name());
        return Err(Error::Scenario { found, expected });
    }
    Ok(deployment)
}

/// Generates a cluster from the scenario, on free ports, with its data next to its file.
///
/// # Errors
/// If no free port is found.
pub(crate) fn generate<S: Scenario>(
    scenario: &S,
    seed: Seed,
) -> Result<Deployment<ConfigOf<S>>, Error> {
    let calm = CaseOptions { faults: Some(Faults::NONE), ..CaseOptions::default() };
    let nodes = case_of_seed(scenario, seed, &calm).nodes;
    let addresses = free_addresses(nodes.len())
        .map_err(|source| Error::System { doing: "find a free port on 127.0.0.1", source })?;
    let id = node_runtime::random_id()
        .map_err(|source| Error::System { doing: "draw an id", source })?;
    Ok(Deployment {
        scenario: scenario.name(),
        cluster: Seed(id),
        seed,
        mutant: None,
        start: 0,
        data: PathBuf::from("."),
        tls: None,
        addresses,
        nodes,
    })
}

/// The ports for new clusters. They are below the ephemeral port ranges of Linux and macOS. An
/// ephemeral port could be taken by an outgoing connection before its node starts, or while the
/// node is down.
const PORTS: Range<u16> = 10_000..30_000;

/// Returns distinct loopback addresses on which nothing listens.
fn free_addresses(count: usize) -> io::Result<Vec<SocketAddr>> {
    // Start at a random port, so that clusters that are not running yet are unlikely to collide.
    let start = (node_runtime::random_id()? % PORTS.len() as u64) as usize;
    let mut free = Vec::new();
    for port in PORTS.cycle().skip(start).take(PORTS.len()) {
        match TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            Ok(listener) => free.push(listener.local_addr()?),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            Err(error) => return Err(error),
        }
        if free.len() == count {
            return Ok(free);
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}

#[test]
fn new_clusters_get_distinct_ports_that_no_connection_can_take() {
    let ephemeral = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    assert!(!PORTS.contains(&ephemeral.local_addr().expect("an address").port()));
    let addresses = free_addresses(5).expect("free ports");
    let ports: std::collections::BTreeSet<_> = addresses.iter().map(SocketAddr::port).collect();
    assert!(ports.len() == 5 && ports.iter().all(|port| PORTS.contains(port)), "{ports:?}");
}

#[test]
fn only_a_file_that_says_so_has_markers() {
    let old = "scenario = 's'\ncluster = '0x1'\nseed = '0x1'\ndata = '.'\n\
               addresses = ['127.0.0.1:1', '127.0.0.1:2']\nnodes = ['$none', '$unit']";
    let old = Deployment::<Option<String>>::parse(old).expect("it opens");
    assert_eq!(old.nodes, [Some("$none".to_owned()), Some("$unit".to_owned())]);
    let new = old.with_nodes(vec![None, Some("$none".to_owned())]);
    assert_eq!(Deployment::parse(&new.to_text().expect("it is written")), Ok(new));
}
