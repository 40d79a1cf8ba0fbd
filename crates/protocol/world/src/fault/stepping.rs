//! Types that describe preemptions between two instructions.
//!
//! A service's case stores them, and the simulated kernel carries them out by single-stepping a
//! thread. A *stretch* is what a thread runs from one system call to its next. A *stop* is a
//! preemption within a stretch. A *rival* is another thread that could run meanwhile, and a
//! *window* is the code between two atomic instructions, where a race with it can happen.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A place between two instructions of a thread, counted from its last system call.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Instruction {
    /// The number of instructions that the thread runs before this place.
    pub steps: u32,
    /// If set, overrides `steps`: the place is just before the nth atomic instruction (1-based).
    /// Unlike `steps`, this count survives most changes to the code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub atomic: Option<u32>,
    /// The address of the next instruction when a run last reached this place. It is not used to
    /// find the place.
    pub address: u64,
}

/// The random preemptions of a machine's threads between two instructions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stepping {
    /// Makes the choices differ from those of another run with the same seed.
    pub seed: u32,
    /// The most instructions that the machine single-steps in a run.
    pub budget: u32,
    /// Whether to skip threads that have spawned another thread, since they often only wait for it.
    pub only_workers: bool,
    /// Whether the first thread belongs to a test's harness. If so, it is never stopped, and does
    /// not count as a rival.
    #[serde(default)]
    pub spares_first: bool,
    /// Of the stretches that have a rival, one in this many is single-stepped. The larger this is,
    /// the longer the budget lasts.
    pub stretch_one_in: u32,
    /// Where a stepped thread stops.
    pub stops: Stops,
    /// How long each stop lasts.
    pub delay_us: u32,
}

impl Stepping {
    /// Returns how long each stop lasts.
    pub fn delay(self) -> Duration {
        Duration::from_micros(self.delay_us.into())
    }
}

/// A rule for the stops within a stretch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stops {
    /// Stops before each atomic instruction, unless another thread has executed that instruction
    /// more often. A thread that is behind thus catches up, and two threads with the same code
    /// enter each window together. The value is how many other atomic instructions a thread may
    /// pass while it catches up, which it needs to do after waiting for a lock.
    InStep(u32),
    /// Stops before one in this many atomic instructions. Threads then drift past each other, which
    /// also aligns the windows of different code.
    Atomics(u32),
    /// Stops only once, before one of the first `n` atomic instructions, where `n` is the value.
    /// With an additional, earlier stop, the rival would often finish before the window opens, for
    /// example by stealing a task.
    Once(u32),
    /// Stops after one in this many instructions of any kind.
    Anywhere(u32),
    /// Stops only before the nth atomic instruction that the machine single-steps, counted from 1.
    Only(u32),
}
