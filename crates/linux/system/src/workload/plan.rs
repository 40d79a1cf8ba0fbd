//! The lines of the plan, and those that replace `final` in a test with `servers`.

use super::Run;
use node::{NodeId, mix};
use service::driver::{Assignment, CallRole};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::sleep;

/// How long the final update may keep failing. A failover may still be under way.
const UPDATE_TIME: Duration = Duration::from_secs(60);
/// The attempts at each server's final read. A follower may refuse them all.
const READ_ATTEMPTS: u32 = 2;
/// The pause after a failed attempt, and the least time in which replicas get the final update.
const PAUSE: Duration = Duration::from_secs(1);

/// One line of the plan, which stands for one operation.
#[derive(Clone, Copy)]
pub(super) struct Line {
    /// No other line of the run has this number.
    pub(super) number: u32,
    /// Set if the test has `servers`.
    pub(super) assignment: Option<Assignment>,
}

impl Run<'_> {
    /// Formats a line as `NUMBER SEED`, or as `NUMBER SEED ROLE HOST`.
    pub(super) fn format_line(&self, Line { number, assignment }: Line) -> String {
        // With 31 bits, it is a valid integer in any language.
        let seed = mix(self.driver.seed().unwrap_or(0), number.into()) >> 33;
        match assignment {
            Some(Assignment { role, server }) => {
                format!("{number} {seed} {} {}\n", role.name(), self.driver.name(server))
            }
            None => format!("{number} {seed}\n"),
        }
    }
}

/// The operations after the heal: an update, and then a read from every server. Each line depends
/// on whether the previous operation has succeeded.
pub(super) struct FinalCalls {
    /// The servers that have yet to answer a read, starting with the next one to call.
    servers: VecDeque<NodeId>,
    role: CallRole,
    /// The attempts at the current operation so far.
    attempts: u32,
    deadline: Duration,
}

impl FinalCalls {
    pub(super) fn new(run: &Run<'_>) -> Self {
        let mut servers = VecDeque::from(run.driver.calls().servers());
        servers.retain(|server| !run.is_lost(*server));
        // A checker of sets judges only the last read, so each server is the last in some cases.
        let first = run.driver.seed().unwrap_or(0) % servers.len().max(1) as u64;
        servers.rotate_left(first as usize);

        let deadline = run.driver.now() + UPDATE_TIME;
        Self { servers, role: CallRole::Update, attempts: 0, deadline }
    }

    /// Returns the next line, once it is due.
    pub(super) async fn next(&mut self, run: &Run<'_>) -> Option<Line> {
        if self.attempts > 0 {
            let has_succeeded = run.history.borrow().ends_with_success();
            match self.role {
                CallRole::Update => self.after_update(run, has_succeeded).await,
                CallRole::Read => self.after_read(has_succeeded).await,
            }
        }

        let assignment = Some(Assignment { role: self.role, server: *self.servers.front()? });
        self.attempts += 1;
        let number = run.fresh_line.replace(run.fresh_line.get() + 1);
        Some(Line { number, assignment })
    }

    async fn after_update(&mut self, run: &Run<'_>, has_succeeded: bool) {
        if has_succeeded || run.driver.now() >= self.deadline {
            let recovery_time = run.workload.recovery_time.map_or(PAUSE, |time| time.0);
            run.driver.requests().settle(recovery_time.max(PAUSE)).await;
            self.role = CallRole::Read;
            self.attempts = 0;
            return;
        }

        // Only the leader may accept it, so pause only once every server has had an attempt.
        self.servers.rotate_left(1);
        if self.attempts as usize >= self.servers.len() {
            sleep(PAUSE).await;
        }
    }

    async fn after_read(&mut self, has_succeeded: bool) {
        if has_succeeded || self.attempts >= READ_ATTEMPTS {
            self.servers.pop_front();
            self.attempts = 0;
        } else {
            sleep(PAUSE).await;
        }
    }
}
