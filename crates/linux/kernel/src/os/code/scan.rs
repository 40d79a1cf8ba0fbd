//! Finds a binary's [sites](super): the atomic instructions at which a thread can be preempted.
//!
//! A breakpoint in data would corrupt it, so only known functions are decoded, each from its start.
//! A function with an invalid instruction has no sites, and neither has unreachable code.

use super::table::{self, Access, Function, PAUSE, Site};
use super::{Owner, Role};
use crate::os::executable::contains;
use crate::os::unwind::{Elf, Tables, named_symbols};
use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};
use object::{Object as _, ObjectSection as _, ObjectSymbol as _, SectionKind, SymbolKind};

/// The beginnings of the names of the C library's locks. Its other atomics, such as those of
/// `malloc`, get no breakpoints.
const LOCKS: [&str; 5] = ["pthread_mutex_", "pthread_rwlock_", "pthread_spin_", "sem_", "mtx_"];
/// Only the C library defines this function.
const C_LIBRARY_SYMBOL: &[u8] = b"__libc_start_main";

/// A load or a store is a plain `mov`, so only its function shows that it is atomic. These are
/// parts of the mangled names in unoptimized Rust.
const NAMED_ACCESSES: [(&[u8], Access); 2] =
    [(b"6atomic11atomic_load", Access::Load), (b"6atomic12atomic_store", Access::Store)];

const LOCK: u8 = 0xf0;
const XCHG_BYTE: u8 = 0x86;
const XCHG: u8 = 0x87;
/// A ModRM byte from this value on names two registers, and no memory.
const TWO_REGISTERS: u8 = 0xc0;

/// Returns the encoded [`table`] of a binary's sites and functions. In the C library, only the
/// functions of [`LOCKS`] have sites.
pub(super) fn scan(elf: &Elf<'_>, file: &[u8], owner: Owner) -> Vec<u8> {
    let functions = functions(elf, file);
    let sections = elf.sections().filter(|section| section.kind() == SectionKind::Text);
    let sections = Vec::from_iter(sections);
    let code_of = |&Function { start, end, .. }: &Function| {
        let data =
            sections.iter().find_map(|section| section.data_range(start, end - start).ok()?);
        data.unwrap_or_default()
    };

    let exports = || elf.dynamic_symbols().filter(|symbol| symbol.is_definition());
    let is_c_library = exports().any(|symbol| symbol.name_bytes() == Ok(C_LIBRARY_SYMBOL));
    let mut locks = Vec::new();
    if is_c_library {
        for symbol in exports().filter(|symbol| symbol.name().is_ok_and(is_lock)) {
            let start = symbol.address();
            let Ok(index) = functions.binary_search_by_key(&start, |function| function.start)
            else {
                continue;
            };
            // Some locks only jump to a function without a symbol, so that counts as a lock too.
            let instructions = decode(code_of(&functions[index]), start);
            locks.extend(instructions.iter().filter_map(jump_target).chain([start]));
        }
    }

    let mut sites = Vec::new();
    for function in functions.iter().filter(|own| !is_c_library || locks.contains(&own.start)) {
        let found = sites_in(code_of(function), function.start, function.symbol(file));
        if !found.is_empty() && owner.role(&function.name(file)) != Role::Trusted {
            sites.extend(found);
        }
    }
    table::encode(&sites, &functions, is_c_library)
}

fn is_lock(name: &str) -> bool {
    LOCKS.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns the functions in the order of their addresses, without overlaps.
fn functions(elf: &Elf<'_>, file: &[u8]) -> Vec<Function> {
    let exported = elf.dynamic_symbols().filter_map(|own| Some((own, own.name_bytes().ok()?)));
    let symbols = named_symbols(elf).chain(exported);
    let named = symbols.filter(|(own, _)| own.kind() == SymbolKind::Text).map(|(own, name)| {
        let symbol_at = name.as_ptr().addr().wrapping_sub(file.as_ptr().addr()) as u64;
        Function { start: own.address(), end: own.address().saturating_add(own.size()), symbol_at }
    });
    let mut functions = Vec::from_iter(named);

    // A stripped binary still has its tables for unwinding.
    if elf.symbols().next().is_none() {
        let unnamed = Tables::of(elf).functions().into_iter();
        functions.extend(unnamed.map(|own| Function {
            start: own.start,
            end: own.end,
            symbol_at: 0,
        }));
    }

    functions.retain(|function| function.start > 0 && function.start < function.end);
    functions.sort_by_key(|function| function.start);
    functions.dedup_by(|later, earlier| later.start < earlier.end);
    functions
}

/// Returns the instructions of a function, or an empty list if any is invalid.
fn decode(code: &[u8], start: u64) -> Vec<Instruction> {
    let all = Vec::from_iter(Decoder::with_ip(64, code, start, DecoderOptions::NONE));
    if all.iter().any(Instruction::is_invalid) { Vec::new() } else { all }
}

fn jump_target(instruction: &Instruction) -> Option<u64> {
    let is_jump =
        instruction.op0_kind() == OpKind::NearBranch64 && instruction.mnemonic() != Mnemonic::Call;
    is_jump.then(|| instruction.near_branch_target())
}

/// Returns the sites in the code of one function.
fn sites_in(code: &[u8], start: u64, symbol: &[u8]) -> Vec<Site> {
    let named = NAMED_ACCESSES.iter().find(|(part, _)| contains(symbol, part));
    let named = named.map(|(_, access)| *access);
    if named.is_none() && !(may_be_atomic(code) && has_atomic(code)) {
        return Vec::new();
    }

    let instructions = decode(code, start);
    let mut targets = Vec::from_iter(instructions.iter().filter_map(jump_target));
    targets.sort_unstable();
    // The targets of a table of jumps are unknown, but no compiler puts data between them.
    let has_table = instructions.iter().any(|instruction| {
        instruction.mnemonic() == Mnemonic::Jmp && instruction.op0_kind() != OpKind::NearBranch64
    });

    // The bytes after a return or a jump may be data, until a jump of this function leads there.
    let mut sites = Vec::new();
    let mut is_reached = true;
    for instruction in &instructions {
        is_reached |= has_table || targets.binary_search(&instruction.ip()).is_ok();
        if is_reached && let Some(access) = access(instruction, named) {
            let bytes = &code[(instruction.ip() - start) as usize..][..instruction.len()];
            sites.push(Site::new(instruction.ip(), access, bytes, relative_at(bytes)));
        }
        is_reached &= !matches!(
            instruction.mnemonic(),
            Mnemonic::Ret | Mnemonic::Jmp | Mnemonic::Ud2 | Mnemonic::Int3
        );
    }
    sites
}

/// Returns `false` if some code has no bytes that could be a `lock`, an `xchg` or a `pause`. That
/// is much faster than decoding it.
fn may_be_atomic(code: &[u8]) -> bool {
    /// After this byte, the opcodes of `xchg` are those of conditional jumps.
    const ESCAPE: u8 = 0x0f;

    let mut previous = 0;
    let mut rest = code;
    while let [first, after @ ..] = rest {
        let is_atomic = match (*first, after) {
            (LOCK, _) => may_be_locked(after),
            (XCHG_BYTE | XCHG, [..TWO_REGISTERS, ..]) => previous != ESCAPE,
            (byte, [next, ..]) => byte == PAUSE[0] && *next == PAUSE[1],
            _ => false,
        };
        if is_atomic {
            return true;
        }
        previous = *first;
        rest = after;
    }
    false
}

/// Returns whether some code has a `lock`, an `xchg` or a `pause`. Most code that [`may_be_atomic`]
/// has none, and reusing one instruction spares an unoptimized decoder much work.
fn has_atomic(code: &[u8]) -> bool {
    let mut decoder = Decoder::new(64, code, DecoderOptions::NONE);
    let mut instruction = Instruction::default();
    while decoder.can_decode() {
        decoder.decode_out(&mut instruction);
        if instruction.has_lock_prefix()
            || matches!(instruction.mnemonic(), Mnemonic::Xchg | Mnemonic::Pause)
        {
            return true;
        }
    }
    false
}

/// Returns whether some code begins with an instruction that allows the prefix `lock`, which is one
/// that updates memory. That byte is far more often a displacement, as in `[rbp-16]`.
fn may_be_locked(mut code: &[u8]) -> bool {
    // Skip the prefixes for segments, sizes, registers and lock elision.
    while let [0x26 | 0x2e | 0x36 | 0x3e | 0x40..=0x4f | 0x64..=0x67 | 0xf2 | 0xf3, rest @ ..] =
        code
    {
        code = rest;
    }
    match code {
        // `add`, `or`, `adc`, `sbb`, `and`, `sub` and `xor`, from a register.
        [opcode @ ..0x38, ..TWO_REGISTERS, ..] if opcode % 8 < 2 => true,
        // The same from a constant, `xchg`, `not`, `neg`, `inc` and `dec`.
        [0x80..=0x83 | XCHG_BYTE | XCHG | 0xf6 | 0xf7 | 0xfe | 0xff, ..TWO_REGISTERS, ..] => true,
        // `bts`, `cmpxchg`, `btr`, `btc`, `xadd` and `cmpxchg16b`.
        [0x0f, 0xab | 0xb0 | 0xb1 | 0xb3 | 0xba | 0xbb | 0xc0 | 0xc1 | 0xc7, ..] => true,
        _ => false,
    }
}

/// Returns what an instruction does to an atomic. `named` is the access that the enclosing
/// function's name implies, as for `atomic_load`.
fn access(instruction: &Instruction, named: Option<Access>) -> Option<Access> {
    if instruction.mnemonic() == Mnemonic::Pause {
        return Some(Access::Load);
    }
    let operand = instruction.op_kinds().position(|kind| kind == OpKind::Memory)?;
    // A fence is compiled to `lock or [rsp], 0` or `lock or [rsp-64], 0`, which changes nothing.
    let base = instruction.memory_base();
    if base == Register::RSP
        && instruction.mnemonic() == Mnemonic::Or
        && instruction.try_immediate(1).is_ok_and(|bits| bits == 0)
    {
        return None;
    }
    if instruction.has_lock_prefix() || instruction.mnemonic() == Mnemonic::Xchg {
        return Some(named.unwrap_or(Access::Update));
    }

    // The function also moves its arguments and locals, which are on the stack.
    let is_pointer = ![Register::RSP, Register::RBP, Register::RIP].contains(&base)
        && instruction.memory_index() == Register::None
        && instruction.memory_displacement64() == 0;
    let access = if operand == 0 { Access::Store } else { Access::Load };
    let is_move = matches!(instruction.mnemonic(), Mnemonic::Mov | Mnemonic::Movzx);
    named.filter(|named| *named == access && is_move && is_pointer)
}

/// Returns the offset of an instruction's `rip`-relative displacement, if it has one.
fn relative_at(bytes: &[u8]) -> Option<u8> {
    let mut decoder = Decoder::new(64, bytes, DecoderOptions::NONE);
    let instruction = decoder.decode();
    let offset = decoder.get_constant_offsets(&instruction).displacement_offset();
    instruction.is_ip_rel_memory_operand().then_some(offset as u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCK_INC: [u8; 3] = [0xf0, 0xff, 0x07]; // lock inc dword ptr [rdi]
    const RET: [u8; 1] = [0xc3];

    fn offsets(parts: &[&[u8]], symbol: &str) -> Vec<(u64, Access)> {
        let sites = sites_in(&parts.concat(), 0, symbol.as_bytes());
        sites.iter().map(|site| (site.address, site.access)).collect()
    }

    #[test]
    fn the_filter_passes_each_locked_instruction_that_the_decoder_knows() {
        for prefix in [&[][..], &[0x48], &[0x66], &[0x64, 0x41], &[0xf2]] {
            for [first, second] in (0..=u16::MAX).map(u16::to_be_bytes) {
                let code =
                    [&[LOCK], prefix, &[first, second, 0x0f, 0, 0, 0, 0, 0, 0, 0, 0]].concat();
                let is_valid = !Decoder::new(64, &code, DecoderOptions::NONE).decode().is_invalid();
                assert!(!is_valid || may_be_atomic(&code), "{code:02x?}");
            }
        }
    }

    #[test]
    fn only_whole_instructions_are_sites() {
        let constant = [0xb8, 0xf0, 0xff, 0x07, 0x00]; // mov eax, 0x7fff0
        let swap = [0x87, 0x07];
        let swap_registers = [0x87, 0xd9];
        let found = offsets(&[&constant, &LOCK_INC, &swap, &swap_registers, &RET], "f");
        assert_eq!(found, [(5, Access::Update), (8, Access::Update)]);
    }

    #[test]
    fn a_fence_is_no_site() {
        let at_top = [0xf0, 0x83, 0x0c, 0x24, 0x00]; // lock or dword ptr [rsp], 0
        let below = [0xf0, 0x83, 0x4c, 0x24, 0xc0, 0x00]; // lock or dword ptr [rsp-64], 0
        let set_bit = [0xf0, 0x83, 0x0c, 0x24, 0x01]; // lock or dword ptr [rsp], 1
        assert_eq!(offsets(&[&at_top, &below, &set_bit, &RET], "f"), [(11, Access::Update)]);
    }

    #[test]
    fn data_in_a_function_is_never_a_site() {
        assert_eq!(offsets(&[&RET, &LOCK_INC], "f"), []);
        assert_eq!(offsets(&[&LOCK_INC, &RET, &[0x06]], "f"), []);

        let skip_one_byte = [0x74, 0x01]; // je
        assert_eq!(offsets(&[&skip_one_byte, &RET, &LOCK_INC, &RET], "f"), [(3, Access::Update)]);
    }

    #[test]
    fn a_plain_move_is_a_site_only_where_a_symbol_says_so() {
        let spill = [0x48, 0x8b, 0x44, 0x24, 0xf8];
        let load = [0x48, 0x8b, 0x00];
        let code = [&spill[..], &load, &RET];
        assert_eq!(offsets(&code, "_ZN4core4sync6atomic11atomic_load17h"), [(5, Access::Load)]);
        assert_eq!(offsets(&code, "_ZN4shop4load17h"), []);
    }

    #[test]
    fn the_distance_to_a_static_is_found() {
        assert_eq!(relative_at(&[0xf0, 0x83, 0x05, 1, 2, 3, 4, 9]), Some(3));
        assert_eq!(relative_at(&LOCK_INC), None);
    }
}
