//! The ids by which the parts of the kernel refer to each other's objects.

/// The index of a machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Id(pub usize);

impl Id {
    /// The machine on which the test itself runs. It has no faults.
    pub const TEST: Self = Self(0);
}

/// A process id. It equals the id of the process's first thread, and is unique among live
/// processes.
pub(crate) type Pid = i32;

/// The index of a thread, over the whole simulation.
pub(crate) type ThreadId = usize;

/// The index of an open file. It is never reused within a simulation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct FileId(pub(crate) usize);

/// The index of an inode. It is never reused within a simulation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Ino(pub(crate) usize);

/// A name in a directory.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Slot {
    pub(crate) directory: Ino,
    pub(crate) name: Vec<u8>,
}
