//! The clocks that a process can read and set timers on.

use crate::id::{Id, Pid, ThreadId};
use crate::memory::SECOND;
use crate::state::Kernel;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clock {
    Wall,
    Monotonic,
    ProcessCpu(Pid),
    ThreadCpu(ThreadId),
}

impl Kernel {
    /// Reads a clock of the machine `here`, in nanoseconds.
    pub(crate) fn read_clock(&mut self, here: Id, clock: Clock) -> u64 {
        match clock {
            Clock::Wall => self.machines[here.0].clock.wall(self.now),
            Clock::Monotonic => self.machines[here.0].monotonic(self.now),
            Clock::ProcessCpu(pid) => self.resources(here, pid).cpu,
            Clock::ThreadCpu(thread) => self.scheduler.threads[thread].cpu,
        }
    }

    /// Like [`read_clock`](Self::read_clock), but also records that the code under test uses this
    /// clock, so that faults of the clock can affect it.
    pub(crate) fn use_clock(&mut self, here: Id, clock: Clock) -> u64 {
        if here != Id::TEST {
            self.uses.wall |= clock == Clock::Wall;
            self.uses.clock |= clock == Clock::Monotonic;
        }
        self.read_clock(here, clock)
    }

    /// Returns the nanoseconds that [`Config::date`](crate::Config::date) adds to each wall clock.
    pub(crate) fn date_shift(&self) -> i64 {
        let nanos = |date: u64| i64::try_from(date.saturating_mul(SECOND)).unwrap_or(i64::MAX);
        self.config.date.map_or(0, |date| nanos(date) - world::Clock::default().wall(0) as i64)
    }

    /// Replaces a machine's clocks. Timers that are set for an absolute wall-clock time are
    /// rescheduled to match the new clock.
    pub(crate) fn set_clock(&mut self, machine: Id, mut clock: world::Clock) {
        clock.wall_offset_nanos = clock.wall_offset_nanos.saturating_add(self.date_shift());
        let old = std::mem::replace(&mut self.machines[machine.0].clock, clock);
        let new = &self.machines[machine.0].clock;
        let steps = old.wall_offset_nanos != new.wall_offset_nanos;
        if steps || old.wall_ppm != new.wall_ppm {
            self.move_wall_timers(machine);
        }
        if steps {
            self.cancel_timerfds(machine);
        }
    }
}
