//! Threads, and how they wait for each other: Rust's locks, channels and parked threads all do it
//! by the system call `futex`, which they reach through `syscall`.

use super::time::{nanos, random, when};
use super::{Answer, calls, room_at};
use crate::machine::Id;
use crate::real::real;
use crate::threads::{Gate, Held, Inside, Wait, begin, end, exit as exit_process, wait, yield_now};
use libc::{c_int, c_long, c_uint, c_void, pid_t, pthread_attr_t, pthread_t, size_t, timespec};
use std::sync::{Arc, OnceLock};

type Start = extern "C" fn(*mut c_void) -> *mut c_void;

/// What a new thread needs to begin.
struct Birth {
    thread: usize,
    gate: Arc<Gate>,
    start: Start,
    argument: *mut c_void,
}

/// What a thread of a simulation does: it waits for its turn, and says when it has ended.
extern "C" fn live(birth: *mut c_void) -> *mut c_void {
    // SAFETY: `pthread_create` below made it of a box, for this thread alone.
    let Birth { thread, gate, start, argument } = *unsafe { Box::from_raw(birth.cast::<Birth>()) };
    begin(thread, &gate);
    drop(gate);
    // SAFETY: the key is valid, and any value but null lets its destructor run.
    unsafe { libc::pthread_setspecific(last(), std::ptr::dangling::<c_void>()) };
    crate::threads::THREAD_HOOK.get().into_iter().for_each(|hook| hook());
    start(argument)
}

/// A key whose destructor ends a thread: the C library calls it after those of thread-locals.
fn last() -> libc::pthread_key_t {
    static KEY: OnceLock<libc::pthread_key_t> = OnceLock::new();
    extern "C" fn destroy(_: *mut c_void) {
        end();
    }
    *KEY.get_or_init(|| {
        let mut key = 0;
        // SAFETY: the key is written to, and the destructor may run on any thread.
        let failed = unsafe { libc::pthread_key_create(&raw mut key, Some(destroy)) };
        assert_eq!(failed, 0, "there is a key");
        key
    })
}

/// # Safety
/// As `pthread_create` of the C library.
// SAFETY: see `calls`. It answers with an error's number.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn pthread_create(
    handle: *mut pthread_t,
    attributes: *const pthread_attr_t,
    start: Start,
    argument: *mut c_void,
) -> c_int {
    let Some(_inside) = Inside::enter() else {
        return real!(pthread_create(
            handle => *mut pthread_t, attributes => *const pthread_attr_t, start => Start,
            argument => *mut c_void
        ) -> c_int);
    };
    last();
    let (thread, gate) = Held::now().born();
    let birth = Box::into_raw(Box::new(Birth { thread, gate, start, argument }));
    let failed = real!(pthread_create(
        handle => *mut pthread_t, attributes => *const pthread_attr_t, live => Start,
        birth.cast() => *mut c_void
    ) -> c_int);
    if failed == 0 {
        // SAFETY: see `calls`: it has just been written to.
        Held::now().named(thread, unsafe { *handle });
    } else {
        Held::now().stillborn();
        // SAFETY: no thread has it.
        drop(unsafe { Box::from_raw(birth) });
    }
    failed
}

/// # Safety
/// As `pthread_join` of the C library.
// SAFETY: see `calls`. It answers with an error's number.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn pthread_join(handle: pthread_t, value: *mut *mut c_void) -> c_int {
    if let Some(_inside) = Inside::enter() {
        let mut kernel = Held::now();
        if let Some(thread) = kernel.joined(handle) {
            while !kernel.has_ended(thread) {
                (kernel, _) = wait(kernel, Wait::End(thread), None);
            }
        }
    }
    real!(pthread_join(handle => pthread_t, value => *mut *mut c_void) -> c_int)
}

macro_rules! ends {
    ($($name:ident)*) => {$(
        /// A process on trial ends alone.
        ///
        /// # Safety
        /// As the C library's.
        // SAFETY: see `calls`.
        #[unsafe(no_mangle)]
        pub(super) unsafe extern "C" fn $name(status: c_int) -> ! {
            if let Some(_inside) = Inside::enter() {
                let kernel = Held::now();
                if kernel.here() != Id(0) {
                    exit_process(kernel, status);
                }
            }
            real!($name(status => c_int) -> !)
        }
    )*};
}
ends! { exit _exit }

/// The same, for a process that has given itself up.
///
/// # Safety
/// As the C library's.
// SAFETY: see `calls`.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn abort() -> ! {
    if let Some(_inside) = Inside::enter() {
        let kernel = Held::now();
        if kernel.here() != Id(0) {
            exit_process(kernel, 128 + libc::SIGABRT);
        }
    }
    real!(abort() -> !)
}

/// `futex`: none if it is asked for something that only C libraries ask for.
fn futex(address: usize, op: c_int, value: u32, more: c_long, other: usize) -> Answer<c_long> {
    let mut kernel = Held::now();
    kernel.call();
    let clock = if op & libc::FUTEX_CLOCK_REALTIME > 0 {
        libc::CLOCK_REALTIME
    } else {
        libc::CLOCK_MONOTONIC
    };
    let op = op & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
    match op {
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
            let word = address as *const std::sync::atomic::AtomicU32;
            // SAFETY: who waits at an address has a word there.
            let there = unsafe { &*word }.load(std::sync::atomic::Ordering::SeqCst);
            if there != value {
                return Some(Err(libc::EAGAIN));
            }
            let time = more as *const timespec;
            // SAFETY: it is null, or a time.
            let time = unsafe { time.as_ref() }.map(nanos);
            let until = time.map(|time| {
                if op == libc::FUTEX_WAIT_BITSET {
                    return when(&mut kernel, clock, time);
                }
                let now = kernel.now;
                kernel.machine().after(now, time)
            });
            let (_, woken) = wait(kernel, Wait::Futex(address), until);
            Some(if woken { Ok(0) } else { Err(libc::ETIMEDOUT) })
        }
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
            Some(Ok(kernel.wake(Wait::Futex(address), value as usize) as c_long))
        }
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            let woken = kernel.wake(Wait::Futex(address), value as usize);
            Some(Ok((woken + kernel.requeue(address, other, more as usize)) as c_long))
        }
        _ => None,
    }
}

calls! {
    // It takes as many arguments as its call needs, at most these. All are words, and stand where
    // they would stand in a function of a fixed number of them.
    fn syscall(
        number: c_long, a: c_long, b: c_long, c: c_long, d: c_long, e: c_long, f: c_long
    ) -> c_long {
        match number {
            libc::SYS_futex => futex(a as usize, b as c_int, c as u32, d, e as usize),
            libc::SYS_getrandom => {
                // SAFETY: see `calls`: a buffer and its length.
                random(unsafe { room_at(a as *mut u8, b as usize) });
                Some(Ok(b))
            }
            _ => None,
        }
    }

    // The same in each run, and no process of the real system has it: nobody else can be meant.
    fn getpid() -> pid_t {
        const MOST: pid_t = 1 << 22;
        Some(Ok(MOST + 1 + Held::now().here().0 as pid_t))
    }

    fn sched_yield() -> c_int {
        let mut kernel = Held::now();
        kernel.call();
        drop(yield_now(kernel));
        Some(Ok(0))
    }

    // Every machine has two cores, whatever this one has.
    fn sched_getaffinity(_process: c_int, size: size_t, mask: *mut libc::cpu_set_t) -> c_int {
        // SAFETY: see `calls`: a mask of that size.
        let bytes = unsafe { room_at(mask.cast::<u8>(), size) };
        bytes.fill(0);
        *bytes.first_mut()? = 0b11;
        Some(Ok(0))
    }

    fn sleep(seconds: c_uint) -> c_int {
        let mut kernel = Held::now();
        let now = kernel.now;
        let until = kernel.machine().after(now, u64::from(seconds) * 1_000_000_000);
        drop(wait(kernel, Wait::Time, Some(until)));
        Some(Ok(0))
    }
}
