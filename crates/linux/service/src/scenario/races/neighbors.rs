//! Generates other schedules for a saved case that has preemptions and passes after an edit.
//!
//! The edit may only have moved the race. So the preemptions first move a little, and are then
//! replaced by those of the test's plan and of random rules.

use super::{KEY, LONG_DELAY_US, SPARSE, USUAL_DELAY_US, add_picker, add_stepping};
use crate::kinds::pick;
use crate::scenario::config::{Choices, Config, Preemption};
use crate::scenario::{Service, ServiceCase};
use explorer::subject::MAX_NEIGHBORS;
use node::{Rng, mix};
use world::Seed;

/// A variant, with a description of its change.
type Neighbor = (String, ServiceCase);

/// The numbers of events by which the preemptions move, the likeliest first.
const MOVES: [i32; 6] = [1, -1, 2, -2, 3, -3];
/// The odds of a preemption at a system call, as one in N.
const RATES: [u32; 3] = [2, 4, 8];

fn is_preempted(Config { choices, .. }: &Config) -> bool {
    !choices.preempt.is_empty() || choices.preempts_at_random()
}

/// Returns whether a case preempts any thread.
pub(in crate::scenario) fn has_preemptions(case: &ServiceCase) -> bool {
    case.nodes.iter().any(is_preempted)
}

/// Returns lists of variants, each with its likeliest first.
pub(in crate::scenario) fn neighbors(case: &ServiceCase, service: &Service) -> [Vec<Neighbor>; 3] {
    if !has_preemptions(case) {
        return Default::default();
    }

    // The plan finds a race at an atomic sooner than random steps do.
    let is_between_calls = |Config { choices, .. }: &Config| {
        choices.breakpoints.is_some() || stepped_delay_us(choices).is_some()
    };
    let plan = if case.nodes.iter().any(is_between_calls) { service.plan.as_ref() } else { None };

    // The plan's first case has no preemptions, so it is skipped.
    let planned = (1..MAX_NEIGHBORS / 2).map_while(|position| plan?.case_at(service, position));
    let planned = planned.map(|case| ("threads are preempted at other atomics".to_owned(), case));

    [
        MOVES.into_iter().map(|count| moved(case, count)).collect(),
        (0..MAX_NEIGHBORS as u64).map(|number| redrawn(case, service, number)).collect(),
        planned.collect(),
    ]
}

/// Returns the length of a machine's stops after single steps, if it has any.
fn stepped_delay_us(choices: &Choices) -> Option<u32> {
    let listed = choices.preempt.iter().filter(|own| own.instruction.is_some());
    let listed = listed.map(|own| own.delay_us as u32).max();
    listed.or(choices.stepping.map(|stepping| stepping.delay_us))
}

/// Moves each preemption by a number of its own events.
fn moved(case: &ServiceCase, count: i32) -> Neighbor {
    let mut case = case.clone();
    let all = case.nodes.iter_mut().flat_map(|node| &mut node.choices.preempt);
    for Preemption { call, instruction, atomic, .. } in all {
        let number = match (atomic, instruction) {
            (Some(place), _) => &mut place.nth,
            (_, Some(stop)) => &mut stop.steps,
            // Call 0 is the thread's start, which no edit moves.
            _ if *call == 0 => continue,
            _ => call,
        };
        *number = number.saturating_add_signed(count).max(1);
    }
    (format!("the preemptions move by {count:+} events"), case)
}

/// Replaces the preemptions by random ones of the same kind.
fn redrawn(case: &ServiceCase, service: &Service, number: u64) -> Neighbor {
    let mut case = case.clone();
    let rng = &mut Rng::new(mix(KEY, number));
    let mut is_at_calls = false;

    for Config { choices, .. } in case.nodes.iter_mut().filter(|node| is_preempted(node)) {
        let old = choices.clone();
        choices.stop_preempting();

        if let Some(breakpoints) = old.breakpoints {
            add_picker(choices, breakpoints, service, rng);
        } else if let Some(delay_us) = stepped_delay_us(&old) {
            add_stepping(choices, service, rng);
            // Only long and sparse stops switch the threads of an interpreter.
            if delay_us >= LONG_DELAY_US
                && let Some(stepping) = &mut choices.stepping
            {
                stepping.stop_one_in = SPARSE;
                stepping.delay_us = delay_us;
            }
        } else {
            is_at_calls = true;
            choices.preempt_one_in = Some(pick(rng, &RATES));
            add_load(choices, &old, service);
        }
    }

    // Preemptions at system calls are drawn from the case's seed. A solo test has no operations
    // that depend on the seed, so it can change.
    if is_at_calls && service.is_solo {
        case.seed = Seed(rng.bits());
    }
    ("threads are preempted at other places".to_owned(), case)
}

/// Adds long preemptions, if the old ones were long.
fn add_load(choices: &mut Choices, old: &Choices, service: &Service) {
    let is_long = |own: &Preemption| own.delay_us > USUAL_DELAY_US.into();
    let has_long = old.preempt.iter().any(is_long);
    choices.slow = old.slow || has_long && !service.is_solo;
    choices.long_preemption_period = old.long_preemption_period;
    choices.long_preemption_rarity =
        old.long_preemption_rarity.or((has_long && service.is_solo).then_some(1));
}
