//! Starts a simulation, watches it, and ends it when it cannot go on.
//!
//! The simulation runs on a new thread. The calling thread stays outside it as the *watcher*: it
//! enforces the deadline in real time and the limit on memory. It also does what a simulated thread
//! cannot, such as taking a snapshot or starting a process without a seccomp filter. Simulated
//! threads reach it by an [`Event`].

use super::snapshot::Paused;
use super::stacks::Threads;
use super::threads::{Locked, RUNNING, Routine, SIMULATION, run_first};
use super::{call_sites, fibers, interpose, stacks, steps, traps};
use crate::id::ThreadId;
use crate::os::child::launcher;
use crate::os::statics::{self, ImageId};
use crate::os::{HAS_PROGRESSED, OUT_OF_TIME, allocator, footprint, is_out_of_time, raw};
use crate::quotas::MAX_MEMORY;
use crate::state::{Config, Kernel};
use libc::c_void;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::Ordering;
use std::sync::{Condvar, Mutex, MutexGuard, Once, PoisonError};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// The time that the running thread is given to make a system call after the deadline has passed.
/// If it makes none, it counts as stuck.
const GRACE: Duration = Duration::from_secs(1);
/// The maximum number of times that [`Config::extends_deadline`] renews the deadline.
const MAX_RENEWALS: u32 = 15;
/// The real time between two measurements of the simulation's memory.
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The reason why a simulation stopped early. It marks a limit of the simulation, and does not
/// prove a bug in the code under test.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Halt {
    /// The reason, in one line.
    pub summary: String,
    /// The stacks of the threads involved.
    pub stacks: String,
}

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.summary, self.stacks)
    }
}

impl std::error::Error for Halt {}

/// Why a simulation cannot go on.
pub(super) enum Reason {
    /// The named call is not modeled.
    Unsupported(String),
    /// The simulation itself has failed.
    Failure(String),
    /// The test asks for something that cannot be simulated. The text has the remedy.
    Refused(String),
    /// A program's thread cannot go on.
    Program(Halt),
    /// Every thread waits, and no timer is set.
    Deadlock,
    /// The deadline has passed while threads were still making calls.
    TooSlow,
    /// The deadline has passed, and the running thread makes no calls.
    Stuck,
}

impl Reason {
    /// Returns the remedy to show to the user, if there is one.
    fn hint(&self, deadline_option: &str) -> Option<String> {
        Some(match self {
            Self::Unsupported(_) => {
                "avoid that call, or run this code with `machine.run`, because programs have more"
                    .to_owned()
            }
            Self::Failure(_) => "if the host is short of memory or processes, lower --jobs. \
                Otherwise report this with its seed"
                .to_owned(),
            Self::Stuck => format!(
                "find the loop or the call in that stack. Yield in a loop, or raise \
                 `{deadline_option}` for a long computation"
            ),
            Self::Refused(_) | Self::Program(_) | Self::Deadlock | Self::TooSlow => return None,
        })
    }
}

/// A message from a simulated thread to the watcher.
pub(super) enum Event {
    End(Result<(), Reason>),
    /// This thread has parked itself, so that a snapshot can be taken.
    Offer(ThreadId),
    /// A thread waits for [`launcher::serve`].
    Launch,
}

/// Held for the duration of a simulation, since a process runs one at a time.
static EXCLUSIVE: Mutex<()> = Mutex::new(());
static EVENT: Mutex<Option<Event>> = Mutex::new(None);
static HAS_EVENT: Condvar = Condvar::new();

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `body` as the first thread of a new simulation, on the machine [`Id::TEST`](crate::Id).
/// All other simulated threads stop for good when it returns.
///
/// The process's other threads must be idle. Virtual time does not wait for a lock that one of them
/// holds, and even starting a thread takes process-wide locks.
///
/// # Errors
/// If the program makes a call that is not modeled, deadlocks, or exceeds the deadline, or if the
/// host cannot trap its calls.
pub fn simulate<T: Send>(config: Config, body: impl FnOnce() -> T + Send) -> Result<T, Halt> {
    simulate_with_snapshots(config, body, &mut |_| {})
}

/// Like [`simulate`], but calls `on_offer` on this thread whenever the simulation offers a
/// snapshot. If `on_offer` forks the process, this function returns in each fork.
///
/// # Errors
/// As for [`simulate`].
pub fn simulate_with_snapshots<T: Send>(
    config: Config,
    body: impl FnOnce() -> T + Send,
    on_offer: &mut dyn FnMut(&mut Paused),
) -> Result<T, Halt> {
    let _exclusive = lock(&EXCLUSIVE);
    prepare(&config);
    require_traps(&config)?;

    let mut body = Some(body);
    let mut result = None;
    let mut main: &mut (dyn FnMut() + Send) = &mut || {
        stay_on_this_core();
        let body = body.take().expect("a thread starts once");
        // The kernel is built on this thread, so that it shares no allocation with the caller.
        let kernel = Kernel::new(config.clone());
        result = Some(run_first(kernel, || catch_unwind(AssertUnwindSafe(body))));
        report(Event::End(Ok(())));
    };
    // SAFETY: `main` outlives the thread's use of it. Below, the thread has either reported its
    // end, after which it no longer uses `main`, or is known to be parked for good.
    let thread = unsafe { spawn(&mut main) }?;

    let mut deadline = config.deadline;
    let deadline_option = config.deadline_option.unwrap_or("deadline_s");
    let mut is_out_of_memory = false;
    let max_memory = config.max_memory.unwrap_or(MAX_MEMORY);
    let end =
        watch(&mut deadline, config.extends_deadline, max_memory, &mut is_out_of_memory, on_offer)
            .map_err(|reason| describe(reason, deadline, deadline_option))
            // SAFETY: the thread is joinable, and nothing else joins it.
            .and_then(|()| unsafe { join(thread, deadline) });

    steps::disarm();
    // SAFETY: no simulated thread runs again.
    unsafe { statics::load(ImageId::TEST) };
    // A thread that has stopped for good may still hold the lock.
    let simulation = SIMULATION.try_lock().ok().and_then(|mut simulation| simulation.take());
    let kernel = simulation.as_ref().map(|simulation| &simulation.kernel);
    let missing_calls =
        kernel.and_then(|kernel| list_missing_calls(&kernel.programs.missing.calls));

    // A call that is not modeled takes precedence, because whatever has happened since may be its
    // consequence.
    if let Some(halt) = missing_calls {
        return Err(halt);
    }
    // The running thread was stopped as at the deadline, so its own reason would mislead.
    if let Some(kernel) = kernel.filter(|_| is_out_of_memory && end.is_err()) {
        return Err(Halt { summary: kernel.describe_memory(max_memory), stacks: String::new() });
    }
    end?;
    Ok(result.expect("the first thread has ended").unwrap_or_else(|panic| resume_unwind(panic)))
}

/// Fails if raw system calls cannot be trapped, unless `interpose_only` or
/// `TRIBUNAL_ALLOW_UNTRAPPED=1` accepts that only the C library's functions are simulated.
fn require_traps(config: &Config) -> Result<(), Halt> {
    let is_allowed =
        || std::env::var_os("TRIBUNAL_ALLOW_UNTRAPPED").is_some_and(|value| value == "1");
    if traps::are_enabled() || config.interpose_only || is_allowed() {
        return Ok(());
    }
    let summary = "raw system calls would reach the real kernel, because this host has neither \
        Syscall User Dispatch nor seccomp filters: use x86-64 or arm64 Linux without user-mode \
        emulation, or set TRIBUNAL_ALLOW_UNTRAPPED=1 to simulate only the C library's functions";
    Err(Halt { summary: summary.to_owned(), stacks: String::new() })
}

/// Sets the process up for a simulation. Most of this is done only once.
pub(super) fn prepare(config: &Config) {
    static TUNE_MALLOC: Once = Once::new();
    // SAFETY: `mallopt` only sets parameters. With these, `malloc` never opens a file while it
    // holds a lock, and its addresses do not depend on the number of cores.
    TUNE_MALLOC.call_once(|| unsafe {
        // Further threads would share the main arena, whose contents depend on the environment.
        // Linux's default limit on memory maps allows fewer threads than this.
        libc::mallopt(libc::M_ARENA_MAX, 1 << 14);
        // Otherwise each thread's arena grows by one page at a time, with a system call each.
        libc::mallopt(libc::M_TOP_PAD, 1 << 20);
        libc::mallopt(libc::M_TRIM_THRESHOLD, i32::MAX);
        libc::mallopt(libc::M_MMAP_THRESHOLD, 32 << 20);
    });

    allocator::is_custom();
    interpose::keep();
    resolve_symbols();
    stacks::prepare();
    call_sites::prepare();
    crate::os::code::prepare();
    steps::prepare();
    traps::prepare(!config.interpose_only);
    if !raw::has_user_dispatch() {
        launcher::delegate(|| report(Event::Launch));
    }
    fibers::prepare(traps::are_enabled() && !config.real_threads);
    OUT_OF_TIME.store(false, Ordering::Relaxed);
    HAS_PROGRESSED.store(false, Ordering::Relaxed);
}

/// Looks up the C functions that threads outside a simulation call while it runs.
///
/// A first call runs `dlsym`, whose lock a simulated thread also takes, to register a thread-local
/// destructor. Contention would cost that thread a `futex` call, and so change the run.
#[expect(clippy::disallowed_methods, reason = "the time is not used")]
fn resolve_symbols() {
    let _ = Instant::now();
    HAS_EVENT.notify_one(); // the standard library's `syscall`
    raw::thread_id(); // our own
}

/// Runs `main` on a new thread. Unlike std's `spawn`, this gives the thread no heap allocation to
/// free. The thread would reuse that memory, so its addresses would depend on what the caller had
/// allocated before.
///
/// # Safety
/// `main` must stay valid for as long as the thread runs.
unsafe fn spawn(main: &mut &mut (dyn FnMut() + Send)) -> Result<libc::pthread_t, Halt> {
    unsafe extern "C-unwind" fn run(main: *mut c_void) -> *mut c_void {
        // SAFETY: `spawn` passes this type, and its caller keeps the value alive.
        unsafe { (*main.cast::<&mut dyn FnMut()>())() };
        std::ptr::null_mut()
    }

    let mut thread = 0;
    let main = std::ptr::from_mut(main).cast();
    // SAFETY: `thread` is local, null selects the default attributes, and `run` expects `main`.
    let error = unsafe {
        raw::real!(pthread_create(
            &raw mut thread => *mut libc::pthread_t, std::ptr::null() => *const c_void,
            run => Routine, main => *mut c_void
        ) -> i32)
    };
    if error == 0 {
        return Ok(thread);
    }
    let error = std::io::Error::from_raw_os_error(error);
    Err(Halt {
        summary: format!("the host cannot create a thread: {error}"),
        stacks: String::new(),
    })
}

/// Waits for the simulation's first thread to exit, for at most the length of the deadline.
///
/// # Safety
/// As for `pthread_join`.
unsafe fn join(thread: libc::pthread_t, deadline: Option<Duration>) -> Result<(), Halt> {
    let limit = deadline.unwrap_or(Duration::MAX).saturating_add(GRACE);
    let end = UNIX_EPOCH.elapsed().unwrap_or_default().saturating_add(limit);
    let tv_sec = end.as_secs().try_into().unwrap_or(libc::time_t::MAX);
    let end = libc::timespec { tv_sec, tv_nsec: end.subsec_nanos().into() };

    // SAFETY: the caller vouches for the thread, and the time is local.
    if unsafe { libc::pthread_timedjoin_np(thread, std::ptr::null_mut(), &raw const end) } == 0 {
        return Ok(());
    }
    let summary = format!(
        "the test has returned, but its thread has not exited within {limit:?} of real time: a \
         thread-local's destructor blocks, or the C library has missed the exit"
    );
    Err(Halt { summary, stacks: String::new() })
}

/// Pins this thread and its descendants to one core, to make real context switches cheap. A switch
/// costs several times more across cores. It also costs twice as much if the woken thread preempts
/// the waker before the waker has parked.
pub(super) fn stay_on_this_core() {
    const MAX_CORES: usize = libc::CPU_SETSIZE as usize;

    // SAFETY: all zeros is valid for both structs, and the calls only read them. Failure is
    // harmless.
    unsafe {
        let (mut cores, parameters): (libc::cpu_set_t, libc::sched_param) = std::mem::zeroed();
        if let Ok(core @ ..MAX_CORES) = usize::try_from(libc::sched_getcpu()) {
            libc::CPU_SET(core, &mut cores);
            libc::sched_setaffinity(0, size_of_val(&cores), &raw const cores);
        }
        libc::sched_setscheduler(0, libc::SCHED_BATCH, &raw const parameters);
    }
}

/// Passes an event to the watcher.
pub(super) fn report(event: Event) {
    *lock(&EVENT) = Some(event);
    HAS_EVENT.notify_one();
}

/// Ends the simulation from the running thread.
pub(super) fn halt(simulation: Locked, reason: Reason) -> ! {
    drop(simulation);
    report(Event::End(Err(reason)));
    raw::park_forever()
}

/// Waits for the simulation to end. When this returns an error, no simulated thread runs again.
///
/// `deadline` is updated whenever it is extended, so that the caller can name the final one.
/// `is_out_of_memory` is set if the simulation is stopped because it has exceeded `max_memory`.
#[expect(clippy::disallowed_methods, reason = "the deadline is in real time")]
fn watch(
    deadline: &mut Option<Duration>,
    extends: bool,
    max_memory: u64,
    is_out_of_memory: &mut bool,
    on_offer: &mut dyn FnMut(&mut Paused),
) -> Result<(), Reason> {
    let wait = |time| {
        let waited = HAS_EVENT.wait_timeout_while(lock(&EVENT), time, |event| event.is_none());
        waited.unwrap_or_else(PoisonError::into_inner).0.take()
    };
    let mut started = Instant::now();
    let mut period = *deadline;
    let mut renewals = 0;
    let mut measured = started;

    loop {
        if measured.elapsed() >= MEMORY_CHECK_INTERVAL {
            *is_out_of_memory |= footprint::exceeds(max_memory);
            measured = Instant::now();
        }

        // The wait is cut into intervals, for that and to check whether the running thread spins.
        let interval = steps::SPIN_CHECK_INTERVAL.min(MEMORY_CHECK_INTERVAL);
        let left =
            deadline.map_or(Duration::MAX, |deadline| deadline.saturating_sub(started.elapsed()));
        let left = if *is_out_of_memory { Duration::ZERO } else { left };
        let event = wait(left.min(interval));
        if event.is_none() && left > interval {
            steps::check_for_spinning();
            continue;
        }

        // Without an event, the deadline has passed. A simulation that has made progress may get
        // another period.
        let may_renew = event.is_none() && extends && renewals < MAX_RENEWALS && !*is_out_of_memory;
        if may_renew && HAS_PROGRESSED.swap(false, Ordering::Relaxed) {
            renewals += 1;
            *deadline = period.map(|period| period.saturating_mul(1 + renewals));
            continue;
        }

        // Otherwise the running thread halts at its next call, if it makes one.
        let event = match event {
            Some(event) => event,
            None => {
                OUT_OF_TIME.store(true, Ordering::Relaxed);
                wait(GRACE).ok_or(Reason::Stuck)?
            }
        };

        let mut paused = match event {
            Event::End(end) => return end,
            Event::Offer(thread) => Paused::new(thread),
            Event::Launch => {
                launcher::serve();
                continue;
            }
        };
        if !is_out_of_time() {
            on_offer(&mut paused);
        }
        if let Some(renewed) = paused.resume() {
            *deadline = Some(renewed);
            started = Instant::now();
            period = *deadline;
            renewals = 0;
        }
    }
}

/// Explains a halt, with the stacks of the threads involved. Stops a stuck thread for good.
fn describe(reason: Reason, deadline: Option<Duration>, deadline_option: &str) -> Halt {
    let running = RUNNING.load(Ordering::Relaxed);
    let deadline = deadline.unwrap_or_default();
    let threads = match reason {
        Reason::Unsupported(_) | Reason::Failure(_) => Threads::Running,
        _ => Threads::All,
    };
    let hint = reason.hint(deadline_option);
    let hint = hint.map(|hint| format!("\n  hint     {hint}")).unwrap_or_default();
    let summary = match reason {
        Reason::Unsupported(what) => format!("not simulated: {what}"),
        Reason::Failure(what) => what,
        Reason::Refused(summary) => return Halt { summary, stacks: String::new() },
        Reason::Program(halt) => return halt,
        Reason::Deadlock => "deadlock: every thread waits, and no timer is set".to_owned(),
        Reason::TooSlow => format!(
            "the case has not ended within {deadline:?} of real time, though its threads still \
             make system calls: it is busy, or needs a longer `{deadline_option}`"
        ),
        Reason::Stuck => {
            // Check before freezing the thread, because a frozen thread is always asleep.
            let blocked = is_blocked(running);
            stacks::freeze(running);
            let what = match blocked {
                true => "is blocked in the real kernel, in a call that was not intercepted",
                false => "spins or computes without system calls, so it cannot be preempted",
            };
            format!("after {deadline:?} of real time, the running thread {what}")
        }
    };
    Halt { summary, stacks: stacks::dump(threads) + &hint }
}

/// Returns the halt for the calls that programs have made although they are not modeled, if any.
/// Each entry of `calls` has the name of a missing feature, and a description of the first call
/// that needed it.
fn list_missing_calls(calls: &[(String, String)]) -> Option<Halt> {
    let names: Vec<&str> = calls.iter().map(|(what, _)| &**what).collect();
    let hint = "\n  hint     if the program has a fallback, name the call and its error in \
        `unsimulated`, in `#[tribunal::test]` or a tribunal.toml. `test -- COMMAND` has no such \
        flag: make the command the `run` of that file's [workload]";
    let stacks = calls.iter().flat_map(|(_, call)| ["\n  ", call]).chain([hint]).collect();
    (!calls.is_empty())
        .then(|| Halt { summary: format!("not simulated: {}", names.join("; ")), stacks })
}

/// Returns whether a real thread is asleep.
fn is_blocked(thread: i32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/self/task/{thread}/status"));
    status.is_ok_and(|status| status.contains("State:\tS"))
}
