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
//! `style` draws a run's parameters, and `odds` has those that never vary. `messages`, `nodes` and
//! `calls` each implement the decisions of one kind, and this file decides when they are made.
//!
//! All `u64` times in these modules are virtual nanoseconds.

mod calls;
mod messages;
mod nodes;
mod odds;
mod style;
#[cfg(test)]
mod tests;

use super::space::Space;
use crate::case::erased::AnyCase;
#[cfg(doc)]
use crate::generate::MAX_DELAY;
use crate::generate::{Choices, SeededChoices};
use crate::run::shape::after_heal;
use crate::run::watch::Schedule;
use calls::Calls;
use messages::Messages;
use node::{NodeId, Rng};
use nodes::Faults;
use odds::Odds;
use std::time::Duration;
use style::{Move, Style, Weights, weighted};
use world::parts::{Activity, Control, START, nanos};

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

impl Times {
    fn new(space: &Space<'_>, case: &AnyCase) -> Self {
        let latency = nanos(case.network.slowest);
        let sync = nanos(case.sync);
        let trouble = nanos(space.shape.trouble);

        Self {
            latency,
            sync,
            hop: latency + sync + odds::HOP_MARGIN,
            trouble,
            last_move: trouble - trouble / odds::HEAL_MARGIN_DIVISOR,
            deadline: space.shape.deadline,
        }
    }

    fn hops(&self, count: u64) -> u64 {
        count * self.hop
    }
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
    /// When the current burst of notable steps began, or `None` during a `Move::Wait`.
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
    /// The number of moves that remain once no more calls may start.
    final_moves: u32,
    /// The time of the heal, at which all faults end, once it is decided.
    healed_at: Option<u64>,
    /// How long the healed cluster runs before it is next checked.
    settle: u64,
}

impl Schedule for Scheduler {
    /// Makes every decision that is due before the next event. Returns the current time if the
    /// healed cluster has settled, so that the run may end there.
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
                // A released message may arrive after the heal, so keep intercepting until then to
                // preserve the order of its stream.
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
    pub(super) fn new(space: &Space<'_>, case: &AnyCase, choices: &mut SeededChoices) -> Self {
        let times = Times::new(space, case);
        let settle = (times.trouble / odds::SETTLE_DIVISOR).max(times.hops(odds::SETTLE_HOPS));

        Self {
            style: Style::draw(choices),
            rng: Rng::new(choices.below(u64::MAX)),
            allowed: space.allowed,
            nodes: case.nodes.len() as u16,
            times,
            messages: Messages::new(case, choices.below(u64::MAX)),
            faults: Faults::new(space, case, choices),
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
            final_moves: odds::FINAL_MOVES,
            healed_at: None,
            settle,
        }
    }

    fn chance(&mut self, odds: Odds) -> bool {
        odds.draw(&mut self.rng)
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.below(all.len() as u64) as usize]
    }

    /// Picks a node other than this one, if there is one.
    fn other_than(&mut self, node: NodeId) -> NodeId {
        let distance = 1 + self.rng.below(u64::from(self.nodes) - 1) as u16;
        NodeId((node.0 + distance) % self.nodes)
    }

    fn set_due(&mut self, at: u64) {
        self.due = at.min(self.times.last_move);
    }

    /// Reacts to one step, in which a node has run one of its handlers.
    fn react(&mut self, activity: Activity, run: &mut dyn Control) {
        let Activity { node, signature, writes, answers, sends, .. } = activity;
        let now = run.now();
        if self.healed_at.is_some() {
            if answers && self.calls.has_probes() {
                self.due = self.due.min(now + self.times.hops(odds::NEXT_PROBE_HOPS));
            }
            return;
        }

        let is_broadcast = sends > 1;
        let mut is_notable = writes || answers;
        if is_broadcast {
            self.choose_receivers(node, sends, now);
            self.plan_interruption(activity, run);
            is_notable |= self.begins_term(activity);
        }
        // Mix in the node's id, so that a kind of step is new once for each node.
        let kind = signature ^ (u64::from(node.0) << 1);
        if !self.seen.contains(&kind) {
            self.seen.push(kind);
        } else if !is_notable {
            return;
        }

        self.last_active = node;
        self.is_quiet = false;
        if answers {
            self.answered_at = Some(now);
            self.is_pending = false;
        }
        if (is_broadcast || answers) && !self.faults.isolates(node) {
            self.hub = node;
        }

        let idle_at = now + self.times.hops(odds::IDLE_HOPS);
        let burst_limit = *self.burst.get_or_insert(now) + self.times.hops(odds::MAX_BURST_HOPS);
        self.set_due(idle_at.min(burst_limit));

        if now < self.times.last_move {
            self.strike_after(activity, run);
            if self.chance(odds::CALL_DURING_BURST) {
                self.call(None, now + 1, run);
            }
            if self.chance(odds::RELEASE_DURING_BURST) {
                self.release_to(node, None, now + 1, run);
            }
        }
    }

    /// Makes one move. Called when the cluster is idle.
    fn make_move(&mut self, at: u64, run: &mut dyn Control) {
        assert!(self.due <= self.times.last_move, "the heal is due within the fault period");

        let at = at + 1 + self.rng.below(odds::MOVE_JITTER);
        let is_finished = !self.calls.has_more() && self.final_moves == 0;
        if at >= self.times.last_move || is_finished {
            return self.heal(at, run);
        }

        self.burst = Some(at);
        self.set_due(at + self.times.hops(odds::REACTION_HOPS) + nanos(START));

        // Following up on an earlier outage or restart takes priority over a new move.
        if !self.continue_outages(at, run) && !self.follow_restart(at, run) {
            if !self.is_quiet && self.should_wait(at) {
                return self.wait(at);
            }
            if self.evict(at, run) {
                return self.set_due(at + odds::AFTER_EVICTION);
            }
            match self.choose_move(run) {
                Move::Wait => return self.wait(at),
                Move::Call => _ = self.call(None, at, run),
                Move::Release => self.release_some(at, run),
                Move::Restart => self.restart_some(at, run),
                Move::Outage => self.change_outage(at, run),
                Move::Retry => self.retry(at, run),
            }
        }

        self.seen.clear();
        self.is_quiet = false;
    }

    fn should_wait(&mut self, at: u64) -> bool {
        // Calls before the first leader would tie up the clients that are reserved for calling it.
        let awaits_leader = self.style.reserve > 1
            && !self.faults.has_leader()
            && self.answered_at.is_none()
            && at < self.times.trouble / odds::FIRST_LEADER_DIVISOR;
        awaits_leader || self.is_pending && self.chance(self.style.patience)
    }

    fn choose_move(&mut self, run: &dyn Control) -> Move {
        if !self.calls.has_more() {
            self.final_moves -= 1;
        }

        let Weights { call, release, wait, restart, outage, retry } = self.current_weights(run);
        let actions = [
            (Move::Call, call),
            (Move::Release, release),
            (Move::Restart, restart),
            (Move::Outage, outage),
            (Move::Retry, retry),
        ];

        // Waiting is always possible, so it is also the move if all weights are zero.
        let total = wait + actions.iter().map(|(_, weight)| weight).sum::<u64>();
        weighted(&actions, self.rng.below(total)).unwrap_or(Move::Wait)
    }

    /// Adapts the style's weights to what is possible and useful now.
    fn current_weights(&self, run: &dyn Control) -> Weights {
        let mut weights = self.style.weights.times(odds::WEIGHT_SCALE);

        if !self.calls.has_more() || self.calls.idle(run) <= self.reserve() {
            weights.call = 0;
            weights.wait += odds::WAIT_WITHOUT_CALLS;
        }

        if self.messages.is_empty() {
            weights.release = 0;
        } else if self.style.overtake {
            if self.answered_at.is_some_and(|at| self.messages.is_overtaken(at)) {
                weights.release *= odds::OVERTAKEN_RELEASE_FACTOR;
            } else {
                weights.release /= odds::EARLY_RELEASE_DIVISOR;
            }
        }

        if !self.faults.has_more() {
            weights.restart = 0;
            weights.outage = weights.outage.min(odds::MAX_OUTAGE_WITHOUT_FAULTS);
        }

        let has_open_call = self.calls.open(run).next().is_some();
        if !has_open_call {
            weights.retry = 0;
        }

        let is_calm = !has_open_call && !self.faults.has_outage() && self.messages.is_empty();
        if self.is_quiet {
            weights.wait = weights.wait.min(odds::MAX_REPEATED_WAIT);
        } else if is_calm && self.answered_at.is_some() {
            weights.wait /= odds::CALM_WAIT_DIVISOR;
        }
        weights
    }

    /// Lets time pass. A notable step ends the wait early.
    fn wait(&mut self, at: u64) {
        let most = self.times.trouble / self.pick(&odds::WAIT_DIVISORS);
        let span = most / 2 + self.rng.below(most / 2);

        self.burst = None;
        self.is_quiet = true;
        self.set_due(at + span);
    }

    fn heal(&mut self, at: u64, run: &mut dyn Control) {
        let at = self.release_everything(at, run);
        assert!(self.messages.is_empty(), "no message is held beyond the heal");

        let healed_at = run.heal(at, self.times.deadline);
        self.calls.keep_only_probes();
        self.faults.forget_outage();
        self.healed_at = Some(healed_at);
        self.due = healed_at + self.times.hops(odds::SETTLE_HOPS);
    }

    /// Starts the calls reserved for after the heal. Returns whether they have ended and the
    /// cluster has had time to settle. Each time this returns true, the settling time doubles.
    fn has_settled(&mut self, healed_at: u64, at: u64, run: &mut dyn Control) -> bool {
        // After half of the deadline, ending the run early would save little.
        let deadline = nanos(self.times.deadline);
        if at >= healed_at + deadline / 2 {
            self.due = u64::MAX;
            return false;
        }

        // A later call might not be answered in time, even by a correct protocol.
        let last_call = healed_at + nanos(after_heal(self.times.deadline));
        if self.calls.has_probes() && at + self.times.hop < last_call {
            self.call(None, at, run);
            self.due = at + if self.calls.has_probes() { self.settle / 2 } else { self.settle };
            return false;
        }

        self.due = at + self.settle;
        let has_settled = self.calls.open(run).next().is_none() && at >= healed_at + self.settle;
        if has_settled {
            self.settle *= 2;
        }
        has_settled
    }
}
