//! Checks that a cluster's directory is complete, and matches the requested scenario and seed.

use super::FILE;
use crate::exit::Failure;
use node::NodeId;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use world::Seed;

/// The marker file that is written once every node has a log. If the marker is absent, a missing
/// log means that the first start was interrupted, not that data was lost.
const COMPLETE: &str = "complete";

/// How long to wait for a connection to a local node.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// A cluster's configuration file, parsed leniently: unreadable fields are left empty.
pub(crate) struct Cluster {
    file: PathBuf,
    scenario: Option<String>,
    seed: Option<Seed>,
    addresses: Vec<SocketAddr>,
    /// Whether the nodes' data is in the same directory as the file.
    is_local: bool,
}

impl Cluster {
    pub(crate) fn read(file: &Path) -> Self {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let table: toml::Table = text.parse().unwrap_or_default();
        let string = |key| table.get(key).and_then(toml::Value::as_str);
        let addresses = table.get("addresses").and_then(toml::Value::as_array);
        let addresses =
            addresses.into_iter().flatten().filter_map(|one| one.as_str()?.parse().ok());
        Self {
            file: file.to_owned(),
            scenario: string("scenario").map(str::to_owned),
            seed: string("seed").and_then(|seed| seed.parse().ok()),
            addresses: addresses.collect(),
            is_local: string("data") == Some("."),
        }
    }

    /// Returns the number of nodes.
    pub(super) fn nodes(&self) -> u16 {
        self.addresses.len() as u16
    }

    /// Fails if the file is for another scenario.
    pub(crate) fn check_scenario(&self, expected: &str) -> Result<(), Failure> {
        match &self.scenario {
            Some(found) if found != expected => Err(Failure::bad_input(format!(
                "{}: the cluster runs scenario {found:?}, expected {expected:?}",
                self.file.display()
            ))),
            _ => Ok(()),
        }
    }

    /// Fails if the cluster already exists and was created with another seed.
    pub(super) fn check_seed(&self, seed: Option<Seed>) -> Result<(), Failure> {
        match (seed, self.seed) {
            (Some(seed), Some(existing)) if seed != existing => Err(Failure::usage(format!(
                "{}: this cluster was created with seed {existing}: leave out --seed, or use an \
                 empty directory",
                self.file.display()
            ))),
            _ => Ok(()),
        }
    }

    /// Fails if a cluster that has run before has lost a file, because a node that restarted with
    /// an empty log would break its promises to the others. If `only` is set, skips the other
    /// nodes' logs, which may be on other machines.
    pub(super) fn check_files(&self, only: Option<NodeId>) -> Result<(), Failure> {
        if !self.sibling(COMPLETE).exists() {
            return Ok(());
        }
        let is_lost = |path: &PathBuf| std::fs::metadata(path).map_or(true, |file| file.len() == 0);
        let logs = (0..).zip(self.logs()).filter(|(n, _)| only.is_none_or(|node| node.0 == *n));
        let files = [self.file.clone()].into_iter().chain(logs.map(|(_, log)| log));
        let Some(lost) = files.into_iter().find(is_lost) else { return Ok(()) };
        let (shown, what) = (lost.display(), if lost.exists() { "empty" } else { "missing" });
        let message = format!(
            "{shown} is {what}, but this cluster has run before: restore the file, or use an \
             empty directory for a new cluster"
        );
        Err(if lost.exists() { Failure::bad_input(message) } else { Failure::file(message) })
    }

    /// Fails if a node's address is in use, such as by a copy of this cluster.
    pub(super) fn check_ports_free(&self) -> Result<(), Failure> {
        let in_use = |address: &&SocketAddr| {
            let listened = TcpListener::bind(address);
            address.port() > 0 && listened.is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
        };
        self.addresses.iter().find(in_use).map_or(Ok(()), |address| {
            Err(Failure::file(format!(
                "{address} is in use: if this cluster or a copy of it is running, stop it; \
                 otherwise change the addresses in {}",
                self.file.display()
            )))
        })
    }

    /// Fails if another cluster is listening on this one's addresses. A copy has the same ports as
    /// its original, and must not receive the original's operations.
    pub(crate) fn check_listeners(&self) -> Result<(), Failure> {
        let nodes = if self.is_local { &*self.addresses } else { &[] };
        let other = (0..).zip(nodes).find(|(node, address)| {
            let directory = self.sibling(&NodeId(*node).to_string());
            directory.is_dir()
                && TcpStream::connect_timeout(address, CONNECT_TIMEOUT).is_ok()
                && !node_runtime::Files::is_in_use(&directory)
        });
        other.map_or(Ok(()), |(_, address)| {
            Err(Failure::file(format!(
                "{address} belongs to another cluster, perhaps a copy of this one, so nothing was \
                 sent. Stop that cluster and start this one with `serve`, or change the \
                 addresses in {}",
                self.file.display()
            )))
        })
    }

    /// Returns the path of each node's log, or nothing if the data is elsewhere.
    fn logs(&self) -> impl Iterator<Item = PathBuf> {
        let nodes = if self.is_local { self.addresses.len() } else { 0 };
        (0..nodes as u16)
            .map(|node| self.sibling(&NodeId(node).to_string()).join(node_runtime::log::LOG))
    }

    /// Returns each log's inode. It changes at every start, because the node replaces its log.
    pub(super) fn log_inodes(&self) -> Vec<Option<u64>> {
        let inode = |path| std::fs::metadata(path).ok().map(|file| file.ino());
        self.logs().map(inode).collect()
    }

    /// Returns whether every node has started since `log_inodes` returned `before`.
    pub(super) fn is_up_since(&self, before: &[Option<u64>]) -> bool {
        self.log_inodes().iter().zip(before).all(|(now, before)| now.is_some() && now != before)
    }

    /// Writes the [`COMPLETE`] marker, and deletes any partial configuration file that an
    /// interrupted first start left behind.
    pub(super) fn mark_complete(&self) -> Result<(), Failure> {
        let directory = self.file.parent().and_then(|directory| directory.read_dir().ok());
        for entry in directory.into_iter().flatten().flatten() {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if name.starts_with(FILE) && name.ends_with(".part") {
                let _ = std::fs::remove_file(entry.path());
            }
        }
        let file = self.sibling(COMPLETE);
        if !self.is_local || file.exists() {
            return Ok(());
        }
        std::fs::write(&file, "Every node has its log. If one is missing later, it was lost.\n")
            .map_err(|error| Failure::io(&file, &error))
    }

    fn sibling(&self, name: &str) -> PathBuf {
        self.file.with_file_name(name)
    }
}
