//! Replaces a member of a cluster, as a careful operator would.
//!
//! 1. It waits for the members whose disks a fault has hit. One of them may be about to be lost,
//!    and a cluster of three cannot do without two.
//! 2. It repeats `leave` on one server after another, and stops the member.
//! 3. After the fault's time, or at the heal, it repeats `join`.
//! 4. It starts the member on its initial disk, and waits until that is ready.
//!
//! The operator runs on the machine of the test's body, which no fault affects. It gives up on a
//! change that still fails five minutes after the *heal*, the end of all faults. The case goes
//! on, and `engine::reruns` then finds out whether the change works without the other faults.

use crate::evidence::Fact;
use crate::evidence::recovery::LIMIT;
use crate::execution::findings::panics::block_on;
use crate::execution::state::membership::Stage;
use crate::execution::state::topology::Topology;
use crate::execution::state::{SharedRun, State};
use crate::scenario::roles::ADMIN_TIMEOUT;
use crate::workload::{Change, ChangeKind, Failure, MemberChange};
use explorer::output::one_line;
use node::NodeId;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};
use world::EventKind;
use world::parts::nanos;

/// The delay before retrying, after every server has been tried once. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
/// The longest delay before retrying a change.
const MAX_PAUSE: Duration = Duration::from_secs(4);

/// One attempt at a change.
#[derive(Clone, Copy)]
pub struct Step {
    /// Whether the member leaves or joins.
    pub kind: ChangeKind,
    /// The machine that leaves or joins.
    pub member: NodeId,
    /// The member to ask.
    pub server: NodeId,
}

/// The parts of a replacement that differ between a Rust test and a `tribunal.toml`.
pub trait Operator {
    /// Returns whether the test says how a member joins.
    fn can_join(&self, member: NodeId) -> bool;

    /// Makes one attempt. The error is a phrase for the trace, such as "ends with status 1".
    fn attempt(&self, step: Step) -> impl Future<Output = Result<(), String>>;

    /// Waits until a machine is ready, or stays down as `may_lose` allows.
    fn await_ready(&self, node: NodeId) -> impl Future<Output = ()>;
}

impl SharedRun {
    /// Waits for the case's replacement, and carries it out.
    pub(in crate::execution) async fn operate(&self, operator: &impl Operator) {
        self.until(|state| state.topology.membership.is_changing()).await;
        let member = self.state().topology.membership.ordered().node;

        self.await_damaged(operator, member).await;
        let outcome = if can_spare(&self.state().topology, member) {
            Some(self.replace(operator, member).await.unwrap_or_else(Fact::Unreplaced))
        } else {
            None
        };
        self.state().end_replacement(outcome);
    }

    /// Removes a member and, if the test defines `join`, adds it again. Returns the fact to report.
    async fn replace(&self, operator: &impl Operator, member: NodeId) -> Result<Fact, String> {
        self.leave(operator, member).await?;
        if !operator.can_join(member) {
            return Ok(Fact::Removed);
        }

        let is_due =
            |state: &State| state.topology.membership.stage(member) == Some(Stage::Joining);
        self.until(|state| is_due(state) || state.faults.is_healed()).await;
        self.repeat(operator, ChangeKind::Join, member).await?;

        self.state().start_member();
        self.perform_deferred();
        operator.await_ready(member).await;
        Ok(Fact::Replaced)
    }

    /// Tries `leave` and `join` in the first run, which has no faults. A failure there is a mistake
    /// in the test.
    pub(in crate::execution) async fn rehearse(
        &self,
        operator: &impl Operator,
        member: NodeId,
    ) -> Result<(), String> {
        let fault = self.state().clients.take_id();
        self.state().order_replacement(member, fault);

        self.leave(operator, member).await?;
        if operator.can_join(member) {
            self.repeat(operator, ChangeKind::Join, member).await?;
        }
        Ok(())
    }

    async fn leave(&self, operator: &impl Operator, member: NodeId) -> Result<(), String> {
        self.state().begin_leaving();
        self.repeat(operator, ChangeKind::Leave, member).await?;

        self.state().stop_member();
        self.perform_deferred();
        self.poll(|| self.state().topology[member].stopping.is_none()).await;
        Ok(())
    }

    /// Waits until the other members that might be lost are all ready at once.
    async fn await_damaged(&self, operator: &impl Operator, member: NodeId) {
        let mut checked = Vec::new();
        loop {
            // A peer may restart while another is awaited, so repeat until a pass sees no restart.
            let damaged = damaged_peers(&self.state().topology, member);
            if damaged == checked && damaged.iter().all(|peer| peer.incarnation.is_some()) {
                return;
            }

            for &DamagedPeer { node, .. } in &damaged {
                let is_settled = |state: &State| state.topology[node].is_started();
                self.until(is_settled).await;
                operator.await_ready(node).await;
            }
            checked = damaged;
        }
    }

    /// Repeats a change until it succeeds. An error quotes a recent attempt.
    async fn repeat(
        &self,
        operator: &impl Operator,
        kind: ChangeKind,
        member: NodeId,
    ) -> Result<(), String> {
        let mut pause = FIRST_PAUSE;
        let mut deadline = None;
        let mut last = None;

        loop {
            let servers = servers_for(&self.state().topology, member);
            for server in servers {
                let attempt = operator.attempt(Step { kind, member, server });
                let too_slow = || Err(format!("gets no answer within {ADMIN_TIMEOUT:?}"));
                let result = timeout(ADMIN_TIMEOUT, attempt).await.unwrap_or_else(|_| too_slow());

                let mut state = self.state();
                let outcome = result.as_ref().map_or_else(|why| one_line(why), |()| "ok".into());
                let member_name = state.topology.name(member);
                let server_name = state.topology.name(server);
                let text =
                    format!("`{}` of {member_name} at {server_name}: {outcome}", kind.name());
                state.note_replacement(EventKind::Mark, text.clone());
                if result.is_ok() {
                    return Ok(());
                }

                // A member often refuses its own removal, so prefer another server's error.
                if server != member || last.is_none() {
                    last = Some(text);
                }
            }

            // A change may fail for as long as there are faults, so the deadline starts after them.
            let is_calm = self.state().faults.is_healed() || self.state().input.is_first_run();
            let now = kernel::now();
            if is_calm && now >= *deadline.get_or_insert(now + nanos(LIMIT)) {
                let no_server = || format!("`{}` has no server to ask", kind.name());
                return Err(last.unwrap_or_else(no_server));
            }
            sleep(pause).await;
            pause = MAX_PAUSE.min(2 * pause);
        }
    }

    /// Registers a Rust test's `leave` or `join` closure for a node's group. The first registration
    /// of a run starts the operator.
    pub(crate) fn on_change(&self, node: NodeId, kind: ChangeKind, change: Change) {
        if kind == ChangeKind::Leave {
            self.allow_leaving(node);
        }

        let mut state = self.state();
        let is_first = state.topology.membership.changes.is_empty();
        let group = state.topology.group_name(node).to_owned();
        state.topology.membership.changes.insert((group, kind), change);
        drop(state);

        if is_first {
            let operator = Closures(self.clone());
            kernel::start(kernel::Id::TEST, move || {
                block_on(&mut Builder::new_current_thread(), operator.0.operate(&operator));
            });
        }
    }

    pub(in crate::execution) fn allow_leaving(&self, node: NodeId) {
        self.state().topology.update_group(node, |group| group.may_leave = true);
    }

    pub(crate) fn has_joined(&self, node: NodeId) -> bool {
        self.state().topology.membership.stage(node) == Some(Stage::Joined)
    }
}

/// A member whose disk a fault has hit.
#[derive(PartialEq, Eq)]
struct DamagedPeer {
    node: NodeId,
    /// The incarnation of its running process, or `None` if it is down.
    incarnation: Option<u32>,
}

/// Returns the other members that have a damaged disk, if the group sets `may_lose`.
fn damaged_peers(topology: &Topology, member: NodeId) -> Vec<DamagedPeer> {
    let mut peers = topology.members(member);
    peers.retain(|peer| *peer != member && !topology.is_gone(*peer));
    peers.retain(|peer| topology[*peer].is_damaged() && topology.allowance(*peer) > 0);

    let process = |peer: NodeId| {
        let machine = &topology[peer];
        DamagedPeer { node: peer, incarnation: machine.up.then_some(machine.incarnation) }
    };
    peers.into_iter().map(process).collect()
}

/// Returns whether a member can leave without exceeding `may_lose`.
fn can_spare(topology: &Topology, member: NodeId) -> bool {
    !topology.is_protected(member) && !topology.is_gone(member)
}

/// Returns the running, unpaused members, in the order in which to ask them for a change. `member`
/// comes last, because it may exit before it answers. It is still included, because it may be the
/// only one that accepts the change.
fn servers_for(topology: &Topology, member: NodeId) -> Vec<NodeId> {
    let mut servers = topology.members(member);
    servers.retain(|server| {
        let machine = &topology[*server];
        machine.up && machine.host.paused.is_none()
    });
    servers.sort_by_key(|server| *server == member);
    servers
}

/// The operator of a Rust test.
struct Closures(SharedRun);

impl Closures {
    fn change(&self, member: NodeId, kind: ChangeKind) -> Option<Change> {
        let topology = &self.0.state().topology;
        let group = topology.group_name(member).to_owned();
        topology.membership.changes.get(&(group, kind)).cloned()
    }
}

impl Operator for Closures {
    fn can_join(&self, member: NodeId) -> bool {
        self.change(member, ChangeKind::Join).is_some()
    }

    async fn attempt(&self, Step { kind, member, server }: Step) -> Result<(), String> {
        let change = self.change(member, kind).expect("the test has this closure");
        let index =
            self.0.state().topology.members(member).partition_point(|other| *other < member);
        let member = self.0.address(member);
        let server = self.0.address(server);

        let result = change(MemberChange { member, index, server }).await;
        result.map_err(|(Failure::Fail(why) | Failure::Info(why))| why)
    }

    /// Sleeps until the node's `startup_time` has passed, since a Rust test has no readiness check.
    async fn await_ready(&self, node: NodeId) {
        let ready_at = self.0.state().topology[node].ready_at;
        sleep(Duration::from_nanos(ready_at.saturating_sub(kernel::now()))).await;
    }
}
