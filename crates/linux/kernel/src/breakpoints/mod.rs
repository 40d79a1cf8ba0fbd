//! The places at which breakpoints can preempt a machine's threads.
//!
//! An uncontended lock or an atomic makes no system call, so preempting threads at their calls
//! cannot find a race between two such instructions. But a thread passes few of them, so each can
//! have a breakpoint, and the code between them runs at full speed.
//!
//! A *site* is such an instruction, a *hit* is a thread's arrival at one, and a *path* is a site
//! together with its callers. A *rival* is another thread of the same process.
//!
//! `rules` chooses at random where to preempt. `meetings` finds the few places at which a
//! preemption changes the order, so that a search can try all schedules.

mod meetings;
mod rules;

pub use meetings::{Meeting, Survey};
pub use rules::Picker;
pub(crate) use rules::{Priorities, Step};

use crate::os::code::{Access, Hit};
use meetings::Visit;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The breakpoints of a machine. A process has them from the moment that it has two threads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Breakpoints {
    /// They are removed after this many hits. The calls of closures count too, because breakpoints
    /// slow those down.
    pub budget: u32,
    /// Whether the first thread belongs to a test's harness. It is then no rival, and never stops.
    pub spares_first: bool,
    /// What preempts threads, besides the schedule's list.
    pub picker: Option<Picker>,
}

/// One access of a thread to an atomic or a lock. It has no address, so it outlives most edits.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Place {
    /// The first function on the thread's stack that does not belong to the language's library.
    pub function: Arc<str>,
    /// What it does.
    pub access: Access,
    /// Its position among the thread's accesses of that kind in that function, from 1.
    pub nth: u32,
}

/// A thread that stands before or after a site.
#[derive(Clone)]
pub(crate) struct Arrival {
    pub(crate) place: Place,
    pub(crate) step: Step,
    /// The address of the atomic or the lock.
    word: u64,
    /// How often the thread has been preempted before the site.
    pub(crate) stops: usize,
}

/// What one thread has reached.
#[derive(Default)]
pub(crate) struct Trail {
    /// Its number of hits for each function and kind of access, and for each path.
    by_place: BTreeMap<(Arc<str>, Access), u32>,
    by_path: BTreeMap<u64, u32>,
    /// The hit at which it stands.
    pub(crate) arrival: Option<Arrival>,
    /// The number of its system calls at its last hit.
    pub(crate) calls: u32,
}

/// What a machine's breakpoints have seen so far.
#[derive(Default)]
pub(crate) struct Watched {
    /// The part of the budget that has been used.
    pub(crate) spent: u32,
    /// The number of preemptions at sites.
    pub(crate) stops: u32,
    /// When its last random hold ends.
    pub(crate) held_until: u64,
    /// Whether the functions of an executable are unknown.
    pub(crate) has_opaque_code: bool,
    pub(crate) priorities: Priorities,
    /// The number of hits.
    steps: u32,
    /// The [rank](Step::rank) of each path.
    paths: BTreeMap<u64, u32>,
    /// The number of paths in each crate.
    crates: BTreeMap<String, u32>,
    /// The sites that threads have passed, in order.
    visits: Vec<Visit>,
    /// The number of visits before the last preemption.
    settled: usize,
}

impl Watched {
    /// Notes that a thread stands before a site.
    pub(crate) fn arrive(&mut self, trail: &mut Trail, hit: Hit) {
        let Hit { function, access, path, word } = hit;
        let count = |counter: &mut u32| {
            *counter += 1;
            *counter
        };

        let nth = count(trail.by_place.entry((function.clone(), access)).or_default());
        let round = count(trail.by_path.entry(path).or_default());
        let next_rank = || count(self.crates.entry(crate_of(&function).to_owned()).or_default());
        let rank = *self.paths.entry(path).or_insert_with(next_rank);
        let step = Step { number: count(&mut self.steps), path, rank, round };
        trail.arrival =
            Some(Arrival { place: Place { function, access, nth }, step, word, stops: 0 });
    }

    /// Notes that a thread carries out the instruction before which it has stood.
    pub(crate) fn pass(&mut self, arrival: Arrival, thread: u32, process: i32, has_rival: bool) {
        self.visits.push(Visit { arrival, thread, process, has_rival });
    }

    /// Notes a preemption at a site.
    pub(crate) fn stop(&mut self) {
        self.stops += 1;
        self.settled = self.visits.len();
    }
}

/// Returns the crate of a Rust function, or the package of a Go function. For C, this is empty.
fn crate_of(function: &str) -> &str {
    let path = function.trim_start_matches('<');
    path.split_once("::").or_else(|| path.split_once('.')).map_or("", |(first, _)| first)
}
