//! Describes programs' threads and their calls, for reports.

use crate::id::ThreadId;
use crate::program::{ProgramCall, State};
use crate::scheduler::Status;
use crate::state::Kernel;
use crate::syscall;
use std::fmt;

impl fmt::Display for ProgramCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "thread {} calls {}, ", self.thread, syscall::name(self.number))?;
        match self.result {
            // Linux reserves these results for negated error numbers.
            -4095..0 => write!(f, "which fails with errno {}", -self.result),
            result => write!(f, "which returns {result}"),
        }
    }
}

impl Kernel {
    /// Returns a thread's machine, number and executable.
    pub(super) fn name_task(&self, thread: ThreadId) -> Option<String> {
        let process = self.programs.processes.get(&self.programs.find(thread)?.pid)?;
        let executable = String::from_utf8_lossy(&process.image.executable);
        let scheduled = &self.scheduler.threads[thread];
        let machine = &self.machines[scheduled.machine.0].name;
        Some(format!("{machine}, thread {}, in {executable}", scheduled.ordinal))
    }

    /// Describes a program's thread for a report: what it runs, and the call that it is in.
    pub(crate) fn describe_task(&self, thread: ThreadId) -> Option<String> {
        let task = self.programs.find(thread)?;
        let scheduled = &self.scheduler.threads[thread];
        let state = match (&task.state, scheduled.status) {
            (State::Calling(call), Status::Blocked) => {
                let limit = if scheduled.timer.is_some() { "with" } else { "without" };
                format!(", waits in {}, {limit} a timeout", syscall::name(call.number))
            }
            _ => String::new(),
        };
        Some(format!("\n  {}{state}", self.name_task(thread)?))
    }
}
