//! Detects a thread that spins while it waits for another thread to change some memory.
//!
//! A thread that has run for long is interrupted and single-stepped. A *lap* is one iteration of
//! its loop. The thread spins if two laps in a row have the same registers and read the same
//! memory, because every later lap then does too. It is stopped at the point of the lap where its
//! registers compare lowest. That does not depend on when it was interrupted, so the run stays
//! deterministic. Any other thread continues, unaffected.
//!
//! This rule is the same for all threads. Its two users differ in when they apply it, and in where
//! a thread may stop:
//!
//! - `os::child` checks a program's thread once it has computed for long. Such a thread may stop
//!   anywhere, because its process has no state of the simulation.
//! - `host::steps::spins` checks a closure's thread only while another one is stopped between
//!   instructions, and so may hold a lock. It shares the simulation's process, so it may stop only
//!   in the test's own code. Its check runs in a signal handler, and the thread may be in `malloc`.
//!   That is why a check keeps hashes instead of lists.

use super::memory::RealMemory;
use super::x86::{self, Registers};
use iced_x86::Register;
use node::mix;

/// The length of the longest *lap*, or round of a loop, that is recognized, in instructions.
pub(crate) const LONGEST_LAP: u32 = 2000;

/// The first lap only shows that the registers repeat. The next two are compared.
const LAPS: u32 = 3;

/// A thread between two instructions.
pub(crate) trait Stepped {
    fn registers(&self) -> Registers;

    fn memory(&self) -> &dyn RealMemory;

    /// Returns the base of `fs`.
    fn thread_pointer(&self) -> u64;

    /// Returns a hash of its vector registers.
    fn vectors(&self) -> u64;

    /// Returns whether it may be suspended here.
    fn may_stop(&self) -> bool;
}

/// The result of a check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Finding {
    Spins,
    Computes,
}

/// A check in progress.
#[derive(Clone, Copy)]
pub(crate) struct Check {
    longest_lap: u32,
    /// The registers with which each lap begins.
    start: Option<Registers>,
    /// The lexicographically lowest registers seen at a point where the thread may stop. A spinning
    /// thread is stopped at that point.
    lowest: Option<Registers>,
    finished_laps: u32,
    /// The length and the hash of this lap so far.
    steps: u32,
    hash: u64,
    previous_hash: u64,
}

impl Check {
    pub(crate) const fn new(longest_lap: u32) -> Self {
        Self {
            longest_lap,
            start: None,
            lowest: None,
            finished_laps: 0,
            steps: 0,
            hash: 0,
            previous_hash: 0,
        }
    }

    /// Examines the thread before its next instruction. Returns `None` if the check is not
    /// finished: the caller must then step the thread, and call this again.
    pub(crate) fn observe(&mut self, thread: &dyn Stepped) -> Option<Finding> {
        let registers = thread.registers();
        if self.start == Some(registers) {
            self.finished_laps += 1;
            if self.finished_laps == LAPS && self.hash != self.previous_hash {
                return Some(Finding::Computes);
            }
            self.previous_hash = std::mem::replace(&mut self.hash, thread.vectors());
            self.steps = 0;
        }
        self.start.get_or_insert(registers);

        self.steps += 1;
        if self.steps > self.longest_lap {
            return Some(Finding::Computes);
        }

        match self.finished_laps {
            0 => {}
            1..LAPS => {
                self.hash = registers.into_iter().fold(self.hash, mix);
                self.hash = mix(self.hash, hash_operands(thread));
                if thread.may_stop() && self.lowest.is_none_or(|lowest| registers < lowest) {
                    self.lowest = Some(registers);
                }
            }
            // The laps are equal, so the thread only has to reach its place to stop.
            LAPS => return (self.lowest == Some(registers)).then_some(Finding::Spins),
            // A whole lap has passed without a place at which the thread may stop.
            _ => return Some(Finding::Computes),
        }
        None
    }
}

/// Hashes the memory operands of the next instruction. A loop whose counter is in memory repeats
/// its registers, but does not spin.
fn hash_operands(thread: &dyn Stepped) -> u64 {
    const WORD: usize = 8;
    const LONGEST_VECTOR: usize = 64;

    let memory = thread.memory();
    let registers = thread.registers();
    let instruction = x86::next_instruction(memory, &registers);
    let has_vector = (0..instruction.op_count())
        .any(|operand| instruction.op_register(operand) >= Register::XMM0);

    let operands = x86::operands(&instruction, &registers, thread.thread_pointer());
    operands.fold(0, |hash, address| {
        let bytes: [u8; LONGEST_VECTOR] = x86::peek(memory, address);
        hash_bytes(hash, &bytes[..if has_vector { LONGEST_VECTOR } else { WORD }])
    })
}

/// Adds whole words to a hash.
pub(crate) fn hash_bytes(hash: u64, bytes: &[u8]) -> u64 {
    bytes.as_chunks().0.iter().fold(hash, |hash, word| mix(hash, u64::from_le_bytes(*word)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::memory::CheckedMemory;
    use crate::os::x86::{RBP, RCX, RIP};
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    /// `cmp dword [rcx], 0`, and a `je` back to it.
    static LOOP: [u8; 5] = [0x83, 0x39, 0x00, 0x74, 0xfb];
    const COMPARE: u64 = 0;
    const JUMP: u64 = 3;

    struct Thread {
        registers: Registers,
        may_stop: bool,
    }

    impl Stepped for Thread {
        fn registers(&self) -> Registers {
            self.registers
        }

        fn memory(&self) -> &dyn RealMemory {
            &CheckedMemory
        }

        fn thread_pointer(&self) -> u64 {
            0
        }

        fn vectors(&self) -> u64 {
            0
        }

        fn may_stop(&self) -> bool {
            self.may_stop
        }
    }

    /// Checks a thread that is interrupted at an offset of `LOOP`, and does `each_step` besides.
    /// Returns the offset at which it is stopped, if it spins.
    fn stop_of(
        mut offset: u64,
        may_stop: bool,
        each_step: fn(&mut Registers, &AtomicU64),
    ) -> Option<u64> {
        let word = AtomicU64::new(0);
        let mut thread = Thread { registers: Registers::default(), may_stop };
        thread.registers[RCX] = word.as_ptr().expose_provenance() as u64;

        let mut check = Check::new(LONGEST_LAP);
        loop {
            thread.registers[RIP] = LOOP.as_ptr().expose_provenance() as u64 + offset;
            if let Some(finding) = check.observe(&thread) {
                return (finding == Finding::Spins).then_some(offset);
            }
            each_step(&mut thread.registers, &word);
            offset = if offset == COMPARE { JUMP } else { COMPARE };
        }
    }

    #[test]
    fn a_spin_stops_at_one_place_wherever_it_is_interrupted() {
        assert_eq!(stop_of(COMPARE, true, |_, _| {}), Some(COMPARE));
        assert_eq!(stop_of(JUMP, true, |_, _| {}), Some(COMPARE));
    }

    #[test]
    fn a_loop_that_counts_is_no_spin() {
        assert_eq!(stop_of(COMPARE, true, |registers, _| registers[RBP] += 1), None);
        assert_eq!(stop_of(COMPARE, true, |_, word| _ = word.fetch_add(1, Relaxed)), None);
    }

    #[test]
    fn a_check_ends_if_the_thread_may_stop_nowhere() {
        assert_eq!(stop_of(COMPARE, false, |_, _| {}), None);
    }
}
