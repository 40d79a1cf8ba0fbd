//! Opens the documents and layers of a tar archive or a directory.

use crate::config::clean;
use crate::digest::Digest;
use crate::error::{Error, Result, bail, escape};
use crate::layer::Metered;
use crate::limits;
use serde::de::DeserializeOwned;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom, Take};
use std::path::{Path, PathBuf};
use tar::EntryType;

/// The name of a document or a layer.
#[derive(Clone)]
pub(crate) enum Location {
    Fixed(&'static str),
    Blob(Digest),
    /// A name from `manifest.json`. It is only ever looked up among an archive's members.
    Member(String),
}

impl Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(name) => f.write_str(name),
            Self::Blob(digest) => write!(f, "blobs/sha256/{}", digest.hex()),
            Self::Member(name) => f.write_str(&escape(name)),
        }
    }
}

pub(crate) enum Member {
    File {
        offset: u64,
        size: u64,
    },
    /// Before Docker 25, `docker save` wrote a repeated layer as a symlink.
    Link(String),
}

/// The files that an image is read from.
pub(crate) enum Archive {
    Tar {
        file: File,
        members: BTreeMap<String, Member>,
    },
    Layout(PathBuf),
    /// The output of skopeo's `dir:` transport, which has the blobs beside the manifest.
    Flat(PathBuf),
}

impl Archive {
    /// Lists the members of an uncompressed archive, without reading their contents.
    pub(crate) fn scan(mut file: File) -> Result<Self> {
        let length = file.seek(SeekFrom::End(0)).map_err(Error::damaged)?;
        file.rewind().map_err(Error::damaged)?;
        let (allowance, mut members) = (Cell::new(limits::HEADER_BYTES), BTreeMap::new());
        let mut tar = tar::Archive::new(Metered { input: &file, allowance: &allowance });
        for (count, entry) in tar.entries_with_seek().map_err(Error::damaged)?.enumerate() {
            let entry = entry.map_err(|error| match count {
                0 => Error("it is not a tar archive".into()),
                _ => Error::damaged(error),
            })?;
            allowance.set(limits::HEADER_BYTES);
            let (name, target) = (entry.path_bytes(), entry.link_name_bytes().unwrap_or_default());
            let (name, target) = (String::from_utf8_lossy(&name), String::from_utf8_lossy(&target));
            let (offset, size) = (entry.raw_file_position(), entry.size());
            if count == limits::MEMBERS {
                bail!("it has more than {count} members: expected the output of `docker save`");
            } else if name.len().max(target.len()) > limits::PATH_BYTES {
                bail!("the path `{}` is too long", escape(&*name));
            } else if offset.saturating_add(size) > length {
                bail!("it is truncated in `{}`", escape(&*name));
            }
            let member = match entry.header().entry_type() {
                EntryType::Regular => Member::File { offset, size },
                EntryType::Symlink => Member::Link(clean(&format!("{name}/../{target}"))),
                EntryType::Link => Member::Link(clean(&target)),
                _ => continue,
            };
            members.insert(clean(&name), member);
        }
        Ok(Self::Tar { file, members })
    }

    pub(crate) fn open(&self, location: &Location) -> Result<Take<File>> {
        let path = match (self, location) {
            (Self::Tar { file, members }, _) => {
                let mut member = match location {
                    Location::Member(name) => members.get(&clean(name)),
                    _ => members.get(&format!("/{location}")),
                };
                for _ in 0..8 {
                    let Some(Member::Link(target)) = member else { break };
                    member = members.get(target);
                }
                let Some(&Member::File { offset, size }) = member else {
                    bail!("it has no file `{location}`");
                };
                let mut file = file.try_clone().map_err(Error::damaged)?;
                file.seek(SeekFrom::Start(offset)).map_err(Error::damaged)?;
                return Ok(file.take(size));
            }
            (_, Location::Member(_)) => bail!("it has no file `{location}`"),
            (Self::Flat(directory), Location::Blob(digest)) => directory.join(digest.hex()),
            (Self::Layout(directory) | Self::Flat(directory), _) => {
                directory.join(location.to_string())
            }
        };
        Ok(open_regular(&path)?.take(u64::MAX))
    }

    /// Reads a JSON document, and returns it with its digest.
    pub(crate) fn json<T: DeserializeOwned>(&self, location: &Location) -> Result<(T, Digest)> {
        let bytes = read_document(self.open(location)?, location)?;
        let digest = Digest::of(&bytes);
        if matches!(location, Location::Blob(expected) if *expected != digest) {
            bail!("`{location}` is damaged: its digest is {digest}");
        }
        match serde_json::from_slice(&bytes) {
            Ok(value) => Ok((value, digest)),
            Err(error) => bail!("`{location}` is invalid: {}", escape(error.to_string())),
        }
    }
}

/// Opens a file, unless it is a FIFO or a device, which could block forever.
pub(crate) fn open_regular(path: &Path) -> Result<File> {
    if !fs::metadata(path).map_err(Error::at(path))?.is_file() {
        bail!("{} is not a regular file", path.display());
    }
    File::open(path).map_err(Error::at(path))
}

pub(crate) fn read_document(input: impl Read, name: &dyn Display) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(limits::DOCUMENT_BYTES + 1).read_to_end(&mut bytes).map_err(Error::damaged)?;
    if bytes.len() as u64 > limits::DOCUMENT_BYTES {
        bail!("`{name}` is larger than the limit of {} MiB", limits::DOCUMENT_BYTES >> 20);
    }
    Ok(bytes)
}
