//! Loads an executable into a new real process.

use super::registers::{self, Registers};
use super::signals::SignalStack;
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

/// What a process has executed, as `/proc/self` shows it.
#[derive(Default)]
pub(crate) struct Image {
    pub(crate) executable: Vec<u8>,
    pub(crate) inode: Option<Ino>,
    pub(crate) arguments: Vec<Vec<u8>>,
    pub(crate) environment: Vec<Vec<u8>>,
    /// Whether its dynamic linker is also its C library, as with musl, and stems from an image.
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

impl Kernel {
    /// Looks up a file that is to be executed.
    fn executable(&mut self, here: Id, path: &[u8]) -> SysResult<(Ino, &mut File)> {
        let start = self.origin(here, path)?;
        let inode = self.find(here, start, path, true)?;
        self.permit(inode, libc::X_OK)?;
        let writes = |file: &OpenFile| {
            matches!(file.kind, Kind::Inode(handle) if handle.inode == inode)
                && matches!(file.flags & libc::O_ACCMODE, libc::O_WRONLY | libc::O_RDWR)
        };
        if self.descriptors.files().any(|(_, file)| file.machine == here && writes(file)) {
            return fail(libc::ETXTBSY);
        }
        self.fs.note_input(inode);
        self.fs[inode].file().map(|file| (inode, file)).or(fail(libc::EACCES))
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
            let (inode, file) = self.executable(here, &path)?;
            let start = file.read(0, MAX_LINE)?;
            let Some(script) = start.strip_prefix(b"#!") else {
                let elf = Elf::parse(file)?;
                (image.executable, image.inode) = (self.fs.path(inode), Some(inode));
                return Ok(elf);
            };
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
        let strings = image.arguments.iter().chain(&image.environment);
        if strings.map(|string| string.len() + 9).sum::<usize>() > STACK.len() / 4 {
            return fail(libc::E2BIG);
        }
        let elf = self.read_executable(here, path, &mut image)?;
        let musl = format!("/ld-musl-{ARCH}.so.1");
        let is_musl = |path: &Vec<u8>| path.ends_with(musl.as_bytes());
        image.has_libc_linker = self.container().is_some() && elf.interpreter.iter().any(is_musl);
        let linker =
            elf.interpreter.as_ref().map(|path| Elf::parse(self.executable(here, path)?.1));
        let linker = linker.transpose()?;
        let (real, id) = (Arc::new(child::Thread::launch()?), self.programs.next_space());
        let space = Arc::new(Space::new(id));
        let memory = Remote::new(real.clone(), space.clone());
        let program = elf.load(&memory, EXECUTABLE)?;
        let linker = linker.map(|linker| linker.load(&memory, LINKER.start)).transpose()?;
        let mut rng = self.machines[here.0].rng(self.config.seed, Purpose::Program);
        let random = [rng.bits().to_le_bytes(), rng.bits().to_le_bytes()].concat();
        let (pid, file) = (self.pid(here), image.inode.expect("it has been read"));
        let is_confined = self.resources(here, pid).no_new_privileges;
        let who =
            self.credentials().after_exec(self.fs[file].owner, self.fs[file].mode, is_confined);
        let stack = build_stack(&mut image, path, &random, &program, linker.as_ref(), &who);
        let top = STACK.end - stack.len();
        memory.map_zeros(STACK, libc::PROT_READ | libc::PROT_WRITE)?;
        memory.write(Addr(top), &stack)?;
        let registers = Registers::at_entry(&real.context(), linker.unwrap_or(program).entry, top);
        let mut name = [0; 16];
        let file_name = path.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        name[..15].iter_mut().zip(file_name).for_each(|(to, byte)| *to = *byte);
        self.set_credentials(pid, who);
        Ok(Launched { real, registers, space, image: Arc::new(image), name })
    }

    /// Replaces the program of a thread's process, as `execve` does.
    pub(crate) fn exec(&mut self, thread: ThreadId, path: &[u8], image: Image) -> SysResult<()> {
        let here = self.scheduler.threads[thread].machine;
        let Launched { real, registers, space, image, name } = self.launch(here, path, image)?;
        let pid = self.programs.task(thread).pid;
        self.end_aio(pid);
        for other in self.programs.process(pid).threads.clone() {
            self.release_robust_mutexes(other);
            if other != thread {
                self.remove_task(other);
                self.hand_over_children(pid, other);
            }
        }
        let task = self.programs.task(thread);
        (task.tid, task.real, task.registers, task.name) = (task.pid, real, registers, name);
        (task.clear_tid, task.signal_stack) = (Addr(0), SignalStack::DISABLED);
        task.saved_vectors.clear();
        let process = self.programs.process(pid);
        (process.space, process.image, process.suspends_parent) = (space, image, false);
        process.actions.retain(|_, action| action.handler == libc::SIG_IGN);
        let ignore = Action { handler: libc::SIG_IGN, ..Action::default() };
        process.actions.values_mut().for_each(|action| *action = ignore);
        (process.has_executed, process.resources.dumpable, process.resources.barriers) =
            (true, true, 0);
        (process.resources.keeps_capabilities, process.read_time) = (false, super::READ_TIME);
        process.is_loading = true;
        let parent = process.parent;
        self.delete_timers(pid, |id| id >= 0);
        self.close_on_exec(pid);
        self.release_program_maps(pid);
        self.wake_all(Channel::Children(parent));
        self.limit_memory(pid)
    }
}

/// Returns the top of a new process's stack, and stores its auxiliary vector in `image`.
fn build_stack(
    image: &mut Image,
    path: &[u8],
    random: &[u8],
    program: &Loaded,
    linker: Option<&Loaded>,
    who: &Credentials,
) -> Vec<u8> {
    const AT_MINSIGSTKSZ: u64 = 51;
    let others = [path, ARCH.as_bytes(), random];
    let all = image.arguments.iter().chain(&image.environment).map(Vec::as_slice).chain(others);
    let (mut strings, mut offsets) = (Vec::new(), Vec::new());
    for string in all {
        offsets.push(strings.len());
        strings.extend(string.iter().chain(&[0]));
    }
    strings.resize((strings.len() + 8).next_multiple_of(16), 0);
    let addresses: Vec<_> = offsets.iter().map(|at| STACK.end - strings.len() + at).collect();
    let (arguments, rest) = addresses.split_at(image.arguments.len());
    let (environment, others) = rest.split_at(image.environment.len());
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
        (libc::AT_EXECFN, others[0]),
        (libc::AT_PLATFORM, others[1]),
        (libc::AT_RANDOM, others[2]),
        (libc::AT_NULL, 0),
    ];
    let auxiliary = auxiliary.into_iter().flat_map(|(key, value)| [key as usize, value]);
    image.auxiliary = auxiliary.flat_map(usize::to_le_bytes).collect();
    let words = [&[arguments.len()], arguments, &[0], environment, &[0]].concat();
    let mut stack: Vec<u8> = words.into_iter().flat_map(usize::to_le_bytes).collect();
    stack.extend(&image.auxiliary);
    stack.resize(stack.len().next_multiple_of(16), 0);
    stack.extend(strings);
    stack
}
