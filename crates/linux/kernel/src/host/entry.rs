//! Runs one system call of a simulated thread to completion.
//!
//! A call's handler never waits. If the call blocks, the thread lets others run, and attempts it
//! again when it is woken. The scheduler may also preempt the thread before and after the call.
//! Signals are delivered at the end, once the thread has left the simulated kernel.

use super::simulation::{Reason, halt};
use super::threads::{AFTER_CALL, BEFORE_CALL, InKernel, Locked, current, with_kernel};
use super::{call_sites, steps};
use crate::clock::Clock;
use crate::errno::{Errno, Stop};
use crate::memory::{Addr, Memory, Timespec};
use crate::os::{allocator, is_out_of_time, memory::LocalMemory, raw};
use crate::progress::Progress;
use crate::signal::Action;
use crate::syscall::{self, Call, reads_clock};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;

static BUSY_READ_HOOK: OnceLock<fn(u64)> = OnceLock::new();

/// Sets a hook that runs after each read that returns data, on the threads of a closure whose
/// machine is [busy](crate::Schedule::is_busy). The hook gets a random number. Only the first hook
/// that is set is kept.
pub fn on_busy_read(hook: fn(u64)) {
    BUSY_READ_HOOK.get_or_init(|| hook);
}

/// Makes a simulated system call, and returns its result or the negated error number.
///
/// # Safety
/// The call must be one that would be sound on Linux.
pub(super) unsafe fn system_call(inside: InKernel, number: i64, registers: [usize; 6]) -> isize {
    // The simulated kernel makes real calls, which must not change the caller's `errno`.
    let errno = raw::errno();
    let mut simulation = inside.lock();
    if is_out_of_time() {
        halt(simulation, Reason::TooSlow);
    }
    if let Some(excess) = simulation.kernel.excess.take() {
        halt(simulation, Reason::Refused(excess));
    }

    let thread = current();
    simulation.kernel.last_caller = simulation.kernel.scheduler.threads[thread].machine;
    simulation.threads[thread].call = Some(number);
    let preemptible = if reads_clock(number) && allocator::is_custom() {
        if let Err(what) = simulation.kernel.begin_allocator_read(thread) {
            halt(simulation, Reason::Unsupported(what.to_owned()));
        }
        false
    } else {
        simulation.kernel.begin_call(thread, number, registers)
    };
    if preemptible {
        simulation = simulation.preempt(BEFORE_CALL);
    }
    // SAFETY: the caller vouches for the call.
    let (mut simulation, result) = unsafe { attempt(simulation, number, registers) };
    if preemptible {
        simulation = simulation.preempt(AFTER_CALL);
    }

    simulation.threads[thread].call = None;
    steps::plan(&mut simulation, preemptible);
    let has_signals = !simulation.kernel.signals.pending.is_empty();
    let busy_read =
        if preemptible && result > 0 { draw_busy_read(&simulation, number) } else { None };

    // Handlers and the hook can make system calls of their own, so they run outside the kernel.
    drop(simulation);
    drop(inside);
    if has_signals {
        handle_signals();
    }
    if let Some((random, hook)) = busy_read.zip(BUSY_READ_HOOK.get()) {
        hook(random);
    }
    raw::set_errno(errno);
    result
}

/// Returns the argument of the [hook](on_busy_read), if this call is a busy machine's read.
#[inline]
fn draw_busy_read(simulation: &Locked, number: i64) -> Option<u64> {
    const READS: [i64; 4] =
        [libc::SYS_read, libc::SYS_readv, libc::SYS_recvfrom, libc::SYS_recvmsg];
    let kernel = &simulation.kernel;
    let thread = &kernel.scheduler.threads[current()];
    let machine = &kernel.machines[thread.machine.0];

    (machine.schedule.is_busy && READS.contains(&number))
        .then(|| node::mix(machine.key(kernel.config.seed), thread.calls.into()))
}

/// Runs the handlers of the signals that this thread has pending and has not blocked.
fn handle_signals() {
    let thread = current();
    while let Some((signal, code, action)) =
        with_kernel(|kernel| kernel.signals.take_pending(thread))
    {
        if action.handler == libc::SIG_DFL {
            with_kernel(|kernel| kernel.apply_default_action(thread, signal));
            continue;
        }
        let mask = with_kernel(|kernel| kernel.signals.mask(thread));
        with_kernel(|kernel| kernel.signals.set_mask(thread, mask | action.blocks(signal)));
        // SAFETY: the program has installed this handler, and its own call has raised the signal.
        // Ignored signals are never pending.
        unsafe { run_handler(signal, code, action) };
        with_kernel(|kernel| kernel.signals.set_mask(thread, mask));
    }
}

/// Attempts a call until it no longer blocks.
///
/// # Safety
/// As for [`system_call`].
unsafe fn attempt(mut simulation: Locked, number: i64, registers: [usize; 6]) -> (Locked, isize) {
    // SAFETY: `memory` is used for this call only, and the caller vouches for the call's addresses.
    let memory = &unsafe { LocalMemory::new() };
    let thread = current();
    let here = simulation.machine();

    // A fast path: half of an async runtime's calls read the monotonic clock, which never blocks
    // and has no injected faults.
    if number == libc::SYS_clock_gettime && registers[0] as i32 == libc::CLOCK_MONOTONIC {
        let time = Timespec::from_nanos(simulation.kernel.use_clock(here, Clock::Monotonic));
        let stored = (memory as &dyn Memory).put(Addr(registers[1]), &time);
        return (simulation, stored.map_or_else(|Errno(errno)| -(errno as isize), |()| 0));
    }

    let progress = &mut Progress::default();
    loop {
        let kernel = &mut simulation.kernel;
        let logged = kernel.log.len();
        let changes = kernel.fs.changes;
        let call = &mut Call { kernel, memory, thread, here, progress };
        let result = guarded(|| syscall::attempt(call, number, registers));
        call_sites::remember(kernel, logged);
        call_sites::remember_changes(kernel, changes);

        let value = match result {
            Ok(Ok(value)) => value as isize,
            Ok(Err(Stop::Error(Errno(errno)))) => -(errno as isize),
            // SAFETY: the caller vouches that the call is sound on Linux.
            Ok(Err(Stop::Native)) => unsafe { raw::syscall(number, registers) },
            // A blocked thread tries again when it is woken. After an exit, it never runs again.
            Ok(Err(Stop::Block | Stop::Exit)) => {
                simulation = simulation.switch();
                continue;
            }
            Ok(Err(Stop::Unsupported(what))) => {
                let what = if what.is_empty() { syscall::name(number) } else { what };
                halt(simulation, Reason::Unsupported(what))
            }
            Ok(Err(Stop::Failure(why))) => halt(simulation, Reason::Failure(why)),
            Err(reason) => halt(simulation, reason),
        };
        return (simulation, value);
    }
}

/// Catches a panic in the simulated kernel, so that it is not blamed on the program.
pub(super) fn guarded<T>(model: impl FnOnce() -> T) -> Result<T, Reason> {
    catch_unwind(AssertUnwindSafe(model)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
        Reason::Failure(format!("the simulated kernel panicked: {text}"))
    })
}

/// Calls a program's signal handler.
///
/// # Safety
/// `action.handler` must be a signal handler that can run here.
unsafe fn run_handler(signal: i32, code: i32, action: Action) {
    // SAFETY: all zeros is a valid `siginfo_t` and `ucontext_t`. A handler without `SA_SIGINFO`
    // takes only the signal, and the calling conventions let it ignore the other arguments.
    unsafe {
        let (mut info, mut context): (libc::siginfo_t, libc::ucontext_t) = std::mem::zeroed();
        info.si_signo = signal;
        info.si_code = code;
        let handler = std::ptr::with_exposed_provenance::<()>(action.handler);
        let handler = std::mem::transmute::<*const (), raw::SignalHandler>(handler);
        handler(signal, &raw mut info, (&raw mut context).cast());
    }
}
