//! The crate's error type.

use std::fmt::{self, Display};
use std::io;
use std::path::Path;

/// A failure to get or read an image. Its text is meant for users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(pub(crate) String);

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// Returns an [`Error`] with a formatted message.
macro_rules! bail {
    ($($message:tt)*) => { return Err($crate::error::Error(format!($($message)*))) };
}
pub(crate) use bail;

impl Error {
    /// Returns a function that describes a failure to use a host file.
    pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self(format!("{}: {error}", path.display()))
    }

    /// Describes a failure to parse an archive. The cause may quote the archive.
    pub(crate) fn damaged(cause: impl Display) -> Self {
        Self(format!("it is truncated or damaged ({})", escape(cause.to_string())))
    }

    pub(crate) fn context(self, context: impl Display) -> Self {
        Self(format!("{context}: {self}"))
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

/// Makes untrusted text safe for a terminal, and shortens it.
pub(crate) fn escape(text: impl AsRef<[u8]>) -> String {
    let mut escaped = String::new();
    for (count, c) in String::from_utf8_lossy(text.as_ref()).chars().enumerate() {
        match c {
            _ if count == 300 => return escaped + "…",
            '"' | '\'' | '\\' => escaped.push(c),
            _ => escaped.extend(c.escape_debug()),
        }
    }
    escaped
}
