//! Repros: a saved case with its expected verdict, one TOML file each. The only file that this
//! library writes.

use super::erased::{AnyCase, Erased, typed};
use super::{text, value};
use crate::run::panic::catch;
use crate::run::planted::unknown_mutant;
use crate::run::scenario::{CaseFor, Scenario};
use checkers::Anomaly;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use thiserror::Error;
use world::{Case, Digest, Mutant};

/// The version of the repro format that this code writes, and the only one that it reads.
pub const REPRO_VERSION: u32 = 1;

/// The largest repro that is read, in bytes.
pub const MAX_BYTES: u64 = 16 << 20;

/// Whether the bug is still there.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It must still fail, with the same signature.
    Open,
    /// It must hold, and every placed fault must find its event.
    Fixed,
}

/// A saved case.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Repro<C> {
    /// [`REPRO_VERSION`].
    pub version: u32,
    /// Whether it must still fail.
    pub status: Status,
    /// `checker / class` of the anomaly, and its place where it has one.
    pub signature: String,
    /// What was wrong, for a person.
    pub message: String,
    /// The digest of the trace, in hexadecimal: equal for equal code.
    pub digest: String,
    /// The version of Tribunal that wrote it.
    pub tribunal: String,
    /// Where it runs, if not on the heap engine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine: Option<String>,
    /// The case.
    pub case: C,
}

/// What is known of a repro before its scenario is.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Header {
    /// [`REPRO_VERSION`].
    pub version: u32,
    /// Where it runs, if not on the heap engine.
    #[serde(default)]
    pub engine: Option<String>,
    /// The case's own header.
    pub case: CaseHeader,
}

/// What is known of a case before its scenario is.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct CaseHeader {
    /// The version of the case format.
    pub version: u32,
    /// The scenario's name.
    pub scenario: String,
}

/// A file that cannot be read or written, or does not say what it must.
#[derive(Debug, Error)]
pub enum ReproError {
    /// The file or its folder.
    #[error("{}: {source}", path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// What the system says.
        source: std::io::Error,
    },
    /// Its text.
    #[error("{}: {reason}", path.display())]
    Text {
        /// Which.
        path: PathBuf,
        /// Where, and what was expected.
        reason: String,
    },
}

const HEADER: &str = "\
# A case that Tribunal saved: commit it to git. `cargo test` runs it before anything else, and
# `tribunal replay` tells its story. An open one must still fail, a fixed one must hold.
";

/// Whether this is a CI machine, which never writes to the source tree.
#[expect(clippy::disallowed_methods, reason = "where repros go hangs on it")]
pub fn in_ci() -> bool {
    std::env::var("CI").is_ok_and(|value| !value.is_empty() && value != "false" && value != "0")
}

/// A digest in words and files.
pub fn hex(digest: u64) -> String {
    format!("{digest:016x}")
}

impl<C> Repro<C> {
    /// The same of another case.
    pub(crate) fn map<D, E>(self, to: impl FnOnce(C) -> Result<D, E>) -> Result<Repro<D>, E> {
        let Self { version, status, signature, message, digest, tribunal, engine, case } = self;
        let case = to(case)?;
        Ok(Repro { version, status, signature, message, digest, tribunal, engine, case })
    }
}

impl<C: Serialize> Repro<C> {
    /// A new one, of a bug that is there.
    pub fn open(anomaly: &Anomaly, digest: u64, case: C) -> Self {
        Self {
            version: REPRO_VERSION,
            status: Status::Open,
            signature: anomaly.signature(),
            message: anomaly.to_string(),
            digest: hex(digest),
            tribunal: env!("CARGO_PKG_VERSION").to_owned(),
            engine: None,
            case,
        }
    }

    /// The same, for this engine.
    #[must_use]
    pub fn on(self, engine: Option<&str>) -> Self {
        Self { engine: engine.map(str::to_owned), ..self }
    }

    /// Its text.
    ///
    /// # Errors
    /// If the case cannot be written as TOML: says which type does not fit.
    pub fn to_text(&self) -> Result<String, String> {
        let body = toml::to_string(self).map_err(|error| error.to_string())?;
        Ok(format!("{HEADER}{body}"))
    }
}

/// The name of a repro: a short hash of its text.
pub fn id(text: &str) -> String {
    use std::hash::Hasher as _;
    let mut digest = Digest::default();
    digest.write(text.as_bytes());
    format!("{:08x}", digest.value() >> 32)
}

/// Where the repros of a scenario, or of a planted bug in it, stand below `root`.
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

/// Writes a repro into a folder, under its id.
///
/// # Errors
/// If the folder or the file cannot be written.
pub fn save(folder: &Path, text: &str) -> Result<PathBuf, ReproError> {
    write(&folder.join(format!("{}.toml", id(text))), text)
}

/// A name beside a file, under which it is written before it takes its place. Each call has one of
/// its own: two runs that write the same file at once must not write into each other's.
pub fn beside(path: &Path) -> PathBuf {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let (process, call) = (std::process::id(), CALLS.fetch_add(1, Ordering::Relaxed));
    let mut beside = path.to_owned();
    beside.as_mut_os_string().push(format!(".{process}-{call}.part"));
    beside
}

/// Writes a repro beside its place and then renames it, so that no half of one is ever seen.
///
/// # Errors
/// If the folder or the file cannot be written.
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

/// As [`save`], unless an open repro of this signature and this engine stands in the folder
/// already: then that one is kept, and nothing is written. A fixed one does not count, for it
/// holds, but the same case never takes its place: that it was mended is not to be forgotten.
///
/// # Errors
/// As [`save`].
pub fn keep(folder: &Path, text: &str) -> Result<PathBuf, ReproError> {
    #[derive(PartialEq, Eq, Deserialize)]
    struct Signed {
        status: Status,
        signature: String,
        engine: Option<String>,
    }
    let signed = |text: &str| text::read::<Signed>(text).ok();
    let this = signed(text);
    let known =
        below(folder).into_iter().filter(|path| path.parent() == Some(folder)).find(|path| {
            let known = read(path).ok().and_then(|text| signed(&text));
            known.is_some() && known == this
        });
    let same = folder.join(format!("{}.toml", id(text)));
    let is_repro = |path: &PathBuf| read(path).is_ok_and(|text| signed(&text).is_some());
    known.or_else(|| Some(same).filter(is_repro)).map_or_else(|| save(folder, text), Ok)
}

/// Every repro file below a folder, in order of path. A folder that is not there has none.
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

/// The text of a repro file.
///
/// # Errors
/// If it cannot be read, is too large or is not text.
pub fn read(path: &Path) -> Result<String, ReproError> {
    let file = |source| ReproError::File { path: path.to_owned(), source };
    let refuse = |reason| ReproError::Text { path: path.to_owned(), reason };
    let mut text = Vec::new();
    // A device may have no end, and no length either.
    let bounded = File::open(path).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut text));
    if bounded.map_err(file)? as u64 > MAX_BYTES {
        return Err(refuse(format!("expected at most {MAX_BYTES} bytes")));
    }
    String::from_utf8(text).map_err(|_| refuse("not text: expected TOML".into()))
}

/// What a repro's text says before its scenario is known.
///
/// # Errors
/// Names the place and what was expected.
pub fn header(path: &Path, text: &str) -> Result<Header, ReproError> {
    let refuse = |reason: String| ReproError::Text { path: path.to_owned(), reason };
    let header: Header = text::read(text).map_err(|wrong| {
        let other = wrong.message == "missing field `version`";
        let what = if other { "this is no saved case: " } else { "" };
        refuse(format!("{what}{}", wrong.in_line(text)))
    })?;
    if header.version != REPRO_VERSION {
        return Err(refuse(format!("version {}: expected {REPRO_VERSION}", header.version)));
    }
    Ok(header)
}

/// A repro's text as a repro of a scenario.
///
/// # Errors
/// Names the place and what was expected.
pub fn parse<S: Scenario>(
    scenario: &S,
    path: &Path,
    text: &str,
) -> Result<Repro<CaseFor<S>>, ReproError> {
    parse_any(scenario, path, text)?.map(|case| Ok(typed::<S>(&case)))
}

pub(crate) fn parse_any(
    scenario: &dyn Erased,
    path: &Path,
    text: &str,
) -> Result<Repro<AnyCase>, ReproError> {
    parse_grown(scenario, path, text).map(|(repro, _)| repro)
}

/// As [`parse_any`], with the fields that the file lacks and the values that they were given.
pub(crate) fn parse_grown(
    scenario: &dyn Erased,
    path: &Path,
    text: &str,
) -> Result<(Repro<AnyCase>, Vec<String>), ReproError> {
    header(path, text)?;
    let refuse = |reason: String| ReproError::Text { path: path.to_owned(), reason };
    let mut new = Vec::new();
    let repro = text::read_with(text, |value| {
        let case = |case| text::parse_saved(scenario, case, &mut new).map_err(|e| e.within("case"));
        value::read::<Repro<toml::Value>>(value)?.map(case)
    });
    let repro = repro.map_err(|error| refuse(error.in_line(text)))?;
    validate(scenario, &repro.case).map_err(|reason| refuse(format!("case: {reason}")))?;
    Ok((repro, new))
}

fn validate(scenario: &dyn Erased, case: &AnyCase) -> Result<(), String> {
    case.check()?;
    if let Some(Mutant::Own(id)) = &case.mutant
        && scenario.mutant(id).is_none()
    {
        return Err(unknown_mutant(&scenario.name(), id));
    }
    // A scenario may panic on a case that it would never generate. That counts as a rejection.
    if catch(|| scenario.valid(case)).unwrap_or(false) {
        return Ok(());
    }
    Err("the scenario does not allow these nodes or calls (see its `Scenario::valid`)".into())
}

/// Whether a case is the same after its way through a file.
///
/// # Errors
/// Names the field that is not.
pub fn survives<Op, Config>(case: &Case<Op, Config>) -> Result<(), String>
where
    Op: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
    Config: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
{
    let text = toml::to_string(case).map_err(text::cannot)?;
    let back: Case<Op, Config> = toml::from_str(&text)
        .map_err(|error| format!("cannot be read back: {}", error.message()))?;
    text::differs(case, &back)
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
