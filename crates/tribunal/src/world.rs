//! The simulated cluster of a protocol: its kinds of faults, and the view that checks get of it.
//!
//! A scenario chooses its [`Faults`] in its [`Shape`](crate::explorer::Shape). Its invariants see
//! each node's state and durable log through a [`ClusterView`].
//!
//! This module re-exports the whole crate `world`, whose own documentation also has
//! the parts of a case, and the engine that runs one.

#[doc(hidden)]
pub use ::world::*;
pub use ::world::{ClusterView, FaultKind, Faults};
