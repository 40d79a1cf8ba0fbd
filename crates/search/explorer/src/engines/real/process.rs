//! The engine's child processes. They never outlive the engine.

use node::NodeId;
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

/// A node's process. It is killed when this value is dropped. If the parent dies first, the process
/// exits because its standard input closes.
#[derive(Debug)]
pub struct Process {
    child: Child,
    errors: PathBuf,
}

/// An error starting a process.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The program could not be spawned.
    #[error("cannot start {}: {source}", .program.display())]
    Spawn {
        /// The program.
        program: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The process exited before it was listening.
    #[error("{node} failed to start: {said}")]
    Ended {
        /// The node.
        node: NodeId,
        /// The end of its standard error.
        said: String,
    },
}

impl Process {
    /// Starts `program serve ARGUMENTS`, whose first line of output ends with the node's address.
    /// Its standard error goes to a file. It gets its own process group, so that Ctrl-C reaches
    /// only the parent.
    ///
    /// # Errors
    /// If the program cannot be spawned.
    pub fn start(
        program: &Path,
        arguments: impl IntoIterator<Item = OsString>,
        errors: PathBuf,
    ) -> Result<Self, StartError> {
        use std::os::unix::process::CommandExt as _;
        let failed = |source| StartError::Spawn { program: program.to_owned(), source };
        let stderr = File::options().create(true).append(true).open(&errors).map_err(failed)?;
        let child = Command::new(program)
            .arg("serve")
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(stderr)
            .process_group(0)
            .spawn()
            .map_err(failed)?;
        Ok(Self { child, errors })
    }

    /// Waits until the node listens, and returns its address.
    ///
    /// # Errors
    /// If the process exits first.
    pub fn ready(&mut self, node: NodeId) -> Result<SocketAddr, StartError> {
        let mut line = String::new();
        if let Some(out) = self.child.stdout.take() {
            let _ = BufReader::new(out).read_line(&mut line);
        }
        let address = line.split_whitespace().last().and_then(|word| word.parse().ok());
        address.ok_or_else(|| StartError::Ended { node, said: self.last_words() })
    }

    /// Returns the exit status, if the process has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Waits for the process to exit, and describes its status.
    pub fn wait(&mut self) -> String {
        self.child.wait().map_or_else(|error| error.to_string(), |status| status.to_string())
    }

    /// Returns the last lines of its standard error.
    pub fn last_words(&self) -> String {
        let text = fs::read_to_string(&self.errors).unwrap_or_default();
        let lines: Vec<&str> = text.lines().rev().take(4).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join(" / ")
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Sends SIGSTOP. Returns whether it was sent.
    pub fn stop(&mut self) -> bool {
        self.send(Signal::STOP)
    }

    /// Sends SIGCONT. Returns whether it was sent.
    pub fn go_on(&mut self) -> bool {
        self.send(Signal::CONT)
    }

    /// Sends SIGTERM. Returns whether it was sent.
    pub fn terminate(&mut self) -> bool {
        self.send(Signal::TERM)
    }

    /// Sends a signal, unless the child has been reaped and its id may have been reused.
    fn send(&mut self, signal: Signal) -> bool {
        self.ended().is_none() && kill_process(Pid::from_child(&self.child), signal).is_ok()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}
