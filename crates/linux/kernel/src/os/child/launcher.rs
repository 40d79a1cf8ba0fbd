//! Starts a real process on behalf of a thread that has a seccomp filter.
//!
//! A filter survives `exec`, and that of a simulated thread would trap the loader's own calls. So
//! the thread that has started the simulation, which has no filter, starts the process instead.

use crate::os::raw::{self, Gate};
use std::io;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

/// A command, and the id of its process once it has been started.
struct Launch {
    command: Command,
    result: io::Result<i32>,
}

/// Makes the thread without a filter call [`serve`].
static ALERT: OnceLock<fn()> = OnceLock::new();
static IS_SERVED: Gate = Gate::new();

fn pending() -> MutexGuard<'static, Option<Launch>> {
    static PENDING: Mutex<Option<Launch>> = Mutex::new(None);
    PENDING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes `spawn` delegate all later launches to another thread. `alert` must cause that thread to
/// call [`serve`].
pub(crate) fn delegate(alert: fn()) {
    ALERT.get_or_init(|| alert);
}

/// Starts the process for which a simulated thread is waiting.
pub(crate) fn serve() {
    if let Some(Launch { command, result }) = &mut *pending() {
        *result = start(command);
    }
    IS_SERVED.open();
}

fn start(command: &mut Command) -> io::Result<i32> {
    Ok(command.spawn()?.id() as i32)
}

/// Starts a process, and returns its id. Even if the launch is delegated, the process gets this
/// thread's CPU affinity.
pub(super) fn spawn(mut command: Command) -> io::Result<i32> {
    let Some(alert) = ALERT.get() else { return start(&mut command) };

    // This thread frees the command, so that its heap does not depend on the other's.
    *pending() = Some(Launch { command, result: Err(io::ErrorKind::Interrupted.into()) });
    alert();
    IS_SERVED.pass();
    let id = pending().take().expect("only this thread takes it").result?;

    share_core(id);
    Ok(id)
}

/// Schedules a process like this thread, which makes the switches between the two cheap.
fn share_core(id: i32) {
    let mut cores = [0_u64; 16];
    let len = size_of_val(&cores);
    let cores = cores.as_mut_ptr() as usize;
    let priority = 0_i32;

    // SAFETY: the calls access only `cores` and `priority`, within their sizes. Failure is
    // harmless.
    unsafe {
        raw::syscall(libc::SYS_sched_getaffinity, [0, len, cores, 0, 0, 0]);
        raw::syscall(libc::SYS_sched_setaffinity, [id as usize, len, cores, 0, 0, 0]);

        let policy = libc::SCHED_BATCH as usize;
        let priority = &raw const priority as usize;
        raw::syscall(libc::SYS_sched_setscheduler, [id as usize, policy, priority, 0, 0, 0]);
    }
}
