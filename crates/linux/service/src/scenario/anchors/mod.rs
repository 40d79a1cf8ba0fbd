//! Defines anchors, which place a fault, a call or a preemption at a delay after an earlier event.
//!
//! A time or a count of system calls changes with every edit of the code, and with every call that
//! the shrinker removes. "After the server's first reply since call 1" does not.
//!
//! - An anchored fault ignores its own place, which only records when it last struck.
//! - A fault on a connection that is anchored *during* a send breaks the connection of that send.
//!   With a delay, it does so that much later, and the message still arrives.
//! - A preemption *during* a send holds the message, and lets its thread go on.
//! - An anchored call starts at its own time, or at its anchor's if that is later, up to a limit.
//! - An anchor whose call or fault is no longer in the case has no effect.

mod derive;
mod drift;
mod neighbors;
mod run_times;

pub(super) use derive::{Fit, anchored, anchored_breaks, holds, isolated, paced};
pub(crate) use drift::{lost_anchors, witnesses};
pub(super) use neighbors::{MAX_WITHOUT_PREEMPTIONS, neighbors};
pub(super) use run_times::Timeline;
pub use run_times::{Effect, Insight, Invocation, SideFile, Transmission};

use super::{ServiceCase, config, faults, starts};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;
use world::{Edge, Origin};

/// Ids above this belong to the operations of a script or a final command, which no case lists.
const FIRST_SCRIPTED: u32 = 1000;

/// How long past its own time a call waits for its anchor, whose event may never come.
pub const LONGEST_WAIT: Duration = Duration::from_secs(10);

/// The address of one part of a case.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Anchor {
    /// The fault or the call that the anchor places. Without one, the anchor is a preemption: the
    /// event's thread is suspended for `delay`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub places: Option<Origin>,
    /// The call, the fault or the first boot from which events are counted and time is measured.
    pub since: Origin,
    /// Whether counting starts at the end of the call `since`, instead of at its start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_ended: bool,
    /// The time after the event, or after `since` if there is none.
    #[serde(with = "humantime_serde")]
    pub delay: Duration,
    /// The event to wait for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event: Option<Event>,
}

/// One of a machine's [effects](kernel::Effect).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Event {
    /// Whether a fault without a delay strikes before, during or after the effect.
    pub edge: Edge,
    /// The machine's name.
    pub machine: String,
    /// The effect's label.
    pub does: String,
    /// The effect's position among the machine's effects with that label, counted from 1.
    pub nth: u32,
    /// For a held message, the longest wait for its sender to close the connection. The anchor's
    /// delay counts from the end of that wait.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "humantime_serde")]
    pub awaits_close: Option<Duration>,
    /// The effect's name in the systematic search, such as `4 of 6 of buy, at shop: write orders`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}: {}`", self.machine, self.does)?;
        if self.nth > 1 { write!(f, " number {}", self.nth) } else { Ok(()) }
    }
}

impl Anchor {
    /// Returns whether the case still has both what the anchor places and what it counts from.
    fn is_live(&self, case: &ServiceCase) -> bool {
        let position_of = |id| case.calls.iter().position(|call| call.id == id);
        let has = |origin| match origin {
            Origin::Call(id) => position_of(id).is_some() || id > FIRST_SCRIPTED,
            Origin::Fault(id) => {
                case.faults.iter().any(|fault| fault.id == id) || faults::find(case, id).is_some()
            }

            // Cases with a shared start boot before their anchors are known.
            Origin::Boot(_) => starts::of(case).is_none(),
            Origin::Heal => false,
        };
        match (self.places, self.since) {
            // A call that waited for a later one might wait forever.
            (Some(Origin::Call(own)), Origin::Call(id)) => {
                position_of(id).zip(position_of(own)).is_some_and(|(awaited, own)| awaited < own)
            }
            (part, since) => part.is_none_or(has) && has(since),
        }
    }

    pub(crate) fn is_for_fault(&self) -> bool {
        matches!(self.places, Some(Origin::Fault(_)))
    }
}

/// Iterates over the anchors of a case that have an effect.
pub fn of(case: &ServiceCase) -> impl Iterator<Item = &Anchor> {
    config::anchors(&case.nodes).iter().filter(|anchor| anchor.is_live(case))
}

/// Returns the anchor of a fault or a call.
pub(crate) fn find(case: &ServiceCase, part: Origin) -> Option<&Anchor> {
    of(case).find(|anchor| anchor.places == Some(part))
}

/// Returns a case with these anchors.
pub fn with(case: &ServiceCase, anchors: impl IntoIterator<Item = Anchor>) -> ServiceCase {
    let mut case = case.clone();
    config::set_anchors(&mut case.nodes, anchors.into_iter().collect());
    case
}

/// Returns a case with one of its anchors replaced.
pub(super) fn replacing(case: &ServiceCase, old: &Anchor, new: Anchor) -> ServiceCase {
    with(case, of(case).map(|anchor| if anchor == old { new.clone() } else { anchor.clone() }))
}

/// Returns a case with only some of its anchors.
pub(super) fn keeping(case: &ServiceCase, keeps: fn(&Anchor) -> bool) -> ServiceCase {
    with(case, of(case).filter(|anchor| keeps(anchor)).cloned())
}
