//! Runs the user's commands on the simulated machines.
//!
//! A command of the *workload* exercises or checks the system from outside, and its *role* says
//! which it is: a client, the setup, the script or the final command. Other commands run on a
//! *node*, a machine under test, where faults can kill them. Output normally goes into the *trace*,
//! the account of the run that the user reads.
//!
//! The *body* is the test's main task. Its machine, which no fault affects, runs the setup, the
//! script and the final command. A `client` of `None` means that machine.

use super::Driver;
use crate::container::Container;
use crate::evidence::judge::Role;
use crate::execution::findings::panics::block_on;
use crate::execution::machines::jobs::JobOutput;
use crate::execution::state::SharedRun;
use crate::execution::state::contained::Contained;
use crate::execution::state::driven::RunningCommand;
use kernel::{Program, control};
use node::NodeId;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::PathBuf;
use std::process::{Command, Output};

/// The output of a command, with its network traffic.
pub struct Recorded {
    /// The exit status and the printed bytes.
    pub output: Output,
    /// The traffic of each connection on which the command has sent something.
    pub connections: Vec<Transcript>,
}

/// The traffic of one connection, as its client has seen it.
pub struct Transcript {
    /// The connection's id, as in [`Sent`](super::Sent).
    pub stream: u64,
    /// The bytes that the client has sent.
    pub sent: Vec<u8>,
    /// The bytes that the client has read.
    pub read: Vec<u8>,
}

/// The controls for running commands on the simulated machines.
#[derive(Clone, Copy)]
pub struct CommandsHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for running commands on the simulated machines.
    pub fn commands(&self) -> CommandsHandle<'_> {
        CommandsHandle { driver: self, shared: &self.shared }
    }
}

impl CommandsHandle<'_> {
    /// Makes all commands of the workload run in one container. Returns its entrypoint, if any.
    pub async fn use_container(self, container: &Container) -> Option<Command> {
        let is_first_run = self.driver.seed().is_none();
        match Contained::new(None, "client".to_owned(), container, is_first_run) {
            Ok(container) => self.shared.state().driven.container.insert(container).entrypoint(),
            Err(why) => self.driver.refuse(format!("the workload: {why}")).await,
        }
    }

    /// Returns the path at which containers see the test's working directory.
    pub fn project(self) -> PathBuf {
        control::project()
    }

    /// Returns the entrypoint of a machine's container. If there is none, the run ends.
    pub async fn entrypoint(self, node: NodeId) -> Command {
        let Some(command) = self.shared.entrypoint(node) else {
            return std::future::pending().await;
        };
        command
    }

    /// Creates an executable script below `/dev`.
    pub fn add_script(self, path: &str, text: &str) {
        control::add_script(path, text);
    }

    /// Attributes what the body's machine does from now on to a command.
    pub fn take_role(self, role: Role) {
        // Credit the traffic so far to the previous command, which has used the same machine.
        self.driver.evidence().observe_commands();
        self.shared.state().findings.collector.begin_command(role);
    }

    /// Runs a command of the workload to its end.
    pub async fn exec(self, role: Role, command: &Command) -> Output {
        /// A guard that marks the command as ended, even if this future is cancelled.
        struct Running<'a> {
            shared: &'a SharedRun,
            command: RunningCommand,
        }
        impl Drop for Running<'_> {
            fn drop(&mut self) {
                self.shared.state().driven.running.retain(|other| *other != self.command);
            }
        }

        let client = role.client();
        if client.is_none() {
            self.take_role(role);
        }

        let running = client.map_or(RunningCommand::Final, RunningCommand::Client);
        self.shared.state().driven.running.push(running);
        let _running = Running { shared: self.shared, command: running };
        self.shared
            .run_job(self.driver.machine(client), &self.program(command), JobOutput::Logged)
            .await
    }

    /// Starts a task on a client's machine, so that the faults of that client's links hit it.
    pub fn spawn_on(self, client: u16, task: impl Future<Output = ()> + Send + 'static) {
        kernel::start(self.driver.machine(Some(client)), || {
            block_on(&mut tokio::runtime::Builder::new_current_thread(), task);
        });
    }

    /// Prepares a command to run in the workload's container, or else in `/tmp`.
    fn program(self, command: &Command) -> Program {
        let contained = self
            .shared
            .state()
            .driven
            .container
            .as_ref()
            .map(|container| container.program(command));
        contained.unwrap_or_else(|| Program::new(command, "/tmp".as_ref()))
    }

    /// Runs a command to its end beside a machine's main code, with this standard input and output.
    pub async fn exec_piped(self, on: NodeId, command: &Command, streams: [OwnedFd; 2]) -> Output {
        let stdin = streams[0].as_raw_fd();
        let stdout = streams[1].as_raw_fd();
        let program = Program::new(command, &self.shared.folder(on)).with_streams(stdin, stdout);
        let machine = self.shared.state().topology.kernel_id(on);
        self.shared.run_job(machine, &program, JobOutput::Logged).await
    }

    /// Runs a command to its end as a machine's program. It starts again if a fault kills it.
    pub async fn run_once(self, node: NodeId, command: &Command) -> Output {
        loop {
            let machine;
            let program = {
                let mut state = self.shared.state();
                state.topology[node].note_start();

                // `is_job_running` is `None` until the first attempt, and then says whether one is
                // running.
                let is_first_attempt = state.topology[node].is_job_running.replace(true).is_none();
                if is_first_attempt {
                    state.plan_early_crashes(node);
                }
                machine = state.topology.kernel_id(node);
                state.topology[node].program(command).as_init()
            };

            let output = self.shared.run_job(machine, &program, JobOutput::Logged).await;
            control::crash(machine);

            // A fault that kills the command clears the flag. If it is still set, the command has
            // ended by itself, and its status counts.
            let machine = &mut self.shared.state().topology[node];
            if machine.is_job_running.replace(false) == Some(true) {
                machine.note_exit(output.status.success());
                return output;
            }
        }
    }

    /// Like `Machine::exec`, without a line in the trace. Returns `None` if the machine is down.
    pub async fn exec_on(self, node: NodeId, command: &Command) -> Option<Output> {
        self.shared.exec_on(node, command, JobOutput::Logged).await.ok()
    }

    /// Like [`exec_on`](Self::exec_on), but the output stays out of the trace.
    pub async fn exec_quietly(self, node: NodeId, command: &Command) -> Option<Output> {
        self.shared.exec_on(node, command, JobOutput::Quiet).await.ok()
    }

    /// Runs a command of the workload, whose output stays out of the trace. Also returns what it
    /// has sent and read on each of its connections.
    pub async fn exec_recorded(self, client: Option<u16>, command: &Command) -> Recorded {
        self.record(client, &self.program(command)).await
    }

    /// Like [`exec_recorded`](Self::exec_recorded), with this standard input.
    pub async fn exec_fed(
        self,
        client: Option<u16>,
        command: &Command,
        input: &OwnedFd,
    ) -> Recorded {
        self.record(client, &self.program(command).with_input(input.as_raw_fd())).await
    }

    async fn record(self, client: Option<u16>, program: &Program) -> Recorded {
        // Start with an empty transcript.
        self.take_transcripts(client);
        let output =
            self.shared.run_job(self.driver.machine(client), program, JobOutput::Quiet).await;
        Recorded { output, connections: self.take_transcripts(client) }
    }

    /// Returns a client's traffic since this was last called, or the body's for `None`.
    pub fn take_transcripts(self, client: Option<u16>) -> Vec<Transcript> {
        let streams = control::take_transcript(self.driver.machine(client));

        // A client sends on an odd stream, and reads from the even one before it.
        let mut connections = Vec::new();
        for (stream, sent) in streams.iter().filter(|(stream, _)| *stream % 2 == 1) {
            let read = streams.get(&(stream - 1)).cloned().unwrap_or_default();
            connections.push(Transcript { stream: *stream, sent: sent.clone(), read });
        }
        connections
    }
}
