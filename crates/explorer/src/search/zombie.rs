//! A zombie write: a message that causes a write is delayed until its sender has given up. It
//! arrives while the sender retries, or after another node has taken over.

use super::sketch::Sketch;
use super::space::{Space, place_fault};
use crate::case::erased::AnyCase;
use crate::generate::{Choices, SeededChoices};
use node::EffectKind;
use std::time::Duration;
use world::parts::nanos;
use world::{Acted, Address, FaultKind, Kind, Place, Sent};

/// Turns one message into a zombie write.
pub(super) fn add(space: &Space<'_>, case: &mut AnyCase, run: &Sketch, c: &mut SeededChoices) {
    let writes = |acted: &&Acted| matches!(acted.kind, EffectKind::Force | EffectKind::Persist);
    let sent = (0..32).map(|_| run.effect(c)).filter(writes).find_map(|write| {
        let causes = |sent: &&Sent| {
            (sent.address.to, sent.address.origin) == (write.node, write.origin)
                && sent.arrives <= write.at
        };
        run.outline.messages.iter().rfind(causes)
    });
    let Some(&Sent { address, effects, at, .. }) =
        sent.filter(|_| space.allowed.has(FaultKind::Delay))
    else {
        return;
    };
    let step = run.outline.effects[effects..].iter().take_while(|acted| acted.at == at);
    let patience =
        step.map(|acted| acted.after).find(|after| *after > 0).unwrap_or_else(|| run.timer(c));
    let way = nanos(case.network.slowest + case.sync);
    let more = c.pick(&[8 * way, 16 * way, patience / 4, patience]);
    let by = Duration::from_nanos(patience + c.below(more + 1));
    // The link's next messages, such as a cancellation, may be delayed behind it.
    for nth in (address.nth..).take(c.pick(&[1, 2, 2, 3])) {
        place_fault(case, Place::Message(Address { nth, ..address }), Kind::Delay { by });
    }
}
