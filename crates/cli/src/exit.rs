//! Exit codes and the commands' error type. CI must be able to distinguish "found a bug" from "the
//! tool broke".

use explorer::{ReproError, subject};
use std::io;
use std::path::Path;

pub(crate) use test_runner::exit::{HOLDS, NONDETERMINISM, UNKNOWN, VIOLATED, of, of_test};

/// The command line is wrong, or an operation type does not round-trip through a case file.
pub(crate) const USAGE: u8 = 64;
/// An input file has invalid content.
pub(crate) const BAD_INPUT: u8 = 65;
/// An internal error.
pub(crate) const INTERNAL: u8 = 70;
/// A file or network error.
pub(crate) const FILE: u8 = 74;

/// Returns the worse of two verdicts' codes: violated, then unknown, then holds.
pub(crate) fn worse(one: u8, other: u8) -> u8 {
    if one == VIOLATED || other == HOLDS { one } else { other }
}

/// An error that ends a command, with its exit code.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Failure {
    pub(crate) code: u8,
    pub(crate) message: String,
}

impl Failure {
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self { code: USAGE, message: message.into() }
    }

    pub(crate) fn bad_input(message: impl Into<String>) -> Self {
        Self { code: BAD_INPUT, message: message.into() }
    }

    pub(crate) fn file(message: impl Into<String>) -> Self {
        Self { code: FILE, message: message.into() }
    }

    /// Converts an I/O error, and names its file.
    pub(crate) fn io(path: &Path, error: &io::Error) -> Self {
        Self::file(format!("{}: {error}", path.display()))
    }

    /// Converts an error from reading a text file. Invalid UTF-8 is bad input, not an I/O error.
    pub(crate) fn unreadable(path: &Path, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidData => {
                Self::bad_input(format!("{}: expected text in UTF-8", path.display()))
            }
            _ => Self::io(path, error),
        }
    }

    pub(crate) fn internal(message: impl Into<String>) -> Self {
        Self { code: INTERNAL, message: message.into() }
    }
}

impl From<ReproError> for Failure {
    fn from(error: ReproError) -> Self {
        subject::Error::from(error).into()
    }
}

impl From<subject::Error> for Failure {
    fn from(error: subject::Error) -> Self {
        match error {
            subject::Error::File(message) => Self::file(message),
            subject::Error::Invalid(message) => Self::bad_input(message),
            subject::Error::Unsupported(message) => Self::usage(message),
            subject::Error::Internal(message) => Self::internal(message),
            subject::Error::NotStarted(message) => Self { code: UNKNOWN, message },
            subject::Error::Interrupted => Self { code: UNKNOWN, message: error.to_string() },
        }
    }
}
