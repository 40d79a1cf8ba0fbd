//! Errors of real processes and their cluster files.

use super::process::StartError;
use node::NodeId;
use shell::OpenError;
use shell::tcp::BindError;
use std::io;
use std::path::PathBuf;

/// Why a deployment's file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// It cannot be read or written.
    #[error("{}: {source}", .path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// Its content is not valid.
    #[error("{}: {reason}", .path.display())]
    Text {
        /// The file.
        path: PathBuf,
        /// What was found, and what was expected.
        reason: String,
    },
}

/// Why a node could not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Its deployment.
    #[error(transparent)]
    Deployment(#[from] FileError),
    /// The cluster has no node with this number.
    #[error("no node {node}: the deployment has n0 to n{}", .nodes.saturating_sub(1))]
    NoNode {
        /// The number.
        node: NodeId,
        /// How many there are.
        nodes: usize,
    },
    /// The deployment is of another scenario.
    #[error("the cluster runs scenario {found:?}, expected {expected:?}")]
    Scenario {
        /// The deployment's.
        found: String,
        /// That of the command.
        expected: String,
    },
    /// Its port.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// Its folder.
    #[error(transparent)]
    Folder(#[from] OpenError),
    /// Its log, or the protocol.
    #[error(transparent)]
    Server(#[from] shell::Error),
    /// The system.
    #[error("cannot {doing}: {source}")]
    System {
        /// What was tried.
        doing: &'static str,
        /// What the system says.
        source: io::Error,
    },
    /// The engine's journal.
    #[error("the journal cannot be written any more")]
    Journal,
}

/// Why a run came to no history.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// A process did what none should: a finding.
    Died(String),
    /// The machine lets us down: nothing is known.
    Broken(String),
}

impl From<StartError> for Trouble {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Ended { .. } => Self::Died(error.to_string()),
            StartError::Spawn { .. } => Self::Broken(error.to_string()),
        }
    }
}

impl From<FileError> for Trouble {
    fn from(error: FileError) -> Self {
        Self::Broken(error.to_string())
    }
}

impl From<io::Error> for Trouble {
    fn from(error: io::Error) -> Self {
        Self::Broken(error.to_string())
    }
}
