//! Checkers, which decide whether a history or a run satisfies a property.
//!
//! - [`linearizable`] checks a history against a [`Model`]: your own, or one of the [`models`].
//!   [`Keyed`] turns a model into many objects.
//! - [`isolation`] checks transactions against isolation levels.
//! - [`commit`], [`delivery`], [`idempotency`], [`conservation`], [`cache`], [`convergence`],
//!   [`clock`] and [`progress`] take a protocol's events as they happen, and report the one that
//!   violates a rule.
//!
//! Each gives a [`Verdict`], and so can a check of your own.
//!
//! This module re-exports the whole crate `checkers`, whose own documentation also has
//! sequential consistency, Kafka's logs, and Jepsen's other workloads.

#[doc(hidden)]
pub use ::checkers::*;
pub use ::checkers::{
    Anomaly, Judged, Keyed, Model, Verdict, cache, clock, commit, idempotency, linearizable,
    models, progress,
};
#[cfg(feature = "recorded")]
#[doc(hidden)]
pub use check::recorded;

/// Checks that quantities such as money or stock are neither created nor lost.
pub mod conservation {
    #[doc(hidden)]
    pub use ::checkers::conservation::*;
    pub use ::checkers::conservation::{Ledger, Reservations};
}

/// Checks that replicas end in the same state, with every acknowledged write.
pub mod convergence {
    pub use ::checkers::convergence::Convergence;
    #[doc(hidden)]
    pub use ::checkers::convergence::*;
}

/// Checks that no message is lost, duplicated, reordered or invented, and that each reply matches
/// its request.
pub mod delivery {
    pub use ::checkers::delivery::Delivery;
    #[doc(hidden)]
    pub use ::checkers::delivery::*;
}

pub mod isolation {
    //! Checks transactions against isolation levels, as Jepsen's Elle does.
    //!
    //! [`list_append`] analyzes transactions on lists, and [`rw_register`] those on registers.
    //! Lists are cheaper to check, because a read shows the order of their writes.
    //!
    //! ```
    //! use tribunal::checkers::Verdict;
    //! use tribunal::checkers::isolation::{Level, ListHistory, list_append};
    //!
    //! fn is_serializable(history: &ListHistory<u8, u32>) -> Verdict {
    //!     list_append(history).check(Level::SERIALIZABLE)
    //! }
    //! ```

    #[doc(hidden)]
    pub use ::checkers::isolation::*;
    pub use ::checkers::isolation::{
        Analysis, Level, ListHistory, ListOp, RwHistory, RwOp, list_append, rw_register,
    };
}
