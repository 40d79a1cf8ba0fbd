//! The calls that only separate programs can make, or that are modelled more fully for programs
//! than for closures, which run in our own process.

pub(super) mod interrupts;
mod memory;
mod process;
mod signals;
mod step;
mod timers;

pub(super) use memory::*;
pub(super) use process::*;
pub(super) use signals::*;
pub(super) use timers::*;

use super::Call;
use crate::id::Pid;
use crate::program::{Process, Task};

impl Call<'_> {
    fn task(&mut self) -> &mut Task {
        self.kernel.programs.task(self.thread)
    }

    pub(super) fn pid(&self) -> Pid {
        self.kernel.pid(self.here)
    }

    fn process(&mut self) -> &mut Process {
        self.kernel.programs.process(self.pid())
    }
}
