//! System V shared memory. A segment is an unnamed file, and an attachment is a shared map of it.
//! A machine's segments survive a crash, but not a power loss.

use crate::disk::Write;
use crate::errno::Errno;
use crate::id::{Id, Ino, Pid};
use crate::state::Kernel;

#[derive(Clone, Copy)]
pub(crate) struct Segment {
    pub(crate) machine: Id,
    pub(crate) key: i32,
    pub(crate) len: usize,
    pub(crate) mode: u32,
    pub(crate) creator: Pid,
    pub(crate) inode: Ino,
    /// Whether it goes away with its last attachment.
    pub(crate) is_removed: bool,
}

impl Kernel {
    /// Returns a machine's segment. Its id is its position among all that the machine has had.
    pub(crate) fn segment(&mut self, machine: Id, id: i32) -> Option<&mut Segment> {
        let mut own =
            self.programs.segments.iter_mut().filter(|segment| segment.machine == machine);
        let segment = own.nth(usize::try_from(id).ok()?)?;
        (!segment.is_removed || self.fs.maps.count(segment.inode) > 0).then_some(segment)
    }

    /// Returns the id and the length of a machine's segment with this key.
    pub(crate) fn find_segment(&self, machine: Id, key: i32) -> Option<(usize, usize)> {
        let own = self.programs.segments.iter().filter(|segment| segment.machine == machine);
        let mut live = own.enumerate().filter(|(_, segment)| !segment.is_removed);
        live.find(|(_, segment)| segment.key == key).map(|(id, segment)| (id, segment.len))
    }

    /// Creates a segment, and returns its id.
    pub(crate) fn add_segment(
        &mut self,
        machine: Id,
        key: i32,
        len: usize,
        mode: u32,
    ) -> Result<usize, Errno> {
        let (inode, creator) = (self.create_anonymous(machine, b"SYSV"), self.pid(machine));
        // The segment holds its file open, so that the contents outlive the last attachment.
        self.fs.open(inode, None);
        self.apply_write(machine, inode, Write::Length(len as u64))?;
        let segments = &mut self.programs.segments;
        segments.push(Segment { machine, key, len, mode, creator, inode, is_removed: false });
        Ok(segments.iter().filter(|segment| segment.machine == machine).count() - 1)
    }

    /// Removes a machine's segments and semaphores.
    pub(crate) fn remove_ipc_objects(&mut self, machine: Id) {
        self.programs.semaphores.sets.retain(|(owner, _), _| *owner != machine);
        let own = self.programs.segments.iter_mut().filter(|segment| segment.machine == machine);
        own.for_each(|segment| segment.is_removed = true);
    }
}
