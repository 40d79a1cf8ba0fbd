//! Tests a protocol that is written as a state machine, and has the names for that.
//!
//! Tribunal can place a fault between any two steps of such a protocol. A test has three parts:
//!
//! 1. The protocol is a [`Node`]. It handles events, and emits effects through its [`Cx`].
//! 2. A [`Scenario`] defines the clients' operations, the cluster, and what must hold.
//! 3. [`explore`] searches for a case that violates that.
//!
//! It needs one line in `Cargo.toml`, and no feature:
//!
//! ```toml
//! [dev-dependencies]
//! tribunal = { path = "…/crates/tribunal", default-features = false }
//! ```
//!
//! The test of a service or a program has its own prelude, `tribunal::service::prelude`.
//!
//! # A complete test
//!
//! Copy this to a file in `tests`. Remove the line with `cx.force`, and the first test fails: after
//! a crash, the server has forgotten who holds the lease. The crate's page explains
//! [how to read the failure](crate#read-and-replay-a-failure).
//!
//! ```no_run
#![doc = include_str!("../tests/lease.rs")]
//! ```
//!
//! # The protocol
//!
//! - **A crash drops the node.** Tribunal creates another with [`Node::new`], and passes the
//!   surviving log to [`Node::on_start`].
//! - **A node never sees a disk's errors.** A failed sync or a full disk crashes it, and a corrupt
//!   log keeps it from starting.
//! - **A request can arrive again,** at any node and with the same [`RequestId`]. Messages can be
//!   lost, duplicated, delayed and reordered. [`Cx`] has an example with two nodes.
//! - **A node must be deterministic.** Use `BTreeMap` instead of `HashMap`, and take time and
//!   random numbers from [`Cx::now`] and [`Cx::rng`].
//! - **Its types must survive serialization.** Put [`#[tribunal::message]`](macro@crate::message)
//!   on your own types.
//!
//! # The scenario
//!
//! Operations and configurations are [proptest](https://docs.rs/proptest) strategies.
//! [`Scenario::cluster`] returns one configuration for each node, and their ids count from
//! `NodeId(0)`. The default [`Shape`] has three nodes, up to four clients and every kind of fault.
//! A scenario has up to three checks:
//!
//! | check | runs | use it for |
//! |---|---|---|
//! | [`Scenario::check`] | after a run | the clients' history: [`linearizable`] with a [`Model`], or [your own code](Verdict#examples) |
//! | [`Scenario::invariant`] | after every step | what clients cannot see, such as two leaders in one term |
//! | [`Scenario::progress`] | once the nodes have had time to recover | what must have happened by then |
//!
//! If your protocol does not promise to survive some [`FaultKind`], exclude it in
//! [`Scenario::shape`]:
//!
//! ```
//! use tribunal::prelude::*;
//!
//! let faults = Faults::ALL.without(Faults::of(&[FaultKind::BitRot]));
//! let shape = Shape { nodes: 5, faults, ..Shape::default() };
//! ```
//!
//! # More
//!
//! [`node::testing`] runs a protocol step by step, for unit tests.
//! [`fuzz`](crate::fuzz()) searches with `cargo fuzz`. [`foreign`](crate::foreign) has ready-made
//! scenarios for an existing Raft, CRDT or gossip crate, and [`rolling`](crate::rolling) runs two
//! versions of a protocol together.

#[doc(no_inline)]
pub use {
    crate::{Explored, explore, replay, replay_all},
    checkers::{Anomaly, Model, Verdict, linearizable},
    explorer::serde::{Deserialize, Serialize},
    explorer::{Budget, CaseFor, CaseOptions, Expected, Run, Scenario, Shape},
    history::{Actor, History, Outcome},
    node::{Cx, Effect, Mutation, MutationKind, Node, NodeId, Observe, RequestId, Step},
    proptest::prelude::{Just, Strategy, any, prop_oneof},
    world::{ClusterView, FaultKind, Faults},
};
