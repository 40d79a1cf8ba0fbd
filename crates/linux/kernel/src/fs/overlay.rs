//! Directory entries, including those that are imported from the host or an image on first use.
//!
//! Only names, types, permissions and contents come from the host. Inode numbers, owners, listing
//! order and timestamps are simulated, except that Python's library sources keep their real
//! modification times.

use super::container::{ImageEntry, ImageNode};
use super::inode::Lower;
use super::{Body, Directory, FileSystem, LONG_AGO, Mount};
use crate::credentials::Ownership;
use crate::errno::{Errno, fail};
use crate::file::{File, errno};
use crate::id::{Ino, Slot};
use crate::memory::Timespec;
use crate::os::files::{self as host, Entry};
use crate::os::fingerprint::Observation;
use crate::os::hidden::is_installed;
use node::mix;
use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::PathBuf;

/// The length of the longest name, in bytes.
const NAME_MAX: usize = 255;

impl FileSystem {
    /// Looks up a name in a directory.
    pub(super) fn entry(&mut self, directory: Ino, name: &[u8]) -> Result<Option<Ino>, Errno> {
        let entry = self.load_entry(directory, name)?;
        Ok(entry.inspect(|inode| self.observe(*inode, Observation::Status)))
    }

    /// Like [`entry`](Self::entry), for a caller that learns only the type of an existing entry.
    fn load_entry(&mut self, directory: Ino, name: &[u8]) -> Result<Option<Ino>, Errno> {
        if name.len() > NAME_MAX {
            return fail(libc::ENAMETOOLONG);
        }
        let Directory { entries, lower, imported, .. } = self[directory].directory()?;
        if let Some(inode) = entries.get(name) {
            return Ok(Some(*inode));
        }
        let Some(lower) = lower.as_ref().filter(|_| !imported.contains_key(name)) else {
            return Ok(None);
        };
        let slot = Slot { directory, name: name.to_vec() };
        let inode = match *lower {
            Lower::Host(ref host) => {
                let path = host.join(OsStr::from_bytes(name));
                let imported = self.import(&slot, path.clone());
                if !matches!(imported, Ok(Some(_))) {
                    self.observe_path(&path, Observation::Status);
                }
                imported?
            }
            Lower::Image(nodes, index) => {
                let child = nodes[index].children().and_then(|children| children.get(name));
                child.map(|child| self.import_node(directory, nodes, *child))
            }
        };
        self.set_original(slot, inode)?;
        Ok(inode)
    }

    /// Sets an entry that predates the simulation, so that no power loss removes it.
    pub(super) fn set_original(&mut self, slot: Slot, inode: Option<Ino>) -> Result<(), Errno> {
        self.set_entry(&slot, inode);
        if let Some((inode, disk)) = inode.zip(self.disk_of(slot.directory)) {
            disk.names.add_durable(slot.clone(), inode);
        }
        self[slot.directory].directory()?.imported.insert(slot.name, inode);
        Ok(())
    }

    /// Notes that an inode of the host's overlay is not the work of a program.
    pub(super) fn mark_original(&mut self, inode: Ino) {
        if self[inode].mount == Mount::Overlay
            && let Some(slot) = self.name(inode).cloned()
            && let Ok(directory) = self[slot.directory].directory()
        {
            directory.imported.entry(slot.name).or_default().get_or_insert(inode);
        }
    }

    /// Returns all entries of a directory, sorted by name.
    pub(super) fn entries(&mut self, directory: Ino) -> Result<Vec<(Vec<u8>, Ino)>, Errno> {
        // A temporary directory has some of the host's entries, but no lower directory.
        self.observe(directory, Observation::Listing);
        let names: Vec<Vec<u8>> = match self[directory].directory()?.lower.clone() {
            None => Vec::new(),
            Some(Lower::Host(ref path)) => {
                self.observe_path(path, Observation::Listing);
                host::list(path).map_err(errno)?.into_iter().map(|name| name.into_vec()).collect()
            }
            Some(Lower::Image(nodes, index)) => {
                nodes[index].children().into_iter().flatten().map(|child| child.0.clone()).collect()
            }
        };
        for name in names {
            self.load_entry(directory, &name)?;
        }
        self[directory].directory()?.lower = None;
        Ok(self[directory].directory()?.entries.clone().into_iter().collect())
    }

    /// Returns a name's position in directory listings. It is at least 2, and fits an `off_t`.
    pub(super) fn listing_position(&self, directory: Ino, name: &[u8]) -> u64 {
        (hash(mix(self.seed, self[directory].number), name) >> 2) + 2
    }

    /// Returns a new inode for a file of the host, which is to get the name `slot`.
    pub(super) fn import(&mut self, slot: &Slot, path: PathBuf) -> Result<Option<Ino>, Errno> {
        let Some((entry, mut mode)) = host::inspect(&path).map_err(errno)? else { return Ok(None) };
        let number = number(&self.slot_path(slot));
        // Python recompiles its library if the sources' mtimes differ from those in its cache.
        let is_library = path.extension().is_some_and(|extension| extension == "py")
            && (is_installed(&path) || self.is_host_tree(slot.directory));
        let seconds = is_library.then(|| host::modified(&path)).flatten();
        let time = seconds.map_or(LONG_AGO, |seconds| Timespec { seconds, nanos: 0 });
        let origin = self.reads.is_some().then(|| (path.clone(), is_library));
        let mut kept = Vec::new();
        let body = match entry {
            Entry::File { len } => Body::File(File::on_host(path, len)),
            Entry::Symlink(target) => Body::Symlink(target.into_os_string().into_vec()),
            Entry::Directory => match self.host.kept_in_temporary(&path) {
                Some(paths) => {
                    (kept, mode) = (paths, 0o1777);
                    Body::directory(None)
                }
                None => Body::directory(Some(Lower::Host(path))),
            },
        };
        let inode = self.push(body, self[slot.directory].mount, number, mode, time);
        (self[inode].volume, self[inode].owner) = (self[slot.directory].volume, Ownership::HOST);
        self.set_entry(slot, Some(inode));
        if let Some((reads, (path, shows_time))) = self.reads.as_mut().zip(origin) {
            reads.origins.insert(inode, super::reads::Origin { path, shows_time });
        }
        for path in kept {
            let name = path.file_name().unwrap_or_default().as_bytes().to_vec();
            if let Some(kept) = self.import(&Slot { directory: inode, name }, path)? {
                self.mark_original(kept);
            }
        }
        Ok(Some(inode))
    }

    /// Returns whether a directory is at the same path as on the host.
    fn is_host_tree(&self, directory: Ino) -> bool {
        self[directory].volume == Default::default()
            && !self.is_within(directory, self.mount_points)
    }

    /// Returns the inode of an image's file, in the mount of a directory.
    pub(super) fn import_node(
        &mut self,
        directory: Ino,
        nodes: &'static [ImageNode],
        index: usize,
    ) -> Ino {
        let (node, mount, volume) = (&nodes[index], self[directory].mount, self[directory].volume);
        let linked = self.containers.files.get(&(volume, index)).copied();
        if let Some(inode) = linked.filter(|inode| !self.is_removed(*inode)) {
            return inode;
        }
        let body = match &node.entry {
            ImageEntry::Directory(_) => Body::directory(Some(Lower::Image(nodes, index))),
            ImageEntry::File { path, len } => Body::File(File::on_host(path.clone(), *len)),
            ImageEntry::Symlink(target) => Body::Symlink(target.clone()),
            ImageEntry::Fifo => Body::Fifo,
        };
        let time = Timespec { seconds: node.modified, nanos: 0 };
        let id = self.push(body, mount, 1 << 30 | index as u64, node.mode, time);
        let inode = &mut self[id];
        (inode.volume, inode.owner, inode.is_from_image) = (volume, node.owner, true);
        if matches!(node.entry, ImageEntry::File { .. }) {
            self.containers.files.insert((volume, index), id);
        }
        id
    }
}

/// Returns an inode number for a path. It does not depend on what else has been imported.
pub(super) fn number(path: &[u8]) -> u64 {
    hash(0, path) >> 16 | 1 << 48
}

fn hash(key: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(key, |hash, byte| mix(hash, u64::from(*byte)))
}
