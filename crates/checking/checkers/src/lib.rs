//! Checkers for the results of a run. They see only the data that they are given, never the
//! simulation.
//!
//! - [`linearizable`] checks a history against a [`Model`]: a sequential specification, such as
//!   those in [`models`].
//! - [`isolation`] checks transactions against isolation levels.
//! - [`kafka`] checks the sends and polls of Kafka-style logs.
//! - [`commit`], [`delivery`], [`idempotency`], [`conservation`], [`cache`], [`convergence`],
//!   [`clock`] and [`progress`] are online checkers: they take events as they happen and report the
//!   one that violates a rule. Their `verdict` methods return `Unknown` if a property held only
//!   vacuously.

pub mod cache;
mod cite;
pub mod clock;
pub mod commit;
pub mod conservation;
pub mod convergence;
mod decision;
pub mod delivery;
pub mod difference;
pub mod idempotency;
pub mod isolation;
pub mod kafka;
mod linearizable;
pub mod message;
mod model;
pub mod models;
mod polynomial;
pub mod progress;
mod verdict;

pub use cite::{Cite, by_call};
pub use decision::{Conflict, Decision};
pub use linearizable::{
    Budget, Consistency, DEAD_END, Explanation, Method, Online, OperationText, Options, PartReport,
    Report, STEPS, check, check_citing, linearizable, linearizable_within, metering, validate,
};
pub use model::{Keyed, Model, StateFilter};
pub use verdict::{Anomaly, Details, Judged, SearchLimit, Verdict};
