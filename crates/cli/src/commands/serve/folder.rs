//! Checks that a cluster's folder belongs to this cluster and is complete.

use super::FILE;
use crate::exit::Failure;
use node::NodeId;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use world::Seed;

/// The file that says that each node has its log. A first start that was ended leaves some nodes
/// without one, and no such file.
const COMPLETE: &str = "complete";

/// A node of this machine answers at once, if it runs.
const SOON: Duration = Duration::from_millis(200);

/// What a cluster's file says, as far as it can be read.
pub(crate) struct Cluster {
    file: PathBuf,
    scenario: Option<String>,
    seed: Option<Seed>,
    addresses: Vec<SocketAddr>,
    /// Whether the nodes have their data beside the file.
    is_here: bool,
}

impl Cluster {
    pub(crate) fn of(file: &Path) -> Self {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let table: toml::Table = text.parse().unwrap_or_default();
        let said = |key| table.get(key).and_then(toml::Value::as_str);
        let addresses = table.get("addresses").and_then(toml::Value::as_array);
        let addresses =
            addresses.into_iter().flatten().filter_map(|one| one.as_str()?.parse().ok());
        Self {
            file: file.to_owned(),
            scenario: said("scenario").map(str::to_owned),
            seed: said("cluster").and_then(|seed| seed.parse().ok()),
            addresses: addresses.collect(),
            is_here: said("data") == Some("."),
        }
    }

    /// Whether it is a cluster of this scenario, if there is one. Another one's configurations
    /// mean nothing here.
    pub(crate) fn is_of(&self, expected: &str) -> Result<(), Failure> {
        match &self.scenario {
            Some(found) if found != expected => Err(Failure::bad_input(format!(
                "{}: the cluster runs scenario {found:?}, expected {expected:?}",
                self.file.display()
            ))),
            _ => Ok(()),
        }
    }

    /// Whether this seed can still choose the cluster: one that is there has been chosen.
    pub(super) fn is_chosen_by(&self, seed: Option<Seed>) -> Result<(), Failure> {
        match (seed, self.seed) {
            (Some(seed), Some(there)) if seed != there => Err(Failure::usage(format!(
                "{}: this cluster was created with seed {there}: leave out --seed, or use an \
                 empty folder",
                self.file.display()
            ))),
            _ => Ok(()),
        }
    }

    /// Whether nothing is missing that was there. A node that begins anew has forgotten what it
    /// promised to the others, so none is made in the place of one that is gone.
    pub(super) fn is_whole(&self) -> Result<(), Failure> {
        if !self.beside(COMPLETE).exists() {
            return Ok(());
        }
        let lacks = |path: &PathBuf| std::fs::metadata(path).map_or(true, |file| file.len() == 0);
        let files = [self.file.clone()].into_iter().chain(self.logs());
        let Some(lost) = files.into_iter().find(lacks) else { return Ok(()) };
        let (shown, what) = (lost.display(), if lost.exists() { "empty" } else { "missing" });
        let message = format!(
            "{shown} is {what}, but this cluster has run before: restore the file, or use an \
             empty folder for a new cluster"
        );
        Err(if lost.exists() { Failure::bad_input(message) } else { Failure::file(message) })
    }

    /// Whether nobody listens where its nodes would. A copy has the ports of the first one.
    pub(super) fn is_down(&self) -> Result<(), Failure> {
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

    /// Whether who listens where its nodes would are its nodes. A copy has the ports of the first
    /// one, and an operation for the copy must not go there.
    pub(crate) fn is_its_own(&self) -> Result<(), Failure> {
        let nodes = if self.is_here { &*self.addresses } else { &[] };
        let other = (0..).zip(nodes).find(|(node, address)| {
            let folder = self.beside(&NodeId(*node).to_string());
            folder.is_dir()
                && TcpStream::connect_timeout(address, SOON).is_ok()
                && !shell::Files::is_in_use(&folder)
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

    /// Each node's log, where its place is known.
    fn logs(&self) -> impl Iterator<Item = PathBuf> {
        let nodes = if self.is_here { self.addresses.len() } else { 0 };
        (0..nodes as u16).map(|node| self.beside(&NodeId(node).to_string()).join(shell::log::LOG))
    }

    /// The logs as they are. Each start of a node puts a new file in the place of its log.
    pub(super) fn lives(&self) -> Vec<Option<u64>> {
        let number = |path| std::fs::metadata(path).ok().map(|file| file.ino());
        self.logs().map(number).collect()
    }

    /// Whether every node has opened its log since then.
    pub(super) fn is_up_since(&self, then: &[Option<u64>]) -> bool {
        self.lives().iter().zip(then).all(|(now, then)| now.is_some() && now != then)
    }

    /// Notes that every node has its log, and removes what was left of the file where a first start
    /// was killed while it wrote that.
    pub(super) fn complete(&self) -> Result<(), Failure> {
        let folder = self.file.parent().and_then(|folder| folder.read_dir().ok());
        for entry in folder.into_iter().flatten().flatten() {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if name.starts_with(FILE) && name.ends_with(".part") {
                let _gone = std::fs::remove_file(entry.path());
            }
        }
        let file = self.beside(COMPLETE);
        if !self.is_here || file.exists() {
            return Ok(());
        }
        std::fs::write(&file, "Every node has its log. If one is missing later, it was lost.\n")
            .map_err(|error| Failure::file(format!("{}: {error}", file.display())))
    }

    fn beside(&self, name: &str) -> PathBuf {
        self.file.with_file_name(name)
    }
}
