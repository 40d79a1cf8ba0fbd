//! Lanes: messages that share a fate for a while, because they take one link or are of one kind.
//! Each fate becomes a placed fault, so the case runs the same without the lanes.

use crate::fault::{Address, FaultKind, Kind};
use crate::trace::Acted;
use node::{Dice, EffectKind, NodeId};
use std::ops::Range;
use std::time::Duration;

/// Some messages, and what happens to them.
#[derive(Clone, Debug)]
pub struct Lane {
    /// Only those that effects of this kind and variant send.
    pub effect: Option<(EffectKind, u64)>,
    /// Only those from this machine.
    pub from: Option<NodeId>,
    /// Only those to this machine.
    pub to: Option<NodeId>,
    /// When they are sent, in virtual nanoseconds.
    pub during: Range<u64>,
    /// How many in a thousand meet the fate.
    pub per_mille: u16,
    /// How many more may meet it.
    pub left: u32,
    /// [`FaultKind::Delay`], [`FaultKind::Duplicate`] or [`FaultKind::Loss`].
    pub fate: FaultKind,
    /// How late a message or its copy is, in nanoseconds.
    pub late: Range<u64>,
    /// What decides for each message.
    pub dice: Dice,
}

/// The fate of a message in the first lane that has one for it. `last` is the latest effect.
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
