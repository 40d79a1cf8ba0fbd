//! Counts the single steps of a thread up to a chosen instruction.
//!
//! A *stretch* is what a thread runs from one system call to its next. Its instructions are counted
//! from that call, so they have the same numbers in each run. A *stop* is an instruction at which
//! the thread is to be preempted, given either as a number of steps or as the nth atomic
//! instruction. A step takes about 10 µs, and changes nothing that the program can see.

use world::parts::Instruction;

/// A thread's progress through a stretch, and its remaining stops.
#[derive(Default)]
pub(crate) struct Stretch {
    stops: Vec<Instruction>,
    /// After this many steps, the thread runs freely, even if some stops remain.
    limit: u32,
    pub(crate) steps: u32,
    atomics: u32,
    /// Whether each round of a repeated string instruction is a step, as it is in older cases.
    pub(crate) counts_rounds: bool,
}

impl Stretch {
    pub(crate) fn new(stops: Vec<Instruction>, limit: u32, counts_rounds: bool) -> Self {
        Self { stops, limit, steps: 0, atomics: 0, counts_rounds }
    }

    /// Lowers the limit, so that at most this many steps remain.
    pub(crate) fn end_within(&mut self, steps: u32) {
        self.limit = self.limit.min(self.steps.saturating_add(steps));
    }

    /// Returns the number of steps until the next stop, or `None` if no stop is left within the
    /// limit. The position of a stop at an atomic instruction is unknown, so it counts as being at
    /// the limit.
    pub(crate) fn allowance(&self) -> Option<u32> {
        let ends = self.stops.iter().map(|stop| stop.atomic.map_or(stop.steps, |_| self.limit));
        let next = ends.filter(|end| (self.steps + 1..=self.limit).contains(end)).min()?;
        Some(next - self.steps)
    }

    /// Removes the stop at which the thread now stands, if there is one.
    pub(crate) fn take_stop(&mut self, is_atomic: bool) -> Option<Instruction> {
        self.atomics += u32::from(is_atomic);
        let index = self.stops.iter().position(|stop| match stop.atomic {
            Some(number) => is_atomic && number == self.atomics,
            None => stop.steps == self.steps,
        })?;
        Some(Instruction { steps: self.steps, ..self.stops.remove(index) })
    }
}
