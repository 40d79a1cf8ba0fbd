//! A program's address space.
//!
//! The host's kernel would place maps differently from run to run, and programs depend on
//! addresses, as in a hash map of pointers. So [`Space`] chooses every address, and [`Remote`] has
//! the program's real process map memory there.

use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::memory::{Addr, AddressSpace, Mapping, Memory};
use crate::os::child;
use crate::os::files::MemoryFile;
use crate::os::memory::RealMemory as _;
use crate::resources::Resources;
use libc::{MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_NORESERVE, MAP_PRIVATE, PROT_READ, PROT_WRITE};
use std::cell::RefCell;
use std::ops::Range;
use std::os::fd::AsFd as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(crate) const PAGE: usize = 4096;
/// Where a position-independent executable goes.
pub(crate) const EXECUTABLE: usize = 0x5555_0000_0000;
/// The range of `brk`.
const HEAP: Range<usize> = 0x5600_0000_0000..0x5700_0000_0000;
/// Where the dynamic linker goes.
pub(crate) const LINKER: Range<usize> = 0x5f00_0000_0000..0x6000_0000_0000;
/// The range for `mmap`. No address in it is used twice.
pub(crate) const MAPS: Range<usize> = 0x6000_0000_0000..0x6c00_0000_0000;
/// The range for maps of at least [`HUGE`] bytes, with which servers reserve addresses.
const RESERVATIONS: Range<usize> = 0x1000_0000_0000..0x5000_0000_0000;
const HUGE: usize = 4 << 40;
/// The range for maps with `MAP_32BIT`. It is small, so its addresses are reused.
const LOW: Range<usize> = 1 << 30..2 << 30;
const MAP_32BIT: i32 = 0x40;
/// The address space left free below a map with `MAP_GROWSDOWN`, including Linux's guard gap.
const GROWTH: usize = 9 << 20;
/// The first thread's stack, with the default `RLIMIT_STACK`.
pub(crate) const STACK: Range<usize> = 0x6d00_0000_0000..0x6d00_0080_0000;
/// The alignment of file maps. With it, addresses rarely depend on the size of a host's file.
const FILE_ALIGNMENT: usize = 2 << 20;
/// The number of bytes that a small read fetches.
const READ_AHEAD: usize = 256;

/// The layout of one address space, which the threads of a process share.
pub(crate) struct Space {
    pub(crate) id: u64,
    layout: Mutex<Layout>,
}

#[derive(Clone)]
struct Layout {
    /// The next addresses to hand out in [`MAPS`], [`RESERVATIONS`] and [`LOW`].
    next_map: usize,
    next_reservation: usize,
    next_low: usize,
    /// The end of the heap.
    brk: usize,
    /// The lowest address of the first thread's stack.
    stack: usize,
    /// Whether `RLIMIT_AS` or `RLIMIT_DATA` has been lowered.
    is_limited: bool,
    shared: Vec<SharedMap>,
    /// The files behind those maps, through which a snapshot can copy them.
    shared_files: Vec<Arc<MemoryFile>>,
    /// The file that further small shared maps are packed into. A forked process starts a new one.
    pool: Option<Arc<MemoryFile>>,
    /// The total length of the maps in `pool`.
    pooled: u64,
}

/// An anonymous shared map, which a fork inherits.
#[derive(Clone)]
struct SharedMap {
    range: Range<usize>,
    /// The id of the space that has made it.
    owner: u64,
}

/// The place in a memory file that holds an anonymous shared map.
struct Backing {
    file: Arc<MemoryFile>,
    offset: u64,
}

impl Space {
    pub(crate) fn new(id: u64) -> Self {
        let layout = Layout {
            next_map: MAPS.start,
            next_reservation: RESERVATIONS.start,
            next_low: LOW.start,
            brk: HEAP.start,
            stack: STACK.start,
            is_limited: false,
            shared: Vec::new(),
            shared_files: Vec::new(),
            pool: None,
            pooled: 0,
        };
        Self { id, layout: Mutex::new(layout) }
    }

    pub(crate) fn fork(&self, id: u64) -> Self {
        Self { id, layout: Mutex::new(Layout { pool: None, pooled: 0, ..self.layout().clone() }) }
    }

    fn layout(&self) -> MutexGuard<'_, Layout> {
        self.layout.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns an id for the memory at an address, which is the same in all forks that share it.
    pub(crate) fn owner(&self, Addr(address): Addr) -> u64 {
        let layout = self.layout();
        let shared = layout.shared.iter().rfind(|map| map.range.contains(&address));
        shared.map_or(self.id, |map| map.owner)
    }

    /// Returns the addresses of the first thread's stack.
    pub(crate) fn stack(&self) -> Range<usize> {
        self.layout().stack..STACK.end
    }

    /// Returns the file and the offset for an anonymous shared map.
    ///
    /// A file lasts as long as its process and takes a descriptor, so only the first few maps get
    /// their own. Later small maps share one file, the *pool*. If this returns `None`, the map
    /// stays anonymous, and a snapshot cannot copy it.
    fn back_shared_map(&self, mapping: &Mapping<'_>) -> Option<Backing> {
        const MAX_FILES: usize = 32;
        const MAX_POOLED_LEN: u64 = 1 << 20;
        const POOL_SIZE: u64 = 256 << 20;
        /// Offsets are spread by this factor, so that `mremap` does not grow one map into the next.
        const SPREAD: u64 = 1 << 16;
        if mapping.flags & libc::MAP_TYPE != libc::MAP_SHARED || mapping.len >= HUGE {
            return None;
        }

        let layout = &mut *self.layout();
        let len = mapping.len.next_multiple_of(PAGE) as u64;
        let create = || MemoryFile::new().ok().map(Arc::new);
        // Half of the files are kept for the maps that are too large for the pool.
        let is_pooled = layout.shared_files.len() >= MAX_FILES / 2
            && len <= MAX_POOLED_LEN
            && layout.pooled < POOL_SIZE;

        let backing = if is_pooled {
            let offset = layout.pooled * SPREAD;
            layout.pool = layout.pool.take().or_else(create);
            layout.pooled += len;
            Backing { file: layout.pool.clone()?, offset }
        } else if layout.shared_files.len() < MAX_FILES {
            Backing { file: create()?, offset: 0 }
        } else {
            return None;
        };
        backing.file.set_len(backing.offset + len);
        Some(backing)
    }

    /// Keeps `allocate` from handing out addresses that the program has chosen itself. Returns
    /// `start`.
    fn claim(&self, start: usize, len: usize) -> usize {
        if MAPS.contains(&start) {
            let next = &mut self.layout().next_map;
            *next = (start + len).next_multiple_of(PAGE).max(*next);
        }
        start
    }

    /// Reserves addresses that no map has had before.
    fn allocate(&self, len: usize, alignment: usize) -> SysResult<Addr> {
        let layout = &mut *self.layout();
        let (next, range) = match len {
            ..HUGE => (&mut layout.next_map, MAPS),
            _ => (&mut layout.next_reservation, RESERVATIONS),
        };
        let Some(len) = len.checked_next_multiple_of(alignment).filter(|len| *len < range.len())
        else {
            return fail(libc::ENOMEM);
        };
        let start = next.next_multiple_of(alignment);
        if start + len > range.end {
            let limit = range.len() >> 40;
            return unsupported(format!("more than {limit} TiB of memory maps in one process"));
        }
        *next = start + len;
        Ok(Addr(start))
    }
}

/// The memory of a program's process, while none of its threads runs.
pub(crate) struct Remote {
    thread: Arc<child::Thread>,
    space: Arc<Space>,
    cache: RefCell<ReadAhead>,
}

/// The bytes that the last small read has fetched. Strings and arrays are read piece by piece.
#[derive(Default)]
struct ReadAhead {
    start: usize,
    bytes: Vec<u8>,
}

impl Remote {
    pub(crate) fn new(thread: Arc<child::Thread>, space: Arc<Space>) -> Self {
        Self { thread, space, cache: RefCell::default() }
    }

    /// Maps private memory that is filled with zeros, in place of whatever is there.
    pub(crate) fn map_zeros(&self, range: Range<usize>, protection: i32) -> SysResult<()> {
        let address = Addr(range.start);
        let len = range.len();
        let flags = MAP_PRIVATE | MAP_FIXED | MAP_NORESERVE;
        self.map(Mapping { address, len, protection, flags, file: None }).map(drop)
    }

    /// Moves the end of the heap, as `brk` does.
    pub(crate) fn set_break(&self, Addr(wanted): Addr) -> SysResult {
        let current = self.space.layout().brk;
        if !HEAP.contains(&wanted) {
            return Ok(current);
        }

        let old = current.next_multiple_of(PAGE);
        let new = wanted.next_multiple_of(PAGE);
        if new > old {
            match self.map_zeros(old..new, PROT_READ | PROT_WRITE) {
                // `brk` reports a failure by returning the old end.
                Err(Stop::Error(_)) => return Ok(current),
                result => result?,
            }
        } else if new < old {
            self.thread.call(libc::SYS_munmap, [new, old - new, 0, 0, 0, 0])?;
        }
        self.space.layout().brk = wanted;
        Ok(wanted)
    }

    /// Applies the limits on memory. The part of the stack above the stack `pointer` stays mapped.
    pub(crate) fn limit(&self, resources: &Resources, Addr(pointer): Addr) -> SysResult<()> {
        /// The size of an unlimited stack.
        const MAX_STACK: u64 = 1 << 30;
        /// The part of the stack that Linux maps before a program starts.
        const INITIAL_STACK: usize = 128 << 10;
        let old = self.space.stack();
        let size = resources.limit(libc::RLIMIT_STACK).min(MAX_STACK);
        let in_use = if old.contains(&pointer) { pointer } else { STACK.end };
        let lowest_needed = (in_use - INITIAL_STACK).max(old.start);
        let start = (STACK.end - size as usize).min(lowest_needed) / PAGE * PAGE;

        let limits = [libc::RLIMIT_AS, libc::RLIMIT_DATA]
            .map(|resource| (resource, resources.limit(resource)));
        let lowered =
            limits.iter().any(|(resource, limit)| *limit < Resources::default().limit(*resource));
        self.space.layout().is_limited |= lowered;
        if self.space.layout().is_limited {
            // The whole stack is mapped here, while Linux counts only the part that has been used.
            // So raise each limit by the size of the stack.
            for (resource, limit) in limits {
                let bytes = limit.saturating_add((STACK.end - start) as u64);
                self.thread.limit_memory(resource, bytes)?;
            }
        }

        if start < old.start {
            self.map_zeros(start..old.start, PROT_READ | PROT_WRITE)?;
        } else if start > old.start {
            self.thread.call(libc::SYS_munmap, [old.start, start - old.start, 0, 0, 0, 0])?;
        }
        self.space.layout().stack = start;
        Ok(())
    }

    /// Maps at the address that the program asks for, or else at a new one. `memory` backs an
    /// anonymous map.
    fn place(&self, mapping: &Mapping<'_>, memory: Option<&Backing>) -> SysResult {
        let Mapping { address: Addr(hint), len, flags, file, .. } = *mapping;
        let (flags, backing) = match memory {
            Some(memory) => {
                (flags & !libc::MAP_ANONYMOUS, Some((memory.file.as_fd(), memory.offset)))
            }
            None => (flags, file),
        };
        let mapping = &Mapping { flags, file: backing, ..*mapping };
        if flags & (MAP_FIXED | MAP_FIXED_NOREPLACE) != 0 {
            return self.thread.map(mapping).map(|start| self.space.claim(start, len));
        }

        // A hint is tried only below the heap, where it cannot disturb the addresses of other maps.
        let flags = flags | MAP_FIXED_NOREPLACE;
        let is_low = flags & MAP_32BIT != 0;
        let hint_limit = if is_low { LOW.end } else { HEAP.start };
        if hint >= PAGE && hint.saturating_add(len) < hint_limit {
            match self.thread.map(&Mapping { address: Addr(hint / PAGE * PAGE), flags, ..*mapping })
            {
                Err(Stop::Error(_)) => {}
                result => return result,
            }
        }

        if is_low {
            return self.place_low(&Mapping { flags, ..*mapping });
        }
        if flags & libc::MAP_GROWSDOWN != 0 {
            self.space.allocate(GROWTH, PAGE)?;
        }
        let alignment = if file.is_some() { FILE_ALIGNMENT } else { PAGE };
        self.thread.map(&Mapping {
            address: self.space.allocate(len, alignment)?,
            flags,
            ..*mapping
        })
    }

    /// Maps at the first free address in [`LOW`] after the last such map, or else from its start.
    fn place_low(&self, mapping: &Mapping<'_>) -> SysResult {
        let starts = |first| (first..LOW.end).step_by(FILE_ALIGNMENT);
        let next = self.space.layout().next_low;
        for start in
            starts(next).chain(starts(LOW.start)).filter(|start| mapping.len <= LOW.end - start)
        {
            match self.thread.map(&Mapping { address: Addr(start), ..*mapping }) {
                Err(Stop::Error(Errno(libc::EEXIST))) => {}
                Err(stop) => return Err(stop),
                Ok(address) => {
                    self.space.layout().next_low = start + mapping.len.next_multiple_of(PAGE);
                    return Ok(address);
                }
            }
        }
        fail(libc::ENOMEM)
    }
}

impl Memory for Remote {
    fn read(&self, address: Addr, into: &mut [u8]) -> Result<(), Errno> {
        // The next page may not be mapped.
        let ahead = READ_AHEAD.min(PAGE - address.0 % PAGE);
        if into.is_empty() || into.len() >= ahead {
            return self.thread.read(address, into);
        }

        let cache = &mut *self.cache.borrow_mut();
        if address.0 < cache.start || address.0 - cache.start + into.len() > cache.bytes.len() {
            let mut bytes = vec![0; ahead];
            self.thread.read(address, &mut bytes)?;
            *cache = ReadAhead { start: address.0, bytes };
        }
        into.copy_from_slice(&cache.bytes[address.0 - cache.start..][..into.len()]);
        Ok(())
    }

    fn write(&self, address: Addr, bytes: &[u8]) -> Result<(), Errno> {
        self.cache.borrow_mut().bytes.clear();
        self.thread.write(address, bytes)
    }
}

impl AddressSpace for Remote {
    fn page_size(&self) -> usize {
        PAGE
    }

    fn check_mapped(&self, address: Addr, len: usize) -> SysResult<()> {
        // `MS_ASYNC` does nothing, except that it fails for a range that is not mapped.
        let arguments = [address.0, len, libc::MS_ASYNC as usize, 0, 0, 0];
        self.thread.call(libc::SYS_msync, arguments).map(drop)
    }

    fn map(&self, mapping: Mapping<'_>) -> SysResult<Addr> {
        /// If a map below this size fails with `ENOMEM`, the host is taken to be out of memory. For
        /// a larger map, the program gets the error.
        const PLAUSIBLE_LEN: usize = 1 << 30;
        let is_shared = mapping.file.is_none() && mapping.flags & libc::MAP_SHARED != 0;
        let memory = if is_shared { self.space.back_shared_map(&mapping) } else { None };
        let start = match self.place(&mapping, memory.as_ref()) {
            Err(Stop::Error(Errno(libc::ENOMEM)))
                if mapping.len < PLAUSIBLE_LEN
                    && mapping.flags & MAP_32BIT == 0
                    && !self.space.layout().is_limited =>
            {
                return Err(Stop::Failure("the host has no memory for a program's map".into()));
            }
            result => result?,
        };
        if is_shared {
            let mut layout = self.space.layout();
            let range = start..start + mapping.len;
            layout.shared.push(SharedMap { range, owner: self.space.id });
            if let Some(Backing { file, .. }) = memory
                && !layout.shared_files.iter().any(|other| Arc::ptr_eq(other, &file))
            {
                layout.shared_files.push(file);
            }
        }
        Ok(Addr(start))
    }

    /// Carries out `mremap`. A map that grows and may move is always moved, so that the real kernel
    /// never chooses an address.
    fn remap(
        &self,
        Addr(address): Addr,
        old_len: usize,
        len: usize,
        mut flags: i32,
        mut target: Addr,
    ) -> SysResult<Addr> {
        let grows = len.div_ceil(PAGE) > old_len.div_ceil(PAGE);
        let moves = flags & (libc::MREMAP_FIXED | libc::MREMAP_MAYMOVE) == libc::MREMAP_MAYMOVE;
        if moves && (grows || flags & libc::MREMAP_DONTUNMAP != 0) {
            flags |= libc::MREMAP_FIXED;
            target = self.space.allocate(len, PAGE)?;
        }
        let arguments = [address, old_len, len, flags as usize, target.0, 0];
        self.thread
            .call(libc::SYS_mremap, arguments)
            .map(|start| Addr(self.space.claim(start, len)))
    }
}
