//! Lanes: rules that apply one fault to many messages, selected by link or message type.
//!
//! Each affected message is recorded in the case as an explicit fault, so the case replays
//! identically without the lanes.

use crate::fault::{Address, FaultKind, Kind};
use crate::trace::Acted;
use node::{EffectKind, NodeId, Rng};
use std::ops::Range;
use std::time::Duration;

/// A filter for messages, and the fault to apply to them.
#[derive(Clone, Debug)]
#[deprecated(note = "the search does not use this: choose an `explorer::Strategy`")]
pub struct Lane {
    /// If set, matches only messages sent by effects of this kind and variant.
    pub effect: Option<(EffectKind, u64)>,
    /// If set, matches only messages from this machine.
    pub from: Option<NodeId>,
    /// If set, matches only messages to this machine.
    pub to: Option<NodeId>,
    /// The send times to match, in virtual nanoseconds.
    pub during: Range<u64>,
    /// The probability that a matching message is affected, per thousand.
    pub per_mille: u16,
    /// How many more messages may be affected.
    pub left: u32,
    /// The fault to apply: [`FaultKind::Delay`], [`FaultKind::Duplicate`] or [`FaultKind::Loss`].
    pub fate: FaultKind,
    /// The range, in nanoseconds, from which a delay is chosen: the extra delay of a delayed
    /// message, or the total delay of a duplicate.
    pub late: Range<u64>,
    /// The RNG that chooses the affected messages and their delays.
    pub dice: Rng,
}

/// Returns the fault from the first lane that affects the message with the address `of`. `last` is
/// the most recent effect, which is the message's send unless the sender is a client.
pub(super) fn fate(
    lanes: &mut [Lane],
    now: u64,
    of: Address,
    last: Option<&Acted>,
) -> Option<Kind> {
    let effect = last.filter(|last| last.node == of.from).map(|last| (last.kind, last.variant));
    lanes.iter_mut().find_map(|lane| {
        let fits = lane.left > 0
            && lane.during.contains(&now)
            && lane.effect.is_none_or(|own| effect == Some(own))
            && lane.from.is_none_or(|from| from == of.from)
            && lane.to.is_none_or(|to| to == of.to);
        if !fits || !lane.dice.per_mille(lane.per_mille) {
            return None;
        }
        lane.left -= 1;
        let more = lane.dice.below(lane.late.end.saturating_sub(lane.late.start));
        let late = Duration::from_nanos(lane.late.start + more);
        Some(match lane.fate {
            FaultKind::Delay => Kind::Delay { by: late },
            FaultKind::Duplicate => Kind::Duplicate { takes: late },
            _ => Kind::Loss,
        })
    })
}
