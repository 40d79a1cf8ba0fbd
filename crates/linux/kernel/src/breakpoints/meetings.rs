//! Finds the places in a run at which one more preemption would reorder two conflicting accesses.
//!
//! A preemption matters only if another thread can run, and later uses the same atomic or lock. Two
//! loads commute, so one of the two accesses must be a write. This is the idea of dynamic
//! partial-order reduction (Flanagan and Godefroid, POPL 2005). Such a place is called a *meeting*.
//! For example, thread 0 loads a counter to which thread 1 later stores. Preempting thread 0 before
//! its load lets the store come first.
//!
//! In C, Go and optimized Rust, a load is a plain instruction, and so no site. A thread that checks
//! a counter and leaves is then never seen at it. So each write of such code is a *possible*
//! meeting, if another thread can run.
//!
//! The parent module defines *site*, *hit*, *path*, *round* and *rival*.

use super::{Arrival, Place, Watched};
use crate::os::code::Access;
use std::collections::{BTreeMap, BTreeSet};

/// The number of a loop's rounds (iterations) that can have meetings. Later rounds are left to
/// random cases, because a spinning thread would have an unbounded number of them.
const MAX_ROUNDS: u32 = 2;

/// One execution of a site's instruction by a thread.
pub(super) struct RecordedHit {
    pub(super) arrival: Arrival,
    pub(super) thread: u32,
    pub(super) process: i32,
    /// Whether another thread could have run instead.
    pub(super) has_rival: bool,
}

/// An access at which a preemption would let another thread use the same atomic or lock first.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Meeting {
    /// The thread to preempt.
    pub thread: u32,
    /// The access at which to preempt the thread.
    pub place: Place,
    /// Whether to preempt the thread after the access instead of before it. It then stops before it
    /// uses the data that the access guards.
    pub after: bool,
}

/// What a machine's breakpoints have seen in a run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Survey {
    /// The number of different sites, each with its callers.
    pub paths: u32,
    /// Whether the budget has run out, so that later hits are missing.
    pub is_cut_short: bool,
    /// Whether the functions of an executable are unknown, so that it has no sites.
    pub has_opaque_code: bool,
    /// The meetings that follow the last preemption at a site, in order.
    pub meetings: Vec<Meeting>,
    /// The possible meetings that follow it, apart from those.
    pub possible_meetings: Vec<Meeting>,
    /// Whether threads have raced in code whose loads and stores are no sites.
    pub has_unseen_accesses: bool,
    /// Whether further meetings were left out, because they are in later iterations of loops.
    pub skips_rounds: bool,
}

impl Watched {
    /// Summarizes the run, and finds its meetings by scanning its hits backwards.
    pub(crate) fn survey(&self, budget: u32) -> Survey {
        let mut survey = Survey {
            paths: self.paths.len() as u32,
            is_cut_short: self.spent >= budget,
            has_opaque_code: self.has_opaque_code,
            ..Survey::default()
        };

        // For each address in each process: the threads that access it later, and whether they
        // write. Meetings are collected in reverse order too, so the meeting after an access is
        // pushed before the meeting that precedes the access.
        let mut later = BTreeMap::<_, BTreeSet<(u32, bool)>>::new();
        for RecordedHit { arrival, thread, process, has_rival } in
            self.hits[self.settled..].iter().rev()
        {
            let writes = arrival.place.access != Access::Load;
            let users = later.entry((process, arrival.word)).or_default();
            let conflicts =
                |&(other, other_writes): &(u32, bool)| other != *thread && (writes || other_writes);
            let meets = *has_rival && users.iter().any(conflicts);
            users.insert((*thread, writes));

            let may_meet = *has_rival && arrival.has_unseen_accesses;
            survey.has_unseen_accesses |= may_meet;
            if !meets && !may_meet {
                continue;
            }
            if arrival.step.round > MAX_ROUNDS {
                survey.skips_rounds = true;
                continue;
            }

            let list = if meets { &mut survey.meetings } else { &mut survey.possible_meetings };
            let at = |after| Meeting { thread: *thread, place: arrival.place.clone(), after };
            if writes {
                list.push(at(true));
            }
            // A thread that was already preempted before this site needs no second try there.
            if arrival.stops == 0 {
                list.push(at(false));
            }
        }
        survey.meetings.reverse();
        survey.possible_meetings.reverse();
        survey
    }
}

#[cfg(test)]
mod tests {
    use super::super::Trail;
    use super::*;
    use crate::os::code::Hit;
    use Access::{Load, Store};

    /// Returns the meetings of some accesses, each with its thread and its word.
    fn meetings(accesses: &[(u32, Access, u64)]) -> Vec<(u32, Access, bool)> {
        let has_unseen_accesses = false;
        let mut watched = Watched::default();
        let mut trails = [Trail::default(), Trail::default()];
        for (path, &(thread, access, word)) in (0..).zip(accesses) {
            let trail = &mut trails[thread as usize];
            watched.arrive(
                trail,
                Hit { function: "f".into(), access, path, word, has_unseen_accesses },
            );
            watched.pass(trail.arrival.take().expect("it has arrived"), thread, 1, true);
        }

        let meetings = watched.survey(100).meetings.into_iter();
        meetings.map(|meeting| (meeting.thread, meeting.place.access, meeting.after)).collect()
    }

    #[test]
    fn threads_meet_only_where_one_writes_what_both_use() {
        assert_eq!(meetings(&[(0, Load, 8), (1, Load, 8)]), []);
        assert_eq!(meetings(&[(0, Store, 8), (1, Store, 16), (0, Load, 8)]), []);
        assert_eq!(
            meetings(&[(0, Load, 8), (0, Store, 8), (1, Load, 8), (1, Store, 8)]),
            [(0, Load, false), (0, Store, false), (0, Store, true)]
        );
    }
}
