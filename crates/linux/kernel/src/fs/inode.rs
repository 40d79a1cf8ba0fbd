//! Inodes.

use super::container::ImageNode;
use super::sharing::FileChange;
use crate::credentials::Ownership;
use crate::errno::{Errno, fail};
use crate::file::File;
use crate::id::{FileId, Id, Ino, Slot};
use crate::memory::Timespec;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Identifies a hard link, even when it is renamed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LinkId(pub(super) u64);

/// A mounted file system. Links and renames cannot cross from one to another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Mount {
    /// The host's files, with changes kept in memory.
    Overlay,
    /// `/dev`, `/proc` and `/sys`, and the files of `memfd_create`.
    System,
    /// A machine's disk.
    Disk(Id),
}

/// One of a container's mounts, which may share a disk. The default stands for all others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct VolumeId(pub(crate) u32);

/// A file, directory or other object in the file system.
pub(crate) struct Inode {
    pub(crate) body: Body,
    pub(crate) mount: Mount,
    pub(crate) volume: VolumeId,
    /// Only processes in a container see this.
    pub(crate) owner: Ownership,
    /// Whether it stems from a container's image.
    pub(super) is_from_image: bool,
    /// The number that `stat` shows.
    pub(crate) number: u64,
    /// The permission bits.
    pub(crate) mode: u32,
    pub(crate) accessed: Timespec,
    pub(crate) modified: Timespec,
    pub(crate) changed: Timespec,
    pub(crate) created: Timespec,
    /// The expected lifetime of its data, as `F_SET_RW_HINT` gives it.
    pub(crate) write_hint: u8,
    pub(super) last_change: Option<FileChange>,
    /// Its hard links, oldest first.
    pub(super) names: Vec<(LinkId, Slot)>,
    /// Its last name, once it has been unlinked.
    pub(super) former_name: Option<Slot>,
    /// Whether it has no name yet, but may be given one.
    pub(super) linkable: bool,
    /// The number of its open file descriptions.
    pub(super) opens: u32,
}

pub(crate) enum Body {
    File(File),
    Directory(Directory),
    Symlink(Vec<u8>),
    /// A link in `/proc`, which leads to its target even if that has no name.
    ProcLink(ProcLink),
    Device(Device),
    /// The name of a Unix socket.
    Socket,
    /// A pipe, whose data is kept with the descriptors.
    Fifo,
}

#[derive(Default)]
pub(crate) struct Directory {
    pub(super) entries: BTreeMap<Vec<u8>, Ino>,
    /// The directory that may have more entries.
    pub(super) lower: Option<Lower>,
    /// The names that have been looked up there or mounted, with what they referred to at first.
    pub(super) imported: BTreeMap<Vec<u8>, Option<Ino>>,
    /// Whether it is the root of the host or of a container.
    pub(super) is_root: bool,
}

/// A directory whose entries are imported on first use.
#[derive(Clone)]
pub(super) enum Lower {
    Host(PathBuf),
    /// An image's files, and the directory's index among them.
    Image(&'static [ImageNode], usize),
}

impl Body {
    pub(super) fn directory(lower: Option<Lower>) -> Self {
        Self::Directory(Directory { lower, ..Directory::default() })
    }
}

#[derive(Clone, Copy)]
pub(crate) enum ProcLink {
    Descriptor(i32),
    WorkingDirectory,
    /// An open file of any process.
    File(FileId),
    /// The working directory of any process.
    Inode(Ino),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Device {
    Null,
    Zero,
    Full,
    Random,
    Urandom,
    Stdout,
    Stderr,
    /// The standard input of the real process.
    Input,
}

impl Device {
    /// Returns the major and minor numbers.
    pub(crate) fn numbers(self) -> (u32, u32) {
        match self {
            Self::Null => (1, 3),
            Self::Zero => (1, 5),
            Self::Full => (1, 7),
            Self::Random => (1, 8),
            Self::Urandom => (1, 9),
            Self::Stdout | Self::Stderr | Self::Input => (5, 1),
        }
    }
}

impl Inode {
    /// Returns the `S_IF*` bits.
    pub(crate) fn format(&self) -> u32 {
        match self.body {
            Body::File(_) => libc::S_IFREG,
            Body::Directory(_) => libc::S_IFDIR,
            Body::Symlink(_) | Body::ProcLink(_) => libc::S_IFLNK,
            Body::Device(_) => libc::S_IFCHR,
            Body::Socket => libc::S_IFSOCK,
            Body::Fifo => libc::S_IFIFO,
        }
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.format() == libc::S_IFDIR
    }

    pub(crate) fn is_symlink(&self) -> bool {
        self.format() == libc::S_IFLNK
    }

    /// Returns whether this is standard output or error, which can be polled like a pipe.
    pub(crate) fn is_output(&self) -> bool {
        matches!(self.body, Body::Device(Device::Stdout | Device::Stderr))
    }

    /// Returns the regular file. Fails with `EISDIR` or `EINVAL` if it is something else.
    pub(crate) fn file(&mut self) -> Result<&mut File, Errno> {
        match &mut self.body {
            Body::File(file) => Ok(file),
            Body::Directory(_) => fail(libc::EISDIR),
            _ => fail(libc::EINVAL),
        }
    }

    /// Returns the directory. Fails with `ENOTDIR` if it is something else.
    pub(crate) fn directory(&mut self) -> Result<&mut Directory, Errno> {
        match &mut self.body {
            Body::Directory(directory) => Ok(directory),
            _ => fail(libc::ENOTDIR),
        }
    }

    /// Returns whether another inode is in the same mounted file system.
    pub(super) fn shares_mount(&self, other: &Self) -> bool {
        (self.mount, self.volume) == (other.mount, other.volume)
    }

    /// Returns the inode's hard link at a directory entry, if it has one there.
    pub(super) fn link_at(&self, slot: &Slot) -> Option<LinkId> {
        self.names.iter().find(|(_, name)| name == slot).map(|(link, _)| *link)
    }

    /// Notes a change of the contents.
    pub(super) fn touch(&mut self, now: Timespec) {
        (self.modified, self.changed) = (now, now);
    }
}
