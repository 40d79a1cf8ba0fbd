//! Makes calls, and learns from their results which nodes serve clients.
//!
//! The scheduler cannot see who leads, so it guesses. The *responder* is the node that has answered
//! last, and the *refusers* have failed a call since then. If some nodes refuse what another
//! accepts, the cluster seems to have a leader. A *heartbeat* is a send that nothing has prompted,
//! which usually comes from that leader. A *sample* is an earlier update, which shows how long one
//! takes.

use super::sample::Sample;
use super::{MILLISECOND, Scheduler, UNLIMITED, odds};
use crate::execution::state::State;
use crate::execution::state::clients::CallEnd;
use crate::execution::state::trace::Transfer;
use crate::scenario::roles::CallRole as Role;
use node::NodeId;
use world::parts::nanos;
use world::{Address, Call, FaultKind};

/// The most calls that try to get one operation answered.
const TRIES: u32 = 4;
/// The interval at which to poll for a leader.
const STEP: u64 = 40 * MILLISECOND;
/// How far back to look for heartbeats.
const HEARTBEAT_WINDOW: u64 = 600 * MILLISECOND;

/// A call that has been added to the case.
#[derive(Clone, Copy)]
pub(super) struct AddedCall {
    pub(super) id: u32,
    pub(super) client: NodeId,
    pub(super) to: NodeId,
    role: Role,
    pub(super) at: u64,
}

impl Scheduler {
    /// Returns whether a client's latest call has ended.
    pub(super) fn is_free(&self, state: &State, client: usize) -> bool {
        self.latest[client].is_none_or(|call| state.clients.queues.has_ended(call))
    }

    /// Returns how long an update usually takes. Without a sample, it assumes four round trips and
    /// four syncs.
    pub(super) fn usual_time(&self) -> u64 {
        self.sample.map_or(8 * self.latency + 4 * self.sync, |sample| sample.took)
    }

    /// Returns how long to wait for a fault that is aimed at a call whose usual duration is `took`.
    /// The call may take twice as long this time, and need two more round trips.
    pub(super) fn aim_timeout(&self, took: u64) -> u64 {
        2 * took + 4 * self.latency
    }

    /// Waits for a free client, preferably one that reaches `to`, and adds a call for it. If `to`
    /// is not a server that clients call directly, the call goes to another server. Returns `None`
    /// if no call, operation or client is left.
    pub(super) async fn call(&mut self, role: Role, to: NodeId) -> Option<AddedCall> {
        if self.calls_left == 0 {
            return None;
        }

        // Prefer the clients that reach the node, among those that may still get a call.
        let reaches = |state: &State, client: usize| {
            let client = state.topology.client(client as u16);
            state.is_connected(client, to) && state.is_connected(to, client)
        };
        let mut clients: Vec<usize> = (0..self.latest.len()).collect();
        clients.retain(|client| self.missing_calls(*client) != Some(0));
        if clients.iter().any(|client| reaches(&self.shared.state(), *client)) {
            clients.retain(|client| reaches(&self.shared.state(), *client));
        }

        // A failover run's `visitor` client may reach both sides of a partition. Save it for calls
        // to the side that is cut off.
        let cuts = || self.outages.iter().filter(|outage| outage.is(FaultKind::Cut));
        let is_far = cuts().count() > 0 && cuts().all(|cut| !cut.nodes.contains(&to));
        if self.failover_run.is_some() && is_far && clients.len() > 1 {
            clients.retain(|client| Some(self.client(*client)) != self.visitor());
        }

        let is_any_free = |state: &State| clients.iter().any(|client| self.is_free(state, *client));
        self.until(UNLIMITED, is_any_free).await;
        clients.retain(|client| self.is_free(&self.shared.state(), *client));
        // Favor one client, because session guarantees apply only within a client's own calls.
        let is_loyal = self.chance(odds::FIRST_FREE_CLIENT) && !self.draft.quota.is_some();
        let client = if is_loyal { *clients.first()? } else { self.pick(&clients)? };
        let to = if self.servers.contains(&to) { to } else { self.server() };
        self.add_call(role, client, to).await
    }

    /// Adds a call, unless it would have to wait for a client.
    pub(super) async fn call_if_free(&mut self, role: Role, to: NodeId) {
        let mut clients = 0..self.latest.len();
        let free = clients.find(|client| self.is_free(&self.shared.state(), *client));
        if let Some(client) = free.filter(|_| self.calls_left > 0 && self.servers.contains(&to)) {
            self.add_call(role, client, to).await;
        }
    }

    pub(super) fn client(&self, client: usize) -> NodeId {
        NodeId((self.nodes.len() + client) as u16)
    }

    /// Returns the *visitor*: the client that stays connected to a partitioned node. Without it, no
    /// call could observe that node serving stale data.
    pub(super) fn visitor(&self) -> Option<NodeId> {
        let clients = self.latest.len();
        (clients > 1 && self.nodes.len() > 1).then(|| self.client(clients - 1))
    }

    /// Returns the index of an unused operation with this role. A Rust test falls back to the other
    /// role when none is left.
    fn take_operation(&mut self, role: Role) -> Option<usize> {
        // A program's operation is only its role, so it can be used any number of times.
        if self.draft.servers.is_some() {
            let admin = self.shared.test().admin();
            return self.draft.ops.iter().position(|op| Role::of(op, admin) == Some(role));
        }

        let (own, other) = match role {
            Role::Update => (&mut self.updates, &mut self.reads),
            Role::Read | Role::Admin(_) => (&mut self.reads, &mut self.updates),
        };
        own.next().or_else(|| other.next())
    }

    fn missing_calls(&self, client: usize) -> Option<u16> {
        self.draft.missing_calls(self.shared.state().input.case()?, client as u16)
    }

    /// Adds reads until each client program has the number of calls that it was told to expect.
    pub(super) async fn add_missing_calls(&mut self) {
        for client in 0..self.latest.len() {
            for _ in 0..self.missing_calls(client).unwrap_or(0) {
                self.add_call(Role::Read, client, NodeId(0)).await;
            }
        }
    }

    /// Adds a call to the case, to start almost at once. Returns `None` if no operation is left.
    async fn add_call(&mut self, role: Role, client: usize, to: NodeId) -> Option<AddedCall> {
        let index = self.take_operation(role)?;
        let op = self.draft.ops[index].clone();
        let at = self.soon();
        let add = |state: &mut State| {
            let id = state.input.decisions.chosen_ops.len() as u32;
            let call = Call { id, at, client: client as u16, to, op };
            state.input.decisions.chosen_ops.push(index);
            state.input.scheduled_case_mut().calls.push(call.clone());
            state.plan_call(call);
            AddedCall { id, client: state.topology.client(client as u16), to, role, at: nanos(at) }
        };

        let call = self.decide(add).await;
        self.latest[client] = Some(call.id);
        self.calls_left -= 1;
        Some(call)
    }

    /// Waits for a call, updates the guess of the leader, and returns whether the call was
    /// answered. A call that takes much longer than usual counts as unanswered, but keeps running.
    pub(super) async fn await_answer(&mut self, call: AddedCall) -> bool {
        let patience = match self.sample {
            Some(sample) => 4 * sample.took + 8 * self.latency + 100 * MILLISECOND,
            None => UNLIMITED,
        };
        self.until(patience, |state| state.clients.queues.has_ended(call.id)).await;
        let end = self.shared.state().clients.queues.end_of(call.id);
        let Some(CallEnd { at: ended_at, is_answered: true }) = end else {
            // If an available node fails a call while another node answers, the first is probably a
            // follower.
            let is_refusal = end.is_some() && self.available().contains(&call.to);
            self.has_leader |= is_refusal && self.responder.is_some_and(|node| node != call.to);
            self.refusers.insert(call.to);
            self.responder.take_if(|node| *node == call.to);
            return false;
        };

        self.refusers.clear();
        self.responder = Some(call.to);
        if call.role == Role::Update {
            self.sample = Some(Sample { to: call.to, begun_at: call.at, took: ended_at - call.at });
        }
        true
    }

    /// Makes a call and waits for it. Returns whether it was answered.
    pub(super) async fn ask(&mut self, role: Role, to: NodeId) -> bool {
        match self.call(role, to).await {
            Some(call) => self.await_answer(call).await,
            None => false,
        }
    }

    /// Picks a node that is likely to answer.
    pub(super) fn server(&mut self) -> NodeId {
        let mut nodes = self.available_servers();
        if let Some(responder) = self.responder.filter(|node| nodes.contains(node))
            && (self.has_leader || self.chance(self.style.loyalty))
        {
            return responder;
        }

        if nodes.iter().any(|node| !self.refusers.contains(node)) {
            nodes.retain(|node| !self.refusers.contains(node));
        }

        let leader =
            self.heartbeats(&self.shared.state()).pop().filter(|node| nodes.contains(node));
        leader.or_else(|| self.pick(&nodes)).unwrap_or(self.servers[0])
    }

    /// Tries the available nodes until one answers, and backs off when all have failed.
    pub(super) async fn insist(&mut self, role: Role) -> bool {
        let mut backoff = 300 * MILLISECOND;
        let mut has_just_failed = false;
        for _ in 0..TRIES {
            self.await_leader().await;
            let to = self.server();
            if self.ask(role, to).await {
                // One node has answered right after another has failed, as a leader would.
                self.has_leader |= has_just_failed;
                return true;
            }

            // Skip the backoff while some server has not been tried.
            has_just_failed =
                self.available_servers().iter().any(|node| !self.refusers.contains(node));
            if !has_just_failed {
                self.refusers.clear();
                self.sleep(backoff).await;
                backoff *= 3;
            }
        }
        false
    }

    /// Returns the senders of the recent heartbeats among the available nodes, oldest first.
    pub(super) fn heartbeats(&self, state: &State) -> Vec<NodeId> {
        let mut senders =
            heartbeats(&state.trace.transfers, self.nodes.len(), self.sync, kernel::now());
        senders.retain(|node| self.servers.contains(node) && self.is_available(state, *node));
        senders
    }

    /// If followers refuse calls, waits until one node sends heartbeats, and takes it for the
    /// leader. Without this, most calls would be spent on finding it.
    pub(super) async fn await_leader(&mut self) {
        // The failures of a program that chooses its own server say nothing about leaders.
        self.has_leader &= !self.draft.is_blind();
        let mut left = 2 * self.style.patience * MILLISECOND;
        while self.has_leader && left > 0 {
            let senders = self.heartbeats(&self.shared.state());
            self.has_heartbeats |= senders.len() > 2;
            match senders[..] {
                // The last two heartbeats are from the same node, so it leads.
                [.., one, two] if one == two && !self.refusers.contains(&two) => {
                    self.responder = Some(two);
                    return;
                }
                // Waiting is useless without heartbeats, or without a majority to elect a leader.
                _ if !self.has_heartbeats || self.available().len() <= self.nodes.len() / 2 => {
                    return;
                }
                // The node that has answered last still seems to lead.
                _ if self.responder.is_some_and(|responder| senders.last() == Some(&responder)) => {
                    return;
                }
                _ => self.sleep(STEP).await,
            }
            left = left.saturating_sub(STEP);

            // A node that refused earlier may have been elected since, so clear the refusers
            // periodically.
            if left % HEARTBEAT_WINDOW < STEP {
                self.refusers.clear();
            }
        }
    }

    /// Gives the available nodes time to elect a leader: until two of them have talked, and then
    /// long enough for a vote.
    pub(super) async fn settle(&mut self) {
        let nodes = self.available();
        self.sleep(4 * self.latency).await;
        let since = self.shared.state().trace.transfers.len();
        let have_talked = |state: &State| {
            let mut links = state.trace.transfers[since..]
                .iter()
                .map(|transfer| (transfer.address.from, transfer.address.to));
            links.any(|(from, to)| nodes.contains(&from) && nodes.contains(&to))
        };

        // Nodes that have served a call without talking to each other have no leader.
        let is_link = |transfer: &Transfer| {
            self.nodes.contains(&transfer.address.from) && self.nodes.contains(&transfer.address.to)
        };
        let are_peers = self.shared.state().trace.transfers.iter().any(is_link);
        let mut left = match (are_peers, self.sample) {
            (true, _) => self.style.patience * MILLISECOND,
            (false, None) => self.style.patience.min(1000) * MILLISECOND,
            (false, Some(_)) => 0,
        };
        while nodes.len() > 1 && left > 0 {
            let step = STEP.max(left / 8);
            if self.until(step, have_talked).await {
                break;
            }
            left = left.saturating_sub(step);
        }

        // Allow for the round trips and the syncs of a vote.
        self.sleep(STEP + 12 * self.latency + 6 * self.sync).await;
    }
}

/// Returns the senders of the recent heartbeats, oldest first. A heartbeat is a burst of sends to
/// other nodes, by a node that had been idle. Idle means no transfer for 5 ms plus two syncs, since
/// a reply to a message may have to wait for those syncs.
pub(super) fn heartbeats(transfers: &[Transfer], nodes: usize, sync: u64, now: u64) -> Vec<NodeId> {
    let since = now.saturating_sub(HEARTBEAT_WINDOW);
    let mut active_at = vec![since; nodes];
    let mut senders = Vec::new();

    for transfer in &transfers[transfers.partition_point(|transfer| transfer.at < since)..] {
        let Address { from, to, .. } = transfer.address;
        let Some(active_at) = active_at.get_mut(from.index()) else { continue };
        let was_idle = transfer.at - *active_at > 5 * MILLISECOND + 2 * sync;
        if was_idle && transfer.is_send && to.index() < nodes {
            senders.push(from);
        }
        *active_at = transfer.at;
    }
    senders
}
