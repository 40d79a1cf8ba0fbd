//! Decodes the x86-64 instruction at which a thread stands, and carries out a few kinds itself,
//! because a single step costs a signal.

use super::memory::RealMemory;
use crate::memory::Addr;
use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};

/// The general registers, the instruction pointer and the flags, in the order of `gregset_t`.
pub(crate) type Registers = [u64; FLAGS + 1];

const RDI: usize = 8;
const RSI: usize = 9;
pub(crate) const RBP: usize = 10;
const RAX: usize = 13;
pub(crate) const RCX: usize = 14;
pub(crate) const RSP: usize = 15;
pub(crate) const RIP: usize = 16;
pub(crate) const FLAGS: usize = 17;

const MAX_LENGTH: usize = 15;
const PAGE: u64 = 4096;

/// Builds the decoder's tables. After that, nothing in this module allocates.
#[cfg(target_arch = "x86_64")]
pub(crate) fn prepare() {
    _ = Decoder::new(64, &[], DecoderOptions::NONE);
}

/// Fills `into` up to the first page that cannot be read.
pub(crate) fn read_available(memory: &dyn RealMemory, address: u64, into: &mut [u8]) {
    let (head, tail) = into.split_at_mut(into.len().min((PAGE - address % PAGE) as usize));
    if memory.read(Addr(address as usize), head).is_ok() && !tail.is_empty() {
        read_available(memory, address + head.len() as u64, tail);
    }
}

/// Returns the bytes at an address, with zeros for those that cannot be read.
pub(crate) fn peek<const N: usize>(memory: &dyn RealMemory, address: u64) -> [u8; N] {
    let mut bytes = [0; N];
    read_available(memory, address, &mut bytes);
    bytes
}

/// Decodes the start of `code`, as if it were at `address`.
pub(crate) fn decode(code: &[u8], address: u64) -> Instruction {
    Decoder::with_ip(64, code, address, DecoderOptions::NONE).decode()
}

/// Decodes a thread's next instruction.
pub(crate) fn next_instruction(memory: &dyn RealMemory, registers: &Registers) -> Instruction {
    decode(&peek::<MAX_LENGTH>(memory, registers[RIP]), registers[RIP])
}

/// Iterates over the addresses of an instruction's operands. `thread_pointer` is the base of `fs`.
pub(crate) fn operands(
    instruction: &Instruction,
    registers: &Registers,
    thread_pointer: u64,
) -> impl Iterator<Item = u64> {
    /// The place in `Registers` of each register, by its number in machine code.
    const PLACES: [usize; 16] = [13, 14, 12, 11, 15, 10, 9, 8, 0, 1, 2, 3, 4, 5, 6, 7];
    let value = move |register: Register, _, _| {
        // The decoder numbers the registers of each width consecutively.
        let place = |first: Register| PLACES.get((register as usize).checked_sub(first as usize)?);
        match register {
            Register::FS => Some(thread_pointer),
            Register::ES | Register::CS | Register::SS | Register::DS | Register::GS => Some(0),
            _ => place(Register::RAX).or(place(Register::EAX)).map(|place| registers[*place]),
        }
    };

    let is_memory = |operand: &u32| {
        use OpKind::{Memory, MemoryESRDI, MemorySegRDI, MemorySegRSI};
        matches!(instruction.op_kind(*operand), Memory | MemorySegRSI | MemorySegRDI | MemoryESRDI)
    };
    let operands = (0..instruction.op_count()).filter(is_memory);
    operands.filter_map(move |operand| instruction.virtual_address(operand, 0, value))
}

/// Emulates a load into the accumulator, which is how unoptimized Rust compiles an atomic load.
/// Returns `None` for any other instruction, and for one that would fault.
pub(crate) fn emulate_load(
    instruction: &Instruction,
    memory: &dyn RealMemory,
    registers: &mut Registers,
) -> Option<()> {
    let size = match (instruction.mnemonic(), instruction.op0_register()) {
        _ if instruction.has_segment_prefix() => return None,
        (Mnemonic::Mov, Register::AL) => 1,
        (Mnemonic::Mov, Register::AX) => 2,
        (Mnemonic::Mov, Register::EAX) => 4,
        (Mnemonic::Mov, Register::RAX) => 8,
        _ => return None,
    };

    // A load of 32 bits clears the upper half, and a shorter one keeps the other bytes.
    let mut bytes = if size < 4 { registers[RAX].to_le_bytes() } else { [0; 8] };
    let address = operands(instruction, registers, 0).next()?;
    memory.read(Addr(address as usize), &mut bytes[..size]).ok()?;

    registers[RAX] = u64::from_le_bytes(bytes);
    registers[RIP] = instruction.next_ip();
    Some(())
}

/// Carries out all but the last round of a repeated `stos` or `movs`, each of which would otherwise
/// take a single step. This stops early at memory that would fault.
pub(crate) fn hasten_string(memory: &dyn RealMemory, registers: &mut Registers) {
    use Mnemonic::{Movsb, Movsd, Movsq, Movsw, Stosb, Stosd, Stosq, Stosw};
    const DOWNWARD: u64 = 1 << 10;

    let instruction = next_instruction(memory, registers);
    let size = match instruction.mnemonic() {
        Movsb | Stosb => 1,
        Movsw | Stosw => 2,
        Movsd | Stosd => 4,
        Movsq | Stosq => 8,
        _ => return,
    };
    let copies = matches!(instruction.mnemonic(), Movsb | Movsw | Movsd | Movsq);
    let is_plain = instruction.has_rep_prefix()
        && !instruction.has_segment_prefix()
        && instruction.op0_kind() == OpKind::MemoryESRDI
        && registers[FLAGS] & DOWNWARD == 0;

    // `stos` repeats the low bytes of `rax`. `movs` overwrites this buffer with what it reads. Both
    // write to `rdi`, and count their rounds in `rcx`.
    let mut buffer = [0; PAGE as usize];
    for element in buffer.chunks_mut(size as usize) {
        element.copy_from_slice(&registers[RAX].to_le_bytes()[..size as usize]);
    }

    while is_plain && registers[RCX] > 1 {
        // A copy that overlaps its source reads what it has just written.
        let distance = if copies { registers[RDI].wrapping_sub(registers[RSI]) } else { PAGE };
        let rounds = (registers[RCX] - 1).min(distance.min(PAGE) / size);
        let chunk = &mut buffer[..(rounds * size) as usize];
        if rounds == 0
            || copies && memory.read(Addr(registers[RSI] as usize), chunk).is_err()
            || memory.write(Addr(registers[RDI] as usize), chunk).is_err()
        {
            return;
        }

        registers[RCX] -= rounds;
        registers[RDI] += rounds * size;
        registers[RSI] += if copies { rounds * size } else { 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::memory::CheckedMemory;

    fn at(code: &[u8]) -> Registers {
        let mut registers = Registers::default();
        registers[RIP] = code.as_ptr().expose_provenance() as u64;
        registers
    }

    #[test]
    fn an_operand_has_its_base_its_index_and_its_segment() {
        let mut registers = Registers::default();
        (registers[RDI], registers[RCX]) = (0x1000, 3);
        let of = |code: &[u8]| Vec::from_iter(operands(&decode(code, 0x500), &registers, 0x9000));

        assert_eq!(of(&[0xf0, 0xff, 0x44, 0x8f, 0x08]), [0x1014]); // lock inc [rdi + 4 * rcx + 8]
        assert_eq!(of(&[0x87, 0x05, 0x10, 0, 0, 0]), [0x516]); // xchg [rip + 16], eax
        assert_eq!(of(&[0x64, 0x8b, 0x01]), [0x9003]); // mov eax, fs:[rcx]
        assert_eq!(of(&[0x48, 0x87, 0xd9]), [0_u64; 0]); // xchg rcx, rbx
    }

    #[test]
    fn a_load_changes_the_bytes_that_the_processor_would() {
        let word = 0x0807_0605_0403_0201_u64;
        let after = |code: &[u8], address: *const u64| {
            let mut registers = Registers::default();
            (registers[RAX], registers[RDI]) = (u64::MAX, address.expose_provenance() as u64);
            emulate_load(&decode(code, 0), &CheckedMemory, &mut registers)?;
            assert_eq!(registers[RIP], code.len() as u64);
            Some(registers[RAX])
        };

        assert_eq!(after(&[0x8a, 0x07], &word), Some(0xffff_ffff_ffff_ff01)); // mov al, [rdi]
        assert_eq!(after(&[0x8b, 0x07], &word), Some(0x0403_0201)); // mov eax, [rdi]
        assert_eq!(after(&[0x48, 0x8b, 0x07], &word), Some(word)); // mov rax, [rdi]
        assert_eq!(after(&[0x48, 0x89, 0x07], &word), None); // mov [rdi], rax
        assert_eq!(after(&[0x8b, 0x07], std::ptr::null()), None);
    }

    #[test]
    fn a_repeated_store_is_left_with_one_round() {
        let (code, mut words) = ([0xf3, 0xab], vec![0_u32; 5000]); // rep stosd
        let mut registers = at(&code);
        let start = words.as_mut_ptr().expose_provenance() as u64;
        (registers[RDI], registers[RCX], registers[RAX]) = (start, 4000, 0x0102_0304);

        hasten_string(&CheckedMemory, &mut registers);
        assert_eq!((registers[RCX], registers[RDI]), (1, start + 4 * 3999));
        assert_eq!(words.iter().position(|word| *word != 0x0102_0304), Some(3999));
    }

    #[test]
    fn an_overlapping_copy_repeats_its_start() {
        let (code, mut bytes) = ([0xf3, 0xa4], *b"abc......."); // rep movsb
        let mut registers = at(&code);
        let start = bytes.as_mut_ptr().expose_provenance() as u64;
        (registers[RSI], registers[RDI], registers[RCX]) = (start, start + 3, 7);

        hasten_string(&CheckedMemory, &mut registers);
        assert_eq!(&bytes, b"abcabcabc.");
    }
}
