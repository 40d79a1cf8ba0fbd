//! Checks whether the faults of a saved case still strike at the same events.
//!
//! A case that passes after an edit proves a fix only if it still exercises the same events.
//! Otherwise it has *drifted*. An [anchored](anchors) fault has drifted if its event no longer
//! happens. For any other fault, the saved case stores a *witness*: the last effect before the
//! fault, which a replay compares with its own.

use super::{Anchor, Timeline};
use crate::scenario::config::Preemption;
use crate::scenario::starts::is_wrong_clock;
use crate::scenario::{ServiceCase, anchors, faults};
use explorer::simulator::RunResult;
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use world::{Edge, Origin, Place};

/// The most events that a description of drift lists.
const MAX_LISTED: usize = 4;

/// Describes each fault and preemption whose event did not happen, and what happened instead.
pub(crate) fn lost_anchors(case: &ServiceCase, traced: &RunResult) -> Vec<String> {
    let run = Timeline::new(case, traced);
    anchors::of(case).filter_map(|anchor| describe_if_lost(anchor, case, &run)).collect()
}

/// Describes an anchor, if its fault has not struck or the event of its preemption is missing.
fn describe_if_lost(anchor: &Anchor, case: &ServiceCase, run: &Timeline) -> Option<String> {
    let event = anchor.event.as_ref()?;
    let since = anchor.since;
    let own = run.effects(since, u64::MAX).filter(|effect| run.host(effect.node) == event.machine);
    let mut labels: Vec<&str> = own.map(|effect| &*effect.label).collect();
    let has_happened =
        labels.iter().filter(|label| **label == event.does).count() >= event.nth as usize;

    let part = match anchor.places {
        Some(Origin::Fault(id)) if !run.hits.contains_key(&id) => {
            let fault = faults::generic(case).find(|fault| fault.id == id)?;
            format!("fault {id} ({})", fault.kind.kind())
        }
        None if !has_happened => "a preemption".to_owned(),
        _ => return None,
    };

    let mut seen = BTreeSet::new();
    labels.retain(|label| seen.insert(*label));
    labels.truncate(MAX_LISTED);
    let now = if has_happened {
        "that now comes too late, after the faults have ended".to_owned()
    } else if labels.is_empty() {
        format!("{} now does nothing", event.machine)
    } else {
        format!("{} now does `{}`", event.machine, labels.join("`, `"))
    };

    let edge = match event.edge {
        Edge::Before => "before",
        Edge::During => "during",
        Edge::After => "after",
    };
    Some(format!("{part} came {edge} {event} since {since}, but {now}"))
}

/// Returns the last effect before each fault or listed preemption that has no anchor.
pub(crate) fn witnesses(case: &ServiceCase, traced: &RunResult) -> BTreeMap<String, String> {
    let run = Timeline::new(case, traced);
    let last = |at, node: NodeId, thread: Option<u32>| {
        let mut earlier =
            run.insight().effects.iter().filter(|effect| effect.at <= at && effect.node == node);
        let last = earlier.rfind(|effect| thread.is_none_or(|thread| thread == effect.thread));
        format!("{}: {}", run.host(node), last.map_or("start", |effect| &effect.label))
    };

    let mut witnesses = BTreeMap::new();
    for fault in faults::generic(case) {
        // A wrong clock applies from the start, and a fault on a call moves with its call.
        if !is_wrong_clock(fault)
            && !matches!(fault.place, Place::Call(_))
            && anchors::find(case, Origin::Fault(fault.id)).is_none()
            && let Some((at, node)) = run.hits.get(&fault.id)
        {
            witnesses.insert(format!("fault {}", fault.id), last(*at, *node, None));
        }
    }

    // Random preemptions have no fixed places from which they could drift.
    if case.nodes.iter().any(|node| node.choices.preempts_at_random()) {
        return witnesses;
    }

    // A preemption needs no witness if a replay searches other schedules for it. That search
    // covers all preemptions of a solo test, but otherwise only those between system calls.
    let settings = &case.settings;
    let is_searched = |preemption: &Preemption| settings.solo || preemption.is_between_calls();
    let witnessed = run.preemptions.iter().filter(|(.., own)| !is_searched(own));
    for (at, node, preemption) in witnessed {
        let name = format!(
            "the preemption of thread {} at its call {}",
            preemption.thread, preemption.call
        );
        witnesses.insert(name, last(*at, *node, Some(preemption.thread)));
    }
    witnesses
}
