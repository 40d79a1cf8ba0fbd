//! The ids by which the parts of the kernel refer to each other's objects.

/// The index of a machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Id(pub usize);

impl Id {
    /// The machine on which the test itself runs. It has no faults.
    pub const TEST: Self = Self(0);
}

/// The index of a container.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ContainerId(pub(crate) usize);

/// A process id. It equals the id of the process's first thread, and is unique among the live
/// processes of all machines.
pub(crate) type Pid = i32;

/// The parent of a machine's first process, and of orphans outside a container.
pub(crate) const INIT: Pid = 1;

/// The ids of a machine's processes, as those processes see them. A container has a namespace, in
/// which they count from 1. Elsewhere, each [`Pid`] stands for itself.
#[derive(Clone, Copy, Default)]
pub(crate) struct PidNamespace {
    /// What a [`Pid`] adds to the local id.
    base: Pid,
    /// Whether the runtime's own init has the id 1, as with `docker run --init`.
    has_init: bool,
}

impl PidNamespace {
    const FLAG: Pid = 1 << 30;
    const LOCAL: Pid = 0xffff;

    pub(crate) fn of_container(machine: Id, has_init: bool) -> Self {
        Self { base: Self::FLAG | (machine.0 as Pid) << 16, has_init }
    }

    /// Returns the id of the entrypoint, if this is a container's namespace.
    pub(crate) fn entrypoint(self) -> Option<Pid> {
        (self.base != 0).then_some(self.base | (1 + Pid::from(self.has_init)))
    }

    /// Returns the id of the entrypoint, if that is PID 1.
    pub(crate) fn init(self) -> Option<Pid> {
        self.entrypoint().filter(|_| !self.has_init)
    }

    /// Returns the id of the entrypoint, if the runtime's init is PID 1.
    pub(crate) fn child_of_init(self) -> Option<Pid> {
        self.entrypoint().filter(|_| self.has_init)
    }

    /// Converts a program's argument. Zero and negative values are left as they are.
    pub(crate) fn global(self, id: i32) -> Pid {
        if (1 + Pid::from(self.has_init)..=Self::LOCAL).contains(&id) { self.base | id } else { id }
    }

    /// Returns the id that a program sees. A parent outside the container has the id 0.
    pub(crate) fn local(self, pid: Pid) -> i32 {
        if pid == INIT && self.init().is_some() { 0 } else { local_pid(pid) }
    }
}

/// Returns the id by which a process knows itself.
pub(crate) fn local_pid(pid: Pid) -> i32 {
    if pid >= PidNamespace::FLAG { pid & PidNamespace::LOCAL } else { pid }
}

/// The index of a thread, over the whole simulation.
pub(crate) type ThreadId = usize;

/// The index of an open file. It is never reused within a simulation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct FileId(pub(crate) usize);

/// The index of an inode. It is never reused within a simulation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Ino(pub(crate) usize);

/// A name in a directory.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Slot {
    pub(crate) directory: Ino,
    pub(crate) name: Vec<u8>,
}
