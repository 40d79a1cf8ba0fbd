//! Runs commands to their end on a machine.
//!
//! Such a command is a *job*. It runs beside the machine's own process, on the same disk and
//! address.

use crate::evidence::Fact;
use crate::execution::state::SharedRun;
use checkers::Verdict;
use kernel::{Job, Program, control};
use node::NodeId;
use std::ffi::OsStr;
use std::future::poll_fn;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Output};
use std::task::Poll;
use world::EventKind;

/// The number of characters of a command that a message shows.
const MAX_COMMAND: usize = 80;

/// Whether a job's output goes into its machine's log. The caller gets the output either way.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::execution) enum JobOutput {
    Logged,
    /// Not logged, as for a health check that runs again and again.
    Quiet,
}

/// Kills a job when the future that waits for it is dropped.
struct Running(Option<Job>);

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(job) = self.0 {
            control::kill_job(job);
        }
    }
}

/// Runs a command on the machine of the calling thread.
pub(crate) async fn exec_here(command: &Command) -> io::Result<Output> {
    let outside = || io::Error::other("`exec` works only in a service test");
    let (shared, machine) = SharedRun::current().zip(kernel::here()).ok_or_else(outside)?;
    Ok(shared.run_job(machine, &Program::new(command, "/tmp".as_ref()), JobOutput::Logged).await)
}

impl SharedRun {
    /// Implements `Machine::exec`. The trace shows the command, and its success counts as evidence
    /// that the machine responds.
    pub(crate) async fn exec(&self, node: NodeId, command: &Command) -> io::Result<Output> {
        let text = format!("runs {}", show(command));
        self.state().note(EventKind::Mark, node, None, &(), || text);
        let start = kernel::now();
        let output = self.exec_on(node, command, JobOutput::Logged).await?;
        if output.status.success() {
            self.state().findings.collector.respond(start, kernel::now());
        }
        Ok(output)
    }

    /// Runs a command in a node's environment, such as its container.
    ///
    /// # Errors
    /// If the node is down.
    pub(in crate::execution) async fn exec_on(
        &self,
        node: NodeId,
        command: &Command,
        logging: JobOutput,
    ) -> io::Result<Output> {
        let (machine, is_started) = {
            let machine = &self.state().topology[node];
            (machine.id, machine.is_started())
        };
        if !is_started {
            return Err(io::Error::other(format!("{} is down", self.state().topology.name(node))));
        }
        let program = self.state().topology[node].program(command);
        Ok(self.run_job(machine, &program, logging).await)
    }

    /// Runs a program on any machine, and returns its output. If it cannot start, the run ends.
    pub(in crate::execution) async fn run_job(
        &self,
        machine: kernel::Id,
        program: &Program,
        logging: JobOutput,
    ) -> Output {
        self.state().findings.add(Fact::Program);
        let is_quiet = logging == JobOutput::Quiet;
        let job = match control::start_job(machine, program, is_quiet) {
            Ok(job) => job,
            Err(why) => return self.refuse(why).await,
        };

        let mut running = Running(Some(job));
        let output =
            poll_fn(|cx| control::job_output(job).map_or_else(|| self.wait(cx), Poll::Ready));
        let output = output.await;

        // The kernel reports `SIGXFSZ` for a job that has printed too much. That job is still
        // running, so the guard must kill it.
        if output.status.signal() != Some(libc::SIGXFSZ) {
            running.0 = None;
        }
        output
    }

    /// Ends the run with an unknown verdict that blames a mistake in the test. Never returns.
    pub(in crate::execution) async fn refuse<T>(&self, why: String) -> T {
        {
            let mut state = self.state();
            state.findings.note_refusal();
            state.found(Verdict::Unknown(why));
        }
        std::future::pending().await
    }
}

/// Formats a command for a message. For `sh -c SCRIPT`, shows only the script.
pub(in crate::execution) fn show(command: &Command) -> String {
    let words: Vec<_> = std::iter::once(command.get_program()).chain(command.get_args()).collect();
    let words = match words[..] {
        [shell, flag, script] if (shell == "sh" || shell == "/bin/sh") && flag == "-c" => {
            vec![script]
        }
        _ => words,
    };
    let line = words.join(OsStr::new(" ")).to_string_lossy().replace(char::is_control, " ");
    let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(MAX_COMMAND) {
        Some((end, _)) => format!("`{}…`", &line[..end]),
        None => format!("`{line}`"),
    }
}
