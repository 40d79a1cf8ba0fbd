//! The `lanes` strategy: one link or message type gets the same fault for a long time. Its messages
//! are much later than all others, or lost, while the rest of the protocol continues.

use super::Tried;
use super::sketch::Sketch;
use super::space::Space;
use crate::case::runner::Runner;
use crate::generate::{Choices, MAX_DELAY, SeededChoices};
use node::{Dice, mix};
use world::parts::nanos;
use world::{FaultKind, Lane, Seed};

/// How many sets of lanes are tried on one fault-free run.
const TIMES: u32 = 8;
/// The maximum number of messages that one lane affects.
const MOST: u32 = 32;

#[derive(Default)]
pub(super) struct Lanes {
    calm: Option<Sketch>,
    /// The remaining tries for that run.
    left: u32,
}

impl Lanes {
    /// Proposes and runs the next case.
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

/// Generates one lane, whose fault changes up to three times.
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
        // A message that arrives just after a timeout races with the timeout's handling.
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
