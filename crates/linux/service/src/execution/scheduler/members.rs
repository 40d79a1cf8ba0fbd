//! The round of a failover run that replaces a member.
//!
//! The member leaves during an update, and the others play an ordinary round (see `failover_run`)
//! without it. That round can restart a server whose log contains the removal. Then the member
//! joins again, and later is the victim of a round of its own. In a Rust test it may instead return
//! at once, while the cluster may still be busy with its removal.
//!
//! This file only times the fault. `faults::operator` carries it out, in a replay too.

use super::faults::length_until_soon;
use super::{MILLISECOND, Scheduler, odds};
use crate::execution::state::State;
use crate::execution::state::agenda::Due;
use crate::execution::state::membership::Stage;
use crate::scenario::roles::CallRole as Role;
use node::NodeId;
use std::time::Duration;
use world::parts::nanos;
use world::{FaultKind, Kind};

/// The longest outage of another member that is hit during a membership change.
const BRIEF_OUTAGE: u64 = 1500 * MILLISECOND;
/// The longest delay between a removal and the fault on another member. The delay gives that
/// member's flushes a chance to run.
const AFTER_REMOVAL: u64 = 1000 * MILLISECOND;

impl Scheduler {
    /// Picks the member to replace, if the case has that fault.
    fn pick_member(&mut self) -> Option<NodeId> {
        let mut members = self.available();
        members.retain(|node| {
            let state = self.shared.state();
            state.topology.group(*node).is_some_and(|group| group.allows(FaultKind::Replace))
                && !state.topology.is_protected(*node)
        });

        let leader = self.likely_leader().filter(|leader| members.contains(leader));
        if leader.is_some() && self.chance(odds::REPLACE_LEADER) {
            leader
        } else {
            self.pick(&members)
        }
    }

    /// Lets a member leave and join again.
    pub(super) async fn replacement_round(&mut self) {
        let Some(member) = self.pick_member() else { return };
        self.refill_calls();

        if self.shared.test().policy().runs_many_cases && self.chance(odds::RETURN_AT_ONCE) {
            self.add_own(Kind::Replace { node: member, away: Duration::ZERO }).await;
        } else {
            self.play_absence(member).await;
        }
        self.accompany(member, |state| !state.topology.membership.is_changing()).await;

        if self.shared.has_joined(member) {
            if self.chance(odds::LEAN_ON_JOINER) {
                self.lean_on(member).await;
            }
            self.ask(Role::Read, member).await;
            self.persist(Role::Update).await;
            self.grant_turn(member);
        }
    }

    /// Lets a member leave, plays a round without it, and tells it to join again.
    async fn play_absence(&mut self, member: NodeId) {
        let away = Duration::from_nanos(self.limit);
        self.add_own(Kind::Replace { node: member, away }).await;
        let has_left = |state: &State| state.topology.membership.is_stopped(member);
        self.accompany(member, |state| has_left(state) || !state.topology.membership.is_changing())
            .await;

        if has_left(&self.shared.state()) {
            // Hit another member at once. After a few more updates it might have a snapshot, and a
            // restart would no longer replay the removal from its log.
            if self.chance(odds::HIT_AFTER_REMOVAL) {
                let follows_operator = true;
                self.hit_other(member, AFTER_REMOVAL, follows_operator).await;
            }
            self.persist(Role::Update).await;
            self.administer_rest().await;
            self.next_round().await;
        }

        self.refill_calls();
        self.decide(recall_member).await;
    }

    /// Takes out the likely leader before any call has given the new member a reason to catch up.
    async fn lean_on(&mut self, member: NodeId) {
        let mut others = self.available_servers();
        others.retain(|node| *node != member);
        let leader = self.likely_leader().filter(|leader| others.contains(leader));
        let Some(victim) = leader.or_else(|| self.pick(&others)) else { return };
        let Some(kind) = self.pick(&self.kinds_for(victim)) else { return };

        let fault = self.outage(kind, victim);
        self.strike_now(victim, fault).await;
        self.ask(Role::Read, member).await;
        self.await_failover().await;
        self.end_round(victim).await;
        self.refill_calls();
    }

    /// Briefly takes out a member other than `member`, after a random delay below `window`. See
    /// `pick_kind` for `follows_operator`.
    async fn hit_other(&mut self, member: NodeId, window: u64, follows_operator: bool) {
        let mut others = self.available();
        others.retain(|node| *node != member);
        let Some(other) = self.pick(&others) else { return };
        let Some(kind) = self.pick_kind(other, follows_operator) else { return };

        let delay = self.rng.below(window);
        self.sleep(delay).await;
        let fault = self.outage(kind, other);
        self.strike_now(other, fault).await;

        let length = self.rng.below(BRIEF_OUTAGE);
        self.sleep(length).await;
        self.recover(|_| true).await;
    }

    /// Makes an update during a membership change, sometimes hits another member, and waits until
    /// `is_done`.
    async fn accompany(&mut self, member: NodeId, is_done: impl Fn(&State) -> bool) {
        let server = self.server();
        self.call(Role::Update, server).await;

        if self.chance(odds::HIT_CHANGE) {
            let follows_operator = false;
            self.hit_other(member, 4 * self.usual_time(), follows_operator).await;
        }

        let wait = self.failover_wait();
        self.until(wait, is_done).await;
    }
}

/// Shortens the member's absence, so that it rejoins almost at once. If it has not left yet, it
/// rejoins as soon as it has.
fn recall_member(state: &mut State) {
    let Some(replacement) = state.topology.membership.replacement() else { return };
    let away = replacement.left_at.map_or(Duration::ZERO, length_until_soon);

    let faults = state.input.scheduled_case_mut().faults.iter_mut();
    for fault in faults.filter(|fault| fault.id == replacement.fault) {
        fault.kind = Kind::Replace { node: replacement.node, away };
    }

    if replacement.stage == Stage::Away
        && let Some(left_at) = replacement.left_at
    {
        state.agenda.add(left_at + nanos(away), Due::Rejoin);
    }
}
