//! Runs a test's `admin` commands in a failover run (see `failover_run`), and aims faults at them.
//!
//! A maintenance command can go wrong in two ways:
//!
//! - It is interrupted when it has seen only part of the latest update. So one command runs right
//!   after an update, and the round's fault hits during it.
//! - It leaves a member behind. So another command runs while the *victim*, the node that the
//!   round's fault hits, is unavailable.

use super::calls::AddedCall;
use super::sample::Sample;
use super::style::Aim;
use super::{Scheduler, odds};
use crate::execution::state::State;
use crate::execution::state::clients::CallEnd;
use crate::kinds::pick;
use crate::scenario::roles::{ADMIN_TIMEOUT, CallRole as Role};
use node::NodeId;
use world::Kind;
use world::parts::nanos;

impl Scheduler {
    /// Picks one of the test's `admin` commands with probability `odds`, if the test has any.
    pub(super) fn pick_admin(&mut self, odds: odds::Percent) -> Option<Role> {
        let roles = Vec::from_iter((0..self.shared.test().admin().len()).map(Role::Admin));
        let role = self.pick(&roles)?;
        self.chance(odds).then_some(role)
    }

    /// Makes an update and then runs a command, and injects `fault` during or after the command.
    /// Returns the fault's index, if it was injected.
    pub(super) async fn strike_admin(
        &mut self,
        role: Role,
        victim: NodeId,
        fault: Kind,
    ) -> Option<usize> {
        let aim = pick(&mut self.rng, &[Aim::Syscall, Aim::InFlight, Aim::AfterReply]);
        if aim != Aim::AfterReply && !self.admin_samples.contains_key(&role) {
            self.administer(role, victim).await;
        }

        self.ask(Role::Update, victim).await;
        let Some(call) = self.call_admin(role, victim).await else {
            return self.strike_now(victim, fault).await;
        };

        match self.admin_samples.get(&role).copied() {
            Some(sample) if aim != Aim::AfterReply => {
                self.strike_during(call, victim, Some(sample), aim, victim, fault).await
            }
            _ => {
                self.await_admin(role, call).await;
                self.strike_now(victim, fault).await
            }
        }
    }

    /// Sometimes runs an `admin` command on a server that is still available.
    pub(super) async fn administer_rest(&mut self) {
        if let Some(role) = self.pick_admin(odds::ADMIN_WHILE_OUT) {
            let server = self.server();
            self.administer(role, server).await;
        }
    }

    async fn administer(&mut self, role: Role, server: NodeId) {
        if let Some(call) = self.call_admin(role, server).await {
            self.await_admin(role, call).await;
        }
    }

    /// Adds a call of an `admin` command, without charging it to the round's budget of calls.
    async fn call_admin(&mut self, role: Role, server: NodeId) -> Option<AddedCall> {
        self.calls_left += 1;
        self.call(role, server).await
    }

    /// Waits for a command, and records its timing if it succeeds. Unlike an ordinary call's
    /// result, its result is not used to guess the leader.
    async fn await_admin(&mut self, role: Role, call: AddedCall) {
        let end = |state: &State| state.clients.queues.end_of(call.id);
        self.until(nanos(ADMIN_TIMEOUT), |state| end(state).is_some()).await;

        if let Some(CallEnd { at: ended_at, is_answered: true }) = end(&self.shared.state()) {
            let sample = Sample { to: call.to, begun_at: call.at, took: ended_at - call.at };
            self.admin_samples.insert(role, sample);
        }
    }
}
