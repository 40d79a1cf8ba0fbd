//! Protocols as state machines: the [`Node`] trait, and the [`Cx`] through which it acts.
//!
//! A protocol has no access to sockets, clocks or disks. It receives events and returns
//! [`Effect`]s, which are data. Tribunal applies them one by one. So a crash can fall between any
//! two, a [unit test](testing) needs no runtime, and a [`Mutation`] can break a rule without
//! changing the protocol's code. The [`prelude`](crate::prelude) has a complete test.

pub use ::node::{
    Answer, Cx, Data, Effect, EffectKind, Incarnation, Mutation, MutationKind, Node, NodeId,
    Observe, Reason, RequestId, Rng, Step, StepId,
};

/// Unit tests of protocols: a [`Machine`](testing::Machine) runs one node, and a
/// [`Cluster`](testing::Cluster) runs several.
pub mod testing {
    pub use ::node::testing::{Cluster, Machine, answers, forced, sent};
}
