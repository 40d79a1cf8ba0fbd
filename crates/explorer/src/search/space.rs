//! The cases that a strategy may propose: fault-free ones, and the faults that can be added.

use super::sketch::Sketch;
use crate::case::erased::{AnyCase, Erased};
use crate::generate::{Choices, MAX_DELAY, Narrow, SeededChoices, from_seed, one_fault};
use crate::run::shape::Shape;
use node::NodeId;
use world::fault::Direction;
use world::{Acted, Fault, FaultKind, Faults, Kind, Place, Profile, Seed, Sent};

/// The maximum number of faults in a case, not counting those on single messages.
const MOST_FAULTS: usize = 14;

/// The kinds of faults, with their weights.
const KINDS: [(FaultKind, usize); 26] = [
    (FaultKind::Delay, 5),
    (FaultKind::Duplicate, 5),
    (FaultKind::Cut, 5),
    (FaultKind::Restart, 4),
    (FaultKind::Loss, 3),
    (FaultKind::SlowLink, 3),
    (FaultKind::Crash, 2),
    (FaultKind::Retire, 2),
    (FaultKind::Pause, 2),
    (FaultKind::Retry, 2),
    (FaultKind::PowerLoss, 2),
    (FaultKind::Reboot, 1),
    (FaultKind::DuplicateRequest, 1),
    (FaultKind::ClientCrash, 1),
    (FaultKind::SlowSync, 1),
    (FaultKind::FailedSync, 1),
    (FaultKind::TornWrite, 1),
    (FaultKind::BitRot, 1),
    (FaultKind::FullDisk, 1),
    (FaultKind::CrashLoop, 1),
    (FaultKind::Reorder, 1),
    (FaultKind::Corrupt, 1),
    (FaultKind::Rate, 1),
    (FaultKind::WallOffset, 1),
    (FaultKind::WallDrift, 1),
    (FaultKind::WallJump, 1),
];

pub(super) struct Space<'a> {
    pub(super) scenario: &'a dyn Erased,
    pub(super) narrow: &'a Narrow,
    pub(super) shape: Shape,
    pub(super) allowed: Faults,
    kinds: Vec<FaultKind>,
}

impl<'a> Space<'a> {
    pub(super) fn new(scenario: &'a dyn Erased, narrow: &'a Narrow) -> Self {
        let shape = scenario.shape();
        let allowed = shape.kinds().only(narrow.faults.unwrap_or(Faults::ALL));
        let kinds = KINDS.into_iter().filter(|(kind, _)| allowed.has(*kind));
        let kinds = kinds.flat_map(|(kind, often)| std::iter::repeat_n(kind, often)).collect();
        Self { scenario, narrow, shape, allowed, kinds }
    }

    /// Returns whether a case is valid for the scenario, and small enough to be useful.
    pub(super) fn admits(&self, case: &AnyCase) -> bool {
        let faults = case.faults.iter().filter(|fault| !matches!(fault.place, Place::Message(_)));
        faults.count() <= MOST_FAULTS && self.scenario.valid(case) && case.check().is_ok()
    }

    /// Returns whether a case may also lose this node permanently.
    pub(super) fn may_lose(&self, case: &AnyCase, node: NodeId) -> bool {
        self.allowed.has(FaultKind::Retire)
            && case.lost().count() < self.shape.may_lose.into()
            && case.lost().all(|lost| lost != node)
            && self.scenario.losable(&case.nodes).contains(&node)
    }

    /// Generates a fault-free case with a few random calls.
    pub(super) fn fresh(&self, seed: Seed, c: &mut SeededChoices) -> AnyCase {
        self.calm(seed, c.pick(&[1, 2, 3, 4, 6]))
    }

    /// Retires a node, if the scenario tolerates that.
    pub(super) fn lose_early(&self, case: &mut AnyCase, c: &mut SeededChoices) {
        let some = [(); 4].map(|()| c.node(case.nodes.len()));
        if let Some(node) = some.into_iter().find(|node| self.may_lose(case, *node)) {
            place_fault(case, Place::At(c.span(case.heal_at)), Kind::Retire { node });
        }
    }

    /// Lets messages overtake each other, if the scenario allows it.
    pub(super) fn unorder(&self, case: &mut AnyCase) {
        let drawn = std::mem::replace(&mut case.network.profile, Profile::Datagram);
        if !self.scenario.valid(case) {
            case.network.profile = drawn;
        }
    }

    /// Generates a fault-free case with at most `calls` calls.
    pub(super) fn calm(&self, seed: Seed, calls: u16) -> AnyCase {
        let (faults, max_calls) = (Some(Faults::NONE), Some(calls));
        let narrow = Narrow { faults, max_calls, ..self.narrow.clone() };
        from_seed(self.scenario, seed, &narrow)
    }

    /// Restarts, crashes or retires a node at one of the run's effects.
    pub(super) fn stop_a_node(&self, case: &mut AnyCase, run: &Sketch, c: &mut SeededChoices) {
        use FaultKind::{Crash, PowerLoss, Restart, Retire};
        let drawn =
            [(); 16].map(|()| c.pick(&[Restart, Restart, Crash, PowerLoss, PowerLoss, Retire]));
        if let Some(kind) = drawn.into_iter().find(|kind| self.allowed.has(*kind)) {
            self.add(kind, case, run, c);
        }
    }

    /// Adds a fault at one of the run's effects or messages.
    pub(super) fn add_fault(&self, case: &mut AnyCase, run: &Sketch, c: &mut SeededChoices) {
        if !self.kinds.is_empty() {
            self.add(c.pick(&self.kinds), case, run, c);
        }
    }

    fn add(&self, kind: FaultKind, case: &mut AnyCase, run: &Sketch, c: &mut SeededChoices) {
        let mut add = |place, kind| place_fault(case, place, kind);
        let nodes = run.case.nodes.len();
        match kind {
            FaultKind::Loss | FaultKind::Duplicate | FaultKind::Delay => {
                let Sent { address, at, arrives, .. } = *run.message(c);
                let fate = match kind {
                    FaultKind::Loss => Kind::Loss,
                    FaultKind::Duplicate => Kind::Duplicate { takes: run.until(at, c) },
                    _ => Kind::Delay { by: run.until(arrives, c) },
                };
                add(Place::Message(address), fate);
            }
            FaultKind::Cut => {
                let (place, acted) = run.place(c);
                let mut side = vec![acted.node];
                if c.below(4) == 0 {
                    let machines = nodes + usize::from(run.case.clients.count);
                    let others = (0..machines as u16).map(NodeId);
                    side.extend(others.filter(|other| *other != acted.node && c.below(3) == 0));
                }
                let ways = [Direction::Both, Direction::Both, Direction::Into, Direction::OutOf];
                let direction = c.pick(&ways);
                add(place, Kind::Cut { nodes: side, direction, lasts: run.until(acted.at, c) });
            }
            FaultKind::SlowLink => {
                let (place, Acted { node, at, .. }) = run.place(c);
                let (by, lasts) = (run.until(at, c), run.until(at, c));
                let others = (0..nodes as u16).map(NodeId).filter(|other| *other != node);
                let (one, into) = (c.below(3) == 0, c.below(2) == 0);
                let others: Vec<NodeId> = others.collect();
                let others = if one && !others.is_empty() { vec![c.pick(&others)] } else { others };
                for other in others {
                    let (from, to) = if into { (other, node) } else { (node, other) };
                    add(place.clone(), Kind::SlowLink { from, to, by, lasts });
                }
            }
            FaultKind::Restart
            | FaultKind::Crash
            | FaultKind::Pause
            | FaultKind::PowerLoss
            | FaultKind::Reboot => {
                let (place, Acted { node, at, .. }) = run.place(c);
                let time = run.until(at, c);
                let kind = match kind {
                    FaultKind::Restart => Kind::Restart { node },
                    FaultKind::Crash => Kind::Crash { node, down: time },
                    FaultKind::Pause => Kind::Pause { node, lasts: time },
                    FaultKind::Reboot => Kind::Reboot { node, down: time },
                    _ => Kind::PowerLoss { nodes: vec![node], down: time },
                };
                add(place, kind);
            }
            FaultKind::Retire => {
                let (place, Acted { node, .. }) = run.place(c);
                if self.may_lose(case, node) {
                    place_fault(case, place, Kind::Retire { node });
                }
            }
            _ => {
                let kinds = Faults::of(&[kind]);
                if let Some(Fault { place, kind, .. }) = one_fault(self.scenario, case, kinds, c) {
                    place_fault(case, place, kind);
                }
            }
        }
    }
}

/// Adds a fault. Scenarios tolerate only the delays of random cases, so delays are capped, and no
/// link is slowed twice.
pub(super) fn place_fault(case: &mut AnyCase, place: Place, mut kind: Kind) {
    let link = |kind: &Kind| match kind {
        Kind::SlowLink { from, to, .. } => Some((*from, *to)),
        _ => None,
    };
    if link(&kind).is_some_and(|own| case.faults.iter().any(|f| link(&f.kind) == Some(own))) {
        return;
    }
    if let Kind::Delay { by: late }
    | Kind::Duplicate { takes: late }
    | Kind::SlowLink { by: late, .. } = &mut kind
    {
        *late = MAX_DELAY.min(*late);
    }
    let id = case.faults.iter().map(|fault| fault.id + 1).max().unwrap_or(0);
    case.faults.push(Fault { id, place, kind });
}
