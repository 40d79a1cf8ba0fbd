//! Runs the simulated threads of this process, one at a time. The running thread switches to its
//! successor's fiber. Without fibers, it wakes its successor's real thread and parks itself.

use super::fibers::{self, Fiber};
use super::simulation::{Event, Reason, halt, report};
use super::stacks::{self, object_at};
use super::steps;
use crate::errno::Stop;
use crate::id::{Id, ThreadId};
use crate::os::is_out_of_time;
use crate::os::raw::{self, Gate, real};
use crate::scheduler::{Channel, Status};
use crate::state::Kernel;
use libc::{c_int, c_void, pthread_attr_t, pthread_t};
use std::cell::Cell;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicI32, AtomicU8, AtomicU32, Ordering, compiler_fence};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

thread_local! {
    // None of these has a destructor, so they work until the very end of a thread.
    static CURRENT: Cell<ThreadId> = const { Cell::new(0) };
    /// 1 while this thread's calls are simulated, and 0 while they are real. Without fibers, the
    /// real kernel reads it too, as the selector of Syscall User Dispatch.
    pub(super) static SELECTOR: AtomicU8 = const { AtomicU8::new(0) };
    /// The machine on which the next thread created by this one will run. `None` means the same
    /// machine as this thread.
    static SPAWN_ON: Cell<Option<Id>> = const { Cell::new(None) };
}

pub(super) static SIMULATION: Mutex<Option<Box<Simulation>>> = Mutex::new(None);
/// The real id of the running thread, which for a fiber is its carrier's.
pub(super) static RUNNING: AtomicI32 = AtomicI32::new(0);
/// The real id of a thread that has left the simulation and may not have exited yet.
static EXITING: AtomicI32 = AtomicI32::new(0);
static THREAD_HOOK: OnceLock<fn()> = OnceLock::new();

pub(super) struct Simulation {
    pub(super) kernel: Kernel,
    /// The real thread behind each simulated one. The entries for programs' threads are unused.
    pub(super) threads: Vec<RealThread>,
    /// The one that runs, or has run last.
    pub(super) running: ThreadId,
    /// The first thread's handle.
    pub(super) first: pthread_t,
}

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
}

/// Proof that this thread is simulated. Until it is dropped, the thread's calls are real.
pub(super) struct InKernel(());

impl InKernel {
    /// Enters the simulated kernel. Returns `None` if this thread is not simulated, or is already
    /// inside it.
    #[inline]
    pub(super) fn enter() -> Option<Self> {
        // SAFETY: only this thread writes to it. An atomic load could have a breakpoint, whose
        // handler calls this function.
        let simulated = SELECTOR.with(|selector| unsafe { selector.as_ptr().read_volatile() }) == 1;
        simulated.then(|| {
            select(0);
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
        select(1);
    }
}

#[inline]
fn select(value: u8) {
    compiler_fence(Ordering::SeqCst);
    // SAFETY: no other thread uses it. It is not an atomic store for the reason in `enter`.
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
    #[inline]
    pub(super) fn preempt(mut self, after: bool) -> Self {
        let logged = self.kernel.log.len();
        if !self.kernel.preempt(current(), after) {
            return self;
        }
        stacks::remember(&self.kernel, logged);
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
        while !is_out_of_time() {
            let summary = match super::entry::guarded(|| self.kernel.step_program(thread)) {
                Ok(Ok(true)) => continue,
                Ok(Ok(false)) => return self,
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
        // A thread outside the simulation may hold a lock, such as one of the allocator's.
        for _ in 0..20 {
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
            std::thread::sleep(Duration::from_millis(25));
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
    fn offer_snapshot(mut self) -> Self {
        self.kernel.programs.offers.calls = self.kernel.programs.calls.len();
        let gate = self.threads[current()].gate.clone();
        drop(self);
        report(Event::Offer(current()));
        resume(&gate)
    }

    /// Blocks this thread until a channel is woken, or until the deadline.
    fn wait(mut self, channels: &[Channel], deadline: Option<u64>) -> Self {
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
    // SAFETY: the call has no preconditions.
    let handle = unsafe { libc::pthread_self() };
    let simulation = Simulation { kernel, threads: vec![first], running: current(), first: handle };
    *Locked::new().0 = Some(Box::new(simulation));
    begin(true);
    let result = body();
    select(0);
    result
}

/// Starts to simulate this thread's calls.
fn begin(is_first: bool) {
    let is_real = is_first || !fibers::are_on();
    if is_real && let Err(error) = super::traps::enable_on_this_thread(is_first) {
        halt(Locked::new(), Reason::Failure(format!("cannot trap raw system calls: {error}")));
    }
    select(1);
    THREAD_HOOK.get().into_iter().for_each(|hook| hook());
}

/// A thread's start routine. `pthread_exit` unwinds through it.
pub(super) type Routine = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;

/// What a new thread needs to start.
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
    let machine = SPAWN_ON.take().unwrap_or(simulation.machine());
    let thread = simulation.kernel.spawn(machine);
    if machine == simulation.machine() {
        simulation.kernel.inherit(current(), thread);
    }
    simulation.threads.resize_with(thread + 1, RealThread::default);
    let gate = simulation.threads[thread].gate.clone();
    let launch = Box::into_raw(Box::new(Launch { thread, gate, routine, argument }));
    // SAFETY: the caller vouches for `handle` and `attributes`, and `run` expects this box.
    let create = || unsafe {
        real!(pthread_create(
            handle => *mut pthread_t, attributes => *const pthread_attr_t, run => Routine,
            launch.cast() => *mut c_void
        ) -> c_int)
    };
    let (error, fiber) =
        if fibers::are_on() { fibers::create(thread, create) } else { (create(), None) };
    simulation.threads[thread].fiber = fiber.unwrap_or_default();
    if error != 0 {
        let error = std::io::Error::from_raw_os_error(error);
        halt(simulation, Reason::Failure(format!("the host cannot create a thread: {error}")));
    }
    // SAFETY: `pthread_create` has just initialized it.
    let handle = unsafe { *handle };
    simulation.threads[thread].handle = Some(handle);
    let mut clock = 0;
    // SAFETY: the thread has not had a turn, so its handle is valid, and `clock` is local.
    unsafe { libc::pthread_getcpuclockid(handle, &raw mut clock) };
    // The id of a thread's CPU clock encodes the thread's id.
    simulation.kernel.scheduler.threads[thread].host_id = !(clock >> 3);
    let is_counted = simulation.kernel.begin_call(current(), libc::SYS_clone, [0; 6]);
    if is_counted {
        simulation = simulation.preempt(true);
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
    // glibc has made its own calls, which a fiber intercepts.
    let simulation = if fibers::are_on() {
        fibers::select(0);
        take_turn()
    } else {
        resume(&launch.gate)
    };
    drop(simulation.preempt(false));
    let (routine, argument) = (launch.routine, launch.argument);
    drop(launch);
    finish_in_round(1);
    begin(false);

    if let Some(inside) = InKernel::enter() {
        steps::plan(&mut inside.lock(), true);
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
    select(0);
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

/// Returns the nanoseconds since the simulation started, or 0 outside a simulation.
pub fn now() -> u64 {
    InKernel::enter().map_or(0, |inside| inside.lock().kernel.now)
}

/// Returns the machine of the calling thread, or `None` outside a simulation.
pub fn here() -> Option<Id> {
    InKernel::enter().map(|inside| inside.lock().machine())
}

/// Runs harness code on a thread of the code under test. The system calls that `action` makes take
/// no virtual time, and are never preempted.
pub fn uninterrupted<T>(action: impl FnOnce() -> T) -> T {
    let shield = |shielded| {
        let inside = InKernel::enter()?;
        let mut simulation = inside.lock();
        Some(std::mem::replace(
            &mut simulation.kernel.scheduler.threads[current()].shielded,
            shielded,
        ))
    };
    let before = shield(true);
    let result = action();
    before.map(shield);
    result
}

/// Returns whether a restarted process seems to depend, through a static, on a thread that its
/// crash killed. The signs are that it waits for a lock in a static, or that it has tried to wake a
/// killed thread.
pub fn is_stuck_on_static() -> bool {
    /// The value of a contended lock, in std and in glibc.
    const CONTENDED: u32 = 2;
    with_kernel(|kernel| {
        let scheduler = &kernel.scheduler;
        let waits_for_lock = |&(channel, id): &(Channel, ThreadId)| {
            let thread = &scheduler.threads[id];
            kernel.machines[thread.machine.0].incarnation > 0
                && thread.futex_value == CONTENDED
                && matches!(channel, Channel::Futex(word) if object_at(word.0).is_some())
        };
        scheduler.woke_killed || scheduler.waiters.iter().any(waits_for_lock)
    })
}

/// Sets a function that runs first on each simulated thread. Only the first call has an effect.
pub fn on_thread_start(hook: fn()) {
    THREAD_HOOK.get_or_init(|| hook);
}

/// Blocks this thread until [`now`] reaches `time`.
pub fn sleep_until(time: u64) {
    let Some(inside) = InKernel::enter() else { return };
    let simulation = inside.lock();
    if simulation.kernel.now < time {
        drop(simulation.wait(&[], Some(time)));
    }
}

/// Passes the simulation to the handler of
/// [`simulate_with_snapshots`](crate::simulate_with_snapshots), without changing its course.
pub fn offer_snapshot() {
    let Some(inside) = InKernel::enter() else { return };
    let simulation = inside.lock();
    if simulation.kernel.config.snapshots {
        drop(simulation.offer_snapshot());
    }
}

/// Starts a thread on a machine, and restores the machine's power.
///
/// # Panics
/// If the calling thread is not part of a simulation.
pub fn start(machine: Id, main: impl FnOnce() + Send + 'static) {
    start_with(machine, std::thread::Builder::new(), main);
}

/// Like [`start`], for a thread with settings such as a name.
///
/// # Panics
/// As [`start`] does.
pub fn start_with(machine: Id, thread: std::thread::Builder, main: impl FnOnce() + Send + 'static) {
    with_kernel(|kernel| kernel.boot(machine));
    SPAWN_ON.set(Some(machine));
    drop(thread.spawn(main).expect("a failure has ended the simulation"));
}

/// Waits for a process to exit. Returns its machine, and its status if that is known. Returns
/// `None` once [`now`] has reached the deadline.
pub fn exited(deadline: Option<u64>) -> Option<(Id, Option<i32>)> {
    wait_for(Channel::Exit, |_| deadline, |kernel| kernel.exits.pop_front())
}

/// Waits until a thread stops at a trigger, and returns the number in the trigger's `Action::Stop`.
/// Stopped threads resume when a later call finds no more stops to report. Returns `None` once
/// [`now`] has reached the deadline, or after an [`interrupt`](crate::control::interrupt).
pub fn next_stop(deadline: impl Into<Option<u64>>) -> Option<usize> {
    InKernel::enter()?.lock().kernel.triggers.deadline = deadline.into();
    wait_for(
        Channel::Stop,
        |kernel| kernel.triggers.deadline,
        |kernel| {
            let stop = kernel.triggers.stops.pop_front();
            if stop.is_none() {
                kernel.wake_all(Channel::Resume);
            }
            (stop.is_some() || std::mem::take(&mut kernel.triggers.is_interrupted)).then_some(stop)
        },
    )?
}

fn wait_for<T>(
    channel: Channel,
    deadline: impl Fn(&Kernel) -> Option<u64>,
    poll: impl Fn(&mut Kernel) -> Option<T>,
) -> Option<T> {
    let inside = InKernel::enter()?;
    let mut simulation = inside.lock();
    loop {
        let (result, deadline) = (poll(&mut simulation.kernel), deadline(&simulation.kernel));
        if result.is_some() || deadline.is_some_and(|deadline| simulation.kernel.now >= deadline) {
            return result;
        }
        simulation = simulation.wait(&[channel], deadline);
    }
}
