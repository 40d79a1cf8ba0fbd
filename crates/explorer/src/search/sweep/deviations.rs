//! Lists the deviations (faults or reordered deliveries) that can be added to a schedule after its
//! last one.

use super::places::{self, Position, REPEATS, Site};
use super::{MOST_DEVIATIONS, Schedule, Tree};
use crate::generate::MAX_DELAY;
use node::{EffectKind, Map};
use std::time::Duration;
use world::fault::Direction;
use world::{Address, Edge, FaultKind, Kind, Origin, Outline, Place, Profile, Sent, SyncFailure};

/// The kinds of deviations, in the order in which schedules with a single deviation try them.
pub(super) const KINDS: [FaultKind; 15] = [
    FaultKind::Loss,
    FaultKind::Cut,
    FaultKind::Restart,
    FaultKind::PowerLoss,
    FaultKind::Crash,
    FaultKind::Delay,
    FaultKind::Duplicate,
    FaultKind::SlowLink,
    FaultKind::Retire,
    FaultKind::Pause,
    FaultKind::Reboot,
    FaultKind::TornWrite,
    FaultKind::FailedSync,
    FaultKind::FullDisk,
    FaultKind::SlowSync,
];

/// The number of basic kinds at the start of [`KINDS`]. The remaining kinds are variations of the
/// basic ones.
pub(super) const BASIC_KINDS: usize = 9;

/// The maximum number of later inputs that may overtake a delayed message at its receiver.
pub(super) const MOST_OVERTAKERS: usize = 32;

/// A fault, and its position in the run.
pub(super) struct Deviation {
    pub(super) position: Position,
    pub(super) place: Place,
    pub(super) kind: Kind,
}

/// Returns the deviations of one kind that can be added to `parent`. `outline` summarizes the
/// parent's run.
pub(super) fn list(
    tree: Tree<'_>,
    parent: &Schedule,
    outline: &Outline,
    kind: FaultKind,
) -> Vec<Deviation> {
    let nodes = parent.case.nodes.len();
    let sites = places::sites(outline, nodes);
    let mut list = List { tree, parent, outline, deviations: Vec::new() };
    let messages = places::messages(outline, &sites, nodes).filter(|(at, ..)| *at > parent.last);
    for (position, sent, site) in messages {
        match (kind, site) {
            (FaultKind::Loss, _) => list.add(position, Place::Message(sent.address), Kind::Loss),
            (FaultKind::Delay, _) => list.delay(position, sent),
            (FaultKind::Duplicate, _) => list.duplicate(position, sent),
            (FaultKind::SlowLink, Some(site)) => list.slow_link(position, sent, site),
            _ => {}
        }
    }
    for site in &sites {
        for edge in [Edge::Before, Edge::During, Edge::After] {
            list.at_effect(kind, site, edge);
        }
    }
    list.deviations
}

struct List<'a> {
    tree: Tree<'a>,
    parent: &'a Schedule,
    outline: &'a Outline,
    deviations: Vec<Deviation>,
}

impl List<'_> {
    fn add(&mut self, position: Position, place: Place, kind: Kind) {
        let deviation = Deviation { position, place, kind };
        if self.tree.space.admits(&self.parent.with(&deviation).case) {
            self.deviations.push(deviation);
        }
    }

    /// Returns whether the sweep tries faults of `kind`, and may therefore skip other deviations
    /// that have the same result.
    fn is_covered_by(&self, kind: FaultKind) -> bool {
        self.tree.prunes && self.tree.space.allowed.has(kind)
    }

    /// Runs the parent schedule with a fault that delays messages for as long as possible, and
    /// returns the run's outline. A run with a shorter delay is identical until the messages
    /// arrive, so this one run shows every timeout and retry that can overtake them.
    fn probe(&self, position: Position, place: Place, kind: Kind) -> Outline {
        let mut case = self.parent.with(&Deviation { position, place, kind }).case;
        if !self.tree.space.admits(&case) {
            return self.outline.clone();
        }
        // Stop at the heal, because the outline covers nothing later and the verdict is not used.
        case.end_at = case.heal_at;
        self.tree.runner.sketch(&case).1
    }

    /// Adds deviations that delay a message: one for each later input of its receiver, which
    /// delivers the message just after that input, and one with the maximum delay.
    fn delay(&mut self, position: Position, sent: &Sent) {
        let place = Place::Message(sent.address);
        let mut delays = Vec::new();
        if sent.address.to.index() < self.parent.case.nodes.len() {
            let probe = self.probe(position, place.clone(), Kind::Delay { by: MAX_DELAY });
            delays = self.delays_past_inputs(&probe, sent, sent.arrives);
        }
        for by in delays.into_iter().chain([MAX_DELAY]) {
            self.add(position, place.clone(), Kind::Delay { by });
        }
    }

    /// Adds deviations that duplicate a message. The copy arrives either just after the original,
    /// or just after one of the receiver's later inputs.
    fn duplicate(&mut self, position: Position, sent: &Sent) {
        let case = &self.parent.case;
        // Streams never duplicate, and clients ignore a copy of an answer.
        let is_ignored =
            case.network.profile == Profile::Stream || sent.address.to.index() >= case.nodes.len();
        if is_ignored && self.tree.prunes {
            return;
        }
        for takes in self.delays_past_inputs(self.outline, sent, sent.at) {
            self.add(position, Place::Message(sent.address), Kind::Duplicate { takes });
        }
    }

    /// Like [`List::delay`], but the later messages on the link wait behind this one.
    fn slow_link(&mut self, position: Position, sent: &Sent, site: &Site) {
        let (Address { from, to, .. }, case) = (sent.address, &self.parent.case);
        let is_slow = case.faults.iter().any(|fault| {
            matches!(fault.kind, Kind::SlowLink { from: a, to: b, .. } if (a, b) == (from, to))
        });
        if is_slow || to.index() >= case.nodes.len() {
            return;
        }
        let latency = Duration::from_nanos(sent.arrives - sent.at);
        let slow = |by| Kind::SlowLink { from, to, by, lasts: by + latency };
        let probe = self.probe(position, site.place(Edge::Before), slow(MAX_DELAY));
        let later = probe.messages.iter().filter(|other| other.effects > sent.effects);
        let next = later.filter(|other| (other.address.from, other.address.to) == (from, to));
        let next = next.map(|other| Duration::from_nanos(other.at.saturating_sub(sent.at))).next();
        for by in self.delays_past_inputs(&probe, sent, sent.arrives).into_iter().chain([MAX_DELAY])
        {
            let is_alone = next.is_none_or(|next| next > by + latency);
            if !(is_alone && self.is_covered_by(FaultKind::Delay)) {
                self.add(position, site.place(Edge::Before), slow(by));
            }
        }
    }

    /// Adds the faults of one kind that hit a node before, during or after an effect, as `edge`
    /// selects.
    fn at_effect(&mut self, kind: FaultKind, site: &Site, edge: Edge) {
        let (start, end) = (Position::before(site.index), Position::after(site.index));
        let position = if edge == Edge::After { end } else { start };
        let is_sync = matches!(site.kind, EffectKind::Force | EffectKind::Snapshot);
        if position <= self.parent.last
            || edge == Edge::During && !is_sync
            || self.is_redundant(kind, site, edge)
        {
            return;
        }
        let (node, case) = (site.node, &self.parent.case);
        let long = (case.heal_at / 3).min(MAX_DELAY);
        let fails = |leaves| Kind::FailedSync { node, leaves, down: long };
        let faults = match (kind, edge == Edge::During) {
            (FaultKind::PowerLoss, _) => vec![Kind::PowerLoss { nodes: vec![node], down: long }],
            (FaultKind::Restart, false) => vec![Kind::Restart { node }],
            (FaultKind::Crash, false) => vec![Kind::Crash { node, down: long }],
            (FaultKind::Reboot, false) => vec![Kind::Reboot { node, down: long }],
            (FaultKind::Pause, false) => vec![Kind::Pause { node, lasts: long }],
            (FaultKind::Cut, false) => {
                vec![Kind::Cut { nodes: vec![node], direction: Direction::Both, lasts: long }]
            }
            (FaultKind::Retire, false) if self.tree.space.may_lose(case, node) => {
                vec![Kind::Retire { node }]
            }
            (FaultKind::TornWrite, true) => vec![Kind::TornWrite { node, down: long }],
            (FaultKind::FailedSync, true) => {
                vec![fails(SyncFailure::Lost), fails(SyncFailure::Kept)]
            }
            (FaultKind::FullDisk, true) => vec![Kind::FullDisk { node }],
            (FaultKind::SlowSync, true) => vec![Kind::SlowSync { node, by: long, lasts: long }],
            _ => return,
        };
        // A node that the fault stops never completes the effect. So record the deviation at the
        // effect's end, which keeps later deviations from being placed within the effect.
        let goes_on = matches!(kind, FaultKind::Cut | FaultKind::Pause | FaultKind::SlowSync);
        for fault in faults {
            self.add(if goes_on { position } else { end }, site.place(edge), fault);
        }
    }

    /// Returns whether a fault at an effect has the same result as another one that is listed.
    fn is_redundant(&self, kind: FaultKind, site: &Site, edge: Edge) -> bool {
        let is_dirty = match (edge, site.kind) {
            (Edge::After, EffectKind::Persist) => true,
            (Edge::After, EffectKind::Force | EffectKind::Snapshot) => false,
            _ => site.is_dirty,
        };
        match kind {
            _ if !self.tree.prunes => false,
            // A fault before an effect is the same as one after the handler's previous effect.
            _ if edge == Edge::Before && !site.is_first => true,
            // A partition only matters when a message arrives, so it has the same result anywhere
            // in a handler. Keep only the one before the handler's first effect.
            FaultKind::Cut => edge == Edge::After,
            // If the node has no other unsynced record, these faults have the same result as a
            // crash just before or just after the effect.
            FaultKind::PowerLoss | FaultKind::TornWrite | FaultKind::FailedSync => {
                !is_dirty && self.is_covered_by(FaultKind::Crash)
            }
            _ => false,
        }
    }

    /// Returns one delay for each input that a message's receiver handles at or after the message's
    /// original arrival. Each delay is measured from `start`, and delivers the message just after
    /// that input. Inputs that no call caused, such as heartbeats, count only [`REPEATS`] times in
    /// a row for each sender.
    fn delays_past_inputs(&self, outline: &Outline, sent: &Sent, start: u64) -> Vec<Duration> {
        // The margin halves with each deviation, so that a later deviation still fits in between.
        let margin = 1 << (MOST_DEVIATIONS - 1 - self.parent.case.faults.len());
        let (mut delays, mut repeats) = (Vec::new(), Map::new());
        let inputs = outline.inputs.iter();
        for input in
            inputs.filter(|input| input.node == sent.address.to && input.at >= sent.arrives)
        {
            let delay = Duration::from_nanos(input.at - start + margin);
            if delay >= MAX_DELAY || delays.len() == MOST_OVERTAKERS {
                break;
            }
            let times: &mut u32 = repeats.entry((input.from, input.origin)).or_default();
            *times += 1;
            if matches!(input.origin, Origin::Call(_)) {
                repeats.clear();
            } else if *times > REPEATS {
                continue;
            }
            delays.extend(Some(delay).filter(|delay| delays.last() != Some(delay)));
        }
        delays
    }
}
