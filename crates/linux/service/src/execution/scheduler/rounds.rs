//! Plays a scheduled run: a first update, rounds of faults, the heal, and final reads.
//!
//! A *round* makes an update and *strikes* one node, its *victim*: it takes that node out with a
//! fault. The run's *style* has the odds of each optional step, and its *aim* says when during the
//! update the fault hits. A *sample* is an earlier update, whose system calls predict those of the
//! next. A *trap* restarts a node at one of its next system calls.

use super::calls::AddedCall;
use super::faults::swap;
use super::sample::Sample;
use super::style::{Aim, Target};
use super::{MILLISECOND, Scheduler, UNLIMITED, idle, odds};
use crate::kinds::pick;
use crate::scenario::roles::CallRole as Role;
use kernel::control;
use node::NodeId;
use std::time::Duration;
use world::parts::{Syscall, nanos};
use world::{Edge, FaultKind, Kind, Origin, Place};

/// The most nodes to read from at the end of the run.
const READS: usize = 3;
/// The most calls that overlap in a burst.
const MAX_BURST: usize = 4;

impl Scheduler {
    /// Makes all decisions of the run.
    pub(super) async fn run(mut self) {
        self.warm_up().await;

        // Keep some calls back for the final reads.
        let reserve = (READS.min(self.nodes.len() + 1) as u16).min(self.calls_left / 3);
        // Only a client that keeps its connection open can race with an idle timeout.
        let clients = self.shared.state().topology.clients().to_vec();
        let has_pool =
            self.draft.quota.is_some() || clients.into_iter().any(control::has_connection);
        let races = self.races_idle_timers && has_pool;
        let reserve = reserve + if races { idle::CALLS } else { 0 };
        self.reserved = reserve.min(self.calls_left);
        self.calls_left -= self.reserved;

        if self.draft.has_quiet_gaps {
            self.call_around_gaps().await;
        }
        match self.failover_run {
            Some(_) => self.fail_each_over().await,
            None => self.play_rounds().await,
        }
        self.calls_left += std::mem::take(&mut self.reserved);

        self.recover(|_| true).await;
        self.heal().await;
        self.sleep(self.held_until.saturating_sub(kernel::now())).await;
        if races {
            self.race_idle_timers().await;
        }
        self.inspect(READS).await;

        // Spend the remaining calls on reads. With `servers`, the final command reads instead.
        while self.draft.servers.is_none() && self.calls_left > 0 {
            if !self.insist(Role::Read).await {
                break;
            }
        }
        self.add_missing_calls().await;
    }

    /// Waits for the cluster to start, and makes the first calls, which show who answers.
    async fn warm_up(&mut self) {
        self.until(UNLIMITED, |state| state.clients.workload.is_some()).await;
        if !self.shared.state().binding.has_loaded {
            self.sleep(self.shared.test().times.startup_time.map_or(0, nanos)).await;
        }
        self.limit = self.limit.min(kernel::now() + nanos(self.draft.period));
        self.style.patience = self.style.patience.min(self.draft.period.as_millis() as u64 / 4);

        self.settle().await;
        match self.failover_run {
            Some(_) => self.persist(Role::Update).await,
            None => self.insist(Role::Update).await,
        };

        // Only a refusal shows whether the other nodes serve clients.
        let mut others = self.available_servers();
        others.retain(|node| Some(*node) != self.responder);
        let has_traffic = !self.heartbeats(&self.shared.state()).is_empty();
        if let Some(other) = self.pick(&others)
            && has_traffic
            && !self.has_leader
        {
            self.ask(Role::Read, other).await;
        }
    }

    /// Plays rounds until the calls or the time are used up, or a round can make no call.
    async fn play_rounds(&mut self) {
        self.depose_blindly().await;
        while self.calls_left > 0 && kernel::now() < self.limit && !self.style.kinds.is_empty() {
            let before = self.calls_left;
            self.round().await;
            if self.calls_left == before {
                break;
            }
        }
    }

    /// Takes a victim out during an update, lets the others go on, brings it back, and reads.
    async fn round(&mut self) {
        self.await_leader().await;
        let victim = self.pick_victim();
        self.victim = Some(victim);
        if self.relapses && self.relapse(victim).await.is_some() {
            return;
        }

        // Take the victim out. Sometimes others go first, so that they miss the update.
        if self.outages.is_empty() && self.chance(self.style.lag) {
            self.take_out_others(victim).await;
        }
        let Some(kind) = self.pick(&self.kinds_for(victim)) else { return };
        let fault = self.outage(kind, victim);
        let Some(index) = self.strike(victim, fault).await else { return };

        // Only replicas react to each other's outages.
        let has_replicas = self.shared.state().topology.members(victim).len() > 1;
        if has_replicas && self.chance_if_any(self.style.cascade) {
            return self.cascade(index).await;
        }

        // The nodes that have missed the update take over.
        if self.chance(odds::LAGGARDS_RETURN) {
            self.recover(|outage| outage.index != index).await;
        }

        // Let the others elect a leader, and perhaps make an update without the victim.
        let outage = self.outages.iter().find(|outage| outage.index == index).cloned();
        let is_lasting = outage.as_ref().is_some_and(|outage| !outage.is(FaultKind::Restart));
        if is_lasting && !self.available().is_empty() {
            if self.chance(self.style.failover) {
                self.settle().await;
                self.insist(Role::Update).await;
            } else if self.chance(odds::IDLE_ELECTION) {
                self.settle().await;
            }
        }

        // A victim that is only paused or cut off may still answer from its old state.
        let is_running = outage.is_some_and(|outage| outage.keeps_process());
        if is_running && self.chance(self.style.visit) {
            let role = if self.chance(self.style.stale_reads) { Role::Read } else { Role::Update };
            self.ask(role, victim).await;
        }

        // Sometimes leave the victim out, so that the next round's fault overlaps this one.
        if is_lasting && self.available().len() > 1 && self.chance(self.style.overlap) {
            if self.chance(self.style.inspect.half()) {
                self.insist(Role::Read).await;
            }
            return;
        }

        // Bring the victim back, perhaps with another crash during its recovery.
        if !is_running && self.chance(self.style.second_crash) {
            self.add_trap(victim, self.origin(index), &[]).await;
        }
        self.recover(|_| true).await;
        if self.chance(self.style.follow_up) {
            self.serve(Role::Update, victim).await;
        }

        // Read, before a later update can hide the damage.
        if self.chance(self.style.inspect) {
            if self.chance(odds::AWAIT_HELD_MESSAGE) {
                self.sleep(self.held_until.saturating_sub(kernel::now())).await;
            }
            self.inspect(self.style.reads).await;
        }
    }

    /// Crashes the victim just before a sync, reads, cuts its power, and reads again. This finds a
    /// program that trusts unsynced data after a restart. Returns `None` if the test forbids either
    /// fault, or no call is left.
    async fn relapse(&mut self, node: NodeId) -> Option<()> {
        let down = Duration::ZERO;
        let crashes = [Kind::Restart { node }, Kind::Crash { node, down }];
        let crash = crashes.into_iter().find(|crash| self.can_hit(node, crash.kind()))?;
        if !self.can_hit(node, FaultKind::PowerLoss) {
            return None;
        }

        let call = self.call(Role::Update, node).await?;
        let effect = Syscall::Sync.pattern();
        let origin = Some(Origin::Call(call.id));
        let nth = self.pick(&[1, 2, 2, 3])?;
        let index =
            self.add(Place::Effect { edge: Edge::Before, node, effect, origin, nth }, crash).await;
        if self.await_fault(index, self.aim_timeout(self.usual_time())).await {
            self.recover(|_| true).await;
            self.serve(Role::Read, node).await;
            let index = self.add_now(Kind::PowerLoss { nodes: vec![node], down }).await;
            self.await_fault(index, MILLISECOND).await;
            self.recover(|_| true).await;
            self.serve(Role::Read, node).await;
        }
        Some(())
    }

    fn pick_victim(&mut self) -> NodeId {
        let mut nodes = self.available();
        nodes.retain(|node| !self.kinds_for(*node).is_empty());
        let wanted = match pick(&mut self.rng, self.style.targets) {
            Target::Leader => self.likely_leader(),
            Target::Same => self.victim,
            Target::Any => None,
        };
        let wanted = wanted.filter(|node| nodes.contains(node));
        wanted.or_else(|| self.pick(&nodes)).unwrap_or(NodeId(0))
    }

    /// Guesses the leader: the last node to answer if the others refuse calls, and otherwise the
    /// node that was busiest during the sample.
    pub(super) fn likely_leader(&self) -> Option<NodeId> {
        let busiest = |sample: Sample| sample.leader(&self.shared.state().trace, self.nodes.len());
        self.responder.filter(|_| self.has_leader).or_else(|| self.sample.map(busiest))
    }

    /// Takes out a minority of the nodes, or sometimes all but the victim and one other.
    async fn take_out_others(&mut self, victim: NodeId) {
        /// Each node gets a fault of its own, and hundreds of those would make a case slow.
        const MAX_OTHERS: usize = 16;

        let mut others = self.available();
        let leader = self.responder.filter(|_| self.has_leader);
        others.retain(|node| *node != victim && Some(*node) != leader);

        let mut kinds = vec![FaultKind::Cut, FaultKind::Cut, FaultKind::Crash];
        kinds.retain(|kind| self.allows(*kind));

        let nodes = self.nodes.len();
        let is_minority = self.chance(odds::LAGGING_MINORITY);
        let count = if is_minority { nodes / 2 } else { nodes.saturating_sub(2) };

        for _ in 0..count.min(MAX_OTHERS) {
            let node = self.pick(&others);
            let kind = self.pick(&kinds);
            let Some((node, kind)) = node.zip(kind) else { return };
            others.retain(|other| *other != node);
            if !self.can_hit(node, kind) {
                continue;
            }
            let mut fault = self.outage(kind, node);

            // Cut off only the node, without the client that would visit it.
            if let Kind::Cut { nodes, .. } = &mut fault {
                nodes.truncate(1);
            }
            let index = self.add_now(fault).await;
            self.await_fault(index, MILLISECOND).await;
        }
    }

    /// Makes an update, and takes the victim out. Returns the index of that fault.
    pub(super) async fn strike(&mut self, victim: NodeId, fault: Kind) -> Option<usize> {
        let kind = fault.kind();
        let aim = match pick(&mut self.rng, self.style.aims) {
            // A victim that is down could not receive the update at all.
            Aim::Before if kind != FaultKind::Cut && kind != FaultKind::Pause => Aim::Syscall,
            aim => aim,
        };

        let is_server =
            !self.has_leader || self.responder == Some(victim) || !self.servers.contains(&victim);
        let to = if is_server && self.chance(self.style.direct) { victim } else { self.server() };

        if aim == Aim::Before {
            let index = self.strike_now(victim, fault).await?;
            let to = if is_server { victim } else { to };
            self.burst(to).await;
            let call = self.call(Role::Update, to).await?;
            self.disturb(call).await;
            self.await_answer(call).await;
            return Some(index);
        }

        // Sometimes another client's update races with this one.
        if self.latest.len() > 1 && self.chance(self.style.race) {
            let other = self.server();
            self.call(Role::Update, other).await;
            let head_start = self.rng.below(self.usual_time());
            self.sleep(head_start).await;
        }

        self.burst(to).await;
        let call = self.call(Role::Update, to).await?;
        let origin = Origin::Call(call.id);
        self.disturb(call).await;
        if self.chance(self.style.second_crash.half()) {
            // Trap on a file rotation or compaction. Those are rare, so the trap stays armed until
            // one happens.
            self.add_trap(victim, origin, &[Syscall::Create, Syscall::Rename, Syscall::Unlink])
                .await;
        }
        self.strike_during(call, to, self.sample, aim, victim, fault).await
    }

    /// Sometimes starts a few calls without waiting for their answers.
    async fn burst(&mut self, to: NodeId) {
        if self.chance_if_any(self.style.burst) {
            for _ in 1..self.latest.len().min(MAX_BURST) {
                let role = if self.chance(odds::READ_IN_BURST) { Role::Read } else { Role::Update };
                self.call(role, to).await;
            }
        }
    }

    /// Takes the victim out at some moment of a call that is meant for `to`. The `sample` is an
    /// earlier call of the same kind.
    pub(super) async fn strike_during(
        &mut self,
        call: AddedCall,
        to: NodeId,
        sample: Option<Sample>,
        aim: Aim,
        victim: NodeId,
        fault: Kind,
    ) -> Option<usize> {
        let kind = fault.kind();
        let took = sample.map_or(self.usual_time(), |sample| sample.took);

        let place = match sample {
            Some(sample) if aim == Aim::Syscall => {
                self.aim_at_syscall(call, to, sample, victim, kind)
            }
            _ => None,
        };
        if let Some(place) = place {
            let index = self.add(place, fault.clone()).await;
            self.add_second_crash(victim, index).await;
            if self.await_fault(index, self.aim_timeout(took)).await {
                // Let the messages in flight arrive.
                self.sleep(2 * self.latency).await;
                return Some(index);
            }
        } else if aim == Aim::AfterReply {
            self.await_answer(call).await;
        } else {
            let time = self.rng.below(took);
            self.sleep(time).await;
        }

        // Inject the fault now. This is also the fallback if the targeted system call never came.
        self.strike_now(victim, fault).await
    }

    /// Picks a system call that the victim is likely to make for a call that is meant for `to`.
    pub(super) fn aim_at_syscall(
        &mut self,
        call: AddedCall,
        to: NodeId,
        sample: Sample,
        victim: NodeId,
        kind: FaultKind,
    ) -> Option<Place> {
        let state = self.shared.state();

        // Predict the victim's system calls from `model`, the node that had the victim's role in
        // the sample. Usually the role depends on which server was called. A leader that gets
        // forwarded calls, and a node that clients do not address, keep their roles instead.
        let is_leader =
            sample.leader(&state.trace, self.nodes.len()) == victim && sample.to != victim;
        let is_unaddressed = self.draft.is_blind() || !self.servers.contains(&victim);
        let model = if is_leader || is_unaddressed { victim } else { swap(victim, to, sample.to) };

        let (syscall, nth, edge) = sample.aim(&state.trace, model, kind, &mut self.rng)?;
        let origin = Some(Origin::Call(call.id));
        Some(Place::Effect { edge, node: victim, effect: syscall.pattern(), origin, nth })
    }

    /// Takes the victim out at once. Returns the index of that fault.
    pub(super) async fn strike_now(&mut self, victim: NodeId, fault: Kind) -> Option<usize> {
        let index = self.add_now(fault).await;
        self.add_second_crash(victim, index).await;
        self.await_fault(index, MILLISECOND).await.then_some(index)
    }

    /// Sometimes restarts another node during its reaction to a fault, such as a vote.
    async fn add_second_crash(&mut self, victim: NodeId, index: usize) {
        let mut others = self.available();
        others.retain(|node| *node != victim);
        if let Some(node) = self.pick(&others)
            && self.chance(self.style.second_crash)
        {
            self.add_trap(node, self.origin(index), &[Syscall::Send, Syscall::Write]).await;
        }
    }

    /// Calls `node`. If that fails and the cluster has a leader, or only one node, retries until a
    /// server answers.
    pub(super) async fn serve(&mut self, role: Role, node: NodeId) {
        self.await_leader().await;
        // Usually skip a follower, since a correct one would only refuse the call.
        let is_follower = self.has_leader && self.responder != Some(node);
        let is_skipped = is_follower && self.chance(odds::SKIP_FOLLOWER);
        let is_answered = !is_skipped && self.ask(role, node).await;

        if !is_answered && (self.has_leader || self.nodes.len() == 1) {
            self.insist(role).await;
        }
    }

    /// Reads from several nodes, often from the victim first.
    pub(super) async fn inspect(&mut self, count: usize) {
        let mut nodes = self.available_servers();
        let starts_at_victim = self.victim.is_some() && self.chance(odds::READ_VICTIM_FIRST);
        let mut first = if starts_at_victim { self.victim } else { None };

        for _ in 0..count {
            let Some(node) = first.take().or_else(|| self.pick(&nodes)) else { return };
            nodes.retain(|other| *other != node);
            self.serve(Role::Read, node).await;

            // Further reads would only go to the same leader.
            if self.has_leader {
                return;
            }
        }
    }
}
