//! The real processes in which programs run. Each starts as the *loader*, a small executable that
//! this crate embeds, and follows our orders.
//!
//! An *order* is a request to one thread, such as to make a real system call or to resume the
//! program. It passes through the thread's *slot* in shared memory, as [`protocol`] describes. A
//! resumed thread runs until it *traps*: its next system call or fault returns it to the loader.
//!
//! A program can overwrite the memory that it shares with us. So we access that memory only through
//! atomics, and use nothing in it as an index or as an address in this process.

#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
#[cfg_attr(not(target_arch = "aarch64"), path = "x86_64/mod.rs")]
mod cpu;
mod frozen;
pub(crate) mod launcher;
mod process;
#[path = "../../../loader/protocol.rs"]
#[expect(dead_code, reason = "each processor needs only some of it")]
pub(crate) mod protocol;
#[cfg_attr(target_arch = "aarch64", expect(dead_code, reason = "no thread is single-stepped"))]
mod stretch;

pub(crate) use cpu::*;
pub(crate) use frozen::{Frozen, LiveProcess, MemoryUse};
pub(crate) use protocol::{CONTEXT_WORDS, VDSO};
pub(crate) use stretch::Stretch;

use super::files::MemoryFile;
use super::memory::{ProcessMemory, RealMemory};
use super::{footprint, is_out_of_time, raw};
use crate::errno::{Errno, Stop, SysResult, fail};
use crate::memory::{Addr, Mapping};
use process::Child;
use protocol::{CALL, CLONE, EXIT, HOST, MAP, PROGRAM, TELL_THREAD_POINTER};
use protocol::{SLOTS, STACK_SIZE, Shared, Slot};
use std::io::{self, PipeWriter};
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::ptr::{null_mut, without_provenance_mut};
use std::sync::atomic::AtomicI32;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use world::parts::Instruction;

static LOADER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/loader"));

/// The only size of pages that the simulation has.
const PAGE_SIZE: usize = 4096;
/// How long to wait for a thread, before checking that it is alive.
const POLL_INTERVAL: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 10_000_000 };
/// The minimum number of poll intervals to wait for a thread, even after the deadline.
const MIN_POLLS: u32 = 30;

/// The flags of `clone` for a thread, besides those for its memory.
const THREAD_FLAGS: i32 =
    libc::CLONE_THREAD | libc::CLONE_SIGHAND | libc::CLONE_FILES | libc::CLONE_FS;

/// Checks that programs can run on this host.
///
/// # Errors
/// A description of what programs need from the host.
pub fn programs_are_supported() -> Result<(), &'static str> {
    // Linux puts the first stack, which has these random bytes, at the top of the address space.
    let top = raw::auxiliary(libc::AT_RANDOM);

    if LOADER.is_empty() {
        Err("programs need Linux with glibc, on x86-64 or arm64")
    } else if raw::auxiliary(libc::AT_PAGESZ) != PAGE_SIZE {
        Err("programs need a Linux with pages of 4 KiB, and this one has larger pages")
    } else if top < VDSO {
        Err("programs need a Linux with addresses of 48 bits, and this one has shorter addresses")
    } else if !raw::has_user_dispatch() && !raw::has_seccomp() {
        Err("programs need Syscall User Dispatch or seccomp filters, and this host allows neither")
    } else {
        Ok(())
    }
}

/// Returns the loader as a file that can be executed. All programs use the same one.
fn loader_file() -> io::Result<&'static MemoryFile> {
    static EXECUTABLE: OnceLock<MemoryFile> = OnceLock::new();
    if let Some(file) = EXECUTABLE.get() {
        return Ok(file);
    }
    let file = MemoryFile::new()?;
    file.write(0, LOADER);
    Ok(EXECUTABLE.get_or_init(|| file))
}

/// A program's real process and its forks, which all share one memory region with our process.
struct Family {
    /// The address of the shared memory.
    shared: usize,
    /// The file behind it, which a snapshot copies.
    memory: MemoryFile,
    /// Whether each slot is in use.
    used: Mutex<Vec<bool>>,
    /// The write end of a pipe. When it closes, the real kernel kills the family, so no program
    /// outlives our process, even if ours is killed.
    _lifeline: PipeWriter,
}

impl Family {
    /// Maps `memory`, and gives its first slot to the main thread of a loader that will start.
    fn new(memory: MemoryFile, lifeline: PipeWriter) -> io::Result<Self> {
        let len = size_of::<Shared>();
        let fd = memory.as_fd().as_raw_fd();
        memory.set_len(len as u64);
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: without `MAP_FIXED`, no existing memory is affected.
        let shared = unsafe { libc::mmap(null_mut(), len, protection, libc::MAP_SHARED, fd, 0) };
        if shared == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }

        let used = Mutex::new((0..SLOTS).map(|slot| slot == 0).collect());
        let family = Self { shared: shared.expose_provenance(), memory, used, _lifeline: lifeline };
        family.shared().uses_filter.store(u32::from(!raw::has_user_dispatch()), Relaxed);
        family.shared().slots[0].turn.store(PROGRAM, Release);
        Ok(family)
    }

    fn shared(&self) -> &Shared {
        // SAFETY: `new` has mapped this many bytes there, and only `drop` unmaps them. The type
        // consists of atomics, for which all bit patterns are valid.
        unsafe { &*std::ptr::with_exposed_provenance(self.shared) }
    }

    fn take_slot(&self) -> Option<usize> {
        let mut used = self.used.lock().unwrap_or_else(PoisonError::into_inner);
        let slot = used.iter().position(|used| !used)?;
        used[slot] = true;
        Some(slot)
    }
}

impl Drop for Family {
    fn drop(&mut self) {
        // SAFETY: the map is ours, and every reference to it borrows `self`.
        unsafe { libc::munmap(without_provenance_mut(self.shared), size_of::<Shared>()) };
    }
}

/// A real thread of a program. It runs only during a call of one of the methods that send it an
/// order. Its process is killed when the last `Thread` of that process is dropped.
pub(crate) struct Thread {
    process: Arc<Child>,
    family: Arc<Family>,
    slot: usize,
    /// Its real id, which changes when a snapshot is forked.
    id: AtomicI32,
}

/// A thread's registers, in the order of `gregset_t`, and the address of its vector registers.
pub(crate) type Context = [u64; CONTEXT_WORDS];

/// The reason why a thread has stopped running: a system call (`SIGSYS`), a fault, a spin, or a
/// stop.
pub(crate) struct Trap {
    /// Whether the thread is in a loop that only another thread can end. If so, it has not raised a
    /// signal.
    pub(crate) spins: bool,
    /// The preemption point of its [`Stretch`] at which the thread has stopped, if any.
    pub(crate) stop: Option<Instruction>,
    pub(crate) signal: i32,
    pub(crate) code: i32,
    pub(crate) address: Addr,
    /// For a system call, its `AUDIT_ARCH_*`.
    architecture: u32,
    /// The number of times that the thread has read the monotonic clock, and the wall clock.
    pub(crate) clock_reads: [u64; 2],
}

impl Trap {
    /// Returns whether it is a system call, trapped by seccomp or by Syscall User Dispatch.
    pub(crate) fn is_call(&self) -> bool {
        const SYS_SECCOMP: i32 = 1;
        const SYS_USER_DISPATCH: i32 = 2;
        self.signal == libc::SIGSYS && matches!(self.code, SYS_SECCOMP | SYS_USER_DISPATCH)
    }

    /// Returns whether that call follows the convention of 64-bit programs.
    pub(crate) fn is_native_call(&self) -> bool {
        const LITTLE_ENDIAN_64_BIT: u32 = 0xc000_0000;
        self.architecture == LITTLE_ENDIAN_64_BIT | u32::from(ELF_MACHINE)
    }
}

/// The reason why a thread's run has ended early. The default value means that the thread trapped.
#[derive(Default)]
struct Interruption {
    spins: bool,
    stop: Option<Instruction>,
}

/// An entry of [`Shared::paths`].
#[derive(Clone, Copy)]
enum PathSlot {
    /// The file that the order `MAP` or `FORK` maps.
    MappedFile = 0,
    /// The pipe whose closing kills the child of `FORK`.
    Lifeline = 1,
}

/// Returns the failure for something that the host has not let us do.
fn refused(what: &str, error: &io::Error) -> Stop {
    Stop::Failure(format!("the host cannot {what}: {error}"))
}

impl Thread {
    /// Starts a process that contains only the loader.
    pub(crate) fn launch() -> SysResult<Self> {
        let thread = Self::spawn().map_err(|error| refused("start a program", &error))?;
        thread.wait(&mut || {})?;

        // A host that forbids access to its memory is reported here, and not as a bad address.
        let probe = thread.read(Addr(VDSO), &mut [0]);
        let error = |Errno(errno)| io::Error::from_raw_os_error(errno);
        probe.map_err(|errno| refused("read a child's memory", &error(errno)))?;
        Ok(thread)
    }

    /// Executes the loader. The new thread is busy until the loader's first trap.
    fn spawn() -> io::Result<Self> {
        let executable = loader_file()?;
        let memory = MemoryFile::new()?;
        let (pipe, lifeline) = io::pipe()?;
        let family = Family::new(memory, lifeline)?;

        let mut command = Command::new(format!("/proc/self/fd/{}", executable.as_fd().as_raw_fd()));
        // In a process group of its own, it does not get the terminal's Ctrl-C.
        command.arg0("tribunal-program").env_clear().process_group(0);
        // The loader expects its lifeline as descriptor 0, and the shared memory as 1.
        command.stdin(pipe).stdout(family.memory.share()?).stderr(Stdio::null());
        let id = launcher::spawn(command)?;
        let process = Arc::new(Child::new(id));
        Ok(Self { process, family: Arc::new(family), slot: 0, id: id.into() })
    }

    fn id(&self) -> usize {
        self.id.load(Relaxed) as usize
    }

    /// Lets the next order open one of our descriptors.
    fn set_path(&self, slot: PathSlot, file: BorrowedFd<'_>) {
        let path = format!("/proc/{}/fd/{}\0", std::process::id(), file.as_raw_fd());
        let shared = &self.family.shared().paths[slot as usize];
        shared.iter().zip(path.bytes()).for_each(|(to, byte)| to.store(byte, Relaxed));
    }

    fn slot(&self) -> &Slot {
        &self.family.shared().slots[self.slot]
    }

    /// Gives the thread an order, and returns the first word of its answer.
    fn order(&self, order: u32, words: &[usize]) -> SysResult<isize> {
        self.watched_order(order, words, &mut || {})
    }

    /// Gives the thread an [`order`](Self::order), and calls `watch` after each poll interval until
    /// the thread answers.
    fn watched_order(
        &self,
        order: u32,
        words: &[usize],
        watch: &mut dyn FnMut(),
    ) -> SysResult<isize> {
        let slot = self.slot();
        slot.words.iter().zip(words).for_each(|(to, word)| to.store(*word as u64, Relaxed));
        slot.order.store(order, Relaxed);
        slot.turn.store(PROGRAM, Release);
        self.futex(libc::FUTEX_WAKE, 1);
        self.wait(watch)?;
        Ok(self.word(0) as isize)
    }

    fn word(&self, index: usize) -> u64 {
        self.slot().words[index].load(Relaxed)
    }

    /// Wakes or waits on the slot's `turn`. A wait lasts at most [`POLL_INTERVAL`].
    fn futex(&self, operation: i32, value: u32) -> isize {
        let word = self.slot().turn.as_ptr() as usize;
        let timeout: &'static libc::timespec = &POLL_INTERVAL;
        let timeout = std::ptr::from_ref(timeout) as usize;
        let arguments = [word, operation as usize, value as usize, timeout, 0, 0];
        // SAFETY: a wait or a wake only reads the word and the timeout, which are both alive.
        unsafe { raw::syscall(libc::SYS_futex, arguments) }
    }

    /// Waits until the thread hands its slot back, and calls `watch` after each poll interval.
    /// Fails if its process has died, or if the deadline has passed.
    fn wait(&self, watch: &mut dyn FnMut()) -> SysResult<()> {
        let mut polls = 0;
        while self.slot().turn.load(Acquire) != HOST {
            if self.futex(libc::FUTEX_WAIT, PROGRAM) != -(libc::ETIMEDOUT as isize) {
                continue;
            }
            polls += 1;
            if let Some(status) = self.process.status() {
                return Err(Stop::Failure(format!("the host has ended the process ({status})")));
            }
            watch();
            if polls >= MIN_POLLS && is_out_of_time() {
                return Err(Stop::Unsupported(
                    "a thread that spins or computes without system calls until the deadline"
                        .into(),
                ));
            }
        }
        Ok(())
    }

    /// Runs the thread until its next trap.
    ///
    /// `clocks` has the monotonic time and the wall time. Each read of a clock takes `read_time`
    /// nanoseconds, and the thread traps after `max_reads` reads. `core` is the result of `getcpu`.
    pub(crate) fn resume(
        &self,
        context: &mut Context,
        clocks: [u64; 2],
        (read_time, max_reads): (u64, u32),
        core: u32,
        stretch: &mut Stretch,
    ) -> SysResult<Trap> {
        let shared = self.family.shared();
        shared.read_time.store(read_time, Relaxed);
        shared.max_reads.store(max_reads, Relaxed);
        shared.core.store(core, Relaxed);
        for (clock, reading) in clocks.into_iter().enumerate() {
            shared.clocks[clock].store(reading, Relaxed);
            shared.reads[clock].store(0, Relaxed);
        }
        let Interruption { spins, stop } = self.run(context, stretch)?;
        Ok(Trap { spins, stop, ..self.last_trap() })
    }

    /// Decodes the start of the `siginfo_t` that the loader has left in the slot: `si_signo`,
    /// `si_code`, `si_addr` and `si_arch`.
    fn last_trap(&self) -> Trap {
        Trap {
            spins: false,
            stop: None,
            signal: self.word(0) as i32,
            code: self.word(1) as i32,
            address: Addr(self.word(2) as usize),
            architecture: (self.word(3) >> 32) as u32,
            clock_reads: self.family.shared().reads.each_ref().map(|reads| reads.load(Relaxed)),
        }
    }

    /// Returns the text of its real process's `/proc/self/maps`.
    pub(crate) fn maps(&self) -> String {
        std::fs::read_to_string(format!("/proc/{}/maps", self.id())).unwrap_or_default()
    }

    /// Returns the memory that its real process uses, in bytes.
    pub(crate) fn memory(&self) -> u64 {
        footprint::proportional(self.id.load(Relaxed))
    }

    /// Returns the registers at the thread's last trap. For a new thread, only the last word, the
    /// address of the vector registers, is set.
    pub(crate) fn context(&self) -> Context {
        self.slot().context.each_ref().map(|word| word.load(Relaxed))
    }

    fn set_context(&self, context: &Context) {
        self.slot().context.iter().zip(context).for_each(|(to, word)| to.store(*word, Relaxed));
    }

    fn thread_pointer(&self) -> SysResult {
        self.order(TELL_THREAD_POINTER, &[]).map(|pointer| pointer as usize)
    }

    /// Makes a real system call on the thread.
    pub(crate) fn call(&self, number: i64, [a, b, c, d, e, f]: [usize; 6]) -> SysResult {
        decode_result(self.order(CALL, &[number as usize, a, b, c, d, e, f])?)
    }

    /// Makes a real `mmap` call on the thread.
    pub(crate) fn map(&self, mapping: &Mapping<'_>) -> SysResult {
        let Mapping { address: Addr(address), len, protection, flags, file } = *mapping;
        let protection = protection as usize;
        let flags = flags as usize;
        let Some((file, offset)) = file else {
            let flags = flags | libc::MAP_ANONYMOUS as usize;
            return self.call(libc::SYS_mmap, [address, len, protection, flags, usize::MAX, 0]);
        };

        // The process has none of our descriptors, so it opens the file again, in the same mode.
        self.set_path(PathSlot::MappedFile, file);
        // SAFETY: the call takes no pointers.
        let mode = unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETFL) } & libc::O_ACCMODE;
        let number = libc::SYS_mmap as usize;
        let words = [number, address, len, protection, flags, mode as usize, offset as usize];
        decode_result(self.order(MAP, &words)?)
    }

    /// Makes a real `clone` call on the thread, and returns the new thread, which waits for its
    /// first order. Only the flags for memory, threads and the thread pointer are used.
    pub(crate) fn duplicate(&self, flags: i32, thread_pointer: Addr) -> SysResult<Self> {
        let Some(slot) = self.family.take_slot() else {
            return Err(Stop::Unsupported(format!("more than {SLOTS} threads at once")));
        };

        // A new process gets the same real parent as this one, so the program never has to reap it.
        let is_thread = flags & libc::CLONE_THREAD != 0;
        let kind = if is_thread { THREAD_FLAGS } else { libc::CLONE_PARENT };
        let flags = kind | flags & (libc::CLONE_VM | libc::CLONE_SETTLS);
        self.family.shared().slots[slot].turn.store(HOST, Release);
        let id = match self.order(CLONE, &[flags as usize, slot, thread_pointer.0])? as i32 {
            id @ 1.. => id,
            errno => return Err(refused("clone", &io::Error::from_raw_os_error(-errno))),
        };

        let process = if is_thread { self.process.clone() } else { Arc::new(Child::new(id)) };
        let thread = Self { process, family: self.family.clone(), slot, id: id.into() };
        // In a fork of a snapshot, the new process's real parent is not our process.
        if !is_thread && self.process.is_adopted() {
            thread.attach_to_process(id).map_err(|error| refused("adopt a process", &error))?;
        }
        Ok(thread)
    }

    /// Sets the soft `RLIMIT_AS` or `RLIMIT_DATA` of the real process, to `bytes` more than the
    /// loader needs, or as near to that as the host allows.
    pub(crate) fn limit_memory(&self, resource: u32, bytes: u64) -> SysResult<()> {
        let prlimit = |new: *const [u64; 2], old: *mut [u64; 2]| {
            let arguments = [self.id(), resource as usize, new as usize, old as usize, 0, 0];
            // SAFETY: each pointer is null, or to a local with the layout of `struct rlimit`.
            match unsafe { raw::syscall(libc::SYS_prlimit64, arguments) } {
                0 => Ok(()),
                errno => Err(refused("limit memory", &io::Error::from_raw_os_error(-errno as i32))),
            }
        };
        let mut old = [0; 2];
        prlimit(std::ptr::null(), &raw mut old)?;
        let [_, hard] = old;
        let soft = bytes.saturating_add((SLOTS * STACK_SIZE) as u64).min(hard);
        prlimit(&[soft, hard], null_mut())
    }

    /// Ends the thread, and leaves the rest of its process alive.
    pub(crate) fn exit(&self) -> SysResult<()> {
        self.order(EXIT, &[]).map(drop)
    }
}

impl RealMemory for Thread {
    fn read(&self, address: Addr, into: &mut [u8]) -> Result<(), Errno> {
        ProcessMemory(self.id.load(Relaxed)).read(address, into)
    }

    fn write(&self, address: Addr, bytes: &[u8]) -> Result<(), Errno> {
        ProcessMemory(self.id.load(Relaxed)).write(address, bytes)
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.family.used.lock().unwrap_or_else(PoisonError::into_inner)[self.slot] = false;
    }
}

/// Splits the return value of a raw system call into a result and an error number.
fn decode_result(value: isize) -> SysResult {
    if value < 0 { fail(-value as i32) } else { Ok(value as usize) }
}
