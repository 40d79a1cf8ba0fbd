//! Reads ELF executables, and maps them as Linux does.

use crate::disk::Write;
use crate::errno::{Stop, SysResult, fail};
use crate::file::File;
use crate::memory::{Addr, AddressSpace as _, Mapping, Memory as _, Plain, plain};
use crate::os::child::{ELF_MACHINE, PROCESSOR};
use crate::space::{EXECUTABLE, PAGE, Remote};
use libc::{PF_R, PF_W, PF_X, PROT_EXEC, PROT_READ, PROT_WRITE, PT_INTERP, PT_LOAD};
use std::ops::Range;
use std::os::fd::{AsFd as _, OwnedFd};

plain! {
    /// The start of `Elf64_Ehdr`.
    struct Header {
        magic: [u8; 4], class: u8, identity: [u8; 11], kind: u16, machine: u16, version: u32,
        entry: usize, segments_at: usize, sections_at: u64, flags: u32, size: u16,
        segment_size: u16, segments: u16,
    }
}

plain! {
    /// `Elf64_Phdr`.
    struct Segment {
        kind: u32, flags: u32, offset: usize, address: usize, physical: u64, file_len: usize,
        len: usize, alignment: u64,
    }
}

pub(crate) struct Elf {
    file: OwnedFd,
    header: Header,
    segments: Vec<Segment>,
    /// The path of the dynamic linker, unless the executable is static.
    pub(crate) interpreter: Option<Vec<u8>>,
}

/// Where an executable has been mapped.
pub(crate) struct Loaded {
    pub(crate) base: usize,
    pub(crate) entry: usize,
    /// The values of `AT_PHDR`, `AT_PHENT` and `AT_PHNUM`: the address of the program headers, the
    /// size of each, and their number.
    pub(crate) headers: [usize; 3],
}

/// The steps that load an executable, and the resulting addresses.
struct Plan {
    steps: Vec<LoadStep>,
    loaded: Loaded,
}

/// One step in loading an executable. Later steps replace the memory of earlier ones.
#[derive(Debug)]
pub enum LoadStep {
    /// Maps memory.
    Map {
        /// The addresses.
        range: Range<usize>,
        /// The `PROT_*` bits.
        protection: i32,
        /// The position in the file. Without one, the memory is filled with zeros.
        offset: Option<usize>,
    },
    /// Zeroes the rest of a page that was mapped from the file.
    Clear(Range<usize>),
}

/// Returns the steps that load an executable, or `None` if it is refused. This is the entry point
/// of the fuzz target `elf`.
pub fn plan_executable(bytes: &[u8]) -> Option<Vec<LoadStep>> {
    let mut file = File::default();
    file.apply(&Write::Data { offset: 0, bytes: bytes.to_vec() });
    Some(Elf::parse(&mut file).ok()?.plan(EXECUTABLE).steps)
}

fn read_exact(file: &File, offset: usize, len: usize) -> SysResult<Vec<u8>> {
    let bytes = file.read(offset as u64, len as u64)?;
    if bytes.len() == len { Ok(bytes) } else { fail(libc::ENOEXEC) }
}

/// Reads the path of the dynamic linker, if a segment names one.
fn read_interpreter(file: &File, segments: &[Segment]) -> SysResult<Option<Vec<u8>>> {
    let Some(segment) = segments.iter().find(|segment| segment.kind == PT_INTERP) else {
        return Ok(None);
    };
    let path = read_exact(file, segment.offset, segment.file_len.min(PAGE))?;
    Ok(Some(path.into_iter().take_while(|byte| *byte != 0).collect()))
}

impl Segment {
    /// Returns the `PROT_*` bits for its flags.
    fn protection(&self) -> i32 {
        let rights = [(PF_R, PROT_READ), (PF_W, PROT_WRITE), (PF_X, PROT_EXEC)];
        rights.iter().filter(|(flag, _)| self.flags & flag != 0).map(|(_, bit)| bit).sum()
    }
}

impl Elf {
    /// Reads and checks an executable's headers. Fails with `ENOEXEC` if they are malformed.
    pub(crate) fn parse(file: &mut File) -> SysResult<Self> {
        /// The address limit for segments. The loader and all addresses we assign are above it.
        const MAX_ADDRESS: usize = 1 << 38;
        let header = Header::decode(&read_exact(file, 0, Header::SIZE)?);
        if header.magic != *b"\x7fELF" || ![libc::ET_EXEC, libc::ET_DYN].contains(&header.kind) {
            return fail(libc::ENOEXEC);
        }
        if (header.class, header.machine) != (libc::ELFCLASS64, ELF_MACHINE) {
            return Err(Stop::Unsupported(format!("an executable that is not for {PROCESSOR}")));
        }

        let len = usize::from(header.segments) * Segment::SIZE;
        let table = read_exact(file, header.segments_at, len)?;
        let mut segments: Vec<_> = table.chunks(Segment::SIZE).map(Segment::decode).collect();
        let interpreter = read_interpreter(file, &segments)?;

        segments.retain(|segment| segment.kind == PT_LOAD);
        let is_valid = |segment: &Segment| {
            segment.file_len <= segment.len
                && segment.address.saturating_add(segment.len) < MAX_ADDRESS
                && segment.offset.saturating_add(segment.file_len) as u64 <= file.len()
                && segment.offset % PAGE == segment.address % PAGE
        };
        if segments.is_empty() || !segments.iter().all(is_valid) {
            return fail(libc::ENOEXEC);
        }

        let may_write = false;
        Ok(Self { file: file.backing(may_write)?, header, segments, interpreter })
    }

    /// Maps the segments. `base` is used only if they are position-independent.
    pub(crate) fn load(&self, memory: &Remote, base: usize) -> SysResult<Loaded> {
        let Plan { steps, loaded } = self.plan(base);
        for step in steps {
            match step {
                LoadStep::Map { range, protection, offset: Some(offset) } => {
                    let file = Some((self.file.as_fd(), offset as u64));
                    let address = Addr(range.start);
                    let len = range.len();
                    let flags = libc::MAP_PRIVATE | libc::MAP_FIXED;
                    memory.map(Mapping { address, len, protection, flags, file })?;
                }
                LoadStep::Map { range, protection, offset: None } => {
                    memory.map_zeros(range, protection)?;
                }
                LoadStep::Clear(range) => memory.write(Addr(range.start), &vec![0; range.len()])?,
            }
        }
        Ok(loaded)
    }

    fn plan(&self, base: usize) -> Plan {
        let base = if self.header.kind == libc::ET_DYN { base } else { 0 };
        let mut steps = Vec::new();
        for segment in &self.segments {
            let protection = segment.protection();
            let start = base + segment.address;
            let file_end = start + segment.file_len;
            let end = start + segment.len;

            // A map starts at a page boundary, which is `skew` bytes before the segment.
            let skew = segment.address % PAGE;
            let mut mapped = start - skew;
            if segment.file_len > 0 {
                let offset = Some(segment.offset - skew);
                steps.push(LoadStep::Map { range: mapped..file_end, protection, offset });
                mapped = file_end.next_multiple_of(PAGE);
            }

            // The rest of the segment, such as `.bss`, is zeros: first in the file's last page, and
            // then in pages of its own.
            if end > file_end && mapped > file_end && protection & PROT_WRITE != 0 {
                steps.push(LoadStep::Clear(file_end..mapped));
            }
            if end > mapped {
                steps.push(LoadStep::Map { range: mapped..end, protection, offset: None });
            }
        }

        // The program headers are mapped at the same distance from the first segment as in the
        // file.
        let Header { entry, segments_at, segments, .. } = self.header;
        let first = self.segments[0];
        let headers = (base + first.address + segments_at).wrapping_sub(first.offset);
        let headers = [headers, Segment::SIZE, segments.into()];
        Plan { steps, loaded: Loaded { base, entry: base.wrapping_add(entry), headers } }
    }
}
