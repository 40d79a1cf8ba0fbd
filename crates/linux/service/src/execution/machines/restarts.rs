//! Plans the restart of a process that has exited, and detects a node that keeps exiting.
//!
//! `exits` decides which exits lead here. An exit during a fault never fails the test here. After
//! the *heal*, when all faults end, the rule depends on the case:
//!
//! - **With a recovery phase,** nothing in this file fails the test. The exits are recorded, and
//!   `evidence::recovery` judges them after the *watch*, in which the machines idle.
//! - **Without one,** a node fails the test if it is in a [`CrashLoop`] for the whole readiness
//!   timeout (60 s or more). This is the rule for the first run, and for tests whose clients are
//!   not programs.
//!
//! `Machine::late_failures` never fails a test. At [`MANY_FAILURES`], it causes a warning, and
//! `exits` may count a machine with a damaged disk as lost.

use super::exits::{Aftermath, Exit, Ruling};
use super::readiness::ready_timeout;
use super::recovery::raise_stable_time;
use crate::evidence::Fact;
use crate::evidence::recovery::LateExit;
use crate::execution::state::State;
use crate::execution::state::machine::{CrashLoop, STABLE_TIME};
use crate::lifecycle::Status;
use crate::test::Recovery;
use checkers::Verdict;
use node::NodeId;
use std::time::Duration;
use world::EventKind;
use world::parts::nanos;

/// The number of failed exits after the heal at which a node counts as exiting repeatedly.
pub(super) const MANY_FAILURES: u32 = 2;

/// The shortest delay before an exited process is restarted, in nanoseconds.
const RESTART_DELAY: u64 = 100_000_000;
/// The most times that consecutive failures double the delay, which gives 6.4 s. The limit keeps a
/// node from staying down for long once the cause of its failures has ended.
const MAX_DOUBLINGS: u32 = 6;
/// The limit in place of [`MAX_DOUBLINGS`] during a recovery phase, which gives 25.6 s. A node that
/// never recovers then needs fewer starts to get through that long phase.
const MAX_RECOVERY_DOUBLINGS: u32 = 8;
/// The most times that exits during a watch double the delay, which gives 12.8 s. A node that keeps
/// exiting thus still starts several times in a watch of 60 s.
const MAX_WATCHED_DOUBLINGS: u32 = 7;
/// How many times the delay doubles over `Recovery::throttle` exits during a watch. With a throttle
/// of 2, the delays are 0.4 s, 1.6 s and 6.4 s. With 8, they are 0.1 s, 0.2 s, 0.2 s and 0.4 s.
const DOUBLINGS_PER_THROTTLE: u32 = 4;

impl State {
    /// Handles an exit that is followed by a restart, unless the node keeps exiting.
    pub(super) fn plan_restart(&mut self, node: NodeId, exit: Exit, ruling: Ruling) -> Aftermath {
        let supervisor = self.topology[node].supervisor.as_ref();
        // If the supervisor lists statuses, those are intended exits, and not failures.
        let is_listed =
            ruling.may_exit && supervisor.is_some_and(|policy| policy.statuses.is_some());
        let is_error = exit.status != Some(0) && !is_listed;
        // Only a system is watched. In a Rust test, a loop of exits with status 0 would go
        // unnoticed, so every exit of a supervised node counts as a failure.
        let must_get_stable =
            supervisor.is_some() && self.input.test.policy().recovery == Recovery::FinalChecks;
        let is_failure = is_error || must_get_stable;

        if let Some(verdict) = self.track_crash_loop(node, is_failure, &exit.text) {
            self.found(verdict);
            return Aftermath::Nothing;
        }
        if must_get_stable {
            raise_stable_time(&mut self.topology[node], &self.input.test);
        }

        let name = self.topology.name(node);

        let text = format!("exits: {}", exit.text);
        self.note(EventKind::Mark, node, None, &text, || text.clone());
        self.set_down(node);
        let is_allowed_failure = ruling.may_exit && is_failure;
        self.count_exit(node, is_allowed_failure);

        let delay = self.restart_delay(node, ruling);

        // The recovery phase judges the exits that no fault explains.
        if !is_listed && !self.has_faults() {
            let at = Duration::from_nanos(kernel::now() + delay);
            let group = self.topology.group_name(node).to_owned();
            let Exit { status, text, .. } = exit;
            self.driven.recovery.exits.push(LateExit { at, name, group, status, text });
        }

        // A new token cancels any earlier plan to start the node.
        let host = &mut self.topology[node].host;
        host.token += 1;
        Aftermath::Restart { delay, token: host.token }
    }

    /// Updates a node's exit counters. An *allowed failure* is one after which the node's own
    /// policy restarts it, unlike an exit that only an error of its disk excuses.
    fn count_exit(&mut self, node: NodeId, is_allowed_failure: bool) {
        let is_late_failure = is_allowed_failure && !self.has_faults();
        let machine = &mut self.topology[node];

        let is_watching = self.driven.recovery.throttle.is_some();
        machine.watched_exits += u32::from(is_watching);
        machine.has_failed = is_allowed_failure && machine.uptime() < STABLE_TIME;
        machine.quick_failures = if machine.has_failed { machine.quick_failures + 1 } else { 0 };
        machine.late_failures += u32::from(is_late_failure);

        if machine.late_failures == MANY_FAILURES {
            self.findings.add(Fact::KeepsExiting(self.topology.name(node)));
        }
    }

    /// Returns the nanoseconds until a node that has just exited starts again.
    fn restart_delay(&self, node: NodeId, ruling: Ruling) -> u64 {
        // A Compose service's life cycle has its own backoff.
        if let Some(Status::Restarting(delay)) = ruling.next {
            return nanos(delay);
        }

        // Each start costs real time, so the delay doubles with every second failure in a row.
        // `quick_failures` omits the exits that only a disk error excuses.
        let machine = &self.topology[node];
        let failures = match ruling.may_exit {
            true => machine.quick_failures,
            false => machine.crash_loop.map_or(0, |crash_loop| crash_loop.count),
        };
        let is_recovering = self.input.has_recovery_phase() && !self.has_faults();
        let limit = if is_recovering { MAX_RECOVERY_DOUBLINGS } else { MAX_DOUBLINGS };
        let for_failures = (failures / 2).min(limit);

        // During a watch, exits of any kind double it too, even those with status 0.
        let for_watch = match self.driven.recovery.throttle {
            Some(throttle) => DOUBLINGS_PER_THROTTLE * machine.watched_exits / throttle,
            None => 0,
        };
        RESTART_DELAY << for_failures.max(for_watch.min(MAX_WATCHED_DOUBLINGS))
    }

    /// Extends or ends a node's [`CrashLoop`]. Returns a violation if the loop has lasted for the
    /// whole readiness timeout, and the case has no recovery phase to judge it.
    fn track_crash_loop(&mut self, node: NodeId, is_failure: bool, why: &str) -> Option<Verdict> {
        let name = self.topology.name(node);
        let has_faults = self.has_faults();
        let machine = &mut self.topology[node];
        let was_stable = machine.uptime() >= machine.stable_time.unwrap_or(STABLE_TIME);
        if has_faults || !is_failure || was_stable {
            machine.crash_loop = None;
            return None;
        }

        let now = kernel::now();
        let crash_loop = machine.crash_loop.get_or_insert(CrashLoop { since: now, count: 0 });
        crash_loop.count += 1;
        let CrashLoop { since, count } = *crash_loop;

        let has_timed_out = now - since >= nanos(ready_timeout(&self.input.test));
        if !has_timed_out || self.input.has_recovery_phase() {
            return None;
        }
        let text = format!("{name} keeps exiting, {count} times since the faults ended: {why}");
        Some(Verdict::violated("progress", "not ready", text))
    }
}
