//! Takes snapshots of a machine's disk, and restores images to it.

use super::{Body, FileSystem, LONG_AGO};
use crate::disk::{Change, Content, ContentLog, Entry, Image, Node, Pages, Snapshot};
use crate::file::File;
use crate::id::{Id, Ino, Slot};
use crate::state::Kernel;
use crate::watch::CrashPoint;
use std::sync::Arc;

impl FileSystem {
    /// Returns a machine's disk as it is now.
    pub(crate) fn snapshot(&self, machine: Id) -> Option<Snapshot> {
        let disk = self.disks.get(&machine)?;
        let all = (0..).map(Ino).zip(&self.inodes);
        let own = all.filter(|(id, _)| self.logger(*id) == Some(machine));
        let inodes = own.filter_map(|(id, inode)| {
            let log = disk.files.get(&id);
            let has_failed = log.is_some_and(ContentLog::has_failed);
            let content = match &inode.body {
                Body::File(file) if has_failed => Content::File(Arc::new(file.pages.clone())),
                Body::File(_) => Content::File(Arc::default()),
                Body::Directory(_) => Content::Directory,
                Body::Symlink(target) => Content::Symlink(target.clone()),
                Body::Fifo => Content::Fifo,
                _ => return None,
            };
            let is_dirty = has_failed || log.is_some_and(|log| log.marks().next().is_some());
            let path = if is_dirty { self.describe(id) } else { String::new() };
            Some((id, Node { number: inode.number, mode: inode.mode, content, path }))
        });
        Some(Snapshot::new(disk, inodes.collect()))
    }

    /// Adds an inode with durable contents to the mount of a directory, unless they need none.
    pub(super) fn allocate_content(
        &mut self,
        directory: Ino,
        content: &Content,
        mode: u32,
    ) -> Option<Ino> {
        let body = match content {
            Content::HardLink(_) | Content::Removed => return None,
            Content::Directory => Body::directory(None),
            Content::Symlink(target) => Body::Symlink(target.clone()),
            Content::Fifo => Body::Fifo,
            Content::File(pages) => {
                let mut file = File::default();
                file.replace(Pages::clone(pages));
                Body::File(file)
            }
        };
        let inode = self.allocate_in(directory, body, mode, LONG_AGO);
        if let (Content::File(pages), Some(disk)) = (content, self.disk_of(inode)) {
            disk.files.insert(inode, ContentLog::synced(pages.clone()));
        }
        Some(inode)
    }
}

impl Kernel {
    /// Adds a crash point if the watched disk has changed. Otherwise this does not allocate.
    #[inline]
    pub(crate) fn add_crash_point(&mut self) {
        if self.watch.latest.is_some() {
            self.add_latest_crash_point();
        }
    }

    fn add_latest_crash_point(&mut self) {
        let Some((machine, (label, mark, kind))) = self.watch.machine.zip(self.watch.latest.take())
        else {
            return;
        };
        // Stores through maps can be written back at any time.
        self.collect_disk_stores(machine);
        self.watch.latest = None;
        let (at, change) = (self.now, mark.0);
        let point =
            self.fs.snapshot(machine).map(|disk| CrashPoint { at, label, change, kind, disk });
        self.watch.history.points.extend(point);
    }

    /// Returns the files that a machine's processes see on its disk, or its container's changes.
    pub(crate) fn image(&mut self, machine: Id) -> Option<Image> {
        self.collect_disk_stores(machine);
        let root = self.fs.disk_root(machine)?;
        if self.fs.containers.of_machine(machine).is_some() {
            return Some(self.fs.changes(root));
        }
        let mode = Some(self.fs[root].mode);
        Some(Image { mode, ..self.fs.snapshot(machine)?.writeback().after_crash() })
    }

    /// Replaces the contents of a machine's disk with an image. All of it is durable.
    pub(crate) fn restore(&mut self, machine: Id, image: &Image) {
        self.fs.release_strays(machine);
        if let Some(container) = self.fs.containers.of_machine(machine) {
            return self.restore_changes(machine, container, image);
        }
        let Some(root) = self.fs.disk_root(machine) else { return };
        // Otherwise a power loss could undo an earlier change, and so damage the image.
        self.fs.disks.entry(machine).and_modify(|disk| disk.names = Default::default());
        for (name, inode) in self.fs.entries(root).unwrap_or_default() {
            let directory = self.fs[inode].is_directory().then_some(inode);
            self.change_names(Id::TEST, Change::remove(Slot { directory: root, name }, directory));
        }
        self.fs[root].mode = image.mode.unwrap_or(self.fs[root].mode);
        let mut inodes = Vec::new();
        for Entry { parent, name, mode, content, .. } in &image.entries {
            let inode = match content {
                Content::HardLink(first) => inodes[*first],
                _ => self.fs.allocate_content(root, content, *mode).expect("a whole disk's entry"),
            };
            let slot = Slot {
                directory: parent.map_or(root, |parent| inodes[parent]),
                name: name.clone(),
            };
            self.change_names(Id::TEST, Change::create(slot, inode));
            inodes.push(inode);
        }
    }
}
