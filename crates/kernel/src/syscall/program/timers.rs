//! Calls on the timers that send signals.

use super::signals::find_thread;
use crate::errno::{SysResult, fail, unsupported};
use crate::memory::{Addr, Timeval, plain};
use crate::program::signals::Info;
use crate::program::timers::{ALARM, Timer};
use crate::signal::MAX_SIGNAL;
use crate::syscall::Call;
use crate::syscall::special::TimerSpec;
use crate::timerfd::Setting;

const DISARMED: Setting = Setting { value: 0, interval: 0 };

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

/// Sets the alarm, and returns its previous setting.
fn set_alarm(call: &mut Call<'_>, setting: Setting) -> Setting {
    let info = Info { signal: libc::SIGALRM, code: libc::SI_KERNEL, ..Info::default() };
    call.process().timers.entry(ALARM).or_insert(Timer::new(Some(info), None, false));
    let previous = call.kernel.get_program_timer(call.pid(), ALARM);
    call.kernel.set_program_timer(call.pid(), ALARM, setting);
    previous.unwrap_or(DISARMED)
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn alarm(call: &mut Call<'_>, seconds: u32) -> SysResult {
    use crate::memory::SECOND;
    let left = set_alarm(call, Setting { value: u64::from(seconds) * SECOND, interval: 0 }).value;
    Ok((left.saturating_add(SECOND / 2) / SECOND).max(u64::from(left > 0)) as usize)
}

pub(crate) fn setitimer(call: &mut Call<'_>, which: i32, new: Addr, old: Addr) -> SysResult {
    let IntervalTimer { interval, value } = call.memory.get_optional(new)?.unwrap_or_default();
    let (value, interval) = (value.to_nanos()?, interval.to_nanos()?);
    let previous = match which {
        libc::ITIMER_REAL if value == 0 => set_alarm(call, DISARMED),
        libc::ITIMER_REAL => set_alarm(call, Setting { value, interval }),
        libc::ITIMER_VIRTUAL | libc::ITIMER_PROF if value == 0 => DISARMED,
        libc::ITIMER_VIRTUAL | libc::ITIMER_PROF => return unsupported("a timer of CPU time"),
        _ => return fail(libc::EINVAL),
    };
    call.memory.put_optional(old, &IntervalTimer::from(previous))?;
    Ok(0)
}

pub(crate) fn getitimer(call: &mut Call<'_>, which: i32, current: Addr) -> SysResult {
    let setting = match which {
        libc::ITIMER_REAL => call.kernel.get_program_timer(call.pid(), ALARM),
        libc::ITIMER_VIRTUAL | libc::ITIMER_PROF => None,
        _ => return fail(libc::EINVAL),
    };
    call.memory.put(current, &IntervalTimer::from(setting.unwrap_or(DISARMED)))?;
    Ok(0)
}

pub(crate) fn timer_create(call: &mut Call<'_>, clock: i32, event: Addr, to: Addr) -> SysResult {
    let wall = match clock {
        libc::CLOCK_REALTIME => true,
        libc::CLOCK_MONOTONIC | libc::CLOCK_BOOTTIME => false,
        _ => return unsupported(format!("timer_create on clock {clock}")),
    };
    let id = call.process().timers.last_key_value().map_or(0, |(last, _)| last + 1);
    let (value, signal, notify) = (id as u64, libc::SIGALRM, libc::SIGEV_SIGNAL);
    let default = SignalEvent { value, signal, notify, thread: 0 };
    let SignalEvent { value, signal, notify, thread } =
        call.memory.get_optional(event)?.unwrap_or(default);
    let info = Info { signal, code: libc::SI_TIMER, source: id as u64, value, ..Info::default() };
    let thread = find_thread(call, thread).filter(|(_, pid)| *pid == call.pid());
    let timer = match (notify, signal, thread) {
        (libc::SIGEV_NONE, ..) => Timer::new(None, None, wall),
        (libc::SIGEV_SIGNAL, 1..=MAX_SIGNAL, _) => Timer::new(Some(info), None, wall),
        (libc::SIGEV_THREAD_ID, 1..=MAX_SIGNAL, Some((thread, _))) => {
            Timer::new(Some(info), Some(thread), wall)
        }
        _ => return fail(libc::EINVAL),
    };
    call.memory.put(to, &id)?;
    call.process().timers.insert(id, timer);
    Ok(0)
}

fn setting(call: &mut Call<'_>, id: i32) -> SysResult<Setting> {
    let setting = call.kernel.get_program_timer(call.pid(), id).filter(|_| id != ALARM);
    setting.map_or(fail(libc::EINVAL), Ok)
}

pub(crate) fn timer_settime(
    call: &mut Call<'_>,
    id: i32,
    flags: i32,
    new: Addr,
    old: Addr,
) -> SysResult {
    let (previous, TimerSpec { interval, value }) = (setting(call, id)?, call.memory.get(new)?);
    let (mut value, interval) = (value.to_nanos()?, interval.to_nanos()?);
    if flags & libc::TIMER_ABSTIME != 0 && value > 0 {
        let (now, wall) = (call.kernel.now, call.process().timers[&id].wall);
        let machine = call.machine();
        let reading = if wall { machine.clock.wall(now) } else { machine.monotonic(now) };
        value = value.saturating_sub(reading).max(1);
    }
    call.kernel.set_program_timer(call.pid(), id, Setting { value, interval });
    call.memory.put_optional(old, &TimerSpec::from(previous))?;
    Ok(0)
}

pub(crate) fn timer_gettime(call: &mut Call<'_>, id: i32, current: Addr) -> SysResult {
    let setting = setting(call, id)?;
    call.memory.put(current, &TimerSpec::from(setting))?;
    Ok(0)
}

pub(crate) fn timer_delete(call: &mut Call<'_>, id: i32) -> SysResult {
    setting(call, id)?;
    call.kernel.delete_timers(call.pid(), |other| other == id);
    Ok(0)
}
