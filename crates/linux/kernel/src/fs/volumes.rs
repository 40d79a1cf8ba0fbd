//! The volumes of containers: what they start with, where they are mounted, and who shares them.

use super::container::{Contents, Mounted, Storage, Volume};
use super::inode::{LinkId, Lower};
use super::views::file;
use super::{Body, FileSystem, LONG_AGO, Mount, VolumeId};
use crate::errno::{Errno, fail};
use crate::file::errno;
use crate::id::{Id, Ino, Slot};
use crate::os::fingerprint::Observation;
use node::mix;

impl FileSystem {
    /// Returns the inode with which a volume starts. It has no name yet.
    pub(super) fn create_volume(
        &mut self,
        container: &Mounted,
        volume: &Volume,
    ) -> Result<Ino, Errno> {
        let mount = match volume.storage {
            Storage::Memory => Mount::System,
            Storage::Shared(_) => Mount::Overlay,
            Storage::Disk | Storage::Published(_) => self[container.root].mount,
        };
        let inode = match &volume.contents {
            _ if mount == Mount::System => {
                self.allocate(Body::directory(None), mount, 0o1777, LONG_AGO)
            }
            Contents::Bytes(bytes) => {
                let inode = self.allocate(file(&bytes[..]), mount, 0o444, LONG_AGO);
                if let Some((mode, owner)) = volume.access {
                    (self[inode].mode, self[inode].owner) = (mode & 0o7777, owner);
                }
                inode
            }
            Contents::Host(host) => {
                self.observe_path(&self.host_path(host), Observation::Source);
                let host = self.host_path(host).canonicalize().map_err(errno)?;
                // No entry has such a name, because it contains a slash.
                let slot = Slot { directory: container.root, name: volume.path.clone().into() };
                self.import(&slot, host)?;
                // The directories of saved cases and of build output are hidden.
                let imported = self.set_entry(&slot, None);
                imported
                    .unwrap_or_else(|| self.allocate(Body::directory(None), mount, 0o755, LONG_AGO))
            }
            Contents::Image => {
                let inode = self.allocate(Body::directory(None), mount, 0o755, LONG_AGO);
                if let Ok(slot) = self.locate(container, &volume.path)
                    && let Some(covered) = self.entry(slot.directory, &slot.name)?
                {
                    self.populate(inode, covered)?;
                }
                inode
            }
        };
        self.make_volume(inode, mount);
        match &volume.storage {
            Storage::Published(name) => _ = self.containers.shared.insert(name.clone(), inode),
            Storage::Shared(name) => {
                _ = self.containers.shared.entry(name.clone()).or_insert(inode)
            }
            Storage::Disk | Storage::Memory => {}
        }
        Ok(inode)
    }

    /// Gives an empty volume the files, the mode and the owner of an image's directory.
    fn populate(&mut self, volume: Ino, from: Ino) -> Result<(), Errno> {
        if let Some(lower @ Lower::Image(..)) = self[from].directory()?.lower.clone()
            && self.entries(volume)?.is_empty()
        {
            self[volume].body = Body::directory(Some(lower));
            (self[volume].mode, self[volume].owner) = (self[from].mode, self[from].owner);
        }
        Ok(())
    }

    /// Returns the inode that is mounted for a volume, for which a container has created `own`.
    pub(super) fn current_volume(&self, volume: &Volume, own: Ino) -> Ino {
        if let Storage::Shared(name) = &volume.storage { self.containers.shared[name] } else { own }
    }

    /// Mounts a volume, for which the container has created `own`.
    pub(super) fn attach(
        &mut self,
        container: &mut Mounted,
        volume: &Volume,
        own: Ino,
    ) -> Result<(), Errno> {
        let (inode, slot) =
            (self.current_volume(volume, own), self.locate(container, &volume.path)?);
        let outer = self[slot.directory].volume;
        match &slot.name[..] {
            b"" | b"." | b".." => return fail(libc::EINVAL),
            // All machines share `/proc` and `/sys`.
            _ if outer == VolumeId::default() => return fail(libc::EROFS),
            _ if inode != own && volume.contents == Contents::Image => self.populate(inode, own)?,
            _ => {}
        }
        let has_name = !self[inode].names.is_empty();
        if self.containers.shared.values().any(|shared| self[*shared].volume == outer) {
            if !has_name {
                self.links_made += 1;
                self.inodes[inode.0].names.push((LinkId(self.links_made), slot.clone()));
                self.disk_of(inode)
                    .into_iter()
                    .for_each(|disk| disk.names.add_durable(slot.clone(), inode));
            }
            container.grafts.insert(inode, slot.clone());
            container.inner.insert(slot, inode);
        } else if has_name {
            self.graft(container, slot, inode)?;
        } else {
            self.set_original(slot, Some(inode))?;
        }
        container.mounts.retain(|(path, _)| *path != volume.path);
        container.mounts.push((volume.path.clone(), inode));
        let is_writable = |(other, own): &(Volume, Ino)| {
            !other.is_read_only && self.current_volume(other, *own) == inode
        };
        if !container.volumes.iter().any(is_writable) {
            container.read_only.insert(self[inode].volume);
        }
        Ok(())
    }

    /// Mounts the volumes of those containers again whose publishers have created one anew.
    pub(super) fn follow_shared_volumes(&mut self) {
        for index in 0..self.containers.all.len() {
            let container = &self.containers.all[index];
            let is_current = |(volume, own): &(Volume, Ino)| {
                container.mounts.contains(&(volume.path.clone(), self.current_volume(volume, *own)))
            };
            if !container.volumes.iter().all(is_current) {
                let mut container = container.clone();
                container.inner.clear();
                for (volume, own) in container.volumes.clone() {
                    self.attach(&mut container, &volume, own).ok();
                }
                self.containers.all[index] = container;
            }
        }
    }

    /// Returns the paths of those volumes of a machine that its disk image omits, each with a
    /// number that changes whenever its files do.
    pub(crate) fn omitted_volumes(&self, machine: Id) -> Vec<(String, u64)> {
        let Some(id) = self.containers.of_machine(machine) else { return Vec::new() };
        let container = &self.containers.all[id.0];
        let omitted = container.volumes.iter().filter_map(|(volume, own)| {
            let top = self.current_volume(volume, *own);
            let is_inner = container.inner.values().any(|inner| *inner == top);
            let is_omitted = match self[top].mount {
                Mount::System => false,
                mount => is_inner || mount != Mount::Disk(machine),
            };
            let files = self.inodes.iter().filter(|inode| inode.volume == self[top].volume);
            let times =
                files.filter(|inode| inode.changed != inode.created).map(|inode| inode.changed);
            let words = times.flat_map(|time| [time.seconds as u64, time.nanos as u64]);
            is_omitted.then(|| (volume.path.clone(), words.fold(0, mix)))
        });
        omitted.collect()
    }
}
