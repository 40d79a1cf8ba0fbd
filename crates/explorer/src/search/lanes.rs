//! Lanes: a link, or a kind of message, keeps one fate for a long stretch. So some messages are
//! much later than all others, or never come, while the rest of the protocol goes on.

use super::Tried;
use super::sketch::Sketch;
use super::space::Space;
use crate::case::runner::Runner;
use crate::generate::{Choices, MAX_DELAY, SeededChoices};
use node::{Dice, mix};
use world::parts::nanos;
use world::{FaultKind, Lane, Seed};

/// How often one calm run gets other lanes.
const TIMES: u32 = 8;
/// So many messages of one lane meet its fate, at most.
const MOST: u32 = 32;

#[derive(Default)]
pub(super) struct Lanes {
    calm: Option<Sketch>,
    /// How often it will still get other lanes.
    left: u32,
}

impl Lanes {
    /// The next case, and what it came to.
    pub(super) fn next(&mut self, runner: &Runner<'_>, space: &Space<'_>, seed: Seed) -> Tried {
        let c = &mut SeededChoices::new(mix(seed.0, 6));
        let Some(calm) = self.calm.as_ref().filter(|_| self.left > 0) else {
            let calls = c.pick(&[6, 12, u16::MAX, u16::MAX]);
            let tried = Tried::of(runner, space.aimed(seed, calls, c));
            (self.calm, self.left) = (Sketch::new(&tried.run), TIMES);
            return tried;
        };
        self.left -= 1;
        let mut case = calm.case.clone();
        for _ in 0..c.pick(&[0, 0, 1, 2, 3]) {
            space.stop_a_node(&mut case, calm, c);
        }
        if !space.admits(&case) {
            case.faults.clear();
        }
        let mut lanes: Vec<Lane> = Vec::new();
        for _ in 0..2 + c.below(3) {
            lanes.extend(stretches(space, calm, c));
        }
        Tried::live(runner, space, case, move |stage| {
            lanes.drain(..).for_each(|one| stage.lane(one))
        })
    }
}

/// One lane, whose fate changes up to three times.
fn stretches(space: &Space<'_>, calm: &Sketch, c: &mut SeededChoices) -> Vec<Lane> {
    let fates = [FaultKind::Delay, FaultKind::Delay, FaultKind::Duplicate, FaultKind::Loss];
    let fates: Vec<FaultKind> = fates.into_iter().filter(|fate| space.allowed.has(*fate)).collect();
    if fates.is_empty() {
        return Vec::new();
    }
    let sent = calm.message(c);
    let (from, to) = (Some(sent.address.from), Some(sent.address.to));
    let effect = calm.sender(sent).map(|acted| (acted.kind, acted.variant));
    let (effect, from, to) = match c.below(6) {
        _ if effect.is_none() => (None, from, to),
        0 => (None, from, to),
        1 => (effect, None, to),
        _ => (effect, None, None),
    };
    let mut changes: Vec<u64> = (0..c.pick(&[0, 0, 1, 2, 3])).map(|_| calm.effect(c).at).collect();
    changes.extend([0, u64::MAX]);
    changes.sort_unstable();
    let stretch = |ends: &[u64]| {
        // A message that is a little later than a timer meets what was done instead of waiting.
        let timer = calm.timer(c).max(calm.timer(c));
        let (least, most) = match c.below(4) {
            0 => (0, nanos(calm.until(sent.at, c))),
            1 => (0, timer.saturating_mul(4)),
            _ => (timer, timer + (nanos(calm.case.network.slowest) * 8).max(timer / 4)),
        };
        Lane {
            effect,
            from,
            to,
            during: ends[0]..ends[1],
            per_mille: c.pick(&[200, 400, 1000]),
            left: MOST,
            fate: c.pick(&fates),
            late: least.min(nanos(MAX_DELAY) / 2)..most.min(nanos(MAX_DELAY)),
            dice: Dice::new(c.below(u64::MAX)),
        }
    };
    changes.windows(2).map(stretch).collect()
}
