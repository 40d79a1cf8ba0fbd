//! The clients' [`History`]: their operations and results, in the order of the run.
//!
//! The terms are Jepsen's. An operation is *invoked*, and completes with *ok* (it took effect),
//! *fail* (it never does) or *info* (unknown: it may take effect at any later time, or never).
//! To check a history, pass it to one of the [`checkers`](crate::checkers), or look through its
//! [`operations`](History::operations) in [your own check](crate::checkers::Verdict#examples).
//!
//! This module re-exports the whole crate `history`, whose own documentation also has
//! the file formats of recorded histories.

#[doc(hidden)]
pub use ::history::*;
pub use ::history::{Actor, Event, History, Operation, Outcome, What};
