//! Threads, locks, clocks and signals.

use crate::harness::{compare, known_gap};
use std::io::Error;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, Ordering::SeqCst};
use std::sync::{Condvar, Mutex, mpsc};
use std::thread::{scope, sleep};
use std::time::Duration;

const TICK: Duration = Duration::from_millis(5);

fn errno(result: impl Into<i64>) -> Option<i32> {
    (result.into() < 0).then(|| Error::last_os_error().raw_os_error()).flatten()
}

fn monotonic() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[isolated::test]
fn a_thread_with_an_impossible_stack_is_refused_and_others_still_start() {
    let results = compare(|_| {
        [usize::MAX, 1 << 20].map(|size| {
            let spawned = std::thread::Builder::new().stack_size(size).spawn(|| sleep(TICK));
            spawned.map(|thread| thread.join().is_ok()).map_err(|error| error.raw_os_error())
        })
    });
    assert_eq!(results, [Err(Some(libc::EINVAL)), Ok(true)]);
}

#[isolated::test]
fn pthread_locks_exclude_and_condition_variables_wake() {
    let (count, timed_out) = compare(|_| {
        static mut LOCK: libc::pthread_mutex_t = libc::PTHREAD_MUTEX_INITIALIZER;
        static mut CHANGED: libc::pthread_cond_t = libc::PTHREAD_COND_INITIALIZER;
        let count = AtomicU32::new(0);
        // SAFETY: the statics are initialized, and the lock is held for every wait and unlock.
        let add = || unsafe {
            libc::pthread_mutex_lock(&raw mut LOCK);
            let before = count.load(SeqCst);
            sleep(TICK);
            count.store(before + 1, SeqCst);
            libc::pthread_cond_broadcast(&raw mut CHANGED);
            libc::pthread_mutex_unlock(&raw mut LOCK);
        };
        // SAFETY: as above.
        scope(|scope| unsafe {
            (0..3).for_each(|_| drop(scope.spawn(add)));
            libc::pthread_mutex_lock(&raw mut LOCK);
            while count.load(SeqCst) < 3 {
                libc::pthread_cond_wait(&raw mut CHANGED, &raw mut LOCK);
            }
            let past = libc::timespec { tv_sec: libc::time(null_mut()), tv_nsec: 0 };
            let result = libc::pthread_cond_timedwait(&raw mut CHANGED, &raw mut LOCK, &past);
            libc::pthread_mutex_unlock(&raw mut LOCK);
            (count.load(SeqCst), result)
        })
    });
    assert_eq!((count, timed_out), (3, libc::ETIMEDOUT));
}

#[isolated::test]
fn futex_reports_errors() {
    compare(|_| {
        let word = AtomicU32::new(1);
        let futex = |operation: i32, value: u32, tv_nsec: i64| {
            let time = libc::timespec { tv_sec: 0, tv_nsec };
            // SAFETY: both pointers are to locals.
            let result = unsafe { libc::syscall(libc::SYS_futex, &word, operation, value, &time) };
            (result, errno(result))
        };
        let (wait, wake) = (libc::FUTEX_WAIT, libc::FUTEX_WAKE);
        [futex(wait, 0, 1), futex(wait, 1, 1000), futex(wait, 1, -1), futex(wake, 1, 0)]
    });
}

#[isolated::test]
fn timed_waits_take_their_time() {
    let waited = compare(|_| {
        let took = |wait: &dyn Fn()| {
            let start = monotonic();
            wait();
            monotonic() - start >= TICK
        };
        let (lock, changed, (_sender, receiver)) =
            (Mutex::new(()), Condvar::new(), mpsc::channel::<()>());
        [
            took(&|| sleep(TICK)),
            took(&|| drop(changed.wait_timeout_while(lock.lock().unwrap(), TICK, |()| true))),
            took(&|| _ = receiver.recv_timeout(TICK)),
            took(&|| _ = rustix::thread::nanosleep(&TICK.try_into().unwrap())),
        ]
    });
    assert_eq!(waited, [true; 4]);
}

#[isolated::test]
fn spinning_on_a_clock_or_a_yield_lets_others_run() {
    compare(|_| {
        // SAFETY: `time` accepts null.
        let spins: [fn(); 3] =
            [std::thread::yield_now, || _ = monotonic(), || _ = unsafe { libc::time(null_mut()) }];
        for spin in spins {
            let done = AtomicBool::new(false);
            scope(|scope| {
                scope.spawn(|| (sleep(TICK), done.store(true, SeqCst)));
                while !done.load(SeqCst) {
                    spin();
                }
            });
        }
    });
}

#[isolated::test]
fn clock_calls_report_errors() {
    // SAFETY: every pointer is null or to a local.
    compare(|_| unsafe {
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 2_000_000_000 };
        [
            errno(libc::nanosleep(&time, null_mut())),
            Some(libc::clock_nanosleep(libc::CLOCK_MONOTONIC, 0, &time, null_mut())),
            errno(libc::clock_gettime(99, &mut time)),
            errno(libc::syscall(libc::SYS_clock_gettime, libc::CLOCK_MONOTONIC, 0_usize)),
            errno(libc::clock_getres(libc::CLOCK_REALTIME, null_mut())),
        ]
    });
}

#[isolated::test]
fn destructors_of_thread_locals_can_wake_other_threads() {
    compare(|_| {
        thread_local!(static KEPT: std::cell::Cell<Option<mpsc::Sender<()>>> = Default::default());
        let (sender, receiver) = mpsc::channel();
        scope(|scope| {
            scope.spawn(|| KEPT.set(Some(sender)));
            receiver.recv().is_err()
        })
    });
}

#[isolated::test]
fn threads_have_distinct_ids_in_one_process() {
    compare(|_| {
        let ids = || (rustix::process::getpid(), rustix::thread::gettid());
        let other = scope(|scope| scope.spawn(ids).join().unwrap());
        let same_as_libc = ids().0.as_raw_nonzero().get() as u32 == std::process::id();
        (ids().0 == other.0, ids().1 == other.1, same_as_libc)
    });
}

#[isolated::test]
fn a_raised_signal_waits_until_it_is_unblocked() {
    let seen = compare(|_| {
        static HANDLED: AtomicI32 = AtomicI32::new(0);
        extern "C" fn handle(signal: i32) {
            HANDLED.store(signal, SeqCst);
        }
        // SAFETY: the handler only stores to an atomic, and the set is local.
        unsafe {
            libc::signal(libc::SIGUSR1, handle as *const () as usize);
            let mut set = std::mem::zeroed();
            libc::sigaddset(&mut set, libc::SIGUSR1);
            libc::pthread_sigmask(libc::SIG_BLOCK, &set, null_mut());
            libc::raise(libc::SIGUSR1);
            let blocked = HANDLED.swap(0, SeqCst);
            libc::pthread_sigmask(libc::SIG_UNBLOCK, &set, null_mut());
            (blocked, HANDLED.swap(0, SeqCst))
        }
    });
    assert_eq!(seen, (0, libc::SIGUSR1));
}

#[isolated::test]
fn child_processes_are_a_gap() {
    known_gap("a closure cannot start a process", |_| {
        std::process::Command::new("true").status().is_ok()
    });
}

#[isolated::test]
fn interval_timers_are_a_gap() {
    // SAFETY: `alarm(0)` only cancels a timer.
    known_gap("a closure gets no asynchronous signals", |_| unsafe { libc::alarm(0) });
}

fn read_clock(clock: i32) -> Option<Duration> {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the pointer is to a local.
    let failed = errno(unsafe { libc::clock_gettime(clock, &mut time) }).is_some();
    (!failed).then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

#[isolated::test]
fn a_thread_uses_cpu_time_only_while_it_runs() {
    let seen = compare(|_| {
        let mut own = 0;
        // SAFETY: the thread is alive, and the pointer is to a local.
        unsafe { libc::pthread_getcpuclockid(libc::pthread_self(), &mut own) };
        let used = || read_clock(libc::CLOCK_THREAD_CPUTIME_ID).unwrap();
        let start = used();
        sleep(40 * TICK);
        let asleep = used() - start;
        while used() < start + TICK {}
        let from_outside = scope(|scope| scope.spawn(|| read_clock(own)).join().unwrap());
        [
            asleep < 20 * TICK,
            from_outside >= Some(start + TICK),
            read_clock(!0x7ff_ffff << 3 | 6).is_none(),
        ]
    });
    assert_eq!(seen, [true; 3]);
}

#[isolated::test]
fn scheduling_attributes_read_back_and_are_inherited() {
    fn probe() -> impl PartialEq + std::fmt::Debug + Send {
        // SAFETY: the calls affect only these threads, and every pointer is to a local.
        unsafe {
            let (mut cores, mut param): (libc::cpu_set_t, libc::sched_param) = std::mem::zeroed();
            let (len, own) = (size_of_val(&cores), libc::pthread_self());
            let mut seen = vec![errno(libc::sched_setaffinity(0, len, &cores))];
            libc::sched_getaffinity(0, len, &mut cores);
            let last = (0..1024).rfind(|core| libc::CPU_ISSET(*core, &cores)).unwrap();
            libc::CPU_ZERO(&mut cores);
            libc::CPU_SET(last, &mut cores);
            seen.extend([
                Some(libc::pthread_setaffinity_np(own, len, &cores)),
                errno(libc::sched_getaffinity(i32::MAX, len, &mut { cores })),
                errno(libc::setpriority(libc::PRIO_PROCESS, 0, 100)),
                errno(libc::sched_setscheduler(0, libc::SCHED_BATCH, &param)),
                errno(libc::sched_setscheduler(0, libc::SCHED_FIFO, &param)),
                errno(libc::prctl(libc::PR_SET_TIMERSLACK, 1234_usize)),
            ]);
            param.sched_priority = 1;
            seen.push(errno(libc::sched_setparam(0, &param)));
            let inherited = || {
                libc::sched_getaffinity(0, len, &mut cores);
                let (nice, slack) = (libc::getpriority(0, 0), libc::prctl(libc::PR_GET_TIMERSLACK));
                let is_pinned = libc::sched_getcpu() == last as i32;
                (libc::CPU_COUNT(&cores), is_pinned, nice, libc::sched_getscheduler(0), slack)
            };
            (seen, scope(|scope| scope.spawn(inherited).join().unwrap()))
        }
    }
    compare(|_| scope(|scope| scope.spawn(probe).join().unwrap()));
}

#[isolated::test]
fn invalid_flags_are_errors() {
    // SAFETY: every pointer is null or to a local of the right size.
    compare(|_| unsafe {
        let (word, mut buffer, null) = (AtomicU32::new(0), [0_u64; 32], 0_usize);
        let futex = |at: usize, operation: i32| {
            errno(libc::syscall(libc::SYS_futex, at, operation, 1, null, null, 0))
        };
        let (at, to) = (word.as_ptr() as usize, buffer.as_mut_ptr());
        [
            futex(at + 1, libc::FUTEX_WAKE),
            futex(at, libc::FUTEX_WAIT | libc::FUTEX_CLOCK_REALTIME),
            futex(at, libc::FUTEX_WAIT_BITSET),
            errno(libc::getrandom(to.cast(), 1, 64) as i64),
            errno(libc::getrusage(7, to.cast())),
            errno(libc::getpgid(i32::MAX)),
            errno(libc::getgroups(-1, null_mut())),
            errno(libc::prctl(libc::PR_SET_DUMPABLE, 7_usize)),
            errno(libc::statx(libc::AT_FDCWD, c"/".as_ptr(), 0, 1 << 31, to.cast())),
            Some(libc::clock_nanosleep(libc::CLOCK_MONOTONIC_RAW, 0, to.cast(), null_mut())),
        ]
    });
}

#[isolated::test]
fn real_time_signals_queue_and_a_handler_blocks_its_own_signal() {
    let seen = compare(|_| {
        static DEPTH: AtomicI32 = AtomicI32::new(0);
        static DEEPEST: AtomicI32 = AtomicI32::new(0);
        static RUNS: AtomicI32 = AtomicI32::new(0);
        extern "C" fn handle(signal: i32) {
            DEEPEST.fetch_max(DEPTH.fetch_add(1, SeqCst) + 1, SeqCst);
            if RUNS.fetch_add(1, SeqCst) == 0 {
                // SAFETY: `raise` is async-signal-safe.
                unsafe { (libc::raise(signal), libc::raise(signal)) };
            }
            DEPTH.fetch_sub(1, SeqCst);
        }
        // SAFETY: the handler uses only atomics and `raise`.
        unsafe {
            libc::signal(libc::SIGRTMIN() + 3, handle as *const () as usize);
            libc::raise(libc::SIGRTMIN() + 3);
        }
        (RUNS.swap(0, SeqCst), DEEPEST.swap(0, SeqCst))
    });
    assert_eq!(seen, (3, 1));
}
