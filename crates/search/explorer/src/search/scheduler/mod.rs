//! The scheduler: an adversary that chooses calls and faults while the case runs.
//!
//! A random case fixes its times in advance, so most of its faults hit an idle cluster, and few
//! interact. The scheduler is driven by events instead. It reacts to *notable* steps of nodes:
//! those that write to disk, answer a call, or are of a kind not seen since the scheduler's last
//! move. When notable steps stop, the cluster is *idle*, and the scheduler makes its next [`Move`].
//! It needs no knowledge of the protocol: it sees only the types of messages and log records.
//!
//! The scheduler stays within the limits of random cases, because a scenario need not tolerate
//! more. It injects only the allowed kinds of faults, at most `Shape::plan` of them, and none later
//! than `Shape::trouble`. No delay exceeds [`MAX_DELAY`].
//!
//! `style` draws a run's parameters. `messages`, `nodes` and `calls` each implement the decisions
//! of one kind, and this file decides when they are made.

mod calls;
mod messages;
mod nodes;
mod style;
#[cfg(test)]
mod tests;

use super::space::Space;
use crate::case::erased::AnyCase;
#[cfg(doc)]
use crate::generate::MAX_DELAY;
use crate::generate::{Choices, SeededChoices};
use crate::run::watch::Schedule;
use calls::Calls;
use messages::Messages;
use node::{NodeId, Rng};
use nodes::Faults;
use std::time::Duration;
use style::{Move, Odds, Style};
use world::parts::{Activity, Control, START, nanos};

/// The number of moves that the scheduler makes before the heal, once no more calls may start.
const FINAL_MOVES: u32 = 4;

/// The times that a run's decisions depend on, in virtual nanoseconds.
struct Times {
    /// The longest latency of a message.
    latency: u64,
    /// The duration of a sync.
    sync: u64,
    /// A little more than one message latency plus one sync.
    hop: u64,
    /// The maximum length of the period in which faults are injected.
    trouble: u64,
    /// The latest time for the heal, even if calls or faults remain.
    last_move: u64,
    /// How long the cluster has to recover.
    deadline: Duration,
}

/// The state of the adversary in one run.
pub(super) struct Scheduler {
    style: Style,
    rng: Rng,
    allowed: world::Faults,
    nodes: u16,
    times: Times,
    messages: Messages,
    faults: Faults,
    calls: Calls,
    /// The time of the next move, unless a notable step postpones it.
    due: u64,
    /// When the current burst of steps began, or `None` while the scheduler is letting time pass.
    burst: Option<u64>,
    /// The kinds of steps that each node has taken. Every move except `Move::Wait` clears the list.
    seen: Vec<u64>,
    /// Whether a wait has begun, and nothing notable has happened since.
    is_quiet: bool,
    /// Whether a call or a failover is in progress.
    is_pending: bool,
    /// The time of the last answer to a call.
    answered_at: Option<u64>,
    /// The node that took the last notable step.
    last_active: NodeId,
    /// The likely leader: the node that last broadcast or answered a call while it was not
    /// isolated.
    hub: NodeId,
    /// The node that last had a fault. New calls and released messages are more likely to go to it.
    focus: Option<NodeId>,
    final_moves: u32,
    healed_at: Option<u64>,
    /// How long the healed cluster runs before it is next checked.
    settle: u64,
}

impl Schedule for Scheduler {
    fn act(&mut self, run: &mut dyn Control) -> Option<u64> {
        while let Some(activity) = run.activity() {
            self.react(activity, run);
        }
        loop {
            let next = run.next_at();
            if self.release_expired(next.min(self.due), run) {
                continue;
            }
            if next <= self.due {
                let is_faulty = self.healed_at.is_none_or(|healed_at| next < healed_at);
                // A release can spill over the heal, and its stream must still stay in order.
                if (is_faulty || self.messages.is_releasing(next)) && self.intercept(next, run) {
                    continue;
                }
                return None;
            }
            let at = self.due.max(run.now());
            let Some(healed_at) = self.healed_at else {
                self.make_move(at, run);
                continue;
            };
            if self.has_settled(healed_at, at, run) {
                return Some(at);
            }
        }
    }
}

impl Scheduler {
    /// Creates the scheduler for a case whose calls have operations but no start times yet.
    pub(super) fn new(space: &Space<'_>, case: &AnyCase, c: &mut SeededChoices) -> Self {
        let (latency, sync) = (nanos(case.network.slowest), nanos(case.sync));
        let (hop, trouble) = (latency + sync + 10_000, nanos(space.shape.trouble));
        let (last_move, deadline) = (trouble - trouble / 32, space.shape.deadline);
        Self {
            style: Style::draw(c),
            rng: Rng::new(c.below(u64::MAX)),
            allowed: space.allowed,
            nodes: case.nodes.len() as u16,
            times: Times { latency, sync, hop, trouble, last_move, deadline },
            messages: Messages::new(case, c.below(u64::MAX)),
            faults: Faults::new(space, case, c),
            calls: Calls::new(space, case),
            due: 0,
            burst: Some(0),
            seen: Vec::new(),
            is_quiet: false,
            is_pending: false,
            answered_at: None,
            last_active: NodeId(0),
            hub: NodeId(0),
            focus: None,
            final_moves: FINAL_MOVES,
            healed_at: None,
            settle: (trouble / 8).max(8 * hop),
        }
    }

    fn chance(&mut self, odds: Odds) -> bool {
        self.rng.below(64) < odds
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.below(all.len() as u64) as usize]
    }

    /// Picks a node other than this one, if there is one.
    fn other_than(&mut self, node: NodeId) -> NodeId {
        NodeId((node.0 + 1 + self.rng.below(u64::from(self.nodes) - 1) as u16) % self.nodes)
    }

    fn set_due(&mut self, at: u64) {
        self.due = at.min(self.times.last_move);
    }

    /// Reacts to one step, in which a node has run one of its handlers.
    fn react(&mut self, activity: Activity, run: &mut dyn Control) {
        let Activity { node, signature, writes, answers, sends, .. } = activity;
        let (now, hop) = (run.now(), self.times.hop);
        if self.healed_at.is_some() {
            if answers && self.calls.has_probes() {
                self.due = self.due.min(now + 4 * hop);
            }
            return;
        }
        let mut is_notable = writes || answers;
        if sends > 1 {
            self.choose_receivers(node, sends, now);
            self.plan_interruption(activity, run);
            is_notable |= self.begins_term(activity);
        }
        let kind = signature ^ u64::from(node.0) << 1;
        if !self.seen.contains(&kind) {
            self.seen.push(kind);
        } else if !is_notable {
            return;
        }
        (self.last_active, self.is_quiet) = (node, false);
        if answers {
            (self.answered_at, self.is_pending) = (Some(now), false);
        }
        if (sends > 1 || answers) && !self.faults.isolates(node) {
            self.hub = node;
        }
        // Cap the burst, so that the scheduler still moves in a cluster that is never idle.
        let limit = *self.burst.get_or_insert(now) + 32 * hop;
        self.set_due((now + 2 * hop).min(limit));
        if now < self.times.last_move {
            self.strike_after(activity, run);
            if self.chance(3) {
                self.call(None, now + 1, run);
            }
            if self.chance(2) {
                self.release_to(node, None, now + 1, run);
            }
        }
    }

    /// Makes one move. Called when the cluster is idle.
    fn make_move(&mut self, at: u64, run: &mut dyn Control) {
        let at = at + 1 + self.rng.below(1000);
        if at >= self.times.last_move || !self.calls.has_more() && self.final_moves == 0 {
            return self.heal(at, run);
        }
        self.burst = Some(at);
        self.set_due(at + 3 * self.times.hop + nanos(START));
        let chosen = if self.continue_outages(at, run) || self.follow_restart(at, run) {
            None
        } else if !self.is_quiet && self.should_wait(at) {
            Some(Move::Wait)
        } else if self.evict(at, run) {
            return self.set_due(at + 1000);
        } else {
            Some(self.choose_move(run))
        };
        match chosen {
            Some(Move::Wait) => return self.wait(at),
            Some(Move::Call) => drop(self.call(None, at, run)),
            Some(Move::Release) => self.release_some(at, run),
            Some(Move::Restart) => self.restart_some(at, run),
            Some(Move::Outage) => self.change_outage(at, run),
            Some(Move::Retry) => self.retry(at, run),
            None => {}
        }
        self.seen.clear();
        self.is_quiet = false;
    }

    fn should_wait(&mut self, at: u64) -> bool {
        // Wait for the first leader. Earlier calls would tie up the clients that are reserved for
        // calling it.
        let is_early = self.style.reserve > 1 && !self.faults.has_leader();
        is_early && self.answered_at.is_none() && at < self.times.trouble / 4
            || self.is_pending && self.chance(self.style.patience)
    }

    fn choose_move(&mut self, run: &dyn Control) -> Move {
        let [mut call, mut release, mut wait, mut restart, mut outage, mut retry] =
            self.style.weights.map(|weight| 16 * weight);
        let (idle, has_open) = (self.calls.idle(run), self.calls.open(run).next().is_some());
        if !self.calls.has_more() {
            self.final_moves -= 1;
        }
        if !self.calls.has_more() || idle <= self.reserve() {
            (call, wait) = (0, wait + 4);
        }
        if self.messages.is_empty() {
            release = 0;
        } else if self.style.overtake {
            let is_overtaken = self.answered_at.is_some_and(|at| self.messages.is_overtaken(at));
            release = if is_overtaken { release * 3 } else { release / 4 };
        }
        if !self.faults.has_more() {
            (restart, outage) = (0, outage.min(4));
        }
        if !has_open {
            retry = 0;
        }
        // Waiting is of little use twice in a row, or when nothing is in progress.
        let is_calm = !has_open && !self.faults.has_outage() && self.messages.is_empty();
        if self.is_quiet {
            wait = wait.min(2);
        } else if is_calm && self.answered_at.is_some() {
            wait /= 4;
        }
        let moves = [
            (Move::Call, call),
            (Move::Release, release),
            (Move::Restart, restart),
            (Move::Outage, outage),
            (Move::Retry, retry),
        ];
        let mut drawn = self.rng.below(wait + moves.iter().map(|(_, weight)| weight).sum::<u64>());
        for (one, weight) in moves {
            match drawn.checked_sub(weight) {
                None => return one,
                Some(rest) => drawn = rest,
            }
        }
        Move::Wait
    }

    /// Lets time pass. A notable step ends the wait early.
    fn wait(&mut self, at: u64) {
        let most = self.times.trouble >> self.pick(&[2, 3, 3, 3, 5]);
        let span = most / 2 + self.rng.below(most / 2);
        (self.burst, self.is_quiet) = (None, true);
        self.set_due(at + span);
    }

    fn heal(&mut self, at: u64, run: &mut dyn Control) {
        let at = self.release_everything(at, run);
        let healed_at = run.heal(at, self.times.deadline);
        self.calls.keep_only_probes();
        self.faults.forget_outage();
        (self.healed_at, self.due) = (Some(healed_at), healed_at + 8 * self.times.hop);
    }

    /// Starts the calls reserved for after the heal. Returns whether they have ended and the
    /// cluster has had time to settle. Each time this returns true, the settling time doubles.
    fn has_settled(&mut self, healed_at: u64, at: u64, run: &mut dyn Control) -> bool {
        let deadline = nanos(self.times.deadline);
        if at >= healed_at + deadline / 2 {
            self.due = u64::MAX;
            return false;
        }
        if self.calls.has_probes() && at + self.times.hop < healed_at + deadline / 4 {
            self.call(None, at, run);
            self.due = at + if self.calls.has_probes() { self.settle / 2 } else { self.settle };
            return false;
        }
        self.due = at + self.settle;
        let is_over = self.calls.open(run).next().is_none() && at >= healed_at + self.settle;
        self.settle *= if is_over { 2 } else { 1 };
        is_over
    }
}
