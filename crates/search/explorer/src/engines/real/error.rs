//! Errors of real processes and their cluster files.

use super::process::StartError;
use node::NodeId;
use node_runtime::tcp::{BindError, KeyError};
use node_runtime::{OpenError, RosterError};
use std::io;
use std::path::PathBuf;

/// An error in one of a cluster's files.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file cannot be read or written.
    #[error("{}: {source}", .path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The content is invalid.
    #[error("{}: {reason}", .path.display())]
    Text {
        /// The file.
        path: PathBuf,
        /// What was found, and what was expected.
        reason: String,
    },
}

impl FileError {
    fn new(path: PathBuf, source: io::Error) -> Self {
        match source.kind() {
            io::ErrorKind::InvalidData => Self::Text { path, reason: source.to_string() },
            _ => Self::Io { path, source },
        }
    }
}

impl From<KeyError> for FileError {
    fn from(error: KeyError) -> Self {
        Self::new(error.path, error.source)
    }
}

impl From<RosterError> for FileError {
    fn from(error: RosterError) -> Self {
        Self::new(error.path, error.source)
    }
}

/// An error that keeps a node from starting, or stops it.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// One of the cluster's files is unusable: the cluster file itself, a TLS key, or a log that
    /// has lost data.
    #[error(transparent)]
    Deployment(#[from] FileError),
    /// The cluster has no node with this number.
    #[error("no node {node}: the deployment has n0 to n{}", .nodes.saturating_sub(1))]
    NoNode {
        /// The requested node.
        node: NodeId,
        /// The number of nodes in the cluster.
        nodes: usize,
    },
    /// The cluster belongs to another scenario.
    #[error("the cluster runs scenario {found:?}, expected {expected:?}")]
    Scenario {
        /// The scenario in the cluster's file.
        found: String,
        /// The requested scenario.
        expected: String,
    },
    /// The node cannot listen on its port.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The node cannot open its data directory.
    #[error(transparent)]
    Folder(#[from] OpenError),
    /// The log failed, or the protocol requested an invalid effect.
    #[error(transparent)]
    Server(#[from] node_runtime::Error),
    /// A system call failed.
    #[error("cannot {doing}: {source}")]
    System {
        /// The action that failed.
        doing: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// The journal for the engine cannot be written.
    #[error("the journal is no longer writable")]
    Journal,
}

/// An error that aborts a run before it can be checked.
#[derive(Debug)]
pub(crate) enum RunError {
    /// A process misbehaved, which is a violation.
    Violation(String),
    /// A process did not stop in time, which is a violation unless the host was overloaded.
    StopTimeout(NodeId),
    /// The host failed, so the verdict is unknown.
    Broken(String),
}

impl From<StartError> for RunError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Ended { .. } => Self::Violation(error.to_string()),
            StartError::Spawn { .. } => Self::Broken(error.to_string()),
        }
    }
}

impl From<FileError> for RunError {
    fn from(error: FileError) -> Self {
        Self::Broken(error.to_string())
    }
}

impl From<io::Error> for RunError {
    fn from(error: io::Error) -> Self {
        Self::Broken(error.to_string())
    }
}
