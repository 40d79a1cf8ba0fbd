//! Reads a binary's sections and symbols, and finds a stack frame's caller from its `.eh_frame`.

use addr2line::gimli::{self, CfaRule, RegisterRule, UnwindSection as _, X86_64};
use object::read::elf::{ElfFile64, ElfSymbol64};
use object::{Object as _, ObjectSection as _};
use std::ffi::CStr;
use std::ops::Range;

pub(super) type Elf<'a> = ElfFile64<'a, object::LittleEndian>;
type Section<'a> = gimli::EndianSlice<'a, gimli::LittleEndian>;

/// The registers that lead from one frame to its caller's.
#[derive(Clone, Copy)]
pub(crate) struct Frame {
    pub(crate) ip: u64,
    pub(crate) sp: u64,
    pub(crate) bp: u64,
}

/// The layout of a frame at one instruction.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    /// The caller's stack pointer is this far above `bp` or `sp`.
    size: i64,
    counts_from_bp: bool,
    /// The offset of the return address from the caller's stack pointer. `saved_bp` is the offset
    /// of the caller's `bp`, if the function has saved it.
    return_address: i64,
    saved_bp: Option<i64>,
}

/// The tables of one binary.
pub(super) struct Tables<'a> {
    frames: gimli::EhFrame<Section<'a>>,
    index: Option<gimli::ParsedEhFrameHdr<Section<'a>>>,
    bases: gimli::BaseAddresses,
}

/// Returns the bytes of a section. A compressed one counts as empty.
pub(super) fn section<'a>(elf: &Elf<'a>, name: &str) -> Section<'a> {
    let data = elf.section_by_name(name).and_then(|section| section.compressed_data().ok());
    let plain = data.filter(|data| data.format == object::CompressionFormat::None);
    Section::new(plain.map_or(&[], |data| data.data), gimli::LittleEndian)
}

/// Iterates over the symbol table, with each symbol's name.
///
/// A test has tens of megabytes of names. `object` would search them for their ends with a crate
/// that is usually unoptimized.
pub(super) fn named_symbols<'a, 'f>(
    elf: &'f Elf<'a>,
) -> impl Iterator<Item = (ElfSymbol64<'a, 'f, object::LittleEndian>, &'a [u8])> {
    let names = section(elf, ".strtab").slice();
    elf.symbols().filter_map(move |symbol| {
        let rest = names.get(symbol.elf_symbol().st_name.get(elf.endian()) as usize..)?;
        Some((symbol, CStr::from_bytes_until_nul(rest).ok()?.to_bytes()))
    })
}

impl<'a> Tables<'a> {
    pub(super) fn of(elf: &Elf<'a>) -> Self {
        const POINTER_SIZE: u8 = 8;
        let address = |name| elf.section_by_name(name).map_or(0, |section| section.address());
        let bases = gimli::BaseAddresses::default()
            .set_eh_frame(address(".eh_frame"))
            .set_eh_frame_hdr(address(".eh_frame_hdr"));

        let index = gimli::EhFrameHdr::from(section(elf, ".eh_frame_hdr"));
        let index = index.parse(&bases, POINTER_SIZE).ok();
        Self { frames: section(elf, ".eh_frame").into(), index, bases }
    }

    /// Returns the addresses of each function. Even a stripped binary has these tables.
    pub(super) fn functions(&self) -> Vec<Range<u64>> {
        let mut functions = Vec::new();
        let mut entries = self.frames.entries(&self.bases);
        while let Ok(Some(entry)) = entries.next() {
            if let gimli::CieOrFde::Fde(entry) = entry
                && let Ok(entry) = entry.parse(gimli::EhFrame::cie_from_offset)
            {
                functions.push(entry.initial_address()..entry.end_address());
            }
        }
        functions
    }

    pub(super) fn layout(&self, address: u64) -> Option<Layout> {
        let Self { frames, index, bases } = self;
        let common = gimli::EhFrame::cie_from_offset;
        let entry = match index.as_ref().and_then(|index| index.table()) {
            Some(table) => table.fde_for_address(frames, bases, address, common),
            None => frames.fde_for_address(bases, address, common),
        };

        let context = &mut gimli::UnwindContext::new();
        let row = entry.ok()?.unwind_info_for_address(frames, bases, context, address).ok()?;
        let CfaRule::RegisterAndOffset { register: base @ (X86_64::RSP | X86_64::RBP), offset } =
            *row.cfa()
        else {
            return None;
        };

        let saved = |register| match row.register(register)? {
            RegisterRule::Offset(offset) => Some(offset),
            _ => None,
        };
        Some(Layout {
            size: offset,
            counts_from_bp: base == X86_64::RBP,
            return_address: saved(X86_64::RA)?,
            saved_bp: saved(X86_64::RBP),
        })
    }
}

impl Layout {
    /// Unwinds one frame, given a copy of the stack from the address `start` on. The result's `ip`
    /// is within the instruction that has made the call.
    pub(crate) fn caller(self, frame: Frame, stack: &[u8], start: u64) -> Option<Frame> {
        let base = if self.counts_from_bp { frame.bp } else { frame.sp };
        let sp = base.wrapping_add_signed(self.size);
        let read = |offset| {
            let index = sp.wrapping_add_signed(offset).checked_sub(start)?;
            Some(u64::from_le_bytes(*stack.get(index as usize..)?.first_chunk()?))
        };

        let bp = self.saved_bp.and_then(read).unwrap_or(frame.bp);
        Some(Frame { ip: read(self.return_address)?.checked_sub(1)?, sp, bp })
    }
}
