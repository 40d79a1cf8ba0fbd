//! The `guided` strategy: replays a case up to the step that reached a rare feature, and continues
//! with another fault, other operations or another seed.

use super::coverage::{Aspect, Corpus};
use super::disturbed::Disturbed;
use super::sketch::{Run, Sketch};
use super::space::Space;
use super::{echo, extreme, stall, workload, zombie};
use crate::case::erased::AnyCase;
use crate::generate::{Choices, SeededChoices, clamp_call_time, one_op};
use node::mix;
use world::{Call, Place, Seed};

/// One case in this many is generated from scratch.
const FRESH: u64 = 5;

/// Returns the next case to try.
pub(super) fn propose(space: &Space<'_>, corpus: &mut Corpus<Run>, seed: Seed) -> AnyCase {
    let c = &mut SeededChoices::new(mix(seed.0, 1));
    let aspects =
        [Aspect::Marks, Aspect::Marks, Aspect::Phases, Aspect::Effects, Aspect::Sequences];
    let tries = if c.below(FRESH) == 0 { 0 } else { 8 };
    for _ in 0..tries {
        let Some((run, step)) = corpus.rare(c.pick(&aspects), c) else { continue };
        let steps = match step {
            0 => 0..usize::MAX,
            _ => step.saturating_sub(c.pick(&[0, 0, 8]))..step + c.pick(&[4, 16, 64, 1024]),
        };
        let Some(run) = Sketch::of(&run, steps) else { continue };
        let mut case = run.case.clone();
        // A feature without a step depends on the whole case, so vary all of it.
        if step == 0 && c.below(3) != 0 {
            vary(space, &mut case, c);
        } else {
            grow(space, &mut case, &run, c);
        }
        while c.below(3) == 0 {
            grow(space, &mut case, &run, c);
        }
        if case != run.case && space.admits(&case) {
            return case;
        }
    }
    if c.below(2) == 0 { space.strained(seed, c) } else { space.fresh(seed, c) }
}

fn grow(space: &Space<'_>, case: &mut AnyCase, run: &Sketch, c: &mut SeededChoices) {
    let call = c.below(case.calls.len().max(1) as u64) as usize;
    let fault = c.below(case.faults.len().max(1) as u64) as usize;
    match c.below(17) {
        0 => add_call(space, case, run, c),
        1 if call < case.calls.len() => {
            case.calls[call].at = clamp_call_time(case, run.effect(c).at)
        }
        2 => {
            let from = clamp_call_time(case, run.effect(c).at);
            for call in case.calls.iter_mut().filter(|call| call.at >= from) {
                call.op = one_op(space.scenario, &case.nodes, c);
            }
        }
        3 => vary(space, case, c),
        4 | 5 if fault < case.faults.len() => match &mut case.faults[fault].place {
            Place::Effect { nth, .. } if c.below(3) != 0 => {
                *nth = nth.saturating_add_signed(c.pick(&[-2, -1, 1, 2])).max(1);
            }
            _ => drop(case.faults.remove(fault)),
        },
        6 | 7 => echo::add(space, case, run, c),
        8 => Disturbed { case, space, run }.disturb(c),
        9 => stall::add(space, case, run, c),
        10..13 => space.stop_a_node(case, run, c),
        13 => zombie::add(space, case, run, c),
        _ => space.add_fault(case, run, c),
    }
}

/// Keeps the faults, but changes the seed, configuration or workload, or removes a node.
fn vary(space: &Space<'_>, case: &mut AnyCase, c: &mut SeededChoices) {
    case.seed = Seed(c.below(u64::MAX));
    match c.below(5) {
        0 => {}
        1 => workload::aim(space, case, c),
        2 => space.lose_early(case, c),
        _ => extreme::configure(space, case, c),
    }
}

/// Adds a call at the time of some event.
fn add_call(space: &Space<'_>, case: &mut AnyCase, run: &Sketch, c: &mut SeededChoices) {
    if case.calls.len() >= usize::from(space.shape.calls) {
        return;
    }
    let client = c.below(u64::from(case.clients.count.max(1))) as u16;
    let to = c.pick(&space.scenario.entries(&case.nodes, client));
    let op = one_op(space.scenario, &case.nodes, c);
    let id = case.calls.iter().map(|call| call.id + 1).max().unwrap_or(0);
    let at = clamp_call_time(case, run.effect(c).at);
    case.calls.push(Call { id, at, client, to, op });
}
