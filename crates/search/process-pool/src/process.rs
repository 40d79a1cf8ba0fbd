//! The host's end of the protocol: a worker process that gets one request at a time.

use crate::protocol::{Frame, HOST_VERSION, Hello};
use explorer::Outcome;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{BufReader, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

/// How long a worker may take to start.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a worker of a coverage build may take to write its counters and exit.
const COVERAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// How many lines a user's program may print before its greeting.
const MAX_PREAMBLE: usize = 1_000;

/// A running worker. Dropping it kills the process.
#[derive(Debug)]
pub struct Worker {
    child: Child,
    input: Option<ChildStdin>,
    frames: Receiver<Frame>,
}

/// The reason why a worker did not answer. The worker cannot be used again.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Exit {
    /// The process cannot be started, or is not the expected worker.
    #[error("did not start: {0}")]
    NotStarted(String),
    /// The process got a signal that a program causes itself, such as `SIGSEGV`.
    #[error("crashed with {0}")]
    Crashed(&'static str),
    /// The process exited, or was killed from outside, for example for lack of memory.
    #[error("ended ({0})")]
    Killed(String),
    /// The process did not answer in this time.
    #[error("did not answer within {0:?}")]
    Timeout(Duration),
    /// The process sent something other than the expected message.
    #[error("sent an invalid message: {0}")]
    Protocol(String),
}

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Self {
        crash_signal(status).map_or_else(|| Self::Killed(status.to_string()), Self::Crashed)
    }
}

/// Returns the name of the signal that ended a process, if the process caused it.
#[cfg(unix)]
fn crash_signal(status: ExitStatus) -> Option<&'static str> {
    use rustix::process::Signal;
    match Signal::from_named_raw(std::os::unix::process::ExitStatusExt::signal(&status)?)? {
        Signal::SEGV => Some("SIGSEGV"),
        Signal::BUS => Some("SIGBUS"),
        Signal::ILL => Some("SIGILL"),
        Signal::FPE => Some("SIGFPE"),
        Signal::ABORT => Some("SIGABRT"),
        _ => None,
    }
}

#[cfg(not(unix))]
fn crash_signal(_: ExitStatus) -> Option<&'static str> {
    None
}

impl Worker {
    /// Starts a worker, and checks its greeting. With `is_users`, the program may print other lines
    /// first.
    ///
    /// # Errors
    /// If the process cannot be spawned, or is not a worker of this kind and version.
    pub fn start(command: &mut Command, expected: &Hello, is_users: bool) -> Result<Self, Exit> {
        // Ctrl-C is for the host. In the host's process group it would kill the worker mid-case.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(command, 0);
        command.env(HOST_VERSION, expected.protocol.to_string());
        let failed = |error: std::io::Error| Exit::NotStarted(error.to_string());
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(failed)?;
        let output = child.stdout.take().expect("standard output is piped");
        let (send, frames) = sync_channel(1);
        let mut worker = Self { input: child.stdin.take(), child, frames };
        std::thread::Builder::new().spawn(move || forward(output, &send)).map_err(failed)?;
        let mut preamble = 0..if is_users { MAX_PREAMBLE } else { 0 };
        let hello: Hello = loop {
            match worker.receive(STARTUP_TIMEOUT) {
                Ok((hello, _)) => break hello,
                Err(Exit::Protocol(_)) if preamble.next().is_some() => {}
                Err(exit) => {
                    return Err(Exit::NotStarted(format!(
                        "it did not identify itself, but {exit}"
                    )));
                }
            }
        };
        hello.check(expected).map_err(Exit::NotStarted)?;
        Ok(worker)
    }

    /// Sends a request.
    ///
    /// # Errors
    /// If the worker has ended.
    pub fn send(&mut self, request: &impl Serialize, attachment: &[u8]) -> Result<(), Exit> {
        let bytes = Frame::encode(request, attachment);
        let bytes = bytes.map_err(|error| Exit::NotStarted(error.to_string()))?;
        let sent = self.input.as_mut().is_some_and(|input| input.write_all(&bytes).is_ok());
        if sent { Ok(()) } else { Err(self.reap()) }
    }

    /// Closes the worker's input, which asks it to stop. It may still answer.
    pub fn hang_up(&mut self) {
        self.input = None;
    }

    /// Waits for the next message, and returns it with its attachment.
    ///
    /// # Errors
    /// If no valid message arrives in time.
    pub fn receive<T: DeserializeOwned>(
        &mut self,
        timeout: Duration,
    ) -> Result<(T, Vec<u8>), Exit> {
        match self.frames.recv_timeout(timeout) {
            Ok(frame) => frame.parse().map_err(Exit::Protocol),
            Err(RecvTimeoutError::Timeout) => Err(Exit::Timeout(timeout)),
            Err(RecvTimeoutError::Disconnected) => Err(self.reap()),
        }
    }

    fn reap(&mut self) -> Exit {
        let _already_dead = self.child.kill();
        self.child.wait().map_or_else(|error| Exit::Killed(error.to_string()), Exit::from)
    }
}

/// Reads on a thread of its own, because the standard library cannot read a pipe with a timeout.
fn forward(output: ChildStdout, frames: &SyncSender<Frame>) {
    let mut output = BufReader::new(output);
    while let Ok(Some(frame)) = Frame::read(&mut output)
        && frames.send(frame).is_ok()
    {}
}

impl Drop for Worker {
    fn drop(&mut self) {
        // A coverage build writes its counters as it exits, which is after its last answer.
        if std::env::var_os("LLVM_PROFILE_FILE").is_some() {
            self.hang_up();
            let _ended = self.frames.recv_timeout(COVERAGE_TIMEOUT);
        }
        self.reap();
    }
}

impl Exit {
    /// Converts this to the outcome of the case that the process was running. Only a crash is the
    /// fault of the code under test.
    pub fn outcome(&self) -> Outcome {
        let text = format!("the case's process {self}");
        match self {
            Self::Crashed(_) => {
                Outcome::violated("worker", "died", text + ", as after a stack overflow")
            }
            Self::Timeout(_) => Outcome::unknown(
                text + " of real time: a handler never returns, or the machine is overloaded",
            ),
            Self::NotStarted(_) | Self::Killed(_) | Self::Protocol(_) => Outcome::unknown(text),
        }
    }
}
