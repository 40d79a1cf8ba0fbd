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
    /// The number of instructions before it.
    pub steps: u32,
    /// If set, it is instead the place before the atomic instruction with this number, from 1.
    /// That number survives most changes to the code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub atomic: Option<u32>,
    /// The address of the next instruction when it was last reached. It does not choose the place.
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
    /// Whether threads that have started another are left alone. They often only wait for those.
    pub only_workers: bool,
    /// Whether the first thread belongs to a test's harness. It is then no rival, and never stops.
    #[serde(default)]
    pub spares_first: bool,
    /// One in this many stretches is stepped, of those in which another thread could run. The
    /// larger this is, the longer the budget lasts.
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
    /// Before each atomic instruction, unless another thread has passed it more often. A thread
    /// that is behind thus catches up, and two with the same code enter each window together.
    /// The value is how many other atomic instructions a thread may pass while it catches up, as
    /// it must after waiting for a lock.
    InStep(u32),
    /// Before one in this many atomic instructions. Threads drift past each other, which also
    /// aligns the windows of different code.
    Atomics(u32),
    /// Before one of the first so many atomic instructions, and nowhere else. An earlier stop would
    /// often let the rival finish before the window opens, as when it steals a task.
    Once(u32),
    /// After one in this many instructions of any kind.
    Anywhere(u32),
    /// Only before the machine's stepped atomic instruction with this number, from 1.
    Only(u32),
}
