//! Stack traces: of all threads when a run hangs, and of each logged call for failure reports.
//!
//! Capturing a stack allocates nothing, so it does not change the addresses that a program sees.

use super::fibers;
use super::threads::{InKernel, RUNNING, RealThread, SIMULATION, Simulation};
use crate::id::Id;
use crate::os::raw;
use crate::os::symbols::{Place, name_first_own};
use crate::scheduler::{Channel, Status};
use crate::sources::{is_harness_source, is_user_source};
use crate::state::Kernel;
use crate::syscall;
use libc::{c_int, c_void, siginfo_t};
use std::collections::BTreeMap;
use std::ffi::CStr;
use std::fmt::Write as _;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

pub(super) const MAX_FRAMES: usize = 128;
const SHOWN_FRAMES: usize = 12;
/// How many stacks a run keeps: of log records and of disk changes, and of preemptions.
const MAX_CALL_STACKS: usize = 50_000;
const MAX_STOP_STACKS: usize = 1000;
/// How long a thread gets to reply with its stack, in milliseconds of real time.
const REPLY_TIME_MS: u32 = 5000;
/// The exit code for a failure of Tribunal itself.
const INTERNAL_ERROR: i32 = 70;

/// The return addresses of a stack, innermost first, padded with zeros.
pub(super) type Stack = [usize; MAX_FRAMES];

/// The stack of each log record. The vector is never reallocated, so once it is full, later records
/// get no stack.
static LOGGED: Mutex<Vec<(u64, Stack)>> = Mutex::new(Vec::new());
/// The stack of each call that has changed a disk, with the numbers of its changes.
static CHANGED: Mutex<Vec<(RangeInclusive<u64>, Stack)>> = Mutex::new(Vec::new());
/// The stack at each preemption between two instructions, with the preemption's index.
static STOPS: Mutex<Vec<(usize, Stack)>> = Mutex::new(Vec::new());
/// The reply to the latest request for a thread's stack.
static REPLY: Mutex<Option<Stack>> = Mutex::new(None);
/// Whether a thread blocks forever after it has replied with its stack.
static FREEZE: AtomicBool = AtomicBool::new(false);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Installs the handler, and reserves the room for all stacks of a run.
pub(super) fn prepare() {
    static INSTALL: Once = Once::new();
    // SAFETY: only `ask` sends this signal. See `on_request`.
    INSTALL.call_once(|| unsafe {
        raw::install(libc::SIGRTMAX(), on_request, libc::SA_NODEFER);
        // The unwinder's first use makes a system call. Do it now, so that all runs are alike.
        capture();
    });

    let mut logged = lock(&LOGGED);
    logged.clear();
    logged.reserve(MAX_CALL_STACKS);
    let mut changed = lock(&CHANGED);
    changed.clear();
    changed.reserve(MAX_CALL_STACKS);
    let mut stops = lock(&STOPS);
    stops.clear();
    stops.reserve(MAX_STOP_STACKS);
}

pub(super) fn capture() -> Stack {
    let mut stack = [0; MAX_FRAMES];
    let mut depth = 0;
    // SAFETY: libgcc's unwinder needs no outside synchronization.
    unsafe {
        backtrace::trace_unsynchronized(|frame| {
            stack[depth] = frame.ip() as usize;
            depth += 1;
            depth < MAX_FRAMES
        });
    }
    stack
}

/// Saves this thread's stack for the records from index `start` on, if stacks are wanted.
pub(super) fn remember(kernel: &Kernel, start: usize) {
    for record in kernel.log.iter().skip(start).filter(|_| kernel.config.backtraces) {
        let mut logged = lock(&LOGGED);
        if logged.len() < logged.capacity() {
            logged.push((record.number, capture()));
        }
    }
}

/// Saves this thread's stack for the disk changes numbered above `before`, if stacks are wanted.
pub(super) fn remember_changes(kernel: &Kernel, before: u64) {
    if kernel.config.backtraces && kernel.fs.changes > before {
        let mut changed = lock(&CHANGED);
        if changed.len() < changed.capacity() {
            changed.push((before + 1..=kernel.fs.changes, capture()));
        }
    }
}

/// Saves this thread's stack for the last preemption, if stacks are wanted.
#[cfg(target_arch = "x86_64")]
pub(super) fn remember_stop(kernel: &Kernel) {
    let mut stops = lock(&STOPS);
    if kernel.config.backtraces && stops.len() < stops.capacity() {
        stops.push((kernel.scheduler.preempted.len() - 1, capture()));
    }
}

/// Names the code at the last `count` of those preemptions, by index.
pub(crate) fn stop_places(project: &Path, count: usize) -> BTreeMap<usize, String> {
    let place = |Frame { function, source }| {
        let (file, line) = source.unzip();
        Place { function, file: file.unwrap_or_default().display().to_string(), line }
    };
    let name = |(index, stack): &(usize, Stack)| {
        let frames = stack.iter().copied().flat_map(resolve).filter(Frame::is_informative);
        let places = frames.map(place).filter(|place| !is_harness_source(&place.file));
        Some((*index, name_first_own(&Vec::from_iter(places), project)?))
    };
    lock(&STOPS).iter().rev().take(count).filter_map(name).collect()
}

/// Replies with this thread's stack. The thread is parked, or spins outside the kernel, so it holds
/// neither `REPLY` nor a lock of the unwinder.
extern "C" fn on_request(_: c_int, _: *mut siginfo_t, _: *mut c_void) {
    let _inside = InKernel::enter();
    let freeze = FREEZE.load(Ordering::SeqCst);
    let stack = capture();
    *lock(&REPLY) = Some(stack);
    if freeze {
        raw::park_forever();
    }
}

/// Returns the stack of a real thread.
fn ask(thread: i32) -> Option<Stack> {
    *lock(&REPLY) = None;
    if !raw::signal_thread(thread, libc::SIGRTMAX()) {
        return None;
    }

    (0..REPLY_TIME_MS).find_map(|_| {
        std::thread::sleep(Duration::from_millis(1));
        lock(&REPLY).take()
    })
}

/// Stops a real thread forever. If that fails, the process exits, because the thread may still be
/// using borrowed data.
pub(super) fn freeze(thread: i32) {
    FREEZE.store(true, Ordering::SeqCst);
    if ask(thread).is_none() {
        super::process::exit(INTERNAL_ERROR);
    }
    FREEZE.store(false, Ordering::SeqCst);
}

/// Describes every live thread of the simulation: what it waits for, and its stack.
///
/// This changes later heap addresses, so call it only at the end of a run.
pub fn thread_dump() -> String {
    let _inside = InKernel::enter();
    dump(Threads::Others)
}

/// Like [`thread_dump`], with each thread on its own.
pub fn describe_threads() -> Vec<ThreadDescription> {
    let _inside = InKernel::enter();
    describe(Threads::Others)
}

/// What a thread waits for, and its stack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ThreadDescription {
    /// Its machine.
    pub machine: Id,
    /// Indented lines, each after a line break.
    pub text: String,
    /// Whether its stack has a line of the user's code.
    pub is_in_user_code: bool,
    /// Whether it belongs to a program, and not to this process.
    pub is_of_program: bool,
}

/// The threads that a dump describes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Threads {
    Running,
    /// All but the running one, which is the caller.
    Others,
    All,
}

/// Returns the stack of a thread that has started. The running one must have stopped for good.
fn stack_of(thread: &mut RealThread, is_running: bool) -> Option<Stack> {
    if !fibers::are_on() {
        return ask(thread.id);
    } else if is_running {
        return ask(RUNNING.load(Ordering::Relaxed));
    }

    let mut stack = None;
    // SAFETY: a live fiber that has started and does not run is suspended. The carrier is either
    // the caller, inside the kernel, or has stopped. Capturing a stack does not panic.
    thread.fiber = unsafe { thread.fiber.visit(&mut || stack = Some(capture())) };
    stack
}

/// Describes some threads. The running one must be the caller, or have stopped for good.
pub(super) fn dump(which: Threads) -> String {
    describe(which).into_iter().map(|thread| thread.text).collect()
}

fn describe(which: Threads) -> Vec<ThreadDescription> {
    let mut all = Vec::new();
    let Ok(mut simulation) = SIMULATION.try_lock() else { return all };
    let Some(Simulation { kernel, threads, running, .. }) = simulation.as_deref_mut() else {
        return all;
    };

    for (id, (thread, real)) in kernel.scheduler.threads.iter().zip(threads).enumerate() {
        let is_running = id == *running;
        let is_left_out = match which {
            Threads::Running => !is_running,
            Threads::Others => is_running,
            Threads::All => false,
        };
        if matches!(thread.status, Status::Ended | Status::Killed) || real.id == 0 || is_left_out {
            continue;
        }

        let channel = kernel.scheduler.waiters.iter().find(|(_, waiter)| *waiter == id);
        let state = match (thread.status, channel.map(|(channel, _)| channel), real.call) {
            (Status::Blocked, Some(Channel::Thread(_)), _) => "joins a thread".to_owned(),
            (Status::Blocked, _, Some(call)) => {
                let limit = if thread.timer.is_some() { "with" } else { "without" };
                format!("waits in {}, {limit} a timeout", syscall::name(call))
            }
            // The harness's own threads wait outside any system call.
            (Status::Blocked, _, None) => continue,
            _ if is_running => "is running".to_owned(),
            _ => "is ready".to_owned(),
        };

        let frames = stack_of(real, is_running).into_iter().flatten().flat_map(resolve);
        let frames = Vec::from_iter(frames.filter(Frame::is_informative));
        let name = &kernel.machines[thread.machine.0].name;
        all.push(ThreadDescription {
            machine: thread.machine,
            text: format!(
                "\n  {name}, thread {}, {state}{}",
                thread.ordinal,
                format_stack(&frames)
            ),
            is_in_user_code: frames.iter().any(Frame::is_users),
            is_of_program: false,
        });
    }

    for (id, thread) in kernel.scheduler.threads.iter().enumerate() {
        let text = kernel.describe_task(id).filter(|_| which != Threads::Running);
        let machine = thread.machine;
        all.extend(text.map(|text| ThreadDescription {
            machine,
            text,
            is_in_user_code: true,
            is_of_program: true,
        }));
    }
    all
}

/// Formats the innermost frames of a stack. If libraries fill those, the user's first ones replace
/// the outer half.
fn format_stack(frames: &[Frame]) -> String {
    let first_own = frames.iter().position(Frame::is_users).unwrap_or(0);
    let hidden = if first_own < SHOWN_FRAMES { 0..0 } else { SHOWN_FRAMES / 2..first_own };
    let here = std::env::current_dir().unwrap_or_default();

    let mut text = String::new();
    let shown = frames.iter().enumerate().filter(|(index, _)| !hidden.contains(index));
    for (index, Frame { function, source }) in shown.take(SHOWN_FRAMES) {
        if index == hidden.end && !hidden.is_empty() {
            text += "\n      …";
        }
        let _ = write!(text, "\n      {function}");
        if let Some((file, line)) = source
            && let Some(file) = program_file(&here, file)
        {
            let _ = write!(text, " at {file}:{line}");
        }
    }
    text
}

/// A function on a stack, with its file and line if those are known.
pub(super) struct Frame {
    function: String,
    pub(super) source: Option<(PathBuf, u32)>,
}

impl Frame {
    fn is_users(&self) -> bool {
        self.source.as_ref().is_some_and(|(file, _)| is_user_source(file))
    }

    /// Returns whether the frame is worth showing: not an internal of the harness, std or tokio.
    fn is_informative(&self) -> bool {
        const PLUMBING: &str = "kernel:: service::execution:: backtrace:: core:: alloc:: \
            std::panic std::sys:: std::thread::lifecycle std::thread::local tokio::runtime:: \
            tokio::task::coop tokio::loom tribunal::plain:: __ syscall";
        const PLUMBING_FILES: [&str; 4] = ["/rustc/", "/tokio-", "service/src/", "kernel/src/"];
        let function = self.function.trim_start_matches('<').trim_start_matches("tribunal_");
        // Line tables omit an inlined function's module path, so check its file instead.
        let file = self.source.as_ref().filter(|_| !function.contains("::"));
        let file = file.map(|(file, _)| file.to_string_lossy()).unwrap_or_default();
        !PLUMBING.split(' ').any(|prefix| function.starts_with(prefix))
            && !PLUMBING_FILES.iter().any(|part| file.contains(part))
    }
}

/// Removes the type arguments that follow the name of an inlined function.
fn without_generics(mut function: String) -> String {
    if let Some(start @ 1..) = function.find('<').filter(|at| !function[..*at].contains("::")) {
        function.truncate(start);
    }
    function
}

/// Returns the start of the program or library that contains an address, and its nearest symbol.
pub(super) fn object_at(address: usize) -> Option<(usize, Option<&'static CStr>)> {
    // SAFETY: all zeros is a valid `Dl_info`, and `dladdr` only compares the address. A name stays
    // valid while its library is loaded, and none is unloaded while a simulation is examined.
    unsafe {
        let mut info: libc::Dl_info = std::mem::zeroed();
        (libc::dladdr(std::ptr::without_provenance(address), &raw mut info) != 0).then(|| {
            let name = (!info.dli_sname.is_null()).then(|| CStr::from_ptr(info.dli_sname));
            (info.dli_fbase.addr(), name)
        })
    }
}

/// Returns the frames at a return address, including inlined ones.
pub(super) fn resolve(address: usize) -> Vec<Frame> {
    let mut frames = Vec::new();
    let Some((object, name)) = object_at(address) else { return frames };
    if object_at(resolve as *const () as usize).is_some_and(|(program, _)| program != object) {
        // Reading a system library's debug information can take seconds.
        let function = name.map(|name| name.to_string_lossy().into_owned());
        frames.extend(function.map(|function| Frame { function, source: None }));
    } else {
        backtrace::resolve(std::ptr::without_provenance_mut(address), |symbol| {
            let source = symbol.filename().map(Path::to_owned).zip(symbol.lineno());
            frames.extend(
                symbol
                    .name()
                    .map(|name| Frame { function: without_generics(format!("{name:#}")), source }),
            );
        });
    }
    frames
}

/// Maps each [`Record::number`] of the last simulation to the innermost line of `package` on its
/// stack, such as `src/lib.rs:73`. This needs [`Config::backtraces`] and debug information.
/// Only the package's top-level `folders` count.
///
/// [`Record::number`]: crate::Record::number
/// [`Config::backtraces`]: crate::Config::backtraces
pub fn source_lines(package: &Path, folders: &[&str]) -> BTreeMap<u64, String> {
    let mut cache = BTreeMap::new();
    let mut line_at = |address: &usize| {
        let lines = || resolve(*address).into_iter().filter_map(|frame| frame.source);
        let own = || lines().find_map(|(file, line)| own_line(package, folders, &file, line));
        cache.entry(*address).or_insert_with(own).clone()
    };
    let logged = lock(&LOGGED);
    let lines =
        logged.iter().map(|(number, stack)| Some((*number, stack.iter().find_map(&mut line_at)?)));
    lines.flatten().collect()
}

/// Returns up to `depth` of the program's stack frames, innermost first, for the call that made a
/// disk change in the last simulation. Each is a source line such as `redb-4.1.0/src/db.rs:73`, or
/// a function name if there is no debug information. If all are in dependencies, the package's own
/// innermost line follows. This needs [`Config::backtraces`](crate::Config::backtraces).
pub fn call_site(change: u64, depth: usize) -> Vec<String> {
    const WRAPPERS: [&str; 5] =
        ["std::", "rustix::", "store::run::", "store::adapter::", "store::options::"];
    let stack = lock(&CHANGED)
        .iter()
        .find(|(changes, _)| changes.contains(&change))
        .map(|(_, stack)| *stack);
    let package = std::env::current_dir().unwrap_or_default();
    let is_program = |address: &usize| {
        let object = |address| object_at(address).map(|(start, _)| start);
        object(*address) == object(call_site as *const () as usize)
    };
    let frames = stack.into_iter().flatten().filter(is_program).flat_map(resolve);
    let lines = frames.filter(Frame::is_informative).filter_map(|Frame { function, source }| {
        let name = function.trim_start_matches('<').trim_start_matches("tribunal_");
        match source {
            // The C library's functions are defined in this crate, and have no path.
            None if !name.contains("::") => None,
            None => (!WRAPPERS.iter().any(|wrapper| name.starts_with(wrapper)))
                .then_some((function, false)),
            Some((file, line)) => {
                let text = format!("{}:{line}", program_file(&package, &file)?);
                Some((text, file.starts_with(&package)))
            }
        }
    });
    select_frames(lines.collect(), depth)
}

/// Keeps the first `depth` distinct frames, and the first one that is flagged as the package's own.
fn select_frames(mut frames: Vec<(String, bool)>, depth: usize) -> Vec<String> {
    frames.dedup();
    let own = frames.iter().position(|(_, is_own)| *is_own);
    let kept = frames.into_iter().enumerate().filter(|(at, _)| *at < depth || Some(*at) == own);
    kept.map(|(_, (text, _))| text).collect()
}

/// Returns a source file's path from its package root, or `None` for std and the harness.
fn program_file(package: &Path, file: &Path) -> Option<String> {
    const FOREIGN: [&str; 3] = ["/rustc/", "/library/", "/rustix-"];
    let path = file.to_string_lossy();
    if let Ok(own) = file.strip_prefix(package) {
        return Some(own.display().to_string());
    }
    let in_registry = path.split_once("/registry/src/").and_then(|(_, rest)| rest.split_once('/'));
    let is_foreign = FOREIGN.iter().any(|part| path.contains(part)) || is_harness_source(&path);
    (!is_foreign).then(|| in_registry.map_or(&*path, |(_, path)| path).to_owned())
}

/// Formats a source location, if it is in one of these folders of the package.
fn own_line(package: &Path, folders: &[&str], file: &Path, line: u32) -> Option<String> {
    let file = file.strip_prefix(package).ok()?;
    folders
        .iter()
        .any(|folder| file.starts_with(folder))
        .then(|| format!("{}:{line}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_site_reaches_the_package_through_its_dependencies() {
        let frames = ["dep:1", "dep:1", "dep:2", "dep:3", "own:4", "own:5"];
        let frames = frames.map(|frame| (frame.to_owned(), frame.starts_with("own")));
        assert_eq!(select_frames(frames.to_vec(), 2), ["dep:1", "dep:2", "own:4"]);
        assert_eq!(select_frames(frames[4..].to_vec(), 1), ["own:4"]);
    }

    #[test]
    fn only_lines_of_the_package_are_its_own() {
        let own = |file| own_line(Path::new("/home/me/service"), &["src"], Path::new(file), 73);
        assert_eq!(own("/home/me/service/src/lib.rs"), Some("src/lib.rs:73".into()));
        assert_eq!(own("/rustc/1/library/std/src/io/mod.rs"), None);
        assert_eq!(own("/home/me/service/tests/trial.rs"), None);
    }
}
