//! The calls that only programs can make, or that are modelled more fully for them than for
//! closures.

pub(crate) mod interrupts;
mod memory;
mod process;
mod signals;
mod timers;

pub(super) use memory::*;
pub(super) use process::*;
pub(super) use signals::*;
pub(super) use timers::*;

use super::Call;
use crate::program::{Pid, Process, Task};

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
