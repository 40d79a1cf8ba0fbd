//! The API for real servers: preparing their disks, waiting until they are ready, and running
//! commands beside them.

use crate::container::Container;
use crate::execution;
use crate::machine::Machine;
use crate::workload::Client;
use std::borrow::Borrow;
use std::io;
use std::path::Path;
use std::process::{Command, Output};

/// # Setup, commands and readiness
///
/// Commands run as [`Machine::run`] runs a program: in the machine's folder, and without the test's
/// environment variables.
impl Machine {
    /// Prepares the machine's disk with a command, such as `initdb`. Call this before the machine
    /// runs anything.
    ///
    /// The command runs once per test, without faults. In each case, this call instead gives the
    /// machine the disk that the command has left, all synced, and takes no time. So the command
    /// must not change anything else. If it fails, so does the test, with its output.
    ///
    /// Its real time does not count against the test's `deadline_s`. It has a limit of its own,
    /// which is 15 times as long.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use service::Trial;
    /// # use std::process::Command;
    /// # async fn test(trial: Trial) {
    /// let database = trial.node("db");
    /// let mut initdb = Command::new("initdb");
    /// initdb.args(["-D", "data", "--no-sync"]);
    /// database.setup(initdb).await;
    /// # }
    /// ```
    pub async fn setup(&self, command: impl Borrow<Command>) {
        self.shared.set_up(self.id, command.borrow()).await;
    }

    /// Replaces the machine's disk with a directory of the host, which is read once per test and
    /// never changed. A relative path starts at the package. Call this before the machine runs
    /// anything.
    pub fn load_disk(&self, directory: impl AsRef<Path>) {
        self.shared.load_disk(self.id, directory.as_ref());
    }

    /// Runs a command to its end, beside the machine's own process. Its output also appears in the
    /// trace. A crash of the machine kills it, and so does dropping the future.
    ///
    /// # Errors
    /// If the machine is down.
    pub async fn exec(&self, command: impl Borrow<Command>) -> io::Result<Output> {
        self.shared.exec(self.id, command.borrow()).await
    }

    /// Waits until the machine listens on a TCP port.
    ///
    /// This and the other waits give up after a minute without faults, or after `startup_time` if
    /// that is longer. The test then fails with the machine's last output.
    pub async fn wait_for_port(&self, port: u16) {
        self.shared.await_port(self.id, port).await;
    }

    /// Runs a command, such as `pg_isready`, on the machine again and again until it succeeds.
    pub async fn wait_for_command(&self, command: impl Borrow<Command>) {
        self.shared.await_command(self.id, command.borrow()).await;
    }
}

impl Client {
    /// Runs a command to its end on the client's machine, as [`Machine::exec`] does. That machine
    /// has no disk, so the command starts in `/tmp`.
    ///
    /// # Errors
    /// If this is called outside a service test.
    pub async fn exec(&self, command: impl Borrow<Command>) -> io::Result<Output> {
        execution::exec_here(command.borrow()).await
    }
}

/// # Containers
///
/// These need the feature `images`, which is on by default.
impl Machine {
    /// Gives the machine an image's files as its root. Call this before the machine runs anything.
    ///
    /// Its programs and commands then run in the container, with the image's user, directory and
    /// variables. [`folder`](Self::folder) is that root as the test sees it. An image that cannot
    /// be loaded fails the test.
    pub fn use_container(&self, container: &Container) {
        self.shared.use_container(self.id, container);
    }

    /// Runs the container's entrypoint and command, as [`run`](Self::run) does.
    ///
    /// # Panics
    /// If the machine has no container.
    pub fn run_entrypoint(&self) {
        self.shared.run_entrypoint(self.id);
    }

    /// Runs the container's first start once for all cases, as [`setup`](Self::setup) does. It is
    /// stopped as soon as it is healthy.
    ///
    /// # Panics
    /// If the machine has no container.
    pub async fn prepare(&self) {
        self.shared.prepare_entrypoint(self.id).await;
    }

    /// Waits until the container listens, if its image exposes a port, and until its health check
    /// succeeds, if it has one. The first wait for a port gives up after ten seconds, because
    /// workers often share a server's image.
    ///
    /// # Panics
    /// If the machine has no container.
    pub async fn wait_until_healthy(&self) {
        self.shared.await_health(self.id).await;
    }
}
