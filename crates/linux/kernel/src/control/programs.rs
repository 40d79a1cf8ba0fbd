//! Starts and stops programs, and returns what they have done.
//!
//! A machine's own program is its main process. A *job* is a further command that runs beside it.

use crate::fs::container::Container;
use crate::host::with_kernel;
use crate::id::{ContainerId, Id};
use crate::program::{Job, Program, ProgramCall};
use std::process::Output;

/// Creates a container on a machine's disk, replacing the disk's files. If `machine` is `None`, the
/// jobs of several machines can share the container, and no fault affects its files.
///
/// # Errors
/// If a volume cannot be mounted.
pub fn container(machine: Option<Id>, container: Container) -> Result<ContainerId, String> {
    with_kernel(|kernel| kernel.add_container(machine, container))
}

/// Starts a program as a machine's process, and restores the machine's power.
///
/// # Errors
/// If the program cannot be found or executed, or this host cannot run programs.
pub fn run(machine: Id, program: &Program) -> Result<(), String> {
    with_kernel(|kernel| kernel.start_program(machine, program))
}

/// Starts a command beside a machine's own process. Its output is also logged, unless `is_quiet`.
///
/// # Errors
/// As for [`run`].
pub fn start_job(machine: Id, program: &Program, is_quiet: bool) -> Result<Job, String> {
    with_kernel(|kernel| kernel.start_job(machine, program, is_quiet))
}

/// Takes the result of a job that has ended. A crash of its machine ends it with `SIGKILL`.
pub fn job_output(job: Job) -> Option<Output> {
    with_kernel(|kernel| kernel.programs.jobs.take_output(job))
}

/// Returns whether a job has ended or a report has arrived since this was last called. Both events
/// also trigger an [`interrupt`](super::interrupt).
pub fn has_news() -> bool {
    with_kernel(|kernel| std::mem::take(&mut kernel.programs.has_news))
}

/// Creates an executable script below `/dev`.
pub fn add_script(path: &str, text: &str) {
    with_kernel(|kernel| kernel.fs.add_script(path, text));
}

/// Kills what is left of a job.
pub fn kill_job(job: Job) {
    with_kernel(|kernel| kernel.kill_job(job));
}

/// Returns the system calls that were answered with `ENOSYS` instead of being simulated, because
/// programs can do without them.
pub fn fallbacks() -> Vec<&'static str> {
    with_kernel(|kernel| kernel.programs.fallbacks.iter().copied().collect())
}

/// Returns whether any process has installed a seccomp filter. No filter is enforced.
pub fn has_seccomp_filter() -> bool {
    with_kernel(|kernel| kernel.programs.has_seccomp_filter)
}

/// Returns the unmodeled calls that have failed because [`Config::unsimulated`](crate::Config)
/// lists them, each with the name of its error.
pub fn assumptions() -> Vec<(String, String)> {
    with_kernel(|kernel| kernel.assumptions.iter().cloned().collect())
}

/// Forgets the unmodeled system calls that programs have made so far, so that they do not halt the
/// simulation. Use this only in a run that gives no verdict, and that a longer run will repeat.
pub fn forget_missing_calls() {
    with_kernel(|kernel| kernel.programs.missing = Default::default());
}

/// Resumes a machine's program if it is paused, and sends it a signal that asks it to stop. With
/// `passes_shell`, the commands of an `sh -c` get the signal instead of that shell.
pub fn terminate(machine: Id, signal: i32, passes_shell: bool) {
    with_kernel(|kernel| {
        kernel.machines[machine.0].paused = false;
        kernel.request_stop(machine, signal, passes_shell);
    });
}

/// Returns the last few lines that a machine's latest program has printed.
pub fn last_output(machine: Id) -> Vec<String> {
    with_kernel(|kernel| kernel.programs.last_lines.get(&machine).cloned().unwrap_or_default())
}

/// Makes each later line of a program's output trigger an [`interrupt`](super::interrupt).
pub fn watch_output() {
    with_kernel(|kernel| kernel.triggers.watches_output = true);
}

/// Takes the system calls that programs have completed since this was last called.
pub fn program_calls() -> Vec<ProgramCall> {
    with_kernel(|kernel| std::mem::take(&mut kernel.programs.calls))
}

/// Returns whether a machine's programs have started several threads, of which one has ended.
pub fn has_finished_worker(machine: Id) -> bool {
    with_kernel(|kernel| kernel.has_finished_worker(machine))
}
