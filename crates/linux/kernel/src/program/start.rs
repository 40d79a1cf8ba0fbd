//! Starts the first process of a machine's program, or of a job.
//!
//! A machine's own program lives as long as the machine: its *first process* is the one whose exit
//! ends the machine. A [job](super::Job) is a further command on a machine. In a container, the
//! *entrypoint* is the first process, whose id is fixed. A *closure* is Rust code under test that
//! runs in our own process.

use super::exec::{Image, Launched};
use super::signals::Info;
use super::{Process, Task};
use crate::credentials::{Credentials, Ownership};
use crate::descriptor::Kind;
use crate::errno::{Errno, Stop, SysResult, fail};
use crate::id::{ContainerId, FileId, INIT, Id, Pid};
use crate::os::child::programs_are_supported;
use crate::state::Kernel;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The `PATH` of a program whose command sets none.
pub const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The argument with which [`Kernel::find`] follows a symbolic link at the end of a path.
const FOLLOW_LINK: bool = true;

/// A program to run on a machine, with its arguments, environment and working directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Program {
    /// The program's name or path, and then its arguments.
    arguments: Vec<OsString>,
    environment: BTreeMap<OsString, OsString>,
    directory: PathBuf,
    /// The descriptors of a closure that become its first standard streams.
    streams: Vec<i32>,
    /// The program's container and its user there, or `None` outside a container.
    credentials: Option<Credentials>,
    /// Whether it is PID 1 of its container, although it is started as a job.
    pub(super) is_init: bool,
    /// Whether it is a job that uses the standard streams of the real process.
    pub(super) is_attached: bool,
}

impl Program {
    /// Creates a program from a `Command`. The program inherits no environment variables, so that
    /// it runs the same way for everyone. `home` becomes its `HOME`, and a relative working
    /// directory is resolved against `home`.
    pub fn new(command: &Command, home: &Path) -> Self {
        let defaults = [("PATH".into(), DEFAULT_PATH.into()), ("HOME".into(), home.into())];
        let mut environment = BTreeMap::from(defaults);
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => environment.insert(name.to_owned(), value.to_owned()),
                None => environment.remove(name),
            };
        }
        let arguments = std::iter::once(command.get_program()).chain(command.get_args());
        let directory = command.get_current_dir().map_or(home.to_owned(), |path| home.join(path));
        let arguments = arguments.map(OsStr::to_owned).collect();
        Self {
            arguments,
            environment,
            directory,
            streams: Vec::new(),
            credentials: None,
            is_init: false,
            is_attached: false,
        }
    }

    /// Runs the program in a container, as a user with these supplementary groups.
    #[must_use]
    pub fn in_container(self, container: ContainerId, user: Ownership, groups: &[u32]) -> Self {
        Self { credentials: Some(Credentials::of_container(container, user, groups)), ..self }
    }

    /// Makes the program PID 1 of its container, even as a job. Nothing else may be running there.
    #[must_use]
    pub fn as_init(self) -> Self {
        Self { is_init: true, ..self }
    }

    /// Redirects standard input and output to two descriptors of the closure that will start it.
    #[must_use]
    pub fn with_streams(self, stdin: i32, stdout: i32) -> Self {
        Self { streams: vec![stdin, stdout], ..self }
    }

    /// Gives the program one descriptor of the calling closure as its standard input.
    #[must_use]
    pub fn with_input(self, stdin: i32) -> Self {
        Self { streams: vec![stdin], ..self }
    }

    /// Sets an environment variable of the program.
    #[must_use]
    pub fn with_variable(mut self, name: &str, value: &str) -> Self {
        self.environment.insert(name.into(), value.into());
        self
    }

    /// Gives the program the standard streams of the real process. Virtual time stands still while
    /// it reads its standard input.
    #[must_use]
    pub fn attached(self) -> Self {
        Self { is_attached: true, ..self }
    }

    fn cannot_run(&self, why: &str) -> String {
        format!("cannot run {:?}: {why}", self.arguments[0])
    }
}

/// The rank of a shell's command as the target of a request to stop. The commands with the lowest
/// rank are taken to be the server: in `server | tee log`, `tee` ranks higher because it reads a
/// pipe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct StopRank {
    lacks_handler: bool,
    reads_pipe: bool,
}

impl Kernel {
    /// Starts a program as a machine's process, and restores the machine's power.
    pub(crate) fn start_program(&mut self, machine: Id, program: &Program) -> Result<(), String> {
        if self.has_own_process(machine) {
            return Err(program.cannot_run("its machine already has a process"));
        }
        self.boot(machine);
        self.exits.retain(|(exited, _)| *exited != machine);
        self.programs.last_lines.remove(&machine);
        let is_first = true;
        let pid = self.start_process(machine, program, is_first)?;
        self.programs.first.insert(machine, pid);
        Ok(())
    }

    /// Asks a machine's program to stop, by sending `signal` to its first process. With
    /// `passes_shell`, the commands of a wrapping `sh -c` get the signal instead.
    pub(crate) fn request_stop(&mut self, machine: Id, signal: i32, passes_shell: bool) {
        let init = self.machines[machine.0].pids.entrypoint();
        let Some(first) = init.or(self.programs.first.get(&machine).copied()) else { return };
        if !self.programs.processes.contains_key(&first) {
            return;
        }
        // The sender is outside a container's namespace, so it appears there with the id 0.
        let source = if init.is_some() { 0 } else { self.sent_by(INIT, signal).source };
        for pid in if passes_shell { self.stop_targets(first) } else { vec![first] } {
            self.signal_process(pid, Info { source, ..self.sent_by(INIT, signal) });
        }
    }

    /// Returns the processes that a request to stop is meant for, given a machine's first process.
    /// `sh -c` would die of the signal without passing it on, so its commands get it instead.
    /// Commands with a `SIGTERM` handler are preferred, and among equals, those whose standard
    /// input is not a pipe.
    fn stop_targets(&mut self, first: Pid) -> Vec<Pid> {
        let mut ranked = Vec::new();
        for pid in self.commands(first) {
            let handler = self.programs.process(pid).action(libc::SIGTERM).handler;
            let lacks_handler = [libc::SIG_DFL, libc::SIG_IGN].contains(&handler);
            ranked.push((StopRank { lacks_handler, reads_pipe: self.reads_pipe(pid) }, pid));
        }

        let best = ranked.iter().map(|(rank, _)| *rank).min();
        ranked.into_iter().filter(|(rank, _)| Some(*rank) == best).map(|(_, pid)| pid).collect()
    }

    /// Returns the commands that a process runs if it is `sh -c`, and otherwise the process.
    fn commands(&self, pid: Pid) -> Vec<Pid> {
        let processes = &self.programs.processes;
        let is_shell = |path: &[u8]| {
            matches!(path.rsplit(|byte| *byte == b'/').next(), Some(b"sh" | b"bash" | b"dash"))
        };
        // A shell that traps `SIGTERM` deals with the request itself.
        let is_wrapper = |process: &Process| {
            let arguments = &process.image.arguments[..];
            matches!(arguments, [shell, flag, _] if is_shell(shell) && flag == b"-c")
                && process.action(libc::SIGTERM).handler == libc::SIG_DFL
        };
        if !processes.get(&pid).is_some_and(is_wrapper) {
            return vec![pid];
        }

        let children = processes
            .iter()
            .filter(|(_, process)| process.parent == pid && process.status.is_none());
        let commands: Vec<Pid> = children.flat_map(|(child, _)| self.commands(*child)).collect();
        if commands.is_empty() { vec![pid] } else { commands }
    }

    /// Returns whether a process's standard input is a pipe.
    fn reads_pipe(&mut self, pid: Pid) -> bool {
        // Descriptors are resolved in the table of the current process.
        let caller = self.descriptors.current.replace(pid);
        let input = self.descriptors.resolve(libc::STDIN_FILENO).ok();
        self.descriptors.current = caller;
        let input = input.and_then(|file| self.descriptors.file(file).ok());
        input.is_some_and(|file| matches!(file.kind, Kind::Pipe(_)))
    }

    /// Starts a process that has no parent. If `is_first` is set, this also starts the machine's
    /// container, if it has one.
    pub(super) fn start_process(
        &mut self,
        machine: Id,
        program: &Program,
        is_first: bool,
    ) -> Result<Pid, String> {
        programs_are_supported()?;
        let entrypoint = if is_first { self.machines[machine.0].pids.entrypoint() } else { None };
        if entrypoint.is_some()
            && let Some(container) = self.fs.containers.of_machine(machine)
        {
            self.start_container(container);
        }

        let result = self.load_process(machine, program, entrypoint);
        self.descriptors.current = None;
        let why = match result {
            Ok(pid) => return Ok(pid),
            Err(Stop::Error(Errno(errno))) => std::io::Error::from_raw_os_error(errno).to_string(),
            Err(Stop::Unsupported(what)) => format!("not simulated: {what}"),
            Err(Stop::Failure(why)) => why,
            Err(stop) => format!("{stop:?}"),
        };
        Err(program.cannot_run(&why))
    }

    /// Creates a program's process, and leaves it as the current one. `entrypoint` is its id, if it
    /// starts a container.
    fn load_process(
        &mut self,
        here: Id,
        program: &Program,
        entrypoint: Option<Pid>,
    ) -> SysResult<Pid> {
        // The streams are the caller's descriptors, so they are resolved while the caller is still
        // the current process.
        let streams = program.streams.iter().map(|fd| self.descriptors.resolve(*fd));
        let mut streams = streams.collect::<SysResult<Vec<_>>>()?;

        // From here on, paths are resolved as the new process sees them, and with its rights.
        let pid = entrypoint.map_or_else(|| self.next_id(here), Ok)?;
        self.descriptors.current = Some(pid);
        if let Some(credentials) = &program.credentials {
            self.set_credentials(pid, credentials.clone());
        }
        self.enter_directory(here, program)?;
        let Launched { real, registers, space, image, name } =
            self.launch_program(here, program)?;

        let thread = self.spawn(here);
        let started = self.machines[here.0].monotonic(self.now);
        let process = Process::new(here, pid, started, image, space);
        let is_init = self.machines[here.0].pids.init() == Some(pid);
        self.programs.processes.insert(pid, Process { is_init, is_loading: true, ..process });
        self.programs.add_task(thread, Task { name, ..Task::new(pid, pid, real, registers) });

        let keeps_stdin_open = entrypoint.is_some()
            && self.container().is_some_and(|container| container.spec.keeps_stdin_open);
        if keeps_stdin_open && streams.is_empty() {
            streams.push(self.open_idle_pipe(here));
        }
        self.open_streams(here, &streams, program.is_attached);
        Ok(pid)
    }

    /// Sets the working directory of the current process to the program's.
    fn enter_directory(&mut self, here: Id, program: &Program) -> SysResult<()> {
        let path = self.portable(program.directory.as_os_str());
        let start = self.origin(here, &path)?;
        let found = self.find(here, start, &path, FOLLOW_LINK);
        let directory = found.ok().filter(|inode| self.fs[*inode].is_directory());
        let missing = || Stop::Failure(format!("{:?} is not a directory", program.directory));
        self.settings(here).working_directory = Some(directory.ok_or_else(missing)?);
        Ok(())
    }

    /// Finds a program's executable, and loads it into a new real process.
    fn launch_program(&mut self, here: Id, program: &Program) -> SysResult<Launched> {
        let variable = |(name, value): (&OsString, &OsString)| [&**name, value].join("=".as_ref());
        let variables: Vec<_> = program.environment.iter().map(variable).collect();
        let environment = variables.iter().map(|variable| self.portable(variable)).collect();
        let arguments = program.arguments.iter().map(|argument| self.portable(argument)).collect();
        let path = self.search(here, program)?;
        let image = Image { arguments, environment, ..Image::default() };

        match self.launch(here, &path, image) {
            // The executable itself has just been found.
            Err(Stop::Error(Errno(libc::ENOENT))) => {
                Err(Stop::Failure("its interpreter or dynamic linker is missing".into()))
            }
            launched => launched,
        }
    }

    /// Opens descriptors 0 to 2 of the current process: first `redirected`, then the default ones.
    fn open_streams(&mut self, here: Id, redirected: &[FileId], is_attached: bool) {
        const LOWEST_FD: i32 = 0;
        const CLOSE_ON_EXEC: bool = false;
        for file in redirected {
            self.descriptors.duplicate(*file, here, LOWEST_FD, CLOSE_ON_EXEC);
        }

        let mut standard = self.fs.standard_streams();
        if is_attached {
            let [(stdin, _), ..] = &mut standard;
            *stdin = self.fs.add_input();
        }
        for (inode, mode) in standard.into_iter().skip(redirected.len()) {
            let handle = self.fs.open(inode, None);
            self.descriptors.open(here, Kind::Inode(handle), mode);
        }
    }

    /// Replaces the host's paths in a text with their aliases, unless the caller is in a container.
    pub(super) fn portable(&mut self, text: &OsStr) -> Vec<u8> {
        if self.container().is_some() { text.as_bytes().to_vec() } else { self.fs.portable(text) }
    }

    /// Returns the path of a program's executable. Outside a container, a relative path is resolved
    /// against the test's working directory.
    fn search(&mut self, here: Id, program: &Program) -> SysResult<Vec<u8>> {
        let name = Path::new(&program.arguments[0]);
        let is_path = name.as_os_str().as_bytes().contains(&b'/');
        let list = program.environment.get(OsStr::new("PATH")).cloned().unwrap_or_default();
        let candidates: Vec<PathBuf> = match is_path {
            true if program.credentials.is_some() => vec![name.to_owned()],
            true => vec![self.fs.host_path(name)],
            false => std::env::split_paths(&list).map(|directory| directory.join(name)).collect(),
        };

        for candidate in &candidates {
            let path = self.portable(candidate.as_os_str());
            let start = self.origin(here, &path)?;
            if self.find(here, start, &path, FOLLOW_LINK).is_ok() {
                return Ok(path);
            }
        }

        match is_path {
            // The file exists on the host, but the simulation does not show it.
            true if program.credentials.is_none() && candidates[0].exists() => Err(Stop::Failure(
                "temporary directories start empty in a simulation: move it elsewhere".into(),
            )),
            true => fail(libc::ENOENT),
            false => Err(Stop::Failure(format!("not found in its PATH, {}", list.display()))),
        }
    }
}
