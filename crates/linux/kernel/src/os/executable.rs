//! Reads the symbols of this process's executable.
//!
//! Listing the symbols neither allocates nor leaves a memory map behind, so it does not change the
//! addresses that a run sees.

use super::unwind::{Elf, named_symbols};
use super::{raw, suspensions};
use object::{Object as _, ObjectSection as _, ObjectSymbol as _, SymbolKind};
use std::ops::Range;
use std::path::PathBuf;

/// A function.
pub(crate) struct Symbol<'a> {
    /// Its mangled name.
    pub(crate) name: &'a [u8],
    /// Where it is in this process.
    pub(crate) addresses: Range<usize>,
}

/// Calls `visit` for each function. Returns whether the executable has line tables, or `None` if it
/// cannot be read. The calling thread's system calls must be real.
pub(crate) fn for_each_symbol(mut visit: impl FnMut(Symbol<'_>)) -> Option<bool> {
    with_own_file(|bytes| {
        let elf = Elf::parse(bytes).ok()?;
        let base = load_address(&elf)?;

        for (symbol, name) in named_symbols(&elf) {
            if symbol.kind() == SymbolKind::Text && symbol.size() > 0 {
                let start = (base + symbol.address()) as usize;
                visit(Symbol { name, addresses: start..start + symbol.size() as usize });
            }
        }
        Some(elf.section_by_name(".debug_line").is_some())
    })
}

/// Returns the `await` at which an `async` block is suspended in a state, given the start of its
/// drop code. This needs full debug information.
pub(crate) fn suspension(drop_code: usize, state: u8) -> Option<(PathBuf, u32)> {
    with_own_file(|bytes| {
        let base = load_address(&Elf::parse(bytes).ok()?)?;
        suspensions::find(bytes, (drop_code as u64).checked_sub(base)?, state)
    })
}

/// Returns whether the executable's symbols show a `#[global_allocator]`.
///
/// Every Rust executable defines `__rust_alloc`. The attribute's definition has hidden visibility,
/// unlike the one that rustc generates for the default allocator. Fat LTO erases that difference.
pub(super) fn has_global_allocator() -> bool {
    const END_OF_NAME: &[u8] = b"___rust_alloc\0";
    let is_hidden = with_own_file(|bytes| {
        let elf = Elf::parse(bytes).ok()?;
        let names = elf.section_by_name(".strtab")?.data().ok()?;
        // One search through all names is much faster than reading each symbol's.
        let end = find(names, END_OF_NAME)?;
        let start = names[..end].iter().rposition(|byte| *byte == 0)? + 1;

        let mut symbols = elf.elf_symbol_table().iter();
        let symbol = symbols.find(|symbol| symbol.st_name.get(elf.endian()) as usize == start)?;
        Some(symbol.st_visibility() == object::elf::STV_HIDDEN)
    });
    is_hidden == Some(true)
}

/// Returns what this process adds to the addresses in its executable.
fn load_address(elf: &Elf<'_>) -> Option<u64> {
    // SAFETY: the call only reads the auxiliary vector.
    unsafe { libc::getauxval(libc::AT_ENTRY) }.checked_sub(elf.entry())
}

/// Maps the executable while `read` runs. Raw calls avoid the allocations of `std::fs`.
pub(super) fn with_own_file<T>(read: impl FnOnce(&[u8]) -> Option<T>) -> Option<T> {
    let path = c"/proc/self/exe".as_ptr().addr();
    let call = |number, arguments| {
        // SAFETY: these calls only open, map, unmap and close a file that nothing else here uses.
        usize::try_from(unsafe { raw::syscall(number, arguments) }).ok()
    };

    let flags = (libc::O_RDONLY | libc::O_CLOEXEC) as usize;
    let file = call(libc::SYS_openat, [libc::AT_FDCWD as usize, path, flags, 0, 0, 0])?;
    let len = call(libc::SYS_lseek, [file, 0, libc::SEEK_END as usize, 0, 0, 0]).unwrap_or(0);
    let start = call(
        libc::SYS_mmap,
        [0, len, libc::PROT_READ as usize, libc::MAP_PRIVATE as usize, file, 0],
    );
    call(libc::SYS_close, [file, 0, 0, 0, 0, 0]);

    let start = start?;
    // SAFETY: the map has this length until it is removed below, and Linux lets nobody write to
    // the file of a running program.
    let bytes =
        unsafe { std::slice::from_raw_parts(std::ptr::with_exposed_provenance(start), len) };
    let result = read(bytes);
    call(libc::SYS_munmap, [start, len, 0, 0, 0, 0]);
    result
}

/// Returns whether `name` contains `part`. This is fast in an unoptimized build too.
pub(crate) fn contains(name: &[u8], part: &[u8]) -> bool {
    find(name, part).is_some()
}

/// Returns the position of the first `part` in `bytes`.
fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    // SAFETY: both pointers are valid for their lengths.
    let found = unsafe {
        libc::memmem(bytes.as_ptr().cast(), bytes.len(), part.as_ptr().cast(), part.len())
    };
    (!found.is_null()).then(|| found.addr() - bytes.as_ptr().addr())
}
