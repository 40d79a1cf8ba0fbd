//! The search of a protocol: what to try, for how long, and what it has found.
//!
//! A [`Scenario`] says what to try and what must hold, and its [`Shape`] sets the size of the
//! cases. Pass it to [`explore`](crate::explore()) with a [`Budget`]. The
//! [`prelude`](crate::prelude) has a complete test.
//!
//! This module re-exports the whole crate `explorer`, whose own documentation also has
//! the parts from which the command line is built.

#[doc(hidden)]
pub use ::explorer::*;
pub use ::explorer::{
    Budget, CaseFor, CaseOptions, Counterexample, Expected, Report, Run, Scenario, Shape, Strategy,
};
