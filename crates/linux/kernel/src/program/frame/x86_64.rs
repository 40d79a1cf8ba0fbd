//! The signal frames of x86-64 Linux.

use super::Entry;
use crate::errno::{Errno, SysResult, unsupported};
use crate::memory::{Addr, Memory, Plain};
use crate::program::Task;
use crate::program::registers::Register::{Flags, Rax, Rdi, Rdx, Rip, Rsi, Rsp, Vectors};
use crate::program::registers::Registers;
use crate::program::signals::{Info, SignalStack};

/// The offsets in a frame, which starts with the handler's return address.
const CONTEXT: usize = 8;
const SIGNAL_STACK: usize = CONTEXT + 16;
const REGISTERS: usize = SIGNAL_STACK + SignalStack::SIZE;
const MASK: usize = REGISTERS + 256;
const INFO: usize = MASK + 8;
const VECTORS: usize = INFO + Info::FULL_SIZE;
/// The number of bytes of vector registers that go into the frame: the part that `fxsave` covers.
/// The rest is kept outside the frame, because its size depends on the processor.
const VECTORS_LEN: usize = 464;
/// The whole area of `fxsave`. Linux describes the rest in its last bytes.
const FXSAVE_LEN: usize = 512;
const FRAME_LEN: usize = VECTORS + FXSAVE_LEN;

/// The bytes below the stack pointer that a function may use.
pub(super) const RED_ZONE: usize = 128;

/// Reads a thread's vector registers, from the loader's signal frame.
fn read_vectors(memory: &dyn Memory, address: Addr) -> Result<Vec<u8>, Errno> {
    const XSAVE_MAGIC: u32 = 0x4650_5853;
    const MAX_LEN: usize = 16 << 10;
    let is_extended = memory.get::<u32>(address.offset(VECTORS_LEN))? == XSAVE_MAGIC;
    let len = if is_extended { memory.get::<u32>(address.offset(VECTORS_LEN + 4))? } else { 0 };

    let mut bytes = vec![0; (len as usize).clamp(FXSAVE_LEN, MAX_LEN)];
    memory.read(address, &mut bytes)?;
    Ok(bytes)
}

/// Sets the x87 and SSE control and status words to their defaults, and empties the x87 stack.
fn reset_floating_point(memory: &dyn Memory, vectors: Addr) -> Result<(), Errno> {
    const X87_CONTROL_STATUS_TAGS: [u8; 5] = [0x7f, 0x03, 0, 0, 0];
    const MXCSR_OFFSET: usize = 24;
    const DEFAULT_MXCSR: u32 = 0x1f80;

    memory.put(vectors, &X87_CONTROL_STATUS_TAGS)?;
    memory.put(vectors.offset(MXCSR_OFFSET), &DEFAULT_MXCSR)
}

/// Writes a frame, and points the thread at its handler.
pub(super) fn push(task: &mut Task, memory: &dyn Memory, entry: &Entry) -> Result<(), Errno> {
    const DIRECTION_AND_TRAP_FLAGS: u64 = 0x500;
    let Entry { info, action, top, mask, stack } = *entry;
    let registers = &mut task.registers;

    // Align the vector registers to 64 bytes, and the stack as it would be after a `call`.
    let start = (top.wrapping_sub(FRAME_LEN - VECTORS) & !63).wrapping_sub(VECTORS);
    let vectors = read_vectors(memory, registers.address(Vectors))?;
    let mut saved = *registers;
    saved[Vectors] = start.wrapping_add(VECTORS) as u64;

    let mut frame = [0; FRAME_LEN];
    let mut put =
        |offset: usize, bytes: &[u8]| frame[offset..][..bytes.len()].copy_from_slice(bytes);
    put(0, &action.restorer.to_le_bytes());
    put(REGISTERS, saved.0.map(u64::to_le_bytes).as_flattened());
    put(MASK, &mask.to_le_bytes());
    put(VECTORS, &vectors[..VECTORS_LEN]);
    stack.encode(&mut frame[SIGNAL_STACK..REGISTERS]);
    info.encode(&mut frame[INFO..][..Info::SIZE]);
    memory.write(Addr(start), &frame)?;

    task.saved_vectors.insert(start, vectors);
    reset_floating_point(memory, registers.address(Vectors))?;
    let arguments = [info.signal as usize, start + INFO, start + CONTEXT];
    [registers[Rdi], registers[Rsi], registers[Rdx]] = arguments.map(|word| word as u64);
    registers[Rip] = action.handler as u64;
    registers[Rsp] = start as u64;
    registers[Rax] = 0;
    registers[Flags] &= !DIRECTION_AND_TRAP_FLAGS;
    Ok(())
}

/// Restores the registers from the frame at the stack pointer. Returns its signal mask.
pub(super) fn pop(task: &mut Task, memory: &dyn Memory) -> SysResult<u64> {
    let start = task.registers.stack_pointer().0.wrapping_sub(CONTEXT);
    let Some(mut vectors) = task.saved_vectors.remove(&start) else {
        return unsupported("rt_sigreturn to a frame that the program has made or moved");
    };
    let mut frame = [0; FRAME_LEN];
    memory.read(Addr(start), &mut frame)?;

    let word = |offset: usize| u64::decode(&frame[offset..offset + 8]);
    let mut registers = Registers(std::array::from_fn(|index| word(REGISTERS + 8 * index)));
    registers[Vectors] = task.registers[Vectors];
    vectors[..VECTORS_LEN].copy_from_slice(&frame[VECTORS..][..VECTORS_LEN]);
    memory.write(registers.address(Vectors), &vectors)?;

    task.registers = registers;
    Ok(word(MASK))
}
