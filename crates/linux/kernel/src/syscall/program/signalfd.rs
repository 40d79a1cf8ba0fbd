//! `signalfd`, which delivers a program's signals as data.

use crate::descriptor::Kind;
use crate::errno::{Errno, SysResult, fail};
use crate::memory::{Addr, Plain as _, plain};
use crate::program::signals::Info;
use crate::readiness::READABLE;
use crate::signal::bit;
use crate::syscall::Call;
use crate::syscall::special::open_anonymous;

/// The size of `struct signalfd_siginfo`.
const RECORD_SIZE: usize = 128;

plain! {
    /// The start of `struct signalfd_siginfo`.
    struct Record {
        signal: i32, errno: i32, code: i32, pid: u32, uid: u32, fd: i32, timer: u32, band: u32,
        overruns: u32, trap: u32, status: i32, int: i32, pointer: u64,
    }
}

impl From<Info> for Record {
    fn from(Info { signal, errno, code, source, value, .. }: Info) -> Self {
        let (low, high, int) = (source as u32, (source >> 32) as u32, value as i32);
        let base = Self { signal, errno, code, ..Self::default() };
        match code {
            libc::SI_TIMER => Self { timer: low, overruns: high, int, pointer: value, ..base },
            1.. if signal == libc::SIGCHLD => Self { pid: low, uid: high, status: int, ..base },
            1..libc::SI_KERNEL => Self { band: low, fd: int, ..base },
            _ => Self { pid: low, uid: high, int, pointer: value, ..base },
        }
    }
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn signalfd(call: &mut Call<'_>, fd: i32, set: Addr, len: usize) -> SysResult {
    signalfd4(call, fd, set, len, 0)
}

pub(crate) fn signalfd4(
    call: &mut Call<'_>,
    fd: i32,
    set: Addr,
    len: usize,
    flags: i32,
) -> SysResult {
    if len != u64::SIZE || flags & !(libc::SFD_CLOEXEC | libc::SFD_NONBLOCK) != 0 {
        return fail(libc::EINVAL);
    }
    let set = call.memory.get::<u64>(set)? & !(bit(libc::SIGKILL) | bit(libc::SIGSTOP));
    if fd == -1 {
        return open_anonymous(call, Kind::SignalFd(set), flags);
    }
    let file = call.kernel.descriptors.resolve(fd)?;
    let Kind::SignalFd(mask) = &mut call.kernel.descriptors.file(file)?.kind else {
        return fail(libc::EINVAL);
    };
    *mask = set;
    call.kernel.notify(file, READABLE);
    Ok(fd as usize)
}

/// Takes as many of the caller's pending signals in `set` as fit into `len` bytes.
pub(crate) fn read_signals(call: &mut Call<'_>, set: u64, len: usize) -> Result<Vec<u8>, Errno> {
    let signals = std::iter::from_fn(|| call.kernel.take_signal(call.thread, set));
    let mut bytes = Vec::new();
    for info in signals.take(len / RECORD_SIZE) {
        let mut record = [0; RECORD_SIZE];
        Record::from(info).encode(&mut record[..Record::SIZE]);
        bytes.extend(record);
    }
    match len {
        ..RECORD_SIZE => fail(libc::EINVAL),
        _ if bytes.is_empty() => fail(libc::EAGAIN),
        _ => Ok(bytes),
    }
}
