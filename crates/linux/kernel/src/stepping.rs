//! Draws the instructions after which single-stepped threads are preempted.
//!
//! A *stretch* is what a thread executes between two system calls, a *stop* is a preemption within
//! it, and a *window* is the instructions between which a race needs another thread to run.
//!
//! Stepping finds what [breakpoints](crate::breakpoints) cannot: a race on plain loads and stores,
//! or within an interpreter. It is slow, so it makes many stops in a stretch. Two threads that both
//! stop often pass their windows at about the same time, and shrinking keeps the stop that matters.
//!
//! New cases have only [`Stops::Anywhere`]. The other rules stop only at atomic instructions, and
//! remain so that older saved cases replay. Of those, [`Stops::InStep`] keeps threads level: one
//! that reaches a site before all others is *ahead*, and stops. Another may then pass a few new
//! sites, its *detours*, to catch up with it.

use node::Rng;
use std::collections::BTreeMap;
use std::time::Duration;
use world::parts::{Instruction, Stepping, Stops};

/// The most steps of one stretch.
pub(crate) const LONGEST_STRETCH: u32 = 10_000;
/// The most stops of one machine in a run, and the most time that they take in all.
const MAX_STOPS: u32 = 100;
const MAX_TIME: Duration = Duration::from_millis(200);
/// The last atomic instruction of a stretch that can have a stop.
const MAX_ATOMICS: u32 = 100;

/// Identifies an atomic instruction together with its callers, alike in all threads. Unoptimized
/// code has only one instruction for all its locks, but reaches it at different depths.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Site {
    address: u64,
    depth: u64,
}

/// What stepping has done on a machine so far.
#[derive(Default)]
pub(crate) struct Stepped {
    pub(crate) steps: u32,
    pub(crate) stops: u32,
    atomics: u32,
    /// How often each site has been passed, by the thread that has done so most often.
    passed: BTreeMap<Site, u32>,
    /// Where the thread that is ahead stands, and how many new sites the others have passed since.
    ahead: Option<Site>,
    detours: u32,
}

/// The sites that one thread has reached.
#[derive(Default)]
pub(crate) struct Visits {
    counts: BTreeMap<Site, u32>,
    /// The site before which it stands.
    current: Option<Site>,
}

impl Stepped {
    /// Notes that a thread has reached one of the places that a rule has drawn. Returns whether it
    /// stops there.
    pub(crate) fn arrive(&mut self, rule: Stops, visits: &mut Visits, site: Site) -> bool {
        self.atomics += 1;
        visits.current = Some(site);
        let count = visits.counts.entry(site).or_default();
        *count += 1;
        let is_new = self.passed.get(&site).is_none_or(|passed| passed < count);

        match rule {
            // This thread has caught up with the one that is ahead.
            Stops::InStep(_) if self.ahead == Some(site) => {
                self.ahead = None;
                true
            }
            Stops::InStep(_) if !is_new => false,
            Stops::InStep(most) if self.ahead.is_some() && self.detours < most => {
                self.detours += 1;
                false
            }
            // This thread is ahead now.
            Stops::InStep(_) => {
                self.ahead = Some(site);
                self.detours = 0;
                true
            }
            Stops::Only(number) => self.atomics == number,
            Stops::Atomics(_) | Stops::Once(_) | Stops::Anywhere(_) => true,
        }
    }

    /// Returns the steps that the machine has left.
    pub(crate) fn steps_left(&self, stepping: Stepping) -> u32 {
        let max_stops = if matches!(stepping.stops, Stops::Only(_)) { 1 } else { MAX_STOPS };
        let may_stop = self.stops < max_stops && stepping.delay() * (self.stops + 1) <= MAX_TIME;
        if may_stop { stepping.budget.saturating_sub(self.steps) } else { 0 }
    }

    /// Notes that a thread runs on.
    pub(crate) fn leave(&mut self, visits: &mut Visits) {
        let Some(site) = visits.current.take() else { return };
        if self.ahead == Some(site) {
            self.ahead = None;
        }

        let count = *visits.counts.get(&site).expect("`arrive` counts the site that it sets");
        let passed = self.passed.entry(site).or_default();
        *passed = count.max(*passed);
    }
}

impl Site {
    pub(crate) fn new(address: u64, stack_pointer: u64) -> Self {
        // Each thread's stack begins at the same offset in a page.
        const PAGE: u64 = 4096;
        Self { address, depth: stack_pointer % PAGE }
    }
}

/// Draws the places in a stretch at which a thread may stop, in ascending order.
pub(crate) fn draw_stops(rule: Stops, rng: &mut Rng) -> Vec<Instruction> {
    let (one_in, last) = match rule {
        Stops::InStep(_) | Stops::Only(_) => (1, MAX_ATOMICS),
        Stops::Atomics(one_in) => (one_in, MAX_ATOMICS),
        Stops::Anywhere(one_in) => (one_in, LONGEST_STRETCH),
        Stops::Once(last) => {
            let number = 1 + rng.below(last.max(1).into()) as u32;
            return vec![Instruction { atomic: Some(number), ..Instruction::default() }];
        }
    };

    // The gaps are uniform from 1 to `2 * mean - 1`.
    let mean = u64::from(one_in.clamp(1, last));
    let mut stops = Vec::new();
    let mut count = 0;
    loop {
        count += 1 + rng.below(2 * mean - 1) as u32;
        if count > last {
            break;
        }
        stops.push(match rule {
            Stops::Anywhere(_) => Instruction { steps: count, ..Instruction::default() },
            _ => Instruction { atomic: Some(count), ..Instruction::default() },
        });
    }

    debug_assert!(
        stops.is_sorted_by(|a, b| a.steps < b.steps || a.atomic < b.atomic),
        "a thread must reach each stop once, and after the previous one"
    );
    debug_assert!(
        mean > 1 || stops.len() == last as usize,
        "`InStep` and `Only` count the atomic instructions, so they must see each"
    );
    stops
}
