//! The round for an update that reaches only the server that got it. `failover_run` defines the
//! terms.
//!
//! Such a *stranded* update has an unknown outcome, so reads may show it or not. But once one has
//! shown it, all later ones must. A quorum read that does not write its value back breaks that
//! rule, and so does a leader that serves an uncommitted entry.
//!
//! An ordinary round rarely shows this: its fault must fall between two steps of the update, and
//! the next round's own update then covers the stranded one.

use super::{MILLISECOND, Scheduler, odds};
use crate::scenario::roles::CallRole as Role;
use node::NodeId;
use std::time::Duration;
use world::parts::{Sides, Syscall};
use world::{Direction, Edge, FaultKind, Kind, Origin, Place};

/// How long the stranded update may take to fail.
const UPDATE_WAIT: u64 = 3000 * MILLISECOND;
/// The number of attempts to read from its server, which may have to start again.
const READ_ATTEMPTS: u32 = 4;
/// The pause between two such attempts.
const READ_PAUSE: u64 = 500 * MILLISECOND;

impl Scheduler {
    /// Strands an update on a server, reads from that, and then reads without it. Returns `None` if
    /// the system does not suit the round, or the round ends early.
    pub(super) async fn stranded_round(&mut self) -> Option<()> {
        self.refill_calls();
        if !self.persist(Role::Update).await {
            return None;
        }
        let victim = self.responder?;
        let has_others = self.available_servers().len() > 1 && self.has_spare(victim);
        if !has_others || !self.can_hit(victim, FaultKind::Cut) {
            return None;
        }
        self.victim = Some(victim);

        self.strand_update(victim).await?;
        // TCP would deliver what it has queued for the others, unless the machine forgets that.
        if self.can_hit(victim, FaultKind::PowerLoss) && self.chance(odds::DROP_QUEUED_MESSAGES) {
            let fault = Kind::PowerLoss { nodes: vec![victim], down: Duration::ZERO };
            self.strike_now(victim, fault).await;
        }
        self.recover(|_| true).await;
        self.read_from(victim).await?;

        let cut = self.outage(FaultKind::Cut, victim);
        self.strike_now(victim, cut).await?;
        self.persist(Role::Read).await;
        self.end_round(victim).await;
        Some(())
    }

    /// Makes an update, amid which the victim's messages stop reaching the other machines. It still
    /// gets their replies, and so goes on as far as it can.
    async fn strand_update(&mut self, victim: NodeId) -> Option<()> {
        let sample = self.sample?;
        let call = self.call(Role::Update, victim).await?;

        // A server usually stores an update as it passes it on. If it keeps its data in memory, any
        // of its sends may be the first to carry the update.
        let has_written = sample.has_syscall(&self.shared.state().trace, victim, Syscall::Write);
        let place = if has_written && self.chance(odds::STRAND_AT_WRITE) {
            let effect = Syscall::Write.pattern();
            let origin = Some(Origin::Call(call.id));
            Place::Effect { edge: Edge::Before, node: victim, effect, origin, nth: 1 }
        } else {
            self.aim_at_syscall(call, victim, sample, victim, FaultKind::Cut)?
        };

        let nodes = Sides { cut_off: vec![victim], bridges: self.clients() }.list();
        let lasts = Duration::from_nanos(self.limit);
        let index = self.add(place, Kind::Cut { nodes, direction: Direction::OutOf, lasts }).await;
        if !self.await_fault(index, self.aim_timeout(sample.took)).await {
            return None;
        }
        self.await_end(call, UPDATE_WAIT).await;
        Some(())
    }

    /// Reads from one server. Returns `None` if it does not answer.
    async fn read_from(&mut self, server: NodeId) -> Option<()> {
        for _ in 0..READ_ATTEMPTS {
            if self.ask(Role::Read, server).await {
                return Some(());
            }
            self.sleep(READ_PAUSE).await;
        }
        None
    }
}
