//! A process's timers that send signals, as set up by `setitimer` and `timer_create`.

use super::Pid;
use super::signals::Info;
use crate::scheduler::ThreadId;
use crate::state::{Event, Kernel, TimerId};
use crate::timerfd::Setting;

/// The id of the timer that `alarm` and `setitimer` set.
pub(crate) const ALARM: i32 = -1;

pub(crate) struct Timer {
    /// The signal to send, if any.
    pub(crate) signal: Option<Info>,
    /// The thread to send the signal to. `None` means the whole process.
    pub(crate) thread: Option<ThreadId>,
    /// Whether absolute times are on the wall clock.
    pub(crate) wall: bool,
    interval: u64,
    /// The next expiry, on the machine's monotonic clock.
    next: Option<(u64, TimerId)>,
}

impl Timer {
    pub(crate) fn new(signal: Option<Info>, thread: Option<ThreadId>, wall: bool) -> Self {
        Self { signal, thread, wall, interval: 0, next: None }
    }
}

impl Kernel {
    /// Returns a timer's setting, or `None` if the process has no such timer.
    pub(crate) fn get_program_timer(&mut self, pid: Pid, id: i32) -> Option<Setting> {
        let process = self.programs.process(pid);
        let now = self.machines[process.machine.0].monotonic(self.now);
        let Timer { interval, next, .. } = *process.timers.get(&id)?;
        Some(Setting { value: next.map_or(0, |(at, _)| at.saturating_sub(now).max(1)), interval })
    }

    /// Sets a timer to a relative time, or disarms it if that is zero.
    pub(crate) fn set_program_timer(&mut self, pid: Pid, id: i32, setting: Setting) {
        let machine = &self.machines[self.programs.process(pid).machine.0];
        let reading = machine.monotonic(self.now).saturating_add(setting.value);
        let at = machine.after(self.now, setting.value);
        let next = (setting.value > 0).then(|| self.set_timer(at, Event::ProgramTimer(pid, id)));
        let timer = self.programs.process(pid).timers.get_mut(&id).expect("an existing timer");
        timer.interval = setting.interval;
        if let Some((_, old)) = std::mem::replace(&mut timer.next, next.map(|it| (reading, it))) {
            self.cancel_timer(old);
        }
    }

    pub(crate) fn expire_program_timer(&mut self, pid: Pid, id: i32) {
        let Timer { signal, thread, interval, .. } = self.programs.process(pid).timers[&id];
        self.set_program_timer(pid, id, Setting { value: interval, interval });
        match (signal, thread) {
            (Some(info), Some(thread)) => self.signal_thread(thread, info),
            (Some(info), None) => self.signal_process(pid, info),
            (None, _) => {}
        }
    }

    pub(crate) fn delete_timers(&mut self, pid: Pid, which: impl Fn(i32) -> bool) {
        let ids: Vec<i32> = self.programs.process(pid).timers.keys().copied().collect();
        for id in ids.into_iter().filter(|id| which(*id)) {
            self.set_program_timer(pid, id, Setting { value: 0, interval: 0 });
            self.programs.process(pid).timers.remove(&id);
        }
    }
}
