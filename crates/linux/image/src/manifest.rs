//! Finds the image for this processor among an archive's indexes and manifests.
//!
//! In OCI's terms, an *index* lists manifests or further indexes, often one for each platform. A
//! *manifest* names the configuration and the layers of one image. `docker save` also writes a
//! `manifest.json` in a format of its own.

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

/// A reference to a blob: an index, a manifest, a configuration or a layer.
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

    /// Returns the level of the processor that the image needs, such as `v3`. A platform that names
    /// none needs the lowest. Returns `None` if the descriptor has no platform.
    fn variant(&self) -> Option<&str> {
        let platform = self.platform.as_ref()?;
        Some(platform.variant.as_deref().unwrap_or("v1"))
    }
}

/// Finds the one image that has this tag and can run.
pub(crate) fn select(archive: &Archive, tag: Option<&str>) -> Result<Contents> {
    let mut search = Search { archive, visited: 0, platforms: BTreeSet::new() };
    let saved = Location::Fixed("manifest.json");
    let index = Location::Fixed("index.json");

    let mut found = Vec::new();
    match archive {
        Archive::Flat(_) => found.extend(search.read_manifest(&saved)?),
        Archive::Layout(_) => found = search.read_top_index(&index, tag)?,
        Archive::Tar { .. } => {
            let has_saved = archive.open(&saved).is_ok();
            let has_index = archive.open(&index).is_ok();
            if has_saved {
                let (images, _) = archive.json::<Vec<Saved>>(&saved)?;
                for image in images {
                    let layers = image.layers.into_iter().flatten().map(Location::Member).collect();
                    found.extend(search.read_image(&Location::Member(image.config), layers)?);
                }
            } else if !has_index {
                bail!("it has no `manifest.json`: expected the output of `docker save`");
            }
            // `manifest.json` has only one platform of a multi-platform image.
            if found.is_empty() && has_index {
                found = search.read_top_index(&index, None)?;
            }
        }
    }

    // An archive may list one image several times, as with several tags.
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

/// A walk through an archive's indexes and manifests.
struct Search<'a> {
    archive: &'a Archive,
    /// The number of documents read, which is limited because the archive is untrusted.
    visited: usize,
    /// The other platforms that were seen.
    platforms: BTreeSet<String>,
}

impl Search<'_> {
    /// Returns the runnable images of the outermost index, or only those with `tag`.
    fn read_top_index(&mut self, index: &Location, tag: Option<&str>) -> Result<Vec<Contents>> {
        let (index, _) = self.archive.json::<Manifest>(index)?;
        let mut all = index.manifests.unwrap_or_default();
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
        let mut images = Vec::new();
        for location in &manifests {
            images.extend(self.read_manifest(location)?);
        }
        Ok(images)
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

        // A descriptor without a platform may be an image, an index or an artifact such as a
        // signature. Only its blob can tell, so it is kept, but does not displace any variant.
        let lowest = all.iter().filter_map(Descriptor::variant).min();
        let kept = all
            .iter()
            .filter(|manifest| manifest.platform.is_none() || manifest.variant() == lowest);
        kept.map(|manifest| Location::Blob(manifest.digest.clone())).collect()
    }

    /// Returns whether a platform is ours, and records any other for the error message.
    fn accepts(&mut self, os: &str, architecture: &str) -> bool {
        let platform = format!("{os}/{architecture}");
        // Attestations and signatures have no platform.
        if platform != PLATFORM && platform != "unknown/unknown" && platform != "/" {
            self.platforms.insert(platform.clone());
        }
        platform == PLATFORM
    }

    /// Counts a document, and fails at the limit.
    fn count_visit(&mut self) -> Result<()> {
        self.visited += 1;
        if self.visited > limits::MANIFESTS {
            bail!("it has more than the limit of {} manifests", limits::MANIFESTS);
        }
        Ok(())
    }

    /// Returns the image of a manifest if it can run, or the first such image of a nested index.
    fn read_manifest(&mut self, location: &Location) -> Result<Option<Contents>> {
        self.count_visit()?;
        let (manifest, _) = self.archive.json::<Manifest>(location)?;
        if let Some(config) = manifest.config {
            let layers =
                manifest.layers.into_iter().flatten().map(|layer| Location::Blob(layer.digest));
            return self.read_image(&Location::Blob(config.digest), layers.collect());
        }

        let manifests = self.runnable(manifest.manifests.unwrap_or_default());
        for location in &manifests {
            if let Some(image) = self.read_manifest(location)? {
                return Ok(Some(image));
            }
        }
        Ok(None)
    }

    /// Reads an image's configuration. Returns `None` if it is for another platform.
    fn read_image(&mut self, config: &Location, layers: Vec<Location>) -> Result<Option<Contents>> {
        self.count_visit()?;
        let (document, _) = self.archive.json::<Document>(config)?;
        let os = document.os.unwrap_or_default();
        let architecture = document.architecture.unwrap_or_default();
        if !self.accepts(&os, &architecture) {
            return Ok(None);
        }

        let diff_ids = document.rootfs.and_then(|rootfs| rootfs.diff_ids).unwrap_or_default();
        let count = layers.len();
        let expected = diff_ids.len();
        if count != expected {
            bail!("its manifest and its configuration list {count} and {expected} layers");
        } else if count > limits::LAYERS {
            bail!("it has more than the limit of {} layers", limits::LAYERS);
        }
        let config = document.config.unwrap_or_default().normalize()?;
        Ok(Some(Contents { config, diff_ids, layers }))
    }
}
