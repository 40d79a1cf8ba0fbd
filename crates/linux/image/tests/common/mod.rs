//! Writes small container images for tests.
//!
//! Another crate includes this file with `#[path]`, and needs `serde_json`, `sha2` and `tar` as
//! dev-dependencies. A feature would make `cargo test` and `cargo build` each compile this crate
//! and all crates above it.

#![allow(dead_code)]

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::fs;
use std::path::Path;
use std::process::Command;
use tar::{EntryType, Header};

/// The modification time of every entry.
pub const MODIFIED: u64 = 1_700_000_000;

/// A layer. Names are written as they are given, even invalid ones.
#[derive(Clone, Default)]
pub struct Layer {
    entries: Vec<(Header, String, String, Vec<u8>)>,
}

impl Layer {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds an entry of any type, which root owns.
    pub fn entry(mut self, kind: EntryType, path: &str, target: &str, data: &[u8]) -> Self {
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(data.len() as u64);
        header.set_mtime(MODIFIED);
        self.entries.push((header, path.to_owned(), target.to_owned(), data.to_vec()));
        self.mode(if kind.is_dir() { 0o755 } else { 0o644 }).owner(0, 0)
    }

    pub fn file(self, path: &str, contents: impl AsRef<[u8]>) -> Self {
        self.entry(EntryType::Regular, path, "", contents.as_ref())
    }

    pub fn executable(self, path: &str, contents: impl AsRef<[u8]>) -> Self {
        self.file(path, contents).mode(0o755)
    }

    pub fn directory(self, path: &str) -> Self {
        self.entry(EntryType::Directory, path, "", b"")
    }

    pub fn symlink(self, path: &str, target: &str) -> Self {
        self.entry(EntryType::Symlink, path, target, b"")
    }

    pub fn hard_link(self, path: &str, target: &str) -> Self {
        self.entry(EntryType::Link, path, target, b"")
    }

    /// Removes a path of the lower layers.
    pub fn whiteout(self, path: &str) -> Self {
        let (parent, name) = path.rsplit_once('/').unwrap_or((".", path));
        self.file(&format!("{parent}/.wh.{name}"), "")
    }

    /// Removes the lower layers' contents of a directory.
    pub fn opaque(self, path: &str) -> Self {
        self.file(&format!("{path}/.wh..wh..opq"), "")
    }

    /// Adds a program of the host at `path`, and its libraries at their paths on the host.
    pub fn program(mut self, path: &str, host: impl AsRef<Path>) -> Self {
        let listing = Command::new("ldd").arg(host.as_ref()).output().expect("ldd is installed");
        for library in String::from_utf8_lossy(&listing.stdout).split_whitespace() {
            if library.starts_with('/') && self.entries.iter().all(|entry| entry.1 != library) {
                self = self.executable(library, fs::read(library).expect("ldd has found it"));
            }
        }
        self.executable(path, fs::read(host).expect("the program can be read"))
    }

    /// Sets the mode of the last entry.
    pub fn mode(self, mode: u32) -> Self {
        self.header(|header| header.set_mode(mode))
    }

    /// Sets the owner and group of the last entry.
    pub fn owner(self, owner: u32, group: u32) -> Self {
        self.header(|header| header.set_uid(owner.into()))
            .header(|header| header.set_gid(group.into()))
    }

    /// Changes the header of the last entry.
    pub fn header(mut self, change: impl FnOnce(&mut Header)) -> Self {
        change(&mut self.entries.last_mut().expect("the layer has an entry").0);
        self
    }

    /// Returns the layer as a tar archive.
    pub fn to_tar(&self) -> Vec<u8> {
        let mut tar = tar::Builder::new(Vec::new());
        for (header, path, target, data) in &self.entries {
            let mut header = header.clone();
            let fields = header.as_old_mut();
            for (kind, text, field) in [
                (EntryType::GNULongName, path, &mut fields.name),
                (EntryType::GNULongLink, target, &mut fields.linkname),
            ] {
                field.iter_mut().zip(text.bytes()).for_each(|(to, from)| *to = from);
                if text.len() > field.len() {
                    let long = Layer::new().entry(kind, "././@LongLink", "", text.as_bytes());
                    let long = long.to_tar();
                    tar.get_mut().extend(&long[..long.len() - 1024]);
                }
            }
            header.set_cksum();
            tar.append(&header, &data[..]).expect("writing to memory succeeds");
        }
        tar.into_inner().expect("writing to memory succeeds")
    }
}

/// An image for linux/amd64.
#[derive(Clone)]
pub struct Builder {
    /// The layers, as plain tar archives.
    pub layers: Vec<Vec<u8>>,
    /// The configuration document.
    pub document: Value,
}

impl Builder {
    /// Starts an image with Docker's settings, such as `json!({"Cmd": ["sh"], "User": "app"})`.
    pub fn new(settings: Value) -> Self {
        let rootfs = json!({"type": "layers", "diff_ids": []});
        let document =
            json!({"os": "linux", "architecture": "amd64", "config": settings, "rootfs": rootfs});
        Self { layers: Vec::new(), document }
    }

    pub fn layer(self, layer: Layer) -> Self {
        self.tar(layer.to_tar())
    }

    /// Adds any bytes as a layer, with their diff id.
    pub fn tar(mut self, tar: Vec<u8>) -> Self {
        let ids = self.document["rootfs"]["diff_ids"].as_array_mut().expect("set by `new`");
        ids.push(digest(&tar).into());
        self.layers.push(tar);
        self
    }

    /// Returns the members of an archive in the format of `docker save` before version 25.
    pub fn members(&self) -> Layer {
        let (mut members, mut names) = (Layer::new(), Vec::new());
        for (number, layer) in self.layers.iter().enumerate() {
            names.push(format!("{number}/layer.tar"));
            members = match self.layers[..number].iter().position(|other| other == layer) {
                Some(first) => members.symlink(&names[number], &format!("../{}", names[first])),
                None => members.file(&names[number], layer),
            };
        }
        let manifest = json!([{"Config": "config.json", "RepoTags": null, "Layers": names}]);
        let members = members.file("config.json", self.document.to_string());
        members.file("manifest.json", manifest.to_string())
    }

    /// Writes the image for `docker-archive:FILE`.
    pub fn write_archive(&self, file: impl AsRef<Path>) {
        fs::write(file, self.members().to_tar()).expect("the archive can be written");
    }

    /// Writes the image for `oci:DIRECTORY:TAG`. The layout keeps its other tags.
    pub fn write_layout(&self, directory: impl AsRef<Path>, tag: &str) {
        write_tag(directory.as_ref(), tag, self.write_manifest(directory.as_ref()));
    }

    /// Writes the image's blobs into a layout, and returns the descriptor of its manifest.
    pub fn write_manifest(&self, directory: &Path) -> Value {
        let layers = self.layers.iter().map(|tar| write_blob(directory, "layer.v1.tar", tar));
        let layers: Vec<_> = layers.collect();
        let config = write_blob(directory, "config.v1+json", self.document.to_string());
        let manifest = json!({"schemaVersion": 2, "config": config, "layers": layers});
        write_blob(directory, "manifest.v1+json", manifest.to_string())
    }
}

pub fn digest(bytes: impl AsRef<[u8]>) -> String {
    Sha256::digest(bytes)
        .iter()
        .fold("sha256:".to_owned(), |text, byte| format!("{text}{byte:02x}"))
}

/// Writes a blob into a layout, and returns its descriptor.
pub fn write_blob(directory: &Path, kind: &str, bytes: impl AsRef<[u8]>) -> Value {
    let (bytes, blobs) = (bytes.as_ref(), directory.join("blobs/sha256"));
    let (digest, kind) = (digest(bytes), format!("application/vnd.oci.image.{kind}"));
    fs::create_dir_all(&blobs).expect("the layout can be created");
    fs::write(blobs.join(&digest["sha256:".len()..]), bytes).expect("the blob can be written");
    json!({"mediaType": kind, "digest": digest, "size": bytes.len()})
}

/// Points a layout's tag at a manifest or an index.
pub fn write_tag(directory: &Path, tag: &str, mut descriptor: Value) {
    descriptor["annotations"] = json!({"org.opencontainers.image.ref.name": tag});
    let old = fs::read(directory.join("index.json")).unwrap_or_default();
    let old = serde_json::from_slice::<Value>(&old).unwrap_or_default();
    let mut manifests = old["manifests"].as_array().cloned().unwrap_or_default();
    manifests.retain(|other| other["annotations"] != descriptor["annotations"]);
    manifests.push(descriptor);
    let index = json!({"schemaVersion": 2, "manifests": manifests});
    for (name, value) in
        [("index.json", index), ("oci-layout", json!({"imageLayoutVersion": "1.0.0"}))]
    {
        fs::write(directory.join(name), value.to_string()).expect("the layout can be written");
    }
}
