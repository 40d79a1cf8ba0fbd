//! Echoes: an old message arrives just before a newer one of its type, and may be mistaken for it.
//! Protocols distinguish them by round, incarnation or lease, which is easy to get wrong.

use super::sketch::Sketch;
use super::space::{Space, place_fault};
use crate::case::erased::AnyCase;
use crate::generate::{Choices, MAX_DELAY, SeededChoices};
use std::time::Duration;
use world::parts::{START, nanos};
use world::{Acted, FaultKind, Kind, Place, Sent};

/// Redelivers all messages of an earlier operation to a node, ahead of the new replies. The node is
/// usually restarted first.
pub(super) fn whole(space: &Space<'_>, case: &mut AnyCase, run: &Sketch, c: &mut SeededChoices) {
    let Acted { node, at, .. } = *run.effect(c);
    let mut then = at + nanos(case.sync + case.network.slowest) * c.pick(&[1, 2, 8]) + 1;
    let heard =
        |sent: &&Sent| sent.address.to == node && sent.at < at && at - sent.at < nanos(MAX_DELAY);
    let heard: Vec<&Sent> = run.outline.messages.iter().filter(heard).collect();
    if heard.is_empty() || !space.allowed.has(FaultKind::Duplicate) {
        return;
    }
    if space.allowed.has(FaultKind::Restart) && c.below(4) != 0 {
        place_fault(case, Place::At(Duration::from_nanos(then)), Kind::Restart { node });
        then += nanos(START);
    }
    for _ in 0..c.pick(&[1, 1, 3]) {
        let origin = c.pick(&heard).address.origin;
        for sent in heard.iter().filter(|sent| sent.address.origin == origin).take(8) {
            then += 1 + c.below(nanos(case.network.fastest) + 1);
            let takes = Duration::from_nanos(then - sent.at);
            place_fault(case, Place::Message(sent.address), Kind::Duplicate { takes });
        }
    }
}

/// Adds echoes to a case. A correct protocol ignores them, so many can be tried at once.
pub(super) fn add(space: &Space<'_>, case: &mut AnyCase, run: &Sketch, c: &mut SeededChoices) {
    if c.below(3) == 0 {
        return whole(space, case, run, c);
    }
    for _ in 0..c.pick(&[1, 4, 16]) {
        let newer = run.message(c);
        let kind = |sent: &Sent| run.sender(sent).map(|acted| acted.variant);
        let alike = c.below(4) != 0;
        let older: Vec<&Sent> = (run.outline.messages.iter())
            .take_while(|sent| sent.at < newer.at)
            .filter(|sent| sent.address.to == newer.address.to)
            .filter(|sent| newer.arrives - sent.at < nanos(MAX_DELAY))
            .filter(|sent| !alike || kind(sent) == kind(newer))
            .collect();
        if older.is_empty() {
            continue;
        }
        // Counters restart with each incarnation, so the earliest or latest messages match best.
        let among = older.len().div_ceil(c.pick(&[1, 1, 4]));
        let nth = c.below(among as u64) as usize;
        let older = older[if c.below(2) == 0 { nth } else { older.len() - 1 - nth }];
        let (place, then) = (Place::Message(older.address), newer.arrives.saturating_sub(1));
        // If the message was lost or delayed, deliver the original instead of a copy.
        let missed = |kind: &Kind| matches!(kind, Kind::Loss | Kind::Delay { .. });
        let own = case.faults.iter().position(|fault| fault.place == place);
        match own.map(|at| &mut case.faults[at].kind) {
            Some(kind) if missed(kind) && space.allowed.has(FaultKind::Delay) => {
                let late = if let Kind::Delay { by } = kind { nanos(*by) } else { 0 };
                let by = Duration::from_nanos((then + late).saturating_sub(older.arrives));
                *kind = Kind::Delay { by: by.min(MAX_DELAY) };
            }
            None if space.allowed.has(FaultKind::Duplicate) => {
                let takes = Duration::from_nanos(then.saturating_sub(older.at));
                place_fault(case, place, Kind::Duplicate { takes });
            }
            _ => {}
        }
    }
}
