//! Containers: a root of their own, which overlays an image, and its mounts.
//!
//! A machine's container is on its disk. The root has no name, so paths within it are those that
//! its processes see. A directory that several roots share is *grafted* into each: it keeps its one
//! name, and the container remembers where its `..` leads.
//!
//! All roots are in one tree of inodes, and an image's files are imported from the cache of the
//! crate `image` on first use. A process's `credentials` name its container. Process ids stay
//! global keys, which `syscall::program::pids` translates.

use super::views::file;
use super::{Body, FileSystem, LONG_AGO, Mount, ROOT, VolumeId};
use crate::credentials::Ownership;
use crate::errno::{Errno, fail};
use crate::id::{ContainerId, Id, Ino, PidNamespace, Slot};
use crate::net::dns;
use crate::state::Kernel;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;

/// The files that the runtime writes at each start.
const GENERATED: [&str; 3] = ["/etc/hostname", "/etc/hosts", "/etc/resolv.conf"];

/// A file or directory of a container image.
pub struct ImageNode {
    /// The permission bits.
    pub mode: u32,
    /// Its user and group.
    pub owner: Ownership,
    /// When it was last modified, in seconds since the epoch.
    pub modified: i64,
    /// Its type and contents.
    pub entry: ImageEntry,
}

/// The type and contents of an [`ImageNode`].
pub enum ImageEntry {
    /// The index of each entry's node.
    Directory(BTreeMap<Vec<u8>, usize>),
    /// A regular file.
    File {
        /// The host file that has its contents.
        path: PathBuf,
        /// Its length in bytes.
        len: u64,
    },
    /// A symbolic link to this path.
    Symlink(Vec<u8>),
    /// A named pipe.
    Fifo,
}

impl ImageNode {
    pub(super) fn children(&self) -> Option<&BTreeMap<Vec<u8>, usize>> {
        if let ImageEntry::Directory(children) = &self.entry { Some(children) } else { None }
    }
}

/// The file system of a container.
#[derive(Clone)]
pub struct Container {
    /// The image's files. The first is its root.
    pub files: &'static [ImageNode],
    /// The mounts besides those that every container has.
    pub volumes: Vec<Volume>,
    /// The working directory, which is created if the image lacks it.
    pub directory: String,
    /// The name that it knows itself by.
    pub hostname: String,
    /// Whether only its volumes can be written.
    pub is_read_only: bool,
    /// Whether an init of the runtime is PID 1, and the entrypoint PID 2.
    pub has_init: bool,
    /// Further entries of `/etc/hosts`.
    pub hosts: Vec<(String, IpAddr)>,
    /// Whether the entrypoint's standard input stays open and empty, so that reads block.
    pub keeps_stdin_open: bool,
}

/// A mount in a container.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Volume {
    /// Its absolute path in the container.
    pub path: String,
    /// Where its changes are kept.
    pub storage: Storage,
    /// What it starts with.
    pub contents: Contents,
    /// The mode and the owner of [`Contents::Bytes`]. By default, every user may read the file.
    pub access: Option<(u32, Ownership)>,
    /// Whether writes fail with `EROFS`.
    pub is_read_only: bool,
}

/// What a [`Volume`] starts with.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Contents {
    /// The image's files at its path.
    Image,
    /// A file or directory of the host, which never changes.
    Host(PathBuf),
    /// These bytes, as a file.
    Bytes(Vec<u8>),
}

/// Where the changes to a [`Volume`] are kept.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Storage {
    /// On the machine's disk.
    Disk,
    /// In a `tmpfs`, which is empty at each start.
    Memory,
    /// On the machine's disk, where other containers can mount it by this name.
    Published(String),
    /// In the volume of this name. Unless a machine publishes it, its files are shared ones.
    Shared(String),
}

#[derive(Default)]
pub(crate) struct Containers {
    pub(super) all: Vec<Mounted>,
    /// The number of volume ids so far.
    volumes: u32,
    pub(super) shared: BTreeMap<String, Ino>,
    /// The regular files that each volume has imported from its image, for their hard links.
    pub(super) files: BTreeMap<(VolumeId, usize), Ino>,
}

/// A container whose file system exists.
#[derive(Clone)]
pub(crate) struct Mounted {
    pub(crate) spec: Container,
    /// The machine on whose disk it is.
    machine: Option<Id>,
    pub(super) root: Ino,
    /// The name that each grafted inode has here.
    pub(super) grafts: BTreeMap<Ino, Slot>,
    /// Its volumes, outermost first, each with the inode that it has created for it.
    pub(super) volumes: Vec<(Volume, Ino)>,
    /// Its mounts inside shared volumes, which other containers must not see.
    pub(super) inner: BTreeMap<Slot, Ino>,
    /// The inode at each path that is a mount point.
    pub(super) mounts: Vec<(String, Ino)>,
    pub(super) read_only: BTreeSet<VolumeId>,
}

impl Containers {
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns the container on a machine's disk.
    pub(crate) fn of_machine(&self, machine: Id) -> Option<ContainerId> {
        self.all.iter().position(|container| container.machine == Some(machine)).map(ContainerId)
    }
}

impl Kernel {
    /// Returns the container of the calling process.
    pub(crate) fn container(&self) -> Option<&Mounted> {
        self.credentials().container.map(|id| &self.fs.containers.all[id.0])
    }

    /// Returns the root directory of the calling process.
    pub(super) fn root(&self) -> Ino {
        self.container().map_or(ROOT, |container| container.root)
    }

    /// Returns the directory to which `..` leads for the calling process.
    pub(super) fn visible_parent(&self, directory: Ino) -> Ino {
        let Some(container) = self.container() else { return self.fs.parent(directory) };
        match (container.grafts.get(&directory), self.fs.parent(directory)) {
            (Some(slot), _) => slot.directory,
            (None, ROOT) => container.root,
            (None, parent) => parent,
        }
    }

    /// Returns the path at which the calling process sees a directory.
    pub(crate) fn visible_path(&self, directory: Ino) -> Vec<u8> {
        let Some(container) = self.container() else { return self.fs.path(directory) };
        let name = |inode: Ino| container.grafts.get(&inode).or(self.fs.name(inode));
        let slots: Vec<_> =
            std::iter::successors(name(directory), |slot| name(slot.directory)).collect();
        let names: Vec<_> = slots.iter().rev().map(|slot| &slot.name[..]).collect();
        [b"/", &names.join(&b'/')[..]].concat()
    }

    /// Creates a container on a machine's disk, or else one that has no disk and no PID 1.
    pub(crate) fn add_container(
        &mut self,
        machine: Option<Id>,
        spec: Container,
    ) -> Result<ContainerId, String> {
        if let Some(id) = machine {
            let machine = &mut self.machines[id.0];
            machine.pids = PidNamespace::of_container(id, spec.has_init);
            machine.hostname = spec.hostname.clone();
        }
        let container = self.fs.mount_container(machine, spec)?;
        self.fs.containers.all.push(container);
        let id = ContainerId(self.fs.containers.all.len() - 1);
        self.start_container(id);
        Ok(id)
    }

    /// Discards all changes to a container's files.
    pub(super) fn recreate_container(&mut self, id: ContainerId) {
        let Mounted { machine, spec, .. } = &self.fs.containers.all[id.0];
        // The same mounts have succeeded before, but a host file may be gone now.
        if let Ok(container) = self.fs.mount_container(*machine, spec.clone()) {
            self.fs.containers.all[id.0] = container;
            self.start_container(id);
        }
    }

    /// Empties a container's `tmpfs` mounts, and writes its generated files.
    pub(crate) fn start_container(&mut self, id: ContainerId) {
        self.fs.follow_shared_volumes();
        let Mounted { machine, mounts, spec, .. } = &self.fs.containers.all[id.0];
        let own = machine.map(|id| &self.machines[id.0]);
        let name = &spec.hostname;
        let address = own.map(|machine| format!("{}\t{name}\n", machine.ip)).unwrap_or_default();
        let extra = spec.hosts.iter().map(|(name, ip)| format!("{ip}\t{name}\n"));
        let hosts: String = extra.chain([address]).collect();
        let texts = [
            format!("{name}\n"),
            format!("127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n{hosts}"),
            format!("nameserver {}\noptions ndots:0\n", dns::SERVER.ip()),
        ];
        let (mounts, fs) = (mounts.clone(), &mut self.fs);
        for (path, inode) in mounts {
            if fs[inode].mount != Mount::System {
                continue;
            } else if let Some(index) = GENERATED.iter().position(|generated| *generated == path) {
                fs[inode].body = file(&*texts[index]);
            } else if let Ok(directory) = fs[inode].directory() {
                let names = directory.entries.keys();
                let added = names.filter(|name| !directory.imported.contains_key(*name)).cloned();
                for name in added.collect::<Vec<_>>() {
                    let old = fs.set_entry(&Slot { directory: inode, name }, None);
                    old.into_iter().for_each(|old| fs.evict(old));
                }
            }
        }
    }
}

impl FileSystem {
    fn mount_container(&mut self, machine: Option<Id>, spec: Container) -> Result<Mounted, String> {
        let root = self.import_node(ROOT, spec.files, 0);
        self.make_volume(root, machine.map_or(Mount::Overlay, Mount::Disk));
        if let Ok(directory) = self[root].directory() {
            directory.is_root = true;
        }
        if let Some(disk) = machine.and_then(|machine| self.disks.get_mut(&machine)) {
            let (old, mount_points) = (disk.root, self.mount_points);
            disk.format(root);
            // The test's own code finds the root where the disk has always been.
            let entries = self[mount_points]
                .directory()
                .into_iter()
                .flat_map(|directory| &mut directory.entries);
            entries.filter(|(_, inode)| **inode == old).for_each(|(_, inode)| *inode = root);
        }
        let (grafts, volumes, inner, mounts, read_only) = Default::default();
        let mut container =
            Mounted { spec, machine, root, grafts, volumes, inner, mounts, read_only };
        container.read_only.extend(container.spec.is_read_only.then_some(self[root].volume));
        let describe = |path: &str, Errno(errno)| {
            format!("cannot mount {path:?}: {}", std::io::Error::from_raw_os_error(errno))
        };
        self.mount_runtime(&mut container).map_err(|error| describe("/etc", error))?;
        let mut volumes = container.spec.volumes.clone();
        volumes
            .sort_by_key(|volume| volume.path.split('/').filter(|part| !part.is_empty()).count());
        // All are created first, because each starts with the image's files, not an outer mount's.
        for volume in volumes {
            let created = self.create_volume(&container, &volume);
            let inode = created.map_err(|error| describe(&volume.path, error))?;
            container.volumes.push((volume, inode));
        }
        for (volume, own) in container.volumes.clone() {
            let attached = self.attach(&mut container, &volume, own);
            attached.map_err(|error| describe(&volume.path, error))?;
        }
        let directory = &container.spec.directory;
        self.locate(&container, &format!("{directory}/."))
            .map_err(|error| describe(directory, error))?;
        Ok(container)
    }

    /// Mounts what every container has.
    fn mount_runtime(&mut self, container: &mut Mounted) -> Result<(), Errno> {
        for path in GENERATED {
            self.mount_memory(container, path, file(""), 0o644)?;
        }
        let devices = self.mount_memory(container, "/dev", Body::directory(None), 0o755)?;
        self.mount_memory(container, "/dev/shm", Body::directory(None), 0o1777)?;
        let shared = self.system_directory("dev");
        for (name, inode) in self.entries(shared)?.into_iter().filter(|(name, _)| name != b"shm") {
            self.graft(container, Slot { directory: devices, name }, inode)?;
        }
        for name in ["proc", "sys"] {
            let (slot, inode) = (self.locate(container, name)?, self.system_directory(name));
            self.graft(container, slot, inode)?;
        }
        let project = self.host.working_directory.clone();
        self.portable(project.as_os_str());
        if let Some(package) = self.entry(self.mount_points, b".package")? {
            let directory =
                self.mount_memory(container, "/tribunal", Body::directory(None), 0o755)?;
            container.read_only.insert(self[directory].volume);
            self.graft(container, Slot { directory, name: b".package".into() }, package)?;
        }
        Ok(())
    }

    fn mount_memory(
        &mut self,
        container: &mut Mounted,
        path: &str,
        body: Body,
        mode: u32,
    ) -> Result<Ino, Errno> {
        let slot = self.locate(container, path)?;
        let inode = self.allocate(body, Mount::System, mode, LONG_AGO);
        self.make_volume(inode, Mount::System);
        container.mounts.push((path.to_owned(), inode));
        self.set_original(slot, Some(inode)).map(|()| inode)
    }

    /// Makes an inode the top of a new mount.
    pub(super) fn make_volume(&mut self, inode: Ino, mount: Mount) {
        self.containers.volumes += 1;
        (self[inode].mount, self[inode].volume) = (mount, VolumeId(self.containers.volumes));
    }

    pub(super) fn graft(
        &mut self,
        container: &mut Mounted,
        slot: Slot,
        inode: Ino,
    ) -> Result<(), Errno> {
        let directory = self[slot.directory].directory()?;
        directory.entries.insert(slot.name.clone(), inode);
        directory.imported.insert(slot.name.clone(), Some(inode));
        container.grafts.insert(inode, slot);
        Ok(())
    }

    /// Returns the entry to which a path leads in a container, and creates missing directories.
    pub(super) fn locate(&mut self, container: &Mounted, path: &str) -> Result<Slot, Errno> {
        const MAX_STEPS: u32 = 4096;
        let split = |path: &[u8]| -> Vec<Vec<u8>> {
            path.rsplit(|byte| *byte == b'/')
                .filter(|part| !part.is_empty())
                .map(Vec::from)
                .collect()
        };
        let (mut names, mut ancestors) = (split(path.as_bytes()), Vec::new());
        for _ in 0..MAX_STEPS {
            let directory = ancestors.last().copied().unwrap_or(container.root);
            let slot = Slot { directory, name: names.pop().unwrap_or_default() };
            let entry = container.inner.get(&slot).copied().or(self.entry(directory, &slot.name)?);
            match (entry.map(|inode| &self[inode].body), &slot.name[..]) {
                (Some(Body::Symlink(target)), _) => {
                    names.extend(split(target));
                    if target.starts_with(b"/") {
                        ancestors.clear();
                    }
                }
                _ if names.is_empty() => return Ok(slot),
                (_, b".") => {}
                (_, b"..") => _ = ancestors.pop(),
                (Some(_), _) => ancestors.extend(entry),
                (None, _) => {
                    let new = self.allocate_in(directory, Body::directory(None), 0o755, LONG_AGO);
                    self.set_original(slot, Some(new))?;
                    ancestors.push(new);
                }
            }
        }
        fail(libc::ELOOP)
    }
}
