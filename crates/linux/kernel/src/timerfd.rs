//! Timers that are read through a descriptor, as made by `timerfd_create`.
//!
//! As on Linux, a periodic timer is rearmed only when it is read, so an unread one costs nothing.

use crate::descriptor::Kind;
use crate::errno::{Errno, fail};
use crate::id::{FileId, Id};
use crate::readiness::{Events, IN, when};
use crate::state::{Event, Kernel};
use crate::timers::TimerId;

#[derive(Default)]
pub(crate) struct TimerFd {
    /// The machine whose clocks it follows.
    machine: Id,
    /// Whether it was created on the wall clock.
    wall: bool,
    /// Whether `expiry` is on the wall clock. A relative timer is not affected by clock steps.
    expires_on_wall: bool,
    /// The clock reading of the next expiry, or of the last if no timer is pending.
    expiry: u64,
    interval: u64,
    /// The number of expirations since the last read.
    ticks: u64,
    pending: Option<TimerId>,
    /// Whether it was set with `TFD_TIMER_CANCEL_ON_SET`.
    watches_steps: bool,
    /// Whether it watches for steps of the wall clock, and there was one since the last read.
    cancelled: bool,
}

/// A timer's setting, in nanoseconds. `value` is the time until it expires, or 0 if it is disarmed.
/// `interval` is its period, or 0 if it expires only once.
#[derive(Clone, Copy)]
pub(crate) struct Setting {
    pub(crate) value: u64,
    pub(crate) interval: u64,
}

impl Setting {
    pub(crate) const DISARMED: Self = Self { value: 0, interval: 0 };
}

impl TimerFd {
    pub(crate) fn new(machine: Id, wall: bool) -> Self {
        Self { machine, wall, ..Self::default() }
    }

    pub(crate) fn readiness(&self) -> Events {
        when(self.ticks > 0 || self.cancelled, IN)
    }
}

impl Kernel {
    fn timerfd(&mut self, file: FileId) -> Result<&mut TimerFd, Errno> {
        match &mut self.descriptors.file(file)?.kind {
            Kind::TimerFd(timer) => Ok(timer),
            _ => fail(libc::EINVAL),
        }
    }

    /// Reads the clock on which a timer expires.
    fn timerfd_clock(&mut self, file: FileId) -> Result<u64, Errno> {
        let TimerFd { machine, expires_on_wall, .. } = *self.timerfd(file)?;
        let machine = &self.machines[machine.0];
        Ok(if expires_on_wall { machine.clock.wall(self.now) } else { machine.monotonic(self.now) })
    }

    fn arm_timerfd(&mut self, file: FileId, expiry: u64) -> Result<(), Errno> {
        let TimerFd { machine, expires_on_wall, .. } = *self.timerfd(file)?;
        let at = self.machines[machine.0].when(self.now, expires_on_wall, expiry);
        self.timerfd(file)?.expiry = expiry;
        if at <= self.now {
            self.expire_timerfd(file);
        } else {
            let timer =
                self.set_clock_timer(machine, expires_on_wall, expiry, Event::TimerFd(file));
            self.timerfd(file)?.pending = Some(timer);
        }
        Ok(())
    }

    pub(crate) fn expire_timerfd(&mut self, file: FileId) {
        if let Ok(timer) = self.timerfd(file) {
            timer.pending = None;
            timer.ticks += 1;
            self.notify(file, IN);
        }
    }

    /// Reports a step of a machine's wall clock to the timers that watch for one.
    pub(crate) fn cancel_timerfds(&mut self, machine: Id) {
        for file in self.descriptors.files().map(|(id, _)| id).collect::<Vec<_>>() {
            if let Ok(timer) = self.timerfd(file)
                && timer.machine == machine
                && timer.watches_steps
            {
                timer.cancelled = true;
                self.notify(file, IN);
            }
        }
    }

    /// Returns a timer's setting. If it is periodic and has expired, this also counts the periods
    /// that were missed, and rearms it.
    pub(crate) fn get_timerfd(&mut self, file: FileId) -> Result<Setting, Errno> {
        let now = self.timerfd_clock(file)?;
        let timer = self.timerfd(file)?;
        if timer.pending.is_none() && timer.ticks > 0 && timer.interval > 0 {
            let missed = now.saturating_sub(timer.expiry) / timer.interval;
            timer.ticks += missed;
            let expiry = timer.expiry.saturating_add(timer.interval.saturating_mul(missed + 1));
            self.arm_timerfd(file, expiry)?;
        }
        let timer = self.timerfd(file)?;
        let value = timer.pending.map_or(0, |_| timer.expiry.saturating_sub(now));
        Ok(Setting { value, interval: timer.interval })
    }

    /// Arms or disarms a timer, and returns its old setting.
    pub(crate) fn set_timerfd(
        &mut self,
        file: FileId,
        setting: Setting,
        flags: i32,
    ) -> Result<Setting, Errno> {
        let absolute = flags & libc::TFD_TIMER_ABSTIME != 0;
        let old = self.get_timerfd(file)?;
        let timer = self.timerfd(file)?;
        (timer.ticks, timer.interval) = (0, setting.interval);
        timer.expires_on_wall = timer.wall && absolute;
        timer.watches_steps = timer.expires_on_wall && flags & libc::TFD_TIMER_CANCEL_ON_SET != 0;
        let cancelled = std::mem::take(&mut timer.cancelled) && timer.watches_steps;
        if let Some(pending) = timer.pending.take() {
            self.cancel_timer(pending);
        }
        if setting.value > 0 {
            let start = if absolute { 0 } else { self.timerfd_clock(file)? };
            self.arm_timerfd(file, start.saturating_add(setting.value))?;
            // Linux reports a step that has not been read, but arms the timer all the same.
            if cancelled {
                return fail(libc::ECANCELED);
            }
        }
        Ok(old)
    }

    /// Takes the number of expirations since the last read.
    pub(crate) fn read_timerfd(&mut self, file: FileId) -> Result<u64, Errno> {
        self.get_timerfd(file)?;
        let timer = self.timerfd(file)?;
        match std::mem::take(&mut timer.ticks) {
            _ if std::mem::take(&mut timer.cancelled) => fail(libc::ECANCELED),
            0 => fail(libc::EAGAIN),
            ticks => Ok(ticks),
        }
    }

    pub(crate) fn close_timerfd(&mut self, timer: TimerFd) {
        if let Some(pending) = timer.pending {
            self.cancel_timer(pending);
        }
    }
}
