//! Finds the image for this processor among an archive's indexes and manifests.

use crate::archive::{Archive, Location};
use crate::config::{Config, Document};
use crate::digest::Digest;
use crate::error::{Result, bail, escape};
use crate::limits;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// The one platform whose images can run.
pub const PLATFORM: &str =
    if cfg!(target_arch = "aarch64") { "linux/arm64" } else { "linux/amd64" };

/// An image whose layers have not been read yet.
pub(crate) struct Contents {
    pub(crate) config: Config,
    pub(crate) diff_ids: Vec<Digest>,
    pub(crate) layers: Vec<Location>,
}

/// An element of the `manifest.json` that `docker save` writes.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    config: String,
    layers: Option<Vec<String>>,
}

/// A manifest or an index, in the format of OCI or Docker.
#[derive(Deserialize)]
struct Manifest {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: Digest,
    platform: Option<Platform>,
    annotations: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
struct Platform {
    os: String,
    architecture: String,
    variant: Option<String>,
}

impl Descriptor {
    fn tag(&self) -> Option<&str> {
        Some(self.annotations.as_ref()?.get("org.opencontainers.image.ref.name")?)
    }

    /// Returns the level of the processor that the image needs, such as `v3`.
    fn variant(&self) -> &str {
        self.platform.as_ref().and_then(|platform| platform.variant.as_deref()).unwrap_or("v1")
    }
}

/// Finds the one image that has this tag and can run.
pub(crate) fn select(archive: &Archive, tag: Option<&str>) -> Result<Contents> {
    let mut search = Search { archive, visited: 0, platforms: BTreeSet::new() };
    let (saved, index) = (Location::Fixed("manifest.json"), Location::Fixed("index.json"));
    let mut found = Vec::new();
    match archive {
        Archive::Flat(_) => found.extend(search.manifest(&saved)?),
        Archive::Layout(_) => found = search.top_index(&index, tag)?,
        Archive::Tar { .. } => {
            let (has_saved, has_index) =
                (archive.open(&saved).is_ok(), archive.open(&index).is_ok());
            if has_saved {
                for image in archive.json::<Vec<Saved>>(&saved)?.0 {
                    let layers = image.layers.into_iter().flatten().map(Location::Member).collect();
                    found.extend(search.image(&Location::Member(image.config), layers)?);
                }
            } else if !has_index {
                bail!("it has no `manifest.json`: expected the output of `docker save`");
            }
            // `manifest.json` has only one platform of a multi-platform image.
            if found.is_empty() && has_index {
                found = search.top_index(&index, None)?;
            }
        }
    }
    found.dedup_by(|a, b| (&a.config, &a.diff_ids) == (&b.config, &b.diff_ids));
    match found.len() {
        0 if search.platforms.is_empty() => bail!("it contains no image"),
        0 => bail!("it is built for {}, and only {PLATFORM} can run", list(&search.platforms)),
        1 => Ok(found.remove(0)),
        count => bail!("it contains {count} images, and must contain only one"),
    }
}

fn list(names: &BTreeSet<String>) -> String {
    escape(Vec::from_iter(names.iter().map(String::as_str)).join(", "))
}

struct Search<'a> {
    archive: &'a Archive,
    visited: usize,
    /// The other platforms that were seen.
    platforms: BTreeSet<String>,
}

impl Search<'_> {
    fn top_index(&mut self, index: &Location, tag: Option<&str>) -> Result<Vec<Contents>> {
        let mut all = self.archive.json::<Manifest>(index)?.0.manifests.unwrap_or_default();
        let tags = BTreeSet::from_iter(all.iter().filter_map(Descriptor::tag).map(str::to_owned));
        match tag {
            Some(_) if tags.is_empty() => bail!("it has no tags"),
            Some(tag) if !tags.contains(tag) => bail!("it has no such tag, only {}", list(&tags)),
            Some(_) => all.retain(|descriptor| descriptor.tag() == tag),
            None if tags.len() > 1 && all.iter().any(|other| other.digest != all[0].digest) => {
                bail!("it contains several images, with the tags {}", list(&tags));
            }
            None => {}
        }
        let manifests = self.runnable(all);
        manifests.iter().filter_map(|location| self.manifest(location).transpose()).collect()
    }

    /// Keeps the manifests that may be for our platform, at its lowest variant. An archive often
    /// lacks the blobs of the others.
    fn runnable(&mut self, mut all: Vec<Descriptor>) -> Vec<Location> {
        all.retain(|manifest| {
            manifest
                .platform
                .as_ref()
                .is_none_or(|platform| self.accepts(&platform.os, &platform.architecture))
        });
        let lowest = all.iter().map(Descriptor::variant).min();
        let kept = all.iter().filter(|manifest| Some(manifest.variant()) == lowest);
        kept.map(|manifest| Location::Blob(manifest.digest.clone())).collect()
    }

    fn accepts(&mut self, os: &str, architecture: &str) -> bool {
        let platform = format!("{os}/{architecture}");
        // Attestations and signatures have no platform.
        if platform != PLATFORM && platform != "unknown/unknown" && platform != "/" {
            self.platforms.insert(platform.clone());
        }
        platform == PLATFORM
    }

    fn count(&mut self) -> Result<()> {
        self.visited += 1;
        if self.visited > limits::MANIFESTS {
            bail!("it has more than the limit of {} manifests", limits::MANIFESTS);
        }
        Ok(())
    }

    fn manifest(&mut self, location: &Location) -> Result<Option<Contents>> {
        self.count()?;
        let (manifest, _) = self.archive.json::<Manifest>(location)?;
        if let Some(config) = manifest.config {
            let layers =
                manifest.layers.into_iter().flatten().map(|layer| Location::Blob(layer.digest));
            return self.image(&Location::Blob(config.digest), layers.collect());
        }
        let manifests = self.runnable(manifest.manifests.unwrap_or_default());
        manifests.iter().find_map(|location| self.manifest(location).transpose()).transpose()
    }

    fn image(&mut self, config: &Location, layers: Vec<Location>) -> Result<Option<Contents>> {
        self.count()?;
        let (document, _) = self.archive.json::<Document>(config)?;
        let (os, architecture) = (document.os, document.architecture);
        if !self.accepts(&os.unwrap_or_default(), &architecture.unwrap_or_default()) {
            return Ok(None);
        }
        let diff_ids = document.rootfs.and_then(|rootfs| rootfs.diff_ids).unwrap_or_default();
        let (count, expected) = (layers.len(), diff_ids.len());
        if count != expected {
            bail!("its manifest and its configuration list {count} and {expected} layers");
        } else if count > limits::LAYERS {
            bail!("it has more than the limit of {} layers", limits::LAYERS);
        }
        let config = document.config.unwrap_or_default().normalize()?;
        Ok(Some(Contents { config, diff_ids, layers }))
    }
}
