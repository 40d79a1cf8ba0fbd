//! Detects runs whose children can be skipped, because an equivalent run was already expanded. To
//! expand a run is to list its children, each of which adds one deviation.
//!
//! Two runs of a workload are equivalent if they agree in all of these:
//!
//! - the inputs of each node until the heal, with their times, and its log each time it starts;
//! - the types of each node's effects, with their times;
//! - the arrival times of replies and of the messages in flight at the heal, and the history;
//! - the faults that have a duration, such as a partition, even if they affected no event.
//!
//! The same order of events is not enough. A message that is late without being overtaken can still
//! meet a later fault, or be overtaken because of one.

use super::Schedule;
use super::places::Position;
use node::mix;
use rustc_hash::FxHashMap;
use std::hash::{Hash, Hasher as _};
use world::parts::nanos;
use world::{Digest, Fault, Kind, Outline, Place, Sent};

/// The runs that have been expanded, by their fingerprints.
#[derive(Default)]
pub(super) struct Expanded(FxHashMap<u64, Representative>);

/// The run that is expanded on behalf of all equivalent runs.
struct Representative {
    index: u64,
    /// For each machine, how many of its positions lie at or before the run's last deviation. The
    /// run's children cannot deviate at those positions.
    closed: Box<[u32]>,
}

impl Expanded {
    /// Returns whether the schedule with this index must be expanded. Schedules must be passed in
    /// order of depth, so that a representative can take at least as many further deviations as the
    /// runs that it stands for.
    ///
    /// Children deviate only after their parent's last deviation. So an equivalent run can stand
    /// for this one only if, on every machine, its last deviation comes no later than this run's.
    pub(super) fn admit(&mut self, index: u64, schedule: &Schedule, outline: &Outline) -> bool {
        let closed = closed(schedule, outline);
        let new = || Representative { index, closed: closed.clone() };
        let known = self.0.entry(fingerprint(schedule, outline)).or_insert_with(new);
        known.index == index || known.closed.iter().zip(&closed).any(|(known, own)| known > own)
    }
}

fn closed(Schedule { case, last, .. }: &Schedule, outline: &Outline) -> Box<[u32]> {
    let mut closed = vec![0; case.nodes.len() + usize::from(case.clients.count)];
    for (index, acted) in outline.effects.iter().enumerate() {
        let edges = [Position::before(index), Position::after(index)];
        closed[acted.node.index()] += edges.iter().filter(|edge| *edge <= last).count() as u32;
    }
    for (index, sent) in outline.messages.iter().enumerate() {
        let is_closed = Position::of_message(index, sent, case.nodes.len()) <= *last;
        closed[sent.address.from.index()] += u32::from(is_closed);
    }
    for input in &outline.inputs {
        closed[input.node.index()] += u32::from(Position::after_silent(input) <= *last);
    }
    closed.into()
}

fn fingerprint(Schedule { workload, case, .. }: &Schedule, outline: &Outline) -> u64 {
    let mut machines = vec![Digest::default(); case.nodes.len() + usize::from(case.clients.count)];
    for input in &outline.inputs {
        (input.at, input.from, input.content).hash(&mut machines[input.node.index()]);
    }
    for acted in &outline.effects {
        (acted.at, acted.kind as u8, acted.variant).hash(&mut machines[acted.node.index()]);
    }
    for sent in &outline.messages {
        sent.address.to.hash(&mut machines[sent.address.from.index()]);
    }
    let is_no_input = |sent: &&Sent| {
        sent.arrives >= nanos(case.heal_at) || sent.address.to.index() >= case.nodes.len()
    };
    for sent in outline.messages.iter().filter(is_no_input) {
        (sent.arrives, sent.address).hash(&mut machines[sent.address.to.index()]);
    }
    let mut whole = Digest::default();
    (workload, &outline.history).hash(&mut whole);
    case.faults.iter().for_each(|fault| hash_lasting(fault, case.nodes.len(), &mut whole));
    machines.iter().map(Digest::finish).fold(whole.finish(), mix)
}

/// Hashes the lasting state that a fault leaves behind, which could affect a later deviation.
fn hash_lasting(fault: &Fault, nodes: usize, digest: &mut Digest) {
    match &fault.kind {
        // The history does not show that a reply was lost, if another copy has arrived.
        Kind::Loss if matches!(fault.place, Place::Message(sent) if sent.to.index() >= nodes) => {
            fault.place.hash(digest);
        }
        Kind::Loss | Kind::Delay { .. } | Kind::Duplicate { .. } | Kind::Restart { .. } => {}
        Kind::Crash { node, .. }
        | Kind::Reboot { node, .. }
        | Kind::TornWrite { node, .. }
        | Kind::FailedSync { node, .. } => ("down", node).hash(digest),
        Kind::PowerLoss { nodes, .. } => nodes.iter().for_each(|node| ("down", node).hash(digest)),
        // A retired node never restarts, so the fingerprint does not cover its log. Hash the
        // fault's place instead, which determines the log's contents.
        Kind::Retire { .. } => fault.place.hash(digest),
        // The outline does not show whether the effect at which a pause begins was held back.
        kind @ Kind::Pause { .. } => (kind, &fault.place).hash(digest),
        kind => kind.hash(digest),
    }
}
