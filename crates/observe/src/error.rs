//! The errors that leave a run without a verdict.

use crate::service::Failure;
use history::jsonl::WriteError;
use std::io;
use std::path::PathBuf;

/// Why there is no verdict.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file, a folder, a port or a program.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The history cannot be written.
    #[error("{}: {source}", .out.display())]
    History {
        /// Where it should be.
        out: PathBuf,
        /// What is wrong.
        source: WriteError,
    },
    /// A server does not come up.
    #[error("server {server} does not answer: {why}; its output: {said}")]
    Silent {
        /// Its number.
        server: usize,
        /// What a client is told.
        why: String,
        /// Its last words.
        said: String,
    },
    /// Somebody ended it before there was anything to see.
    #[error("interrupted before every server was up: no history is written")]
    Early,
    /// A server ends by itself, again and again.
    #[error("{0}")]
    Ended(String),
    /// What is needed beforehand was refused.
    #[error("cannot prepare the server: {}", .0.why())]
    Unprepared(Failure),
    /// The history cannot be judged.
    #[error("{0}")]
    Unjudged(String),
}
