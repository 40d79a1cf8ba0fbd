//! Checkers, which decide whether a history or a run satisfies a property.
//!
//! - [`linearizable`] checks a history against a [`Model`]: your own, or one of the [`models`].
//!   [`Keyed`] turns a model into many objects. [`check`] has more [`Options`], such as
//!   sequential [`Consistency`].
//! - [`isolation`] checks transactions against isolation levels, and [`kafka`] the sends and polls
//!   of logs.
//! - [`commit`], [`delivery`], [`idempotency`], [`conservation`], [`cache`], [`convergence`],
//!   [`clock`] and [`progress`] take a protocol's events as they happen, and report the one that
//!   violates a rule.
//!
//! Each gives a [`Verdict`], and so can a check of your own.

pub mod models;

pub use ::checkers::{
    Anomaly, Budget, Cite, Conflict, Consistency, Decision, Explanation, Judged, Keyed, Method,
    Model, OperationText, Options, PartReport, Report, StateFilter, Verdict, check, linearizable,
};

/// Checks a cache in front of a store: reads may be stale, but they return only committed versions,
/// are monotonic, and eventually catch up.
pub mod cache {
    pub use ::checkers::cache::Cache;
}

/// Checks the clock condition: a cause has a smaller timestamp than its effect (Lamport, *Time,
/// clocks, and the ordering of events in a distributed system*, 1978).
pub mod clock {
    pub use ::checkers::clock::Clock;
}

/// Checks atomic commitment: either all parties commit a transaction, or none does.
pub mod commit {
    pub use ::checkers::commit::{ClientResult, Commit, Outcome, Parties, Transaction};
}

/// Checks that quantities such as money or stock are neither created nor lost.
pub mod conservation {
    pub use ::checkers::conservation::{
        Bank, BankOp, BankRet, Ledger, Reservations, counter, eventual_counter,
    };
}

/// Checks that replicas end in the same state, with every acknowledged write.
pub mod convergence {
    pub use ::checkers::convergence::{Convergence, Siblings};
}

/// Checks that no message is lost, duplicated, reordered or invented, and that each reply matches
/// its request.
pub mod delivery {
    pub use ::checkers::delivery::{
        Delivery, MonotonicOp, MonotonicRet, Set, SetOp, SetRet, SetTally, TotalQueue,
        causal_reverse, monotonic, unique_ids,
    };
}

/// Checks idempotency keys: however often a request is retried, it takes effect once and always
/// gets the same result.
pub mod idempotency {
    pub use ::checkers::idempotency::{Answer, Idempotency};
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

    pub use ::checkers::isolation::{
        Analysis, Criterion, Guarantee, Isolation, Level, ListHistory, ListOp, Order, RwHistory,
        RwOp, list_append, long_fork, rw_register,
    };
}

/// Checks Kafka-style logs, as in the `kafka` workload of Jepsen and Maelstrom.
pub mod kafka {
    pub use ::checkers::kafka::{Offset, Op, Step, check};
}

/// Checks progress: each expected event happens by its deadline.
pub mod progress {
    pub use ::checkers::progress::Progress;
}
