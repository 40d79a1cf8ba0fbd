//! The calls that create and control pipes, event counters and timers.

use super::Call;
use crate::descriptor::Kind;
use crate::errno::{SysResult, fail, unsupported};
use crate::eventfd::EventFd;
use crate::id::Id;
use crate::memory::{Addr, Timespec, plain};
use crate::timerfd::{Setting, TimerFd};

/// The flags that all these calls accept, under names such as `EFD_CLOEXEC`.
const OPEN_FLAGS: i32 = libc::O_CLOEXEC | libc::O_NONBLOCK;

plain! {
    /// The two descriptors that `pipe` and `socketpair` return.
    struct FdPair { first: i32, second: i32 }
}

plain! {
    /// `struct itimerspec`.
    struct TimerSpec { interval: Timespec, value: Timespec }
}

impl From<Setting> for TimerSpec {
    fn from(Setting { value, interval }: Setting) -> Self {
        Self { interval: Timespec::from_nanos(interval), value: Timespec::from_nanos(value) }
    }
}

/// Opens a file that has no name.
pub(super) fn open_anonymous(call: &mut Call<'_>, kind: Kind, flags: i32) -> SysResult {
    if flags & !OPEN_FLAGS != 0 {
        return fail(libc::EINVAL);
    }
    call.check_descriptors(1)?;
    let mode = if matches!(kind, Kind::Inotify(_)) { libc::O_RDONLY } else { libc::O_RDWR };
    Ok(call.kernel.descriptors.open(call.here, kind, flags | mode).0 as usize)
}

#[cfg(target_arch = "x86_64")]
pub(super) fn pipe(call: &mut Call<'_>, fds: Addr) -> SysResult {
    pipe2(call, fds, 0)
}

pub(super) fn pipe2(call: &mut Call<'_>, fds: Addr, flags: i32) -> SysResult {
    if flags & !(OPEN_FLAGS | libc::O_DIRECT) != 0 {
        return fail(libc::EINVAL);
    }
    if flags & libc::O_DIRECT != 0 {
        return unsupported("pipe2(O_DIRECT)");
    }
    call.check_descriptors(2)?;
    let [first, second] = call.kernel.open_pipe(call.here, flags);
    call.memory.put(fds, &FdPair { first, second })?;
    Ok(0)
}

#[cfg(target_arch = "x86_64")]
pub(super) fn eventfd(call: &mut Call<'_>, count: u32) -> SysResult {
    eventfd2(call, count, 0)
}

pub(super) fn eventfd2(call: &mut Call<'_>, count: u32, flags: i32) -> SysResult {
    let counter = EventFd { count: count.into(), semaphore: flags & libc::EFD_SEMAPHORE != 0 };
    open_anonymous(call, Kind::EventFd(counter), flags & !libc::EFD_SEMAPHORE)
}

pub(super) fn timerfd_create(call: &mut Call<'_>, clock: i32, flags: i32) -> SysResult {
    let wall = match clock {
        libc::CLOCK_REALTIME => true,
        libc::CLOCK_MONOTONIC | libc::CLOCK_BOOTTIME => false,
        libc::CLOCK_REALTIME_ALARM | libc::CLOCK_BOOTTIME_ALARM => return fail(libc::EPERM),
        _ => return fail(libc::EINVAL),
    };
    if call.here != Id::TEST {
        call.kernel.uses.clock = true;
        call.kernel.uses.wall |= wall;
    }
    open_anonymous(call, Kind::TimerFd(TimerFd::new(call.here, wall)), flags)
}

pub(super) fn timerfd_settime(
    call: &mut Call<'_>,
    fd: i32,
    flags: i32,
    new: Addr,
    old: Addr,
) -> SysResult {
    let TimerSpec { interval, value } = call.memory.get(new)?;
    let setting = Setting { value: value.to_nanos()?, interval: interval.to_nanos()? };
    if flags & !(libc::TFD_TIMER_ABSTIME | libc::TFD_TIMER_CANCEL_ON_SET) != 0 {
        return fail(libc::EINVAL);
    }
    let file = call.kernel.descriptors.resolve(fd)?;
    let previous = call.kernel.set_timerfd(file, setting, flags)?;
    call.memory.put_optional(old, &TimerSpec::from(previous))?;
    Ok(0)
}

pub(super) fn timerfd_gettime(call: &mut Call<'_>, fd: i32, current: Addr) -> SysResult {
    let file = call.kernel.descriptors.resolve(fd)?;
    call.memory.put(current, &TimerSpec::from(call.kernel.get_timerfd(file)?))?;
    Ok(0)
}
