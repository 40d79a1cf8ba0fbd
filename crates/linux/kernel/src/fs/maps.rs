//! The files that processes have mapped into memory.
//!
//! All maps of a file share one real in-memory file, so the real kernel keeps them coherent. To
//! find out what was stored through them, we compare that file with the simulated file's pages.
//! This happens at a sync, and when a map is removed.

use super::Mount;
use crate::id::{Id, Ino, Pid};
use crate::state::Kernel;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// An address range that maps a file.
#[derive(Clone)]
pub(crate) struct Map {
    pub(crate) addresses: Range<usize>,
    pub(crate) inode: Ino,
    /// The offset in the file of the first address.
    pub(crate) offset: u64,
    pub(crate) machine: Id,
    /// The program process that owns the map. `None` for closures, which share one address space.
    pub(crate) process: Option<Pid>,
    pub(crate) shared: bool,
    /// Whether the file was open for writing.
    pub(crate) may_write: bool,
}

impl Map {
    fn overlaps(&self, process: Option<Pid>, addresses: &Range<usize>) -> bool {
        self.process == process
            && self.addresses.start < addresses.end
            && addresses.start < self.addresses.end
    }

    /// Returns the offsets in the file of the part that overlaps a range of addresses.
    pub(crate) fn offsets(&self, addresses: &Range<usize>) -> Range<u64> {
        let Range { start, end } = self.addresses;
        let offset = |address: usize| self.offset + (address.clamp(start, end) - start) as u64;
        offset(addresses.start)..offset(addresses.end)
    }

    /// Returns the part from one address to another, unless it is empty.
    fn part(&self, start: usize, end: usize) -> Option<Self> {
        let offset = self.offset + start.checked_sub(self.addresses.start)? as u64;
        (start < end).then_some(Self { addresses: start..end, offset, ..*self })
    }
}

#[derive(Default)]
pub(crate) struct Maps {
    files: Vec<Map>,
    locked: BTreeMap<Pid, Locked>,
}

/// The memory that a process has locked. Nothing is swapped out, so only `madvise` notices it.
#[derive(Default)]
pub(crate) struct Locked {
    ranges: Vec<Range<usize>>,
    /// Whether new maps are locked.
    pub(crate) future: bool,
}

impl Locked {
    pub(crate) fn overlaps(&self, addresses: &Range<usize>) -> bool {
        self.ranges.iter().any(|range| range.start < addresses.end && addresses.start < range.end)
    }

    /// Locks or unlocks a range.
    ///
    /// Unlocking should not allocate, because an allocator may unmap memory while it holds its own
    /// lock. Locking therefore reserves capacity for the ranges that a later unlock splits off.
    pub(crate) fn set(&mut self, addresses: Range<usize>, is_locked: bool) {
        for index in 0..self.ranges.len() {
            let Range { start, end } = self.ranges[index];
            if start < addresses.end && addresses.start < end {
                self.ranges[index] = start..addresses.start;
                self.ranges.extend((addresses.end < end).then_some(addresses.end..end));
            }
        }
        self.ranges.retain(|range| !range.is_empty());
        if is_locked && !addresses.is_empty() {
            self.ranges.reserve(64);
            self.ranges.push(addresses);
        }
    }
}

impl Maps {
    pub(super) fn fork(&mut self, parent: Pid, child: Pid) {
        let inherited = self.files.iter().filter(|map| map.process == Some(parent));
        let copies: Vec<_> =
            inherited.map(|map| Map { process: Some(child), ..map.clone() }).collect();
        self.files.extend(copies);
    }

    /// Returns a process's locked memory, if it has ever locked any. This does not allocate.
    pub(crate) fn locked(&mut self, pid: Pid) -> Option<&mut Locked> {
        self.locked.get_mut(&pid)
    }

    pub(crate) fn lock(&mut self, pid: Pid) -> &mut Locked {
        self.locked.entry(pid).or_default()
    }

    /// Returns whether a file has a shared map that could change it.
    pub(crate) fn may_store(&self, inode: Ino) -> bool {
        self.files.iter().any(|map| map.inode == inode && map.shared && map.may_write)
    }

    pub(super) fn contains(&self, inode: Ino) -> bool {
        self.files.iter().any(|map| map.inode == inode)
    }

    /// Returns the number of maps of a file.
    pub(crate) fn count(&self, inode: Ino) -> usize {
        self.files.iter().filter(|map| map.inode == inode).count()
    }

    pub(crate) fn inodes(&self) -> BTreeSet<Ino> {
        self.files.iter().map(|map| map.inode).collect()
    }
}

impl Kernel {
    /// Iterates over the caller's maps that overlap a range. This does not allocate.
    pub(crate) fn maps_within(&self, addresses: Range<usize>) -> impl Iterator<Item = &Map> {
        self.fs.maps.files.iter().filter(move |map| map.overlaps(self.current(), &addresses))
    }

    /// Removes the maps in a range of addresses, and adds `new` if it is given. This does not
    /// allocate if there is nothing to remove or add.
    pub(crate) fn replace_maps(&mut self, addresses: Range<usize>, new: Option<Map>) {
        let process = self.current();
        let maps = &mut self.fs.maps.files;
        let removed: Vec<_> =
            maps.extract_if(.., |map| map.overlaps(process, &addresses)).collect();
        maps.extend(new);
        for map in &removed {
            maps.extend(map.part(map.addresses.start, addresses.start));
            maps.extend(map.part(addresses.end, map.addresses.end));
        }
        removed.iter().for_each(|map| self.unmapped(map));
    }

    /// Forgets the maps of a program's process.
    pub(crate) fn release_program_maps(&mut self, pid: Pid) {
        self.fs.maps.locked.remove(&pid);
        let ended = self.fs.maps.files.extract_if(.., |map| map.process == Some(pid));
        ended.collect::<Vec<_>>().iter().for_each(|map| self.unmapped(map));
    }

    /// Detaches an ended closure's maps from their files. The maps stay in the address space,
    /// because a static may still point into them.
    pub(super) fn release_maps(&mut self, machine: Id) {
        let ended: Vec<_> =
            self.fs.maps.files.extract_if(.., |map| map.machine == machine).collect();
        for map in ended {
            self.unmapped(&map);
            // The mirror is still there if another machine maps the file.
            if map.shared
                && map.may_write
                && let Ok(file) = self.fs[map.inode].file()
                && let Some(mirror) = file.mirror()
            {
                crate::os::maps::make_private(map.addresses, mirror, map.offset);
            }
        }
    }

    /// Collects the stores made through a map that has been removed, and frees the file's mirror
    /// (the in-memory file that its maps share) if that was the last map.
    fn unmapped(&mut self, map: &Map) {
        let last = !self.fs.maps.contains(map.inode);
        // Collecting stores compares the whole file, so avoid it where possible. A memory file, as
        // from `memfd_create`, has no disk and is read through its mirror, so its stores are
        // collected only when its last map is removed. This matters for .NET, which maps and unmaps
        // part of such a file for each method that it compiles.
        let is_memory = self.fs[map.inode].mount == Mount::System;
        if last || map.shared && map.may_write && !is_memory {
            self.collect_stores(map.machine, map.inode);
        }
        if last && let Ok(file) = self.fs[map.inode].file() {
            file.drop_mirror();
            self.fs.evict(map.inode);
        }
    }
}
