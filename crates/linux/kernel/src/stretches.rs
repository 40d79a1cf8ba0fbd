//! Preempts a thread between two instructions, where its machine's schedule says so.
//!
//! In a program that is sound anywhere, because its process has no state of the simulation. For
//! closures, `host::steps` chooses the safe places. A thread that waits for the stopped one makes a
//! system call or is found to spin, unless it counts its iterations.

use crate::id::ThreadId;
use crate::machine::Preemption;
use crate::os::child::{Instruction, Stretch};
use crate::scheduler::Status;
use crate::state::Kernel;
use crate::stepping::{LONGEST_STRETCH, Site, Stepping};
use node::{Rng, mix};
use world::parts::nanos;

/// How far a listed stop is looked for. The code may have grown since its case was saved.
const LONGEST_LISTED: u32 = 4 * LONGEST_STRETCH;

impl Kernel {
    /// Chooses the stops of a thread that is about to run, if a call has begun a new stretch.
    pub(crate) fn plan_stretch(&mut self, thread: ThreadId) {
        let scheduled = &mut self.scheduler.threads[thread];
        self.machines[scheduled.machine.0].stepped.leave(&mut scheduled.visits);

        let machine = &self.machines[scheduled.machine.0];
        let call = scheduled.calls;
        let stepping = machine.schedule.stepping;
        let steps_left = stepping.map(|stepping| stepping.steps_left(&machine.stepped));

        if scheduled.stretch_call.replace(call) != Some(call) {
            self.scheduler.threads[thread].stretch = match stepping {
                Some(stepping) => Stretch::new(self.draw_stops(thread, stepping), LONGEST_STRETCH),
                None => {
                    let stops = self.listed_stops(thread).filter_map(|listed| listed.instruction);
                    Stretch::new(stops.collect(), LONGEST_LISTED)
                }
            };
        }

        // Other threads may have used up the budget while this one was stopped.
        if let Some(steps_left) = steps_left {
            self.scheduler.threads[thread].stretch.end_within(steps_left);
        }
    }

    /// Preempts a thread that has reached a stop. Returns whether it has.
    pub(crate) fn preempt_at(
        &mut self,
        thread: ThreadId,
        stop: Instruction,
        stack_pointer: u64,
    ) -> bool {
        let scheduled = &mut self.scheduler.threads[thread];
        let machine = &mut self.machines[scheduled.machine.0];
        // A paused machine's thread runs only to release its locks.
        if machine.paused {
            return false;
        }

        let site = Site::new(stop.address, stack_pointer);
        if let Some(Stepping { stops, .. }) = machine.schedule.stepping
            && !machine.stepped.arrive(stops, &mut scheduled.visits, site)
        {
            return false;
        }

        let scheduled = &self.scheduler.threads[thread];
        let machine = &self.machines[scheduled.machine.0];
        let is_stop = |listed: Instruction| {
            listed.atomic == stop.atomic && (stop.atomic.is_some() || listed.steps == stop.steps)
        };
        let listed = self.listed_stops(thread).find(|own| own.instruction.is_some_and(is_stop));

        // The schedule may have ended since the stretch began.
        let delay = machine.schedule.stepping.map(|stepping| stepping.delay);
        let Some(delay) = delay.or(listed.map(|listed| listed.delay)) else { return false };
        let preemption = Preemption {
            incarnation: machine.incarnation,
            thread: scheduled.ordinal,
            call: scheduled.calls,
            after: true,
            instruction: Some(stop),
            delay,
        };
        self.machines[scheduled.machine.0].stepped.stops += 1;
        self.suspend(thread, Some(preemption), false)
    }

    /// Iterates over the listed preemptions that follow a thread's last call.
    fn listed_stops(&self, thread: ThreadId) -> impl Iterator<Item = &Preemption> {
        let scheduled = &self.scheduler.threads[thread];
        let machine = &self.machines[scheduled.machine.0];
        let address = (machine.incarnation, scheduled.ordinal, scheduled.calls);
        let listed = machine.schedule.preemptions.iter();
        listed.filter(move |own| (own.incarnation, own.thread, own.call) == address)
    }

    fn draw_stops(&self, thread: ThreadId, stepping: Stepping) -> Vec<Instruction> {
        let scheduled = &self.scheduler.threads[thread];
        let machine = &self.machines[scheduled.machine.0];
        let key = mix(machine.key(self.config.seed), stepping.seed.into());
        let mut rng = Rng::at(key, [scheduled.ordinal.into(), scheduled.calls.into()]);

        let is_stepped = stepping.steps_left(&machine.stepped) > 0
            && !(stepping.only_workers && scheduled.is_parent)
            && !(stepping.spares_first && scheduled.ordinal == 0)
            && rng.below(stepping.stretch_one_in.max(1).into()) == 0
            && self.has_rival(thread, stepping);
        if is_stepped { stepping.stops.draw(&mut rng) } else { Vec::new() }
    }

    /// Returns whether another thread of the same process can run during a stop.
    fn has_rival(&self, thread: ThreadId, stepping: Stepping) -> bool {
        let time = self.now.saturating_add(nanos(stepping.delay));
        let pid = self.pid_of(thread);
        self.threads_on(self.scheduler.threads[thread].machine).any(|other| {
            let rival = &self.scheduler.threads[other];
            let is_due = rival.timer.is_some_and(|timer| timer.at <= time);
            other != thread
                && !(stepping.spares_first && rival.ordinal == 0)
                && self.pid_of(other) == pid
                && (rival.status == Status::Runnable || is_due)
        })
    }
}
