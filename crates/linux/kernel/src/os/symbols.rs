//! Names the function and the line at which a program's thread has stopped.
//!
//! An atomic instruction is usually deep in a lock of the language's library, which tells its user
//! nothing. So the stack is unwound by the binary's tables, up to the first frame of other code.

use addr2line::gimli::{self, CfaRule, RegisterRule, UnwindSection as _, X86_64};
use object::read::elf::ElfFile64;
use object::{Object as _, ObjectSection as _, ObjectSegment as _, ObjectSymbol as _};
use std::collections::BTreeMap;
use std::path::Path;

pub(super) type Elf<'a> = ElfFile64<'a, object::LittleEndian>;

const MAX_FRAMES: usize = 24;

/// The beginnings of the names of functions, and the parts of paths, that belong to a language.
const RUNTIME_FUNCTIONS: [&str; 9] =
    ["core::", "std::", "alloc::", "hashbrown::", "__", "_ZNSt", "runtime.", "sync.", "sync/"];
const RUNTIME_PATHS: [&str; 6] =
    ["/rustc/", "/rust/library/", "/usr/include/", "/libc.so", "/libstdc++", "/ld-linux"];

/// The registers and the memory of a thread that has stopped.
pub(crate) struct Stack {
    pub(crate) ip: u64,
    pub(crate) sp: u64,
    pub(crate) bp: u64,
    /// The memory from `sp` on.
    pub(crate) bytes: Vec<u8>,
    /// The text of its process's `/proc/self/maps`.
    pub(crate) maps: String,
}

/// The registers that lead from one frame to its caller's.
#[derive(Clone, Copy)]
struct Frame {
    ip: u64,
    sp: u64,
    bp: u64,
}

pub(crate) struct Place {
    pub(crate) function: String,
    /// Its source file and line, or else its binary.
    pub(crate) file: String,
    pub(crate) line: Option<u32>,
}

/// The binaries that have been read, by their paths.
#[derive(Default)]
pub(crate) struct Symbols(BTreeMap<String, Vec<u8>>);

impl Symbols {
    /// Returns a text such as `at src/lib.rs:7 in shop::reserve`, relative to `project`.
    pub(crate) fn describe(&mut self, stack: &Stack, project: &Path) -> Option<String> {
        let mut places = Vec::new();
        let mut frame = Frame { ip: stack.ip, sp: stack.sp, bp: stack.bp };
        for _ in 0..MAX_FRAMES {
            let Some(caller) = self.visit(stack, frame, &mut places) else { break };
            if places.iter().any(Place::is_own) {
                break;
            }
            frame = caller;
        }
        name_first_own(&places, project)
    }

    /// Adds the places of a frame, innermost first, and returns its caller.
    fn visit(&mut self, stack: &Stack, frame: Frame, places: &mut Vec<Place>) -> Option<Frame> {
        let (path, offset) = stack.maps.lines().find_map(|line| mapped_file(line, frame.ip))?;
        let read = || std::fs::read(path).unwrap_or_default();
        let elf = Elf::parse(self.0.entry(path.to_owned()).or_insert_with(read).as_slice()).ok()?;
        let address = elf.segments().find_map(|segment| {
            let (start, length) = segment.file_range();
            (start..start + length).contains(&offset).then(|| segment.address() + offset - start)
        })?;

        let inlined = source_places(&elf, address).filter(|inlined| !inlined.is_empty());
        places.extend(inlined.unwrap_or_else(|| Vec::from_iter(symbol_place(&elf, address, path))));
        caller(&elf, address, frame, stack)
    }
}

/// Names the first of a stack's places that does not belong to the language.
pub(crate) fn name_first_own(places: &[Place], project: &Path) -> Option<String> {
    let Some(Place { function, file, line }) = places.iter().find(|place| place.is_own()) else {
        return Some(format!("in {}", places.first()?.function));
    };
    let in_registry = file.split_once("/registry/src/").and_then(|(_, rest)| rest.split_once('/'));
    let file = Path::new(in_registry.map_or(file.as_str(), |(_, in_package)| in_package));
    let file = file.strip_prefix(project).unwrap_or(file).display();
    let source = line.map(|line| format!("at {file}:{line} ")).unwrap_or_default();
    Some(format!("{source}in {function}"))
}

impl Place {
    fn is_own(&self) -> bool {
        let function = self.function.trim_start_matches('<');
        !RUNTIME_FUNCTIONS.iter().any(|start| function.starts_with(start))
            && !RUNTIME_PATHS.iter().any(|part| self.file.contains(part))
    }
}

/// Returns the file and the offset in it of an address, if this line of the maps has that.
fn mapped_file(line: &str, address: u64) -> Option<(&str, u64)> {
    let mut numbers = line.split(['-', ' ']).map(|text| u64::from_str_radix(text, 16).ok());
    let [start, end] = [numbers.next()??, numbers.next()??];
    let offset = u64::from_str_radix(line.split(' ').nth(2)?, 16).ok()?;
    (start..end).contains(&address).then_some(())?;
    Some((&line[line.find('/')?..], offset + (address - start)))
}

/// Returns the bytes of a section. A compressed one counts as empty.
pub(super) fn section<'a>(
    elf: &Elf<'a>,
    name: &str,
) -> gimli::EndianSlice<'a, gimli::LittleEndian> {
    let data = elf.section_by_name(name).and_then(|section| section.compressed_data().ok());
    let plain = data.filter(|data| data.format == object::CompressionFormat::None);
    gimli::EndianSlice::new(plain.map_or(&[], |data| data.data), gimli::LittleEndian)
}

fn demangle(name: &[u8]) -> String {
    format!("{:#}", backtrace::SymbolName::new(name))
}

/// Returns the function at an address and those into which it is inlined, from debug information.
fn source_places(elf: &Elf<'_>, address: u64) -> Option<Vec<Place>> {
    let dwarf = gimli::Dwarf::load(|id| Ok::<_, gimli::Error>(section(elf, id.name()))).ok()?;
    let context = addr2line::Context::from_dwarf(dwarf).ok()?;
    let mut frames = context.find_frames(address).skip_all_loads().ok()?;

    let mut places = Vec::new();
    while let Some(frame) = frames.next().ok()? {
        let location = frame.location?;
        places.push(Place {
            function: demangle(frame.function?.name.slice()),
            file: location.file?.to_owned(),
            line: location.line,
        });
    }
    Some(places)
}

fn symbol_place(elf: &Elf<'_>, address: u64, path: &str) -> Option<Place> {
    let mut symbols = elf.symbols().chain(elf.dynamic_symbols());
    let symbol = symbols.find(|symbol| address.wrapping_sub(symbol.address()) < symbol.size())?;
    Some(Place { function: demangle(symbol.name_bytes().ok()?), file: path.to_owned(), line: None })
}

/// Unwinds one frame. The result's `ip` is within the instruction that has made the call.
fn caller(elf: &Elf<'_>, address: u64, frame: Frame, stack: &Stack) -> Option<Frame> {
    let table = gimli::EhFrame::from(section(elf, ".eh_frame"));
    let start = elf.section_by_name(".eh_frame")?.address();
    let bases = gimli::BaseAddresses::default().set_eh_frame(start);
    let context = &mut gimli::UnwindContext::new();
    let row = table
        .unwind_info_for_address(&bases, context, address, gimli::EhFrame::cie_from_offset)
        .ok()?;

    let sp = match *row.cfa() {
        CfaRule::RegisterAndOffset { register: X86_64::RSP, offset } => {
            frame.sp.wrapping_add_signed(offset)
        }
        CfaRule::RegisterAndOffset { register: X86_64::RBP, offset } => {
            frame.bp.wrapping_add_signed(offset)
        }
        _ => return None,
    };
    let saved = |register| {
        let RegisterRule::Offset(offset) = row.register(register)? else { return None };
        let index = sp.wrapping_add_signed(offset).checked_sub(stack.sp)?;
        Some(u64::from_le_bytes(*stack.bytes.get(index as usize..)?.first_chunk()?))
    };
    let bp = saved(X86_64::RBP).unwrap_or(frame.bp);
    Some(Frame { ip: saved(X86_64::RA)?.checked_sub(1)?, sp, bp })
}
