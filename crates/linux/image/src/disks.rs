//! The cache of prepared disks, which saves a system's slow setup from running in every command.
//!
//! *Prepared disks* are the files that setup steps such as `initdb` leave on the simulated
//! machines. Here they are opaque bytes under a key. They may contain secrets, so only their owner
//! can read them.
//!
//! An *entry* is one file, named by the hash of its key. It has a label for listings, a newline,
//! the contents, and a checksum. That also covers the key, so a file under a wrong name is invalid.
//!
//! Several commands may use the cache at once, without a lock. So an entry is written as a
//! *partial* file, and renamed into place when it is complete. A damaged entry counts as absent,
//! because the disks can always be prepared again. A file's modification time is its last use, and
//! the least recently used entries are evicted when the cache is full.

use crate::cache::Cache;
use crate::digest::Digest;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The limit on the total size of the entries.
const MAX_BYTES: u64 = 4_000_000_000;
/// The start of a partial file's name.
const PARTIAL_PREFIX: &str = "partial-";
/// The age at which a partial file's writer is assumed to have died.
const ABANDONED_AFTER: Duration = Duration::from_secs(600);
/// The size of the CRC-32 at the end of an entry.
const CHECKSUM_LEN: usize = 4;
/// The most bytes that are read for a label. A damaged file may have no newline.
const MAX_LABEL_LEN: u64 = 4096;

/// The prepared disks in a [`Cache`].
pub struct Disks {
    directory: PathBuf,
    limit: u64,
}

/// An entry or a partial file. The derived order puts the most recently used first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct CachedFile {
    /// The time since it was last used.
    age: Duration,
    path: PathBuf,
    bytes: u64,
}

impl CachedFile {
    /// Describes a file, unless it has vanished. A name that the cache would not have chosen also
    /// gives `None`, so that nobody else's file is ever removed.
    fn describe(entry: fs::DirEntry) -> Option<Self> {
        let path = entry.path();
        let metadata = entry.metadata().ok()?;
        let is_own = is_partial(&path) || Digest::from_hex(entry.file_name().to_str()?).is_some();
        if !is_own {
            return None;
        }

        let age = metadata.modified().ok()?.elapsed().unwrap_or_default();
        Some(Self { age, path, bytes: metadata.len() })
    }

    /// Reads the label, without verifying the checksum.
    fn label(&self) -> Option<String> {
        let start = File::open(&self.path).ok()?.take(MAX_LABEL_LEN);
        BufReader::new(start).lines().next()?.ok()
    }
}

impl Cache {
    /// Returns its prepared disks.
    pub fn disks(&self) -> Disks {
        Disks { directory: self.path().join("disks"), limit: MAX_BYTES }
    }
}

fn checksum(parts: &[&[u8]]) -> [u8; CHECKSUM_LEN] {
    let mut crc = flate2::Crc::new();
    for part in parts {
        crc.update(part);
    }
    crc.sum().to_le_bytes()
}

fn is_partial(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PARTIAL_PREFIX))
}

impl Disks {
    fn path(&self, key: &str) -> PathBuf {
        self.directory.join(Digest::of(key).hex())
    }

    /// Returns the contents of an entry, unless it is absent or damaged.
    pub fn get(&self, key: &str) -> Option<Vec<u8>> {
        let mut bytes = fs::read(self.path(key)).ok()?;
        let stored_sum = bytes.split_off(bytes.len().checked_sub(CHECKSUM_LEN)?);
        let label_end = bytes.iter().position(|byte| *byte == b'\n')?;
        if stored_sum != checksum(&[key.as_bytes(), &bytes]) {
            return None;
        }

        // Mark the entry as used. If that fails, it is only evicted sooner.
        #[expect(clippy::disallowed_types, reason = "it only orders the evictions")]
        let _touched = File::open(self.path(key))
            .and_then(|file| file.set_modified(std::time::SystemTime::now()));

        bytes.drain(..=label_end);
        Some(bytes)
    }

    /// Adds or replaces an entry, whose contents are these parts.
    pub fn put(&self, key: &str, label: &str, parts: &[&[u8]]) -> io::Result<()> {
        fs::create_dir_all(&self.directory)?;
        #[cfg(unix)]
        fs::set_permissions(&self.directory, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;

        let mut file = tempfile::NamedTempFile::with_prefix_in(PARTIAL_PREFIX, &self.directory)?;
        let label = label.replace('\n', " ") + "\n";
        file.write_all(label.as_bytes())?;
        for part in parts {
            file.write_all(part)?;
        }
        let covered = [&[key.as_bytes(), label.as_bytes()], parts].concat();
        file.write_all(&checksum(&covered))?;
        file.persist(self.path(key))?;

        self.evict();
        Ok(())
    }

    /// Removes abandoned partial files, and each entry that does not fit beside the newer ones.
    fn evict(&self) {
        let mut free_bytes = self.limit;
        for file in self.files() {
            if is_partial(&file.path) {
                // Another command may still be writing it.
                if file.age < ABANDONED_AFTER {
                    continue;
                }
            } else if file.bytes <= free_bytes {
                free_bytes -= file.bytes;
                continue;
            }

            // Errors are ignored, because another command may be removing it too.
            _ = fs::remove_file(file.path);
        }
    }

    /// Returns the cache's own files, the most recently used first.
    fn files(&self) -> Vec<CachedFile> {
        let Ok(entries) = fs::read_dir(&self.directory) else { return Vec::new() };
        let mut files: Vec<_> = entries.flatten().filter_map(CachedFile::describe).collect();
        files.sort();
        files
    }

    /// Returns the label and the size of each entry.
    pub fn list(&self) -> Vec<(String, u64)> {
        let entries = self.files().into_iter().filter(|file| !is_partial(&file.path));
        entries.map(|file| (file.label().unwrap_or_default(), file.bytes)).collect()
    }

    /// Removes all entries, and returns the number of bytes freed.
    pub fn clear(&self) -> io::Result<u64> {
        let mut freed = 0;
        for file in self.files() {
            fs::remove_file(file.path)?;
            freed += file.bytes;
        }
        Ok(freed)
    }
}

#[test]
fn the_entry_that_was_used_longest_ago_makes_room() -> io::Result<()> {
    let directory = tempfile::tempdir()?;
    let disks = Disks { directory: directory.path().to_owned(), limit: 250 };
    let abandoned = directory.path().join("partial-1");
    for key in ["a", "b"] {
        disks.put(key, key, &[&[7; 100]])?;
        File::open(disks.path(key))?.set_modified(std::time::UNIX_EPOCH)?;
    }
    File::create(&abandoned)?.set_modified(std::time::UNIX_EPOCH)?;
    assert_eq!(disks.get("a"), Some(vec![7; 100]));
    disks.put("c", "c", &[&[7; 100]])?;
    assert_eq!(["a", "b", "c"].map(|key| disks.get(key).is_some()), [true, false, true]);
    assert!(!abandoned.exists());
    Ok(())
}
