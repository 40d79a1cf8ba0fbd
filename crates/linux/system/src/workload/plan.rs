//! The lines of the plan, and those that replace `final` in a test with `servers`.

use super::Run;
use node::{NodeId, mix};
use service::driver::{Assignment, CallRole};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::sleep;

/// How long all servers may keep failing after the heal. A failover may still be under way.
const FAILOVER_TIME: Duration = Duration::from_secs(120);
/// The time in which replicas get the final update, unless the file has a `recovery_time`.
const REPLICATION_TIME: Duration = Duration::from_secs(1);
/// How long a server may then keep failing its read. A follower may refuse them all.
const CATCH_UP_TIME: Duration = Duration::from_secs(20);
/// The first and the longest pause between two attempts on one server.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(8);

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

/// The steps that replace `final`, in order.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    /// A read from any server. The update would hide a value that the last fault has lost.
    FirstRead,
    /// An update on any server.
    Update,
    /// A read from every server.
    Reads,
}

/// The operations after the heal. Each line depends on whether the previous operation has
/// succeeded.
pub(super) struct FinalCalls {
    step: Step,
    /// The servers that the step may still call, starting with the next one.
    servers: VecDeque<NodeId>,
    /// The number of them that it has yet to try before its next pause.
    untried: usize,
    /// The length of that pause.
    pause: Duration,
    /// When the step gives up.
    deadline: Duration,
    has_begun: bool,
}

impl FinalCalls {
    pub(super) fn new(run: &Run<'_>) -> Self {
        let mut servers = VecDeque::from(run.driver.calls().servers());
        servers.retain(|server| !run.is_lost(*server));
        // A checker of sets judges only the last read, so each server is the last in some cases.
        let first = run.driver.seed().unwrap_or(0) % servers.len().max(1) as u64;
        servers.rotate_left(first as usize);

        Self {
            step: Step::FirstRead,
            untried: servers.len(),
            servers,
            pause: FIRST_PAUSE,
            deadline: run.driver.now() + FAILOVER_TIME,
            has_begun: false,
        }
    }

    /// Returns the next line, once it is due.
    pub(super) async fn next(&mut self, run: &Run<'_>) -> Option<Line> {
        if std::mem::replace(&mut self.has_begun, true) {
            self.advance(run).await;
        }

        let role = if self.step == Step::Update { CallRole::Update } else { CallRole::Read };
        let assignment = Some(Assignment { role, server: *self.servers.front()? });
        let number = run.fresh_line.replace(run.fresh_line.get() + 1);
        Some(Line { number, assignment })
    }

    /// Decides what follows the operation that has just ended.
    async fn advance(&mut self, run: &Run<'_>) {
        let has_succeeded = run.history.borrow().ends_with_success();
        if has_succeeded && self.step != Step::Reads {
            return self.next_step(run).await;
        }

        if has_succeeded {
            self.servers.pop_front();
        } else {
            self.servers.rotate_left(1);
        }
        self.untried -= 1;
        if self.untried > 0 || self.servers.is_empty() {
            return;
        }

        // Only the leader may answer, so a pause comes only once every server has had an attempt.
        if run.driver.now() + self.pause > self.deadline {
            return self.next_step(run).await;
        }
        sleep(self.pause).await;
        self.pause = MAX_PAUSE.min(2 * self.pause);
        self.untried = self.servers.len();
    }

    async fn next_step(&mut self, run: &Run<'_>) {
        match self.step {
            // Both steps wait for the same failover, so the deadline stays.
            Step::FirstRead => self.step = Step::Update,
            Step::Update => {
                let recovery_time = run.workload.recovery_time.map(|time| time.0);
                run.driver.requests().settle(recovery_time.unwrap_or(REPLICATION_TIME)).await;
                self.step = Step::Reads;
                self.deadline = run.driver.now() + CATCH_UP_TIME;
            }
            Step::Reads => self.servers.clear(),
        }

        self.untried = self.servers.len();
        self.pause = FIRST_PAUSE;
    }
}
