//! Where Tribunal comes from: for the packages that `init` writes, and for what is built on demand.

use crate::exit::Failure;
use std::fmt;
use std::path::{Path, PathBuf};

/// The workspace that this program was built from.
const CHECKOUT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Where cargo finds the crate `tribunal`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Source {
    /// A folder.
    Path(PathBuf),
    /// A repository, and the commit if one is named.
    Git(String, Option<String>),
    /// A registry that has this version: that of crates.io, or the one with this index.
    Version(String, Option<String>),
}

impl Source {
    /// That of this program. A path is taken where nothing else is known, for it can go away.
    ///
    /// # Errors
    /// When it was built from a folder that is gone.
    pub fn own() -> Result<Self, Failure> {
        match installed().or_else(Self::published) {
            Some(source) => Ok(source),
            None => Self::in_folder(Path::new(CHECKOUT)).ok_or_else(|| {
                Failure::file(format!(
                    "{CHECKOUT}: Tribunal's sources are no longer here: give --tribunal SOURCE"
                ))
            }),
        }
    }

    /// That of a published crate: cargo knows where it was taken from, or is told by whoever builds
    /// it. Those have names that were free on the registry.
    pub fn published() -> Option<Self> {
        let is_published = env!("CARGO_PKG_NAME") != "cli";
        let version = || Self::Version(env!("CARGO_PKG_VERSION").to_owned(), None);
        is_published.then(|| installed().unwrap_or_else(version))
    }

    /// What somebody types: a folder, a repository's address, or a version.
    ///
    /// # Errors
    /// Says what was expected.
    pub fn typed(text: &str) -> Result<Self, String> {
        if text.contains("://") || text.starts_with("git@") {
            let (url, rev) = text.split_once('#').unzip();
            return Ok(Self::Git(url.unwrap_or(text).to_owned(), rev.map(str::to_owned)));
        }
        if text.starts_with(|c: char| c.is_ascii_digit()) && !Path::new(text).exists() {
            return Ok(Self::Version(text.to_owned(), None));
        }
        Self::in_folder(Path::new(text)).ok_or_else(|| {
            "expected a clone of Tribunal, a repository's address (https://…#COMMIT) or a version"
                .to_owned()
        })
    }

    /// The crate in a clone, or in a folder of its own.
    fn in_folder(folder: &Path) -> Option<Self> {
        let holds = |folder: &PathBuf| {
            let manifest = std::fs::read_to_string(folder.join("Cargo.toml")).unwrap_or_default();
            let manifest: toml::Table = manifest.parse().unwrap_or_default();
            let package = manifest.get("package").and_then(|package| package.get("name"));
            package.and_then(toml::Value::as_str) == Some("tribunal")
        };
        let found = [folder.join("crates/tribunal"), folder.to_owned()].into_iter().find(holds)?;
        found.canonicalize().ok().map(Self::Path)
    }
}

/// As a manifest has it.
impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |text: &str| toml::Value::from(text).to_string();
        match self {
            Self::Path(path) => write!(f, "path = {}", text(&path.to_string_lossy())),
            Self::Git(url, None) => write!(f, "git = {}", text(url)),
            Self::Git(url, Some(rev)) => write!(f, "git = {}, rev = {}", text(url), text(rev)),
            Self::Version(version, None) => write!(f, "version = {}", text(version)),
            Self::Version(version, Some(index)) => {
                write!(f, "version = {}, registry-index = {}", text(version), text(index))
            }
        }
    }
}

/// Where `cargo install` has found this program, unless that was a folder.
fn installed() -> Option<Source> {
    let program = std::env::current_exe().ok()?;
    let list = std::fs::read_to_string(program.parent()?.parent()?.join(".crates.toml")).ok()?;
    let list: toml::Table = list.parse().ok()?;
    let name = program.file_name()?.to_str()?;
    let has = |programs: &toml::Value| {
        programs
            .as_array()
            .is_some_and(|all| all.iter().any(|program| program.as_str() == Some(name)))
    };
    let (package, _) = list.get("v1")?.as_table()?.iter().find(|(_, programs)| has(programs))?;
    source_of(package)
}

/// The source in what cargo calls an installed package: `cli 0.1.0 (git+https://…#COMMIT)`.
fn source_of(package: &str) -> Option<Source> {
    let (name, source) = package.strip_suffix(')')?.split_once(" (")?;
    let index =
        source.strip_prefix("registry+").or(source.starts_with("sparse+").then_some(source));
    if let Some(index) = index {
        let other = !index.contains("/crates.io-index") && !index.contains("//index.crates.io");
        let version = name.split_once(' ')?.1.to_owned();
        return Some(Source::Version(version, other.then(|| index.to_owned())));
    }
    let (url, rev) = source.strip_prefix("git+")?.split_once('#')?;
    let url = url.split_once('?').map_or(url, |(url, _)| url);
    Some(Source::Git(url.to_owned(), Some(rev.to_owned())))
}

#[cfg(feature = "built-in")]
pub(crate) use again::fetched;

#[cfg(feature = "built-in")]
mod again {
    use super::{CHECKOUT, Source, installed};
    use crate::Failure;
    use std::path::Path;
    use std::process::Command;

    /// Sees to it that the sources are there, for what is built from them. Cargo throws away what
    /// it has cloned once it was not used for some months, and puts it in the same place again. If
    /// there is nowhere to fetch it from, whoever needs it says so.
    ///
    /// # Errors
    /// When it cannot be fetched.
    pub(crate) fn fetched() -> Result<(), Failure> {
        if Path::new(CHECKOUT).join("Cargo.lock").is_file() {
            return Ok(());
        }
        let Some(source @ Source::Git(..)) = installed() else { return Ok(()) };
        eprintln!("fetching Tribunal's sources again: {source}");
        let room = std::env::temp_dir().join(format!("tribunal-sources-{}", std::process::id()));
        let fetched = fetch(&source, &room);
        // It holds nothing but a manifest.
        let _ = std::fs::remove_dir_all(&room);
        fetched.map_err(|why| Failure::file(format!("{source} cannot be fetched: {why}")))
    }

    /// Makes cargo look at a package that depends on it.
    fn fetch(source: &Source, room: &Path) -> Result<(), String> {
        let manifest = format!(
            "[package]\nname = \"sources\"\nedition = \"2024\"\n\n[dependencies]\n\
             tribunal = {{ {source} }}\n\n[workspace]\n"
        );
        let write = |name: &str, text: &str| std::fs::write(room.join(name), text);
        std::fs::create_dir_all(room.join("src"))
            .and_then(|()| write("Cargo.toml", &manifest))
            .and_then(|()| write("src/lib.rs", ""))
            .map_err(|error| format!("{}: {error}", room.display()))?;
        let mut cargo = Command::new(env!("CARGO"));
        let output = cargo.current_dir(room).args(["generate-lockfile", "--quiet"]).output();
        let output = output.map_err(|error| format!("cannot run cargo: {error}"))?;
        match output.status.success() {
            true => Ok(()),
            false => Err(String::from_utf8_lossy(&output.stderr).trim_end().to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Source, source_of};

    #[test]
    fn cargo_says_where_a_program_comes_from() {
        let git = |rev: &str| Some(Source::Git("https://a/b".to_owned(), Some(rev.to_owned())));
        assert_eq!(source_of("cli 0.1.0 (git+https://a/b#12ab)"), git("12ab"));
        assert_eq!(source_of("cli 0.1.0 (git+https://a/b?branch=main#12ab)"), git("12ab"));
        assert_eq!(source_of("cli 0.1.0 (path+file:///a)"), None);
        let version = |index: Option<&str>| {
            Some(Source::Version("0.2.0".to_owned(), index.map(str::to_owned)))
        };
        let crates_io =
            "tribunal-cli 0.2.0 (registry+https://github.com/rust-lang/crates.io-index)";
        assert_eq!(source_of(crates_io), version(None));
        let own = "sparse+https://a/index/";
        assert_eq!(source_of(&format!("tribunal-cli 0.2.0 ({own})")), version(Some(own)));
    }
}
