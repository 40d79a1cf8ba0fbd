//! Reads from an executable's debug information where an `async` block is suspended in each state.
//!
//! Such a block is described as an enum, with a variant for each state that is declared at the
//! state's `await`. Line tables alone do not have that.

use super::unwind::{Elf, section};
use addr2line::gimli::{self, AttributeValue, EndianSlice, LittleEndian, UnitOffset, UnitRef};
use object::Object as _;
use std::path::PathBuf;

type Reader<'a> = EndianSlice<'a, LittleEndian>;

/// Returns the file and the line of the `await` in a state. `drop_code` is the address in the file
/// of the block's `drop_in_place`.
pub(super) fn find(executable: &[u8], drop_code: u64, state: u8) -> Option<(PathBuf, u32)> {
    let elf = Elf::parse(executable).ok()?;
    elf.section_by_name(".debug_info")?;
    let dwarf = gimli::Dwarf::load(|id| Ok::<_, gimli::Error>(section(&elf, id.name()))).ok()?;
    let unit = unit_at(&dwarf, drop_code)?;
    let unit = unit.unit_ref(&dwarf);

    let function = function_at(unit, drop_code)?;
    let parameter = child(unit, function, gimli::DW_TAG_template_type_parameter, |_| true)?;
    let AttributeValue::UnitRef(block) = attribute(unit, parameter, gimli::DW_AT_type)? else {
        return None;
    };

    let number = |entry, name| attribute(unit, entry, name)?.udata_value();
    let states = child(unit, block, gimli::DW_TAG_variant_part, |_| true)?;
    let is_state = |variant| number(variant, gimli::DW_AT_discr_value) == Some(state.into());
    let variant = child(unit, states, gimli::DW_TAG_variant, is_state)?;
    let member = child(unit, variant, gimli::DW_TAG_member, |_| true)?;

    let AttributeValue::FileIndex(file) = attribute(unit, member, gimli::DW_AT_decl_file)? else {
        return None;
    };
    Some((path(unit, file)?, number(member, gimli::DW_AT_decl_line)? as u32))
}

fn unit_at<'a>(dwarf: &gimli::Dwarf<Reader<'a>>, address: u64) -> Option<gimli::Unit<Reader<'a>>> {
    let mut headers = dwarf.debug_aranges.headers();
    while let Some(header) = headers.next().ok()? {
        let mut entries = header.entries();
        while let Some(entry) = entries.next().ok()? {
            if (entry.range().begin..entry.range().end).contains(&address) {
                let header = dwarf.debug_info.header_from_offset(header.debug_info_offset());
                return dwarf.unit(header.ok()?).ok();
            }
        }
    }
    None
}

fn function_at(unit: UnitRef<'_, Reader<'_>>, address: u64) -> Option<UnitOffset> {
    let mut entries = unit.entries();
    while let Some(entry) = entries.next_dfs().ok()? {
        if entry.tag() == gimli::DW_TAG_subprogram
            && let Some(start) = entry.attr_value(gimli::DW_AT_low_pc)
            && unit.attr_address(start).ok()? == Some(address)
        {
            return Some(entry.offset());
        }
    }
    None
}

fn child(
    unit: UnitRef<'_, Reader<'_>>,
    parent: UnitOffset,
    tag: gimli::DwTag,
    is_wanted: impl Fn(UnitOffset) -> bool,
) -> Option<UnitOffset> {
    let mut tree = unit.entries_tree(Some(parent)).ok()?;
    let mut children = tree.root().ok()?.children();
    while let Some(child) = children.next().ok()? {
        let entry = child.entry();
        if entry.tag() == tag && is_wanted(entry.offset()) {
            return Some(entry.offset());
        }
    }
    None
}

fn attribute<'a>(
    unit: UnitRef<'_, Reader<'a>>,
    entry: UnitOffset,
    name: gimli::DwAt,
) -> Option<AttributeValue<Reader<'a>>> {
    unit.entry(entry).ok()?.attr_value(name)
}

fn path(unit: UnitRef<'_, Reader<'_>>, file: u64) -> Option<PathBuf> {
    let header = unit.line_program.as_ref()?.header();
    let file = header.file(file)?;
    let text = |value| Some(unit.attr_string(value).ok()?.to_string_lossy().into_owned());

    // Each part replaces the earlier ones if it is absolute.
    let mut path =
        PathBuf::from_iter(unit.comp_dir.map(|root| root.to_string_lossy().into_owned()));
    path.extend(file.directory(header).and_then(text));
    Some(path.join(text(file.path_name())?))
}
