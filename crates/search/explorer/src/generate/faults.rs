//! Generates a case's placed faults: those that it lists one by one, each with the point at which
//! it fires. Random message faults come from the network settings instead.

use super::choices::Choices;
use crate::case::erased::AnyCase;
use crate::run::shape::Shape;
use node::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;
use world::fault::{Direction, EffectPattern};
use world::{Address, Edge, Fault, FaultKind, Faults, Kind, Origin, Place, SyncFailure};

/// The fault kinds that fire either at a given time or when a node performs a given effect.
const PLACED: Faults = Faults::of(&[
    FaultKind::Cut,
    FaultKind::SlowLink,
    FaultKind::Crash,
    FaultKind::Restart,
    FaultKind::CrashLoop,
    FaultKind::Pause,
    FaultKind::Retire,
    FaultKind::PowerLoss,
    FaultKind::TornWrite,
    FaultKind::BitRot,
    FaultKind::FailedSync,
    FaultKind::FullDisk,
    FaultKind::SlowSync,
    FaultKind::WallJump,
    FaultKind::Reboot,
]);
/// The disk fault kinds, which usually fire when a node performs a synced write.
pub(crate) const DISKS: Faults = Faults::of(&[
    FaultKind::TornWrite,
    FaultKind::BitRot,
    FaultKind::FailedSync,
    FaultKind::FullDisk,
    FaultKind::SlowSync,
]);
pub(super) const CLOCKS: Faults =
    Faults::of(&[FaultKind::Rate, FaultKind::WallOffset, FaultKind::WallDrift]);
const FATES: Faults = Faults::of(&[
    FaultKind::Loss,
    FaultKind::Duplicate,
    FaultKind::Delay,
    FaultKind::Reorder,
    FaultKind::Corrupt,
]);
const CLIENTS: Faults =
    Faults::of(&[FaultKind::Retry, FaultKind::DuplicateRequest, FaultKind::ClientCrash]);

/// Builds the list of a case's placed faults.
pub(super) struct PlanBuilder<'a> {
    pub(super) shape: &'a Shape,
    pub(super) kinds: Faults,
    pub(super) busy: Duration,
    /// Whether the engine can inject faults only at given times, and not at a node's effects.
    pub(super) timed: bool,
    pub(super) losable: Vec<NodeId>,
    pub(super) lost: u16,
    pub(super) plan: Vec<Fault>,
}

impl PlanBuilder<'_> {
    fn add(&mut self, place: Place, kind: Kind) {
        self.plan.push(Fault { id: self.plan.len() as u32, place, kind });
    }

    /// Adds a case's full set of faults: clock errors, client faults, and faults that fire at a
    /// given time or effect.
    pub(super) fn add_plan(&mut self, case: &AnyCase, c: &mut impl Choices) {
        // Sometimes, at the heal, permanently remove as many nodes as the scenario allows, so that
        // the smallest possible cluster has to recover.
        if self.kinds.has(FaultKind::Retire) && c.per_mille(250) {
            while let Some(node) = self.lose(c) {
                self.add(Place::At(case.heal_at), Kind::Retire { node });
            }
        }
        for kind in self.kinds.only(CLOCKS).iter() {
            for node in 0..case.nodes.len() {
                if c.below(2) == 0 {
                    let kind = self.clock(kind, NodeId(node as u16), c);
                    self.add(Place::At(Duration::ZERO), kind);
                }
            }
        }
        let placed: Vec<FaultKind> = self.kinds.only(PLACED).iter().collect();
        if !placed.is_empty() {
            for _ in 0..=c.below(u64::from(self.shape.plan.max(1))) {
                let kind = c.pick(&placed);
                self.add_placed(case, kind, c);
            }
        }
        for call in &case.calls {
            for (kind, chance) in [
                (FaultKind::Retry, 200),
                (FaultKind::DuplicateRequest, 100),
                (FaultKind::ClientCrash, 30),
            ] {
                if self.kinds.has(kind) && c.per_mille(chance) {
                    self.add_client_fault(case, kind, call.id, c);
                }
            }
        }
    }

    /// Adds a fault to a finished case, so that it hits one of the calls before the heal.
    pub(super) fn add_during_call(
        &mut self,
        case: &mut AnyCase,
        kind: FaultKind,
        c: &mut impl Choices,
    ) {
        let calls = case.calls.partition_point(|call| call.at < case.heal_at);
        // A disk fault has an effect only if a later call writes.
        let among = if DISKS.has(kind) { calls.div_ceil(8) } else { calls };
        let Some(call) = case.calls.get(c.below(among.max(1) as u64) as usize) else { return };
        let (id, at, to, nodes) = (call.id, call.at, call.to, case.nodes.len());
        let soon = c.moment(2 * case.network.fastest);
        let (place, kind) = match kind {
            _ if FATES.has(kind) || calls == 0 => return,
            _ if CLOCKS.has(kind) => (Place::At(Duration::ZERO), self.clock(kind, to, c)),
            FaultKind::Retry => (Place::Call(id), Kind::Retry { after: soon }),
            FaultKind::ClientCrash => (Place::Call(id), Kind::ClientCrash { after: soon }),
            FaultKind::DuplicateRequest => {
                (Place::Call(id), Kind::DuplicateRequest { after: soon })
            }
            _ => {
                let Some(mut kind) = self.kind(kind, to, nodes, case, c) else { return };
                if let Kind::SlowSync { lasts, .. } = &mut kind {
                    *lasts = case.heal_at;
                }
                (Place::At((at + soon).min(case.heal_at)), kind)
            }
        };
        let id = case.unused_fault_id();
        case.faults.push(Fault { id, place, kind });
    }

    /// Adds up to `most` faults of any kind.
    pub(super) fn add_few(&mut self, case: &AnyCase, most: u16, c: &mut impl Choices) {
        let fates = if self.timed { FATES } else { Faults::NONE };
        let kinds: Vec<FaultKind> = self.kinds.without(fates).iter().collect();
        if kinds.is_empty() || most == 0 {
            return;
        }
        for _ in 0..=c.below(u64::from(most)) {
            let kind = c.pick(&kinds);
            let call = c.below(case.calls.len() as u64) as usize;
            if CLOCKS.has(kind) {
                let node = c.node(case.nodes.len());
                let kind = self.clock(kind, node, c);
                self.add(Place::At(Duration::ZERO), kind);
            } else if FATES.has(kind) {
                let machines = case.nodes.len() + usize::from(case.clients.count);
                let (from, to) = c.link(case.nodes.len(), machines);
                let address = Address {
                    from,
                    to,
                    origin: Origin::Call(case.calls[call].id),
                    nth: 1 + c.below(3) as u32,
                };
                let kind = fate(kind, case.network.tail, c);
                self.add(Place::Message(address), kind);
            } else if CLIENTS.has(kind) {
                self.add_client_fault(case, kind, case.calls[call].id, c);
            } else {
                self.add_placed(case, kind, c);
            }
        }
    }

    fn clock(&self, kind: FaultKind, node: NodeId, c: &mut impl Choices) -> Kind {
        let mut signed = |bound: u64| c.below(2 * bound + 1) as i64 - bound as i64;
        match kind {
            FaultKind::Rate => Kind::Rate { node, ppm: signed(self.shape.rate_ppm.into()) },
            FaultKind::WallDrift => Kind::WallDrift { node, ppm: signed(100_000) },
            _ => Kind::WallOffset { node, millis: signed(10_000) },
        }
    }

    fn add_client_fault(
        &mut self,
        case: &AnyCase,
        kind: FaultKind,
        call: u32,
        c: &mut impl Choices,
    ) {
        let after = c.span(case.clients.give_up);
        let kind = match kind {
            FaultKind::Retry => Kind::Retry { after },
            FaultKind::DuplicateRequest => {
                Kind::DuplicateRequest { after: c.span(case.network.slowest * 4) }
            }
            _ => Kind::ClientCrash { after },
        };
        self.add(Place::Call(call), kind);
    }

    /// Adds a fault that fires either at a random moment or when the affected node performs a
    /// chosen effect.
    fn add_placed(&mut self, case: &AnyCase, kind: FaultKind, c: &mut impl Choices) {
        let nodes = case.nodes.len();
        let node = c.node(nodes);
        let (disk, torn) = (DISKS.has(kind), kind == FaultKind::TornWrite);
        let Some(kind) = self.kind(kind, node, nodes, case, c) else { return };
        let place = if self.timed || c.below(if disk { 4 } else { 2 }) == 0 {
            Place::At(c.moment(self.busy))
        } else {
            let anywhere = ["any", "Send", "Send", "Reply", "Persist", "Force", "Force"];
            let pattern = if disk { "Force" } else { c.pick(&anywhere) };
            // Half of the time, `nth` counts only the effects of one call. Otherwise it counts all
            // effects.
            let call = c.below(case.calls.len() as u64) as usize;
            let one = c.below(2) == 0;
            let all = if disk { [2, 4, 16] } else { [4, 16, 64] };
            let reach = c.pick(if one { &[1, 2, 4] } else { &all });
            let nth = 1 + c.below(reach) as u32;
            let edges = [Edge::During, Edge::Before, Edge::After];
            Place::Effect {
                edge: c.pick(if torn { &edges[..1] } else { &edges }),
                node: kind.clone().nodes_mut().first().map_or(node, |node| **node),
                effect: EffectPattern::try_from(pattern.to_owned()).unwrap_or_default(),
                origin: one.then(|| Origin::Call(case.calls[call].id)),
                nth,
            }
        };
        self.add(place, kind);
    }

    fn kind(
        &mut self,
        kind: FaultKind,
        node: NodeId,
        nodes: usize,
        case: &AnyCase,
        c: &mut impl Choices,
    ) -> Option<Kind> {
        let machines = nodes + usize::from(case.clients.count);
        let slows = matches!(kind, FaultKind::Cut | FaultKind::SlowLink | FaultKind::SlowSync)
            || self.timed && kind == FaultKind::Pause;
        let trouble = self.shape.trouble;
        let lasts = if slows { c.long_span(trouble) } else { c.span(trouble) };
        Some(match kind {
            FaultKind::Cut => {
                let mut side = subset(nodes, c);
                side.insert(node);
                // Sometimes include clients: an isolated leader can serve stale data only if a
                // client reaches it.
                let (all, some) = (nodes as u16..machines as u16, c.below(2) == 1);
                let clients = all.filter(|_| some && c.below(2) == 1);
                Kind::Cut {
                    nodes: side.into_iter().chain(clients.map(NodeId)).collect(),
                    direction: c.pick(&[
                        Direction::Both,
                        Direction::Both,
                        Direction::Into,
                        Direction::OutOf,
                    ]),
                    lasts,
                }
            }
            FaultKind::SlowLink => {
                let (from, to) = c.link(nodes, machines);
                Kind::SlowLink { from, to, by: c.span(case.network.tail), lasts }
            }
            FaultKind::Crash => Kind::Crash { node, down: lasts },
            FaultKind::Restart => Kind::Restart { node },
            FaultKind::CrashLoop => Kind::CrashLoop {
                node,
                times: 2 + c.below(3) as u32,
                every: c.span(self.shape.trouble / 8),
            },
            FaultKind::Pause => Kind::Pause { node, lasts },
            FaultKind::Retire => self.lose(c).map(|node| Kind::Retire { node })?,
            FaultKind::PowerLoss => {
                let all = (0..nodes as u16).map(NodeId).collect();
                let mut some = Vec::from_iter(subset(nodes, c));
                if some.is_empty() {
                    some.push(node);
                }
                let nodes = match c.below(3) {
                    0 => all,
                    1 => some,
                    _ => vec![node],
                };
                Kind::PowerLoss { nodes, down: lasts }
            }
            FaultKind::TornWrite => Kind::TornWrite { node, down: lasts },
            FaultKind::Reboot => Kind::Reboot { node, down: lasts },
            FaultKind::BitRot => {
                let lost = if c.below(2) == 0 { None } else { self.lose(c) };
                Kind::BitRot { node: lost.unwrap_or(node), permanent: lost.is_some() }
            }
            FaultKind::FailedSync => Kind::FailedSync {
                node,
                leaves: c.pick(&[SyncFailure::Lost, SyncFailure::Kept, SyncFailure::Vanishing]),
                down: lasts,
            },
            FaultKind::FullDisk => Kind::FullDisk { node },
            FaultKind::SlowSync => Kind::SlowSync { node, by: c.span(case.network.tail), lasts },
            _ => Kind::WallJump { node, millis: c.below(20_001) as i64 - 10_000 },
        })
    }

    /// Picks another node to lose permanently, if the scenario allows one.
    fn lose(&mut self, c: &mut impl Choices) -> Option<NodeId> {
        if self.lost >= self.shape.may_lose || self.losable.is_empty() {
            return None;
        }
        self.lost += 1;
        let at = c.below(self.losable.len() as u64) as usize;
        Some(self.losable.swap_remove(at))
    }
}

/// Draws one of the subsets of this many nodes.
fn subset(nodes: usize, c: &mut impl Choices) -> BTreeSet<NodeId> {
    /// One choice decides about this many nodes.
    const BITS: usize = 16;

    let mut subset = BTreeSet::new();
    for first in (0..nodes).step_by(BITS) {
        let len = BITS.min(nodes - first);
        let bits = c.below(1 << len);
        let chosen = (0..len).filter(|bit| bits >> bit & 1 == 1);
        subset.extend(chosen.map(|bit| NodeId((first + bit) as u16)));
    }
    subset
}

fn fate(kind: FaultKind, tail: Duration, c: &mut impl Choices) -> Kind {
    match kind {
        FaultKind::Loss => Kind::Loss,
        FaultKind::Corrupt => Kind::Corrupt,
        FaultKind::Duplicate => Kind::Duplicate { takes: c.span(tail) },
        FaultKind::Delay => Kind::Delay { by: c.span(tail) },
        _ => Kind::Reorder { by: c.span(tail / 10) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::SeededChoices;

    #[test]
    fn a_subset_can_have_or_lack_any_node() {
        let choices = &mut SeededChoices::new(1);
        let subsets = Vec::from_iter((0..30).map(|_| subset(100, choices)));
        for node in (0..100).map(NodeId) {
            assert!(subsets.iter().any(|subset| subset.contains(&node)), "{node}");
            assert!(subsets.iter().any(|subset| !subset.contains(&node)), "{node}");
        }
        assert!(subsets.iter().flatten().all(|node| node.index() < 100));
    }
}
