//! Jobs: commands that run beside a machine's own program, and whose end does not stop it.

use super::Program;
use crate::id::{Id, Pid};
use crate::state::Kernel;
use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Output};

/// The most bytes that a quiet job may print.
const MAX_QUIET_OUTPUT: usize = 2 << 20;

/// A command that the harness has started on a machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Job {
    /// Its first process.
    pid: Pid,
    /// The incarnation of its machine, since a container's pids repeat.
    incarnation: u32,
    /// Whether it stands for its container's own program.
    pub(super) is_entrypoint: bool,
    /// Whether its output is that of the real process.
    pub(super) is_attached: bool,
}

#[derive(Default)]
pub(crate) struct Jobs {
    /// The jobs whose result has not been taken.
    open: BTreeMap<Job, Open>,
}

#[derive(Default)]
struct Open {
    /// The wait status of its first process, once that has ended.
    status: Option<i32>,
    stdout: Vec<u8>,
    stderr: Vec<u8>,
    is_quiet: bool,
    /// Whether it is attached to a stream that takes no more output.
    is_broken: bool,
}

impl Jobs {
    /// Adds to a job's standard output or error.
    pub(super) fn capture(&mut self, job: Job, stream: i32, bytes: &[u8]) {
        if let Some(Open { stdout, stderr, .. }) = self.open.get_mut(&job) {
            if stream == libc::STDOUT_FILENO { stdout } else { stderr }.extend_from_slice(bytes);
        }
    }

    /// Returns whether a job's output stays out of the log.
    pub(super) fn is_quiet(&self, job: Job) -> bool {
        self.open.get(&job).is_some_and(|open| open.is_quiet)
    }

    /// Takes the result of a job that has ended.
    pub(crate) fn take_output(&mut self, job: Job) -> Option<Output> {
        let status = ExitStatus::from_raw(self.open.get(&job)?.status?);
        let Open { stdout, stderr, .. } = self.open.remove(&job)?;
        Some(Output { status, stdout, stderr })
    }
}

impl Kernel {
    pub(crate) fn start_job(
        &mut self,
        machine: Id,
        program: &Program,
        is_quiet: bool,
    ) -> Result<Job, String> {
        let pid = self.start_process(machine, program, program.is_init)?;
        let incarnation = self.machines[machine.0].incarnation;
        let job = Job {
            pid,
            incarnation,
            is_entrypoint: program.is_init,
            is_attached: program.is_attached,
        };
        self.programs.process(pid).job = Some(job);
        self.programs.jobs.open.insert(job, Open { is_quiet, ..Open::default() });
        Ok(job)
    }

    /// Records the end of a process, in case it is the first of a job.
    pub(super) fn end_job(&mut self, pid: Pid, status: i32) {
        let job = self.programs.process(pid).job.filter(|job| job.pid == pid);
        if let Some(open) = job.and_then(|job| self.programs.jobs.open.get_mut(&job)) {
            open.status.get_or_insert(status);
            self.programs.has_news = true;
            self.interrupt_harness();
        }
    }

    /// Writes a job's output to the real process's. If that fails, it ends as by `SIGPIPE`.
    pub(super) fn print_attached(&mut self, job: Job, stream: i32, bytes: &[u8]) {
        let mut masked = Vec::new();
        for chunk in bytes.utf8_chunks() {
            let mut text = chunk.valid().to_owned();
            self.config.mask.inspect(|mask| mask(&mut text));
            masked.extend([text.as_bytes(), chunk.invalid()].concat());
        }
        if !crate::os::files::write_stream(stream, &masked)
            && let Some(open) = self.programs.jobs.open.get_mut(&job)
        {
            (open.is_broken, open.status) = (true, Some(libc::SIGPIPE));
        }
    }

    /// Returns whether a process belongs to a job whose output has nowhere to go. A quiet one then
    /// has the status of `SIGXFSZ`. It is left for the harness to kill.
    pub(crate) fn end_overflowing_job(&mut self, pid: Pid) -> bool {
        let is_full =
            |open: &Open| open.is_quiet && open.stdout.len() + open.stderr.len() > MAX_QUIET_OUTPUT;
        let job = self.programs.process(pid).job;
        let open = job.and_then(|job| self.programs.jobs.open.get_mut(&job));
        let Some(open) = open.filter(|open| open.is_broken || is_full(open)) else { return false };
        let status = if open.is_broken { libc::SIGPIPE } else { libc::SIGXFSZ };
        (open.status, self.programs.has_news) = (Some(status), true);
        self.interrupt_harness();
        true
    }

    /// Kills all processes of a job, and discards its result.
    pub(crate) fn kill_job(&mut self, job: Job) {
        self.programs.jobs.open.remove(&job);
        let is_alive =
            |process: &super::Process| process.job == Some(job) && process.status.is_none();
        while let Some((&pid, _)) =
            self.programs.processes.iter().find(|(_, process)| is_alive(process))
        {
            self.exit_process(pid, libc::SIGKILL);
        }
    }

    /// Returns whether a machine runs anything but jobs.
    pub(super) fn has_own_process(&self, machine: Id) -> bool {
        let job = |thread| self.programs.processes[&self.programs.find(thread)?.pid].job;
        self.threads_on(machine).any(|thread| job(thread).is_none())
    }
}
