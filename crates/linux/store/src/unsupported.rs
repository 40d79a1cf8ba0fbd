//! The entry points on systems other than Linux with the GNU C library.

use crate::Sweep;
use explorer::subject::Subject;
use explorer::{Budget, Verdict};
use std::io;
use std::path::Path;

pub use std::process::exit;

const WHY: &str = "sweeps of stores need 64-bit Linux with glibc: use a container";

/// Prepares a sweep, on Linux.
///
/// # Errors
/// Always, on this platform.
pub fn with_subject(
    _: &'static str,
    _: &Sweep,
    _: &Budget,
    _: &mut dyn FnMut(&dyn Subject),
) -> Result<(), String> {
    Err(WHY.to_owned())
}

/// Runs a saved case for a debugger, on Linux.
///
/// # Errors
/// Always, on this platform.
pub fn debug(_: &'static str, _: &Sweep, _: &Path, _: Option<usize>) -> Result<Verdict, String> {
    Err(WHY.to_owned())
}

/// Runs a store's processes, on Linux.
///
/// # Errors
/// Always, on this platform.
pub fn serve(_: &Sweep) -> io::Result<()> {
    Err(io::Error::other(WHY))
}
