//! A handle to a program's real process.

use crate::os::footprint::{self, NO_PROCESS};
use crate::os::raw;
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A process that is killed when this is dropped. `drop` waits until it has ended: its threads
/// could otherwise take a wake-up that is meant for the next users of their slots.
///
/// Usually it is our child, and only `drop` reaps it, so its id is not reused until then. A process
/// that comes from a snapshot is *adopted*: another process reaps it, so we signal it by a pidfd.
pub(super) struct Child(Mutex<(i32, Option<OwnedFd>)>);

impl Child {
    pub(super) fn new(id: i32) -> Self {
        footprint::replace(NO_PROCESS, id);
        Self(Mutex::new((id, None)))
    }

    fn lock(&self) -> MutexGuard<'_, (i32, Option<OwnedFd>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn id(&self) -> i32 {
        self.lock().0
    }

    pub(super) fn is_adopted(&self) -> bool {
        self.lock().1.is_some()
    }

    /// Makes this the handle of a live process, and leaves the previous one alone.
    pub(super) fn adopt(&self, id: i32) -> io::Result<()> {
        // SAFETY: the call takes no pointers.
        let fd = unsafe { raw::syscall(libc::SYS_pidfd_open, [id as usize, 0, 0, 0, 0, 0]) };
        if fd < 0 {
            return Err(io::Error::from_raw_os_error(-fd as i32));
        }
        footprint::replace(self.id(), id);
        // SAFETY: the descriptor has just been opened, and nothing else owns it.
        *self.lock() = (id, Some(unsafe { OwnedFd::from_raw_fd(fd as i32) }));
        Ok(())
    }

    /// Returns how the process has ended, if it has, without reaping it.
    pub(super) fn status(&self) -> Option<ExitStatus> {
        let (id, pidfd) = &*self.lock();
        if let Some(pidfd) = pidfd {
            // Only its parent learns the real status.
            return (poll(pidfd, 0) > 0).then(|| ExitStatus::from_raw(libc::SIGKILL));
        }
        let flags = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT | libc::__WALL;
        // SAFETY: all zeros is a valid `siginfo_t`, which the call fills in if the child has ended.
        let (pid, code, status) = unsafe {
            let mut info: libc::siginfo_t = std::mem::zeroed();
            libc::waitid(libc::P_PID, *id as u32, &raw mut info, flags);
            (info.si_pid(), info.si_code, info.si_status())
        };
        let shift = if code == libc::CLD_EXITED { 8 } else { 0 };
        (pid != 0).then(|| ExitStatus::from_raw(status << shift))
    }
}

/// Waits up to `timeout_ms` for a process to end, or without a limit if that is negative. Returns 1
/// if it has ended.
fn poll(pidfd: &OwnedFd, timeout_ms: i32) -> i32 {
    let mut fd = libc::pollfd { fd: pidfd.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    // SAFETY: the pointer is to one local `pollfd`.
    unsafe { libc::poll(&raw mut fd, 1, timeout_ms) }
}

impl Drop for Child {
    fn drop(&mut self) {
        let (id, pidfd) = &*self.lock();
        footprint::replace(*id, NO_PROCESS);
        let (number, target) = match pidfd {
            Some(pidfd) => (libc::SYS_pidfd_send_signal, pidfd.as_raw_fd()),
            None => (libc::SYS_kill, *id),
        };
        // SAFETY: the call is given no memory.
        unsafe { raw::syscall(number, [target as usize, libc::SIGKILL as usize, 0, 0, 0, 0]) };
        let wait = || match pidfd {
            Some(pidfd) => poll(pidfd, -1),
            // SAFETY: the call is given no memory.
            None => unsafe { libc::waitpid(*id, std::ptr::null_mut(), libc::__WALL) },
        };
        while wait() < 0 && raw::errno() == libc::EINTR {}
    }
}

#[cfg(test)]
mod tests {
    use super::Child;
    use std::process::Command;

    #[test]
    fn an_adopted_process_has_ended_once_it_is_dropped() {
        for _ in 0..20 {
            let mut process = Command::new("sleep").arg("60").spawn().expect("`sleep` starts");
            let child = Child::new(process.id() as i32);
            child.adopt(child.id()).expect("a pidfd");
            drop(child);
            assert!(process.try_wait().expect("a status").is_some());
        }
    }
}
