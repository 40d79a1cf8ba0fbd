//! Writes, syncs and power losses: what connects the page cache with the disks.

use super::{FileSystem, Ino, Loss, Mount, Write};
use crate::errno::{Errno, fail};
use crate::log::{Activity, preview};
use crate::machine::Id;
use crate::state::Kernel;
use node::{Dice, mix};
use world::parts::nanos;

/// A point in the order of all changes to the disks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Mark(pub(super) u64);

/// What a sync covers.
#[derive(Clone, Copy)]
pub(crate) enum SyncTarget {
    Inode(Ino),
    /// The whole disk that an inode is on.
    Disk(Ino),
}

impl SyncTarget {
    pub(crate) fn inode(self) -> Ino {
        let (Self::Inode(inode) | Self::Disk(inode)) = self;
        inode
    }
}

impl FileSystem {
    pub(super) fn next_mark(&mut self) -> Mark {
        self.changes += 1;
        Mark(self.changes)
    }

    /// Returns the root of a machine's disk.
    pub(crate) fn disk_root(&self, machine: Id) -> Option<Ino> {
        self.disks.get(&machine).map(|disk| disk.root)
    }

    /// Fails with `ENOSPC` if the inode is on the machine's own disk, and that is full.
    pub(crate) fn check_space(&mut self, here: Id, inode: Ino) -> Result<(), Errno> {
        let own = self.is_own(here, inode);
        match self.faults(here).filter(|faults| own && faults.full) {
            Some(faults) => {
                faults.returned_error = true;
                fail(libc::ENOSPC)
            }
            None => Ok(()),
        }
    }
}

impl Kernel {
    /// Changes a regular file, and records that in the log.
    pub(crate) fn write_file(&mut self, here: Id, inode: Ino, write: Write) -> Result<(), Errno> {
        self.record_write(here, inode, &write);
        self.apply_write(here, inode, write)
    }

    /// Changes a regular file. On another machine's disk, the change is durable at once.
    pub(crate) fn apply_write(&mut self, here: Id, inode: Ino, write: Write) -> Result<(), Errno> {
        let (now, fs) = (self.timestamp(here), &mut self.fs);
        fs[inode].file()?.copy_up(if let Write::Length(len) = write { len } else { u64::MAX })?;
        fs[inode].touch(now);
        let (own, mark, mount) = (fs.is_own(here, inode), fs.next_mark(), fs[inode].mount);
        if !own && let Some((_, slot)) = fs[inode].names.first().cloned() {
            fs.note_stray(here, &slot);
        }
        let file = fs.inodes[inode.0].file()?;
        let disk = if let Mount::Disk(machine) = mount { fs.disks.get_mut(&machine) } else { None };
        let Some(disk) = disk else {
            file.apply(&write);
            return Ok(());
        };
        let log = disk.files.entry(inode).or_default();
        log.redirty(mark, &write, &file.pages);
        file.apply(&write);
        log.push(mark, write);
        if !own {
            log.commit(mark);
        }
        self.uses.disk |= own;
        Ok(())
    }

    fn record_write(&mut self, here: Id, inode: Ino, write: &Write) {
        if !matches!(self.fs[inode].mount, Mount::Disk(_)) {
            return;
        }
        let name = self.fs.describe(inode);
        let (text, payload) = match write {
            Write::Data { bytes, .. } => (format!("{} to {name}", preview(bytes)), &bytes[..]),
            Write::Length(len) => (format!("the length of {name}: {len}"), &[][..]),
            Write::Hole(hole) => (format!("{} zeros to {name}", hole.end - hole.start), &[][..]),
        };
        self.record(here, Activity::Write, None, text, payload);
    }

    /// Turns what has been stored through a file's maps into writes by `here`.
    pub(crate) fn collect_stores(&mut self, here: Id, inode: Ino, record: bool) {
        for write in self.fs[inode].file().map(|file| file.dirty_pages()).unwrap_or_default() {
            if record {
                self.record_write(here, inode, &write);
            }
            self.apply_write(here, inode, write).expect("a mirrored file is in memory");
        }
    }

    /// Starts a sync on a machine's own disk. Returns what it covers, and when it ends.
    pub(crate) fn start_sync(&mut self, here: Id, target: SyncTarget) -> (Mark, u64) {
        match target {
            SyncTarget::Inode(inode) => self.collect_stores(here, inode, true),
            SyncTarget::Disk(_) => self.collect_disk_stores(here),
        }
        let delay = self.fs.faults(here).map_or(0, |faults| faults.sync_delay);
        self.uses.disk = true;
        (
            self.fs.next_mark(),
            self.now.saturating_add(nanos(self.config.sync)).saturating_add(delay),
        )
    }

    /// Ends a sync, and returns whether it has succeeded. It can only fail if it is `fallible`.
    pub(crate) fn finish_sync(
        &mut self,
        here: Id,
        target: SyncTarget,
        mark: Mark,
        fallible: bool,
    ) -> bool {
        let (name, only) = match target {
            SyncTarget::Inode(inode) => (self.fs.describe(inode), Some(inode)),
            SyncTarget::Disk(_) => ("its disk".to_owned(), None),
        };
        let FileSystem { disks, inodes, .. } = &mut self.fs;
        let Some(disk) = disks.get_mut(&here) else { return true };
        let fails = fallible && std::mem::take(&mut disk.faults.fail_next_sync);
        if fails {
            (disk.faults.sync_failed, disk.faults.returned_error) = (true, true);
            for (inode, log) in disk.logs(only) {
                if let Ok(file) = inodes[inode.0].file() {
                    file.failed_syncs += 1;
                    log.fail(mark, &file.pages);
                }
            }
        } else {
            disk.sync(only, mark);
        }
        self.record(here, Activity::Sync, None, if fails { name + " fails" } else { name }, &[]);
        !fails
    }

    fn collect_disk_stores(&mut self, machine: Id) {
        for inode in self.fs.maps.inodes() {
            if self.fs.is_own(machine, inode) {
                self.collect_stores(machine, inode, false);
            }
        }
    }

    /// Applies a power loss to a machine's disk, and returns the number of lost writes.
    pub(crate) fn lose_unsynced(&mut self, machine: Id, loss: Loss) -> usize {
        const POWER_LOSS: u64 = u64::MAX;
        self.collect_disk_stores(machine);
        let key = mix(self.machines[machine.0].key(self.config.seed), POWER_LOSS);
        let fs = &mut self.fs;
        let Some(mut disk) = fs.disks.remove(&machine) else { return 0 };
        // Each file has its own draws, so what happens to it does not depend on the others.
        let survivors = |number: u64| {
            let mut dice = Dice::new(mix(key, number));
            move |all: usize| match loss {
                Loss::Part => dice.below(all as u64 + 1) as usize,
                Loss::Everything => 0,
            }
        };
        let (mut lost, restored) = disk.names.lose(&mut survivors(0));
        for (inode, log) in &mut disk.files {
            lost += log.lose(&mut survivors(fs[*inode].number));
            if let Ok(file) = fs[*inode].file() {
                file.replace(log.durable().clone());
            }
        }
        let displaced: Vec<_> =
            restored.iter().filter_map(|(slot, inode)| fs.set_entry(slot, *inode)).collect();
        // A directory that has lost its name may now be above its former parent.
        for inode in &mut fs.inodes {
            if inode.mount == Mount::Disk(machine)
                && let Some(slot) = &mut inode.former_name
            {
                slot.directory = disk.root;
            }
        }
        let orphans = disk.take_orphans();
        fs.disks.insert(machine, disk);
        displaced.into_iter().chain(orphans).for_each(|inode| fs.evict(inode));
        lost
    }
}
