//! Labels a finished run's faults with their names in the test's settings, and tags the holds and
//! preemptions.
//!
//! An event says what has happened, such as "connection with db is closed". A user who wants to
//! turn that off needs its word in `faults`, which is `reset`. Events' texts are part of the
//! digest, so the word is added only after the run.
//!
//! A *hold* delays one step so that another request overtakes it. A *stall* is a hold so long that
//! it counts as a fault.

use crate::execution::faults::exposure::is_stall;
use crate::execution::secrets::SECRETS;
use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::{RunEvent, Trace};
use crate::narration::Meaning;
use crate::scenario::event::EventData;
use node::NodeId;
use std::collections::BTreeSet;
use world::parts::{Tag, fault_word};
use world::{EventKind, FaultKind};

/// Describes the faults and the holds that have struck.
pub(in crate::execution) fn struck(
    trace: &Trace,
    input: &Input,
    topology: &Topology,
) -> Vec<String> {
    let mut faults: Vec<_> =
        trace.events.iter().filter(|event| event.what == EventKind::Fault).cloned().collect();
    // One fault can leave several events at the same time.
    faults.dedup_by_key(|event| (event.at, event.origin));
    tag_holds(input, topology, &mut faults);
    name_faults(input, &mut faults);

    faults
        .iter()
        .map(|event| SECRETS.masked(format!("{}: {}", topology.name(event.node), event.text)))
        .collect()
}

/// Tags the holds, the stalls and the preemptions, so that a report can count them.
pub(in crate::execution) fn tag_holds(input: &Input, topology: &Topology, events: &mut [RunEvent]) {
    // The machine whose stall has begun and not yet ended.
    let mut stalled = None;
    for event in events {
        match event.data {
            Some(EventData::Preempt(_)) => event.tag = Some(Tag::Preemption),
            // The kernel records the end of a stall as a hold.
            Some(EventData::Meaning(Meaning::Preemption)) if stalled == Some(event.node) => {
                stalled = None
            }
            Some(EventData::Meaning(Meaning::Preemption)) => {
                let tag =
                    if has_long_hold(input, topology, event.node) { Tag::Stall } else { Tag::Hold };
                event.tag = Some(tag);
            }
            _ if event.tag == Some(Tag::Stall) => stalled = Some(event.node),
            _ => {}
        }
    }
}

/// Returns whether the case has a hold on this machine that is long enough to count as a stall.
fn has_long_hold(input: &Input, topology: &Topology, node: NodeId) -> bool {
    let stalls = input.anchors().filter(|anchor| is_stall(anchor));
    stalls.flat_map(|anchor| &anchor.event).any(|event| event.machine == topology.name(node))
}

/// Appends the name of a fault's kind, such as `(reset)`, to its first event, unless the text has
/// that word. A system's faults all get their names, and a Rust test's only `small_buffers`.
pub(in crate::execution) fn name_faults(input: &Input, events: &mut [RunEvent]) {
    let names_all = input.test.policy().trace.names_faults;
    let needs_name = |kind: &FaultKind| names_all || *kind == FaultKind::SmallBuffers;

    let mut named = BTreeSet::new();
    for event in events.iter_mut().filter(|event| event.what == EventKind::Fault) {
        let Some(kind) = input.fault_kind(event).filter(needs_name) else { continue };
        let word = fault_word(kind.name());
        let is_said = event.text.replace(' ', "_").contains(word);
        if named.insert(event.origin) && !is_said {
            event.text += &format!(" ({word})");
        }
    }
}
