//! Server processes, which never outlive this process.

use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A server process. It is killed on drop, and by the OS when the thread that started it exits.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    errors: PathBuf,
}

impl Process {
    /// Starts a command through `setpriv`, which sets the parent-death signal and switches the
    /// user; doing that here would need `unsafe`. The server's output goes to the file `errors`. It
    /// runs in its own process group, so that Ctrl-C in a terminal reaches only us.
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

    /// Returns `true` if the process has exited.
    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// Returns the last lines of the process's output.
    pub(crate) fn last_words(&self) -> String {
        let text = fs::read(&self.errors).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<&str> = text.lines().rev().take(4).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join(" / ")
    }

    /// Sends SIGKILL to the process and its descendants, and waits for it to exit.
    pub(crate) fn kill(&mut self) {
        // Stop them first, so that they cannot spawn more children.
        self.send(Signal::STOP);
        self.send(Signal::KILL);
        let _ended = self.child.wait();
    }

    /// Sends SIGSTOP to the process and its descendants.
    pub(crate) fn stop(&mut self) {
        self.send(Signal::STOP);
    }

    /// Sends SIGCONT to the process and its descendants.
    pub(crate) fn go_on(&mut self) {
        self.send(Signal::CONT);
    }

    fn send(&mut self, signal: Signal) {
        // Once a child has been reaped, its PID may belong to another process.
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

/// Sends a signal to a process and then to all its descendants.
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

/// Returns `true` if the program exists. Checking first gives a clearer error than `setpriv` does.
fn is_there(program: &OsStr) -> bool {
    let program = Path::new(program);
    let folders = std::env::var_os("PATH").unwrap_or_default();
    program.components().count() > 1 && program.is_file()
        || std::env::split_paths(&folders).any(|folder| folder.join(program).is_file())
}
