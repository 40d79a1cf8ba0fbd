//! The host's end of the protocol: a worker process that gets one request at a time.

use crate::protocol::{Answer, Hello, MAX_LINE};
use explorer::Outcome;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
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
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Silence {
    /// This much time passed.
    Deadline(Duration),
    /// The process ended with this status.
    Ended(String),
    /// The worker sent something that is not the expected message.
    Nonsense(String),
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
            if !matches!(greeting, Err(Silence::Nonsense(_))) {
                break;
            }
            greeting = self.receive(STARTUP_TIMEOUT);
        }
        let hello = greeting.map_err(|silence| match silence {
            Silence::Deadline(time) => format!("it did not start within {time:?}"),
            Silence::Ended(how) => format!("it ended before it identified itself ({how})"),
            Silence::Nonsense(what) => format!("it did not identify itself: {what}"),
        })?;
        hello.check(worker, madsim)
    }

    /// Sends a request and waits for its answer.
    ///
    /// # Errors
    /// If no valid answer arrives in time.
    pub fn ask(&mut self, request: &impl Serialize, timeout: Duration) -> Result<Answer, Silence> {
        let mut line = serde_json::to_vec(request).map_err(|e| Silence::Nonsense(e.to_string()))?;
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
    pub fn receive<T: DeserializeOwned>(&mut self, timeout: Duration) -> Result<T, Silence> {
        match self.lines.recv_timeout(timeout) {
            Ok(line) => serde_json::from_slice(&line).map_err(|error| {
                let start = String::from_utf8_lossy(&line[..line.len().min(80)]);
                Silence::Nonsense(format!("{:?}: {error}", start.trim_end()))
            }),
            Err(RecvTimeoutError::Timeout) => Err(Silence::Deadline(timeout)),
            Err(RecvTimeoutError::Disconnected) => Err(self.reap()),
        }
    }

    fn reap(&mut self) -> Silence {
        let _already_dead = self.child.kill();
        Silence::Ended(self.child.wait().map_or_else(|e| e.to_string(), |how| how.to_string()))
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

impl Silence {
    /// Converts this to the outcome of the case that the worker was running.
    pub fn outcome(self) -> Outcome {
        match self {
            Self::Deadline(time) => Outcome::unknown(format!(
                "the run did not end within {time:?} of real time: a handler never returns, or the \
                 machine is overloaded"
            )),
            Self::Ended(how) => {
                Outcome::violated("worker", "died", format!("the worker process died ({how})"))
            }
            Self::Nonsense(what) => {
                Outcome::violated("worker", "no answer", format!("the worker sent {what}"))
            }
        }
    }
}
