//! Names the files of saved cases, and reads and writes them.

use super::{ReproError, Status};
use crate::case::{text, upgrade};
use serde::Deserialize;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use world::Digest;

/// The maximum size of a repro file, in bytes.
pub const MAX_BYTES: u64 = 16 << 20;

/// Returns whether the `CI` environment variable is set. In CI, nothing is written to the source
/// tree.
#[expect(clippy::disallowed_methods, reason = "it decides where repros are saved")]
pub fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| !value.is_empty() && value != "false" && value != "0")
}

/// Returns a repro's id: a short hash of its text, the same in every release and on every platform.
pub fn id(text: &str) -> String {
    use std::hash::Hasher as _;
    let mut digest = Digest::default();
    digest.write(text.as_bytes());
    format!("{:08x}", digest.value() >> 32)
}

/// Returns the directory below `root` for the repros of a scenario, or of one of its mutants.
/// Special characters in the names are replaced, so the path cannot leave `root`.
pub fn folder(root: &Path, scenario: &str, mutant: Option<&str>) -> PathBuf {
    let plain = |name: &str| -> String {
        name.chars().map(|c| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' }).collect()
    };
    let parts = scenario.split("::").map(plain);
    match mutant {
        None => parts.fold(root.to_owned(), |path, part| path.join(part)),
        Some(mutant) => {
            let path = root.join("mutants");
            parts.fold(path, |path, part| path.join(part)).join(plain(mutant).trim_end_matches('-'))
        }
    }
}

/// Writes a repro into a directory, with the repro's id as the file name. Returns the path.
///
/// No repro is overwritten. If a file of that name holds the same case, its path is returned,
/// whatever its status. If it holds a different case, as after an edit, the new file gets another
/// name.
///
/// # Errors
/// If the directory or the file cannot be written.
pub fn save(folder: &Path, text: &str) -> Result<PathBuf, ReproError> {
    // A file that cannot be read or parsed holds no case, so it may be replaced.
    let case = |text: &str| text.parse::<toml::Table>().ok()?.remove("case");
    let mut name = id(text);
    loop {
        let path = folder.join(format!("{name}.toml"));
        match read(&path).ok().and_then(|old| case(&old)) {
            None => return write(&path, text),
            old if old == case(text) => return Ok(path),
            Some(_) => name = id(&name),
        }
    }
}

/// Writes a file atomically, and creates its parent directories. Returns the path.
///
/// # Errors
/// If the directory or the file cannot be written.
pub fn write(path: &Path, text: &str) -> Result<PathBuf, ReproError> {
    let write = || -> std::io::Result<()> {
        let folder = path.parent().unwrap_or(Path::new(""));
        fs::create_dir_all(folder)?;
        // `make_in` gives the file ordinary permissions; `tempfile_in` would make it private.
        let mut file = tempfile::Builder::new().make_in(folder, |name| File::create_new(name))?;
        file.as_file_mut().write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(path)?;
        Ok(())
    };
    write().map_err(|source| ReproError::File { path: path.to_owned(), source })?;
    Ok(path.to_owned())
}

/// Like [`save`], but returns the existing file if the directory already has an open repro with
/// this signature and engine. A fixed repro does not count as a duplicate, but is never
/// overwritten.
///
/// # Errors
/// See [`save`].
pub fn keep(folder: &Path, text: &str) -> Result<PathBuf, ReproError> {
    keep_unless(folder, text, &[])
}

/// Like [`keep`], but ignores the `stale` repros when it looks for a duplicate. They no longer fail
/// as they did when they were saved.
pub(crate) fn keep_unless(
    folder: &Path,
    text: &str,
    stale: &[PathBuf],
) -> Result<PathBuf, ReproError> {
    #[derive(Deserialize)]
    struct Identity {
        status: Status,
        signature: String,
        #[serde(default)]
        message: String,
        engine: Option<String>,
    }
    let identity = |text: &str| -> Option<Identity> { text::read(text).ok() };
    let Some(new) = identity(text) else { return save(folder, text) };

    let is_same = |old: Identity| {
        old.status == new.status
            && old.engine == new.engine
            && upgrade::signature::is_duplicate(
                &old.signature,
                &old.message,
                &new.signature,
                &new.message,
            )
    };

    let is_candidate = |path: &PathBuf| path.parent() == Some(folder) && !stale.contains(path);
    // If several files have this signature, prefer the one that holds this exact case.
    let own = folder.join(format!("{}.toml", id(text)));
    let known = [own]
        .into_iter()
        .chain(below(folder))
        .filter(is_candidate)
        .find(|path| read(path).ok().and_then(|text| identity(&text)).is_some_and(is_same));
    known.map_or_else(|| save(folder, text), Ok)
}

/// Returns every repro file below a directory, sorted by path. A missing directory has none.
pub fn below(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        let Ok(entries) = fs::read_dir(&folder) else { continue };
        for path in entries.flatten().map(|entry| entry.path()) {
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "toml") {
                found.push(path);
            }
        }
    }
    found.sort();
    found
}

/// Reads the text of a repro file.
///
/// # Errors
/// If it cannot be read, is too large or is not text.
pub fn read(path: &Path) -> Result<String, ReproError> {
    let file = |source| ReproError::File { path: path.to_owned(), source };
    let invalid = |reason| ReproError::Text { path: path.to_owned(), reason };
    let mut text = Vec::new();
    // Bound the read itself: a device may be endless and report no length.
    let bounded = File::open(path).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut text));
    if bounded.map_err(file)? as u64 > MAX_BYTES {
        return Err(invalid(format!("expected at most {MAX_BYTES} bytes")));
    }
    String::from_utf8(text).map_err(|_| invalid("not text: expected TOML".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ids are file names in users' repositories, so they must never change.
    #[test]
    fn ids_are_stable() {
        assert_eq!([id(""), id("version = 1\nstatus = \"open\"\n")], ["58fb654f", "f93ddcda"]);
    }

    #[test]
    fn a_saved_repro_is_an_ordinary_file_and_the_only_one() {
        let folder = tempfile::tempdir().expect("a directory");
        let saved = save(&folder.path().join("new"), "text").expect("it is writable");
        let plain = folder.path().join("plain");
        fs::write(&plain, "").expect("it is writable");
        let permissions = |path| fs::metadata(path).expect("it exists").permissions();
        assert_eq!(permissions(&saved), permissions(&plain));
        assert_eq!(fs::read_dir(folder.path().join("new")).expect("it exists").count(), 1);
    }
}
