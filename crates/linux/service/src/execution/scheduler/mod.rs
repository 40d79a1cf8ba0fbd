//! Chooses the calls and faults of a scheduled case while it runs.
//!
//! A bug that needs several faults in order rarely shows in a random case: the faults hit the wrong
//! node, the next one comes before the cluster has recovered, or a later write hides the damage. So
//! the scheduler works in *rounds*. Each aims a fault at one node, the *victim*, during an update.
//! It then lets the other nodes go on without the victim, brings the victim back, and reads.
//!
//! The scheduler sees only system calls and whether each call was answered. It acts only by adding
//! calls and faults to the case, timed just after the present. So the finished case replays
//! identically without the scheduler.
//!
//! - `draft`: the case before and after the scheduler
//! - `rounds`: what happens in a round
//! - `cascade`: rounds in which each fault hits the reaction to the previous one
//! - `failover_run`: rounds that wait for a failover, however long it takes
//! - `deposed`: rounds for a leader that does not know that it has been replaced
//! - `stranded`: the round for an update that reaches only one server
//! - `admin`: operators' commands, and faults that are aimed at them
//! - `members`: the round that replaces a member
//! - `style`: the odds of each step, which differ from case to case
//! - `odds`: the odds that do not
//! - `calls`: makes calls, and learns which nodes answer
//! - `faults`: injects and ends faults
//! - `idle`: calls that race with the end of an idle connection
//! - `quiet`: long gaps between calls
//! - `sample`: what the nodes do for an update, and so where to aim
//!
//! All times that are plain integers are in nanoseconds of virtual time.

mod admin;
mod calls;
mod cascade;
mod deposed;
mod draft;
mod failover_run;
mod faults;
mod idle;
mod members;
mod odds;
mod quiet;
mod rounds;
mod sample;
mod stranded;
mod style;
#[cfg(test)]
mod tests;

use super::state::agenda::Due;
use super::state::order::Draft;
use super::state::{SharedRun, State};
use crate::scenario::roles::{self, CallRole};
use crate::scenario::timing::races_idle_timers;
use checkers::Verdict;
use failover_run::FailoverRun;
use faults::Outage;
use node::{NodeId, Rng, mix};
use odds::Percent;
use sample::Sample;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::ops::Range;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;
use style::Style;
use world::parts::nanos;

/// The salt that makes this module's random choices independent of other uses of the case's seed.
const KEY: u64 = u64::from_be_bytes(*b"schedule");

const MICROSECOND: u64 = 1000;
const MILLISECOND: u64 = 1000 * MICROSECOND;
/// The length of a wait that has no limit of its own.
const UNLIMITED: u64 = u64::MAX / 2;

/// A running scheduler. The run's main loop polls it on every iteration, so it needs no waker.
pub(super) type Scheduling = Pin<Box<dyn Future<Output = ()>>>;

/// Starts the scheduler.
pub(super) fn start(draft: Draft, shared: SharedRun) -> Scheduling {
    Box::pin(async move { Scheduler::new(draft, shared).run().await })
}

/// The scheduler's budget, and what it has learned about the cluster.
struct Scheduler {
    shared: SharedRun,
    draft: Draft,
    rng: Rng,
    style: Style,
    /// Set if the run is a failover run.
    failover_run: Option<FailoverRun>,
    /// Whether each round is a crash and then a power loss.
    relapses: bool,
    /// Whether some of the last calls race with the close of an idle connection.
    races_idle_timers: bool,
    nodes: Vec<NodeId>,
    /// The nodes that clients call.
    servers: Vec<NodeId>,
    /// The longest network delay without a fault.
    latency: u64,
    /// The mean of those delays.
    mean_latency: u64,
    /// The duration of a sync.
    sync: u64,
    /// The time of the latest decision.
    clock: u64,
    /// The time by which the faults must end.
    limit: u64,

    /// The indices in `draft.ops` of the unused updates.
    updates: Range<usize>,
    /// The indices in `draft.ops` of the unused reads.
    reads: Range<usize>,
    calls_left: u16,
    /// The number of further calls that are kept for the final reads.
    reserved: u16,
    /// The id of each client's latest call, or `None` before its first.
    latest: Vec<Option<u32>>,
    /// The node that has answered last.
    responder: Option<NodeId>,
    /// The nodes that have failed a call since the last answer.
    refusers: BTreeSet<NodeId>,
    /// Whether some nodes seem to refuse what another accepts, as followers do.
    has_leader: bool,
    /// Whether the nodes have been seen to send heartbeats.
    has_heartbeats: bool,
    /// The latest update that was answered.
    sample: Option<Sample>,
    /// The latest success of each `admin` command.
    admin_samples: BTreeMap<CallRole, Sample>,

    outages: Vec<Outage>,
    /// The previous round's victim.
    victim: Option<NodeId>,
    /// When the latest held message will arrive.
    held_until: u64,
}

impl Scheduler {
    fn new(draft: Draft, shared: SharedRun) -> Self {
        let case = shared.state().input.case().cloned().expect("a scheduled run has a case");
        let mut rng = Rng::new(mix(case.seed.0, KEY));
        let first_read = draft.bounds.first_read.min(draft.ops.len());

        // Tests with closures are fast and run more cases, so they need this kind of round in only
        // half as many of them.
        let relapse_one_in = odds::RELAPSE_ONE_IN * if draft.quota.is_some() { 1 } else { 2 };
        let nodes = Vec::from_iter((0..case.nodes.len() as u16).map(NodeId));
        let names = case.nodes.iter().map(|node| &node.name);
        let mut style = match draft.failover_run {
            Some(_) => Style::of_failover_run(&mut rng, draft.bounds.kinds),
            None => Style::draw(&mut rng, draft.bounds.kinds, nodes.len()),
        };
        if draft.failover_run.is_none() && shared.test().policy().runs_many_cases {
            style.add_bursts_and_cascades(&mut rng);
        }

        Self {
            style,
            failover_run: draft.failover_run.map(|bounds| FailoverRun::new(bounds, &nodes)),
            relapses: mix(KEY, case.seed.0).is_multiple_of(relapse_one_in),
            races_idle_timers: races_idle_timers(&case) && draft.failover_run.is_none(),
            rng,
            servers: draft
                .servers
                .as_ref()
                .map_or_else(|| nodes.clone(), |group| roles::members(names, group)),
            nodes,
            latency: nanos(case.network.slowest),
            mean_latency: nanos(case.network.fastest).midpoint(nanos(case.network.slowest)),
            sync: nanos(case.sync),
            clock: 0,
            limit: nanos(case.heal_at),
            updates: 0..first_read,
            reads: first_read..draft.ops.len(),
            calls_left: draft.bounds.calls.min(draft.ops.len().try_into().unwrap_or(u16::MAX)),
            reserved: 0,
            latest: vec![None; case.clients.count.into()],
            responder: None,
            refusers: BTreeSet::new(),
            has_leader: false,
            has_heartbeats: false,
            sample: None,
            admin_samples: BTreeMap::new(),
            outages: Vec::new(),
            victim: None,
            held_until: 0,
            shared,
            draft,
        }
    }

    fn chance(&mut self, odds: Percent) -> bool {
        odds.draw(&mut self.rng)
    }

    /// Like [`Self::chance`], for a step that not every run has.
    fn chance_if_any(&mut self, odds: Option<Percent>) -> bool {
        odds.is_some_and(|odds| self.chance(odds))
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> Option<T> {
        (!all.is_empty()).then(|| crate::kinds::pick(&mut self.rng, all))
    }

    /// Returns a time just after now for the next decision. Each is distinct, to fix their order.
    fn soon(&mut self) -> Duration {
        self.clock = (self.clock.max(kernel::now()) / MICROSECOND + 2) * MICROSECOND;
        Duration::from_nanos(self.clock)
    }

    /// Applies one decision to the run's case. If the limit on decisions is reached, ends the run
    /// instead, and never returns.
    async fn decide<T>(&mut self, change: impl FnOnce(&mut State) -> T) -> T {
        if self.draft.decisions_left == 0 {
            self.shared.state().binding.is_cut_short = true;
            self.shared.state().found(Verdict::Unknown("the run was cut short".into()));
            std::future::pending::<()>().await;
        }
        self.draft.decisions_left -= 1;
        change(&mut self.shared.state())
    }

    /// Waits until `done`, for at most `time`, and returns whether it is done. No wait outlasts the
    /// period of faults or the last call.
    async fn until(&self, time: u64, done: impl Fn(&State) -> bool) -> bool {
        let limit = if self.shared.state().faults.is_healed() { u64::MAX } else { self.limit };
        let deadline = kernel::now().saturating_add(time).min(limit);
        self.shared.state().agenda.add(deadline, Due::Wake);

        poll_fn(|_| {
            let state = &mut *self.shared.state();
            state.catch_up();

            // Once the last call has ended, the body may end, so nothing is worth waiting for.
            let is_idle = self.calls_left + self.reserved == 0
                && (0..self.latest.len()).all(|client| self.is_free(state, client));
            match done(state) {
                false if kernel::now() < deadline && !is_idle => Poll::Pending,
                is_done => Poll::Ready(is_done),
            }
        })
        .await
    }

    async fn sleep(&self, time: u64) {
        self.until(time, |_| false).await;
    }

    /// Moves the heal forward to now.
    async fn heal(&mut self) {
        let at = self.soon();
        self.decide(|state| {
            let case = state.input.scheduled_case_mut();
            if at < case.heal_at {
                case.end_at -= case.heal_at - at;
                case.heal_at = at;
                state.plan_end();
            }
        })
        .await;
        self.limit = self.limit.max(self.clock);
        self.until(MILLISECOND, |state| state.faults.is_healed()).await;
    }
}
