//! Performs a run's scheduled actions in order, on a thread beside the test's body.
//!
//! The *agenda* lists the actions by time: faults, their ends, calls, the heal and the time limit.
//! A fault can also be placed at a system call. The kernel then *stops* the calling thread there,
//! and wakes this loop.

use super::time_limit;
use crate::execution::driver::inspection;
use crate::execution::scheduler::{self, Scheduling};
use crate::execution::state::agenda::Due;
use crate::execution::state::{SharedRun, State};
use kernel::control;
use std::task::{Context, Waker};
use std::time::Duration;
use world::parts::{Act, Cluster as _, act, nanos};

/// How often an overdue heal checks whether a stall has ended.
const STALL_POLL: Duration = Duration::from_millis(500);

/// Waits for the next action or stop and performs it, until the simulation ends.
pub(super) fn drive(shared: &SharedRun) {
    let mut scheduling = None;
    loop {
        poll_scheduler(shared, &mut scheduling);

        let next_time = {
            let mut state = shared.state();
            // Only the scheduler, or the end of a shared start, can still add calls.
            if scheduling.is_none() && !state.binding.is_pending() {
                let clients = state.topology.client_count();
                state.clients.queues.dismiss_if_idle(clients);
            }
            state.agenda.next_time()
        };
        let stop = kernel::next_stop(next_time).map(Due::of_stop);

        let mut state = shared.state();
        let now = kernel::now();
        handle_wakeup(&mut state, now);
        if let Some(due) = stop.or_else(|| state.agenda.pop(now)) {
            perform(&mut state, due, now);
        }

        drop(state);
        shared.perform_deferred();
    }
}

/// Starts the scheduler if the case has just asked for one, and lets it make its next decisions.
fn poll_scheduler(shared: &SharedRun, scheduling: &mut Option<Scheduling>) {
    let draft = shared.state().binding.draft.take();
    let started = draft.map(|draft| scheduler::start(draft, shared.clone()));
    *scheduling = scheduling.take().or(started);

    let cx = &mut Context::from_waker(Waker::noop());
    if let Some(scheduler) = scheduling
        && scheduler.as_mut().poll(cx).is_ready()
    {
        *scheduling = None;
    }
}

/// Handles what has happened during the wait. This must precede the next action, because a branch
/// or an inspection cancels faults, and that action may be one of them.
fn handle_wakeup(state: &mut State, now: u64) {
    // At its branch point, a run continues without faults, and with another seed.
    if let Some(branch) = state.faults.branch.take_if(|branch| branch.at <= now) {
        state.cancel_faults();
        control::reseed(branch.seed);
        state.wake_anchored();
    }
    inspection::begin_if_due(state, now);
    time_limit::check_deadlock(state);

    if state.waiters.awaits_output {
        state.catch_up();
    }
    if control::has_news() {
        state.notify();
    }
}

fn perform(state: &mut State, due: Due, now: u64) {
    match due {
        // A stall may last until its caller gives up. A case cannot know when that is, so the
        // heal and the time limit wait for it.
        Due::Act(Act::Heal) if control::is_outlasting_caller() => {
            let next_check = now + nanos(STALL_POLL);
            state.faults.recovered_at = next_check;
            state.later(next_check, Act::Heal);
        }
        Due::Act(Act::Heal) => {
            act(state, Act::Heal);
            state.finish_rollout();
        }
        Due::Act(Act::Strike(fault)) => state.strike_or_postpone(fault),
        Due::Act(action) => act(state, action),
        Due::LoseFailedSync(fault) => state.lose_failed_sync(fault),
        Due::ServiceFault(id) => state.strike_service_fault(id),
        Due::ResumeSyncs(id) => state.resume_syncs(id),
        Due::Rejoin => state.end_absence(),
        Due::Deployed => state.end_deployment(),
        Due::Call(client) => state.clients.queues.wake(client),
        Due::Release(call) => state.release(call),
        Due::End => time_limit::check(state),
        Due::Wake => {}
    }
}
