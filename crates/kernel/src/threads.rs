//! Simulated threads. One runs at a time, until it waits, and the schedule is deterministic. When
//! all threads wait, the clock moves to the next event.

use crate::Config;
use crate::calls::{self, files::Opened};
use crate::log::Log;
use crate::machine::{Id, Machine};
use crate::net::{Net, Parcel};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use world::Uses;

/// What a call costs in time, so that a program that waits by asking for the time sees it pass.
const CALL: u64 = 200;

/// How often the wall clock can be read at one instant before time passes.
const FREE_WALL_READS: u64 = 1000;

/// No thread of a simulation.
const NOBODY: usize = usize::MAX;

thread_local! {
    /// Which thread of the simulation this is. Without a destructor, it can be asked to the very
    /// end of a thread.
    static ME: Cell<usize> = const { Cell::new(NOBODY) };
    /// The kernel itself is at work on this thread: its calls are for the real one.
    static INSIDE: Cell<bool> = const { Cell::new(false) };
}

static KERNEL: Mutex<Option<Box<Kernel>>> = Mutex::new(None);

/// Runs first on each new simulated thread.
pub(crate) static THREAD_HOOK: OnceLock<fn()> = OnceLock::new();

/// One simulation at a time in a process.
static TURN: Mutex<()> = Mutex::new(());

/// Everything of one simulation. Only the thread that runs looks at it.
pub(crate) struct Kernel {
    pub(crate) now: u64,
    pub(crate) config: Config,
    pub(crate) machines: Vec<Machine>,
    pub(crate) net: Net,
    pub(crate) log: Log,
    pub(crate) uses: Uses,
    /// Processes that have ended themselves, and with which status.
    pub(crate) exits: VecDeque<(Id, i32)>,
    /// What descriptors name on machines' disks.
    pub(crate) files: BTreeMap<libc::c_int, Opened>,
    /// Descriptors of `/dev/urandom` and its like.
    pub(crate) random: BTreeSet<libc::c_int>,
    threads: Vec<Thread>,
    ready: VecDeque<usize>,
    events: BTreeMap<(u64, u64), Event>,
    /// Numbers events and waits, in the order in which they came.
    count: u64,
    /// The time of the last read of the wall clock, and the number of reads at that time.
    wall_reads: (u64, u64),
}

/// What happens by itself at some time.
pub(crate) enum Event {
    /// A thread has waited long enough.
    Timeout(usize),
    /// Something may have arrived at that end of a connection.
    Arrive(usize),
    /// A datagram arrives.
    Parcel(Parcel),
}

/// What a thread waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Wait {
    /// Only for time to pass.
    Time,
    /// That somebody wakes who waits at an address.
    Futex(usize),
    /// That something changes at a socket, or that a poll has something to tell.
    Socket(usize),
    /// That something changes at any socket.
    Sockets,
    /// That a thread ends.
    End(usize),
    /// That a process ends itself.
    Exit,
}

struct Thread {
    machine: Id,
    /// Which life of its machine it belongs to.
    life: u32,
    gate: Arc<Gate>,
    waits: Option<(Wait, u64)>,
    timeout: Option<(u64, u64)>,
    timed_out: bool,
    handle: Option<libc::pthread_t>,
    ended: bool,
}

/// Where a thread stands that does not run.
#[derive(Default)]
pub(crate) struct Gate {
    open: Mutex<bool>,
    moved: Condvar,
}

impl Gate {
    fn open(&self) {
        *self.open.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.moved.notify_one();
    }

    fn pass(&self) {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        while !*open {
            open = self.moved.wait(open).unwrap_or_else(PoisonError::into_inner);
        }
        *open = false;
    }
}

/// While it lives, this thread's calls go to the real kernel.
pub(crate) struct Inside(());

impl Inside {
    /// None on a thread of no simulation, and where the kernel is already at work.
    pub(crate) fn enter() -> Option<Self> {
        (ME.get() != NOBODY && !INSIDE.replace(true)).then(|| Self(()))
    }
}

impl Drop for Inside {
    fn drop(&mut self) {
        INSIDE.set(false);
    }
}

/// The kernel, in the hands of the thread that runs.
pub(crate) struct Held(MutexGuard<'static, Option<Box<Kernel>>>);

impl Held {
    /// Only where there is an [`Inside`].
    pub(crate) fn now() -> Self {
        Self(KERNEL.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Deref for Held {
    type Target = Kernel;
    fn deref(&self) -> &Kernel {
        self.0.as_ref().expect("a thread of a simulation runs only while there is one")
    }
}

impl DerefMut for Held {
    fn deref_mut(&mut self) -> &mut Kernel {
        self.0.as_mut().expect("a thread of a simulation runs only while there is one")
    }
}

/// Runs something on this thread as the first one of a simulation, on the first machine.
///
/// All other threads of the simulation stop for good when it returns.
pub fn simulate<T>(config: Config, run: impl FnOnce() -> T) -> T {
    calls::keep();
    stay();
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let mut kernel = Kernel {
        now: 0,
        config,
        machines: Vec::new(),
        net: Net::default(),
        log: Log::default(),
        uses: Uses::default(),
        exits: VecDeque::new(),
        files: BTreeMap::new(),
        random: BTreeSet::new(),
        threads: Vec::new(),
        ready: VecDeque::new(),
        events: BTreeMap::new(),
        count: 0,
        wall_reads: (0, 0),
    };
    kernel.machines.push(Machine::new(std::net::Ipv4Addr::new(10, 1, 255, 255), "test", None));
    let first = kernel.enrol(Id(0));
    *KERNEL.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(kernel));
    // Also after a panic.
    struct Leave;
    impl Drop for Leave {
        fn drop(&mut self) {
            ME.set(NOBODY);
            KERNEL.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
    }
    let _leave = Leave;
    ME.set(first);
    run()
}

/// Keeps this thread, and all that come of it, on the core that it is on: one runs at a time, and
/// the next one begins three times as soon on the same core.
fn stay() {
    // SAFETY: all zeros is an empty set, and the calls only read it.
    unsafe {
        let mut cores: libc::cpu_set_t = std::mem::zeroed();
        let core = usize::try_from(libc::sched_getcpu()).unwrap_or(0);
        libc::CPU_SET(core, &mut cores);
        // Where it may not choose it stays where it is put.
        libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &raw const cores);
    }
}

/// Nanoseconds since the simulation began, on no machine's clock.
pub fn now() -> u64 {
    Inside::enter().map_or(0, |_inside| Held::now().now)
}

/// Returns the machine of the calling thread.
pub fn here() -> Option<Id> {
    Inside::enter().map(|_inside| Held::now().here())
}

/// Sets a function that runs first on each new simulated thread. Only the first call has an effect.
pub fn on_thread_start(hook: fn()) {
    THREAD_HOOK.get_or_init(|| hook);
}

/// Lets this thread wait for that time.
pub fn sleep_until(at: u64) {
    if let Some(_inside) = Inside::enter() {
        let kernel = Held::now();
        if kernel.now < at {
            drop(wait(kernel, Wait::Time, Some(at)));
        }
    }
}

/// Starts a process on a machine, which has power from now on.
#[expect(clippy::disallowed_methods, reason = "threads are what is simulated")]
pub fn start(machine: Id, process: impl FnOnce() + Send + 'static) {
    let before = {
        let Some(_inside) = Inside::enter() else { return };
        let mut kernel = Held::now();
        kernel.machines[machine.0].on = true;
        if let Some(disk) = &mut kernel.machines[machine.0].disk {
            disk.refused = false;
        }
        let me = &mut kernel.threads[ME.get()];
        std::mem::replace(&mut me.machine, machine)
    };
    // A thread stands on the machine of the one that starts it.
    let _running = std::thread::spawn(process);
    let Some(_inside) = Inside::enter() else { return };
    Held::now().threads[ME.get()].machine = before;
}

/// The next process that ends itself, and its status: waits for it.
pub fn exited() -> Option<(Id, i32)> {
    let _inside = Inside::enter()?;
    let mut kernel = Held::now();
    loop {
        if let Some(exit) = kernel.exits.pop_front() {
            return Some(exit);
        }
        (kernel, _) = wait(kernel, Wait::Exit, None);
    }
}

/// The process of this thread ends, and the thread with it.
pub(crate) fn exit(mut kernel: Held, status: i32) -> ! {
    let here = kernel.here();
    kernel.exits.push_back((here, status));
    kernel.end_process(here);
    kernel.wake(Wait::Exit, usize::MAX);
    loop {
        kernel = give_way(kernel);
    }
}

/// Waits until it is woken, or until that time; says whether it was woken.
pub(crate) fn wait(mut kernel: Held, on: Wait, until: Option<u64>) -> (Held, bool) {
    let me = ME.get();
    kernel.count += 1;
    let since = kernel.count;
    let timeout = until.map(|at| kernel.plan(at, Event::Timeout(me)));
    let thread = &mut kernel.threads[me];
    thread.waits = Some((on, since));
    (thread.timeout, thread.timed_out) = (timeout, false);
    let kernel = give_way(kernel);
    let woken = !kernel.threads[me].timed_out;
    (kernel, woken)
}

/// Lets all others run that can.
pub(crate) fn yield_now(mut kernel: Held) -> Held {
    kernel.ready.push_back(ME.get());
    give_way(kernel)
}

/// Lets others run until it is this thread's turn.
fn give_way(mut kernel: Held) -> Held {
    let me = ME.get();
    let next = kernel.turn();
    if next == me {
        return kernel;
    }
    let theirs = kernel.threads[next].gate.clone();
    let mine = kernel.threads[me].gate.clone();
    drop(kernel);
    theirs.open();
    mine.pass();
    Held::now()
}

impl Kernel {
    /// The machine of the thread that runs.
    pub(crate) fn here(&self) -> Id {
        self.threads[ME.get()].machine
    }

    pub(crate) fn machine(&mut self) -> &mut Machine {
        let here = self.here();
        &mut self.machines[here.0]
    }

    /// Charges for a read of the wall clock. Loggers read it for each line, so the first reads at
    /// any instant are free: otherwise a log level would change the run. Only a spin advances time.
    pub(crate) fn read_wall_clock(&mut self) {
        let (at, reads) = self.wall_reads;
        self.wall_reads = (self.now, if at == self.now { reads + 1 } else { 0 });
        if self.wall_reads.1 > FREE_WALL_READS {
            self.now += FREE_WALL_READS * CALL;
        }
    }

    /// A call takes its time.
    pub(crate) fn call(&mut self) {
        self.now += CALL;
    }

    /// Says what happens when; what is returned names the event.
    pub(crate) fn plan(&mut self, at: u64, event: Event) -> (u64, u64) {
        self.count += 1;
        let key = (at.max(self.now), self.count);
        self.events.insert(key, event);
        key
    }

    /// Wakes those who wait for something, the first of them first; says how many.
    pub(crate) fn wake(&mut self, on: Wait, most: usize) -> usize {
        let threads = self.threads.iter().enumerate();
        let waits = threads.filter_map(|(thread, there)| match there.waits {
            Some((what, since)) if what == on => Some((since, thread)),
            _ => None,
        });
        let mut found: Vec<(u64, usize)> = waits.collect();
        found.sort_unstable();
        found.truncate(most);
        for &(_, thread) in &found {
            self.threads[thread].waits = None;
            if let Some(timeout) = self.threads[thread].timeout.take() {
                self.events.remove(&timeout);
            }
            self.ready.push_back(thread);
        }
        found.len()
    }

    /// Moves those who wait at one address to another one; says how many.
    pub(crate) fn requeue(&mut self, from: usize, to: usize, most: usize) -> usize {
        let mut moved = 0;
        for (on, _) in self.threads.iter_mut().filter_map(|thread| thread.waits.as_mut()) {
            if *on == Wait::Futex(from) && moved < most {
                *on = Wait::Futex(to);
                moved += 1;
            }
        }
        moved
    }

    /// Lets time pass until a thread can go on, and says which.
    fn turn(&mut self) -> usize {
        loop {
            self.happen();
            if let Some(next) = self.next() {
                return next;
            }
            let Some((&(at, _), _)) = self.events.first_key_value() else {
                // Nothing will ever happen again. Whoever has started this process sees it end.
                std::process::exit(70);
            };
            self.now = self.now.max(at);
        }
    }

    /// Everything that is due happens.
    fn happen(&mut self) {
        while let Some(next) = self.events.first_entry() {
            if next.key().0 > self.now {
                return;
            }
            match next.remove() {
                Event::Timeout(thread) => {
                    let late = &mut self.threads[thread];
                    (late.waits, late.timeout, late.timed_out) = (None, None, true);
                    self.ready.push_back(thread);
                }
                Event::Arrive(socket) => self.arrive(socket),
                Event::Parcel(parcel) => self.deliver(parcel),
            }
        }
    }

    /// The next thread that can go on: those of a machine that is paused wait, those of a life that
    /// is over never come again.
    fn next(&mut self) -> Option<usize> {
        let (threads, machines) = (&self.threads, &self.machines);
        let machine = |thread: usize| &machines[threads[thread].machine.0];
        self.ready.retain(|thread| threads[*thread].life == machine(*thread).life);
        let at = self.ready.iter().position(|thread| !machine(*thread).paused)?;
        self.ready.remove(at)
    }

    /// A new thread on a machine.
    fn enrol(&mut self, machine: Id) -> usize {
        self.threads.push(Thread {
            machine,
            life: self.machines[machine.0].life,
            gate: Arc::default(),
            waits: None,
            timeout: None,
            timed_out: false,
            handle: None,
            ended: false,
        });
        self.threads.len() - 1
    }

    /// A thread that is being made by the one that runs, and will run after it; and where it waits.
    pub(crate) fn born(&mut self) -> (usize, Arc<Gate>) {
        let thread = self.enrol(self.here());
        self.ready.push_back(thread);
        (thread, self.threads[thread].gate.clone())
    }

    /// There was no room for it after all.
    pub(crate) fn stillborn(&mut self) {
        self.ready.pop_back();
    }

    pub(crate) fn named(&mut self, thread: usize, handle: libc::pthread_t) {
        self.threads[thread].handle = Some(handle);
    }

    /// The thread with that handle, which is from now on nobody's: a later one may have it.
    pub(crate) fn joined(&mut self, handle: libc::pthread_t) -> Option<usize> {
        let thread = self.threads.iter().rposition(|thread| thread.handle == Some(handle))?;
        self.threads[thread].handle = None;
        Some(thread)
    }

    pub(crate) fn has_ended(&self, thread: usize) -> bool {
        self.threads[thread].ended
    }
}

/// The first thing that a new thread does: it waits for its turn.
/// The simulation may have ended before that.
pub(crate) fn begin(thread: usize, gate: &Gate) {
    ME.set(thread);
    if let Some(_inside) = Inside::enter() {
        gate.pass();
    }
}

/// The last thing that a thread does. The next one runs, and it never runs again.
pub(crate) fn end() {
    if let Some(_inside) = Inside::enter() {
        let mut kernel = Held::now();
        let me = ME.replace(NOBODY);
        kernel.threads[me].ended = true;
        kernel.wake(Wait::End(me), usize::MAX);
        let next = kernel.turn();
        let gate = kernel.threads[next].gate.clone();
        drop(kernel);
        gate.open();
    }
}
