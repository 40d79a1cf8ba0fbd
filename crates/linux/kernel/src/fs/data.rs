//! Writes, syncs and power losses, which move data between the page cache and the disks.
//!
//! A write is visible to programs at once, and is also appended to the file's log of unsynced
//! changes. Each change gets a [`Mark`], which is its position in the order of all changes. A sync
//! makes the changes before its own mark durable, and a power loss decides which others survive.
//!
//! Faults affect only what a machine does on its *own* disk. The kernel cannot see stores through
//! memory maps as they happen, so it *collects* them, by converting the changed pages to writes,
//! before an operation such as a sync or a power loss.

use super::sharing::FileChange;
use super::{FileSystem, Mount, ROOT};
use crate::disk::{
    ALL_PAGES, ContentLog, Fate, Loss, Mark, PAGE, Pages, Rule, SyncTarget, Unsynced, Write,
};
use crate::errno::{Errno, fail};
use crate::id::{Id, Ino};
use crate::log::Activity;
use crate::os::fingerprint::Observation;
use crate::state::Kernel;
use crate::watch::DiskChange;
use node::mix;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use wire::preview;
use world::FaultKind;
use world::parts::{DiskModel, nanos};

impl FileSystem {
    pub(crate) fn next_mark(&mut self) -> Mark {
        self.changes += 1;
        Mark(self.changes)
    }

    /// Returns the root of a machine's disk.
    pub(crate) fn disk_root(&self, machine: Id) -> Option<Ino> {
        self.disks.get(&machine).map(|disk| disk.root)
    }

    /// Returns the model of the disk that an inode is on, or else the default one.
    pub(crate) fn disk_model(&mut self, inode: Ino) -> DiskModel {
        self.disk_of(inode).map(|disk| disk.model).unwrap_or_default()
    }

    /// Records `rule` as the reason why a sync has skipped a file's writes after `mark`.
    pub(crate) fn skip_sync(&mut self, inode: Ino, mark: Mark, rule: Rule) {
        if let Some(log) = self.disk_of(inode).and_then(|disk| disk.files.get_mut(&inode)) {
            log.skip(mark, rule);
        }
    }

    /// Forgets the syncs that a machine's last process did not finish.
    pub(crate) fn abandon_syncs(&mut self, machine: Id) {
        self.disks.entry(machine).and_modify(|disk| disk.syncing.clear());
    }

    /// Returns whether a machine's sync has to wait for the end of a stall, and records that.
    pub(crate) fn must_stall(&mut self, machine: Id) -> bool {
        let Some(faults) = self.faults(machine) else { return false };
        faults.has_stalled |= faults.stalls_syncs;
        faults.stalls_syncs
    }

    /// Fails with `ENOSPC` if the inode is on the machine's own disk, and that disk is full or has
    /// injected write errors pending.
    pub(crate) fn check_space(&mut self, here: Id, inode: Ino) -> Result<(), Errno> {
        if !self.is_own(here, inode) {
            return Ok(());
        }
        let Some(faults) = self.faults(here) else { return Ok(()) };
        if !faults.full && faults.failing_writes == 0 {
            return Ok(());
        }

        if faults.full {
            faults.effects.add(FaultKind::FullDisk);
        }
        faults.failing_writes = faults.failing_writes.saturating_sub(1);
        faults.returned_error = true;
        fail(libc::ENOSPC)
    }
}

impl Kernel {
    /// Checks a regular file's seals, applies a write, and records the write in the run's log.
    pub(crate) fn write_file(&mut self, here: Id, inode: Ino, write: Write) -> Result<(), Errno> {
        self.fs[inode].file()?.check_seals(&write)?;
        // As on Linux, a truncation or a hole first waits for the direct writes in flight.
        if !matches!(write, Write::Data { .. }) {
            self.store_direct_writes(here, inode);
        }
        if let Write::Data { bytes, .. } = &write {
            self.charge_write(here, bytes.len());
        }
        self.record_write(here, inode, &write);
        self.report_use(inode, libc::IN_MODIFY);
        self.apply_write(here, inode, write)
    }

    /// Changes a regular file. On another machine's disk, the change is durable at once.
    pub(crate) fn apply_write(&mut self, here: Id, inode: Ino, write: Write) -> Result<(), Errno> {
        let now = self.timestamp(here);
        let fs = &mut self.fs;
        fs.claim_contents(here, inode, &write);
        let logger = fs.logger(inode);
        // A power loss may undo a truncation, so a disk needs all of the old contents.
        let needed = match (&write, fs[inode].mount) {
            (Write::Length(len), Mount::Overlay) if logger.is_none() => *len,
            _ => u64::MAX,
        };
        fs.observe(inode, Observation::Contents);
        fs[inode].file()?.copy_up(needed)?;
        fs[inode].touch(now);
        fs[inode].last_change = Some(FileChange { writer: here, at: self.now });

        let own = fs.is_own(here, inode);
        let mark = fs.next_mark();
        let is_contained = fs[inode].volume != Default::default();
        if !own
            && !is_contained
            && let Some((_, slot)) = fs[inode].names.first().cloned()
        {
            fs.note_stray(here, &slot);
        }
        if own && self.watch.machine.is_some() {
            let kind = classify(&write, &fs[inode].file()?.pages);
            let label = || format!("{} · {}", fs.describe(inode), write.describe());
            self.watch.note_change(here, mark, kind, label);
        }

        let file = fs.inodes[inode.0].file()?;
        let Some(disk) = logger.and_then(|machine| fs.disks.get_mut(&machine)) else {
            file.apply(&write);
            return Ok(());
        };

        // The log needs the pages as they were before this write.
        let unchanged = || ContentLog::synced(Arc::new(file.pages.clone()));
        let log = disk.files.entry(inode).or_insert_with(unchanged);
        log.redirty(mark, &write, &file.pages);
        file.apply(&write);
        log.push(mark, write);
        if logger != Some(here) {
            log.commit(mark, &ALL_PAGES);
        }
        self.uses.disk |= own;
        Ok(())
    }

    fn record_write(&mut self, here: Id, inode: Ino, write: &Write) {
        if !matches!(self.fs[inode].mount, Mount::Disk(_)) && !self.fs.is_own(here, inode) {
            return;
        }
        let name = self.fs.describe(inode);
        // Another file may have taken the name, so a write to this one would look like a lost one.
        let is_deleted = self.fs[inode].names.is_empty();
        let remark = if is_deleted { " (deleted)" } else { "" };
        let (text, payload) = match write {
            Write::Data { bytes, .. } => {
                (format!("{} to {name}{remark}", preview::plain(bytes)), &bytes[..])
            }
            Write::Length(len) => (format!("the length of {name}: {len}"), &[][..]),
            Write::Hole(hole) => (format!("{} zeros to {name}", hole.end - hole.start), &[][..]),
        };
        let record = self.record(here, Activity::Write, None, text, payload);
        record.file = Some(name);
        // The text that a trace makes from JSON would lack the remark.
        record.json.take_if(|_| is_deleted);
    }

    /// Returns at most the last `limit` bytes of the regular file at an absolute path.
    pub(crate) fn tail(&mut self, here: Id, path: &Path, limit: u64) -> Option<Vec<u8>> {
        let follows_link = false;
        let inode =
            self.find(here, ROOT, path.as_os_str().as_encoded_bytes(), follows_link).ok()?;
        let pages = &self.fs[inode].file().ok()?.pages;
        Some(pages.read(pages.len().saturating_sub(limit), limit))
    }

    /// Converts the stores to a file's memory maps into writes by the machine `here`.
    pub(crate) fn collect_stores(&mut self, here: Id, inode: Ino) {
        for write in self.pending_stores(inode) {
            self.apply_write(here, inode, write).expect("a mirrored file is in memory");
        }
    }

    /// Like [`collect_stores`](Self::collect_stores), but the log shows each write.
    fn collect_and_record_stores(&mut self, here: Id, inode: Ino) {
        for write in self.pending_stores(inode) {
            self.record_write(here, inode, &write);
            self.apply_write(here, inode, write).expect("a mirrored file is in memory");
        }
    }

    /// Returns the pages that maps have changed. Only a regular file has any.
    fn pending_stores(&mut self, inode: Ino) -> Vec<Write> {
        self.fs[inode].file().map(|file| file.dirty_pages()).unwrap_or_default()
    }

    /// Starts a sync on a machine's own disk. Returns a mark and the time at which the sync ends.
    /// The sync covers the changes up to that mark.
    pub(crate) fn start_sync(&mut self, here: Id, target: &SyncTarget) -> (Mark, u64) {
        match target.only() {
            Some(inode) => self.collect_and_record_stores(here, inode),
            None => self.collect_disk_stores(here),
        }

        let mark = self.fs.next_mark();
        let mut end = self.now.saturating_add(nanos(self.config.sync));
        if let Some(disk) = self.fs.disks.get_mut(&here) {
            disk.syncing.push((target.clone(), mark));
            if disk.faults.sync_delay > 0 {
                disk.faults.effects.add(FaultKind::SlowSync);
                end = end.saturating_add(disk.faults.sync_delay);
            }
        }
        self.uses.disk = true;
        (mark, end)
    }

    /// Ends a sync, and returns whether it succeeded.
    ///
    /// `doomed` means that an error was injected into this very call, so the sync always fails.
    /// `fallible` means that the caller can report an error. Such a sync also fails if the disk's
    /// `fail_next_sync` is set, and clears that flag.
    pub(crate) fn finish_sync(
        &mut self,
        here: Id,
        target: &SyncTarget,
        mark: Mark,
        fallible: bool,
        doomed: bool,
    ) -> bool {
        let only = target.only();
        let name = only.map_or("its disk".to_owned(), |inode| self.fs.describe(inode));
        let FileSystem { disks, inodes, .. } = &mut self.fs;
        let Some(disk) = disks.get_mut(&here) else { return true };
        disk.syncing.retain(|(_, start)| *start != mark);

        let is_next = fallible && std::mem::take(&mut disk.faults.fail_next_sync);
        disk.faults.sync_failed |= is_next;
        disk.faults.has_dropped_pages |= is_next && !matches!(target, SyncTarget::Directory(_));
        let fails = doomed || is_next;
        let mut evicted = Vec::new();
        if fails {
            disk.faults.returned_error = true;
            let pages = target.pages(disk.model);
            let evicts = disk.faults.evicts;
            for (inode, log) in disk.logs(only) {
                if let Ok(file) = inodes[inode.0].file() {
                    file.failed_syncs += 1;
                    log.fail(mark, &pages, &file.pages);
                    if evicts {
                        evicted.push(*inode);
                    }
                }
            }
        } else {
            let is_linked = !inodes[target.inode().0].names.is_empty();
            disk.sync(target, mark, is_linked);
            self.fs.sync_unlogged(here, target);
        }

        let label = if fails { "failed sync" } else { "sync" };
        self.watch.note_change(here, mark, DiskChange::Sync, || format!("{name} · {label}"));
        let text = if fails { format!("{name} fails") } else { name.clone() };
        self.record(here, Activity::Sync, None, text, &[]).file = (!fails).then_some(name);
        for inode in evicted {
            self.evict_pages(here, inode, ALL_PAGES);
        }
        !fails
    }

    /// Drops the clean pages that lie wholly in a range of bytes from the cache, as
    /// `POSIX_FADV_DONTNEED` does. Linux keeps pages that are mapped.
    pub(crate) fn drop_cache(&mut self, here: Id, inode: Ino, bytes: Range<u64>) {
        let Ok(len) = self.fs[inode].file().map(|file| file.len()) else { return };
        let end = if bytes.end >= len { ALL_PAGES.end } else { bytes.end / PAGE };
        if !self.fs.maps.contains(inode) {
            self.evict_pages(here, inode, bytes.start.div_ceil(PAGE).min(end)..end);
        }
    }

    /// Evicts clean pages of a file from the cache. This is visible only for pages whose sync has
    /// failed: they revert to what is on the disk.
    fn evict_pages(&mut self, here: Id, inode: Ino, pages: Range<u64>) {
        if !self.fs.is_own(here, inode) || !Rule::Eviction.applies_to(self.fs.disk_model(inode)) {
            return;
        }
        // A store through a map makes its page dirty again.
        self.collect_stores(here, inode);
        let FileSystem { disks, inodes, .. } = &mut self.fs;
        let log = disks.get_mut(&here).and_then(|disk| disk.files.get_mut(&inode));
        let Some((log, file)) = log.zip(inodes[inode.0].file().ok()) else { return };
        let reread = log.evict(pages, file.len());
        for write in &reread {
            file.apply(write);
        }

        if let Some(first) = reread.first() {
            let more = if reread.len() > 1 { " and more" } else { "" };
            let name = self.fs.describe(inode);
            let rule = Rule::Eviction;
            let (rule_name, ..) = rule.describe();
            let text = format!(
                "rule {rule_name}: {} · the cache drops {name} · {}{more}",
                rule.evidence(),
                first.describe()
            );
            self.record(here, Activity::Error, None, text, &[]);
        }
    }

    /// Makes all changes to a machine's disk durable, at once and without faults.
    pub(crate) fn flush_disk(&mut self, machine: Id) {
        self.collect_disk_stores(machine);
        let mark = self.fs.next_mark();
        if let Some(disk) = self.fs.disks.get_mut(&machine) {
            let is_linked = false;
            disk.sync(&SyncTarget::Disk(disk.root), mark, is_linked);
        }
    }

    pub(crate) fn collect_disk_stores(&mut self, machine: Id) {
        for inode in self.fs.maps.inodes() {
            if self.fs.is_own(machine, inode) {
                self.collect_stores(machine, inode);
            }
        }
    }

    /// Applies a power loss to a machine's disk, and returns the fate of each unsynced write.
    pub(crate) fn lose_unsynced(&mut self, machine: Id, loss: &Loss) -> Vec<Unsynced> {
        /// Separates the random choices of a power loss from the machine's other random choices.
        const POWER_LOSS: u64 = u64::MAX;
        self.collect_disk_stores(machine);
        let key = mix(self.machines[machine.0].key(self.config.seed), POWER_LOSS);
        let fs = &mut self.fs;
        fs.spare_strays(machine);
        let Some((snapshot, mut disk)) = fs.snapshot(machine).zip(fs.disks.remove(&machine)) else {
            return Vec::new();
        };

        let writeback = snapshot.writeback();
        let after = writeback.apply(loss, key);
        let restored = disk.names.lose(&after.names);
        for (slot, _) in &restored {
            fs.note_damage(machine, slot);
        }
        for (inode, (pages, fates)) in &after.files {
            if fates.iter().any(|fate| *fate != Fate::Kept)
                && let Some(slot) = fs.name(*inode).cloned()
            {
                fs.note_damage(machine, &slot);
            }
            disk.files.insert(*inode, ContentLog::synced(pages.clone()));
            if let Ok(file) = fs[*inode].file() {
                file.replace(Pages::clone(pages));
            }
        }

        let displaced: Vec<_> =
            restored.iter().filter_map(|(slot, inode)| fs.set_entry(slot, *inode)).collect();

        // An unlinked directory's former parent may now be its descendant. Avoid that cycle.
        for id in (0..fs.inodes.len()).map(Ino) {
            let top = match fs[id].mount {
                _ if fs.logger(id) != Some(machine) => continue,
                Mount::Disk(_) => disk.root,
                _ => ROOT,
            };
            if let Some(slot) = &mut fs[id].former_name {
                slot.directory = top;
            }
        }

        // No process survives a power loss, so the files without a name are gone.
        let orphans = disk.take_orphans();
        fs.disks.insert(machine, disk);
        for inode in displaced.into_iter().chain(orphans) {
            fs.evict(inode);
        }
        writeback.describe(&after)
    }
}

/// Returns what a write does to a file with these contents.
fn classify(write: &Write, pages: &Pages) -> DiskChange {
    /// The size of the region at the start of a file whose rewrites do not count as overwrites.
    /// Most storage engines keep two copies of a header there.
    const HEADER: u64 = 2 * PAGE;
    let has_data = |offset| pages.read(offset, PAGE).iter().any(|byte| *byte != 0);
    match write {
        Write::Length(len) if has_data(*len) => DiskChange::Free,
        Write::Hole(_) => DiskChange::Free,
        // Require data in the following page too. An append-only log may rewrite its last page,
        // which is followed by zeros or nothing, and that does not count as an overwrite.
        Write::Data { offset, .. }
            if *offset >= HEADER && has_data(*offset) && has_data(offset + PAGE) =>
        {
            DiskChange::Overwrite
        }
        _ => DiskChange::Other,
    }
}
