//! Stores a node's [`Roster`] in its data directory.

use crate::identity::Identity;
use crate::log::{LOG, Position};
use crate::roster::{Loss, Memory, Roster};
use node::NodeId;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The name of the file.
const ROSTER: &str = "roster";

/// The shortest time between two writes. A crash of a peer forgets at most this much.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);

/// An error that keeps a node from joining its cluster.
#[derive(Debug, thiserror::Error)]
#[error("{}: {source}", .path.display())]
pub struct RosterError {
    /// The roster or the log.
    pub path: PathBuf,
    /// The cause. Its kind is `InvalidData` if data is lost or damaged.
    pub source: io::Error,
}

/// A node's roster and its file.
#[derive(Clone, Debug)]
pub struct RosterFile {
    /// The roster, for the node's transport.
    pub roster: Arc<Roster>,
    node: NodeId,
    directory: PathBuf,
    /// Held during a write, so that an older snapshot cannot replace a newer one.
    writing: Arc<Mutex<()>>,
}

impl RosterFile {
    /// Begins a start of the node whose log ends at `found`. Nothing is written yet. `directories`
    /// has an entry for each node: those that exist on this machine serve as witnesses, even if
    /// their nodes are not running.
    ///
    /// # Errors
    ///
    /// Fails if the node's roster is unusable, or if any roster shows that the log has lost data.
    pub fn open(
        identity: &Identity,
        directories: &[PathBuf],
        found: Option<Position>,
    ) -> Result<Self, RosterError> {
        let (node, directory) = (identity.node, directories[identity.node.index()].clone());
        let failed = |source| RosterError { path: directory.join(ROSTER), source };
        let memory = read(&directory, identity).map_err(failed)?;
        let id = super::random_id().map_err(failed)?;
        let roster = Arc::new(Roster::new(memory, directories.len() as u16, id, found));
        let file = Self { roster, node, directory, writing: Arc::default() };
        for (witness, directory) in (0..).map(NodeId).zip(directories) {
            let memory = read(directory, &Identity { node: witness, ..identity.clone() });
            let sighting = memory.ok().and_then(|memory| memory.sightings.get(&node).copied());
            file.roster.verify(witness, sighting).map_err(|loss| file.refusal(loss))?;
        }
        Ok(file)
    }

    /// Describes a loss, and what the operator can do.
    pub fn refusal(&self, Loss { witness, seen, found }: Loss) -> RosterError {
        let node = self.node;
        let problem = match found {
            None => format!("the log was lost: {witness} remembers it at {seen}"),
            Some(found) => format!(
                "the log is an older copy, or was started from one: it ends at {found}, and lacks \
                 what {witness} remembers at {seen}"
            ),
        };
        let message = format!(
            "{problem}. {node} cannot rejoin, because it would break the promises that it made. \
             Restore its latest directory, run the cluster without it, or create a new cluster"
        );
        let source = io::Error::new(io::ErrorKind::InvalidData, message);
        RosterError { path: self.directory.join(LOG), source }
    }

    /// Writes the roster durably and atomically.
    ///
    /// # Errors
    ///
    /// Fails if the disk fails or is full.
    pub async fn save(&self) -> Result<(), RosterError> {
        let file = self.clone();
        let written = super::files::blocking(move || file.write()).await;
        written.map_err(|source| RosterError { path: self.directory.join(ROSTER), source })
    }

    /// Saves the roster whenever it has changed. Returns only if that fails.
    pub async fn keep_saved(&self) -> RosterError {
        loop {
            self.roster.changed().await;
            if let Err(error) = self.save().await {
                return error;
            }
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
    }

    fn write(&self) -> io::Result<()> {
        let _writing = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let path = self.directory.join(ROSTER);
        let temporary = path.with_extension("new");
        let mut file = File::create(&temporary)?;
        file.write_all(&codec::encode(&self.roster.memory()))?;
        file.sync_data()?;
        fs::rename(&temporary, &path)?;
        super::files::sync_folder(&self.directory)
    }
}

/// Reads a node's memory. A directory without one, such as from an earlier release, has an empty
/// memory.
fn read(directory: &Path, identity: &Identity) -> io::Result<Memory> {
    let bytes = match fs::read(directory.join(ROSTER)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        bytes => bytes?,
    };
    if bytes.is_empty() {
        return Ok(Memory::new(identity.clone()));
    }
    let problem = match codec::decode::<Memory>(&bytes) {
        Ok(memory) if memory.identity == *identity => return Ok(memory),
        Ok(memory) => format!("it belongs to {}, expected {identity}", memory.identity),
        Err(error) => format!("it is damaged ({error})"),
    };
    let message = format!("{problem}: restore it, or delete it if the node's log is intact");
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}
