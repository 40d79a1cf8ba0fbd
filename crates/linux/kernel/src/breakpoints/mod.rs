//! The places at which breakpoints can preempt a machine's threads.
//!
//! An uncontended lock or an atomic makes no system call, so preempting threads at their calls
//! cannot find a race between two such instructions. But a thread passes few of them, so each can
//! have a breakpoint, and the code between them runs at full speed.
//!
//! A *site* is such an instruction, a *hit* is a thread's arrival at a site, and a *path* is a site
//! together with its callers. A thread's nth hit with one path is that path's nth *round*, as in a
//! loop. A *rival* is another thread of the same process. A *closure* is an in-process node.
//!
//! `rules` chooses at random where to preempt. `meetings` finds the few places at which a
//! preemption changes the order, so that a search can try all schedules.

mod meetings;
mod rules;

pub use meetings::{Meeting, Survey};
pub use rules::Picker;
pub(crate) use rules::{Priorities, Step};

use crate::os::code::{Access, Hit};
use meetings::RecordedHit;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The breakpoints of a machine. A process has them from the moment that it has two threads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Breakpoints {
    /// The number of hits after which the breakpoints are removed. The system calls of closures are
    /// charged to the budget too, because breakpoints slow those calls down.
    pub budget: u32,
    /// Whether the first thread belongs to a test's harness. If so, it is never preempted, and does
    /// not count as a rival.
    pub spares_first: bool,
    /// The rule for random preemptions, in addition to those that the schedule lists.
    pub picker: Option<Picker>,
}

/// One access of a thread to an atomic or a lock. It is identified without a code address, so it
/// stays valid across most edits of the program.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Place {
    /// The first function on the thread's stack that does not belong to the language's library.
    pub function: Arc<str>,
    /// The kind of access.
    pub access: Access,
    /// Its position among the thread's accesses of that kind in that function, from 1.
    pub nth: u32,
}

/// The state of a thread that is stopped just before or just after a site.
#[derive(Clone)]
pub(crate) struct Arrival {
    pub(crate) place: Place,
    pub(crate) step: Step,
    /// The address of the atomic or the lock.
    word: u64,
    /// See [`Hit::has_unseen_accesses`].
    has_unseen_accesses: bool,
    /// How often the thread has been preempted before the site.
    pub(crate) stops: usize,
}

/// The hits of one thread so far.
#[derive(Default)]
pub(crate) struct Trail {
    /// The number of hits for each function and kind of access.
    by_place: BTreeMap<(Arc<str>, Access), u32>,
    /// The number of hits for each path.
    by_path: BTreeMap<u64, u32>,
    /// The hit at which the thread is stopped, if any.
    pub(crate) arrival: Option<Arrival>,
    /// The number of system calls that the thread had made at its last hit.
    pub(crate) calls: u32,
    /// The number of its `pause` instructions since the call `paused_at_call`.
    pub(crate) pauses: u32,
    pub(crate) paused_at_call: u32,
    /// Whether it has been preempted between two instructions, and has not run since.
    pub(crate) is_held: bool,
}

/// What a machine's breakpoints have seen so far.
#[derive(Default)]
pub(crate) struct Watched {
    /// The part of the budget that has been used.
    pub(crate) spent: u32,
    /// The number of preemptions at sites.
    pub(crate) stops: u32,
    /// The time at which the latest delay of `Picker::Paths` ends, in nanoseconds.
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
    hits: Vec<RecordedHit>,
    /// The number of hits before the last preemption.
    settled: usize,
}

impl Watched {
    /// Records that a thread has reached a site, and has not yet executed its instruction.
    pub(crate) fn arrive(&mut self, trail: &mut Trail, hit: Hit) {
        let Hit { function, access, path, word, has_unseen_accesses } = hit;
        let count = |counter: &mut u32| {
            *counter += 1;
            *counter
        };

        let nth = count(trail.by_place.entry((function.clone(), access)).or_default());
        let round = count(trail.by_path.entry(path).or_default());
        let next_rank = || count(self.crates.entry(crate_of(&function).to_owned()).or_default());
        let rank = *self.paths.entry(path).or_insert_with(next_rank);
        let step = Step { number: count(&mut self.steps), path, rank, round };
        trail.arrival = Some(Arrival {
            place: Place { function, access, nth },
            step,
            word,
            has_unseen_accesses,
            stops: 0,
        });
    }

    /// Records that a thread executes the instruction at which it was stopped.
    pub(crate) fn pass(&mut self, arrival: Arrival, thread: u32, process: i32, has_rival: bool) {
        self.hits.push(RecordedHit { arrival, thread, process, has_rival });
    }

    /// Notes a preemption at a site.
    pub(crate) fn stop(&mut self) {
        self.stops += 1;
        self.settled = self.hits.len();
    }
}

/// Returns the crate of a Rust function, or the package of a Go function. For C, this is empty.
fn crate_of(function: &str) -> &str {
    let path = function.trim_start_matches('<');
    path.split_once("::").or_else(|| path.split_once('.')).map_or("", |(first, _)| first)
}
