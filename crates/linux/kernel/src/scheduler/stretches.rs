//! Preempts a thread between two instructions, where its machine's schedule says so.
//!
//! A *stretch* is what a thread executes between two system calls, and a *stop* is a preemption
//! within it. The stops are drawn by [`stepping`], or listed by the schedule of a shrunk case.
//!
//! A program can stop at any instruction, because its process has no state of the simulation. For
//! closures, `host::steps` chooses the safe places.
//!
//! A stopped thread gets to run again even if another thread waits for it, because the waiter
//! either makes a system call or is detected as spinning. The exception is a waiting loop that
//! counts its iterations and has no breakpoint at a `pause`, which makes the verdict unknown.

use crate::id::ThreadId;
use crate::machine::Point;
use crate::os::child::Stretch;
use crate::state::Kernel;
use crate::stepping::{self, LONGEST_STRETCH};
use node::{Rng, mix};
use std::time::Duration;
use world::parts::{Instruction, Stepping};

/// The most instructions to single-step in search of a listed stop. This exceeds the limit for
/// drawn stops, because the code may have grown since the case was saved.
const LONGEST_LISTED: u32 = 4 * LONGEST_STRETCH;

impl Kernel {
    /// Chooses the stops of a thread that is about to run, if a call has begun a new stretch.
    pub(crate) fn plan_stretch(&mut self, thread: ThreadId) {
        let scheduled = &mut self.scheduler.threads[thread];
        let machine = &self.machines[scheduled.machine.0];
        let call = scheduled.calls;
        let stepping = machine.schedule.stepping;
        let steps_left = stepping.map(|stepping| machine.stepped.steps_left(stepping));

        if scheduled.stretch_call.replace(call) != Some(call) {
            let (stops, limit) = match stepping {
                Some(stepping) => (self.draw_stops(thread, stepping), LONGEST_STRETCH),
                None => (self.listed_stops(thread).map(|(stop, _)| stop).collect(), LONGEST_LISTED),
            };
            self.scheduler.threads[thread].stretch = Stretch::new(stops, limit);
        }

        // Other threads may have used up the machine's budget of steps while this one was stopped.
        if let Some(steps_left) = steps_left {
            self.scheduler.threads[thread].stretch.end_within(steps_left);
        }
    }

    /// Preempts a thread that has reached a stop. Returns `false` if the stop does not apply.
    pub(crate) fn preempt_at(&mut self, thread: ThreadId, stop: Instruction) -> bool {
        let scheduled = &self.scheduler.threads[thread];
        let machine = &self.machines[scheduled.machine.0];
        // A paused machine's thread runs only to release its locks.
        if machine.paused {
            return false;
        }

        let listed = self.listed_stops(thread).find(|(steps, _)| *steps == stop.steps);

        // The schedule may have ended since the stretch began.
        let delay = machine.schedule.stepping.map(Stepping::delay);
        let Some(delay) = delay.or(listed.map(|(_, delay)| delay)) else { return false };
        self.machines[scheduled.machine.0].stepped.stops += 1;

        let point = Point::Instruction(self.last_call_number(thread), stop);
        self.suspend(thread, self.preemption(thread, point, true, delay));
        true
    }

    /// Iterates over the listed stops that follow a thread's last call: their steps and delays.
    fn listed_stops(&self, thread: ThreadId) -> impl Iterator<Item = (u32, Duration)> {
        self.listed_preemptions(thread).filter_map(move |listed| match listed.point {
            Point::Instruction(call, stop) if self.is_at_call(thread, call) => {
                Some((stop.steps, listed.delay))
            }
            _ => None,
        })
    }

    fn draw_stops(&self, thread: ThreadId, stepping: Stepping) -> Vec<u32> {
        let scheduled = &self.scheduler.threads[thread];
        let machine = &self.machines[scheduled.machine.0];
        let key = mix(machine.key(self.config.seed), stepping.seed.into());
        let mut rng = Rng::at(key, [scheduled.ordinal.into(), scheduled.calls.into()]);

        // Single steps are slow, so only some stretches get any, and only if a rival could run.
        let is_stepped = machine.stepped.steps_left(stepping) > 0
            && !(stepping.only_workers && scheduled.children > 0)
            && !(stepping.spares_first && scheduled.ordinal == 0)
            && rng.below(stepping.stretch_one_in.max(1).into()) == 0
            && self.has_rival(thread, stepping.spares_first, stepping.delay());
        if is_stepped { stepping::draw_stops(stepping.stop_one_in, &mut rng) } else { Vec::new() }
    }
}
