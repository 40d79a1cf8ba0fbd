//! Clocks, sleeping, and randomness.

use super::{calls, room_at};
use crate::machine::{For, Id};
use crate::threads::{Held, Wait, wait};
use libc::{c_int, c_long, c_uint, c_void, clockid_t, size_t, ssize_t, time_t, timespec, timeval};

const SECOND: u64 = 1_000_000_000;

/// Nanoseconds as the C library writes them.
fn spec(nanos: u64) -> timespec {
    timespec { tv_sec: (nanos / SECOND) as time_t, tv_nsec: (nanos % SECOND) as c_long }
}

pub(super) fn nanos(time: &timespec) -> u64 {
    (time.tv_sec.max(0) as u64).saturating_mul(SECOND).saturating_add(time.tv_nsec.max(0) as u64)
}

/// What a clock of this machine shows; none if there is no such clock.
fn clock(id: clockid_t) -> Option<u64> {
    let mut kernel = Held::now();
    let wall = matches!(id, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE);
    match wall {
        true => kernel.read_wall_clock(),
        false => kernel.call(),
    }
    let now = kernel.now;
    let test = kernel.here() == Id(0);
    kernel.uses.wall |= wall && !test;
    kernel.uses.clock |= !wall && !test;
    let machine = kernel.machine();
    match id {
        _ if wall => Some(machine.clock.wall(now)),
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_BOOTTIME => Some(machine.monotonic(now)),
        // What a thread has worked is different each time.
        libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => Some(now),
        _ => None,
    }
}

/// When a clock of this machine shows that.
pub(super) fn when(kernel: &mut Held, id: clockid_t, shown: u64) -> u64 {
    let now = kernel.now;
    let machine = kernel.machine();
    match id {
        libc::CLOCK_REALTIME => {
            let left = shown.saturating_sub(machine.clock.wall(now));
            machine.after(now, left)
        }
        _ => machine.when(shown),
    }
}

fn sleep_for(nanos: u64) {
    let mut kernel = Held::now();
    let now = kernel.now;
    let until = kernel.machine().after(now, nanos);
    drop(wait(kernel, Wait::Time, Some(until)));
}

/// The next random bytes of this machine.
pub(super) fn random(bytes: &mut [u8]) {
    let mut kernel = Held::now();
    let here = kernel.here();
    let mut dice = kernel.dice(here, For::Programs);
    for part in bytes.chunks_mut(8) {
        part.copy_from_slice(&dice.bits().to_le_bytes()[..part.len()]);
    }
}

calls! {
    fn clock_gettime(id: clockid_t, time: *mut timespec) -> c_int {
        let shown = spec(clock(id)?);
        // SAFETY: see `calls`.
        unsafe { *time = shown };
        Some(Ok(0))
    }

    fn gettimeofday(time: *mut timeval, _zone: *mut c_void) -> c_int {
        let timespec { tv_sec, tv_nsec } = spec(clock(libc::CLOCK_REALTIME)?);
        // SAFETY: see `calls`.
        unsafe { *time = timeval { tv_sec, tv_usec: tv_nsec / 1000 } };
        Some(Ok(0))
    }

    fn time(time: *mut time_t) -> time_t {
        let shown = spec(clock(libc::CLOCK_REALTIME)?).tv_sec;
        if !time.is_null() {
            // SAFETY: see `calls`.
            unsafe { *time = shown };
        }
        Some(Ok(shown))
    }

    fn nanosleep(time: *const timespec, _left: *mut timespec) -> c_int {
        // SAFETY: see `calls`.
        sleep_for(nanos(unsafe { &*time }));
        Some(Ok(0))
    }

    fn usleep(micros: c_uint) -> c_int {
        sleep_for(u64::from(micros) * 1000);
        Some(Ok(0))
    }

    fn getrandom(buffer: *mut c_void, length: size_t, _flags: c_uint) -> ssize_t {
        // SAFETY: see `calls`.
        random(unsafe { room_at(buffer.cast(), length) });
        Some(Ok(length as ssize_t))
    }

    fn getentropy(buffer: *mut c_void, length: size_t) -> c_int {
        // SAFETY: see `calls`.
        random(unsafe { room_at(buffer.cast(), length) });
        Some(Ok(0))
    }
}

/// This one answers with an error's number.
///
/// # Safety
/// As `clock_nanosleep` of the C library.
// SAFETY: see `calls`.
#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn clock_nanosleep(
    id: clockid_t,
    flags: c_int,
    time: *const timespec,
    left: *mut timespec,
) -> c_int {
    if let Some(_inside) = crate::threads::Inside::enter() {
        // SAFETY: see `calls`.
        let time = nanos(unsafe { &*time });
        if flags & libc::TIMER_ABSTIME == 0 {
            sleep_for(time);
        } else {
            let mut kernel = Held::now();
            let until = when(&mut kernel, id, time);
            drop(wait(kernel, Wait::Time, Some(until)));
        }
        return 0;
    }
    crate::real::real!(clock_nanosleep(
        id => clockid_t, flags => c_int, time => *const timespec, left => *mut timespec
    ) -> c_int)
}
