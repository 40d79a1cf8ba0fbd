//! The fault plan while it runs: what is armed where, what has struck, and what had an effect.

use super::clock::nanos;
use super::network::Fate;
use super::origin::{OriginId, Origins};
use crate::fault::{Address, Edge, EffectPattern, Fault, FaultKind, Faults, Kind, Origin, Place};
use node::{Effect, Node, NodeId};

/// A fault that waits for an effect.
struct Armed {
    fault: usize,
    edge: Edge,
    node: NodeId,
    pattern: EffectPattern,
    origin: Option<Origin>,
    nth: u32,
    seen: u32,
}

/// The faults of a case: where each one waits, and what it has done.
pub struct Plan {
    faults: Vec<Fault>,
    origins: Vec<OriginId>,
    struck: Vec<bool>,
    /// The kind that struck last.
    pub(crate) last: Option<FaultKind>,
    effective: Faults,
    armed: Vec<Armed>,
    armed_nodes: u64,
    fates: Vec<(Address, usize)>,
    calls: Vec<(u32, usize)>,
    reordered: Vec<Reordered>,
    /// How many faults, from the first, strike no more if they have not yet.
    called_off: usize,
}

/// A message under way that shall be overtaken.
struct Reordered {
    from: NodeId,
    to: NodeId,
    sent: u32,
    overtaken: bool,
}

impl Plan {
    /// A plan before anything has happened. Every fault is an origin of its own.
    pub fn new(faults: &[Fault], origins: &mut Origins) -> Self {
        let mut plan = Self {
            faults: Vec::with_capacity(faults.len()),
            origins: Vec::with_capacity(faults.len()),
            struck: Vec::with_capacity(faults.len()),
            last: None,
            effective: Faults::NONE,
            armed: Vec::new(),
            armed_nodes: 0,
            fates: Vec::new(),
            calls: Vec::new(),
            reordered: Vec::new(),
            called_off: 0,
        };
        plan.add(faults, origins);
        plan
    }

    /// Replaces the faults that have not struck yet. Returns the index of the first new one.
    pub fn replace(&mut self, faults: &[Fault], origins: &mut Origins) -> usize {
        self.armed.clear();
        self.armed_nodes = 0;
        self.fates.clear();
        self.calls.clear();
        self.called_off = self.faults.len();
        self.add(faults, origins);
        self.called_off
    }

    /// Whether a fault was replaced before it struck.
    pub fn is_called_off(&self, index: usize) -> bool {
        index < self.called_off && !self.struck[index]
    }

    /// Adds faults to those that are there.
    pub(crate) fn add(&mut self, faults: &[Fault], origins: &mut Origins) {
        for fault in faults {
            let index = self.faults.len();
            self.faults.push(fault.clone());
            self.origins.push(origins.add(Origin::Fault(fault.id)));
            self.struck.push(false);
            match &fault.place {
                Place::At(_) => {}
                Place::Effect { edge, node, effect, origin, nth } => {
                    // Clients' machines have no effects to wait for.
                    self.armed_nodes |= 1u64.checked_shl(node.0.into()).unwrap_or(0);
                    self.armed.push(Armed {
                        fault: index,
                        edge: *edge,
                        node: *node,
                        pattern: effect.clone(),
                        origin: *origin,
                        nth: *nth,
                        seen: 0,
                    });
                }
                Place::Message(address) => self.fates.push((*address, index)),
                Place::Call(call) => self.calls.push((*call, index)),
            }
        }
        self.fates.sort_unstable();
    }

    /// Whether nothing goes wrong.
    pub fn is_empty(&self) -> bool {
        self.faults.is_empty()
    }

    /// How many faults there are.
    pub fn len(&self) -> usize {
        self.faults.len()
    }

    /// A fault, by its index.
    pub fn fault(&self, index: usize) -> &Fault {
        &self.faults[index]
    }

    /// What a fault does, to be changed while it lasts.
    pub(crate) fn kind_mut(&mut self, index: usize) -> &mut Kind {
        &mut self.faults[index].kind
    }

    /// Whether a fault has found its place.
    pub(crate) fn has_struck(&self, index: usize) -> bool {
        self.struck[index]
    }

    /// The origin of what follows from a fault.
    pub fn origin(&self, index: usize) -> OriginId {
        self.origins[index]
    }

    /// When a fault strikes, if that is at a time.
    pub fn time(&self, index: usize) -> Option<u64> {
        match self.faults[index].place {
            Place::At(at) => Some(nanos(at)),
            _ => None,
        }
    }

    /// Whether a fault waits for an effect of this node.
    #[inline]
    pub fn is_armed(&self, node: NodeId) -> bool {
        self.armed_nodes & (1 << node.0) != 0
    }

    /// Whether a fault waits for a message.
    #[inline]
    pub fn has_fates(&self) -> bool {
        !self.fates.is_empty()
    }

    /// The faults placed at this effect, each with its edge.
    pub fn due<N: Node>(
        &mut self,
        node: NodeId,
        effect: &Effect<N>,
        origin: Origin,
    ) -> Vec<(Edge, usize)> {
        let mut due = Vec::new();
        for armed in self.armed.iter_mut().filter(|armed| armed.node == node) {
            if armed.origin.is_none_or(|o| o == origin) && armed.pattern.fits(effect) {
                armed.seen += 1;
                if armed.seen == armed.nth {
                    due.push((armed.edge, armed.fault));
                }
            }
        }
        if !due.is_empty() {
            self.disarm(node);
        }
        due
    }

    /// Forgets the faults that have met their effect.
    fn disarm(&mut self, node: NodeId) {
        self.armed.retain(|armed| armed.seen < armed.nth);
        if self.armed.iter().all(|armed| armed.node != node) {
            self.armed_nodes &= !(1 << node.0);
        }
    }

    /// Adds the placed fates of a message.
    pub fn place_fates(&mut self, address: Address, fate: &mut Fate) {
        let first = self.fates.partition_point(|(at, _)| *at < address);
        for (at, index) in &self.fates[first..] {
            if *at != address {
                break;
            }
            fate.place(&self.faults[*index].kind);
            self.struck[*index] = true;
            self.last = Some(self.faults[*index].kind.kind());
        }
    }

    /// The faults placed on a call.
    pub fn of_call(&self, call: u32) -> Vec<usize> {
        self.calls.iter().filter(|(id, _)| *id == call).map(|(_, index)| *index).collect()
    }

    /// A fault has found its place.
    pub fn strike(&mut self, index: usize) {
        self.struck[index] = true;
        self.last = Some(self.faults[index].kind.kind());
    }

    /// A fault has changed what happened.
    pub fn effective(&mut self, index: usize) {
        self.effective.add(self.faults[index].kind.kind());
    }

    /// Faults of these kinds have changed what happened.
    #[inline]
    pub fn count(&mut self, kinds: Faults) {
        self.effective = self.effective.and(kinds);
    }

    /// A message leaves that shall be overtaken.
    pub fn reordered(&mut self, from: NodeId, to: NodeId, sent: u32) {
        self.reordered.push(Reordered { from, to, sent, overtaken: false });
    }

    /// A message arrives: it has overtaken those that left before it, and if it was overtaken
    /// itself, that was the effect of its fate.
    #[inline]
    pub fn arrived(&mut self, from: NodeId, to: NodeId, sent: u32) {
        if !self.reordered.is_empty() {
            self.overtakes(from, to, sent);
        }
    }

    fn overtakes(&mut self, from: NodeId, to: NodeId, sent: u32) {
        for slow in self.reordered.iter_mut().filter(|slow| slow.from == from && slow.to == to) {
            slow.overtaken |= slow.sent < sent;
            if slow.sent == sent && slow.overtaken {
                self.effective.add(FaultKind::Reorder);
            }
        }
        self.reordered.retain(|slow| slow.sent != sent);
    }

    /// The kinds that changed what happened.
    pub fn effects(&self) -> Faults {
        self.effective
    }

    /// The faults that found no place to strike.
    pub fn missed(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().zip(&self.struck).filter(|(_, struck)| !**struck).map(|(fault, _)| fault)
    }
}
