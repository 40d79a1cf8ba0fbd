//! The signal frames of arm64 Linux.

use super::Entry;
use crate::errno::{Errno, SysResult};
use crate::memory::{Addr, Memory, Plain};
use crate::os::child::protocol::SIGNAL_RETURN;
use crate::program::Task;
use crate::program::registers::{
    FRAME_POINTER, LINK, PROGRAM_COUNTER, SPECULATION, STACK_POINTER, STATE, VECTORS,
};
use crate::program::signals::Info;

/// The offsets in a frame, which starts with the signal's `siginfo_t`.
const CONTEXT: usize = Info::FULL_SIZE;
const SIGNAL_STACK: usize = CONTEXT + 16;
const MASK: usize = CONTEXT + 40;
const FAULT_ADDRESS: usize = CONTEXT + 176;
const REGISTERS: usize = FAULT_ADDRESS + 8;
/// A list of records follows. Ours has only that of the vector registers, with a header of 8 bytes.
const RECORDS: usize = CONTEXT + 464;
const RECORD_HEADER_LEN: usize = 8;
const VECTORS_LEN: usize = 528;
/// The interrupted code's frame pointer and link register come last, for unwinders.
const FRAME_RECORD: usize = RECORDS + 4096;
const FRAME_LEN: usize = FRAME_RECORD + 16;

/// No function may use the bytes below the stack pointer.
pub(super) const RED_ZONE: usize = 0;

/// The bits of the processor's state that a program may restore: mostly the condition flags.
const OWN_STATE: u64 = 0xf000_0000 | SPECULATION;
const SA_RESTORER: i32 = 0x0400_0000;

/// Writes a frame, and points the thread at its handler.
pub(super) fn push(task: &mut Task, memory: &dyn Memory, entry: &Entry) -> Result<(), Errno> {
    let Entry { info, action, top, mask, stack } = *entry;
    let registers = &mut task.registers.0;
    let start = top.wrapping_sub(FRAME_LEN) & !15;
    let is_fault = matches!(info.signal, libc::SIGSEGV | libc::SIGBUS) && info.code > 0;
    registers[STATE] &= OWN_STATE;

    let mut frame = vec![0; FRAME_LEN];
    let mut put = |offset: usize, words: &[u64]| {
        let places = frame[offset..].as_chunks_mut().0.iter_mut();
        places.zip(words).for_each(|(place, word)| *place = word.to_le_bytes());
    };
    put(MASK, &[mask]);
    put(FAULT_ADDRESS, &[if is_fault { info.source } else { 0 }]);
    put(REGISTERS, &registers[..=STATE]);
    put(FRAME_RECORD, &registers[FRAME_POINTER..=LINK]);
    info.encode(&mut frame[..Info::SIZE]);
    stack.encode(&mut frame[SIGNAL_STACK..MASK]);
    memory.read(Addr(registers[VECTORS] as usize), &mut frame[RECORDS..][..VECTORS_LEN])?;
    memory.write(Addr(start), &frame)?;

    let arguments = [info.signal as usize, start, start + CONTEXT];
    registers[..arguments.len()].copy_from_slice(&arguments.map(|word| word as u64));
    registers[FRAME_POINTER] = (start + FRAME_RECORD) as u64;
    registers[LINK] = if action.has(SA_RESTORER) { action.restorer } else { SIGNAL_RETURN } as u64;
    registers[STACK_POINTER] = start as u64;
    registers[PROGRAM_COUNTER] = action.handler as u64;
    Ok(())
}

/// Restores the registers from the frame at the stack pointer. Returns its signal mask.
pub(super) fn pop(task: &mut Task, memory: &dyn Memory) -> SysResult<u64> {
    let mut frame = [0; RECORDS + VECTORS_LEN];
    memory.read(task.registers.stack_pointer(), &mut frame)?;
    let word = |offset: usize| u64::decode(&frame[offset..offset + 8]);

    let registers = &mut task.registers.0;
    for (index, register) in registers[..=STATE].iter_mut().enumerate() {
        *register = word(REGISTERS + 8 * index);
    }
    registers[STATE] &= OWN_STATE;

    let vectors = Addr(registers[VECTORS] as usize + RECORD_HEADER_LEN);
    memory.write(vectors, &frame[RECORDS + RECORD_HEADER_LEN..])?;
    Ok(word(MASK))
}
