//! The calls that only separate programs can make, or that are modeled more fully for programs
//! than for closures, which run in our own process.

mod attempt;
pub(super) mod interrupts;
mod memory;
mod naming;
mod pids;
mod process;
mod sem;
mod shm;
mod signalfd;
mod signals;
mod step;
mod survey;
mod timers;

pub(super) use memory::*;
pub(super) use process::*;
pub(super) use sem::*;
pub(super) use shm::*;
pub(super) use signalfd::*;
pub(super) use signals::*;
pub(super) use timers::*;

use super::Call;
use crate::errno::SysResult;
use crate::id::Pid;
use crate::program::{Process, Task};

pub(super) fn io_uring_setup(call: &mut Call<'_>) -> SysResult {
    call.without("io_uring_setup")
}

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
