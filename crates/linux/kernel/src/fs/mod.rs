//! The file system: one tree of inodes in memory, which all machines share.
//!
//! The tree overlays the host's files, which are never changed. Each machine's disk is mounted at
//! `/tribunal/<name>`. Programs see the page cache. The `disk` module separately records what a
//! power loss would keep. The processes of a container have a root of their own.

mod access;
mod changes;
pub(crate) mod container;
mod data;
mod inode;
mod inotify;
mod locks;
pub(crate) mod lookups;
mod maps;
mod names;
mod overlay;
mod path;
mod proc;
mod reads;
mod rot;
pub(crate) mod sharing;
mod snapshot;
mod strays;
mod system;
mod views;
mod volumes;

pub(crate) use inode::{Body, Device, Directory, Inode, Mount, VolumeId};
pub(crate) use inotify::Inotify;
pub(crate) use locks::{Lock, Lockable, Owner};
pub(crate) use maps::Map;
pub(crate) use names::Rename;
pub(crate) use path::Parent;
pub(crate) use strays::Look;
pub use strays::StrayDoubts;

use crate::credentials::Ownership;
use crate::disk::{Disk, DiskFaults};
use crate::file::File;
use crate::id::{Id, Ino, Pid, Slot};
use crate::memory::Timespec;
use crate::os::fingerprint::Observation;
use crate::state::Kernel;
use inode::{LinkId, Lower};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::ops::{Index, IndexMut};
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use world::parts::DiskModel;

/// The root directory.
const ROOT: Ino = Ino(0);

/// The major device number of a container's mounts. The minor one is the [`VolumeId`].
pub(crate) const VOLUME_MAJOR: u32 = 253;

/// The timestamp of files that predate the simulation: 2025-01-01T00:00:00Z.
pub(crate) const LONG_AGO: Timespec = Timespec { seconds: 1_735_689_600, nanos: 0 };

pub(crate) struct FileSystem {
    seed: u64,
    inodes: Vec<Inode>,
    /// The last inode number of each mount.
    numbers: BTreeMap<Mount, u64>,
    /// The number of hard links that have been made.
    links_made: u64,
    disks: BTreeMap<Id, Disk>,
    /// The number of changes that the disks have logged.
    pub(crate) changes: u64,
    pub(crate) containers: container::Containers,
    settings: BTreeMap<Pid, Settings>,
    /// The host files that programs have opened, keyed by their simulated paths.
    pub(crate) inputs: BTreeMap<String, PathBuf>,
    /// The host files that the run has observed, or `None` if they are not logged.
    reads: Option<reads::HostReads>,
    host: crate::os::files::Environment,
    /// The directory that holds the disks' mount points.
    mount_points: Ino,
    /// `/proc/self/fd`.
    descriptor_links: Ino,
    pub(crate) locks: locks::Locks,
    pub(crate) lookups: lookups::Lookups,
    pub(crate) maps: maps::Maps,
    /// The paths that each machine has changed outside its own disk.
    stray_writes: BTreeSet<(Id, PathBuf)>,
    strays: strays::Strays,
    sightings: sharing::Sightings,
    watches: inotify::Watches,
    /// The inode that was last generated for each name whose contents vary, as those in `/proc` do.
    views: BTreeMap<(Id, Slot), Ino>,
}

/// The file system settings of a process.
#[derive(Clone, Copy)]
pub(crate) struct Settings {
    /// `None` means the working directory of the real process.
    pub(crate) working_directory: Option<Ino>,
    pub(crate) umask: u32,
}

/// An open inode.
#[derive(Clone, Copy)]
pub(crate) struct Handle {
    pub(crate) inode: Ino,
    /// The name by which it was opened.
    link: Option<LinkId>,
    pub(crate) offset: u64,
    /// The number of the file's failed syncs that this handle need not report, because it already
    /// has or because they happened before it was opened.
    pub(crate) failed_syncs: u32,
}

impl Index<Ino> for FileSystem {
    type Output = Inode;

    fn index(&self, inode: Ino) -> &Inode {
        &self.inodes[inode.0]
    }
}

impl IndexMut<Ino> for FileSystem {
    fn index_mut(&mut self, inode: Ino) -> &mut Inode {
        &mut self.inodes[inode.0]
    }
}

impl FileSystem {
    pub(crate) fn new(seed: u64, date: Option<u64>, logs_host_reads: bool) -> Self {
        let mut fs = Self {
            seed,
            inodes: Vec::new(),
            numbers: BTreeMap::new(),
            links_made: 0,
            disks: BTreeMap::new(),
            changes: 0,
            containers: container::Containers::default(),
            settings: BTreeMap::new(),
            inputs: BTreeMap::new(),
            reads: logs_host_reads.then(Default::default),
            host: crate::os::files::Environment::current(),
            mount_points: ROOT,
            descriptor_links: ROOT,
            locks: locks::Locks::default(),
            lookups: lookups::Lookups::default(),
            maps: maps::Maps::default(),
            stray_writes: BTreeSet::new(),
            strays: strays::Strays::default(),
            sightings: BTreeMap::new(),
            watches: inotify::Watches::default(),
            views: BTreeMap::new(),
        };
        let lower = Some(Lower::Host("/".into()));
        let root = Directory { lower, is_root: true, ..Directory::default() };
        // The first inode is `ROOT`.
        fs.allocate(Body::Directory(root), Mount::Overlay, 0o755, LONG_AGO);
        fs.mount_points = fs.mount(ROOT, "tribunal", Mount::Overlay, 0o755);
        fs.mark_original(fs.mount_points);
        fs.mount_system(date);
        fs
    }

    /// Returns the faults of a machine's disk, if it has one.
    pub(crate) fn faults(&mut self, machine: Id) -> Option<&mut DiskFaults> {
        self.disks.get_mut(&machine).map(|disk| &mut disk.faults)
    }

    /// Sets the guarantees of a machine's disk.
    pub(crate) fn set_disk_model(&mut self, machine: Id, model: DiskModel) {
        self.disks.entry(machine).and_modify(|disk| disk.model = model);
    }

    /// Returns the paths that each machine has changed outside its own disk.
    pub(crate) fn stray_writes(&self) -> Vec<(Id, PathBuf)> {
        self.stray_writes.iter().cloned().collect()
    }

    /// Gives a new process its parent's settings and maps.
    pub(crate) fn fork(&mut self, parent: Pid, child: Pid) {
        if let Some(&settings) = self.settings.get(&parent) {
            self.settings.insert(child, settings);
        }
        self.maps.fork(parent, child);
    }

    /// Returns whether an inode is on a machine's own disk, or is data that it keeps elsewhere.
    /// Faults affect only such inodes.
    pub(crate) fn is_own(&self, machine: Id, inode: Ino) -> bool {
        self[inode].mount == Mount::Disk(machine) || self.is_stray_data(machine, inode)
    }

    /// Opens an inode. The handle must be released with [`Kernel::release_inode`].
    pub(crate) fn open(&mut self, inode: Ino, at: Option<&Parent>) -> Handle {
        self.observe(inode, Observation::Contents);
        self[inode].opens += 1;
        let failed_syncs = self[inode].file().map_or(0, |file| file.failed_syncs);
        let link = at.and_then(|at| self[inode].link_at(&at.slot));
        Handle { inode, link, offset: 0, failed_syncs }
    }

    /// Adds an inode without a name.
    fn allocate(&mut self, body: Body, mount: Mount, mode: u32, now: Timespec) -> Ino {
        let number = self.numbers.entry(mount).or_insert(1);
        *number += 1;
        let number = *number;
        self.push(body, mount, number, mode, now)
    }

    /// Adds an inode without a name, in the same mount as a directory.
    fn allocate_in(&mut self, directory: Ino, body: Body, mode: u32, now: Timespec) -> Ino {
        let inode = self.allocate(body, self[directory].mount, mode, now);
        self[inode].volume = self[directory].volume;
        inode
    }

    /// Adds an inode with the given inode number.
    fn push(&mut self, body: Body, mount: Mount, number: u64, mode: u32, now: Timespec) -> Ino {
        self.inodes.push(Inode {
            body,
            mount,
            volume: VolumeId::default(),
            owner: Ownership::default(),
            is_from_image: false,
            number,
            mode,
            accessed: now,
            modified: now,
            changed: now,
            created: now,
            write_hint: 0,
            last_change: None,
            names: Vec::new(),
            former_name: None,
            linkable: false,
            opens: 0,
        });
        Ino(self.inodes.len() - 1)
    }

    /// Adds an empty directory, dated before the start of the simulation.
    fn mount(&mut self, directory: Ino, name: &str, mount: Mount, mode: u32) -> Ino {
        let inode = self.allocate(Body::Directory(Directory::default()), mount, mode, LONG_AGO);
        self.set_entry(&Slot { directory, name: name.into() }, Some(inode));
        inode
    }

    /// Mounts an empty disk under its machine's name, and returns its root.
    fn mount_disk(&mut self, machine: Id, name: &str) -> Ino {
        let mut name = name.replace(['/', '\0'], "_");
        let is_taken = matches!(name.as_str(), "" | "." | "..")
            || self.entry(self.mount_points, name.as_bytes()) != Ok(None);
        if is_taken {
            name = format!("{name:.60}~{}", machine.0);
        }

        let root = self.mount(self.mount_points, &name, Mount::Disk(machine), 0o755);
        self.disks.insert(machine, Disk::new(root));
        root
    }

    /// Sets or removes a directory entry, and returns the inode that the entry referred to before.
    fn set_entry(&mut self, slot: &Slot, inode: Option<Ino>) -> Option<Ino> {
        let entries = &mut self[slot.directory].directory().ok()?.entries;
        let old = match inode {
            Some(inode) => entries.insert(slot.name.clone(), inode),
            None => entries.remove(&slot.name),
        };
        if let Some(old) = old {
            self[old].names.retain(|(_, name)| name != slot);
            self[old].former_name = Some(slot.clone());
        }
        if let Some(inode) = inode {
            self.links_made += 1;
            self.inodes[inode.0].names.push((LinkId(self.links_made), slot.clone()));
        }
        old
    }

    /// Frees the cached contents of a file that nothing refers to any more.
    fn evict(&mut self, inode: Ino) {
        if self[inode].names.is_empty()
            && self[inode].opens == 0
            && !self.maps.contains(inode)
            && let Ok(file) = self[inode].file()
            && file.host_path().is_none()
        {
            *file = File::default();
            if let Some(disk) = self.disk_of(inode) {
                disk.orphan(inode);
            }
        }
    }

    fn disk_of(&mut self, inode: Ino) -> Option<&mut Disk> {
        let machine = self.logger(inode)?;
        self.disks.get_mut(&machine)
    }

    /// Notes that a machine has changed something that is not on its own disk.
    fn note_stray(&mut self, machine: Id, slot: &Slot) {
        let directory = &self[slot.directory];
        // Writes to `/dev`, `/proc`, `/sys` or a container's volume are intended, so they are not
        // stray.
        let is_meant = directory.mount == Mount::System || directory.volume != VolumeId::default();
        if machine != Id::TEST && !is_meant {
            self.stray_writes.insert((machine, OsString::from_vec(self.slot_path(slot)).into()));
        }
    }
}

impl Kernel {
    /// Returns the settings of the calling process, which is on the machine `here`.
    pub(crate) fn settings(&mut self, here: Id) -> &mut Settings {
        let default = Settings { working_directory: None, umask: 0o022 };
        self.fs.settings.entry(self.pid(here)).or_insert(default)
    }

    /// Gives a machine an empty disk, and returns its mount point.
    pub(crate) fn add_disk(&mut self, machine: Id) -> PathBuf {
        let fs = &mut self.fs;
        let root = match fs.disk_root(machine) {
            Some(root) => root,
            None => fs.mount_disk(machine, &self.machines[machine.0].name),
        };
        OsString::from_vec(fs.path(root)).into()
    }

    /// Reads a machine's wall clock, for a timestamp.
    pub(crate) fn timestamp(&self, machine: Id) -> Timespec {
        Timespec::from_nanos(self.machines[machine.0].clock.wall(self.now))
    }

    /// Handles the close of the last descriptor for an open file description of an inode.
    pub(crate) fn release_inode(&mut self, handle: Handle, flags: i32) {
        self.fs[handle.inode].opens -= 1;
        self.report_close(handle, flags);
        self.fs.evict(handle.inode);
    }

    /// Releases the maps, locks and settings of a machine's closure. Descriptors are closed
    /// separately.
    pub(crate) fn release_files(&mut self, machine: Id) {
        self.release_maps(machine);
        self.release_program_files(self.machines[machine.0].pid());
    }

    /// Releases the maps, locks and settings of a program's process. Descriptors are closed
    /// separately.
    pub(crate) fn release_program_files(&mut self, pid: Pid) {
        self.release_program_maps(pid);
        self.unlock(|lock| lock.owner == Owner::Process(pid));
        self.fs.settings.remove(&pid);
    }
}
