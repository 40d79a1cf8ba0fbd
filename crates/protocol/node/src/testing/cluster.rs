//! Several machines and the messages in flight between them.

use super::{Machine, sent};
use crate::{Effect, Node, NodeId, RequestId, variant};
use std::ops::{Index, IndexMut};

/// A cluster that a test drives step by step. `cluster[n1]` is the machine of node n1.
///
/// The test delivers messages in any order. It can also remove, copy or add messages on the wire. A
/// message to a node that is down is lost.
pub struct Cluster<N: Node> {
    /// The machines, starting with n0. If a test calls one directly, its messages do not reach the
    /// wire.
    pub machines: Vec<Machine<N>>,
    /// The messages in flight, oldest first: sender, receiver and message.
    pub wire: Vec<(NodeId, NodeId, N::Msg)>,
}

impl<N: Node> Cluster<N> {
    /// Creates and starts one machine for each configuration.
    pub fn new(configs: impl IntoIterator<Item = N::Config>) -> Self {
        let mut cluster = Self { machines: Vec::new(), wire: Vec::new() };
        for (id, config) in (0..).map(NodeId).zip(configs) {
            cluster.machines.push(Machine::new(id, config));
            cluster.post(id, 0);
        }
        cluster
    }

    /// Delivers a client's request to node `id`.
    pub fn request(&mut self, id: NodeId, request: RequestId, op: N::Op) -> Vec<Effect<N>> {
        self.step(id, |machine| machine.request(request, op))
    }

    /// Delivers the message at index `place` of the wire.
    pub fn deliver(&mut self, place: usize) -> Vec<Effect<N>> {
        let (from, to, msg) = self.wire.remove(place);
        if to.index() >= self.machines.len() {
            return Vec::new();
        }
        self.step(to, |machine| machine.deliver(from, msg))
    }

    /// Delivers the oldest message of this kind to this node: "Prepare" matches any `Prepare { ..
    /// }`. Returns whether there was one.
    #[must_use]
    pub fn pass(&mut self, kind: &str, to: NodeId) -> bool {
        let wanted = |(_, receiver, msg): &(_, _, N::Msg)| *receiver == to && variant(msg) == kind;
        let place = self.wire.iter().position(wanted);
        place.inspect(|place| _ = self.deliver(*place)).is_some()
    }

    /// Delivers messages, oldest first, until none is in flight.
    ///
    /// # Panics
    ///
    /// If the messages never stop.
    pub fn settle(&mut self) {
        for _ in 0..10_000 {
            if self.wire.is_empty() {
                return;
            }
            self.deliver(0);
        }
        panic!("messages never end: {:?}", self.wire);
    }

    /// Fires a timer of node `id`. See [`Machine::fire`].
    #[track_caller]
    pub fn fire(&mut self, id: NodeId, timer: N::Timer) -> Vec<Effect<N>> {
        self.step(id, |machine| machine.fire(timer))
    }

    /// Fires the oldest timer of this kind at node `id`. Returns whether there was one.
    #[must_use]
    pub fn expire(&mut self, id: NodeId, kind: &str) -> bool {
        let timers = &self[id].timers;
        let timer = timers.iter().find(|timer| variant(*timer) == kind).cloned();
        timer.map(|timer| self.fire(id, timer)).is_some()
    }

    /// Starts node `id`. See [`Machine::start`].
    pub fn start(&mut self, id: NodeId) -> Vec<Effect<N>> {
        self.step(id, Machine::start)
    }

    /// Restarts node `id`. See [`Machine::restart`].
    pub fn restart(&mut self, id: NodeId) -> Vec<Effect<N>> {
        self.step(id, Machine::restart)
    }

    fn step(
        &mut self,
        id: NodeId,
        step: impl FnOnce(&mut Machine<N>) -> Vec<Effect<N>>,
    ) -> Vec<Effect<N>> {
        let machine = &mut self[id];
        let before = machine.done.len();
        let effects = step(machine);
        self.post(id, before);
        effects
    }

    /// Puts on the wire the messages that the node sent after its first `before` effects.
    fn post(&mut self, id: NodeId, before: usize) {
        let sent = sent(&self[id].done[before..]);
        self.wire.extend(sent.into_iter().map(|(to, msg)| (id, to, msg)));
    }
}

impl<N: Node> Index<NodeId> for Cluster<N> {
    type Output = Machine<N>;

    fn index(&self, id: NodeId) -> &Machine<N> {
        &self.machines[id.index()]
    }
}

impl<N: Node> IndexMut<NodeId> for Cluster<N> {
    fn index_mut(&mut self, id: NodeId) -> &mut Machine<N> {
        &mut self.machines[id.index()]
    }
}
