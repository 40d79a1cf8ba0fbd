//! The host's end of the protocol: a worker process that gets one request at a time.

use crate::protocol::{Answer, Hello, MAX_LINE};
use explorer::Outcome;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

/// How long a worker may take to start.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// A running worker. Dropping it kills the process.
#[derive(Debug)]
pub struct Worker {
    child: Child,
    input: ChildStdin,
    lines: Receiver<Vec<u8>>,
}

/// The reason why a worker did not answer. The worker cannot be used again.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Exit {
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
    /// Starts a worker. Call [`greet`](Self::greet) next.
    ///
    /// # Errors
    /// If the process cannot be spawned.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        // Ctrl-C is for the host. In the host's process group it would kill the worker mid-case.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(command, 0);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let input = child.stdin.take().expect("standard input is piped");
        let output = child.stdout.take().expect("standard output is piped");
        let (send, lines) = sync_channel(1);
        let worker = Self { child, input, lines };
        std::thread::Builder::new().spawn(move || forward_lines(output, &send))?;
        Ok(worker)
    }

    /// Waits for the worker's greeting and checks it, skipping up to `skip` other lines.
    ///
    /// # Errors
    /// Explains why the process is not the expected worker.
    pub fn greet(&mut self, worker: &str, madsim: bool, skip: usize) -> Result<(), String> {
        let mut greeting = self.receive::<Hello>(STARTUP_TIMEOUT);
        for _ in 0..skip {
            if !matches!(greeting, Err(Exit::Protocol(_))) {
                break;
            }
            greeting = self.receive(STARTUP_TIMEOUT);
        }
        let hello = greeting.map_err(|exit| format!("it did not identify itself, but {exit}"))?;
        hello.check(worker, madsim)
    }

    /// Sends a request and waits for its answer.
    ///
    /// # Errors
    /// If no valid answer arrives in time.
    pub fn ask(&mut self, request: &impl Serialize, timeout: Duration) -> Result<Answer, Exit> {
        let mut line = serde_json::to_vec(request).map_err(|e| Exit::Protocol(e.to_string()))?;
        line.push(b'\n');
        if self.input.write_all(&line).is_err() {
            return Err(self.reap());
        }
        self.receive(timeout)
    }

    /// Waits for the next message.
    ///
    /// # Errors
    /// If no valid message arrives in time.
    pub fn receive<T: DeserializeOwned>(&mut self, timeout: Duration) -> Result<T, Exit> {
        match self.lines.recv_timeout(timeout) {
            Ok(line) => serde_json::from_slice(&line).map_err(|error| {
                let start = String::from_utf8_lossy(&line[..line.len().min(80)]);
                Exit::Protocol(format!("{:?}: {error}", start.trim_end()))
            }),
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
fn forward_lines(output: ChildStdout, lines: &SyncSender<Vec<u8>>) {
    let mut output = BufReader::new(output);
    loop {
        let mut line = Vec::new();
        let read = output.by_ref().take(MAX_LINE as u64).read_until(b'\n', &mut line);
        if !matches!(read, Ok(1..)) || lines.send(line).is_err() {
            return;
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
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
            Self::Killed(_) | Self::Protocol(_) => Outcome::unknown(text),
        }
    }
}
