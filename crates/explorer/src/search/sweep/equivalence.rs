//! Detects runs whose children can be skipped, because an equivalent run was already expanded. To
//! expand a run is to list its children, each of which adds one deviation.
//!
//! Two runs of a workload are equivalent if they agree in all of these:
//!
//! - the inputs of each node until the heal, in order, and its log each time it starts;
//! - the types of each node's effects, in order;
//! - the messages in flight at the heal, and the history;
//! - the faults that have a duration, such as a partition, even if they affected no event.
//!
//! Times are not compared. This assumes that times affect a run only through the order of its
//! events.

use super::Schedule;
use super::places::Position;
use node::mix;
use rustc_hash::FxHashMap;
use std::hash::{Hash, Hasher as _};
use world::parts::nanos;
use world::{Digest, Fault, Kind, Outline};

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
    closed.into()
}

fn fingerprint(Schedule { workload, case, .. }: &Schedule, outline: &Outline) -> u64 {
    let mut machines = vec![Digest::default(); case.nodes.len() + usize::from(case.clients.count)];
    for input in &outline.inputs {
        (input.from, input.content).hash(&mut machines[input.node.index()]);
    }
    for acted in &outline.effects {
        (acted.kind as u8, acted.variant).hash(&mut machines[acted.node.index()]);
    }
    for sent in &outline.messages {
        sent.address.to.hash(&mut machines[sent.address.from.index()]);
    }
    let mut late: Vec<_> =
        outline.messages.iter().filter(|sent| sent.arrives >= nanos(case.heal_at)).collect();
    late.sort_by_key(|sent| sent.arrives);
    for sent in late {
        sent.address.hash(&mut machines[sent.address.to.index()]);
    }
    let mut whole = Digest::default();
    (workload, &outline.history).hash(&mut whole);
    case.faults.iter().for_each(|fault| hash_lasting(fault, &mut whole));
    machines.iter().map(Digest::finish).fold(whole.finish(), mix)
}

/// Hashes the lasting state that a fault leaves behind, which could affect a later deviation.
fn hash_lasting(fault: &Fault, digest: &mut Digest) {
    match &fault.kind {
        Kind::Loss | Kind::Delay { .. } | Kind::Duplicate { .. } | Kind::Restart { .. } => {}
        Kind::Crash { node, .. }
        | Kind::Reboot { node, .. }
        | Kind::TornWrite { node, .. }
        | Kind::FailedSync { node, .. } => ("down", node).hash(digest),
        Kind::PowerLoss { nodes, .. } => nodes.iter().for_each(|node| ("down", node).hash(digest)),
        // A retired node never restarts, so the fingerprint does not cover its log. Hash the
        // fault's place instead, which determines the log's contents.
        Kind::Retire { .. } => fault.place.hash(digest),
        kind => kind.hash(digest),
    }
}
