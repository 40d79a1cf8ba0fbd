//! The container images of this process's trial.
//!
//! Images are loaded outside the simulation, and stay for the life of the process. The first run
//! pauses while a new one is loaded. Fork servers get the ids of all images, and open them before
//! they fork.

use crate::container::Container;
use crate::lifecycle::HealthTimes;
use crate::protocol::ImageName;
use kernel::{ImageNode, Ownership};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// An image's files and settings, for one user.
pub struct Image {
    /// A hash of its layers and settings.
    pub id: String,
    registry_digest: Option<String>,
    pub(in crate::execution) files: &'static [ImageNode],
    pub(in crate::execution) user: Ownership,
    pub(in crate::execution) groups: Vec<u32>,
    pub(in crate::execution) group_ids: BTreeMap<String, u32>,
    pub(in crate::execution) health: HealthTimes,
    pub(in crate::execution) home: String,
    /// Its own settings, of which a [`Container`] can override each.
    pub(in crate::execution) defaults: Container,
    pub(in crate::execution) exposes_ports: bool,
    /// Whether it has `/bin/sh`.
    pub has_shell: bool,
}

struct Images {
    loaded: BTreeMap<ImageName, &'static Image>,
    /// The image for which the first run has paused, or why that could not be loaded.
    request: Option<Result<ImageName, String>>,
}

fn images() -> MutexGuard<'static, Images> {
    static IMAGES: Mutex<Images> = Mutex::new(Images { loaded: BTreeMap::new(), request: None });
    IMAGES.lock().unwrap_or_else(PoisonError::into_inner)
}

fn name_of(container: &Container) -> ImageName {
    let Container { image, user, label, .. } = container;
    ImageName {
        source: image.clone(),
        user: user.clone(),
        label: label.as_ref().unwrap_or(image).clone(),
    }
}

/// Returns a container's image if it is loaded.
pub fn find_image(container: &Container) -> Option<&'static Image> {
    images().loaded.get(&name_of(container)).copied()
}

/// Returns a container's image. The first run pauses until it is loaded.
pub(in crate::execution) fn await_image(
    container: &Container,
    is_first: bool,
) -> Result<&'static Image, String> {
    if is_first && find_image(container).is_none() {
        images().request = Some(Ok(name_of(container)));
        kernel::offer_snapshot();
        images().request.take().transpose()?;
    }
    find_image(container).ok_or("name its image in every run, before the clients start".into())
}

/// Loads a container's image, and shows the progress. Call this outside a simulation.
///
/// # Errors
/// If the image cannot be found or read.
pub fn load_image(container: &Container) -> Result<&'static Image, String> {
    load(name_of(container), None)
}

/// Loads the image for which the first run has paused.
pub(in crate::execution) fn serve_request() {
    let Some(Ok(name)) = images().request.take() else { return };
    let failure = load(name, None).err();
    images().request = failure.map(Err);
}

fn load(name: ImageName, id: Option<&str>) -> Result<&'static Image, String> {
    if let Some(image) = images().loaded.get(&name) {
        return Ok(image);
    }
    let image = &*Box::leak(Box::new(cache::read(&name, id)?));
    images().loaded.insert(name, image);
    Ok(image)
}

/// Returns the id of each image, for another process.
pub(crate) fn export_images() -> Vec<(ImageName, String)> {
    images().loaded.iter().map(|(name, image)| (name.clone(), image.id.clone())).collect()
}

/// Takes over the result of [`export_images`].
pub(crate) fn import_images(ids: Vec<(ImageName, String)>) -> Result<(), String> {
    ids.into_iter().try_for_each(|(name, id)| load(name, Some(&id)).map(drop))
}

/// Returns the entries that the images have in a saved case's inputs: the id of each, and then its
/// digest in a registry if that is known.
pub(crate) fn image_inputs() -> Vec<(String, String)> {
    let entry = |(name, image): (&ImageName, &&Image)| {
        let digest = image.registry_digest.iter().map(|digest| format!(" {digest}"));
        (explorer::repro::image_input(&name.label), image.id.clone() + &digest.collect::<String>())
    };
    images().loaded.iter().map(entry).collect()
}

#[cfg(not(feature = "images"))]
mod cache {
    pub(super) fn read(_: &super::ImageName, _: Option<&str>) -> Result<super::Image, String> {
        Err("a container needs the feature `images` of the crate `tribunal`".to_owned())
    }
}

#[cfg(feature = "images")]
mod cache {
    use super::{Container, HealthTimes, Image, ImageName, ImageNode, Ownership};
    use crate::container::Mount;
    use image::{Cache, Config, Error, Kind, Node, Source};
    use kernel::ImageEntry;

    /// Reads an image by its id, or else as the pinned case has recorded it, or else by its name.
    pub(super) fn read(name: &ImageName, id: Option<&str>) -> Result<Image, String> {
        let cache = Cache::user().map_err(|error| error.to_string())?;
        let recorded =
            id.map(str::to_owned).map_or_else(|| pinned(&name.label), |id| Ok(Some(id)))?;
        let found = find(&cache, &name.source, recorded.as_deref());
        let image = found.map_err(|error| error.to_string())?.ok_or_else(|| {
            let (source, cache) = (&name.source, cache.path().display());
            format!(
                "the recorded version of {source} is neither in {cache} nor in a registry: {}",
                recorded.unwrap_or_default()
            )
        })?;
        convert(image, name.user.as_deref()).map_err(|error| format!("{}: {error}", name.source))
    }

    /// Returns what the pinned case's inputs say about an image.
    fn pinned(source: &str) -> Result<Option<String>, String> {
        let Some(path) = process_pool::test_program::pinned() else { return Ok(None) };
        let text = explorer::repro::read(&path).map_err(|error| error.to_string())?;
        let missing = || format!("{}: this case has not recorded {source}", path.display());
        explorer::repro::recorded_image(&text, source).ok_or_else(missing).map(Some)
    }

    /// Finds an image. Returns `None` if the `recorded` one is nowhere.
    fn find(
        cache: &Cache,
        name: &str,
        recorded: Option<&str>,
    ) -> Result<Option<image::Image>, Error> {
        let load = |name: &str| {
            let source = Source::parse(name, "".as_ref())?;
            cache.load(&source, &mut |line| eprintln!("{}", checkers::field!("image", "{line}")))
        };
        let Some(recorded) = recorded else { return load(name).map(Some) };
        let (id, digest) = recorded.split_once(' ').unzip();
        let id = id.unwrap_or(recorded);
        match cache.find(id)? {
            None => Ok(Some(load(digest.unwrap_or(name))?).filter(|image| image.id == id)),
            found => Ok(found),
        }
    }

    fn convert(image: image::Image, user: Option<&str>) -> Result<Image, Error> {
        let tree = image.files()?;
        let account = image.account(&tree, user.unwrap_or(&image.config.user))?;
        let Config { entrypoint, command, directory, variables, health_check, stop_signal, .. } =
            image.config.clone();
        let image::HealthTimes { interval, timeout, start_period, start_interval, retries } =
            image.config.health_times;
        Ok(Image {
            health: HealthTimes { interval, timeout, start_period, start_interval, retries },
            group_ids: image.groups(&tree)?,
            has_shell: tree.resolve(b"/bin/sh").is_some(),
            files: tree.nodes.into_iter().map(convert_node).collect::<Vec<_>>().leak(),
            user: Ownership { user: account.user, group: account.group },
            groups: account.groups,
            home: account.home,
            exposes_ports: !image.config.tcp_ports.is_empty(),
            defaults: Container {
                entrypoint: Some(entrypoint),
                command: Some(command),
                directory: Some(directory),
                mounts: image.config.volumes.iter().map(Mount::volume).collect(),
                variables,
                health_check,
                stop_signal,
                ..Container::default()
            },
            id: image.id,
            registry_digest: image.registry_digest,
        })
    }

    fn convert_node(Node { mode, owner, group, modified, kind }: Node) -> ImageNode {
        let entry = match kind {
            Kind::Directory(children) => ImageEntry::Directory(children),
            Kind::File { path, size } => ImageEntry::File { path, len: size },
            Kind::Symlink(target) => ImageEntry::Symlink(target),
            Kind::Fifo => ImageEntry::Fifo,
        };
        ImageNode { mode, owner: Ownership { user: owner, group }, modified, entry }
    }
}
