//! Rewrites each fault's event to show how long the fault really lasted.
//!
//! The duration is not known when the fault begins. The scheduler injects an outage that would last
//! until the heal, and ends it once the other nodes have failed over. The heal may come early too,
//! and a crash ends a pause. So the events are rewritten after the run, which leaves the digest
//! unchanged.

use crate::execution::state::faults::Adversary;
use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::Trace;
use crate::scenario::timing::length;
use node::NodeId;
use std::time::Duration;
use world::parts::STOPPING;
use world::{EventKind, FaultKind, Kind, Origin};

/// Returns the time between two events, in whole microseconds.
fn elapsed(start: u64, end: u64) -> Duration {
    Duration::from_micros((end / 1000).saturating_sub(start / 1000))
}

/// Corrects the lengths in the events of the case's faults. The trace must be unpacked.
pub(in crate::execution) fn correct_fault_lengths(
    trace: &mut Trace,
    input: &Input,
    faults: &Adversary,
    topology: &Topology,
) {
    for &index in faults.announcements() {
        if let Some(kind) = kind_as_run(trace, input, faults, index) {
            trace.events[index].text = world::describe_with(&kind, |node| topology.name(node));
        }
    }
    add_stall_lengths(trace, faults);
}

/// Returns the case's current version of the fault that begins at the event with this index.
fn announced_kind(trace: &Trace, input: &Input, index: usize) -> Option<Kind> {
    let origin = trace.events[index].origin;
    let faults = &input.case()?.faults;
    let fault = faults.iter().find(|fault| origin == Some(Origin::Fault(fault.id)))?;
    Some(fault.kind.clone())
}

/// Returns the fault that begins at the event `index`, with its real duration. Returns `None` if
/// its kind has no duration.
fn kind_as_run(trace: &Trace, input: &Input, faults: &Adversary, index: usize) -> Option<Kind> {
    let events = &trace.events;
    let mut kind = announced_kind(trace, input, index)?;

    // If a failure ended the run before the heal, assume that the heal would have come as planned.
    let heal = events[index..].iter().find(|event| event.what == EventKind::Heal);
    let planned_heal = world::parts::nanos(input.case()?.heal_at);
    let mut end = heal.map_or(planned_heal, |heal| heal.at);
    if let Kind::Pause { node, .. } = kind {
        end = next_stop(trace, input, faults, node, index).map_or(end, |stop| stop.min(end));
    }

    let lasts = length(&mut kind)?;
    *lasts = elapsed(events[index].at, end).min(*lasts);
    Some(kind)
}

/// Returns when a fault next ends the process of a node, after the event with this index.
fn next_stop(
    trace: &Trace,
    input: &Input,
    faults: &Adversary,
    node: NodeId,
    index: usize,
) -> Option<u64> {
    let stops_node = |mut kind: Kind| {
        STOPPING.has(kind.kind()) && kind.nodes_mut().into_iter().any(|hit| *hit == node)
    };

    let mut later = faults.announcements().iter().filter(|other| **other > index);
    let stop = later.find(|other| announced_kind(trace, input, **other).is_some_and(stops_node))?;
    Some(trace.events[*stop].at)
}

/// Adds its length to each stall of syncs that has ended.
fn add_stall_lengths(trace: &mut Trace, faults: &Adversary) {
    for (id, started) in faults.service.started() {
        if started.kind != FaultKind::StalledSync {
            continue;
        }

        let origin = Some(Origin::Fault(*id));
        let mut own = trace.events.iter_mut().filter(|event| event.origin == origin);
        let start = own.find(|event| event.what == EventKind::Fault);
        let end = own.find(|event| event.what == EventKind::Lifted);
        if let Some((start, end)) = start.zip(end) {
            let lasts = elapsed(start.at, end.at);
            start.text += &format!(" for {lasts:?}");
        }
    }
}
