//! Finds stalls in the middle of a run, which a later election or restart would hide.
//!
//! The invariant sees every step but not the case, and the final check sees the case but only the
//! last state. So the invariant records each possible stall in [`Stalls`], and the final check
//! reports those that fall within a calm stretch.

use super::{Op, ReplicatedLog, Server, Setup};
use crate::foreign::progress::{calm_stretches, patience};
use checkers::Verdict;
use explorer::trace::time;
use node::{Incarnation, NodeId};
use std::ops::Range;
use std::time::Duration;
use world::parts::nanos;
use world::{Case, ClusterView, Kind};

/// The ticks for which a follower must have lagged before it gave up on its leader. No fault
/// precedes that, so it needs no time for retransmissions.
const LAG_TICKS: u32 = 3;

/// The state of a running server, as far as progress depends on it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) life: Incarnation,
    pub(super) leader: Option<NodeId>,
    pub(super) decided: usize,
    pub(super) has_command: bool,
}

/// A period in which a leader had a majority and a command, and decided nothing.
struct StuckLeader {
    leader: NodeId,
    /// The servers that followed it throughout, including itself.
    followers: Vec<NodeId>,
    during: Range<u64>,
}

/// A period in which all running servers named the same leader, and one of them learned none of
/// that leader's decisions. It ends when that follower stops naming the leader.
struct StuckFollower {
    follower: NodeId,
    leader: NodeId,
    /// When it began to name the leader.
    joined: u64,
    during: Range<u64>,
}

/// The periods that are still open for one server.
#[derive(Default)]
struct Open {
    /// When it began to name its current leader.
    joined: u64,
    lags_since: Option<u64>,
    stuck: Option<StuckLeader>,
}

/// The possible stalls of one run. Times are in nanoseconds.
#[derive(Default)]
pub(super) struct Stalls {
    /// Each server's status after the previous step, or `None` if it was down.
    statuses: Vec<Option<Status>>,
    open: Vec<Open>,
    leaders: Vec<StuckLeader>,
    followers: Vec<StuckFollower>,
    now: u64,
}

impl Stalls {
    /// Records the state after a step.
    pub(super) fn observe<L: ReplicatedLog>(&mut self, scene: &dyn ClusterView<Server<L>>) {
        self.now = scene.now();
        self.statuses.resize(scene.nodes(), None);
        self.open.resize_with(scene.nodes(), Open::default);
        let mut changed = false;
        for id in scene.ids() {
            let status = scene.state(id).map(Server::status);
            if status != self.statuses[id.index()] {
                self.update(id, status);
                changed = true;
            }
        }
        if changed {
            for id in scene.ids() {
                self.track_leader(id);
                self.track_follower(id);
            }
        }
    }

    /// Stores a server's new status, and closes the periods that the change ends.
    fn update(&mut self, id: NodeId, status: Option<Status>) {
        let before = std::mem::replace(&mut self.statuses[id.index()], status);
        let (open, now) = (&mut self.open[id.index()], self.now);
        let same_life = before.zip(status).filter(|(old, new)| old.life == new.life);
        if same_life.is_none_or(|(old, new)| old.decided != new.decided) {
            open.lags_since = None;
            self.leaders.extend(open.stuck.take().map(|stuck| stuck.until(now)));
        }
        if same_life.is_none_or(|(old, new)| old.leader != new.leader) {
            let joined = std::mem::replace(&mut open.joined, now);
            if let Some((since, leader)) = open.lags_since.take().zip(before.and_then(|b| b.leader))
            {
                let during = since..now;
                self.followers.push(StuckFollower { follower: id, leader, joined, during });
            }
        }
    }

    fn track_leader(&mut self, id: NodeId) {
        let (statuses, now) = (&self.statuses, self.now);
        let follows = |one: &NodeId| statuses[one.index()].is_some_and(|s| s.leader == Some(id));
        let waits = follows(&id) && statuses[id.index()].is_some_and(|status| status.has_command);
        let is_stuck = |followers: usize| waits && 2 * followers > statuses.len();
        let stuck = &mut self.open[id.index()].stuck;
        let ended =
            stuck.take_if(|s| !is_stuck(s.followers.iter().copied().filter(follows).count()));
        self.leaders.extend(ended.map(|stuck| stuck.until(now)));
        if let Some(stuck) = stuck {
            stuck.followers.retain(follows);
        } else if waits {
            let followers: Vec<_> =
                (0..statuses.len() as u16).map(NodeId).filter(follows).collect();
            if is_stuck(followers.len()) {
                *stuck = Some(StuckLeader { leader: id, followers, during: now..u64::MAX });
            }
        }
    }

    fn track_follower(&mut self, id: NodeId) {
        let lags = self.statuses[id.index()].is_some_and(|status| {
            let leader = status.leader.and_then(|leader| *self.statuses.get(leader.index())?);
            leader.is_some_and(|leader| leader.decided > status.decided)
                && self.statuses.iter().flatten().all(|other| other.leader == status.leader)
        });
        let since = &mut self.open[id.index()].lags_since;
        *since = lags.then(|| since.unwrap_or(self.now));
    }

    /// Reports a stall that no fault explains. A leader may be stuck for `leader_ticks`.
    pub(super) fn verdict(&self, case: &Case<Op, Setup>, leader_ticks: u32) -> Verdict {
        let limit = |ticks: u32| nanos(patience(case, slowest_tick(case) * ticks));
        let (leader_limit, follower_limit) = (limit(leader_ticks), limit(LAG_TICKS));
        for calm in calm_stretches(case) {
            let calm = nanos(calm.start)..nanos(calm.end).min(self.now);
            let still_stuck = self.open.iter().filter_map(|open| open.stuck.as_ref());
            for StuckLeader { leader, followers, during } in self.leaders.iter().chain(still_stuck)
            {
                let (from, to) = (during.start.max(calm.start), during.end.min(calm.end));
                if to.saturating_sub(from) > leader_limit {
                    let (followers, all) = (followers.len(), case.nodes.len());
                    let (from, to) = (time(from), time(to));
                    let message = format!(
                        "{leader} leads {followers} of {all} servers and has a command waiting, \
                         but decides nothing from {from} to {to}, without a fault"
                    );
                    return Verdict::violated("progress", "leader does not get on", message);
                }
            }
            for StuckFollower { follower, leader, joined, during } in &self.followers {
                let is_calm = calm.start <= *joined && during.end <= calm.end;
                if is_calm && during.end - during.start > follower_limit {
                    let (from, to) = (time(during.start), time(during.end));
                    let message = format!(
                        "{follower} follows {leader} but learns none of its decisions from {from} \
                         to {to}, without a fault, and then abandons it"
                    );
                    return Verdict::violated("progress", "follower stalls", message);
                }
            }
        }
        Verdict::Holds
    }
}

impl StuckLeader {
    fn until(mut self, end: u64) -> Self {
        self.during.end = end;
        self
    }
}

/// Returns the length of a tick on the case's slowest clock.
fn slowest_tick(case: &Case<Op, Setup>) -> Duration {
    const MILLION: u32 = 1_000_000;
    let errors = case.faults.iter().filter_map(|fault| match fault.kind {
        Kind::Rate { ppm, .. } => u32::try_from(ppm.saturating_neg()).ok(),
        _ => None,
    });
    let rate = MILLION.saturating_sub(errors.max().unwrap_or(0)).max(1);
    let tick = Duration::from_millis(case.nodes.first().map_or(0, |setup| setup.tick_ms).into());
    tick * MILLION / rate
}
