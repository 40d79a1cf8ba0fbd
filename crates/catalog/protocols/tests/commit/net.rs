//! Cluster builders and helpers for the commit protocol tests.

use node::testing::{self, Cluster};
use node::{Answer, Effect, Node, NodeId, Observe, RequestId, Rng, variant};
use protocols::commit::{Action, Config, Durable, Item, Key, Op, Ret, Role, View};

/// The trait bounds that these tests require of a commit protocol.
pub trait Commit:
    Node<Op = Op, Ret = Ret, Config = Config> + Observe<Durable = Durable, View = View>
{
}

impl<N> Commit for N where
    N: Node<Op = Op, Ret = Ret, Config = Config> + Observe<Durable = Durable, View = View>
{
}

/// The coordinator of [`bank`].
pub const COORDINATOR: NodeId = NodeId(0);

pub fn key(number: u16) -> Key {
    Key(number)
}

pub fn call(number: u32) -> RequestId {
    RequestId { client: NodeId(9), call: number }
}

/// Creates a cluster with node 0 as coordinator. Each participant has accounts k0 to k3, each with
/// a balance of 10.
pub fn bank<N: Commit>(participants: u16) -> Cluster<N> {
    with(1, participants, &Config::default())
}

/// Like [`bank`], but with several coordinators, which get the lowest node ids.
pub fn with<N: Commit>(coordinators: u16, participants: u16, timing: &Config) -> Cluster<N> {
    agreed(coordinators, participants, 0, timing)
}

/// Like [`with`], but adds acceptors, which get the highest node ids.
pub fn agreed<N: Commit>(
    coordinators: u16,
    participants: u16,
    agree: u16,
    timing: &Config,
) -> Cluster<N> {
    let nodes: Vec<_> = (coordinators..coordinators + participants).map(NodeId).collect();
    let first = coordinators + participants;
    let acceptors = (first..first + agree).map(NodeId).collect();
    let coordinator = Role::Coordinator { participants: nodes, acceptors };
    let mut roles = vec![coordinator; usize::from(coordinators)];
    let balances: Vec<_> = (0..4).map(|number| (key(number), 10)).collect();
    for _ in 0..participants {
        roles.push(Role::Participant { balances: balances.clone() });
    }
    roles.extend((0..agree).map(|_| Role::Acceptor));
    let mut net = Cluster::new(roles.into_iter().map(|role| Config { role, ..timing.clone() }));
    for machine in &mut net.machines {
        machine.dice = Rng::new(7);
        machine.done.clear(); // do not count startup effects
    }
    net
}

/// Sends `op` to the coordinator as the client request with this number.
pub fn ask<N: Commit>(net: &mut Cluster<N>, number: u32, op: &Op) {
    net.request(COORDINATOR, call(number), op.clone());
}

/// Fires the pending timer at index `place` on node `id`.
pub fn fire<N: Commit>(net: &mut Cluster<N>, id: NodeId, place: usize) {
    let timer = net[id].timers[place].clone();
    net.fire(id, timer);
}

/// Restarts every node that is down, then delivers messages and fires timers for a fixed number of
/// rounds. Returns whether all nodes are idle afterwards.
pub fn heal<N: Commit>(net: &mut Cluster<N>) -> bool {
    let ids: Vec<NodeId> = net.machines.iter().map(|machine| machine.id).collect();
    for &id in &ids {
        if !net[id].up {
            net.start(id);
        }
    }
    // Repeat, because queued transactions may time out one after another.
    for _ in 0..12 {
        net.settle();
        for &id in &ids {
            for _ in 0..net[id].timers.len() {
                fire(net, id, 0);
            }
        }
    }
    net.settle();
    ids.iter().all(|id| net[*id].view().is_idle())
}

/// Returns all client responses, node by node.
pub fn answers<N: Commit>(net: &Cluster<N>) -> Vec<(RequestId, Answer<Ret>)> {
    net.machines.iter().flat_map(|machine| testing::answers(&machine.done)).collect()
}

/// Returns all coverage marks emitted so far, node by node.
pub fn marks<N: Commit>(net: &Cluster<N>) -> Vec<&'static str> {
    let mark = |effect: &Effect<N>| match effect {
        Effect::Mark(label) => Some(*label),
        _ => None,
    };
    net.machines.iter().flat_map(|machine| machine.done.iter().filter_map(mark)).collect()
}

/// Returns the number of synced log writes so far at each node, including snapshots.
pub fn forces<N: Commit>(net: &Cluster<N>) -> Vec<usize> {
    let is_force = |effect: &&Effect<N>| matches!(effect, Effect::Force(_) | Effect::Snapshot(_));
    net.machines.iter().map(|machine| machine.done.iter().filter(is_force).count()).collect()
}

/// Returns the variant names of all messages sent.
pub fn sent<N: Commit>(net: &Cluster<N>) -> Vec<String> {
    let sent = net.machines.iter().flat_map(|machine| testing::sent(&machine.done));
    sent.map(|(_, msg)| variant(&msg)).collect()
}

/// Counts the sent messages of these kinds.
pub fn count<N: Commit>(net: &Cluster<N>, kinds: &[&str]) -> usize {
    sent(net).iter().filter(|kind| kinds.contains(&kind.as_str())).count()
}

/// Moves 3 from k0 of the first participant to k0 of the second.
pub fn transfer() -> Op {
    Op::transfer((0, key(0)), (1, key(0)), 3)
}

/// Builds an operation that adds 1 to account k0 at every participant. If `no` is set, the
/// participant with that index votes No.
pub fn free_votes(participants: u16, no: Option<u16>) -> Op {
    let item = |at, key, action| Item { at, key, action };
    let mut items: Vec<_> = (0..participants).map(|at| item(at, key(0), Action::Add(1))).collect();
    items.extend(no.map(|at| item(at, key(1), Action::Veto)));
    Op { items }
}
