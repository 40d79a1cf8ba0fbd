//! Tests the features that only a separate program has: processes, signals, timers and its own
//! address space.

mod aio;
mod children;
mod containers;
#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
#[cfg_attr(not(target_arch = "aarch64"), path = "x86_64.rs")]
mod cpu;
mod jobs;
mod limits;
mod locks;
mod memory;
mod privileges;
mod semaphores;
mod servers;
mod signals;
#[cfg(target_arch = "x86_64")]
mod spins;
mod timers;

use crate::harness::see;
use std::io::Error;
use std::time::Duration;

/// A short wait, which lets another thread or process reach its blocking call.
const TICK: Duration = Duration::from_millis(20);

/// Makes a C call, and returns its result or its error number.
macro_rules! c {
    ($function:ident($($argument:expr),* $(,)?)) => {
        // SAFETY: the tests pass pointers to live values of the sizes that they state, or null, and
        // install only handlers that are safe where they run.
        $crate::processes::checked(unsafe { libc::$function($($argument),*) } as i64)
    };
}
use c;

fn checked(result: i64) -> Result<i64, i32> {
    if result == -1 { Err(Error::last_os_error().raw_os_error().unwrap()) } else { Ok(result) }
}

/// Returns a C struct that is filled with zeros.
fn zeroed<T: Copy>() -> T {
    // SAFETY: the tests use this only for C structs, which have no invalid values.
    unsafe { std::mem::zeroed() }
}

/// Forks a child that exits with the result of `main`, and returns its id.
fn spawn(main: impl FnOnce() -> i32) -> i32 {
    match c!(fork()).unwrap() {
        // SAFETY: `_exit` has no preconditions.
        0 => unsafe { libc::_exit(main()) },
        child => child as i32,
    }
}

/// Waits for a child, and returns its status without the flag for a core dump.
fn wait(child: i32) -> i32 {
    let mut status = 0;
    while c!(waitpid(child, &mut status, 0)) == Err(libc::EINTR) {}
    status & !0x80
}

fn pipe() -> [i32; 2] {
    let mut fds = [0; 2];
    c!(pipe(fds.as_mut_ptr())).unwrap();
    fds
}

fn read_byte(fd: i32) -> Result<i64, i32> {
    c!(read(fd, [0_u8].as_mut_ptr().cast(), 1))
}

fn write_byte(fd: i32) -> Result<i64, i32> {
    c!(write(fd, [0_u8].as_ptr().cast(), 1))
}
