//! What a trace event means to the shrinker, as opposed to a reader.

use super::config::{Firing, LostWrite, Preemption};
use serde::{Deserialize, Serialize};
use world::TraceEvent;
use world::parts::Syscall;

/// The meaning of a trace event.
///
/// [`TraceEvent`] is exhaustive, so it cannot get a field for this. A trace that is never displayed
/// carries it in place of each event's text.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum EventData {
    Syscall(Syscall),
    Preempt(Preemption),
    Buggify(Firing),
    LostWrite(LostWrite),
}

impl EventData {
    /// Replaces the event's text.
    pub(crate) fn store(&self, event: &mut TraceEvent) {
        event.text = serde_json::to_string(self).expect("there are no maps or floats");
    }

    /// Returns what [`EventData::store`] has stored in the event.
    pub(crate) fn of(event: &TraceEvent) -> Option<Self> {
        serde_json::from_str(&event.text).ok()
    }
}
