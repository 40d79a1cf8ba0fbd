//! The errors that leave a run without a verdict.

use crate::service::Failure;
use history::jsonl::WriteError;
use std::io;
use std::path::PathBuf;

/// An error that prevents a verdict.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An I/O error on a file, directory, port or process.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The history cannot be written.
    #[error("{}: {source}", .out.display())]
    History {
        /// The path of the history file.
        out: PathBuf,
        /// The underlying error.
        source: WriteError,
    },
    /// A server did not become ready in time.
    #[error("server {server} is not responding: {why}; its output: {said}")]
    Silent {
        /// The index of the server.
        server: usize,
        /// The error from the last connection attempt.
        why: String,
        /// The last lines of the server's output.
        said: String,
    },
    /// The run was interrupted before all servers were ready.
    #[error("interrupted before every server was up: no history is written")]
    Early,
    /// Servers exited unexpectedly too many times.
    #[error("{0}")]
    Ended(String),
    /// The server could not be prepared, or a replica could not be promoted.
    #[error("cannot prepare the server: {}", .0.why())]
    Unprepared(Failure),
    /// The history could not be checked.
    #[error("{0}")]
    Unjudged(String),
}
