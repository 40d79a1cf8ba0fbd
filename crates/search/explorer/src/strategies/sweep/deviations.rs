//! Lists the deviations (faults or reordered deliveries) that can be added to a schedule after its
//! last one.

use super::limits::{MOST_DEVIATIONS, MOST_OVERTAKERS, REPEATS};
use super::places::{self, Places, Position, Silent, Site};
use super::{Schedule, Tree};
use crate::generate::MAX_DELAY;
use crate::strategies::space::free_id;
use node::{EffectKind, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use world::fault::Direction;
use world::parts::{disk_dice, records_lost};
use world::{
    Address, Edge, Fault, FaultKind, Kind, Origin, Outline, Place, Profile, Sent, SyncFailure,
};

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

/// How many fault ids to try for each possible result of a power loss. The chance that a result is
/// not drawn by any of them is below one in a million.
const IDS_PER_RESULT: usize = 64;

/// A fault, and its position in the run.
pub(super) struct Deviation {
    pub(super) position: Position,
    pub(super) place: Place,
    pub(super) kind: Kind,
    /// How far the fault's id is above the first free one. The id selects which unsynced records a
    /// power loss discards.
    pub(super) id_offset: u32,
}

/// The state of a node's disk when a fault hits the node.
#[derive(Clone, Copy)]
struct Disk {
    unsynced: usize,
    /// Whether a snapshot is being synced.
    has_snapshot: bool,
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
    let places = Places::of(outline, nodes);
    let mut list = List { tree, parent, outline, deviations: Vec::new() };
    let messages = places::messages(outline, &places, nodes).filter(|(at, ..)| *at > parent.last);
    for (position, sent, site) in messages {
        match (kind, site) {
            (FaultKind::Loss, _) => list.add(position, Place::Message(sent.address), Kind::Loss),
            (FaultKind::Delay, _) => list.delay(position, sent),
            (FaultKind::Duplicate, _) => list.duplicate(position, sent),
            (FaultKind::SlowLink, Some(site)) => list.slow_link(position, sent, site),
            _ => {}
        }
    }
    list.at_effects(kind, &places.sites);
    for silent in places.silent.iter().filter(|silent| silent.position > parent.last) {
        list.after_silent(kind, silent);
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
        self.push(Deviation { position, place, kind, id_offset: 0 });
    }

    fn push(&mut self, deviation: Deviation) {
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
        let mut case = self.parent.with(&Deviation { position, place, kind, id_offset: 0 }).case;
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
            let is_alone = next.is_none_or(|next| next > by + latency)
                && !self.may_block(from)
                && !self.may_block(to);
            if !(is_alone && self.is_covered_by(FaultKind::Delay)) {
                self.add(position, site.place(Edge::Before), slow(by));
            }
        }
    }

    /// Adds the faults of one kind that hit a node before, during or after an effect. Of several
    /// edges in a row at which a fault has the same result, only the first is listed.
    fn at_effects(&mut self, kind: FaultKind, sites: &[Site]) {
        // For each node, whether a fault at its current edge equals one that is already listed.
        let mut is_listed = vec![false; self.parent.case.nodes.len()];
        for site in sites {
            let is_listed = &mut is_listed[site.node.index()];
            let may_merge = self.tree.prunes && !self.may_block(site.node);
            let separates = match kind {
                // A partition matters only when a message arrives, which is never within a handler.
                FaultKind::Cut => false,
                // A timer keeps running during a pause, if it was set before.
                FaultKind::Pause => site.kind != EffectKind::Mark,
                _ => site.is_visible(),
            };
            *is_listed = *is_listed && may_merge && !site.is_first
                || self.at_effect(kind, site, Edge::Before);
            if site.is_sync() {
                self.at_effect(kind, site, Edge::During);
            }
            *is_listed =
                *is_listed && may_merge && !separates || self.at_effect(kind, site, Edge::After);
        }
    }

    /// Returns whether time can pass within one of a node's handlers.
    fn may_block(&self, node: NodeId) -> bool {
        let blocks = |fault: &Fault| match fault.kind {
            Kind::Pause { node: blocked, .. } | Kind::SlowSync { node: blocked, .. } => {
                blocked == node
            }
            _ => false,
        };
        !self.parent.case.sync.is_zero() || self.parent.case.faults.iter().any(blocks)
    }

    /// Adds the faults of one kind at one edge of an effect. Returns `false` if the edge is not
    /// after the parent's last deviation.
    fn at_effect(&mut self, kind: FaultKind, site: &Site, edge: Edge) -> bool {
        let (start, end) = (Position::before(site.index), Position::after(site.index));
        let position = if edge == Edge::After { end } else { start };
        if position <= self.parent.last {
            return false;
        }
        // A node that the fault stops never completes the effect. So record the deviation at the
        // effect's end, which keeps later deviations from being placed within the effect.
        let goes_on = matches!(kind, FaultKind::Cut | FaultKind::Pause | FaultKind::SlowSync);
        let position = if goes_on { position } else { end };
        let faults = match edge {
            Edge::During => self.during_sync(kind, site),
            _ => self.between_effects(kind, site.node).into_iter().collect(),
        };
        let has_snapshot = edge == Edge::During && site.kind == EffectKind::Snapshot;
        let disk = Disk { unsynced: site.unsynced(edge), has_snapshot };
        for fault in faults {
            self.add_for_each_loss(position, site.place(edge), fault, (site.node, disk));
        }
        true
    }

    /// Adds the faults of one kind that stop a node just after a handler without effects.
    fn after_silent(&mut self, kind: FaultKind, silent: &Silent) {
        let stops = !matches!(kind, FaultKind::Cut | FaultKind::Pause);
        if let Some(fault) = self.between_effects(kind, silent.node).filter(|_| stops) {
            let disk = Disk { unsynced: silent.unsynced, has_snapshot: false };
            self.add_for_each_loss(silent.position, silent.place(), fault, (silent.node, disk));
        }
    }

    /// Returns how long the faults last.
    fn duration(&self) -> Duration {
        (self.parent.case.heal_at / 3).min(MAX_DELAY)
    }

    /// Returns the fault of one kind that can hit a node between two effects, if there is one.
    fn between_effects(&self, kind: FaultKind, node: NodeId) -> Option<Kind> {
        let (down, lasts) = (self.duration(), self.duration());
        Some(match kind {
            FaultKind::PowerLoss => Kind::PowerLoss { nodes: vec![node], down },
            FaultKind::Restart => Kind::Restart { node },
            FaultKind::Crash => Kind::Crash { node, down },
            FaultKind::Reboot => Kind::Reboot { node, down },
            FaultKind::Pause => Kind::Pause { node, lasts },
            FaultKind::Cut => Kind::Cut { nodes: vec![node], direction: Direction::Both, lasts },
            FaultKind::Retire if self.tree.space.may_lose(&self.parent.case, node) => {
                Kind::Retire { node }
            }
            _ => return None,
        })
    }

    /// Returns the faults of one kind that can hit a sync.
    fn during_sync(&self, kind: FaultKind, site: &Site) -> Vec<Kind> {
        let (node, down) = (site.node, self.duration());
        let fails = |leaves| Kind::FailedSync { node, leaves, down };
        // An interrupted sync leaves a log that a power loss just before or just after it can leave
        // too. So can a crash, if no other record is unsynced.
        let is_covered = self.is_covered_by(FaultKind::PowerLoss)
            || site.unsynced(Edge::Before) == 0 && self.is_covered_by(FaultKind::Crash);
        match kind {
            FaultKind::PowerLoss | FaultKind::TornWrite | FaultKind::FailedSync if is_covered => {
                Vec::new()
            }
            FaultKind::PowerLoss => vec![Kind::PowerLoss { nodes: vec![node], down }],
            FaultKind::TornWrite => vec![Kind::TornWrite { node, down }],
            FaultKind::FailedSync => vec![fails(SyncFailure::Lost), fails(SyncFailure::Kept)],
            FaultKind::FullDisk => vec![Kind::FullDisk { node }],
            FaultKind::SlowSync => vec![Kind::SlowSync { node, by: down, lasts: down }],
            _ => Vec::new(),
        }
    }

    /// Adds a fault. One that cuts the power is added once for each number of records that it can
    /// lose.
    fn add_for_each_loss(
        &mut self,
        position: Position,
        place: Place,
        kind: Kind,
        (node, Disk { unsynced, has_snapshot }): (NodeId, Disk),
    ) {
        let is_torn = match kind {
            Kind::PowerLoss { .. } | Kind::Reboot { .. } => false,
            Kind::TornWrite { .. } => true,
            _ => return self.add(position, place, kind),
        };
        let case = &self.parent.case;
        let mut seen = BTreeSet::new();
        if kind.kind() == FaultKind::PowerLoss && self.is_covered_by(FaultKind::Crash) {
            // A power loss that loses nothing is a crash.
            seen.insert(Some(0));
        }
        let results = unsynced + 1 + usize::from(has_snapshot);
        let (seed, first_id) = (case.seed.0, free_id(case));
        let mut fault = Fault { id: first_id, place, kind };
        for id_offset in 0..(results * IDS_PER_RESULT) as u32 {
            if seen.len() == results {
                break;
            }
            fault.id = first_id + id_offset;
            let rng = &mut disk_dice(seed, &fault, node);
            if seen.insert(records_lost(rng, unsynced, has_snapshot, is_torn)) {
                let (place, kind) = (fault.place.clone(), fault.kind.clone());
                self.push(Deviation { position, place, kind, id_offset });
            }
        }
    }

    /// Returns one delay for each input that a message's receiver handles at or after the message's
    /// original arrival. Each delay is measured from `start`, and delivers the message just after
    /// that input. Inputs that no call caused, such as heartbeats, count only [`REPEATS`] times in
    /// a row for each sender.
    fn delays_past_inputs(&self, outline: &Outline, sent: &Sent, start: u64) -> Vec<Duration> {
        // The margin halves with each deviation, so that a later deviation still fits in between.
        let margin = 1 << (MOST_DEVIATIONS - 1 - self.parent.case.faults.len());
        let mut delays = Vec::new();
        let mut repeats = BTreeMap::new();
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
