//! Protocols as state machines: the [`Node`] trait, and the [`Cx`] through which it acts.
//!
//! A protocol has no access to sockets, clocks or disks. It receives events and returns
//! [`Effect`]s, which are data. Tribunal applies them one by one. So a crash can fall between any
//! two, a [unit test](testing) needs no runtime, and a [`Mutation`] can break a rule without
//! changing the protocol's code. The [`prelude`](crate::prelude) has a complete test.
//!
//! This module re-exports the whole crate `node`, whose own documentation also has its sorted
//! collections `Map` and `Set`.

#[doc(hidden)]
pub use ::node::*;
pub use ::node::{
    Answer, Cx, Data, Effect, Mutation, MutationKind, Node, NodeId, Observe, RequestId, Rng, Step,
    testing,
};
