//! Errors of real processes and their cluster files.

use super::process::StartError;
use node::NodeId;
use shell::OpenError;
use shell::tcp::BindError;
use std::io;
use std::path::PathBuf;

/// An error in the file that describes a cluster.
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

/// An error that keeps a node from starting, or stops it.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The cluster's file is unusable.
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
    Server(#[from] shell::Error),
    /// A system call failed.
    #[error("cannot {doing}: {source}")]
    System {
        /// The action that failed.
        doing: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// The journal for the engine cannot be written.
    #[error("the journal cannot be written any more")]
    Journal,
}

/// An error that aborts a run before it can be checked.
#[derive(Debug)]
pub(crate) enum RunError {
    /// A process misbehaved, which is a violation.
    Violation(String),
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
