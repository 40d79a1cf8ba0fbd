//! Saves and restores programs' changes to the files of a container image or of the host.
//!
//! The changes are stored as an `Image`: a list of directory entries, each of which names its
//! parent by index. A *top* is the root of the host's tree, of a container or of a volume. *Shared*
//! files are those that no machine's disk image contains.

use super::{Body, FileSystem, LONG_AGO, Mount, ROOT};
use crate::disk::{Change, Content, ContentLog, Entry, Image, Pages, Write};
use crate::id::{ContainerId, Id, Ino, Slot};
use crate::memory::Timespec;
use crate::os::fingerprint::Observation;
use crate::state::Kernel;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A walk that collects the changes on one disk.
struct Walk<'a> {
    fs: &'a mut FileSystem,
    entries: Vec<Entry>,
    /// The index in `entries` of each file's first name, to which its other hard links refer.
    first_names: BTreeMap<Ino, usize>,
    /// Whether the walk descends into other volumes on the same disk.
    crosses_volumes: bool,
}

impl FileSystem {
    /// Returns what has changed below a container's root.
    pub(super) fn changes(&mut self, root: Ino) -> Image {
        let mut walk = Walk::new(self, true);
        walk.visit(root, None, false);
        Image { entries: walk.entries, mode: None }
    }

    /// Returns the changes to shared files. Each top-level entry is named after one of the
    /// [`tops`](Self::tops).
    pub(super) fn shared_changes(&mut self) -> Image {
        let tops = self.tops();
        let mut seen = BTreeSet::new();
        let mut walk = Walk::new(self, false);
        for (name, top) in tops {
            if walk.fs[top].mount != Mount::System && !walk.fs.is_in_image(top) && seen.insert(top)
            {
                walk.add(None, name.into(), top, false);
            }
        }
        Image { entries: walk.entries, mode: None }
    }

    /// Returns each root and volume, with a name that is the same in every run of a system.
    fn tops(&self) -> Vec<(String, Ino)> {
        let mut tops = vec![("host".to_owned(), ROOT)];
        for (index, container) in self.containers.all.iter().enumerate() {
            tops.push((index.to_string(), container.root));
            for (number, (volume, own)) in container.volumes.iter().enumerate() {
                tops.push((format!("{index}.{number}"), self.current_volume(volume, *own)));
            }
        }
        tops
    }

    /// Returns whether a walk from the root of a disk reaches an inode.
    fn is_in_image(&self, inode: Ino) -> bool {
        let Some((_, slot)) = self[inode].names.first() else {
            return self[inode].mount != Mount::Overlay;
        };
        let parent = &self[slot.directory];
        let Body::Directory(directory) = &parent.body else { return false };
        directory.entries.get(&slot.name) == Some(&inode)
            && parent.mount == self[inode].mount
            && self.is_in_image(slot.directory)
    }
}

impl<'a> Walk<'a> {
    fn new(fs: &'a mut FileSystem, crosses_volumes: bool) -> Self {
        Self { fs, entries: Vec::new(), first_names: BTreeMap::new(), crosses_volumes }
    }

    /// Adds the changed entries of a directory. If `is_new`, the directory itself is new, so all of
    /// its entries count as changed.
    fn visit(&mut self, id: Ino, parent: Option<usize>, is_new: bool) {
        if is_new {
            // Load the entries that are still only in the lower directory.
            self.fs.entries(id).ok();
        }
        let Ok(directory) = self.fs[id].directory() else { return };
        let entries = directory.entries.clone();
        let originals = if is_new { BTreeMap::new() } else { directory.imported.clone() };
        for (name, original) in &originals {
            // Record a removal if the original entry is gone, or if a directory has replaced it. A
            // restore would otherwise merge the new directory with the original.
            let current = entries.get(name).copied();
            if original.is_some()
                && current != *original
                && current.is_none_or(|inode| self.fs[inode].is_directory())
            {
                let name = name.clone();
                let content = Content::Removed;
                self.entries.push(Entry { parent, name, mode: 0, metadata: None, content });
            }
        }
        for (name, inode) in entries {
            let is_new = originals.get(&name) != Some(&Some(inode));
            let may_enter = self.crosses_volumes || self.fs[inode].volume == self.fs[id].volume;
            if self.fs[inode].mount == self.fs[id].mount && may_enter {
                self.add(parent, name, inode, is_new);
            }
        }
    }

    /// Adds an inode if it has changed, or if it is a directory with changes below it.
    fn add(&mut self, parent: Option<usize>, name: Vec<u8>, id: Ino, is_new: bool) {
        let inode = &self.fs[id];
        let index = self.entries.len();
        let has_changed = is_new || inode.changed != inode.created;
        let content = match &inode.body {
            Body::Directory(_) => Content::Directory,
            _ if !has_changed => return,
            _ if self.first_names.contains_key(&id) => Content::HardLink(self.first_names[&id]),
            Body::File(file) if file.host_path().is_some() => {
                let mut pages = Pages::default();
                let bytes = file.read(0, u64::MAX).unwrap_or_default();
                if !bytes.is_empty() {
                    pages.apply(&Write::Data { offset: 0, bytes });
                }
                Content::File(Arc::new(pages))
            }
            Body::File(file) => Content::File(Arc::new(file.pages.clone())),
            Body::Symlink(target) => Content::Symlink(target.clone()),
            Body::Fifo => Content::Fifo,
            Body::ProcLink(_) | Body::Device(_) | Body::Socket => return,
        };
        let mode = inode.mode;
        let metadata = Some((inode.owner, inode.modified.seconds));
        self.entries.push(Entry { parent, name, mode, metadata, content });
        if has_changed {
            self.fs.observe(id, Observation::Status);
            self.fs.observe(id, Observation::Contents);
        }
        if !self.fs[id].is_directory() {
            self.first_names.entry(id).or_insert(index);
            return;
        }
        self.visit(id, Some(index), is_new);
        if !has_changed && self.entries.len() == index + 1 {
            self.entries.pop();
        }
    }
}

impl Kernel {
    /// Resets a container to the files of its image, and then applies `changes`. The result is
    /// durable.
    pub(super) fn restore_changes(&mut self, machine: Id, container: ContainerId, changes: &Image) {
        self.recreate_container(container);
        let Some(root) = self.fs.disk_root(machine) else { return };
        // An entry has no inode if it is removed, or if a mount hides it.
        let mut inodes: Vec<Option<Ino>> = Vec::new();
        for entry in &changes.entries {
            let directory = entry.parent.map_or(Some(root), |index| inodes[index]);
            let directory = directory.filter(|directory| self.fs.is_own(machine, *directory));
            inodes.push(directory.and_then(|directory| {
                self.restore_entry(Some(container), directory, entry, &inodes)
            }));
        }
    }

    /// Returns the changed files that no disk's image has.
    pub(crate) fn shared_files(&mut self) -> Image {
        for inode in self.fs.maps.inodes() {
            match self.fs[inode].mount {
                Mount::Overlay => self.collect_stores(Id::TEST, inode),
                Mount::Disk(machine) => self.collect_stores(machine, inode),
                Mount::System => {}
            }
        }
        self.fs.shared_changes()
    }

    /// Applies the [`shared_files`](Self::shared_files) of another run.
    pub(crate) fn restore_shared_files(&mut self, changes: &Image) {
        if changes.is_empty() {
            return;
        }
        // This mounts the aliases of the project and of the build directory.
        for path in [self.fs.host.working_directory.clone(), self.fs.host.program.clone()] {
            self.fs.portable(path.as_os_str());
        }
        let tops = self.fs.tops();
        let mut inodes = Vec::<Option<Ino>>::new();
        for entry in &changes.entries {
            inodes.push(match entry.parent {
                Some(index) => inodes[index]
                    .and_then(|directory| self.restore_entry(None, directory, entry, &inodes)),
                None => {
                    let top = tops.iter().find(|(name, _)| name.as_bytes() == entry.name);
                    top.map(|(_, top)| self.restore_top(*top, entry))
                }
            });
        }
    }

    /// Restores a root or a volume. It keeps its inode, to which the mounts refer.
    fn restore_top(&mut self, top: Ino, entry: &Entry) -> Ino {
        if let (Content::File(pages), Ok(file)) = (&entry.content, self.fs[top].file()) {
            *file = Default::default();
            file.replace(Pages::clone(pages));
            if let Some(disk) = self.fs.disk_of(top) {
                disk.files.insert(top, ContentLog::synced(pages.clone()));
            }
        }
        self.restore_metadata(top, entry);
        top
    }

    /// Applies one entry to `directory`. Returns its inode, or `None` if the entry is a removal or
    /// cannot be restored. `earlier` has the inodes of the preceding entries, for hard links.
    fn restore_entry(
        &mut self,
        container: Option<ContainerId>,
        directory: Ino,
        entry: &Entry,
        earlier: &[Option<Ino>],
    ) -> Option<Ino> {
        let old = self.fs.entry(directory, &entry.name).ok()?;
        let slot = Slot { directory, name: entry.name.clone() };
        let inode = match (&entry.content, old) {
            (Content::Removed, _) => {
                self.change_names(Id::TEST, Change::remove(slot, None));
                return None;
            }
            (Content::Directory, Some(old)) if self.fs[old].is_directory() => old,
            // An entry without metadata was imported from the host. If its directory is a symbolic
            // link here, follow the link, as `docker cp` does.
            (Content::Directory, Some(old))
                if entry.metadata.is_none() && self.fs[old].is_symlink() =>
            {
                let container = self.fs.containers.all[container?.0].clone();
                let inside = String::from_utf8_lossy(&self.fs.path(old)).into_owned() + "/.";
                self.fs.locate(&container, &inside).ok()?.directory
            }
            (content, _) => {
                let inode = match content {
                    Content::HardLink(first) => earlier[*first]?,
                    _ => self.fs.allocate_content(directory, content, entry.mode)?,
                };
                // A file that is a mount point stays one.
                self.fs[inode].volume = self.fs[old.unwrap_or(directory)].volume;
                self.change_names(Id::TEST, Change::create(slot, inode));
                inode
            }
        };
        self.restore_metadata(inode, entry);
        Some(inode)
    }

    fn restore_metadata(&mut self, inode: Ino, entry: &Entry) {
        if let Some((owner, seconds)) = entry.metadata {
            let now = self.timestamp(Id::TEST);
            let inode = &mut self.fs[inode];
            (inode.owner, inode.mode, inode.changed, inode.created) =
                (owner, entry.mode, now, LONG_AGO);
            inode.modified = Timespec { seconds, nanos: 0 };
        }
    }
}
