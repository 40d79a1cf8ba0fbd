//! Ends a run whose body does not end: at a deadlock, or at its time limit.
//!
//! The limit is `finish_timeout`, in virtual time. It counts from the moment when the body has
//! nothing left to wait for, so that a case with late calls or long faults is not blamed for them.
//!
//! If the test sets the limit, exceeding it is a "no end" violation. The default limit is the
//! harness's choice, and a correct body may just sleep for longer. So the run goes into *overtime*:
//! the machines are paused, and the body runs on alone. If it ends then, the verdict is unknown.
//! If it does not, it is stuck.

use crate::execution::state::agenda::Due;
use crate::execution::state::driven::RunningCommand;
use crate::execution::state::{SharedRun, State};
use crate::scenario::ServiceCase;
use checkers::Verdict;
use kernel::control;
use std::time::Duration;
use tokio::runtime::Builder;
use world::parts::nanos;

/// The length of the overtime.
const OVERTIME: Duration = Duration::from_secs(24 * 60 * 60);

/// How many times the body may wake up in overtime, before it counts as stuck.
const MAX_OVERTIME_WAKEUPS: u32 = 10_000;

/// Ends the run if no thread can ever run again.
pub(super) fn check_deadlock(state: &mut State) {
    if control::has_deadlocked() && !state.findings.has_verdict() {
        let text = "every thread waits, and no timer is set";
        state.found(Verdict::violated("progress", "deadlock", text));
    }
}

/// Handles [`Due::End`]: postpones the limit, begins the overtime, or ends the run.
pub(super) fn check(state: &mut State) {
    // A plain test has no heal and no calls to wait for, and a limit only if it sets one.
    if state.input.test.is_plain() {
        let what = "the test is still running at its `finish_timeout`";
        return state.found(Verdict::violated("progress", "no end", what));
    }
    let Some(case) = state.input.case() else { return };

    let own_limit = state.input.test.times.finish_timeout;
    let default_limit = case.end_at - case.heal_at;
    let deadline = idle_from(state, case) + nanos(own_limit.unwrap_or(default_limit));

    if state.findings.is_in_overtime() {
        report_stuck(state);
    } else if deadline > kernel::now() {
        state.agenda.add(deadline, Due::End);
    } else if own_limit.is_some() {
        report_stuck(state);
    } else {
        state.findings.begin_overtime();
        let is_paused = true;
        state.topology.pause_others(is_paused);
        state.agenda.add(kernel::now() + nanos(OVERTIME), Due::End);
    }
}

/// Returns the time from which the harness no longer keeps the body waiting, in nanoseconds.
fn idle_from(state: &State, case: &ServiceCase) -> u64 {
    // The body waits for the heal, and for the time of the case's last call.
    let last_planned = case.calls.iter().map(|call| call.at).fold(case.heal_at, Duration::max);

    // A call with an anchor starts later than planned, if the anchor's event has not happened.
    let anchor_limits =
        state.clients.queues.queued().filter_map(|call| state.input.wait_limit(call));
    let last_start = anchor_limits.max().unwrap_or(0);

    // A call in progress may last until its client gives up.
    let call_timeout = if state.clients.are_busy() { nanos(case.clients.give_up) } else { 0 };
    let last_end = state.clients.last_call + call_timeout;

    // `Trial::heal` also gives the machines time to recover.
    let recovered_at = state.faults.recovered_at;

    nanos(last_planned).max(last_start).max(last_end).max(recovered_at)
}

/// Ends the run with a violation that names the oldest command still running, or else the body.
fn report_stuck(state: &mut State) {
    let command = state.driven.running.first();
    let who = match command {
        Some(RunningCommand::Client(client)) => format!("client {client}"),
        Some(RunningCommand::Final) => "final".to_owned(),
        None => "the test's body".to_owned(),
    };
    let advice = if command.is_some() { ": check that its requests have a timeout" } else { "" };

    let what = format!(
        "{who} is still running long after the faults ended (see `finish_timeout`){advice}"
    );
    state.found(Verdict::violated("progress", "no end", what));
}

impl SharedRun {
    /// Makes the body's runtime end the run if it keeps waking up in overtime.
    pub(in crate::execution) fn count_overtime(&self, runtime: &mut Builder) {
        let shared = self.clone();
        runtime.on_thread_unpark(move || {
            let state = &mut *shared.state();
            if state.findings.count_wakeup() == Some(MAX_OVERTIME_WAKEUPS) {
                report_stuck(state);
            }
        });
    }
}
