//! Where Tribunal's sources come from: a checkout, a git repository or a registry.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;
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
    if env!("CARGO_PKG_NAME").starts_with("tribunal-") { "tribunal-" } else { "" }
}

/// Returns the workspace that this program was built from or, if it is gone, where it was.
pub(super) fn checkout() -> Result<PathBuf, PathBuf> {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let crates = package.ancestors().find(|directory| directory.ends_with("crates"));
    let root = crates.and_then(Path::parent).unwrap_or(package);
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

    /// Returns whether only this machine can fetch the source.
    pub fn is_local(&self) -> bool {
        match self {
            Self::Path(_) => true,
            Self::Git(url, _) | Self::Version(_, Some(url)) => url.contains("file://"),
            Self::Version(_, None) => false,
        }
    }

    /// For an unchanged clone whose commit is in its `origin` repository, returns that repository
    /// and commit.
    pub fn upstream(&self) -> Option<Self> {
        let Self::Path(path) = self else { return None };
        let git = |arguments: &str| {
            let output = Command::new("git").args(arguments.split(' ')).current_dir(path).output();
            let output = output.ok().filter(|output| output.status.success())?;
            Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
        };
        // A copy of the sources may lie, untracked, inside some other repository.
        git("ls-files --error-unmatch Cargo.toml")?;
        git("status --porcelain --untracked-files=no").filter(String::is_empty)?;
        git("branch --remotes --contains HEAD --list origin/*")
            .filter(|branches| !branches.is_empty())?;
        let url = cargo_url(&git("remote get-url origin")?)?;
        Some(Self::Git(without_password(&url), Some(git("rev-parse HEAD")?)))
            .filter(|source| !source.is_local())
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

/// Returns a repository's URL in a form that cargo accepts, which excludes `user@host:path`.
/// Returns `None` if the text is not a URL.
fn cargo_url(text: &str) -> Option<String> {
    if text.contains("://") {
        return Some(text.to_owned());
    }
    let (host, path) = text.split_once(':')?;
    (host.contains('@') && !host.contains('/')).then(|| format!("ssh://{host}/{path}"))
}

/// Removes the credentials from an HTTP URL, because they must not end up in a manifest.
fn without_password(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://").filter(|parts| parts.0.starts_with("http"))
    else {
        return url.to_owned();
    };
    let host_starts =
        rest[..rest.find('/').unwrap_or(rest.len())].rfind('@').map_or(0, |at| at + 1);
    format!("{scheme}://{}", &rest[host_starts..])
}

/// Parses a directory, a repository's URL with an optional `#COMMIT`, or a version.
impl FromStr for Source {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (url, rev) = text.split_once('#').unzip();
        if let Some(url) = cargo_url(url.unwrap_or(text)) {
            return Ok(Self::Git(url, rev.map(str::to_owned)));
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
    use super::*;

    #[test]
    fn a_clone_is_replaced_by_its_origin_only_if_that_has_the_same_sources() {
        let clone = tempfile::tempdir().expect("a directory");
        let git = |arguments: &str| {
            let mut command = Command::new("git");
            command.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
            let output = command.args(arguments.split(' ')).current_dir(&clone).output();
            assert!(output.expect("git runs").status.success(), "{arguments}");
        };
        let url = || match Source::Path(clone.path().to_owned()).upstream() {
            Some(Source::Git(url, Some(rev))) if rev.len() >= 40 => Some(url),
            _ => None,
        };
        std::fs::write(clone.path().join("Cargo.toml"), "").expect("a file");
        ["init", "add .", "commit -m first"].into_iter().for_each(git);
        git("remote add origin https://user:token@example.com/a/b");
        assert_eq!(url(), None, "the commit was never pushed");
        git("update-ref refs/remotes/origin/main HEAD");
        assert_eq!(url().as_deref(), Some("https://example.com/a/b"));
        git("remote set-url origin git@example.com:a/b.git");
        assert_eq!(url().as_deref(), Some("ssh://git@example.com/a/b.git"));
        for local in ["/srv/tribunal", "file:///srv/tribunal"] {
            git(&format!("remote set-url origin {local}"));
            assert_eq!(url(), None);
        }
        git("remote set-url origin https://example.com/a/b");
        std::fs::write(clone.path().join("Cargo.toml"), "# changed").expect("a file");
        assert_eq!(url(), None);
    }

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
