//! The state of Linux's native asynchronous I/O, which libaio wraps.
//!
//! A *context* is a ring of completions in its program's memory, and its id is the ring's address.
//! The kernel adds events at the ring's tail. They are taken from its head, either by
//! `io_getevents` or by the program itself, so only the ring knows the head.

use crate::errno::Errno;
use crate::id::FileId;
use crate::memory::{Addr, Memory, Plain, plain};
use crate::space::PAGE;

plain! {
    /// `struct iocb`, a request.
    struct Iocb {
        data: u64,
        key: u32,
        rw_flags: i32,
        opcode: u16,
        priority: i16,
        fd: i32,
        buffer: Addr,
        len: usize,
        offset: i64,
        reserved: u64,
        flags: u32,
        eventfd: i32,
    }
}

plain! {
    /// `struct io_event`, a request's completion.
    struct IoEvent { data: u64, request: Addr, result: i64, unused: i64 }
}

plain! {
    /// `struct aio_ring`, which the events follow.
    struct RingHeader {
        id: u32,
        slots: u32,
        head: u32,
        tail: u32,
        magic: u32,
        compatible_features: u32,
        incompatible_features: u32,
        header_len: u32,
    }
}

/// The number of events that a machine's contexts can ask for together: `fs.aio-max-nr`.
pub(crate) const MAX_EVENTS: u32 = 65_536;

/// The offset of `head` in [`RingHeader`].
const HEAD_OFFSET: usize = 8;
/// The offset of `tail` in [`RingHeader`].
const TAIL_OFFSET: usize = 12;

/// The progress of an `io_submit` call.
#[derive(Default)]
pub(crate) struct Submission {
    /// The number of its requests that have completed or are queued.
    pub(crate) submitted: usize,
    /// The accepted request that the call is carrying out.
    pub(crate) current: Option<Request>,
}

/// An accepted request.
#[derive(Clone, Copy)]
pub(crate) struct Request {
    pub(crate) address: Addr,
    pub(crate) iocb: Iocb,
    /// The id of its context.
    pub(crate) context: Addr,
    pub(crate) file: FileId,
    /// The `eventfd` to increment when the request completes.
    pub(crate) eventfd: Option<FileId>,
}

pub(crate) struct Context {
    /// The number of events that `io_setup` has asked for.
    pub(crate) requested: u32,
    /// The number of accepted requests that have not completed. Each has a slot reserved.
    pub(crate) in_flight: u32,
    ring: Addr,
    slots: u32,
    tail: u32,
}

impl Context {
    /// Returns the size of the ring for `requested` events. Linux doubles that number, adds two,
    /// and uses whole pages.
    pub(crate) fn ring_len(requested: u32) -> usize {
        (RingHeader::SIZE + (2 * requested as usize + 2) * IoEvent::SIZE).next_multiple_of(PAGE)
    }

    /// Sets up an empty ring in a new map of [`ring_len`](Self::ring_len) bytes.
    pub(crate) fn new(memory: &dyn Memory, ring: Addr, requested: u32) -> Result<Self, Errno> {
        let slots = ((Self::ring_len(requested) - RingHeader::SIZE) / IoEvent::SIZE) as u32;
        let header = RingHeader {
            slots,
            magic: 0xa10a_10a1,
            compatible_features: 1,
            header_len: RingHeader::SIZE as u32,
            ..RingHeader::default()
        };
        memory.put(ring, &header)?;
        Ok(Self { requested, in_flight: 0, ring, slots, tail: 0 })
    }

    /// Returns whether another request would fit. One slot stays empty, because a full ring would
    /// otherwise look like an empty one.
    pub(crate) fn has_room(&self, memory: &dyn Memory) -> Result<bool, Errno> {
        let unread = (self.tail + self.slots - self.head(memory)?) % self.slots;
        Ok(unread + self.in_flight + 1 < self.slots)
    }

    pub(crate) fn push(&mut self, memory: &dyn Memory, event: &IoEvent) -> Result<(), Errno> {
        memory.put(self.slot(self.tail), event)?;
        self.tail = (self.tail + 1) % self.slots;
        memory.put(self.ring.offset(TAIL_OFFSET), &self.tail)
    }

    /// Moves the oldest event to `target`. Returns `false` if there is none.
    pub(crate) fn pop_to(&self, memory: &dyn Memory, target: Addr) -> Result<bool, Errno> {
        let head = self.head(memory)?;
        if head == self.tail {
            return Ok(false);
        }

        memory.put(target, &memory.get::<IoEvent>(self.slot(head))?)?;
        memory.put(self.ring.offset(HEAD_OFFSET), &((head + 1) % self.slots))?;
        Ok(true)
    }

    /// Reads the head, which the program may have set to anything.
    fn head(&self, memory: &dyn Memory) -> Result<u32, Errno> {
        Ok(memory.get::<u32>(self.ring.offset(HEAD_OFFSET))? % self.slots)
    }

    fn slot(&self, index: u32) -> Addr {
        self.ring.offset(RingHeader::SIZE + index as usize * IoEvent::SIZE)
    }
}
