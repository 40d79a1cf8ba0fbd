//! Captures stacks, and describes all threads when a run hangs.
//!
//! Capturing a stack allocates nothing, so it does not change the addresses that a program sees.
//!
//! A thread can unwind only its own stack. So another real thread is asked by a signal, and a
//! suspended [fiber](fibers) is resumed just to capture it.

use super::fibers;
use super::frames::{Frame, Source, program_file, resolve};
use super::threads::{InKernel, RUNNING, RealThread, SIMULATION, Simulation};
use crate::id::Id;
use crate::os::raw;
use crate::scheduler::{Channel, Status};
use crate::syscall;
use libc::{c_int, c_void, siginfo_t};
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

pub(super) const MAX_FRAMES: usize = 128;
const SHOWN_FRAMES: usize = 12;
/// How long a thread gets to reply with its stack, in milliseconds of real time.
const REPLY_TIME_MS: u32 = 5000;
/// The exit code for a failure of Tribunal itself.
const INTERNAL_ERROR: i32 = 70;

/// The return addresses of a stack, innermost first, padded with zeros.
pub(super) type Stack = [usize; MAX_FRAMES];

/// The reply to the latest request for a thread's stack.
static REPLY: Mutex<Option<Stack>> = Mutex::new(None);
/// Whether a thread blocks forever after it has replied with its stack.
static FREEZE: AtomicBool = AtomicBool::new(false);

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Installs the handler with which a real thread replies with its stack.
pub(super) fn prepare() {
    static INSTALL: Once = Once::new();
    // SAFETY: only `ask` sends this signal. See `on_request`.
    INSTALL.call_once(|| unsafe {
        raw::install(libc::SIGRTMAX(), on_request, libc::SA_NODEFER);
        // The unwinder's first use makes a system call. Do it now, so that all runs are alike.
        capture();
    });
}

/// Returns the calling thread's stack.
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

/// Signals a real thread to capture its stack. Returns `None` if the thread does not exist, or does
/// not reply in time.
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

/// Returns the contents of [`thread_dump`] as a separate description for each thread.
pub fn describe_threads() -> Vec<ThreadDescription> {
    let _inside = InKernel::enter();
    describe(Threads::Others)
}

/// A description of one thread: what it waits for, and its stack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ThreadDescription {
    /// Its machine.
    pub machine: Id,
    /// The thread's state and stack, as indented lines that each begin with a line break.
    pub text: String,
    /// Whether its stack has a line of the user's code. Always `true` for a program's thread.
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

/// Describes the threads of this process, and then those of programs. Returns none if the
/// simulation is locked: a thread that has stopped for good may never unlock it.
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
        if !thread.status.is_alive() || real.id == 0 || is_left_out {
            continue;
        }

        let channel = kernel.scheduler.waiters.channels(id).first();
        let state = match (thread.status, channel, real.call) {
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
            is_in_user_code: frames.iter().any(Frame::is_user_code),
            is_of_program: false,
        });
    }

    for (id, thread) in kernel.scheduler.threads.iter().enumerate() {
        if let Some(text) = kernel.describe_task(id)
            && which != Threads::Running
        {
            all.push(ThreadDescription {
                machine: thread.machine,
                text,
                is_in_user_code: true,
                is_of_program: true,
            });
        }
    }
    all
}

/// Formats the innermost frames of a stack. If all of those are in libraries, the outer half is
/// replaced by the frames that start at the user's innermost one.
fn format_stack(frames: &[Frame]) -> String {
    let first_own = frames.iter().position(Frame::is_user_code).unwrap_or(0);
    let hidden = if first_own < SHOWN_FRAMES { 0..0 } else { SHOWN_FRAMES / 2..first_own };
    let here = std::env::current_dir().unwrap_or_default();

    let mut text = String::new();
    let shown = frames.iter().enumerate().filter(|(index, _)| !hidden.contains(index));
    for (index, Frame { function, source }) in shown.take(SHOWN_FRAMES) {
        if index == hidden.end && !hidden.is_empty() {
            text += "\n      …";
        }
        let _ = write!(text, "\n      {function}");
        if let Some(Source { file, line }) = source
            && let Some(file) = program_file(&here, file)
        {
            let _ = write!(text, " at {file}:{line}");
        }
    }
    text
}
