//! Decides which hard cases of a search run again with the checker's full budget.
//!
//! A case is *hard* if its checker gives up on the small budget of a first try. One retry can cost
//! as much as a hundred cases, so retries stop while they are over their allowance of steps.
//!
//! The decision must not depend on the number of threads. So the cases are divided into *windows*,
//! and a hard case counts only the earlier windows, after waiting for them to end.

use crate::generate::seeds::BATCH_CASES;
use checkers::STEPS;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// The cases in a window. No block of a simulator with hard cases spans two windows.
const WINDOW_CASES: u64 = 4 * BATCH_CASES;

/// The steps that each case adds to the allowance: about a millisecond or two. The allowance starts
/// at one full budget, so that a short search decides its few hard cases.
const STEPS_PER_CASE: u64 = 5_000;

/// If more than one case in this many is hard, all are retried. Such histories are normal for the
/// test, and a search without them would show little.
const RARE: u64 = 4;

/// The blocks of a search that are running, and its hard cases so far.
pub(super) struct Retries {
    /// The index of the search's first case.
    start: u64,
    state: Mutex<State>,
    block_ended: Condvar,
}

struct State {
    /// The next block that no thread has taken.
    next_block: u64,
    running: BTreeSet<u64>,
    /// The steps of each hard case's retry, by its index. They are 0 if it had none.
    steps: BTreeMap<u64, u64>,
}

/// A block that counts as running until this is dropped.
pub(super) struct RunningBlock<'a> {
    pub(super) number: u64,
    retries: &'a Retries,
}

impl Drop for RunningBlock<'_> {
    fn drop(&mut self) {
        self.retries.lock().running.remove(&self.number);
        self.retries.block_ended.notify_all();
    }
}

/// Returns the index of the first case in the window of the case at `index`.
pub(super) fn window_start(index: u64) -> u64 {
    index - index % WINDOW_CASES
}

impl Retries {
    pub(super) fn new(start: u64, first_block: u64) -> Self {
        let state =
            State { next_block: first_block, running: BTreeSet::new(), steps: BTreeMap::new() };
        Self { start, state: Mutex::new(state), block_ended: Condvar::new() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the next block.
    pub(super) fn take_block(&self) -> RunningBlock<'_> {
        let mut state = self.lock();
        let number = state.next_block;
        state.next_block += 1;
        state.running.insert(number);
        RunningBlock { number, retries: self }
    }

    /// Waits until all blocks before this one have ended.
    pub(super) fn wait_for_blocks_before(&self, block: u64) {
        let is_behind = |state: &mut State| state.running.range(..block).next().is_some();
        drop(self.block_ended.wait_while(self.lock(), is_behind));
    }

    /// Returns whether the hard case at `index` gets a retry. The earlier windows must have ended.
    pub(super) fn allows(&self, index: u64) -> bool {
        let end = window_start(index);
        let cases = end.saturating_sub(self.start);

        let state = self.lock();
        let earlier = state.steps.range(..end).map(|(_, steps)| steps);
        let is_common = RARE * earlier.clone().count() as u64 > cases;
        is_common || earlier.sum::<u64>() <= STEPS + STEPS_PER_CASE * cases
    }

    /// Records a hard case, with the steps of its retry.
    pub(super) fn record(&self, index: u64, steps: u64) {
        self.lock().steps.insert(index, steps);
    }
}
