//! A process's timers that send signals, as set up by `setitimer` and `timer_create`.
//!
//! As on Linux, a periodic timer is rearmed only once its signal has been taken, and the periods
//! that it has missed until then count as overruns.

use super::signals::Info;
use crate::clock::Clock;
use crate::id::{Pid, ThreadId};
use crate::memory::SECOND;
use crate::state::{Event, Kernel};
use crate::timerfd::Setting;
use crate::timers::TimerId;

/// Returns the id of one of the three timers of `setitimer`. Those of `timer_create` are not
/// negative.
pub(crate) const fn interval_timer(which: i32) -> i32 {
    -1 - which
}

pub(crate) struct Timer {
    /// The signal to send, if any.
    signal: Option<Info>,
    /// The thread to send the signal to. `None` means the whole process.
    thread: Option<ThreadId>,
    /// The clock on which it was created.
    clock: Clock,
    /// The clock of `expiry`. A relative timer is not affected by steps of the wall clock.
    expires_on: Clock,
    /// The clock reading of the next expiry, or of the last while its signal is pending.
    expiry: Option<u64>,
    interval: u64,
    pending: Option<TimerId>,
    /// The overruns of the signal that was taken last.
    pub(crate) overruns: i32,
}

impl Timer {
    pub(crate) fn new(signal: Option<Info>, thread: Option<ThreadId>, clock: Clock) -> Self {
        let (expiry, pending) = (None, None);
        Self { signal, thread, clock, expires_on: clock, expiry, interval: 0, pending, overruns: 0 }
    }

    /// Returns the first expiry after `now` of a periodic timer that was due at `expiry`, and the
    /// number of expiries in between.
    fn forward(&self, expiry: u64, now: u64) -> Option<(u64, u64)> {
        let missed = now.saturating_sub(expiry).checked_div(self.interval)?;
        Some((expiry.saturating_add(self.interval.saturating_mul(missed + 1)), missed))
    }
}

impl Kernel {
    fn program_timer(&mut self, pid: Pid, id: i32) -> Option<&mut Timer> {
        self.programs.processes.get_mut(&pid)?.timers.get_mut(&id)
    }

    /// Reads the clock on which a timer expires.
    fn timer_clock(&mut self, pid: Pid, id: i32) -> Option<u64> {
        let clock = self.program_timer(pid, id)?.expires_on;
        let here = self.programs.process(pid).machine;
        Some(self.read_clock(here, clock))
    }

    /// Returns a timer's setting, or `None` if the process has no such timer.
    pub(crate) fn get_program_timer(&mut self, pid: Pid, id: i32) -> Option<Setting> {
        let now = self.timer_clock(pid, id)?;
        let timer = self.program_timer(pid, id)?;
        let value = timer.expiry.map_or(0, |expiry| match expiry.checked_sub(now) {
            Some(left @ 1..) => left,
            _ if timer.pending.is_some() => 1,
            _ => timer.forward(expiry, now).map_or(0, |(next, _)| next - now),
        });
        Some(Setting { value, interval: timer.interval })
    }

    /// Arms a timer, or disarms it if the value is zero. Its pending signal is discarded.
    pub(crate) fn set_program_timer(&mut self, pid: Pid, id: i32, new: Setting, absolute: bool) {
        self.discard_signals(pid, |info| info.timer() == Some(id));
        let Some(timer) = self.program_timer(pid, id) else { return };
        let is_relative_wall = timer.clock == Clock::Wall && !absolute;
        timer.expires_on = if is_relative_wall { Clock::Monotonic } else { timer.clock };
        (timer.interval, timer.overruns) = (if new.value == 0 { 0 } else { new.interval }, 0);
        let now = self.timer_clock(pid, id).unwrap_or(0);
        let expiry = if absolute { new.value } else { now.saturating_add(new.value) };
        self.arm_program_timer(pid, id, (new.value > 0).then_some(expiry));
        if expiry <= now
            && let Some(pending) = self.program_timer(pid, id).and_then(|timer| timer.pending)
        {
            self.cancel_timer(pending);
            self.expire_program_timer(pid, id);
        }
    }

    fn arm_program_timer(&mut self, pid: Pid, id: i32, expiry: Option<u64>) {
        let Some(timer) = self.program_timer(pid, id) else { return };
        timer.expiry = expiry;
        let (old, clock, signals) =
            (timer.pending.take(), timer.expires_on, timer.signal.is_some());
        old.into_iter().for_each(|old| self.cancel_timer(old));
        if let (Some(reading), Clock::Wall | Clock::Monotonic, true) = (expiry, clock, signals) {
            let (here, event) = (self.programs.process(pid).machine, Event::ProgramTimer(pid, id));
            let pending = self.set_clock_timer(here, clock == Clock::Wall, reading, event);
            self.program_timer(pid, id).expect("an existing timer").pending = Some(pending);
        }
    }

    pub(crate) fn expire_program_timer(&mut self, pid: Pid, id: i32) {
        let Some(timer) = self.program_timer(pid, id) else { return };
        timer.pending = None;
        match (timer.signal, timer.thread) {
            (Some(info), Some(thread)) => self.signal_thread(thread, info),
            (Some(info), None) => self.signal_process(pid, info),
            (None, _) => {}
        }
        if !self.has_timer_signal(pid, id) {
            self.rearm_program_timer(pid, id);
        }
    }

    fn has_timer_signal(&self, pid: Pid, id: i32) -> bool {
        self.programs.pending_signals(pid).any(|info| info.timer() == Some(id))
    }

    /// Starts the next period of a timer that has expired, and returns its overruns.
    pub(super) fn rearm_program_timer(&mut self, pid: Pid, id: i32) -> Option<i32> {
        let now = self.timer_clock(pid, id)?;
        let timer = self.program_timer(pid, id).filter(|timer| timer.pending.is_none())?;
        let next = timer.forward(timer.expiry?, now);
        let overruns = next.map_or(0, |(_, missed)| missed.try_into().unwrap_or(i32::MAX));
        timer.overruns = overruns;
        self.arm_program_timer(pid, id, next.map(|(expiry, _)| expiry));
        Some(overruns)
    }

    /// Fires a process's timers of CPU time that are due, and enforces `RLIMIT_CPU`.
    pub(crate) fn check_cpu_time(&mut self, pid: Pid) {
        let timers = self.programs.process(pid).timers.iter().filter(|(_, timer)| {
            matches!(timer.clock, Clock::ProcessCpu(_) | Clock::ThreadCpu(_))
                && timer.signal.is_some()
        });
        let armed: Vec<_> = timers.filter_map(|(id, timer)| Some((*id, timer.expiry?))).collect();
        for (id, expiry) in armed {
            if self.timer_clock(pid, id) >= Some(expiry) && !self.has_timer_signal(pid, id) {
                self.expire_program_timer(pid, id);
            }
        }
        let Some(process) = self.programs.processes.get_mut(&pid) else { return };
        let seconds = process.resources.cpu / SECOND;
        let limit = &mut process.resources.limits[libc::RLIMIT_CPU as usize];
        if seconds >= limit.soft {
            let signal = if seconds >= limit.hard { libc::SIGKILL } else { libc::SIGXCPU };
            // Linux repeats the signal every second by raising the soft limit.
            limit.soft += 1;
            self.signal_process(pid, Info::from_kernel(signal));
        }
    }

    pub(crate) fn delete_timers(&mut self, pid: Pid, which: impl Fn(i32) -> bool) {
        let ids: Vec<i32> = self.programs.process(pid).timers.keys().copied().collect();
        for id in ids.into_iter().filter(|id| which(*id)) {
            self.set_program_timer(pid, id, Setting::DISARMED, false);
            self.programs.process(pid).timers.remove(&id);
        }
    }
}
