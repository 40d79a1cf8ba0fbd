//! The changes that a container has made to its image's files, as a disk image.

use super::{Body, FileSystem, LONG_AGO};
use crate::disk::{Change, Content, Entry, Image, Pages, Write};
use crate::id::{ContainerId, Id, Ino, Slot};
use crate::memory::Timespec;
use crate::state::Kernel;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A walk that collects the changes on one disk.
struct Walk<'a> {
    fs: &'a mut FileSystem,
    entries: Vec<Entry>,
    /// The entry of each file, for its further hard links.
    first_names: BTreeMap<Ino, usize>,
}

impl FileSystem {
    /// Returns what has changed below a container's root.
    pub(super) fn changes(&mut self, root: Ino) -> Image {
        let mut walk = Walk { fs: self, entries: Vec::new(), first_names: BTreeMap::new() };
        walk.visit(root, None, false);
        Image { entries: walk.entries, mode: None }
    }
}

impl Walk<'_> {
    /// Adds the entries of a directory that have changed. If it `is_new`, all have.
    fn visit(&mut self, id: Ino, parent: Option<usize>, is_new: bool) {
        if is_new {
            self.fs.entries(id).ok();
        }
        let Ok(directory) = self.fs[id].directory() else { return };
        let entries = directory.entries.clone();
        let originals = if is_new { BTreeMap::new() } else { directory.imported.clone() };
        for (name, original) in &originals {
            // A new directory must not be merged with the one that it replaces.
            let current = entries.get(name).copied();
            if original.is_some()
                && current != *original
                && current.is_none_or(|inode| self.fs[inode].is_directory())
            {
                let (name, content) = (name.clone(), Content::Removed);
                self.entries.push(Entry { parent, name, mode: 0, metadata: None, content });
            }
        }
        for (name, inode) in entries {
            let is_new = originals.get(&name) != Some(&Some(inode));
            if self.fs[inode].mount == self.fs[id].mount {
                self.add(parent, name, inode, is_new);
            }
        }
    }

    fn add(&mut self, parent: Option<usize>, name: Vec<u8>, id: Ino, is_new: bool) {
        let (inode, index) = (&self.fs[id], self.entries.len());
        let has_changed = is_new || inode.changed != inode.created;
        let content = match &inode.body {
            Body::Directory(_) => Content::Directory,
            _ if !has_changed => return,
            _ if self.first_names.contains_key(&id) => Content::HardLink(self.first_names[&id]),
            Body::File(file) if file.host_path().is_some() => {
                let (mut pages, bytes) =
                    (Pages::default(), file.read(0, u64::MAX).unwrap_or_default());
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
        let (mode, metadata) = (inode.mode, Some((inode.owner, inode.modified.seconds)));
        self.entries.push(Entry { parent, name, mode, metadata, content });
        if !inode.is_directory() {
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
    /// Gives a container its image's files again, with these changes. All of them are durable.
    pub(super) fn restore_changes(&mut self, machine: Id, container: ContainerId, changes: &Image) {
        self.recreate_container(container);
        let Some(root) = self.fs.disk_root(machine) else { return };
        // An entry has no inode if it is removed, or if a mount hides it.
        let mut inodes: Vec<Option<Ino>> = Vec::new();
        for entry in &changes.entries {
            let directory = entry.parent.map_or(Some(root), |index| inodes[index]);
            let directory = directory.filter(|directory| self.fs.is_own(machine, *directory));
            inodes.push(directory.and_then(|it| self.restore_entry(container, it, entry, &inodes)));
        }
    }

    fn restore_entry(
        &mut self,
        container: ContainerId,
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
            // The host's files are copied through links, as by `docker cp`.
            (Content::Directory, Some(old))
                if entry.metadata.is_none() && self.fs[old].is_symlink() =>
            {
                let container = self.fs.containers.all[container.0].clone();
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
        if let Some((owner, seconds)) = entry.metadata {
            let now = self.timestamp(Id::TEST);
            let inode = &mut self.fs[inode];
            (inode.owner, inode.mode, inode.changed, inode.created) =
                (owner, entry.mode, now, LONG_AGO);
            inode.modified = Timespec { seconds, nanos: 0 };
        }
        Some(inode)
    }
}
