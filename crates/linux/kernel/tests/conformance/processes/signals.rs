//! Tests signals and the timers that send them.
//!
//! `compare` runs a body on Linux and in the simulation, and asserts that both return the same.
//! `see!` records values for that comparison. Some calls are invalid on purpose, such as those with
//! signal 99 or timer 9, so that their errors are compared too.

use super::cpu::{fault, skip_fault};
use super::{TICK, c, pipe, read_byte, see, spawn, wait, write_byte, zeroed};
use crate::program::compare;
use libc::{SA_RESTART, SIGALRM, SIGUSR1, SIGUSR2, siginfo_t, sigset_t, timespec, ucontext_t};
use std::ptr::{null, null_mut};
use std::sync::Mutex;
use std::sync::atomic::{AtomicI32, Ordering::SeqCst};
use std::thread::{scope, sleep};

type Handler = extern "C" fn(i32, &mut siginfo_t, &mut ucontext_t);

/// The signal number and the `si_code` of each call of [`note`].
static HANDLED: Mutex<Vec<(i32, i32)>> = Mutex::new(Vec::new());

pub(super) extern "C" fn note(signal: i32, info: &mut siginfo_t, _: &mut ucontext_t) {
    HANDLED.lock().unwrap().push((signal, info.si_code));
}

/// Takes the signals that [`note`] has recorded since the last call.
pub(super) fn handled() -> Vec<(i32, i32)> {
    HANDLED.lock().unwrap().drain(..).collect()
}

pub(super) fn handle(signal: i32, handler: Handler, flags: i32) {
    // Reserve space now, because `note` must not allocate inside a signal handler.
    HANDLED.lock().unwrap().reserve(100);
    let sa_sigaction = handler as usize;
    let sa_flags = flags | libc::SA_SIGINFO;
    let action = libc::sigaction { sa_sigaction, sa_flags, ..zeroed() };
    c!(sigaction(signal, &action, null_mut())).unwrap();
}

pub(super) fn set(signals: &[i32]) -> sigset_t {
    let mut set = zeroed();
    signals.iter().for_each(|signal| _ = c!(sigaddset(&mut set, *signal)));
    set
}

/// Blocks exactly these signals, and unblocks all others.
pub(super) fn block(signals: &[i32]) {
    c!(sigprocmask(libc::SIG_SETMASK, &set(signals), null_mut())).unwrap();
}

/// Runs `call` while `SIGALRM` arrives every 200 ms. The timer repeats, in case the first signal
/// arrives before the call blocks.
fn alarmed<T>(call: impl FnOnce() -> T) -> T {
    let repeat = |tv_usec| {
        let it_value = libc::timeval { tv_sec: 0, tv_usec };
        let timer = libc::itimerval { it_value, it_interval: it_value };
        c!(setitimer(libc::ITIMER_REAL, &timer, null_mut())).unwrap();
    };
    repeat(200_000);
    let result = call();
    repeat(0);
    result
}

#[isolated::test]
fn a_handler_interrupts_or_restarts_a_call() {
    static WRITER: AtomicI32 = AtomicI32::new(0);
    extern "C" fn feed(_: i32, _: &mut siginfo_t, _: &mut ucontext_t) {
        write_byte(WRITER.load(SeqCst)).ok();
    }
    compare(|_| {
        let (mut seen, [reader, writer]) = (Vec::new(), pipe());
        let long = timespec { tv_sec: 100, tv_nsec: 500_000_000 };
        let mut left = zeroed();
        handle(SIGALRM, note, 0);
        see!(seen, alarmed(|| read_byte(reader)), handled());
        see!(seen, alarmed(|| c!(write(writer, vec![0_u8; 1 << 20].as_ptr().cast(), 1 << 20))));
        handle(SIGALRM, note, SA_RESTART);
        see!(seen, alarmed(|| c!(nanosleep(&long, &mut left))), (90..=100).contains(&left.tv_sec));
        see!(seen, alarmed(|| c!(poll(null_mut(), 0, -1))), alarmed(|| c!(pause())), handled());
        let [reader, writer] = pipe();
        WRITER.store(writer, SeqCst);
        handle(SIGALRM, feed, SA_RESTART);
        see!(seen, alarmed(|| read_byte(reader)));
        seen
    });
}

#[isolated::test]
fn blocked_signals_wait_and_merge() {
    compare(|_| {
        let mut seen = Vec::new();
        let mut pending = set(&[]);
        let own = std::process::id() as i32;
        let queued = libc::SIGRTMIN();
        let mut info = zeroed::<siginfo_t>();
        let now = zeroed();
        [SIGUSR1, SIGUSR2, queued].into_iter().for_each(|signal| handle(signal, note, 0));
        block(&[SIGUSR1, SIGUSR2, queued]);
        [queued, SIGUSR2, SIGUSR1]
            .repeat(2)
            .into_iter()
            .for_each(|signal| _ = c!(kill(own, signal)));
        see!(seen, handled(), c!(sigpending(&mut pending)), c!(sigismember(&pending, SIGUSR2)));
        see!(seen, block(&[]), handled(), block(&[SIGUSR1]));
        see!(seen, c!(raise(SIGUSR1)), c!(sigsuspend(&set(&[]))), handled());
        see!(
            seen,
            c!(raise(SIGUSR1)),
            handled(),
            c!(ppoll(null_mut(), 0, null(), &set(&[]))),
            handled()
        );
        see!(
            seen,
            c!(raise(SIGUSR1)),
            c!(sigtimedwait(&set(&[SIGUSR1]), &mut info, &now)),
            info.si_signo
        );
        see!(seen, c!(sigtimedwait(&set(&[SIGUSR1]), &mut info, &now)), block(&[SIGALRM]));
        see!(seen, alarmed(|| c!(sigwaitinfo(&set(&[SIGALRM]), &mut info))), info.si_code);
        handle(SIGUSR1, note, libc::SA_RESETHAND);
        see!(
            seen,
            wait(spawn(|| (c!(raise(SIGUSR1)), c!(raise(SIGUSR1)), 0).2)),
            c!(kill(own, 99))
        );
        seen
    });
}

#[isolated::test]
fn a_signal_goes_to_a_thread_that_has_not_blocked_it() {
    static TAKER: AtomicI32 = AtomicI32::new(0);
    extern "C" fn take(_: i32, _: &mut siginfo_t, _: &mut ucontext_t) {
        TAKER.store(c!(gettid()).unwrap() as i32, SeqCst);
    }
    compare(|_| {
        handle(SIGUSR1, take, 0);
        scope(|scope| {
            let other = scope.spawn(|| {
                while TAKER.load(SeqCst) == 0 {
                    sleep(TICK);
                }
                c!(gettid()) == Ok(TAKER.load(SeqCst).into())
            });
            block(&[SIGUSR1]);
            let own = std::process::id() as i32;
            (c!(kill(own, SIGUSR1)), other.join().unwrap(), c!(syscall(libc::SYS_tkill, own, 0)))
        })
    });
}

#[isolated::test]
fn children_and_broken_pipes_send_signals() {
    compare(|_| {
        let (mut seen, [reader, writer]) = (Vec::new(), pipe());
        handle(libc::SIGCHLD, note, SA_RESTART);
        handle(libc::SIGPIPE, note, 0);
        see!(seen, wait(spawn(|| 1)), handled(), c!(close(reader)), write_byte(writer), handled());
        let (socket, _) = std::os::unix::net::UnixStream::pair().unwrap();
        let send = |flags| {
            c!(send(std::os::fd::AsRawFd::as_raw_fd(&socket), c"a".as_ptr().cast(), 1, flags))
        };
        see!(seen, send(libc::MSG_NOSIGNAL), handled(), send(0), handled());
        c!(signal(libc::SIGPIPE, libc::SIG_DFL)).unwrap();
        see!(seen, wait(spawn(|| write_byte(writer).map_or(1, |_| 2))), handled());
        seen
    });
}

#[isolated::test]
fn a_handler_on_its_own_stack_can_repair_a_fault() {
    static FLAGS: AtomicI32 = AtomicI32::new(0);
    extern "C" fn skip(signal: i32, info: &mut siginfo_t, context: &mut ucontext_t) {
        let mut stack: libc::stack_t = zeroed();
        c!(sigaltstack(null(), &mut stack)).unwrap();
        FLAGS.store(stack.ss_flags, SeqCst);
        note(signal, info, context);
        // SAFETY: a fault has an address.
        skip_fault(context, unsafe { info.si_addr() } as u64 + 1);
    }
    compare(|_| {
        let mut seen = Vec::new();
        let memory = vec![0_u8; 1 << 16].leak();
        let stack = |ss_size| libc::stack_t { ss_sp: memory.as_ptr() as _, ss_flags: 0, ss_size };
        see!(
            seen,
            c!(sigaltstack(&stack(1), null_mut())),
            c!(sigaltstack(&stack(1 << 16), null_mut()))
        );
        handle(libc::SIGSEGV, skip, libc::SA_ONSTACK);
        see!(seen, fault(), handled(), FLAGS.load(SeqCst));
        see!(seen, wait(spawn(|| (block(&[libc::SIGSEGV]), fault(), 0).2)));
        seen
    });
}

#[isolated::test]
fn timers_expire_and_repeat() {
    compare(|_| {
        let mut seen = Vec::new();
        let mut timer = null_mut();
        let mut info = zeroed::<siginfo_t>();
        let mut alarm = zeroed::<libc::itimerval>();
        let mut current = zeroed::<libc::itimerspec>();
        see!(seen, c!(alarm(100)), c!(getitimer(libc::ITIMER_REAL, &mut alarm)));
        see!(seen, alarm.it_value.tv_sec > 90, wait(spawn(|| c!(alarm(0)).unwrap() as i32)));
        see!(seen, c!(alarm(0)).unwrap() > 90, c!(setitimer(9, &alarm, null_mut())));
        block(&[SIGALRM]);
        let tick = timespec { tv_sec: 0, tv_nsec: 1_000_000 };
        let setting = libc::itimerspec { it_value: tick, it_interval: tick };
        see!(seen, c!(timer_create(libc::CLOCK_MONOTONIC, null_mut(), &mut timer)));
        see!(seen, c!(timer_settime(timer, libc::TIMER_ABSTIME, &setting, null_mut())));
        for _ in 0..3 {
            see!(seen, c!(sigwaitinfo(&set(&[SIGALRM]), &mut info)), info.si_code);
        }
        see!(seen, c!(timer_gettime(timer, &mut current)), current.it_interval.tv_nsec);
        see!(seen, c!(timer_delete(timer)), c!(timer_delete(timer)));
        seen
    });
}

#[isolated::test]
fn queued_signals_keep_their_order_and_their_values() {
    compare(|_| {
        let mut seen = Vec::new();
        let own = std::process::id() as i32;
        let first = libc::SIGRTMIN();
        let value = |number: usize| libc::sigval { sival_ptr: number as _ };
        block(&[SIGUSR1, first, first + 1]);
        for (index, signal) in [first + 1, first, SIGUSR1].repeat(2).into_iter().enumerate() {
            see!(seen, c!(sigqueue(own, signal, value(index))));
        }
        see!(seen, c!(pthread_sigqueue(libc::pthread_self(), first + 1, value(9))));
        let all = set(&[SIGUSR1, first, first + 1]);
        let mut info = zeroed::<siginfo_t>();
        while let Ok(signal) = c!(sigtimedwait(&all, &mut info, &zeroed())) {
            // SAFETY: a queued signal has a value.
            see!(seen, signal, info.si_code, unsafe { info.si_value() }.sival_ptr);
        }
        see!(seen, c!(sigqueue(own, 99, value(0))), c!(sigqueue(i32::MAX, 0, value(0))));
        // The kernel's signal set has 8 bytes, so a size of 4 is invalid.
        see!(seen, c!(syscall(libc::SYS_rt_sigprocmask, libc::SIG_BLOCK, &all, 0_usize, 4_usize)));
        seen
    });
}

#[isolated::test]
fn a_thread_id_stands_for_its_process() {
    compare(|_| {
        let probe = || {
            let tid = c!(gettid()).unwrap() as i32;
            (c!(kill(tid, 0)), c!(getpgid(tid)) == c!(getpgid(0)), c!(setpgid(tid, 0)))
        };
        scope(|scope| scope.spawn(probe).join().unwrap())
    });
}

#[isolated::test]
fn the_parent_death_signal_follows_the_thread_that_forked() {
    compare(|_| {
        let [ready, is_ready] = pipe();
        let fork = || {
            let child = spawn(|| {
                c!(prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL)).unwrap();
                write_byte(is_ready).unwrap();
                c!(sleep(30)).map_or(1, |_| 0)
            });
            read_byte(ready).map(|_| child).unwrap()
        };
        wait(scope(|scope| scope.spawn(fork).join().unwrap()))
    });
}
