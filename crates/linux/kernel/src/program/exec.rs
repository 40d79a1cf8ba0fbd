//! Loads an executable into a new real process.
//!
//! `execve` does not reuse the caller's real process. A new one starts as the loader, and gets the
//! executable, its dynamic linker and the initial stack that Linux would give it. Only then is the
//! simulated process moved over to it, so a call that fails to load leaves the caller running.

use super::registers::{self, Registers};
use super::signals::SignalStack;
use super::{Process, READ_TIME, thread_name};
use crate::credentials::Credentials;
use crate::descriptor::{Kind, OpenFile};
use crate::elf::{Elf, Loaded};
use crate::errno::{SysResult, fail};
use crate::file::File;
use crate::id::{Id, Ino, ThreadId};
use crate::machine::Purpose;
use crate::memory::{Addr, Memory as _};
use crate::os::child;
use crate::scheduler::Channel;
use crate::signal::Action;
use crate::space::{EXECUTABLE, LINKER, PAGE, Remote, STACK, Space};
use crate::state::Kernel;
use std::env::consts::ARCH;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::sync::Arc;

/// A process's executable, arguments and environment, as `/proc/self` shows it.
#[derive(Default)]
pub(crate) struct Image {
    pub(crate) executable: Vec<u8>,
    pub(crate) inode: Option<Ino>,
    pub(crate) arguments: Vec<Vec<u8>>,
    pub(crate) environment: Vec<Vec<u8>>,
    /// Whether its dynamic linker is also its C library, as with musl, and comes from a container
    /// image.
    pub(crate) has_libc_linker: bool,
    /// The auxiliary vector.
    pub(crate) auxiliary: Vec<u8>,
}

/// A real process that is ready to run its executable.
pub(super) struct Launched {
    pub(super) real: Arc<child::Thread>,
    pub(super) registers: Registers,
    pub(super) space: Arc<Space>,
    pub(super) image: Arc<Image>,
    /// The name of its first thread.
    pub(super) name: [u8; 16],
}

/// A file that may be executed.
struct Executable<'a> {
    inode: Ino,
    file: &'a mut File,
}

impl Kernel {
    /// Looks up a file that is to be executed. As on Linux, it must not be open for writing.
    fn find_executable(&mut self, here: Id, path: &[u8]) -> SysResult<Executable<'_>> {
        let start = self.origin(here, path)?;
        let follows_link = true;
        let inode = self.find(here, start, path, follows_link)?;
        self.permit(inode, libc::X_OK)?;

        let writes = |file: &OpenFile| {
            matches!(file.kind, Kind::Inode(handle) if handle.inode == inode)
                && matches!(file.flags & libc::O_ACCMODE, libc::O_WRONLY | libc::O_RDWR)
        };
        if self.descriptors.files().any(|(_, file)| file.machine == here && writes(file)) {
            return fail(libc::ETXTBSY);
        }

        self.fs.note_input(inode);
        self.fs[inode].file().map(|file| Executable { inode, file }).or(fail(libc::EACCES))
    }

    /// Fails with `ETXTBSY` if a process on the machine is executing a file.
    pub(crate) fn check_not_running(&self, here: Id, inode: Ino) -> SysResult<()> {
        let mut live = self.programs.processes.values().filter(|process| process.status.is_none());
        let is_running =
            live.any(|process| process.machine == here && process.image.inode == Some(inode));
        if is_running { fail(libc::ETXTBSY) } else { Ok(()) }
    }

    /// Reads an executable. For a `#!` script, reads its interpreter and updates the arguments.
    fn read_executable(&mut self, here: Id, path: &[u8], image: &mut Image) -> SysResult<Elf> {
        const MAX_INTERPRETERS: u32 = 4;
        const MAX_LINE: u64 = 256;
        let mut path = path.to_vec();
        for _ in 0..=MAX_INTERPRETERS {
            let Executable { inode, file } = self.find_executable(here, &path)?;
            let start = file.read(0, MAX_LINE)?;
            let Some(script) = start.strip_prefix(b"#!") else {
                let elf = Elf::parse(file)?;
                image.executable = self.fs.path(inode);
                image.inode = Some(inode);
                return Ok(elf);
            };

            // With `#!/bin/sh -e`, `script a` becomes `/bin/sh -e PATH a`. All that follows the
            // interpreter is one argument.
            let line = script.split(|byte| *byte == b'\n').next().unwrap_or_default().trim_ascii();
            // A virtual environment's scripts name their interpreter by its path on the host.
            let line = self.portable(OsStr::from_bytes(line));
            let words =
                line.splitn(2, u8::is_ascii_whitespace).map(|word| word.trim_ascii().to_vec());
            let rest = image.arguments.drain(..).skip(1);
            image.arguments = words.chain([path]).chain(rest).collect();
            path = image.arguments[0].clone();
        }
        fail(libc::ELOOP)
    }

    /// Starts a real process for an executable. `image` has the arguments and the environment.
    pub(super) fn launch(
        &mut self,
        here: Id,
        path: &[u8],
        mut image: Image,
    ) -> SysResult<Launched> {
        check_argument_size(&image)?;

        let elf = self.read_executable(here, path, &mut image)?;
        let musl = format!("/ld-musl-{ARCH}.so.1");
        let is_musl = |path: &Vec<u8>| path.ends_with(musl.as_bytes());
        image.has_libc_linker = self.container().is_some() && elf.interpreter.iter().any(is_musl);
        let linker = match &elf.interpreter {
            Some(path) => Some(Elf::parse(self.find_executable(here, path)?.file)?),
            None => None,
        };

        let real = Arc::new(child::Thread::launch()?);
        let space = Arc::new(Space::new(self.programs.next_space()));
        let memory = Remote::new(real.clone(), space.clone());
        let program = elf.load(&memory, EXECUTABLE)?;
        let linker = linker.map(|linker| linker.load(&memory, LINKER.start)).transpose()?;

        // These are the 16 bytes of `AT_RANDOM`.
        let mut rng = self.machines[here.0].rng(self.config.seed, Purpose::Program);
        let random = [rng.bits().to_le_bytes(), rng.bits().to_le_bytes()].concat();

        let pid = self.pid(here);
        let file = image.inode.expect("it has been read");
        let is_confined = self.resources(here, pid).no_new_privileges;
        let who =
            self.credentials().after_exec(self.fs[file].owner, self.fs[file].mode, is_confined);

        let stack = build_stack(&mut image, path, &random, &program, linker.as_ref(), &who);
        let top = STACK.end - stack.len();
        memory.map_zeros(STACK, libc::PROT_READ | libc::PROT_WRITE)?;
        memory.write(Addr(top), &stack)?;

        let registers = Registers::at_entry(&real.context(), linker.unwrap_or(program).entry, top);
        let name = thread_name(path.rsplit(|byte| *byte == b'/').next().unwrap_or_default());
        // The credentials change last, when nothing can fail any more.
        self.set_credentials(pid, who);
        Ok(Launched { real, registers, space, image: Arc::new(image), name })
    }

    /// Replaces the program of a thread's process, as `execve` does.
    pub(crate) fn exec(&mut self, thread: ThreadId, path: &[u8], image: Image) -> SysResult<()> {
        let here = self.scheduler.threads[thread].machine;
        let Launched { real, registers, space, image, name } = self.launch(here, path, image)?;

        // Robust mutexes are in the old memory, so they are released before that is replaced.
        let pid = self.programs.task(thread).pid;
        self.end_aio(pid);
        for other in self.programs.process(pid).threads.clone() {
            self.release_robust_mutexes(other);
            if other != thread {
                self.remove_task(other);
                self.hand_over_children(pid, other);
            }
        }

        // The caller becomes the main thread. The old real process ends with its last `Thread`.
        let task = self.programs.task(thread);
        task.tid = task.pid;
        task.real = real;
        task.registers = registers;
        task.name = name;
        task.clear_tid = Addr(0);
        task.signal_stack = SignalStack::DISABLED;
        task.saved_vectors.clear();

        let process = self.programs.process(pid);
        process.replace_program(space, image);
        let parent = process.parent;

        // The timers of `setitimer` have negative ids, and survive.
        self.delete_timers(pid, |id| id >= 0);
        self.close_on_exec(pid);
        self.release_program_maps(pid);
        // The parent may be suspended in `vfork`.
        self.wake_all(Channel::Children(parent));
        self.limit_memory(pid)
    }
}

impl Process {
    /// Switches to a new program, and resets the attributes that do not survive `execve`.
    fn replace_program(&mut self, space: Arc<Space>, image: Arc<Image>) {
        self.space = space;
        self.image = image;
        self.suspends_parent = false;
        self.has_executed = true;
        self.is_loading = true;
        self.read_time = READ_TIME;

        // The handlers are gone with their code. Ignored signals stay ignored, without flags.
        self.actions.retain(|_, action| action.handler == libc::SIG_IGN);
        for action in self.actions.values_mut() {
            *action = Action { handler: libc::SIG_IGN, ..Action::default() };
        }

        self.resources.dumpable = true;
        self.resources.barriers = 0;
        self.resources.keeps_capabilities = false;
    }
}

/// Fails as Linux does if the arguments and the environment exceed a quarter of the stack.
fn check_argument_size(image: &Image) -> SysResult<()> {
    /// Each string also needs its final zero, and a pointer.
    const OVERHEAD: usize = 1 + size_of::<u64>();
    let strings = image.arguments.iter().chain(&image.environment);
    let size: usize = strings.map(|string| string.len() + OVERHEAD).sum();
    if size > STACK.len() / 4 { fail(libc::E2BIG) } else { Ok(()) }
}

/// Returns the top of a new process's stack, and stores its auxiliary vector in `image`.
///
/// From the stack pointer upward, it has `argc`, `argv`, `envp`, the auxiliary vector, and the
/// strings to which those point.
fn build_stack(
    image: &mut Image,
    path: &[u8],
    random: &[u8],
    program: &Loaded,
    linker: Option<&Loaded>,
    who: &Credentials,
) -> Vec<u8> {
    const AT_MINSIGSTKSZ: u64 = 51;
    const ALIGNMENT: usize = 16;

    let others = [path, ARCH.as_bytes(), random];
    let all = image.arguments.iter().chain(&image.environment).map(Vec::as_slice).chain(others);
    let mut strings = Vec::new();
    let mut offsets = Vec::new();
    for string in all {
        offsets.push(strings.len());
        strings.extend(string.iter().chain(&[0]));
    }
    // Linux leaves a null word at the very end.
    strings.resize((strings.len() + size_of::<u64>()).next_multiple_of(ALIGNMENT), 0);

    let addresses: Vec<_> = offsets.iter().map(|at| STACK.end - strings.len() + at).collect();
    let (arguments, rest) = addresses.split_at(image.arguments.len());
    let (environment, others) = rest.split_at(image.environment.len());
    let &[path_at, platform_at, random_at] = others else { unreachable!("three were added") };

    let auxiliary = [
        (libc::AT_SYSINFO_EHDR, child::VDSO),
        (AT_MINSIGSTKSZ, libc::MINSIGSTKSZ),
        (libc::AT_HWCAP, registers::features()),
        (libc::AT_PAGESZ, PAGE),
        (libc::AT_CLKTCK, 100),
        (libc::AT_PHDR, program.headers[0]),
        (libc::AT_PHENT, program.headers[1]),
        (libc::AT_PHNUM, program.headers[2]),
        (libc::AT_BASE, linker.map_or(0, |linker| linker.base)),
        (libc::AT_FLAGS, 0),
        (libc::AT_ENTRY, program.entry),
        (libc::AT_UID, who.user.real as usize),
        (libc::AT_EUID, who.user.effective as usize),
        (libc::AT_GID, who.group.real as usize),
        (libc::AT_EGID, who.group.effective as usize),
        (libc::AT_SECURE, who.is_set_id().into()),
        (libc::AT_EXECFN, path_at),
        (libc::AT_PLATFORM, platform_at),
        (libc::AT_RANDOM, random_at),
        (libc::AT_NULL, 0),
    ];
    let auxiliary = auxiliary.into_iter().flat_map(|(key, value)| [key as usize, value]);
    image.auxiliary = auxiliary.flat_map(usize::to_le_bytes).collect();

    let words = [&[arguments.len()], arguments, &[0], environment, &[0]].concat();
    let mut stack: Vec<u8> = words.into_iter().flat_map(usize::to_le_bytes).collect();
    stack.extend(&image.auxiliary);
    stack.resize(stack.len().next_multiple_of(ALIGNMENT), 0);
    stack.extend(strings);
    stack
}
