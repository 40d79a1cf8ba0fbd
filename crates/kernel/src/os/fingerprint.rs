//! Fingerprints of what a simulation can learn from the host's files.

use super::files::{Entry, Environment, inspect, list, modified};
use node::mix;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

/// A file of more bytes is identified by its inode and its times.
const MAX_HASHED: u64 = 1 << 20;

/// What a run has learned about a path.
#[derive(Clone, Copy)]
pub(crate) enum Observation {
    /// Whether it exists, and its type, mode, size and link target.
    Status,
    /// Its modification time.
    Modified,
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
    let mut all = [Status, Modified, Contents, Listing, Source, Tree].into_iter();
    hash(all.find(|it| *it as u8 == kind).map(|it| observe(path, it).map_err(|it| it.kind())))
}

fn observe(path: &Path, kind: Observation) -> io::Result<u64> {
    let name_and_type = |path: &Path| -> io::Result<_> {
        Ok(inspect(path)?.map(|(entry, _)| hash((path, std::mem::discriminant(&entry)))))
    };
    let children = || list(path).map(|all| all.iter().map(|it| path.join(it)).collect::<Vec<_>>());
    Ok(match kind {
        Observation::Status => hash(inspect(path)?),
        Observation::Modified => hash(modified(path)),
        Observation::Contents => match fs::metadata(path)? {
            it if it.is_file() && it.len() <= MAX_HASHED => hash(fs::read(path)?),
            it => {
                hash((it.len(), it.ino(), it.mtime(), it.mtime_nsec(), it.ctime(), it.ctime_nsec()))
            }
        },
        Observation::Listing => {
            let all = Environment::current().kept_in_temporary(path).map_or_else(children, Ok)?;
            let visible = all.iter().filter_map(|it| name_and_type(it).transpose());
            hash(visible.collect::<io::Result<Vec<_>>>()?)
        }
        Observation::Source => hash(name_and_type(&path.canonicalize()?)?),
        Observation::Tree => {
            let mut sum = fs::metadata(path)?.mode().into();
            for child in children()? {
                let Some(status) = inspect(&child)? else { continue };
                let contents = match status.0 {
                    Entry::File { .. } => observe(&child, Observation::Contents)?,
                    Entry::Directory => observe(&child, Observation::Tree)?,
                    Entry::Symlink(_) => 0,
                };
                sum = mix(sum, hash((child, status, contents)));
            }
            sum
        }
    })
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
