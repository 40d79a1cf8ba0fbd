//! Caches programs that were built for only some scenarios, which is faster. Each is kept under the
//! scenarios' names, because the next build overwrites cargo's output.

use crate::flag::{self, BuildError};
use explorer::repro;
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Names the scenarios that a build is for, with commas between them.
pub const ONLY: &str = "TRIBUNAL_ONLY";

/// Builds a program for these scenarios, and says where it is kept: in `folder`, by this name and
/// theirs.
///
/// # Errors
/// When it does not build, or the folder cannot be written.
pub fn built(
    cargo: &mut Command,
    folder: &Path,
    name: &str,
    only: &str,
) -> Result<PathBuf, BuildError> {
    let at = |source| BuildError::Folder { folder: folder.to_owned(), source };
    let kept = folder.join(format!("{name}-{}", repro::id(only)));
    fs::create_dir_all(folder).map_err(at)?;
    // Whoever else builds for other scenarios has to wait, or it would take this one's place.
    let lock = File::create(folder.join("lock")).map_err(at)?;
    flock(&lock, FlockOperation::LockExclusive).map_err(|error| at(error.into()))?;
    let built = flag::built(cargo.env(ONLY, only), false)?;
    keep(&built, &kept).map_err(at)?;
    Ok(kept)
}

/// A copy of what was built, for the next build takes its place while it may still run.
fn keep(built: &Path, kept: &Path) -> io::Result<()> {
    let stamp = |path: &Path| fs::metadata(path).and_then(|file| file.modified());
    if stamp(kept).is_ok_and(|kept| stamp(built).is_ok_and(|built| built <= kept)) {
        return Ok(());
    }
    let beside = kept.with_extension(std::process::id().to_string());
    fs::copy(built, &beside)?;
    fs::rename(&beside, kept)
}
