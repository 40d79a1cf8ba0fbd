//! The ways to name an image.

use crate::error::{Error, Result, bail, escape};
use std::fmt::{self, Display};
use std::path::{Path, PathBuf};

/// The place that an image comes from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// The output of `docker save`, which may be compressed.
    Archive(PathBuf),
    /// An OCI image layout.
    Layout {
        /// The directory that contains `index.json`.
        directory: PathBuf,
        /// The image's tag. A layout with one image needs none.
        tag: Option<String>,
    },
    /// A name for docker, podman or skopeo, such as `postgres:17`.
    Name(String),
    /// The name of an image that [`Build`](crate::Build) has made. It is never pulled.
    Built(String),
}

impl Source {
    /// Parses `docker-archive:FILE`, `oci:DIRECTORY:TAG` or a name. Paths are relative to `base`.
    pub fn parse(text: &str, base: &Path) -> Result<Self, Error> {
        match text.split_once(':') {
            Some(("docker-archive", "")) => bail!("expected a file after `docker-archive:`"),
            Some(("docker-archive", file)) => Ok(Self::Archive(base.join(file))),
            Some(("oci", rest)) => {
                // As in skopeo, the tag may contain a colon and the directory may not.
                let (directory, tag) = rest.split_once(':').unwrap_or((rest, ""));
                if directory.is_empty() {
                    bail!("expected a directory after `oci:`");
                }
                let tag = (!tag.is_empty()).then(|| tag.to_owned());
                Ok(Self::Layout { directory: base.join(directory), tag })
            }
            Some(("built", name)) if name.starts_with("//") => {
                repository(&name[2..]).map(|_| Self::Built(name[2..].to_owned()))
            }
            _ => repository(text).map(|_| Self::Name(text.to_owned())),
        }
    }
}

impl Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Archive(file) => write!(f, "docker-archive:{}", file.display()),
            Self::Layout { directory, tag: None } => write!(f, "oci:{}", directory.display()),
            Self::Layout { directory, tag: Some(tag) } => {
                write!(f, "oci:{}:{tag}", directory.display())
            }
            Self::Name(name) | Self::Built(name) => f.write_str(name),
        }
    }
}

/// Returns a name without its tag and digest. Refuses text that a tool could take for an option
/// or a transport.
pub(crate) fn repository(name: &str) -> Result<&str> {
    let is_word = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
            && word.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    };
    let (tagged, digest) = name.split_once('@').unwrap_or((name, "none"));
    let split = tagged.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
    let (repository, tag) = split.unwrap_or((tagged, "latest"));
    let (host, path) = repository.split_once('/').unwrap_or(("none", repository));
    let (host, port) = host.split_once(':').unwrap_or((host, "0"));
    let mut words = [host, tag].into_iter().chain(path.split('/')).chain(digest.split(':'));
    if !words.all(is_word) || port.parse::<u16>().is_err() {
        bail!(
            "`{}` is not an image: expected a name such as `postgres:17`, `docker-archive:FILE` \
             or `oci:DIRECTORY:TAG`",
            escape(name)
        );
    }
    Ok(repository)
}

/// Adds the registry that Docker assumes. Podman would ask the user, or fail.
pub(crate) fn qualify(name: &str) -> String {
    match name.split_once('/') {
        Some((host, _)) if host == "localhost" || host.contains(['.', ':']) => name.to_owned(),
        Some(_) => format!("docker.io/{name}"),
        None => format!("docker.io/library/{name}"),
    }
}
