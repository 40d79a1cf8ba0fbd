//! The lines of the plan, and those that replace `final` in a test with `servers`.
//!
//! The *plan* is the file `$TRIBUNAL_PLAN`, from which a client reads one line for each operation.
//!
//! After the heal, a cluster gets one read, one update, and then a read from every server. Each of
//! those steps goes through the servers in rounds, with growing pauses, because a failover may be
//! under way. Every update adds a unique *number*, and a server *lags* while its read lacks one.
//! It is read again until it has caught up, or has had so long that the number counts as lost.

use super::Run;
use node::{NodeId, mix};
use service::driver::{Assignment, CallRole, Fact, WELL};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::sleep;

/// The size of a line's seed, which then is a valid integer in any language.
const SEED_BITS: u32 = 31;
/// How long all servers may keep failing after the heal. A failover may still be under way.
const FAILOVER_TIME: Duration = Duration::from_secs(120);
/// The time in which replicas get the final update, unless the file has a `recovery_time`.
pub(super) const REPLICATION_TIME: Duration = Duration::from_secs(1);
/// How long a server may then keep failing its read. A follower may refuse them all.
const CATCH_UP_TIME: Duration = Duration::from_secs(20);
/// How long a server's reads may lack a number. This is the time in which any system must recover.
pub(super) const LAG_TIME: Duration = WELL;
/// The first pause between two attempts on a server that fails.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The limit on that pause, which doubles after each round. It applies until the step's deadline.
const MAX_PAUSE: Duration = Duration::from_secs(8);

const READS_NEED_UPDATE: &str = "after the faults, every server refused to read until the next \
    update, which hides any data that was lost. If `read` fails for a missing key, make it print \
    nothing instead";

/// One line of the plan, which stands for one operation.
#[derive(Clone, Copy)]
pub(super) struct Line {
    /// No other line of the run has this number.
    pub(super) number: u32,
    /// Set if the test has `servers`.
    pub(super) assignment: Option<Assignment>,
}

impl Run<'_> {
    /// Returns the seed of a line.
    pub(super) fn seed_of(&self, number: u32) -> u64 {
        mix(self.driver.seed().unwrap_or(0), number.into()) >> (u64::BITS - SEED_BITS)
    }

    /// Formats a line as `NUMBER SEED`, or as `NUMBER SEED ROLE HOST`.
    pub(super) fn format_line(&self, Line { number, assignment }: Line) -> String {
        let seed = self.seed_of(number);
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
    /// A read from any server. It comes first, because the update would hide a value that the last
    /// fault has lost.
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
    /// The number of servers still to be tried before the next pause.
    untried: usize,
    /// The length of that pause.
    pause: Duration,
    /// When the step gives up on servers that fail.
    deadline: Duration,
    /// When the step gives up on servers whose reads lack a number.
    lag_deadline: Duration,
    /// Whether no server has answered the first read.
    lacks_first_read: bool,
    /// Whether `next` has been called, so that there is a previous operation.
    has_begun: bool,
}

impl FinalCalls {
    pub(super) fn new(run: &Run<'_>) -> Self {
        let mut servers = VecDeque::from(run.driver.calls().servers());
        servers.retain(|server| !run.is_lost(*server));
        // The order of the reads may matter, as when one repairs a replica.
        let first = run.driver.seed().unwrap_or(0) % servers.len().max(1) as u64;
        servers.rotate_left(first as usize);

        // The check of recovery repeats these calls, and must not see the earlier reads.
        run.final_reads.take();

        Self {
            step: Step::FirstRead,
            untried: servers.len(),
            servers,
            pause: FIRST_PAUSE,
            deadline: run.driver.now() + FAILOVER_TIME,
            lag_deadline: Duration::ZERO,
            lacks_first_read: false,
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

        let server = self.servers.pop_front().expect("the operation had a server");
        self.untried -= 1;
        if has_succeeded {
            self.note_read(run, server);
        } else {
            run.final_reads.borrow_mut().add_failure(server);
            self.servers.push_back(server);
        }
        if self.untried > 0 || self.servers.is_empty() {
            return;
        }

        // Only the leader may answer, so a pause comes only once every server has had an attempt.
        self.end_round(run).await;
    }

    /// Pauses before the next round of attempts, or gives up on the step if its time is over.
    async fn end_round(&mut self, run: &Run<'_>) {
        let now = run.driver.now();
        let is_late = now + self.pause > self.deadline;
        if is_late && self.step == Step::Reads && now < self.lag_deadline {
            // Servers that only fail have had their time, but those that lag get longer.
            self.servers.retain(|server| run.final_reads.borrow().lags(*server));
        } else if is_late {
            self.lacks_first_read |= self.step == Step::FirstRead;
            run.lacks_final_update.update(|lacks| lacks || self.step == Step::Update);
            return self.next_step(run).await;
        }

        if !self.servers.is_empty() {
            sleep(self.pause).await;
        }
        // After the deadline, the pauses grow without a limit. A number that is still missing then
        // is probably lost, and each read slows down the case.
        self.pause = if is_late { 2 * self.pause } else { MAX_PAUSE.min(2 * self.pause) };
        self.untried = self.servers.len();
    }

    /// Decides which servers are read again, after one has answered its final read.
    fn note_read(&mut self, run: &Run<'_>, server: NodeId) {
        if std::mem::take(&mut self.lacks_first_read) {
            run.driver.evidence().add_fact(Fact::Warning(READS_NEED_UPDATE.to_owned()));
        }

        let reads = &mut *run.final_reads.borrow_mut();
        for other in reads.add(run, server) {
            if !self.servers.contains(&other) {
                self.servers.push_front(other);
                self.untried += 1;
            }
        }
        if reads.lags(server) {
            self.servers.push_back(server);
        }
    }

    /// Goes on to the next step. After the last, no server is left to call.
    async fn next_step(&mut self, run: &Run<'_>) {
        match self.step {
            // Both steps wait for the same failover, so the deadline stays.
            Step::FirstRead => self.step = Step::Update,
            Step::Update => {
                let recovery_time = run.workload.recovery_time.map(|time| time.0);
                run.driver.requests().settle(recovery_time.unwrap_or(REPLICATION_TIME)).await;
                self.step = Step::Reads;
                self.deadline = run.driver.now() + CATCH_UP_TIME;
                self.lag_deadline = run.driver.now() + LAG_TIME;
            }
            Step::Reads => self.servers.clear(),
        }

        self.untried = self.servers.len();
        self.pause = FIRST_PAUSE;
    }
}
