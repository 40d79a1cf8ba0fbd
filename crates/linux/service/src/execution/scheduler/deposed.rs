//! Rounds for a leader that does not know that it has been replaced.
//!
//! An ordinary round of a tour treats every victim alike, and so misses two kinds of bugs:
//!
//! - A leader that was paused answers a read from its old state. A client that tries the other
//!   hosts queues its updates at the paused one, and those depose it before that read.
//! - A leader that was cut off wins an election with a log that is longer, but older. Two requests
//!   hardly ever make its log outgrow its successor's.
//!
//! Only tests with `servers` have these rounds, because a Rust test has too few calls for them.
//!
//! Clients that choose their own servers have no tour, because their failures show no outage. Some
//! of their runs just cut the leader off for longer than a short election timeout.

use super::{MILLISECOND, Scheduler, odds};
use crate::scenario::roles::CallRole as Role;
use node::NodeId;
use std::time::Duration;
use world::parts::Sides;
use world::{Direction, FaultKind, Kind};

/// The updates of a burst. A successor logs about five entries before it is hit.
const BURST_UPDATES: u16 = 8;
/// The calls of clients that choose their own operations, of which one is probably an update.
const BLIND_CALLS: u16 = 3;
/// How long their leader then stays cut off. That is half of the usual period of faults.
const BLIND_WAIT: u64 = 10_000 * MILLISECOND;

impl Scheduler {
    /// Sometimes cuts the leader off from all but the clients, if those choose their own servers.
    /// Returns `None` if it does not.
    pub(super) async fn depose_blindly(&mut self) -> Option<()> {
        let seed = self.shared.state().input.case()?.seed.0;
        // A search has consecutive seeds, so even a short one has such a case.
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

    fn clients(&self) -> Vec<NodeId> {
        (0..self.latest.len()).map(|client| self.client(client)).collect()
    }

    /// Sometimes plays one of these rounds, and returns whether it has.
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

        // The old leader needs a third member's vote.
        if members > 2 && self.chance(odds::BURST) {
            self.burst_round(victim).await;
        } else if self.can_hit(victim, FaultKind::Pause) && self.chance(odds::HIDDEN_PAUSE) {
            self.hidden_pause_round(victim).await;
        } else {
            return false;
        }
        true
    }

    /// Cuts a node off from all but the `bridges`, until the round ends that.
    async fn cut_off(&mut self, node: NodeId, bridges: Vec<NodeId>) -> Option<usize> {
        let nodes = Sides { cut_off: vec![node], bridges }.list();
        let lasts = Duration::from_nanos(self.limit);
        self.strike_now(node, Kind::Cut { nodes, direction: Direction::Both, lasts }).await
    }

    /// Pauses the leader behind a partition, so that the visit's read is the first thing it sees.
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

    /// Fills the log of a leader that is cut off. It returns when its successor is out.
    async fn burst_round(&mut self, victim: NodeId) {
        let Some(partition) = self.cut_off(victim, self.clients()).await else { return };

        // A call to another server fails until the election, and `ask_again` repeats it afterwards.
        // That pair shows the failover, which may be over before the burst is.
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

            // After a mere restart, the successor would win the next election too.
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
