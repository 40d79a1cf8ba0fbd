//! Recovery of a log file with one record on each line.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

/// Returns the bytes of the log in `folder`. A missing log is empty.
pub fn read(folder: &Path) -> io::Result<Vec<u8>> {
    match fs::read(folder.join("log")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        other => other,
    }
}

/// Passes records to `apply` until one is torn or `apply` rejects it, and returns the bytes of
/// those that were applied. A power loss can leave zeros in place of a record's bytes.
pub fn replay(bytes: &[u8], mut apply: impl FnMut(&str) -> Option<()>) -> &[u8] {
    let valid = bytes.split_inclusive(|byte| *byte == b'\n').map_while(|line| {
        let record = str::from_utf8(line).ok().filter(|text| !text.contains('\0'))?;
        apply(record.strip_suffix('\n')?).map(|()| line.len())
    });
    &bytes[..valid.sum()]
}

/// Replaces the log with `bytes`, and returns it for appending. A fresh copy is durable even if an
/// earlier sync of the old pages failed.
pub fn rewrite(folder: &Path, bytes: &[u8]) -> io::Result<File> {
    let fresh = folder.join("log.new");
    let mut log = File::create(&fresh)?;
    log.write_all(bytes)?;
    log.sync_all()?;
    fs::rename(fresh, folder.join("log"))?;
    File::open(folder)?.sync_all()?;
    Ok(log)
}
