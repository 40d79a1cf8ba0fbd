//! Where Tribunal's sources come from: a checkout, a git repository or a registry.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// A source of the `tribunal` crate. It displays as the keys of a dependency in a manifest.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Source {
    /// The crate's directory.
    Path(PathBuf),
    /// A repository's URL and, optionally, a commit.
    Git(String, Option<String>),
    /// A version and, unless it is on crates.io, the registry's index.
    Version(String, Option<String>),
}

/// Returns the prefix of our package names: `tribunal-` in a registry, and nothing in a checkout.
fn prefix() -> &'static str {
    env!("CARGO_PKG_NAME").trim_end_matches("worker")
}

/// Returns the workspace that this program was built from or, if it is gone, where it was.
pub(super) fn checkout() -> Result<PathBuf, PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap_or(Path::new(""));
    if root.join("Cargo.lock").is_file() { Ok(root.to_owned()) } else { Err(root.to_owned()) }
}

impl Source {
    /// Returns the source of this program.
    ///
    /// # Errors
    /// Returns the path of the checkout if this program was built from one that is gone.
    pub fn own() -> Result<Self, PathBuf> {
        let local = || checkout().and_then(|root| Self::in_directory(&root).ok_or(root));
        Self::remote().map_or_else(local, Ok)
    }

    /// Returns the repository or registry that this program came from, if any.
    pub(super) fn remote() -> Option<Self> {
        let version = || Self::Version(env!("CARGO_PKG_VERSION").to_owned(), None);
        installed().or_else(|| (!prefix().is_empty()).then(version))
    }

    /// Finds the crate in a clone, or in its own directory.
    fn in_directory(directory: &Path) -> Option<Self> {
        let is_crate = |path: &PathBuf| {
            let manifest = read_toml(&path.join("Cargo.toml")).unwrap_or_default();
            let name = manifest.get("package").and_then(|package| package.get("name"));
            name.and_then(toml::Value::as_str) == Some("tribunal")
        };
        let candidates = [directory.join("crates/tribunal"), directory.to_owned()];
        candidates.into_iter().find(is_crate)?.canonicalize().ok().map(Self::Path)
    }

    /// Returns the arguments that make `cargo install` take one of our packages from here.
    pub(super) fn install_arguments(&self, package: &str) -> Vec<String> {
        let mut arguments = vec![format!("{}{package}", prefix())];
        match self {
            Self::Path(path) => {
                arguments.push(format!("--path={}", path.with_file_name(package).display()));
            }
            Self::Git(url, rev) => {
                arguments.push(format!("--git={url}"));
                arguments.extend(rev.iter().map(|rev| format!("--rev={rev}")));
            }
            Self::Version(version, index) => {
                arguments.push(format!("--version=={version}"));
                arguments.extend(index.iter().map(|index| format!("--index={index}")));
            }
        }
        arguments
    }
}

/// Parses a directory, a repository's URL with an optional `#COMMIT`, or a version.
impl FromStr for Source {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.contains("://") || text.starts_with("git@") {
            let (url, rev) = text.split_once('#').unzip();
            return Ok(Self::Git(url.unwrap_or(text).to_owned(), rev.map(str::to_owned)));
        }
        if text.starts_with(|c: char| c.is_ascii_digit()) && !Path::new(text).exists() {
            return Ok(Self::Version(text.to_owned(), None));
        }
        Self::in_directory(Path::new(text)).ok_or(
            "expected a clone of Tribunal, a repository's URL (https://…#COMMIT) or a version",
        )
    }
}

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

/// Returns the file name of an executable on this platform.
pub fn executable(name: &str) -> String {
    format!("{name}{}", std::env::consts::EXE_SUFFIX)
}

fn read_toml(path: &Path) -> Option<toml::Table> {
    std::fs::read_to_string(path).ok()?.parse().ok()
}

/// Looks this program up in the list that `cargo install` keeps. An on-demand build is listed under
/// its name without the suffix that tells builds apart.
fn installed() -> Option<Source> {
    let program = std::env::current_exe().ok()?;
    let list = read_toml(&program.parent()?.parent()?.join(".crates.toml"))?;
    let name = program.file_stem()?.to_str()?;
    let name =
        if program.parent()?.ends_with("on-demand") { name.rsplit_once('-')?.0 } else { name };
    let is_ours = |bin: &toml::Value| bin.as_str() == Some(&executable(name));
    let mut packages = list.get("v1")?.as_table()?.iter();
    let (package, _) =
        packages.find(|(_, bins)| bins.as_array().is_some_and(|all| all.iter().any(is_ours)))?;
    source_of(package)
}

/// Parses a package id such as `cli 0.1.0 (git+https://…#COMMIT)`.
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

#[cfg(test)]
mod tests {
    use super::{Source, source_of};

    #[test]
    fn package_ids_are_parsed() {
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
