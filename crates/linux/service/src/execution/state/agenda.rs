//! The actions of a run that are due: at fixed times, at system calls, or after their anchors.
//!
//! An *anchor* times a fault or a call relative to an earlier event. A *rank* orders actions that
//! have the same time. A *stop* is the kernel halting a thread at a system call, which it reports
//! by a number. A run is *bound* when it learns its full case: see `order`.

use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use world::Origin;
use world::parts::Act;

/// The first rank of a bound case's faults. The case's faults and calls rank before all other
/// actions, so that their order does not depend on when the case was bound.
pub(in crate::execution) const FAULT_RANKS: u64 = 0;
/// The first rank of a bound case's calls.
pub(in crate::execution) const CALL_RANKS: u64 = 1 << 32;
/// The first rank of all other actions.
const LATER_RANKS: u64 = 2 << 32;

/// The base of the stop numbers of service faults, to which the fault's id is added. A smaller stop
/// number is the index of a fault in the plan.
pub(in crate::execution) const FIRST_STOP: usize = 1 << 40;

/// The base of the stop numbers that release anchored calls, to which the call's id is added.
pub(in crate::execution) const FIRST_CALL_STOP: usize = 1 << 41;

/// The point from which a fault counts system calls or packets, up to the one that it hits.
#[derive(Clone, Copy)]
pub(in crate::execution) enum CountFrom {
    /// The start of the run.
    Start,
    /// The start of the call with this id.
    Call(u32),
    /// An earlier fault. Each node counts separately, because a node that the fault stops begins to
    /// count only when it restarts.
    Fault { origin: Origin, node: NodeId },
}

/// Whether an anchor counts from the start of a fault, a call or a boot, or from its end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::execution) enum Moment {
    Start,
    End,
}

/// A scheduled action.
#[derive(Clone, Copy, Debug)]
pub(in crate::execution) enum Due {
    /// A fault starts or ends.
    Act(Act),
    /// Cuts the power of a node after its sync has failed. Holds the fault's index.
    LoseFailedSync(usize),
    /// Injects the service fault with this id.
    ServiceFault(u32),
    /// The stall of syncs with this id ends.
    ResumeSyncs(u32),
    /// The member that has left may join again.
    Rejoin,
    /// The machine that has got another version is ready.
    Deployed,
    /// A call of this client may start.
    Call(u16),
    /// The call with this id need not wait for its anchor any longer.
    Release(u32),
    /// Nothing happens, but the scheduler or the branch point waits for this time.
    Wake,
    /// The deadline of the run.
    End,
}

impl Due {
    /// Returns the action for which the kernel has stopped a thread.
    ///
    /// The kernel identifies a stop by one number, so each kind of action has a range of those:
    /// see [`FIRST_STOP`] and [`FIRST_CALL_STOP`].
    pub(in crate::execution) fn of_stop(number: usize) -> Self {
        match number {
            FIRST_CALL_STOP.. => Self::Release((number - FIRST_CALL_STOP) as u32),
            FIRST_STOP.. => Self::ServiceFault((number - FIRST_STOP) as u32),
            fault_index => Self::Act(Act::Strike(fault_index)),
        }
    }
}

/// The scheduled actions, and the progress of the anchors that schedule others.
///
/// Actions at the same time have a fixed order, by their ranks. An anchor's event happens once, and
/// a call is released once.
#[derive(Default)]
pub(in crate::execution) struct Agenda {
    /// The actions, by time and rank.
    actions: BTreeMap<(u64, u64), Due>,
    /// The number of calls of [`add`](Self::add).
    added: u64,
    /// The events that anchors can count from, and that have happened. The flag is `false` for the
    /// start of a call, a fault or a boot, and `true` for the end of a call.
    reached: BTreeSet<(Origin, bool)>,
    /// The calls that need not wait for their anchors any longer.
    released: BTreeSet<u32>,
}

impl Agenda {
    /// Schedules an action, after all others at that time.
    pub(in crate::execution) fn add(&mut self, at: u64, due: Due) {
        self.added += 1;
        self.actions.insert((at, LATER_RANKS + self.added), due);
    }

    /// Replaces the bound case's actions with `actions`, keyed by time and rank. If `after` is set,
    /// only actions later than that time are added.
    pub(in crate::execution) fn replace_case(
        &mut self,
        actions: impl Iterator<Item = ((u64, u64), Due)>,
        after: Option<u64>,
    ) {
        self.actions.retain(|(_, rank), _| *rank >= LATER_RANKS);
        self.actions.extend(actions.filter(|((at, _), _)| Some(*at) > after));
    }

    pub(in crate::execution) fn cancel(&mut self, is_canceled: fn(&Due) -> bool) {
        self.actions.retain(|_, due| !is_canceled(due));
    }

    pub(in crate::execution) fn next_time(&self) -> Option<u64> {
        self.actions.first_key_value().map(|((at, _), _)| *at)
    }

    /// Takes the next action, if its time has come.
    pub(in crate::execution) fn pop(&mut self, now: u64) -> Option<Due> {
        Some(self.actions.first_entry().filter(|entry| entry.key().0 <= now)?.remove())
    }

    /// Records that a fault has struck, or that a call has begun or ended. Returns whether that is
    /// new.
    pub(in crate::execution) fn reach(&mut self, part: Origin, has_ended: bool) -> bool {
        self.reached.insert((part, has_ended))
    }

    pub(in crate::execution) fn has_begun(&self, part: Origin) -> bool {
        self.reached.contains(&(part, false))
    }

    /// Ends a call's wait for its anchor. Returns whether that is new.
    pub(in crate::execution) fn release(&mut self, call: u32) -> bool {
        self.released.insert(call)
    }

    pub(in crate::execution) fn is_released(&self, call: u32) -> bool {
        self.released.contains(&call)
    }
}
