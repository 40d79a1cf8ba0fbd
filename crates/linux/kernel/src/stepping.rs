//! Draws the instructions after which single-stepped threads are preempted.
//!
//! A *stretch* is what a thread executes between two system calls, a *stop* is a preemption within
//! it, and a *window* is the instructions between which a race needs another thread to run.
//!
//! Stepping finds what [breakpoints](crate::breakpoints) cannot: a race on plain loads and stores,
//! or within an interpreter. Stepping is slow, so each stepped stretch gets many stops. Two threads
//! that both stop often pass their windows at about the same time, and shrinking then keeps only
//! the stop that matters.
//!
//! New cases have only [`Stops::Anywhere`]. The other rules stop only at atomic instructions,
//! called *sites*, and remain so that older saved cases replay.
//!
//! One of them, [`Stops::InStep`], keeps threads in lockstep. A thread that reaches a site before
//! all others is *ahead*, and stops. Another thread may then pass a few *detours*, sites that no
//! thread has passed as often, to catch up with it.

use node::Rng;
use std::collections::BTreeMap;
use std::time::Duration;
use world::parts::{Instruction, Stepping, Stops};

/// The most steps of one stretch.
pub(crate) const LONGEST_STRETCH: u32 = 10_000;
/// The most stops of one machine in a run.
const MAX_STOPS: u32 = 100;
/// The most virtual time that those stops may take in total.
const MAX_TIME: Duration = Duration::from_millis(200);
/// Only this many atomic instructions at the start of a stretch can have a stop.
const MAX_ATOMICS: u32 = 100;

/// An atomic instruction and the stack depth at which it runs, which are the same in all threads.
/// The depth stands for the callers: unoptimized code has only one instruction for all its locks,
/// but reaches it at different depths.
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
    /// The site at which the thread that is ahead has stopped.
    ahead: Option<Site>,
    /// The number of detours that other threads have passed since then.
    detours: u32,
}

/// The sites that one thread has reached.
#[derive(Default)]
pub(crate) struct Visits {
    counts: BTreeMap<Site, u32>,
    /// The site that the thread is about to execute.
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

    /// Returns the number of single steps that the machine has left, or 0 if it may not stop again.
    pub(crate) fn steps_left(&self, stepping: Stepping) -> u32 {
        let max_stops = if matches!(stepping.stops, Stops::Only(_)) { 1 } else { MAX_STOPS };
        let may_stop = self.stops < max_stops && stepping.delay() * (self.stops + 1) <= MAX_TIME;
        if may_stop { stepping.budget.saturating_sub(self.steps) } else { 0 }
    }

    /// Notes that a thread continues past its current site, if it is at one.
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
