//! Passes the images of the prepared disks, which `setup` creates, to other processes.
//!
//! A helper process that has prepared the disks returns them as bytes, which may be cached. The
//! fork servers, which run the cases, instead all map one file with the images, so that cases share
//! each page until they modify it.

use super::setup::PREPARED;
use kernel::Image;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;

/// A temporary file with the images. It is deleted when this is dropped.
pub(crate) struct StoredDisks {
    /// The name of each image, in the file's order.
    pub(crate) names: Vec<String>,
    /// The path at which other processes can open the file.
    pub(crate) path: PathBuf,
    /// The file has no name, so `path` goes through this descriptor, which must stay open.
    _file: File,
}

fn names() -> Vec<String> {
    PREPARED.get().into_iter().flat_map(BTreeMap::keys).cloned().collect()
}

/// Returns the images, in the order of [`names`].
fn images() -> Vec<Image> {
    PREPARED.get().into_iter().flat_map(BTreeMap::values).cloned().collect()
}

/// Returns the names and the bytes of the images, for another process.
pub(crate) fn export_disks() -> (Vec<String>, Vec<u8>) {
    (names(), Image::encode(&images()))
}

/// Joins the bytes of two results of [`export_disks`]. Equal pages are stored once.
pub(crate) fn join_disks(first: &[u8], second: &[u8]) -> Vec<u8> {
    let decode = |bytes: &[u8]| Image::decode(bytes).expect("a helper has just encoded the disks");
    Image::encode(&[decode(first), decode(second)].concat())
}

/// Makes the result of [`export_disks`] this process's images.
///
/// # Errors
/// If the bytes are damaged, as they can be in the cache.
pub(crate) fn import_disks(names: Vec<String>, bytes: &[u8]) -> Result<(), String> {
    // A test without steps may have no bytes at all.
    let images = if names.is_empty() { Some(Vec::new()) } else { Image::decode(bytes) };
    let images = images.ok_or("the prepared disks are damaged: clear Tribunal's cache")?;

    PREPARED.get_or_init(|| names.into_iter().zip(images).collect());
    Ok(())
}

/// Writes the images to a temporary file. Returns `None` if there are none.
pub(crate) fn store_disks() -> io::Result<Option<StoredDisks>> {
    let images = images();
    if images.is_empty() {
        return Ok(None);
    }

    let file = Image::store(&images)?;
    let path = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd());
    Ok(Some(StoredDisks { names: names(), path: path.into(), _file: file }))
}

/// Maps the images of another process, given the names and the path of its [`StoredDisks`].
pub(crate) fn map_disks(stored: Option<(Vec<String>, PathBuf)>) -> io::Result<()> {
    let mut images = BTreeMap::new();
    if let Some((names, path)) = stored {
        images.extend(names.into_iter().zip(Image::map(&File::open(path)?)?));
    }
    PREPARED.get_or_init(|| images);
    Ok(())
}

/// Returns the name and the hash of each image.
pub(crate) fn disk_hashes() -> Vec<(String, u64)> {
    let images = PREPARED.get().into_iter().flatten();
    images.map(|(name, image)| (name.clone(), image.digest())).collect()
}

#[test]
fn damaged_disks_are_an_error() {
    assert!(import_disks(vec!["disk".to_owned()], b"cut").is_err());
}
