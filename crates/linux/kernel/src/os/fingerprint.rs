//! Fingerprints of what a simulation can learn from the host's files.
//!
//! The disks that a system's setup produces are cached. `fs::reads` records which host paths that
//! setup has observed, and how. The cache stores a *fingerprint*, a hash, of each observation, and
//! uses the disks again only if all fingerprints are still the same.
//!
//! A fingerprint covers only the observed aspect, so that unrelated edits keep the cache valid. If
//! the setup has only listed a directory, a new entry counts, but an edit of a file in it does not.

use super::files::{Entry, Environment, inspect, list, modified};
use node::mix;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// A file of more bytes is identified by its inode and its times, because reading it is slow.
const MAX_HASHED: u64 = 1 << 20;

/// What a run has learned about a path.
#[derive(Clone, Copy)]
pub(crate) enum Observation {
    /// Whether it exists, and its type, mode, size and link target.
    Status,
    /// Its modification time.
    Modified,
    /// The bytes of a file.
    Contents,
    /// The names and types of its entries.
    Listing,
    /// The path and type to which it leads, as the source of a bind mount.
    Source,
    /// Everything below it.
    Tree,
}

/// Returns a number that changes whenever an observation of
/// [`host_reads`](crate::control::host_reads) would. Call this outside a simulation, and after
/// [`hide_outputs`](crate::hide_outputs). Only the numbers of one build are comparable.
pub fn host_fingerprint(path: &Path, kind: u8) -> u64 {
    use Observation::{Contents, Listing, Modified, Source, Status, Tree};

    let kinds = [Status, Modified, Contents, Listing, Source, Tree];
    let observation = kinds.into_iter().find(|known| *known as u8 == kind);

    // An error is a result like any other: the fingerprint changes when a missing file appears.
    let result = observation.map(|kind| observe(path, kind).map_err(|error| error.kind()));
    hash(result)
}

/// Makes an observation on the host, and hashes its result.
fn observe(path: &Path, kind: Observation) -> io::Result<u64> {
    match kind {
        Observation::Status => Ok(hash(inspect(path)?)),
        Observation::Modified => Ok(hash(modified(path))),
        Observation::Contents => hash_contents(path),
        Observation::Listing => hash_listing(path),
        Observation::Source => Ok(hash(hash_name_and_type(&path.canonicalize()?)?)),
        Observation::Tree => hash_tree(path),
    }
}

/// Hashes the bytes of a small regular file, or else the metadata that a write would change.
fn hash_contents(path: &Path) -> io::Result<u64> {
    let metadata = fs::metadata(path)?;
    if metadata.is_file() && metadata.len() <= MAX_HASHED {
        return Ok(hash(fs::read(path)?));
    }

    // A tool such as `cp -p` can set `mtime` back, but not `ctime`.
    Ok(hash((
        metadata.len(),
        metadata.ino(),
        metadata.mtime(),
        metadata.mtime_nsec(),
        metadata.ctime(),
        metadata.ctime_nsec(),
    )))
}

/// Hashes the names and types of the entries that a simulation sees in a directory.
fn hash_listing(directory: &Path) -> io::Result<u64> {
    // A simulation sees only a few entries of `/tmp`, so other programs' files there do not count.
    let entries = match Environment::current().kept_in_temporary(directory) {
        Some(kept) => kept,
        None => children(directory)?,
    };

    let mut visible = Vec::new();
    for path in &entries {
        if let Some(entry_hash) = hash_name_and_type(path)? {
            visible.push(entry_hash);
        }
    }
    Ok(hash(visible))
}

/// Hashes a directory's mode, and the path, status and contents of everything visible below it.
fn hash_tree(directory: &Path) -> io::Result<u64> {
    let mut sum = fs::metadata(directory)?.mode().into();
    for child in children(directory)? {
        let Some((entry, mode)) = inspect(&child)? else { continue };
        let contents = match entry {
            Entry::File { .. } => hash_contents(&child)?,
            Entry::Directory => hash_tree(&child)?,
            // A link is not followed, and `entry` already has its target.
            Entry::Symlink(_) => 0,
        };
        sum = mix(sum, hash((child, entry, mode, contents)));
    }
    Ok(sum)
}

/// Hashes a path and its file type. Returns `None` if a simulation sees nothing there.
fn hash_name_and_type(path: &Path) -> io::Result<Option<u64>> {
    let Some((entry, _mode)) = inspect(path)? else { return Ok(None) };
    Ok(Some(hash((path, std::mem::discriminant(&entry)))))
}

/// Returns the paths of a directory's entries.
fn children(directory: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(list(directory)?.iter().map(|name| directory.join(name)).collect())
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
