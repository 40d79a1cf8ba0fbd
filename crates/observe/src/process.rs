//! A server's process. It always ends when this process does.

use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A server's process. It is killed when this value is dropped, and by the system when the thread
/// ends that has started it.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    errors: PathBuf,
}

impl Process {
    /// Starts a command through `setpriv`, which asks the system for that, and changes the user:
    /// to do it here would take `unsafe`. What the server says goes to a file. It stands in a
    /// process group of its own, so that a terminal's Ctrl-C reaches only us.
    pub(crate) fn start(
        command: &Command,
        user: Option<&str>,
        errors: PathBuf,
    ) -> io::Result<Self> {
        let program = command.get_program();
        if !is_there(program) {
            let why = format!("{}: no such program", program.display());
            return Err(io::Error::new(io::ErrorKind::NotFound, why));
        }
        let mut leashed = Command::new("setpriv");
        leashed.args(["--pdeathsig", "KILL"]);
        if let Some(user) = user {
            leashed.args(["--reuid", user, "--regid", user, "--init-groups"]);
        }
        leashed.arg("--").arg(program).args(command.get_args());
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => leashed.env(name, value),
                None => leashed.env_remove(name),
            };
        }
        if let Some(folder) = command.get_current_dir() {
            leashed.current_dir(folder);
        }
        let out = File::options().create(true).append(true).open(&errors)?;
        let child = leashed
            .stdin(Stdio::null())
            .stdout(out.try_clone()?)
            .stderr(out)
            .process_group(0)
            .spawn()
            .map_err(|error| io::Error::new(error.kind(), format!("setpriv: {error}")))?;
        Ok(Self { child, errors })
    }

    /// Whether it has ended.
    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// The last lines that it has said.
    pub(crate) fn last_words(&self) -> String {
        let text = fs::read(&self.errors).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().rev().take(4).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join(" / ")
    }

    /// Sends SIGKILL to it and to what it has started, and waits for its end.
    pub(crate) fn kill(&mut self) {
        // Who is stopped starts nobody else.
        self.send(Signal::STOP);
        self.send(Signal::KILL);
        let _ended = self.child.wait();
    }

    /// Stops it and what it has started in their tracks.
    pub(crate) fn stop(&mut self) {
        self.send(Signal::STOP);
    }

    /// Lets them go on.
    pub(crate) fn go_on(&mut self) {
        self.send(Signal::CONT);
    }

    fn send(&mut self, signal: Signal) {
        // Only to a child that has not been waited for: its number is still its own.
        if !self.has_ended() {
            signal_family(Pid::from_child(&self.child), signal);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Sends a signal to a process, and then to all whose parents it has reached.
fn signal_family(parent: Pid, signal: Signal) {
    let children = children(parent);
    let _gone = kill_process(parent, signal);
    for child in children {
        signal_family(child, signal);
    }
}

fn children(parent: Pid) -> Vec<Pid> {
    let threads = fs::read_dir(format!("/proc/{}/task", parent.as_raw_nonzero()));
    let threads = threads.into_iter().flatten().flatten();
    let children =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    let numbers = children.flat_map(|text| {
        text.split_whitespace().filter_map(|number| number.parse().ok()).collect::<Vec<i32>>()
    });
    numbers.filter_map(Pid::from_raw).collect()
}

/// Whether there is a program of this name, for `setpriv` says it less well.
fn is_there(program: &OsStr) -> bool {
    let program = Path::new(program);
    let folders = std::env::var_os("PATH").unwrap_or_default();
    program.components().count() > 1 && program.is_file()
        || std::env::split_paths(&folders).any(|folder| folder.join(program).is_file())
}
