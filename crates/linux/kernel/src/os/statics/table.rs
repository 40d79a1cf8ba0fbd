//! The executable's functions and statics, by their addresses and their crates.

use super::objects::Object;
use crate::os::names::Crate;
use crate::os::unwind::{Elf, named_symbols};
use object::{Object as _, ObjectSection as _, ObjectSymbol as _, SymbolKind};
use std::ops::Range;

/// A function, a static or a thread-local.
pub(super) struct Item<'a> {
    /// Its mangled name.
    pub(super) name: &'a [u8],
    /// Its addresses in this process, or a thread-local's offsets.
    pub(super) addresses: Range<usize>,
}

/// The symbols of the executable. Each list is sorted by address.
pub(super) struct Table<'a> {
    pub(super) executable: Object,
    pub(super) functions: Vec<Item<'a>>,
    /// The statics that can change.
    pub(super) statics: Vec<Item<'a>>,
    /// The constants that have pointers and a name.
    pub(super) constants: Vec<Item<'a>>,
    pub(super) thread_locals: Vec<Item<'a>>,
    /// The writable ranges that belong to the dynamic linker, to the C library or to a profiler,
    /// and the padding before the zeroed statics.
    pub(super) foreign: Vec<Range<usize>>,
    /// The addresses of the pointers through which code reaches other functions and statics.
    pub(super) offset_table: Range<usize>,
}

impl<'a> Table<'a> {
    /// Reads the executable's file. Returns `None` if that is stripped.
    pub(super) fn parse(file: &'a [u8]) -> Option<Self> {
        let elf = Elf::parse(file).ok()?;
        let executable = *Object::all().first()?;
        let range = |start: u64, len: u64| {
            let start = executable.base + start as usize;
            start..start + len as usize
        };

        let (writable, tables) = (executable.statics(), executable.tables());
        let [mut functions, mut statics, mut constants, mut thread_locals] = Default::default();
        for (symbol, name) in named_symbols(&elf).filter(|(symbol, _)| symbol.size() > 0) {
            let mut addresses = range(symbol.address(), symbol.size());
            let list: &mut Vec<_> = match symbol.kind() {
                SymbolKind::Text => &mut functions,
                SymbolKind::Data if covers(&writable, addresses.start) => &mut statics,
                SymbolKind::Data if tables.contains(&addresses.start) => &mut constants,
                SymbolKind::Tls => {
                    addresses = addresses.start - executable.base..addresses.end - executable.base;
                    &mut thread_locals
                }
                _ => continue,
            };
            list.push(Item { name, addresses });
        }
        for list in [&mut functions, &mut statics, &mut constants] {
            list.sort_unstable_by_key(|item| item.addresses.start);
        }

        // A static that the executable exports is usually a copy of the C library's, as `environ`.
        let exported = elf.dynamic_symbols().filter(|symbol| symbol.is_definition());
        let exported = exported.filter(|symbol| symbol.name().is_ok_and(is_in_c_library));
        let mut foreign = Vec::from_iter(exported.map(|own| range(own.address(), own.size())));
        let mut offset_table = 0..0;
        for section in elf.sections() {
            let addresses = range(section.address(), section.size());
            match section.name().ok()? {
                ".bss" => {
                    let loaded = elf.sections().filter(|own| own.address() > 0);
                    let ends = loaded.map(|own| range(own.address(), own.size()).end);
                    let before = ends.filter(|end| *end <= addresses.start).max()?;
                    foreign.extend((before < addresses.start).then_some(before..addresses.start));
                }
                ".got" => offset_table = addresses,
                name if name == ".got.plt" || name.starts_with("__llvm") => foreign.push(addresses),
                _ => {}
            }
        }

        (!statics.is_empty()).then_some(Self {
            executable,
            functions,
            statics,
            constants,
            thread_locals,
            foreign,
            offset_table,
        })
    }
}

/// Returns whether an object other than the executable defines this symbol.
fn is_in_c_library(name: &str) -> bool {
    let name = std::ffi::CString::new(name).unwrap_or_default();
    // SAFETY: the name is a string, and the result is not used.
    !unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) }.is_null()
}

/// Returns the position of the item with this address in a sorted list.
pub(super) fn find(items: &[Item<'_>], address: usize) -> Option<usize> {
    let index = items.partition_point(|item| item.addresses.start <= address).checked_sub(1)?;
    items[index].addresses.contains(&address).then_some(index)
}

/// Returns whether one of these sorted ranges has the address.
pub(super) fn covers(ranges: &[Range<usize>], address: usize) -> bool {
    let index = ranges.partition_point(|range| range.end <= address);
    ranges.get(index).is_some_and(|range| range.start <= address)
}

impl<'a> Item<'a> {
    /// Returns the path that its source has, without what the optimizer has appended.
    pub(super) fn path(&self) -> String {
        let name = self.name.split(|byte| *byte == b'.').next().unwrap_or_default();
        format!("{:#}", backtrace::SymbolName::new(name))
    }

    /// Returns the crate that defines it, or `None` if its name is not mangled by Rust.
    pub(super) fn owner(&self) -> Option<Crate<'a>> {
        Crate::of_path(self.name.strip_prefix(b"_R")?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_static_belongs_to_the_crate_that_defines_it() {
        for (name, owner) in [
            ("_RNvCs4LtzJodz7tZ_1a1A", Some("a")),
            ("_RNvNvMNtNtCs6dJFaLZZr4u_3std6thread2idNtB4_8ThreadId3new7COUNTER", Some("std")),
            // `<u32 as shop::Priced>::price::CACHE`
            ("_RNvNvXs0_Cs1a_4shopmNtB7_6Priced5price5CACHE.0", Some("shop")),
            ("sqlite3Config", None),
        ] {
            let item = Item { name: name.as_bytes(), addresses: 0..1 };
            assert_eq!(item.owner().map(|owner| owner.name), owner.map(str::as_bytes), "{name}");
        }
    }
}
