//! Lets a harness lower the budget of [`linearizable`](super::linearizable()), and learn what it
//! has spent.
//!
//! A test calls the checker itself, so the harness can pass it no argument and sees only the test's
//! own result. The two share this state of the test's thread instead.

use crate::Verdict;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};

/// The base budget of a first try. It decides nearly all histories of a short test.
const FIRST_TRY_STEPS: u64 = 100_000;

/// The work of the checks on one thread.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Usage {
    /// The steps of their searches.
    pub steps: u64,
    /// The reason of the first one that has reached a limit, as its verdict gives it.
    pub gave_up: Option<String>,
}

thread_local! {
    static IS_FIRST_TRY: Cell<bool> = const { Cell::new(false) };
    static USAGE: RefCell<Usage> = const { RefCell::new(Usage { steps: 0, gave_up: None }) };
}

/// Sets whether this thread's checks get only a small budget.
pub fn set_first_try(is_first_try: bool) {
    IS_FIRST_TRY.set(is_first_try);
}

/// Returns the work of this thread's checks since the last call.
pub fn take_usage() -> Usage {
    USAGE.take()
}

/// Returns the base budget of a check on this thread.
pub(super) fn base_steps() -> u64 {
    if IS_FIRST_TRY.get() { FIRST_TRY_STEPS } else { super::STEPS }
}

/// Adds a finished check of a well-formed history.
pub(super) fn record(steps: u64, verdict: &Verdict) {
    USAGE.with_borrow_mut(|usage| {
        usage.steps += steps;
        if let Verdict::Unknown(why) = verdict {
            usage.gave_up.get_or_insert_with(|| why.clone());
        }
    });
}
