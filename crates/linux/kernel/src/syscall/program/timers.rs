//! Calls on the timers that send signals.

use super::signals::check_queue;
use crate::clock::Clock;
use crate::errno::{SysResult, fail, unsupported};
use crate::memory::{Addr, Timeval, plain};
use crate::program::signals::Info;
use crate::program::timers::{Timer, interval_timer};
use crate::signal::MAX_SIGNAL;
use crate::syscall::Call;
use crate::syscall::special::TimerSpec;
use crate::syscall::time::find_timer_clock;
use crate::timerfd::Setting;

plain! {
    /// `struct itimerval`.
    struct IntervalTimer { interval: Timeval, value: Timeval }
}

impl From<Setting> for IntervalTimer {
    fn from(Setting { value, interval }: Setting) -> Self {
        let value = Timeval::from_nanos(value.next_multiple_of(1000));
        Self { interval: Timeval::from_nanos(interval), value }
    }
}

plain! {
    /// The start of `struct sigevent`.
    struct SignalEvent { value: u64, signal: i32, notify: i32, thread: i32 }
}

/// Returns the id of a timer of `setitimer`, which is created on its first use.
fn find_interval_timer(call: &mut Call<'_>, which: i32) -> SysResult<i32> {
    let (signal, clock) = match which {
        libc::ITIMER_REAL => (libc::SIGALRM, Clock::Monotonic),
        libc::ITIMER_VIRTUAL => (libc::SIGVTALRM, Clock::ProcessCpu(call.pid())),
        libc::ITIMER_PROF => (libc::SIGPROF, Clock::ProcessCpu(call.pid())),
        _ => return fail(libc::EINVAL),
    };
    let (id, timer) =
        (interval_timer(which), Timer::new(Some(Info::from_kernel(signal)), None, clock));
    call.process().timers.entry(id).or_insert(timer);
    Ok(id)
}

/// Sets a timer of `setitimer`, and returns its previous setting.
fn set_interval_timer(call: &mut Call<'_>, which: i32, new: Setting) -> SysResult<Setting> {
    let id = find_interval_timer(call, which)?;
    let previous = call.kernel.get_program_timer(call.pid(), id);
    call.kernel.set_program_timer(call.pid(), id, new, false);
    Ok(previous.unwrap_or(Setting::DISARMED))
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn alarm(call: &mut Call<'_>, seconds: u32) -> SysResult {
    use crate::memory::SECOND;
    let new = Setting { value: u64::from(seconds) * SECOND, interval: 0 };
    let left = set_interval_timer(call, libc::ITIMER_REAL, new)?.value;
    Ok((left.saturating_add(SECOND / 2) / SECOND).max(u64::from(left > 0)) as usize)
}

pub(crate) fn setitimer(call: &mut Call<'_>, which: i32, new: Addr, old: Addr) -> SysResult {
    let IntervalTimer { interval, value } = call.memory.get_optional(new)?.unwrap_or_default();
    let new = Setting { value: value.to_nanos()?, interval: interval.to_nanos()? };
    let previous = set_interval_timer(call, which, new)?;
    call.memory.put_optional(old, &IntervalTimer::from(previous))?;
    Ok(0)
}

pub(crate) fn getitimer(call: &mut Call<'_>, which: i32, current: Addr) -> SysResult {
    let id = find_interval_timer(call, which)?;
    let setting = call.kernel.get_program_timer(call.pid(), id);
    call.memory.put(current, &IntervalTimer::from(setting.unwrap_or(Setting::DISARMED)))?;
    Ok(0)
}

pub(crate) fn timer_create(call: &mut Call<'_>, clock: i32, event: Addr, to: Addr) -> SysResult {
    let (clock, pid, id) = (find_timer_clock(call, clock)?, call.pid(), call.process().next_timer);
    if matches!(clock, Clock::ProcessCpu(other) if other != pid) {
        return unsupported("timer_create on another process's CPU clock");
    }
    let (value, signal, notify) = (id as u64, libc::SIGALRM, libc::SIGEV_SIGNAL);
    let default = SignalEvent { value, signal, notify, thread: 0 };
    let SignalEvent { value, signal, notify, thread } =
        call.memory.get_optional(event)?.unwrap_or(default);
    let info = Info { signal, code: libc::SI_TIMER, source: id as u64, value, ..Info::default() };
    let thread = call.kernel.find_thread(call.here, call.pids().global(thread));
    let timer = match (notify, signal, thread.filter(|thread| call.kernel.pid_of(*thread) == pid)) {
        (libc::SIGEV_NONE, ..) => Timer::new(None, None, clock),
        (libc::SIGEV_SIGNAL | libc::SIGEV_THREAD, 1..=MAX_SIGNAL, _) => {
            Timer::new(Some(info), None, clock)
        }
        (libc::SIGEV_THREAD_ID, 1..=MAX_SIGNAL, Some(thread)) => {
            Timer::new(Some(info), Some(thread), clock)
        }
        _ => return fail(libc::EINVAL),
    };
    check_queue(call, pid)?;
    call.memory.put(to, &id)?;
    let process = call.process();
    process.timers.insert(id, timer);
    process.next_timer += 1;
    Ok(0)
}

fn setting(call: &mut Call<'_>, id: i32) -> SysResult<Setting> {
    let setting = call.kernel.get_program_timer(call.pid(), id).filter(|_| id >= 0);
    setting.map_or(fail(libc::EINVAL), Ok)
}

pub(crate) fn timer_settime(
    call: &mut Call<'_>,
    id: i32,
    flags: i32,
    new: Addr,
    old: Addr,
) -> SysResult {
    let previous = setting(call, id)?;
    let Some(TimerSpec { interval, value }) = call.memory.get_optional(new)? else {
        return fail(libc::EINVAL);
    };
    let new = Setting { value: value.to_nanos()?, interval: interval.to_nanos()? };
    call.kernel.set_program_timer(call.pid(), id, new, flags & libc::TIMER_ABSTIME != 0);
    call.memory.put_optional(old, &TimerSpec::from(previous))?;
    Ok(0)
}

pub(crate) fn timer_gettime(call: &mut Call<'_>, id: i32, current: Addr) -> SysResult {
    let setting = setting(call, id)?;
    call.memory.put(current, &TimerSpec::from(setting))?;
    Ok(0)
}

pub(crate) fn timer_getoverrun(call: &mut Call<'_>, id: i32) -> SysResult {
    setting(call, id)?;
    Ok(call.process().timers[&id].overruns as usize)
}

pub(crate) fn timer_delete(call: &mut Call<'_>, id: i32) -> SysResult {
    setting(call, id)?;
    call.kernel.delete_timers(call.pid(), |other| other == id);
    Ok(0)
}
