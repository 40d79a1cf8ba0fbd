//! Aids for bringing up a new program: the list of the calls that it misses, and a trace of all.
//!
//! A call that is not modeled fails, and the program goes on, so that one run finds the others
//! too. Such a run always ends with a [`Halt`](crate::Halt), whatever the program does next.

use crate::errno::{Errno, SysResult, unsupported};
use crate::id::ThreadId;
use crate::memory::{Memory, SECOND};
use crate::os::files::write_log;
use crate::state::Kernel;
use crate::syscall::{self, describe::describe};
use std::fmt::Display;

/// A run ends this long after its first missing call, or after this many.
const SURVEY_TIME: u64 = 10 * SECOND;
const MAX_MISSING_CALLS: u32 = 10_000;

/// Prints the calls of one thread, after this prefix.
pub(super) struct Tracer {
    prefix: String,
    mask: Option<fn(&mut String)>,
}

impl Tracer {
    pub(super) fn print(&self, line: impl Display) {
        let mut line = line.to_string();
        if let Some(mask) = self.mask {
            mask(&mut line);
        }
        write_log(libc::STDERR_FILENO, format!("{} {line}\n", self.prefix).as_bytes());
    }
}

impl Kernel {
    /// Returns a tracer if the thread's machine is traced.
    pub(super) fn tracer(&self, thread: ThreadId) -> Option<Tracer> {
        let name = &self.machines[self.scheduler.threads[thread].machine.0].name;
        let rest = name.strip_prefix(self.config.strace.as_deref()?)?;
        let is_member = rest.strip_prefix('-').is_some_and(|number| number.parse::<u16>().is_ok());
        let (tid, micros) = (self.programs.find(thread)?.tid, self.now / 1000);
        let time = format!("{}.{:06}", micros / 1_000_000, micros % 1_000_000);
        let prefix = format!("{name} [pid {tid}] {time}");
        (rest.is_empty() || is_member).then_some(Tracer { prefix, mask: self.config.mask })
    }

    /// Records a call that is not modeled, and returns its likeliest error on a kernel without it.
    /// `what` is the missing part, or empty if that is the whole call.
    pub(super) fn survey(
        &mut self,
        thread: ThreadId,
        memory: &dyn Memory,
        (number, arguments): (i64, [usize; 6]),
        what: String,
    ) -> Errno {
        let name = syscall::name(number);
        let errno = match &*name {
            _ if what.is_empty() => libc::ENOSYS,
            "getsockopt" | "setsockopt" => libc::ENOPROTOOPT,
            "socket" => libc::EAFNOSUPPORT,
            "ioctl" => libc::ENOTTY,
            _ if ["open", "stat", "access"].iter().any(|part| name.contains(part)) => libc::ENOENT,
            _ => libc::EINVAL,
        };
        let (what, caller) = (if what.is_empty() { name } else { what }, self.name_task(thread));
        let missing = &mut self.programs.missing;
        if missing.count == 0 {
            missing.since = self.now;
        }
        missing.count += 1;
        if missing.calls.iter().all(|(known, _)| *known != what) {
            let call = describe(memory, number, arguments, None);
            missing.calls.push((what, format!("{}: {call}", caller.unwrap_or_default())));
        }
        Errno(errno)
    }

    /// Ends the run once it is unlikely to show more missing calls.
    pub(super) fn check_survey(&self) -> SysResult<()> {
        let missing = &self.programs.missing;
        let is_over = missing.count >= MAX_MISSING_CALLS || self.now > missing.since + SURVEY_TIME;
        match missing.calls.first() {
            Some((what, _)) if is_over => unsupported(what),
            _ => Ok(()),
        }
    }
}
