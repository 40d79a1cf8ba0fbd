//! The scheduler's decisions about nodes: restarts and outages. An outage makes a node unavailable,
//! usually until the next outage starts.
//!
//! A *notable step* of a node writes to disk, answers a call, or is of a new kind. A *move* is an
//! action that the scheduler takes when such steps stop (see the [parent module](super)). The *hub*
//! is the likely leader, and a leader's *term* lasts until its outage. *Visitors* are calls to a
//! node that has just been isolated. `is_pending` is set while the scheduler awaits an answer or a
//! failover. All `u64` times are virtual nanoseconds.

use super::style::{Method, Outages, Term};
use super::{Scheduler, odds};
use crate::case::erased::AnyCase;
use crate::generate::{Choices as _, SeededChoices};
use crate::strategies::space::Space;
use node::NodeId;
use std::time::Duration;
use world::parts::{Activity, Arrival, Control, START, nanos};
use world::{Direction, FaultKind, Kind};

/// The upper bound of the random number that selects after how many sends a broadcast is
/// interrupted. It only has to be much larger than any number of sends.
const INTERRUPTION_RANGE: u64 = 1 << 16;

/// A set of nodes to which a decision applies until the time `until`.
#[derive(Clone, Copy, Default)]
pub(super) struct Selection {
    /// A bit for each node.
    pub(super) nodes: u64,
    pub(super) until: u64,
}

impl Selection {
    pub(super) fn contains(&self, node: NodeId, at: u64) -> bool {
        at <= self.until && (self.nodes >> node.0) & 1 == 1
    }
}

/// An outage that is in progress.
struct Outage {
    /// The affected node, followed by the machines that stay connected to it.
    side: Vec<NodeId>,
    method: Method,
    direction: Direction,
    since: u64,
    /// The handle of the injected fault. `None` if the outage only holds messages.
    fault: Option<usize>,
}

/// The scheduler's state for the node faults of a run.
pub(super) struct Faults {
    /// The number of faults that may still be injected.
    left: u16,
    /// The nodes that may be lost permanently.
    losable: Vec<NodeId>,
    /// How many more of the `losable` nodes may be lost.
    losses_left: u16,
    outage: Option<Outage>,
    /// The types of broadcasts so far, in order of first appearance.
    broadcasts: Vec<u64>,
    /// The node that most recently became leader.
    leader: Option<NodeId>,
    /// When the next outage starts, once that is decided.
    term: Option<Term>,
    /// The first of these nodes to act is restarted.
    doomed: Option<Selection>,
    /// Whether the sender of the next broadcast will crash partway through it. `left` already
    /// accounts for that fault.
    is_interrupting: bool,
    /// The node that has restarted since the last move.
    restarted: Option<NodeId>,
    /// Whether this run restarts a node by rebooting its machine, if the scenario allows that.
    prefers_reboots: bool,
}

impl Faults {
    pub(super) fn new(space: &Space<'_>, case: &AnyCase, choices: &mut SeededChoices) -> Self {
        Self {
            left: space.shape.plan.max(1),
            losable: space.scenario.losable(&case.nodes),
            losses_left: space.shape.may_lose,
            outage: None,
            broadcasts: Vec::new(),
            leader: None,
            term: None,
            doomed: None,
            is_interrupting: false,
            restarted: None,
            prefers_reboots: choices.below(odds::REBOOTS_ONE_IN) == 0,
        }
    }

    pub(super) fn has_more(&self) -> bool {
        self.left > 0
    }

    /// Accounts for one fault.
    fn spend(&mut self) {
        assert!(self.has_more(), "a run has no more faults than its scenario plans");
        self.left -= 1;
    }

    pub(super) fn has_leader(&self) -> bool {
        self.leader.is_some()
    }

    pub(super) fn has_outage(&self) -> bool {
        self.outage.is_some()
    }

    /// Forgets the current outage. Called at the heal, which ends it.
    pub(super) fn forget_outage(&mut self) {
        self.outage = None;
    }

    /// Returns whether the outage affects this node.
    pub(super) fn isolates(&self, node: NodeId) -> bool {
        self.outage.as_ref().is_some_and(|outage| outage.side.contains(&node))
    }

    /// Returns whether the outage keeps a client's requests from this node.
    pub(super) fn separates(&self, client: NodeId, node: NodeId) -> bool {
        let is_total = self.outage.as_ref().is_some_and(|outage| outage.method != Method::Hold);
        is_total && self.isolates(client) != self.isolates(node)
    }

    /// Returns whether the outage holds back a message between two nodes. Messages to the isolated
    /// side are held even before the outage's start time, so a node there can still send requests
    /// but gets no replies.
    pub(super) fn holds(&self, Arrival { from, to, .. }: Arrival, at: u64) -> bool {
        let Some(Outage { method: Method::Hold, direction, since, .. }) = self.outage else {
            return false;
        };
        match (self.isolates(from), self.isolates(to)) {
            (true, false) => direction != Direction::Into && since <= at,
            (false, true) => direction != Direction::OutOf,
            _ => false,
        }
    }

    /// Arranges to restart whichever of these nodes acts first.
    pub(super) fn restart_next(&mut self, nodes: Selection) {
        self.doomed = Some(nodes);
    }
}

impl Scheduler {
    /// Returns whether a broadcast shows that its sender has become leader. If so, also decides
    /// when an outage will end the new leader's term.
    pub(super) fn begins_term(&mut self, activity: Activity) -> bool {
        let Outages::Leaders { nth, writes, usual, steady } = self.style.outages else {
            return false;
        };
        if writes && !activity.writes {
            return false;
        }

        let Faults { broadcasts, leader, term, .. } = &mut self.faults;
        if !broadcasts.contains(&activity.signature) {
            broadcasts.push(activity.signature);
        }
        // Once a call has been answered, new broadcast types may never appear, so wrap around.
        let nth = if self.answered_at.is_some() { nth % broadcasts.len() } else { nth };
        let is_new = *leader != Some(activity.node) || term.is_none();
        let is_takeover = is_new && broadcasts.get(nth) == Some(&activity.signature);
        if !is_takeover || self.faults.isolates(activity.node) {
            return false;
        }

        let any = self.pick(&[
            Term::Start,
            Term::Idle,
            Term::Answer,
            Term::Steps(odds::MAX_UNUSUAL_TERM),
        ]);
        let planned = if self.chance(steady) { usual } else { any };
        let term = match planned {
            Term::Steps(most) => Term::Steps(1 + self.rng.below(most)),
            term => term,
        };
        self.faults.leader = Some(activity.node);
        self.faults.term = Some(term);
        self.is_pending = false;
        true
    }

    /// After a broadcast, sometimes arranges a crash in the middle of the next one. Without message
    /// loss, this is the only way for a broadcast to miss some of its receivers.
    pub(super) fn plan_interruption(&mut self, activity: Activity, run: &mut dyn Control) {
        let Activity { node, is_interrupted, .. } = activity;
        // If the scenario allows no crashes, the sender is lost for good instead.
        let is_permanent = !self.allowed.has(FaultKind::Crash);
        if is_interrupted {
            self.faults.is_interrupting = false;
            self.focus = Some(node);
            if is_permanent {
                self.faults.losable.retain(|other| *other != node);
            }
        }

        let is_due = !self.allowed.has(FaultKind::Loss)
            && (!is_permanent || self.may_retire())
            && self.faults.has_more()
            && !self.faults.is_interrupting
            && self.chance(self.style.interrupt);
        if !is_due {
            return;
        }

        // The next broadcast's sender is unknown, so prepare a fault for each candidate.
        let down = Duration::from_nanos(self.times.trouble / self.pick(&odds::DOWNTIME_DIVISORS));
        let kinds = if is_permanent {
            self.faults.losses_left -= 1;
            self.faults.losable.iter().map(|&node| (node, Kind::Retire { node })).collect()
        } else {
            (0..self.nodes).map(NodeId).map(|node| (node, Kind::Crash { node, down })).collect()
        };
        run.interrupt(kinds, self.rng.below(INTERRUPTION_RANGE));
        self.faults.spend();
        self.faults.is_interrupting = true;
    }

    /// Injects the faults that are due after a notable step.
    pub(super) fn strike_after(&mut self, activity: Activity, run: &mut dyn Control) {
        let Activity { node, writes, answers, sends, .. } = activity;
        let now = run.now();
        let at = (now + 1 + self.fault_delay()).min(self.times.last_move);

        if self.ends_term(activity) {
            self.start_outage(node, at, run);
            self.set_due(self.due.max(at + self.times.hops(odds::IDLE_HOPS)));
        }

        if self.faults.doomed.is_some_and(|doomed| doomed.contains(node, now)) {
            self.faults.doomed = None;
            // The node first finishes its sync and sends its reply.
            let replied_at = now + self.times.sync + 1;
            self.restart(node, (replied_at + 1).min(self.times.last_move), run);
            // Skip the usual follow-up to a restart, so that other calls can overtake the stalled
            // call before it resumes.
            self.faults.restarted = None;
        }

        let mut restart = self.style.restart_writer;
        if self.messages.awaits(node) {
            restart = restart.times(odds::AWAITED_RESTART_FACTOR);
        }
        // The node has sent a message or an answer, although it has unsynced writes.
        let is_exposed = (sends > 0 || answers) && self.times.sync == 0 && run.is_dirty(node);
        if is_exposed {
            restart = restart.times(odds::EXPOSED_RESTART_FACTOR);
        }
        if writes && self.chance(restart) {
            self.restart(node, at, run);
        }
    }

    /// Draws the time from a step to a fault that it triggers.
    fn fault_delay(&mut self) -> u64 {
        let is_takeover = self.faults.term == Some(Term::Start);
        let late = if is_takeover { odds::LATE_AT_TAKEOVER } else { self.style.late };

        if !self.chance(late) {
            0
        } else if self.chance(odds::LATE_BY_ONE_MESSAGE) {
            self.times.sync + self.times.latency
        } else {
            self.times.sync + self.rng.below(self.times.hops(odds::MAX_LATE_HOPS))
        }
    }

    /// Injects a fault, and returns its handle. The caller accounts for it.
    fn inject(&self, kind: Kind, at: u64, run: &mut dyn Control) -> usize {
        assert!(self.allowed.has(kind.kind()), "the scenario allows each fault");
        assert!(at <= self.times.last_move, "each fault starts within the fault period");
        run.inject(kind, at)
    }

    /// Counts a notable step toward the next outage, and returns whether the node that took the
    /// step should now have that outage.
    fn ends_term(&mut self, Activity { node, answers, .. }: Activity) -> bool {
        let counts = match self.style.outages {
            Outages::Never => false,
            Outages::Leaders { .. } => self.faults.leader == Some(node),
            Outages::Anyone(most) => {
                self.faults.term.get_or_insert_with(|| Term::Steps(self.rng.below(most)));
                !self.faults.isolates(node)
            }
        };

        if !counts {
            return false;
        }

        let is_over = match &mut self.faults.term {
            Some(Term::Start | Term::Steps(0)) => true,
            None | Some(Term::Idle) => false,
            Some(Term::Answer) => answers,
            Some(Term::Steps(left)) => {
                *left -= 1;
                false
            }
        };
        if is_over {
            self.faults.term = None;
        }
        is_over
    }

    /// Handles outages while the cluster is idle. Starts an outage that was planned for this
    /// moment, or ends the current one if it has not caused a failover. Returns whether it did
    /// either.
    pub(super) fn continue_outages(&mut self, at: u64, run: &mut dyn Control) -> bool {
        if let (Some(Term::Idle), Some(leader)) = (self.faults.term, self.faults.leader) {
            self.faults.term = None;
            self.start_outage(leader, at, run);
            return true;
        }

        let Some(Outage { since, .. }) = self.faults.outage else { return false };
        let divisor = if self.is_quiet { odds::QUIET_OUTAGE_DIVISOR } else { odds::OUTAGE_DIVISOR };
        let longest = self.times.trouble / divisor;
        let has_no_successor = self.faults.has_leader() && self.faults.term.is_none();
        let is_stuck = self.is_quiet && self.is_pending && self.calls.open(run).next().is_some();

        let is_over = (has_no_successor && at > since + longest)
            || (is_stuck && self.chance(odds::END_BLOCKING_OUTAGE));
        if is_over {
            self.end_outage(at, run);
        }
        is_over
    }

    /// If a node has just restarted, sometimes releases held messages to it or sends it a call.
    /// Returns whether it did either.
    pub(super) fn follow_restart(&mut self, at: u64, run: &mut dyn Control) -> bool {
        let Some(node) = self.faults.restarted.take() else { return false };
        if !self.chance(odds::FOLLOW_RESTART) {
            return false;
        }

        if let Some(message) = self.pick_held(Some(node))
            && self.chance(odds::FOLLOW_WITH_MESSAGES)
        {
            let origin = self.chance(odds::FOLLOW_ONE_ORIGIN).then_some(message.origin);
            self.release_to(node, origin, at, run);
            return true;
        }
        self.call(Some(node), at, run)
    }

    /// Picks the node for a fault in an idle cluster. The node that acted last and the likely
    /// leader have the newest state, but a bug may need any other.
    fn pick_victim(&mut self) -> NodeId {
        let any = NodeId(self.rng.below(self.nodes.into()) as u16);
        self.pick(&[any, any, self.last_active, self.last_active, self.hub])
    }

    /// Restarts a node, preferably one that has unsynced writes or is the receiver of a held
    /// message.
    pub(super) fn restart_some(&mut self, at: u64, run: &mut dyn Control) {
        let dirty: Vec<NodeId> =
            (0..self.nodes).map(NodeId).filter(|node| run.is_dirty(*node)).collect();
        let awaited = self.pick_held(None).map(|message| message.to).filter(|to| to.0 < self.nodes);

        let node = match awaited {
            _ if !dirty.is_empty() && self.chance(odds::RESTART_DIRTY) => self.pick(&dirty),
            Some(node) if self.chance(odds::RESTART_AWAITED) => node,
            _ => self.pick_victim(),
        };
        self.restart(node, at, run);
    }

    /// Restarts a node at once, with the most suitable kind of fault that the scenario allows.
    fn restart(&mut self, node: NodeId, at: u64, run: &mut dyn Control) {
        if !self.faults.has_more() || !run.is_up(node) {
            return;
        }

        let down = Duration::ZERO;
        let restart = Kind::Restart { node };
        let power_loss = Kind::PowerLoss { nodes: vec![node], down };
        let crash = Kind::Crash { node, down };
        let reboot = Kind::Reboot { node, down };

        // Only a power loss or a reboot discards unsynced writes, so prefer those if there are any.
        let kinds = match (self.faults.prefers_reboots, run.is_dirty(node)) {
            (true, true) => [reboot, power_loss, restart, crash],
            (true, false) => [reboot, restart, power_loss, crash],
            (false, true) => [power_loss, restart, crash, reboot],
            (false, false) => [restart, power_loss, crash, reboot],
        };
        let Some(kind) = kinds.into_iter().find(|kind| self.allowed.has(kind.kind())) else {
            return self.retire(node, at, run);
        };

        self.inject(kind, at, run);
        self.faults.spend();
        self.focus = Some(node);
        self.faults.restarted = Some(node);
        self.set_due(self.due.max(at + nanos(START) + self.times.hop));
    }

    /// Removes a node permanently, for scenarios that allow no milder fault.
    fn retire(&mut self, node: NodeId, at: u64, run: &mut dyn Control) {
        if self.may_retire() && self.faults.losable.contains(&node) {
            self.faults.losable.retain(|other| *other != node);
            self.faults.losses_left -= 1;
            self.faults.spend();
            self.inject(Kind::Retire { node }, at, run);
        }
    }

    fn may_retire(&self) -> bool {
        self.allowed.has(FaultKind::Retire) && self.faults.losses_left > 0
    }

    /// Either ends the current outage, or replaces it with an outage of a random node.
    pub(super) fn change_outage(&mut self, at: u64, run: &mut dyn Control) {
        if self.faults.has_outage() && self.chance(odds::END_OUTAGE) {
            return self.end_outage(at, run);
        }
        let node = self.pick_victim();
        self.start_outage(node, at, run);
    }

    fn end_outage(&mut self, at: u64, run: &mut dyn Control) {
        match self.faults.outage.take() {
            Some(Outage { fault: Some(fault), .. }) => run.lift(fault, at),
            Some(_) if self.chance(odds::RELEASE_AFTER_OUTAGE) => self.release_outage(at, run),
            _ => {}
        }
    }

    fn allows(&self, method: Method) -> bool {
        let has = |kind| self.allowed.has(kind);
        match method {
            Method::Hold => has(FaultKind::Delay) && has(FaultKind::SlowLink),
            Method::Partition => has(FaultKind::Cut),
            Method::Crash => has(FaultKind::Crash),
            Method::Pause => has(FaultKind::Pause),
        }
    }

    /// Replaces the current outage with one of `node`, and sends that node its visitors.
    fn start_outage(&mut self, node: NodeId, at: u64, run: &mut dyn Control) {
        let is_out = self.faults.outage.as_ref().is_some_and(|outage| outage.side[0] == node);
        if is_out || !self.faults.has_more() || !run.is_up(node) {
            return;
        }
        self.end_outage(at, run);

        // If the scenario does not allow the style's method, any other will do.
        let wanted = self.pick(self.style.methods);
        let methods = [wanted, Method::Hold, Method::Partition, Method::Crash, Method::Pause];
        let Some(method) = methods.into_iter().find(|method| self.allows(*method)) else {
            return self.retire(node, at, run);
        };

        let is_partition = matches!(method, Method::Hold | Method::Partition);
        let mut side = if is_partition { self.side_of(node) } else { vec![node] };
        let direction = match self.rng.below(odds::ONE_WAY_ONE_IN) {
            0 => Direction::OutOf,
            // Do not block only incoming messages once there is a leader: a leader that can still
            // send is never replaced.
            1 if !self.faults.has_leader() => Direction::Into,
            _ => Direction::Both,
        };

        // The fault lasts until it is lifted, or until the heal.
        let lasts = Duration::from_nanos(self.times.trouble);
        let kind = match method {
            Method::Hold => None,
            Method::Partition => {
                let clients = self.calls.companions(self.style.visitors, run);
                side.extend(clients.into_iter().map(|client| NodeId(self.nodes + client)));
                Some(Kind::Cut { nodes: side.clone(), direction, lasts })
            }
            Method::Crash => Some(Kind::Crash { node, down: lasts }),
            Method::Pause => Some(Kind::Pause { node, lasts }),
        };
        let fault = kind.map(|kind| self.inject(kind, at, run));
        self.faults.outage = Some(Outage { side, method, direction, since: at, fault });
        self.faults.spend();

        self.focus = Some(node);
        self.is_pending = true;
        if self.hub == node {
            self.hub = self.other_than(node);
        }
        for _ in 0..self.style.visitors {
            if is_partition && self.chance(odds::VISIT) {
                self.call(Some(node), at + 1, run);
            }
        }
    }

    /// Picks the nodes to isolate: `node` and some others, at most half of the cluster. The others
    /// never include the node that had the previous fault, because that node should rejoin.
    fn side_of(&mut self, node: NodeId) -> Vec<NodeId> {
        let mut side = vec![node];
        for _ in 0..self.rng.below(u64::from(self.nodes / 2)) {
            let is_free = |other: &NodeId| !side.contains(other) && Some(*other) != self.focus;
            let others: Vec<NodeId> = (0..self.nodes).map(NodeId).filter(is_free).collect();
            side.push(self.pick(&others));
        }

        assert!(side.len() <= usize::from(self.nodes / 2).max(1), "at most half are isolated");
        side
    }
}
