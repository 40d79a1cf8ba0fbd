//! Takes each machine out in turn, for as long as the others need to fail over.
//!
//! Other rounds give an election a few seconds. Real clusters may need half a minute, and their
//! bugs come afterwards: the new leader lacks a write, or the old one still answers. So each round
//! of a *failover run* repeats an operation until it succeeds, then calls the victim, brings it
//! back, and reads.
//!
//! The likely leader is the next victim, unless it has had its turn. That guess may be wrong, but
//! every machine gets a turn, so the real leader is hit too.
//!
//! A round's *victim* is the machine that it takes out, and an *outage* is a fault that lasts until
//! the round ends it. The *visitor* is a client that still reaches a victim behind a partition.
//! Times are in nanoseconds.

use super::calls::AddedCall;
use super::faults::Outage;
use super::{MILLISECOND, Scheduler, odds};
use crate::execution::state::order::FailoverBounds;
use crate::kinds::{AIMED_KINDS, pick};
use crate::scenario::roles::CallRole as Role;
use node::NodeId;
use std::time::Duration;
use world::parts::{STOPPING, Sides, nanos};
use world::{FaultKind, Kind};

const SECOND: u64 = 1000 * MILLISECOND;

/// The first pause between two attempts at an operation. Each later one is twice as long.
const FIRST_PAUSE: u64 = 200 * MILLISECOND;
/// The longest pause between two attempts of a client program. A Rust test has no such limit,
/// because each attempt uses up one of its few calls.
const MAX_PAUSE: u64 = 2 * SECOND;
/// How long an attempt may hang before the next one starts beside it.
const MAX_ATTEMPT: u64 = 3 * SECOND;
/// The shorter wait for a failover, used after [`MAX_MISSES`] waits have timed out. Simulating idle
/// servers costs real time.
const SHORT_WAIT: u64 = 5 * SECOND;
/// The number of timed-out waits after which the failover run stops expecting failovers. One is not
/// enough: a primary may be unable to work without its backup, while the backup can replace the
/// primary.
const MAX_MISSES: u32 = 2;
/// The longest wait for an update during stalled syncs. It is long so that the server's own
/// timeouts can fire.
const STALL_WAIT: u64 = 10 * SECOND;
/// A round's budget of calls. It is more than a round needs, and failed attempts are not counted.
const CALLS_PER_ROUND: u16 = 10;
/// The most calls of a failover run. The ids of scripted calls start at 1,000.
const MAX_CALLS: usize = 600;

/// The progress of a failover run.
pub(super) struct FailoverRun {
    /// The machines that have not had their turn.
    waiting: Vec<NodeId>,
    /// The longest wait for the next failover.
    wait: u64,
    /// The number of waits that have ended without an answer.
    misses: u32,
    /// Whether a round has stopped a majority. That tests restarts instead of a failover.
    has_lost_quorum: bool,
    /// Whether a leader has had one of the rounds of `deposed`.
    has_deposed: bool,
}

impl FailoverRun {
    pub(super) fn new(bounds: FailoverBounds, nodes: &[NodeId]) -> Self {
        Self {
            waiting: nodes.to_vec(),
            wait: nanos(bounds.failover_wait),
            misses: 0,
            has_lost_quorum: false,
            has_deposed: false,
        }
    }
}

/// The part of the victim's group that a round's fault hits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    Victim,
    /// The largest minority.
    Minority,
    /// A partition cuts off that minority, but another member still reaches both sides.
    Bridge,
    /// The smallest majority.
    Majority,
    All,
}

impl Extent {
    /// Returns how many machines it hits in a group of this size.
    fn count(self, members: usize) -> usize {
        match self {
            Self::Victim => 1,
            Self::Minority | Self::Bridge => ((members - 1) / 2).max(1),
            Self::Majority => members / 2 + 1,
            Self::All => members,
        }
    }

    /// Returns whether this extent makes sense for a kind of fault. Partitioning a majority equals
    /// partitioning the rest, and pausing all machines changes nothing.
    fn suits(self, kind: FaultKind) -> bool {
        match self {
            Self::Victim | Self::Minority => true,
            Self::Bridge => kind == FaultKind::Cut,
            Self::Majority => kind != FaultKind::Cut,
            Self::All => kind != FaultKind::Cut && kind != FaultKind::Pause,
        }
    }
}

impl Scheduler {
    fn failover_run(&mut self) -> &mut FailoverRun {
        self.failover_run.as_mut().expect("only a failover run has these rounds")
    }

    /// Plays the replacement of a member, if the case has one, and then each machine's round.
    pub(super) async fn fail_each_over(&mut self) {
        if self.allows(FaultKind::Replace) {
            // An earlier round may leave a member behind, but uses up time and calls.
            if self.chance(odds::ROUND_BEFORE_REPLACEMENT) {
                self.next_round().await;
            }
            if self.has_room() {
                self.replacement_round().await;
            }
        }
        while self.next_round().await {}

        // A Rust test has too few calls for this round.
        if self.draft.servers.is_some() && self.has_room() && self.chance(odds::STRANDED_UPDATE) {
            self.stranded_round().await;
        }
    }

    /// Returns whether there are time and call ids for another round.
    fn has_room(&self) -> bool {
        kernel::now() < self.limit
            && self.shared.state().input.decisions.chosen_ops.len() < MAX_CALLS
    }

    /// Resets the budget of calls for another round, if the test has `servers`. Its client programs
    /// can make any number of calls.
    pub(super) fn refill_calls(&mut self) {
        if self.draft.servers.is_some() {
            self.calls_left = CALLS_PER_ROUND;
            // Most real servers forward calls to the leader, so a failure seldom marks a follower.
            self.has_leader = false;
        }
    }

    /// Plays the next victim's round. Returns `false` instead if the failover run is over.
    pub(super) async fn next_round(&mut self) -> bool {
        if !self.has_room() {
            return false;
        }
        self.refill_calls();

        let Some(victim) = self.next_victim() else { return false };
        if self.calls_left == 0 {
            return false;
        }
        self.victim = Some(victim);

        if self.draft.servers.is_some() && self.chance(odds::CROWD) && self.has_spare(victim) {
            self.crowded_round(victim).await;
        }
        if !self.failover_run().has_deposed && self.has_spare(victim) && self.depose(victim).await {
            // Ordinary rounds find other bugs, so the victim gets one too.
            self.failover_run().has_deposed = true;
            self.grant_turn(victim);
        } else {
            self.failover_round(victim).await;
        }
        true
    }

    /// Returns whether a victim's group can do without it. While a member is away, that takes at
    /// least four members.
    pub(super) fn has_spare(&self, victim: NodeId) -> bool {
        !self.has_absent_peer(victim) || self.shared.state().topology.members(victim).len() > 3
    }

    fn has_absent_peer(&self, node: NodeId) -> bool {
        let topology = &self.shared.state().topology;
        topology.members(node).into_iter().any(|member| topology.membership.is_absent(member))
    }

    /// Gives a machine a further round, unless it is waiting for one.
    pub(super) fn grant_turn(&mut self, node: NodeId) {
        if !self.failover_run().waiting.contains(&node) {
            self.failover_run().waiting.push(node);
        }
    }

    pub(super) fn failover_wait(&mut self) -> u64 {
        self.failover_run().wait
    }

    /// Keeps all clients busy with transactions for a while, and returns amid the last ones.
    async fn overlap_transactions(&mut self) {
        // The rounds share the calls that a random case has.
        let count = usize::from(self.draft.bounds.calls).min(MAX_CALLS / 2) / self.nodes.len();

        for _ in 0..count {
            let role = pick(&mut self.rng, Role::OF_TRANSACTIONS);
            let Some(server) = self.pick(&self.available_servers()) else { return };
            self.calls_left += 1;
            self.call(role, server).await;
        }
    }

    fn next_victim(&mut self) -> Option<NodeId> {
        let mut candidates = self.failover_run().waiting.clone();
        candidates.retain(|node| {
            let has_fault = !self.kinds_for(*node).is_empty()
                || self.can_hit(*node, FaultKind::StalledSync)
                || !self.damages(*node).is_empty();
            has_fault && !self.shared.is_lost(*node)
        });

        let leader = self.likely_leader().filter(|leader| candidates.contains(leader));
        let victim = leader.or_else(|| self.pick(&candidates))?;
        self.failover_run().waiting.retain(|node| *node != victim);
        Some(victim)
    }

    /// Returns the kinds of faults that may destroy data of a node now.
    fn damages(&self, node: NodeId) -> Vec<FaultKind> {
        let mut kinds = vec![FaultKind::BitRot, FaultKind::Wipe];
        kinds.retain(|kind: &FaultKind| self.can_hit(node, *kind));
        kinds
    }

    /// Takes the victim out, waits for the failover, calls the victim, and brings it back.
    async fn failover_round(&mut self, victim: NodeId) {
        if self.shared.test().has_transactions() {
            self.overlap_transactions().await;
        }

        let has_outage = !self.kinds_for(victim).is_empty();
        let wants_drive_fault = self.chance(odds::DRIVE_FAULT) || !has_outage;
        let damage = self.pick(&self.damages(victim));
        let damage = if wants_drive_fault { damage } else { None };

        if wants_drive_fault && self.can_hit(victim, FaultKind::StalledSync) {
            self.stall(victim).await;
        } else if has_outage && !(damage.is_some() && self.chance(odds::DAMAGE_AT_ONCE)) {
            self.take_out(victim).await;
        } else {
            self.persist(Role::Update).await;
        }

        // A leader that is cut off may go on acknowledging updates, which its successor lacks.
        let is_cut_off = self.outages.iter().any(|outage| outage.is(FaultKind::Cut));
        if is_cut_off && self.chance(odds::UPDATE_WHILE_CUT_OFF) {
            self.ask(Role::Update, victim).await;
        }

        if self.has_quorum(victim) {
            self.await_failover().await;
            self.administer_rest().await;
        } else {
            // The rest must not acknowledge what it cannot keep.
            let server = self.server();
            self.ask(Role::Update, server).await;
        }

        if let Some(kind) = damage {
            self.damage(victim, kind).await;
        }
        let any_role = None;
        self.visit(victim, any_role).await;
        self.end_round(victim).await;
    }

    /// Brings all machines back, and reads.
    pub(super) async fn end_round(&mut self, victim: NodeId) {
        self.recover_in_turn().await;

        if self.persist(Role::Read).await && self.chance(odds::READ_VICTIM_FIRST) {
            self.ask(Role::Read, victim).await;
        }
    }

    /// Takes a server out while its update overlaps another server's, and makes more updates before
    /// and after it returns. An update that was waiting for a lock may then continue, although its
    /// lease has expired.
    async fn crowded_round(&mut self, victim: NodeId) {
        let mut kinds = vec![FaultKind::Pause, FaultKind::Pause, FaultKind::Cut];
        kinds.retain(|kind| self.can_hit(victim, *kind));
        let mut others = self.available_servers();
        others.retain(|server| *server != victim);

        let has_rivals = self.latest.len() > 1 && self.servers.contains(&victim);
        let Some(kind) = self.pick(&kinds) else { return };
        if !has_rivals {
            return;
        }
        let Some(rival) = self.pick(&others) else { return };

        for server in [rival, victim] {
            self.call(Role::Update, server).await;
            self.sleep(self.usual_time() / 4).await;
        }
        let fault = self.outage(kind, victim);
        self.strike_now(victim, fault).await;

        self.persist(Role::Update).await;
        self.recover(|_| true).await;
        self.persist(Role::Update).await;
        self.calls_left = CALLS_PER_ROUND;
    }

    /// Stalls the victim's syncs, and gives it something to sync.
    async fn stall(&mut self, victim: NodeId) {
        let lasts = Duration::from_nanos(self.limit);
        let id = self.add_own(Kind::StalledSync { node: victim, lasts }).await;
        if let Some(call) = self.call(Role::Update, victim).await {
            self.await_end(call, STALL_WAIT).await;
        }

        let kind = FaultKind::StalledSync;
        self.outages.push(Outage { index: id as usize, nodes: vec![victim], kind });
    }

    /// Makes an update, and takes out the victim and sometimes others of its group.
    async fn take_out(&mut self, victim: NodeId) {
        let admin = self.pick_admin(odds::AIM_AT_ADMIN);
        let follows_operator = admin.is_some() || self.has_absent_peer(victim);
        let Some(kind) = self.pick_kind(victim, follows_operator) else { return };
        let members = self.shared.state().topology.members(victim);
        let extent = self.pick_extent(kind, members.len());

        let mut others = self.available();
        others
            .retain(|node| *node != victim && members.contains(node) && self.can_hit(*node, kind));
        self.shuffle(&mut others);
        let rest = others.split_off(others.len().min(extent.count(members.len()) - 1));

        let mut fault = self.outage(kind, victim);
        if let Kind::Cut { nodes, .. } = &mut fault {
            let bridge = if extent == Extent::Bridge { rest.first().copied() } else { None };
            *nodes = self.sides(victim, std::mem::take(&mut others), bridge).list();
        }
        match admin {
            Some(role) => self.strike_admin(role, victim, fault).await,
            None => self.strike(victim, fault).await,
        };

        for node in others {
            if self.available().contains(&node) {
                let fault = self.outage(kind, node);
                self.strike_now(node, fault).await;
            }
        }

        // An outage of the whole group brings no failover, so the victim gets another turn.
        if matches!(extent, Extent::Majority | Extent::All) {
            self.failover_run().has_lost_quorum = true;
            self.grant_turn(victim);
        }
    }

    /// Picks the kind of a round's outage. `follows_operator` means after an `admin` command or a
    /// member's removal. Faults that end the process are then preferred, because only a restart
    /// shows whether the change reached the disk completely.
    pub(super) fn pick_kind(
        &mut self,
        victim: NodeId,
        follows_operator: bool,
    ) -> Option<FaultKind> {
        let mut stops = Vec::from_iter(AIMED_KINDS.only(STOPPING).iter());
        stops.retain(|kind| self.can_hit(victim, *kind));

        if follows_operator && !stops.is_empty() && self.chance(odds::STOP_AFTER_OPERATOR) {
            return self.pick(&stops);
        }
        self.pick(&self.kinds_for(victim))
    }

    fn pick_extent(&mut self, kind: FaultKind, members: usize) -> Extent {
        use Extent::{All, Bridge, Majority, Minority, Victim};
        let mut extents = vec![Victim, Victim, Victim, Minority, Bridge];
        if !self.failover_run().has_lost_quorum {
            extents.extend([Majority, All]);
        }

        extents.retain(|extent| extent.suits(kind) && (members > 1 || *extent == Victim));
        pick(&mut self.rng, &extents)
    }

    /// Returns the sides of a partition that cuts off the victim with some `others`.
    fn sides(&mut self, victim: NodeId, others: Vec<NodeId>, bridge: Option<NodeId>) -> Sides {
        let mut sides = Sides { cut_off: others, bridges: Vec::from_iter(bridge) };
        sides.cut_off.insert(0, victim);

        // If clients do not call the victim directly, the visitor must also reach a server on the
        // other side, to be directed to the victim.
        let needs_both_sides =
            !self.servers.contains(&victim) || self.chance(odds::VISITOR_BRIDGES);
        let side = if needs_both_sides { &mut sides.bridges } else { &mut sides.cut_off };
        side.extend(self.visitor());
        sides
    }

    fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.rng.below(last as u64 + 1) as usize);
        }
    }

    /// Returns whether at least half of a node's group is available. Half is enough, because a
    /// backup can replace its primary.
    pub(super) fn has_quorum(&self, node: NodeId) -> bool {
        let members = self.shared.state().topology.members(node);
        let available = self.available().into_iter().filter(|other| members.contains(other));
        2 * available.count() >= members.len()
    }

    /// Waits until the available machines have made an update.
    pub(super) async fn await_failover(&mut self) {
        if self.draft.servers.is_none() {
            // A Rust test has few calls to spend on an election.
            self.settle().await;
        }
        if !self.chance(odds::READ_BEFORE_UPDATE) || self.persist(Role::Read).await {
            self.persist(Role::Update).await;
        }

        // Even if the others never needed the victim, its absence may later trigger an election or
        // expire a lease. So sometimes wait, and update again.
        let is_running = self.outages.iter().any(Outage::keeps_process);
        let linger = pick(&mut self.rng, &[0, 0, 0, 2, 6]) * SECOND;
        if is_running && linger > 0 {
            self.sleep(linger).await;
            self.persist(Role::Update).await;
        }
    }

    /// Destroys data of the victim. That restarts it, unless it is down.
    async fn damage(&mut self, node: NodeId, kind: FaultKind) {
        if kind == FaultKind::Wipe {
            self.add_own(Kind::Wipe { node }).await;
        } else {
            let index = self.add_now(Kind::BitRot { node, permanent: false }).await;
            self.until(MILLISECOND, |state| state.faults.plan.was_injected(index)).await;
        }
    }

    /// Calls a victim that may still believe that it leads. If `role` is `None`, the run's style
    /// chooses between a read and an update.
    pub(super) async fn visit(&mut self, victim: NodeId, role: Option<Role>) {
        let own = self.outages.iter().find(|outage| outage.nodes.contains(&victim));
        let Some(outage) = own.filter(|outage| outage.keeps_process()) else { return };
        let is_paused = outage.is(FaultKind::Pause);

        let role = role.unwrap_or_else(|| match self.chance(self.style.stale_reads) {
            true => Role::Read,
            false => Role::Update,
        });
        let Some(call) = self.call(role, victim).await else { return };
        if is_paused {
            // The request waits in the victim's socket, and races with the news of the failover.
            self.sleep(self.usual_time() + 4 * self.latency).await;
            self.recover(|_| true).await;
        }
        self.await_answer(call).await;
    }

    /// Ends the outages in a random order. Which machine starts first may decide who leads.
    async fn recover_in_turn(&mut self) {
        let mut order = self.outages.clone();
        self.shuffle(&mut order);

        for next in order {
            self.recover(|outage| outage.index == next.index).await;
            if !self.outages.is_empty() {
                let gap = pick(&mut self.rng, &[0, 0, 500, 2000]) * MILLISECOND;
                self.sleep(gap).await;
            }
        }
    }

    /// Like [`await_answer`](Self::await_answer), but gives a slow call at least this time.
    pub(super) async fn await_end(&mut self, call: AddedCall, time: u64) -> bool {
        self.until(time, |state| state.clients.queues.has_ended(call.id)).await;
        self.await_answer(call).await
    }

    /// Repeats an operation on a server that failed it, after another server has succeeded. That
    /// other success does not prove a failover, because the other server may have led all along.
    pub(super) async fn ask_again(&mut self, role: Role, server: NodeId) {
        let responder = self.responder;

        self.calls_left += 1;
        if let Some(call) = self.call(role, server).await {
            self.await_end(call, MAX_ATTEMPT).await;
        }
        self.responder = responder;
    }

    /// Tries the available servers in turn until one answers, for as long as a failover may take.
    pub(super) async fn persist(&mut self, role: Role) -> bool {
        let deadline = kernel::now().saturating_add(self.failover_run().wait).min(self.limit);
        let is_program = self.draft.servers.is_some();
        let mut pause = FIRST_PAUSE;
        let mut server = self.server();
        let mut failed = Vec::new();

        for attempt in 1.. {
            let Some(call) = self.call(role, server).await else { return false };
            if self.await_end(call, MAX_ATTEMPT).await {
                // A success on a server that has not failed does not prove a failover.
                let is_unclear =
                    is_program && !self.outages.is_empty() && !failed.contains(&server);
                if is_unclear && let Some(&first) = failed.first() {
                    self.ask_again(role, first).await;
                }
                return true;
            }
            failed.push(server);
            self.calls_left += u16::from(is_program);

            // Only the leader may answer, so each server gets one attempt without a pause.
            let servers = self.available_servers();
            if attempt >= servers.len() {
                self.sleep(pause.min(deadline.saturating_sub(kernel::now()))).await;
                pause = if is_program { MAX_PAUSE.min(2 * pause) } else { 2 * pause };
            }
            if kernel::now() >= deadline {
                break;
            }
            let later = servers.iter().find(|other| **other > server);
            server = later.or(servers.first()).copied().unwrap_or(server);
        }

        let failover_run = self.failover_run();
        failover_run.misses += 1;
        if failover_run.misses >= MAX_MISSES {
            failover_run.wait = failover_run.wait.min(SHORT_WAIT);
        }
        false
    }
}

#[test]
fn an_extent_is_a_share_of_the_group() {
    let counts = |extent: Extent| [2, 3, 4, 5].map(|members| extent.count(members));
    assert_eq!(counts(Extent::Minority), [1, 1, 1, 2]);
    assert_eq!(counts(Extent::Majority), [2, 2, 3, 3]);
    assert_eq!(counts(Extent::All), [2, 3, 4, 5]);
}
