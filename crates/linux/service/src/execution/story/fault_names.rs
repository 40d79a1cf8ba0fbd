//! Names a finished run's faults as the test does, and tells them from holds and preemptions.
//!
//! An event says what has happened, such as "connection with db is closed". A user who wants to
//! turn that off needs its word in `faults`, which is `reset`. Events' texts are part of the
//! digest, so the word is added only after the run.

use crate::execution::faults::exposure::is_stall;
use crate::execution::state::State;
use crate::execution::state::trace::RunEvent;
use crate::scenario::event::EventData;
use crate::scenario::{anchors, faults};
use explorer::engine::Meaning;
use node::NodeId;
use std::collections::BTreeSet;
use world::parts::{AnyKind, ServiceKind, Tag, fault_word};
use world::{EventKind, FaultKind, Origin, TraceEvent};

impl State {
    /// Tags the holds, the stalls and the preemptions, so that a report can count them.
    pub(in crate::execution) fn tag_holds(&self, events: &mut [RunEvent]) {
        let mut stalled = None;
        for event in events {
            match event.data {
                Some(EventData::Preempt(_)) => event.set_tag(Tag::Preemption),
                // The kernel records the end of a stall as a hold.
                Some(EventData::Story(Meaning::Preemption)) if stalled == Some(event.node) => {
                    stalled = None
                }
                Some(EventData::Story(Meaning::Preemption)) => {
                    let tag = if self.has_long_hold(event.node) { Tag::Stall } else { Tag::Hold };
                    event.set_tag(tag);
                }
                _ if event.tag() == Some(Tag::Stall) => stalled = Some(event.node),
                _ => {}
            }
        }
    }

    fn has_long_hold(&self, node: NodeId) -> bool {
        let stalls = self.case.iter().flat_map(anchors::of).filter(|anchor| is_stall(anchor));
        stalls.flat_map(|anchor| &anchor.event).any(|event| event.machine == self.name(node))
    }

    /// Adds its kind to the first event of each fault of a system, unless the text has that word.
    /// In a Rust test, only the line of a full buffer needs that.
    pub(in crate::execution) fn name_faults(&self, events: &mut [RunEvent]) {
        let needs_name = |kind: &AnyKind| {
            self.options.client_kind.is_system() || *kind == ServiceKind::SmallBuffers.into()
        };

        let mut named = BTreeSet::new();
        for event in events.iter_mut().filter(|event| event.what == EventKind::Fault) {
            let Some(kind) = self.fault_kind(event).filter(needs_name) else { continue };
            let word = fault_word(kind.name());
            let is_said = event.text.replace(' ', "_").contains(word);
            if named.insert(event.origin) && !is_said {
                event.text += &format!(" ({word})");
            }
        }
    }

    /// Returns the kind of the case's fault to which an event belongs.
    pub(in crate::execution) fn fault_kind(&self, event: &TraceEvent) -> Option<AnyKind> {
        if event.tag() == Some(Tag::Stall) {
            return Some(FaultKind::Pause.into());
        }

        let case = self.case.as_ref()?;
        let Origin::Fault(id) = event.origin? else { return None };
        match case.faults.iter().find(|fault| fault.id == id) {
            Some(fault) => Some(fault.kind.kind().into()),
            None => faults::find(case, id).map(|(_, fault)| fault.effect.kind().into()),
        }
    }
}
