//! The cache of prepared disks. They may contain secrets, so only their owner can read them.
//!
//! An entry is one file: a label, a newline, its contents, and a checksum. It is renamed into place
//! when it is complete, and one that is damaged counts as absent.

use crate::cache::Cache;
use crate::digest::Digest;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The most bytes of all entries. Those that were used longest ago make room.
const MAX_BYTES: u64 = 4_000_000_000;
/// The start of the name of an unfinished entry, and the age at which its writer must have died.
const PARTIAL: (&str, Duration) = ("partial-", Duration::from_secs(600));

/// The prepared disks in a [`Cache`].
pub struct Disks {
    directory: PathBuf,
    limit: u64,
}

impl Cache {
    /// Returns its prepared disks.
    pub fn disks(&self) -> Disks {
        Disks { directory: self.path().join("disks"), limit: MAX_BYTES }
    }
}

fn checksum(parts: &[&[u8]]) -> [u8; 4] {
    let mut crc = flate2::Crc::new();
    parts.iter().for_each(|part| crc.update(part));
    crc.sum().to_le_bytes()
}

fn is_partial(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PARTIAL.0))
}

impl Disks {
    fn path(&self, key: &str) -> PathBuf {
        self.directory.join(Digest::of(key).hex())
    }

    /// Returns the contents of an entry, unless it is absent or damaged.
    pub fn get(&self, key: &str) -> Option<Vec<u8>> {
        let mut bytes = fs::read(self.path(key)).ok()?;
        let sum = bytes.split_off(bytes.len().checked_sub(4)?);
        let start = bytes
            .iter()
            .position(|byte| *byte == b'\n')
            .filter(|_| sum == checksum(&[key.as_bytes(), &bytes]))?;
        #[expect(clippy::disallowed_types, reason = "it only orders the evictions")]
        let _touched =
            File::open(self.path(key)).and_then(|it| it.set_modified(std::time::SystemTime::now()));
        bytes.drain(..=start);
        Some(bytes)
    }

    /// Adds or replaces an entry, whose contents are these parts.
    pub fn put(&self, key: &str, label: &str, parts: &[&[u8]]) -> io::Result<()> {
        fs::create_dir_all(&self.directory)?;
        #[cfg(unix)]
        fs::set_permissions(&self.directory, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
        let mut file = tempfile::NamedTempFile::with_prefix_in(PARTIAL.0, &self.directory)?;
        let label = label.replace('\n', " ") + "\n";
        let parts = [&[key.as_bytes(), label.as_bytes()], parts].concat();
        parts[1..].iter().try_for_each(|part| file.write_all(part))?;
        file.write_all(&checksum(&parts))?;
        file.persist(self.path(key))?;
        let mut room = self.limit;
        for (age, path, bytes) in self.files() {
            match room.checked_sub(bytes) {
                _ if is_partial(&path) && age < PARTIAL.1 => {}
                Some(left) if !is_partial(&path) => room = left,
                // Another command may be removing it too.
                _ => _ = fs::remove_file(path),
            }
        }
        Ok(())
    }

    /// Returns the age, the path and the size of each of its own files, the newest first.
    fn files(&self) -> Vec<(Duration, PathBuf, u64)> {
        let describe = |entry: fs::DirEntry| {
            let (path, metadata) = (entry.path(), entry.metadata().ok()?);
            let is_own =
                is_partial(&path) || Digest::from_hex(entry.file_name().to_str()?).is_some();
            is_own.then_some((
                metadata.modified().ok()?.elapsed().unwrap_or_default(),
                path,
                metadata.len(),
            ))
        };
        let mut files: Vec<_> = fs::read_dir(&self.directory)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(describe)
            .collect();
        files.sort();
        files
    }

    /// Returns the label and the size of each entry.
    pub fn list(&self) -> Vec<(String, u64)> {
        let label = |path| BufReader::new(File::open(path).ok()?.take(4096)).lines().next()?.ok();
        let entries = self.files().into_iter().filter(|(_, path, _)| !is_partial(path));
        entries.map(|(_, path, bytes)| (label(path).unwrap_or_default(), bytes)).collect()
    }

    /// Removes all entries, and returns the number of bytes freed.
    pub fn clear(&self) -> io::Result<u64> {
        self.files().into_iter().map(|(_, path, bytes)| fs::remove_file(path).map(|()| bytes)).sum()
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
