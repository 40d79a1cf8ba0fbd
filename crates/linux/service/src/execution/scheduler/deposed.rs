//! Rounds for a leader that does not know that it has been replaced. `failover_run` defines the
//! terms.
//!
//! An ordinary round of a failover run treats every victim alike, and so misses two kinds of bugs:
//!
//! - A leader that was paused answers a read from its old state. In an ordinary round, a client
//!   that tries every host leaves updates queued at the paused leader. On resuming, the leader
//!   handles those first, and so learns that it was replaced before it sees the read.
//! - A leader that was cut off wins an election with a log that is longer, but older. The two
//!   requests of an ordinary round rarely make its log longer than its successor's.
//!
//! Only tests with `servers` have these rounds, because a Rust test has too few calls for them.
//!
//! *Blind* clients are programs that choose their own servers. They get no failover run, because
//! their failures do not reveal an outage. Instead, some of their runs just partition the leader
//! for longer than a short election timeout.

use super::{MILLISECOND, Scheduler, odds};
use crate::scenario::roles::CallRole as Role;
use node::NodeId;
use std::time::Duration;
use world::parts::Sides;
use world::{Direction, FaultKind, Kind};

/// The number of updates sent to a partitioned leader. It exceeds the five or so entries that the
/// successor logs before its own fault.
const BURST_UPDATES: u16 = 8;
/// The number of calls that blind clients make during the partition. They choose their own
/// operations, so several calls make an update likely.
const BLIND_CALLS: u16 = 3;
/// How long the leader stays partitioned after those calls: half of the default period of faults.
const BLIND_WAIT: u64 = 10_000 * MILLISECOND;

impl Scheduler {
    /// Sometimes partitions the leader from all machines but the clients, if the clients are blind.
    /// Returns `None` if it injects no partition.
    pub(super) async fn depose_blindly(&mut self) -> Option<()> {
        let seed = self.shared.state().input.case()?.seed.0;
        // Seeds are consecutive, so choosing by seed gives even a short search such a case.
        let is_due = seed % odds::BLIND_PARTITION_ONE_IN == 1;
        let has_time = kernel::now() + BLIND_WAIT < self.limit;
        let victim = self.likely_leader()?;
        if !(self.draft.is_blind() && is_due && has_time) {
            return None;
        }
        if self.shared.state().topology.members(victim).len() < 2
            || !self.can_hit(victim, FaultKind::Cut)
        {
            return None;
        }

        self.cut_off(victim, self.clients()).await?;
        for _ in 0..BLIND_CALLS {
            self.ask(Role::Update, victim).await;
        }
        self.sleep(BLIND_WAIT).await;
        self.recover(|_| true).await;
        Some(())
    }

    pub(super) fn clients(&self) -> Vec<NodeId> {
        (0..self.latest.len()).map(|client| self.client(client)).collect()
    }

    /// Sometimes plays a burst round or a hidden-pause round. Returns whether it played one.
    pub(super) async fn depose(&mut self, victim: NodeId) -> bool {
        let members = self.shared.state().topology.members(victim).len();
        let can_depose = self.draft.servers.is_some()
            && self.likely_leader() == Some(victim)
            && self.servers.contains(&victim)
            && self.can_hit(victim, FaultKind::Cut)
            && members > 1;
        if !can_depose {
            return false;
        }

        // A burst needs three members: to win again, the old leader needs the third one's vote.
        if members > 2 && self.chance(odds::BURST) {
            self.burst_round(victim).await;
        } else if self.can_hit(victim, FaultKind::Pause) && self.chance(odds::HIDDEN_PAUSE) {
            self.hidden_pause_round(victim).await;
        } else {
            return false;
        }
        true
    }

    /// Partitions a node from all machines but `bridges`, until the round ends the fault.
    async fn cut_off(&mut self, node: NodeId, bridges: Vec<NodeId>) -> Option<usize> {
        let nodes = Sides { cut_off: vec![node], bridges }.list();
        let lasts = Duration::from_nanos(self.limit);
        self.strike_now(node, Kind::Cut { nodes, direction: Direction::Both, lasts }).await
    }

    /// Pauses and partitions the leader, so that no update queues up at it. After the failover, a
    /// read is the first request that it sees.
    async fn hidden_pause_round(&mut self, victim: NodeId) {
        self.persist(Role::Update).await;
        let pause = self.outage(FaultKind::Pause, victim);
        self.strike_now(victim, pause).await;
        self.cut_off(victim, Vec::new()).await;
        self.await_failover().await;

        self.recover(|outage| outage.is(FaultKind::Cut)).await;
        self.visit(victim, Some(Role::Read)).await;
        self.end_round(victim).await;
    }

    /// Sends a partitioned leader updates that it cannot commit, takes out its successor, and then
    /// ends the partition.
    async fn burst_round(&mut self, victim: NodeId) {
        let Some(partition) = self.cut_off(victim, self.clients()).await else { return };

        // A call to another server fails before the election, and `ask_again` repeats it
        // afterwards. That pair of calls is the evidence of a failover, which may be over before
        // the burst is.
        let witness = self.server();
        self.calls_left += 1 + BURST_UPDATES;
        self.call(Role::Update, witness).await;
        for _ in 0..BURST_UPDATES {
            self.call(Role::Update, victim).await;
        }

        let has_successor = self.persist(Role::Update).await;
        let successor = self.likely_leader().filter(|node| has_successor && *node != victim);
        if let Some(successor) = successor {
            self.ask_again(Role::Update, witness).await;

            // Exclude restarts: the successor would be back in time to win the next election too.
            let mut kinds = self.kinds_for(successor);
            kinds.retain(|kind| *kind != FaultKind::Restart);
            if let Some(kind) = self.pick(&kinds) {
                let fault = self.outage(kind, successor);
                self.strike_now(successor, fault).await;
            }

            self.recover(|outage| outage.index == partition).await;
            if self.has_quorum(successor) {
                self.persist(Role::Update).await;
            }
        }
        self.end_round(victim).await;
    }
}
