//! Runs the simulated threads of this process, one at a time. The running thread switches to its
//! successor's fiber. Without fibers, it wakes its successor's real thread and parks itself.
//!
//! The *harness* is Tribunal's own code, as opposed to the code under test. A thread's *selector*
//! says whether its system calls are simulated or real. They are real while it is inside the
//! simulated kernel, which [`InKernel`] proves. A *gate* is the semaphore at which a real thread
//! waits for its turn. The *carrier* is the one real thread that runs all [`fibers`].

use super::fibers::{self, Fiber};
use super::simulation::{Event, Reason, halt, report};
use super::{call_sites, steps};
use crate::errno::Stop;
use crate::id::{Id, ThreadId};
use crate::os::is_out_of_time;
use crate::os::raw::{self, Gate, real};
use crate::os::statics::{self, ImageId};
use crate::scheduler::{Channel, Status};
use crate::state::Kernel;
use libc::{c_int, c_void, pthread_attr_t, pthread_t};
use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicI32, AtomicU8, AtomicU32, Ordering, compiler_fence};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// The values of a selector. Linux fixes them, for Syscall User Dispatch.
const REAL: u8 = 0;
const SIMULATED: u8 = 1;

/// The argument of [`Locked::preempt`] before a system call. `AFTER_CALL` is the one after it.
pub(super) const BEFORE_CALL: bool = false;
pub(super) const AFTER_CALL: bool = true;

thread_local! {
    // None of these has a destructor, so they work until the very end of a thread.
    static CURRENT: Cell<ThreadId> = const { Cell::new(0) };
    /// Whether this thread's calls are `SIMULATED` or `REAL`. Without fibers, the real kernel reads
    /// it too, as the selector of Syscall User Dispatch.
    pub(super) static SELECTOR: AtomicU8 = const { AtomicU8::new(REAL) };
    /// The machine and the statics of the next thread that this one creates. `None` means those of
    /// this thread.
    pub(super) static SPAWN_ON: Cell<Option<(Id, ImageId)>> = const { Cell::new(None) };
}

pub(super) static SIMULATION: Mutex<Option<Box<Simulation>>> = Mutex::new(None);
/// The real id of the running thread, which for a fiber is its carrier's.
pub(super) static RUNNING: AtomicI32 = AtomicI32::new(0);
/// The real id of a thread that has left the simulation and may not have exited yet, or 0.
static EXITING: AtomicI32 = AtomicI32::new(0);
/// The function that runs first on each simulated thread.
pub(super) static THREAD_HOOK: OnceLock<fn()> = OnceLock::new();

/// The simulated kernel, and the real threads that run it.
pub(super) struct Simulation {
    pub(super) kernel: Kernel,
    /// The real thread behind each simulated one. The entries for programs' threads are unused.
    pub(super) threads: Vec<RealThread>,
    /// The thread that runs, or has run last.
    pub(super) running: ThreadId,
}

/// The real thread or the fiber behind a simulated thread.
#[derive(Default)]
pub(super) struct RealThread {
    pub(super) gate: Arc<Gate>,
    pub(super) fiber: Fiber,
    /// Its handle, until it is joined.
    handle: Option<pthread_t>,
    /// Its real id or its carrier's, or 0 before it first runs.
    pub(super) id: i32,
    /// The system call that it is making.
    pub(super) call: Option<i64>,
    /// The statics of its process.
    pub(super) image: ImageId,
}

/// Proof that this thread is simulated. Until it is dropped, the thread's calls are real.
pub(super) struct InKernel(());

impl InKernel {
    /// Enters the simulated kernel. Returns `None` if this thread is not simulated, or is already
    /// inside it.
    #[inline]
    pub(super) fn enter() -> Option<Self> {
        // SAFETY: only this thread writes to its selector. An atomic load could have a breakpoint,
        // whose handler calls this function.
        let simulated =
            SELECTOR.with(|selector| unsafe { selector.as_ptr().read_volatile() }) == SIMULATED;
        simulated.then(|| {
            select(REAL);
            Self(())
        })
    }

    #[inline]
    pub(super) fn lock(&self) -> Locked {
        Locked::new()
    }
}

impl Drop for InKernel {
    #[inline]
    fn drop(&mut self) {
        select(SIMULATED);
    }
}

/// Sets this thread's selector. The fences keep the compiler from moving a system call across that.
#[inline]
fn select(value: u8) {
    compiler_fence(Ordering::SeqCst);
    // SAFETY: no other thread uses this selector. The store is not atomic, because an atomic
    // instruction could have a breakpoint, whose handler calls this function.
    SELECTOR.with(|selector| unsafe { selector.as_ptr().write_volatile(value) });
    fibers::select(value);
    compiler_fence(Ordering::SeqCst);
}

/// The running thread's access to the simulation.
pub(super) struct Locked(MutexGuard<'static, Option<Box<Simulation>>>);

impl Deref for Locked {
    type Target = Simulation;

    fn deref(&self) -> &Simulation {
        self.0.as_ref().expect("a simulated thread runs only during its simulation")
    }
}

impl DerefMut for Locked {
    fn deref_mut(&mut self) -> &mut Simulation {
        self.0.as_mut().expect("a simulated thread runs only during its simulation")
    }
}

pub(super) fn current() -> ThreadId {
    CURRENT.get()
}

impl Locked {
    pub(super) fn new() -> Self {
        Self(SIMULATION.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(super) fn machine(&self) -> Id {
        self.kernel.scheduler.threads[current()].machine
    }

    /// Runs other threads until this one is scheduled again. Never returns if this thread is
    /// killed.
    pub(super) fn switch(self) -> Self {
        let (mut simulation, next) = self.pick();
        if next == current() {
            return simulation;
        }

        if fibers::are_on() {
            let theirs = simulation.threads[next].fiber;
            let ours = &raw mut simulation.threads[current()].fiber;
            drop(simulation);
            // SAFETY: a `Locked` exists only inside the kernel, and only simulated threads change
            // that list. `next` is live and does not run, so it is new or suspended.
            unsafe { fibers::switch(ours, theirs) };
            return take_turn();
        }

        let theirs = simulation.threads[next].gate.clone();
        let ours = simulation.threads[current()].gate.clone();
        drop(simulation);
        theirs.open();
        resume(&ours)
    }

    /// Lets other threads run, if this one is due for preemption before or after its call.
    #[inline(always)]
    pub(super) fn preempt(mut self, after: bool) -> Self {
        let logged = self.kernel.log.len();
        if self.kernel.preempt(current(), after) { self.give_way(logged) } else { self }
    }

    /// Carries out a preemption, whose records start at the index `logged`.
    fn give_way(self, logged: usize) -> Self {
        call_sites::remember(&self.kernel, logged);
        if self.kernel.log.len() > logged {
            tribunal_preempts();
        }
        self.switch()
    }

    /// Lets a machine's preempted threads run until they block, so that its process can end.
    pub(super) fn settle(mut self, machine: Id) -> Self {
        while !self.kernel.settle(machine, current()) {
            self = self.switch();
        }
        self
    }

    /// Runs a program's thread until it gives up the processor.
    fn run_program(mut self, thread: ThreadId) -> Self {
        self.kernel.last_caller = self.kernel.scheduler.threads[thread].machine;
        while !is_out_of_time() {
            if let Some(excess) = self.kernel.excess.take() {
                halt(self, Reason::Refused(excess));
            }
            let summary = match super::entry::guarded(|| self.kernel.step_program(thread)) {
                Ok(Ok(keeps_processor)) if keeps_processor => continue,
                Ok(Ok(_)) => return self,
                Ok(Err(Stop::Unsupported(what))) => format!("not simulated: {what}"),
                Ok(Err(Stop::Failure(why))) => why,
                Ok(Err(stop)) => format!("a program's thread cannot continue ({stop:?})"),
                Err(reason) => halt(self, reason),
            };
            let stacks = self.kernel.describe_task(thread).unwrap_or_default();
            halt(self, Reason::Program(super::Halt { summary, stacks }));
        }
        halt(self, Reason::TooSlow)
    }

    /// Returns the next thread to run in our own real process, or ends the simulation if there is
    /// none. If threads of programs are ahead of it in the ready queue, this runs them first.
    fn pick(mut self) -> (Self, ThreadId) {
        // If every thread waits, a thread outside the simulation may hold a lock, such as one of
        // the allocator's. Its wake-up would not reach the simulation, so the futexes are polled
        // for a while before this counts as a deadlock.
        const DEADLOCK_POLLS: u32 = 20;
        const POLL_INTERVAL: Duration = Duration::from_millis(25);

        for _ in 0..DEADLOCK_POLLS {
            loop {
                if self.kernel.is_snapshot_due() {
                    self = self.offer_snapshot();
                }
                let Some(next) = self.kernel.next_thread() else { break };
                let programs = &self.kernel.programs;
                if programs.find(next).is_none() && !programs.workers.busy.contains_key(&next) {
                    return (self, next);
                }
                self = self.run_program(next);
            }

            std::thread::sleep(POLL_INTERVAL);
            self.kernel.wake_changed_futexes(|address, expected| {
                let word = std::ptr::with_exposed_provenance_mut::<u32>(address.0);
                // SAFETY: a thread is blocked in `futex` on this word, so it is aligned and still
                // allocated. Other threads access a futex word only atomically, and a relaxed load
                // of this size is allowed even if the memory is read-only.
                unsafe { AtomicU32::from_ptr(word) }.load(Ordering::Relaxed) != expected
            });
        }
        halt(self, Reason::Deadlock)
    }

    /// Stops the simulation while the thread that has started it decides about a snapshot.
    pub(super) fn offer_snapshot(mut self) -> Self {
        self.kernel.programs.offers.calls = self.kernel.programs.calls.len();
        let gate = self.threads[current()].gate.clone();
        // SAFETY: the other simulated threads are suspended, and this one parks in the kernel.
        unsafe { statics::load(ImageId::TEST) };
        drop(self);
        report(Event::Offer(current()));
        resume(&gate)
    }

    /// Blocks this thread until a channel is woken, or until the deadline.
    pub(super) fn wait(mut self, channels: &[Channel], deadline: Option<u64>) -> Self {
        self.kernel.block(current(), channels, deadline);
        self.switch()
    }
}

/// Does nothing. `tribunal debug` has a breakpoint here, to stop at each preemption.
#[unsafe(no_mangle)]
#[inline(never)]
pub(super) extern "C" fn tribunal_preempts() {
    std::hint::black_box(());
}

/// Parks this real thread until its gate opens.
fn resume(gate: &Gate) -> Locked {
    gate.pass();
    // An exiting thread returns its stack and its arena to the C library. Wait for that, or later
    // addresses would depend on a race.
    let exiting = EXITING.swap(0, Ordering::Relaxed);
    while exiting != 0 && raw::signal_thread(exiting, 0) {
        std::thread::yield_now();
    }
    take_turn()
}

/// Records that this thread runs now.
fn take_turn() -> Locked {
    let mut simulation = Locked::new();
    simulation.running = current();

    let thread = &mut simulation.threads[current()];
    // SAFETY: the other simulated threads are suspended, and the watcher is the harness's.
    unsafe { statics::load(thread.image) };
    if fibers::are_on() {
        thread.id = RUNNING.load(Ordering::Relaxed);
    } else if thread.id == 0 {
        thread.id = raw::thread_id();
    }
    RUNNING.store(thread.id, Ordering::Relaxed);
    simulation
}

/// Runs `body` on this thread, as the first thread of a new simulation.
pub(super) fn run_first<T>(mut kernel: Kernel, body: impl FnOnce() -> T) -> T {
    CURRENT.set(kernel.spawn(Id::TEST));
    kernel.next_thread();
    let first = RealThread { id: raw::thread_id(), ..RealThread::default() };
    kernel.scheduler.threads[current()].host_id = first.id;
    RUNNING.store(first.id, Ordering::Relaxed);
    let simulation = Simulation { kernel, threads: vec![first], running: current() };
    *Locked::new().0 = Some(Box::new(simulation));

    let is_first = true;
    begin(is_first);
    let result = body();
    select(REAL);
    statics::forget_thread();
    result
}

/// Starts to simulate this thread's calls. A fiber shares the traps of the first thread.
fn begin(is_first: bool) {
    let is_real = is_first || !fibers::are_on();
    if is_real && let Err(error) = super::traps::enable_on_this_thread(is_first) {
        halt(Locked::new(), Reason::Failure(format!("cannot trap raw system calls: {error}")));
    }
    statics::adopt_thread();
    select(SIMULATED);
    if let Some(hook) = THREAD_HOOK.get() {
        hook();
    }
}

/// A thread's start routine. `pthread_exit` unwinds through it.
pub(super) type Routine = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;

/// The arguments that `create` passes to a new thread.
struct Launch {
    thread: ThreadId,
    gate: Arc<Gate>,
    routine: Routine,
    argument: *mut c_void,
}

/// Creates a simulated thread, and returns 0 or an error number.
///
/// # Safety
/// As for `pthread_create`.
pub(super) unsafe fn create(
    inside: &InKernel,
    handle: *mut pthread_t,
    attributes: *const pthread_attr_t,
    routine: Routine,
    argument: *mut c_void,
) -> c_int {
    let mut simulation = inside.lock();
    let own = (simulation.machine(), simulation.threads[current()].image);
    let (machine, image) = SPAWN_ON.take().unwrap_or(own);
    // The kernel learns of the thread only once that exists. A new thread first waits for its turn.
    let thread = simulation.kernel.scheduler.threads.len();
    let gate = Arc::<Gate>::default();
    let launch = Box::into_raw(Box::new(Launch { thread, gate: gate.clone(), routine, argument }));
    // SAFETY: the caller vouches for `handle` and `attributes`, and `run` expects this box.
    let create = || unsafe {
        real!(pthread_create(
            handle => *mut pthread_t, attributes => *const pthread_attr_t, run => Routine,
            launch.cast() => *mut c_void
        ) -> c_int)
    };
    let (error, fiber) =
        if fibers::are_on() { fibers::create(thread, create) } else { (create(), None) };

    // Invalid attributes fail on every host. Other errors depend on its load, and end the run.
    if error == libc::EINVAL {
        // SAFETY: no thread has started `run`, so the box is still ours.
        drop(unsafe { Box::from_raw(launch) });
        let is_counted = false;
        steps::plan(&mut simulation, is_counted);
        return error;
    }
    if error != 0 {
        let error = std::io::Error::from_raw_os_error(error);
        halt(simulation, Reason::Failure(format!("the host cannot create a thread: {error}")));
    }

    // SAFETY: `pthread_create` has just initialized it.
    let handle = unsafe { *handle };
    assert_eq!(simulation.kernel.spawn(machine), thread, "the lock has been held since");
    if machine == simulation.machine() {
        simulation.kernel.inherit(current(), thread);
    }
    let fiber = fiber.unwrap_or_default();
    simulation.threads.resize_with(thread, RealThread::default);
    let real = RealThread { gate, fiber, handle: Some(handle), id: 0, call: None, image };
    simulation.threads.push(real);

    let mut clock = 0;
    // SAFETY: the thread has not had a turn, so its handle is valid, and `clock` is local.
    unsafe { libc::pthread_getcpuclockid(handle, &raw mut clock) };
    // The id of a thread's CPU clock encodes the thread's id.
    simulation.kernel.scheduler.threads[thread].host_id = !(clock >> 3);

    // To the scheduler, creating a thread is a system call, after which the new one may run first.
    let is_counted = simulation.kernel.begin_call(current(), libc::SYS_clone, [0; 6]);
    if is_counted {
        simulation = simulation.preempt(AFTER_CALL);
    }
    steps::plan(&mut simulation, is_counted);
    0
}

/// The start routine of every simulated thread but the first.
///
/// # Safety
/// `launch` must come from `Box::<Launch>::into_raw`, and belong to this thread.
unsafe extern "C-unwind" fn run(launch: *mut c_void) -> *mut c_void {
    // SAFETY: the caller vouches for it. The box is freed only once this thread has its turn.
    let launch = unsafe { Box::from_raw(launch.cast::<Launch>()) };
    CURRENT.set(launch.thread);

    // A fiber runs only when it is its turn. The calls that glibc has made to start it were
    // intercepted, which ends here. A real thread must first wait at its gate.
    let simulation = if fibers::are_on() {
        fibers::select(REAL);
        take_turn()
    } else {
        resume(&launch.gate)
    };
    drop(simulation.preempt(BEFORE_CALL));

    let Launch { routine, argument, .. } = *launch;
    drop(launch);
    finish_in_round(1);
    let is_first = false;
    begin(is_first);

    if let Some(inside) = InKernel::enter() {
        // The start of a thread begins a stretch, as a counted call does.
        let is_counted = true;
        steps::plan(&mut inside.lock(), is_counted);
    }
    steps::resume();
    // SAFETY: the caller of `pthread_create` vouched for both.
    unsafe { routine(argument) }
}

/// Makes this thread leave the simulation after its other thread-local destructors have run.
///
/// The C library runs the destructors of thread-local keys in up to four rounds. Our destructor
/// registers itself again in each round, and acts only in the last.
fn finish_in_round(round: usize) {
    const ROUNDS: usize = 4;
    static KEY: OnceLock<libc::pthread_key_t> = OnceLock::new();
    extern "C" fn destructor(round: *mut c_void) {
        if round.addr() < ROUNDS { finish_in_round(round.addr() + 1) } else { finish() }
    }
    let key = *KEY.get_or_init(|| {
        let mut key = 0;
        // SAFETY: the pointer is to a local key, and the destructor ignores what its value points
        // to.
        let error = unsafe { libc::pthread_key_create(&raw mut key, Some(destructor)) };
        assert_eq!(error, 0, "a thread-local key is available");
        key
    });
    // SAFETY: the key was created above and is never deleted.
    unsafe { libc::pthread_setspecific(key, std::ptr::without_provenance(round)) };
}

/// Ends this simulated thread, and wakes the next.
fn finish() {
    select(REAL);
    statics::forget_thread();
    let mut simulation = Locked::new();
    simulation.kernel.end_thread(current());
    let (simulation, next) = simulation.pick();

    if fibers::are_on() {
        let [ours, theirs] = [current(), next].map(|thread| simulation.threads[thread].fiber);
        drop(simulation);
        // SAFETY: this is a destructor in its last round, and `next` is live and does not run.
        return unsafe { fibers::exit(ours, theirs) };
    }

    let gate = simulation.threads[next].gate.clone();
    EXITING.store(simulation.threads[current()].id, Ordering::Relaxed);
    drop(simulation);
    gate.open();
}

/// Waits until the simulated thread with this handle has ended.
pub(super) fn await_end(inside: &InKernel, handle: pthread_t) {
    let mut simulation = inside.lock();
    let threads = &mut simulation.threads;
    let Some(thread) = threads.iter().rposition(|thread| thread.handle == Some(handle)) else {
        return;
    };
    threads[thread].handle = None;
    while simulation.kernel.scheduler.threads[thread].status != Status::Ended {
        simulation = simulation.wait(&[Channel::Thread(thread)], None);
    }
}

/// Gives the harness access to the kernel. Does not return if `action` kills the calling thread.
pub(crate) fn with_kernel<T>(action: impl FnOnce(&mut Kernel) -> T) -> T {
    let inside = InKernel::enter().expect("the calling thread is part of a simulation");
    let mut simulation = inside.lock();
    let result = super::entry::guarded(|| action(&mut simulation.kernel));
    match result {
        // A killed thread is never scheduled again.
        Ok(_) if simulation.kernel.scheduler.threads[current()].status == Status::Killed => loop {
            simulation = simulation.switch();
        },
        Ok(result) => result,
        Err(reason) => halt(simulation, reason),
    }
}

/// Prepares for the end of a machine's process. See `Kernel::settle`.
pub(crate) fn settle(machine: Id) {
    if let Some(inside) = InKernel::enter() {
        drop(inside.lock().settle(machine));
    }
}
