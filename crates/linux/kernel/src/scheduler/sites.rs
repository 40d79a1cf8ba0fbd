//! Preempts a thread before or after a breakpoint's site, where its machine's schedule says so.
//!
//! A *site* is an instruction that uses an atomic or a lock. The schedule either lists its
//! preemptions, or has a [`Picker`] that draws them. A thread's *rivals* are the other threads of
//! its process.
//!
//! A program and a closure both take these steps: `reach_site`, `preempt_before_site` until that
//! returns `false`, `pass_site`, the instruction, and `stop_at_site` if a preemption is due then.

use super::{AFTER, BEFORE, Status, Thread};
use crate::breakpoints::{Arrival, Picker};
use crate::id::ThreadId;
use crate::machine::{Point, Preemption};
use crate::os::code::Hit;
use crate::state::Kernel;
use std::time::Duration;
use world::parts::nanos;

/// The most random preemptions at a machine's sites in a run. Too many could make a correct test
/// exceed its own timeouts.
const MAX_STOPS: u32 = 100;

/// A blocked rival counts as able to run if its timer fires within this time. A systematic search
/// preempts no thread for longer.
const RIVAL_WITHIN: Duration = Duration::from_millis(1);

/// The number of `pause` instructions without a system call after which a thread counts as
/// spinning. A lock gives up its own spin much sooner, and then waits in a call.
pub(crate) const SPIN_PAUSES: u32 = 1000;

/// What a thread does at a `pause` instruction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pause {
    GoesOn,
    /// The thread spins while a rival is preempted between instructions, and must sleep for this
    /// many nanoseconds to let that one run.
    Sleeps(u64),
    /// The thread spins, but no preemption is to blame.
    Spins,
}

impl Kernel {
    /// Counts a `pause` instruction of a thread.
    ///
    /// A channel's sender may wait so for a receiver that is between two of its steps. Such a loop
    /// often counts its laps, so its state never repeats, and `os::spins` misses it.
    pub(crate) fn count_pause(&mut self, id: ThreadId) -> Pause {
        let Thread { trail, calls, .. } = &mut self.scheduler.threads[id];
        if std::mem::replace(&mut trail.paused_at_call, *calls) != *calls {
            trail.pauses = 0;
        }
        trail.pauses += 1;
        if trail.pauses < SPIN_PAUSES {
            return Pause::GoesOn;
        }
        trail.pauses = 0;

        let spares_first = false;
        let held = self.rivals(id, spares_first).filter(|rival| rival.trail.is_held);
        let resumes_at = held.map(|rival| rival.timer.map_or(self.now, |timer| timer.at)).min();
        // The extra nanosecond puts this thread behind its rival.
        resumes_at.map_or(Pause::Spins, |at| Pause::Sleeps(at.saturating_sub(self.now) + 1))
    }

    /// Returns whether a thread's process should get breakpoints now, if it has none.
    pub(crate) fn wants_breakpoints(&self, id: ThreadId) -> bool {
        let Thread { machine, ordinal, .. } = self.scheduler.threads[id];
        self.machines[machine.0].live_breakpoints().is_some_and(|breakpoints| {
            !(breakpoints.spares_first && ordinal == 0)
                && self.rivals(id, breakpoints.spares_first).next().is_some()
        })
    }

    /// Notes that a thread is about to execute a site. If `hit` is `None`, the site only uses up
    /// budget, and the thread is not preempted there.
    pub(crate) fn reach_site(&mut self, id: ThreadId, hit: Option<Hit>) {
        let thread = &mut self.scheduler.threads[id];
        let machine = &mut self.machines[thread.machine.0];
        let Some(breakpoints) = machine.live_breakpoints() else { return };
        machine.watched.spent += 1;

        let is_spared = breakpoints.spares_first && thread.ordinal == 0;
        let Some(hit) = hit else { return };
        if is_spared {
            return;
        }
        machine.watched.arrive(&mut thread.trail, hit);

        // A thread that has yielded since its last site is probably waiting for another thread, so
        // lower its priority to let that one run.
        let has_called = std::mem::replace(&mut thread.trail.calls, thread.calls) != thread.calls;
        if has_called && thread.last_call == Some(libc::SYS_sched_yield) {
            machine.watched.priorities.yield_to_all(thread.ordinal);
        }
    }

    /// Preempts a thread before its site, if a preemption is due there. Returns whether one was.
    pub(crate) fn preempt_before_site(&mut self, id: ThreadId) -> bool {
        let Some(preemption) = self.due_at_site(id, BEFORE) else { return false };
        if let Some(arrival) = &mut self.scheduler.threads[id].trail.arrival {
            arrival.stops += 1;
        }
        self.stop_at_site(id, preemption);
        true
    }

    /// Notes that a thread goes through its site. Returns the preemption that is due after it.
    pub(crate) fn pass_site(&mut self, id: ThreadId) -> Option<Preemption> {
        let due = self.due_at_site(id, AFTER);
        let arrival = self.scheduler.threads[id].trail.arrival.take()?;

        let Thread { machine, ordinal, .. } = self.scheduler.threads[id];
        let spares_first = self.machines[machine.0].schedule.breakpoints?.spares_first;
        let pid = self.pid_of(id);
        let has_rival = self.has_rival(id, spares_first, RIVAL_WITHIN);
        self.machines[machine.0].watched.pass(arrival, ordinal, pid, has_rival);
        due
    }

    /// Carries out a preemption before or after a site.
    pub(crate) fn stop_at_site(&mut self, id: ThreadId, preemption: Preemption) {
        self.machines[self.scheduler.threads[id].machine.0].watched.stop();
        self.suspend(id, preemption);
    }

    /// Returns the preemption that is due at a thread's site: a listed one, or else a drawn one.
    fn due_at_site(&mut self, id: ThreadId, after: bool) -> Option<Preemption> {
        let thread = &self.scheduler.threads[id];
        let machine = &self.machines[thread.machine.0];
        // A paused machine's thread runs only to release its locks.
        if machine.paused {
            return None;
        }
        let arrival = thread.trail.arrival.clone()?;

        let is_here = |listed: &&Preemption| {
            matches!(&listed.point, Point::Site(place) if *place == arrival.place)
                && listed.after == after
        };
        // A schedule may list several preemptions before one site.
        let done = if after { 0 } else { arrival.stops };
        if let Some(listed) = self.listed_preemptions(id).filter(is_here).nth(done) {
            return Some(listed.clone());
        }

        let breakpoints = machine.schedule.breakpoints?;
        let picker = breakpoints.picker?;
        if machine.watched.stops >= MAX_STOPS {
            return None;
        }
        self.pick_at_site(id, picker, arrival, after, breakpoints.spares_first)
    }

    /// Asks the picker whether to preempt a thread, for a delay or in favor of a rival with a
    /// higher priority.
    fn pick_at_site(
        &mut self,
        id: ThreadId,
        picker: Picker,
        Arrival { place, step, stops, .. }: Arrival,
        after: bool,
        spares_first: bool,
    ) -> Option<Preemption> {
        let Thread { machine, ordinal, .. } = self.scheduler.threads[id];
        // This runs again when the thread resumes from a preemption before the site. Repeating the
        // draw would then preempt it again.
        let is_first_look = after || stops == 0;
        let watched = &mut self.machines[machine.0].watched;

        let holds_another = self.now < watched.held_until;
        if is_first_look && let Some(delay) = picker.hold(step, after, holds_another) {
            watched.held_until = self.now.saturating_add(nanos(delay));
            return Some(self.preemption(id, Point::Site(place), after, delay));
        }

        let lowered = if is_first_look { picker.drop_at(step, after) } else { None };
        match lowered {
            Some(priority) => watched.priorities.lower(ordinal, priority),
            // Neither the priorities nor the ready rivals have changed since the check before the
            // site.
            None if after => return None,
            None => {}
        }

        let ready = self.rivals(id, spares_first).filter(|rival| rival.status == Status::Ready);
        let ready = ready.filter(|rival| !rival.is_stopped).map(|rival| rival.ordinal);
        let priorities = &self.machines[machine.0].watched.priorities;
        let successor = Some(priorities.outranking(picker, ordinal, ready)?);
        Some(Preemption {
            successor,
            ..self.preemption(id, Point::Site(place), after, Duration::ZERO)
        })
    }
}
