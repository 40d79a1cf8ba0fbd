//! Finds the *sites* of a binary, and names the code that reaches one. A site is an atomic
//! instruction, such as that of a lock, at which threads can race.
//!
//! A site alone says little, because unoptimized code has one for all its locks. So a thread that
//! reaches one is also unwound, up to the first function outside the language's standard library
//! and runtime.
//!
//! For example, all of a program's mutexes may share one `lock cmpxchg` in std. Unwinding finds
//! `shop::reserve` above it, which names the [`Hit`]. The [`Role`] of each function on the way
//! decides whether the unwinding goes on.

mod cache;
mod scan;
mod table;

pub(super) use cache::address as cache_address;
pub(crate) use cache::prepare;
pub use table::Access;
pub(crate) use table::Site;

use super::maps::map_forever;
use super::memory::RealMemory;
use super::names::{demangle, starts_with_any};
use super::symbols::RUNTIME_FUNCTIONS;
use super::unwind::{Elf, Frame, Layout, Tables};
use super::x86::{self, RBP, RIP, RSP, Registers};
use node::mix;
use object::{Object as _, ObjectSegment as _};
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::sync::Arc;
use table::Table;

/// The name prefixes of the functions at whose atomics no thread is preempted: those that start
/// threads, print and panic, and the schedulers of Go and tokio. They would have most of the hits
/// of every test. A task that meets a preempted waker also polls it without pause.
const TRUSTED: [&str; 8] = [
    "std::thread::",
    "std::io::stdio::",
    "std::panicking::",
    "std::rt::",
    "runtime.",
    "runtime/",
    "tokio::runtime::",
    "tokio::sync::task::atomic_waker::",
];
/// The functions of std and tokio that call a closure of the code under test. An optimized build
/// inlines the closure into them, so they count as tested code, whatever the other lists say.
const HOSTS: [&str; 6] = [
    "std::sys::backtrace::__rust_begin_short_backtrace",
    "std::thread::scoped::scope",
    "std::thread::local::LocalKey",
    "tokio::runtime::task::core::Core",
    "tokio::runtime::blocking::task::BlockingTask",
    "tokio::runtime::park::CachedParkThread::block_on",
];
/// The harness's functions that run on the threads of closures.
const HARNESS: [&str; 6] = [
    "kernel::",
    "service::execution::",
    "backtrace::",
    "tribunal::",
    "tribunal_kernel::",
    "tribunal_service::",
];

/// A thread is unwound within this much of its stack.
const STACK_BYTES: usize = 4096;
const MAX_FRAMES: usize = 24;
/// The number of callers above the tested function that go into [`Hit::path`]. They distinguish two
/// uses of one function, such as a library's lock.
const CALLERS: usize = 2;

/// The way in which a function on the stack affects a hit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    /// The function is code under test. A hit is named after the innermost such function.
    Tested,
    /// The function acts for its caller, as a standard library's lock does, so unwinding continues.
    Library,
    /// The function is assumed to be correct, so no thread is preempted at its atomics.
    Trusted,
}

/// The origin of a binary's code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Owner {
    Program,
    /// This process's executable, which contains the harness as well as the code under test.
    Harness,
}

impl Owner {
    fn role(self, function: &str) -> Role {
        let is_harness = self == Self::Harness && starts_with_any(function, &HARNESS);
        match function {
            _ if starts_with_any(function, &HOSTS) => Role::Tested,
            _ if is_harness || starts_with_any(function, &TRUSTED) => Role::Trusted,
            _ if starts_with_any(function, &RUNTIME_FUNCTIONS) => Role::Library,
            _ => Role::Tested,
        }
    }
}

/// An executable or a shared library.
pub(crate) struct Binary {
    bytes: &'static [u8],
    owner: Owner,
    table: Table,
    unwinding: Tables<'static>,
    segments: Vec<Segment>,
    /// Whether any of its loads is a site, as in unoptimized Rust.
    has_loads: bool,
}

/// A part of a binary that is mapped as a whole.
struct Segment {
    /// Its position in the file.
    offset: u64,
    address: u64,
}

impl Binary {
    /// Maps a file, and finds its sites. Returns `None` if it is not an x86-64 binary, or if the
    /// host lacks the memory.
    pub(crate) fn open(file: &File, owner: Owner) -> Option<Self> {
        let bytes = map_forever(file).ok()?;
        let elf = Elf::parse(bytes).ok()?;
        if elf.architecture() != object::Architecture::X86_64 {
            return None;
        }

        let table = cache::get_or_make(file, bytes, || scan::scan(&elf, bytes, owner))?;
        let segments = elf.segments().map(|segment| {
            let (offset, _len) = segment.file_range();
            Segment { offset, address: segment.address() }
        });
        let table = Table::new(table)?;
        let has_loads = table.sites().any(|site| site.access == Access::Load && !site.is_pause());
        Some(Self {
            bytes,
            owner,
            table,
            has_loads,
            unwinding: Tables::of(&elf),
            segments: segments.collect(),
        })
    }

    /// Returns whether its functions are unknown, so that it has no sites.
    pub(crate) fn is_opaque(&self) -> bool {
        !self.table.has_functions()
    }
}

/// A binary's code in one process.
#[derive(Clone)]
pub(crate) struct Mapped {
    binary: Arc<Binary>,
    pub(crate) addresses: Range<u64>,
    /// The load bias: the offset that the process adds to the addresses in the binary.
    bias: u64,
}

impl Mapped {
    /// Locates a map of a binary's code. `offset` is the position in the file of its first address.
    pub(crate) fn new(binary: Arc<Binary>, addresses: Range<u64>, offset: u64) -> Option<Self> {
        // Segments can share a page, and then the code is the last one to begin in it.
        const PAGE: u64 = 4096;
        let segment = binary.segments.iter().rfind(|own| own.offset / PAGE * PAGE <= offset)?;
        let first = segment.address.wrapping_add(offset).wrapping_sub(segment.offset);
        let bias = addresses.start.wrapping_sub(first);
        Some(Self::with_bias(binary, addresses, bias))
    }

    pub(crate) fn with_bias(binary: Arc<Binary>, addresses: Range<u64>, bias: u64) -> Self {
        Self { binary, addresses, bias }
    }

    /// Iterates over its sites, in the order of their addresses in the process.
    pub(crate) fn sites(&self) -> impl Iterator<Item = Site> {
        let sites = self.binary.table.sites().map(|site| site.moved(self.bias));
        sites.filter(|site| self.addresses.contains(&site.address))
    }

    pub(crate) fn site_at(&self, address: u64) -> Option<Site> {
        if !self.addresses.contains(&address) {
            return None;
        }
        Some(self.binary.table.site_at(address.wrapping_sub(self.bias))?.moved(self.bias))
    }
}

/// A thread's arrival at a site.
pub(crate) struct Hit {
    /// The first function of the code under test on its stack.
    pub(crate) function: Arc<str>,
    pub(crate) access: Access,
    /// A hash of the site and its callers.
    pub(crate) path: u64,
    /// The address of the atomic or the lock.
    pub(crate) word: u64,
    /// Whether other code may load from that word, or store to it, with a plain instruction.
    pub(crate) has_unseen_accesses: bool,
}

/// The function, its role and its frame layout at one code address.
#[derive(Clone)]
struct Position {
    function: Arc<str>,
    role: Role,
    layout: Option<Layout>,
    /// Whether the atomics of such code have sites at their loads and stores too.
    shows_loads: bool,
}

/// The code of one process.
#[derive(Clone)]
pub(crate) struct Code {
    pub(crate) parts: Vec<Mapped>,
    positions: BTreeMap<u64, Option<Position>>,
}

impl Code {
    pub(crate) fn new(parts: Vec<Mapped>) -> Self {
        Self { parts, positions: BTreeMap::new() }
    }

    pub(crate) fn site_at(&self, address: u64) -> Option<Site> {
        self.parts.iter().find_map(|part| part.site_at(address))
    }

    /// Describes a thread that stands before a site. Returns `None` if the atomic belongs to a
    /// trusted function, or if no code under test is found on the stack, as at the start of a
    /// thread.
    pub(crate) fn hit(
        &mut self,
        site: &Site,
        registers: &Registers,
        memory: &dyn RealMemory,
    ) -> Option<Hit> {
        let stack: [u8; STACK_BYTES] = x86::peek(memory, registers[RSP]);
        let mut frame = Frame { ip: registers[RIP], sp: registers[RSP], bp: registers[RBP] };

        // Go has no tables to unwind by, so a hit is named after the lock's own function.
        let innermost = self.position(frame.ip)?;
        let stands_alone = innermost.layout.is_none();
        let mut tested = stands_alone.then(|| innermost.function.clone());
        let mut tested_depth = 0;
        let has_unseen_accesses = !innermost.shows_loads;

        // Unwind to the innermost tested function, and `CALLERS` frames beyond it. If a trusted
        // function comes first, the atomic belongs to it, and there is no hit.
        let mut path = 0;
        for depth in 0..MAX_FRAMES {
            path = mix(path, frame.ip);
            let Some(Position { function, role, layout, .. }) = self.position(frame.ip) else {
                break;
            };
            match (&tested, role) {
                (None, Role::Trusted) => return None,
                (None, Role::Tested) => {
                    tested = Some(function.clone());
                    tested_depth = depth;
                }
                (Some(_), _) if depth == tested_depth + CALLERS => break,
                _ => {}
            }

            let caller = layout.and_then(|layout| layout.caller(frame, &stack, registers[RSP]));
            let Some(caller) = caller else { break };
            frame = caller;
        }

        let instruction = x86::decode(site.code(), site.address);
        let word = x86::operands(&instruction, registers, 0).next()?;
        Some(Hit { function: tested?, access: site.access, path, word, has_unseen_accesses })
    }

    /// Looks up the function at an address, and caches the result.
    fn position(&mut self, address: u64) -> Option<&Position> {
        let look_up = || {
            let Mapped { binary, bias, .. } =
                self.parts.iter().find(|part| part.addresses.contains(&address))?;
            let address = address.wrapping_sub(*bias);
            let function = binary.table.function_at(address)?.name(binary.bytes);
            let is_c_library = binary.table.is_c_library();
            let role = if is_c_library { Role::Library } else { binary.owner.role(&function) };
            Some(Position {
                role,
                // Where an update is inlined into the code under test, its loads are too.
                shows_loads: binary.has_loads && role == Role::Library,
                function: function.into(),
                layout: binary.unwinding.layout(address),
            })
        };
        self.positions.entry(address).or_insert_with(look_up).as_ref()
    }
}

impl table::Function {
    /// Returns its symbol, or its address if it has none.
    fn name(&self, file: &[u8]) -> String {
        match self.symbol(file) {
            [] => format!("{:#x}", self.start),
            symbol => demangle(symbol),
        }
    }
}

#[test]
fn a_function_has_the_role_of_its_crate() {
    let role = |function| Owner::Harness.role(&super::names::plain_name(function));
    assert_eq!(role("shop::reserve::{{closure}}"), Role::Tested);
    assert_eq!(role("<shop::Guard as core::ops::drop::Drop>::drop"), Role::Tested);
    assert_eq!(role("<alloc::sync::Arc<T> as core::clone::Clone>::clone"), Role::Library);
    assert_eq!(role("<&T as core::fmt::Debug>::fmt"), Role::Library);
    assert_eq!(role("std::thread::scoped::Scope::spawn"), Role::Trusted);
    assert_eq!(role("std::thread::scoped::scope"), Role::Tested);
    assert_eq!(role("<tokio::runtime::park::CachedParkThread>::block_on::<a::F>"), Role::Tested);
    assert_eq!(role("<tokio::runtime::park::CachedParkThread>::park"), Role::Trusted);
    assert_eq!(role("kernel::host::entry::system_call"), Role::Trusted);
    assert_eq!(Owner::Program.role("kernel::schedule"), Role::Tested);
}
