//! Protocols as state machines: the [`Node`] trait, its handler context and its effects.
//!
//! A protocol has no access to sockets, clocks or disks. It receives events and returns
//! [`Effect`]s, which are data. An engine applies them one by one. So a crash can fall between any
//! two, a unit test needs no runtime, and a [`Mutation`] can break a rule without changing the
//! protocol's code.
//!
//! # How a node runs
//!
//! - A handler runs to completion. Its effects are then applied in order.
//! - `Force` syncs all earlier writes. The node's next event waits for a slow sync. A failed sync
//!   crashes the node, so protocols have no such error to handle.
//! - `on_start` sees only synced records.

mod cx;
mod effect;
mod ids;
mod mutation;
mod rng;
pub mod testing;

pub use cx::{Context, Cx};
pub use rng::{Rng, mix};

pub use effect::{Answer, Effect, EffectKind, Reason, Step, variant};
pub use ids::{Incarnation, NodeId, RequestId, StepId};
pub use mutation::{Mutation, MutationKind, UnknownMutation};

use serde::{Serialize, de::DeserializeOwned};
use std::fmt::Debug;
use std::hash::Hash;

/// Plain data for operations, messages, records and timers. `Eq + Hash` rules out floats, which do
/// not print or compare exactly. `#[tribunal::message]` derives all of these traits.
pub trait Data: Clone + Eq + Hash + Debug + Serialize + DeserializeOwned + 'static {}

impl<T: Clone + Eq + Hash + Debug + Serialize + DeserializeOwned + 'static> Data for T {}

/// A protocol's state machine, as it runs on one machine.
///
/// A value lives for one incarnation: a crash drops it, and a restart creates a new one. Use one
/// type per protocol. If a cluster has several roles, make it an enum and select the role in the
/// `Config`.
///
/// A node does no I/O, and acts only through its [`Cx`]. It must be deterministic: use `BTreeMap`
/// instead of `HashMap`, and take time and random numbers from `cx`. Put `#[tribunal::message]` on
/// your own associated types, and use `()` for those that you do not need.
///
/// # Examples
///
/// A server that keeps a running total across crashes, and a unit test of it. It adds a repeated
/// request twice, which a search would find. The page of `tribunal::prelude` has a complete test.
///
/// ```
/// # mod tribunal { pub use node::{self, self as prelude}; }
/// use tribunal::node::testing::Machine;
/// use tribunal::prelude::*;
///
/// struct Total(u64);
///
/// impl Node for Total {
///     type Config = ();
///     type Op = u64;
///     type Ret = u64;
///     type Msg = ();
///     type Record = u64;
///     type Timer = ();
///
///     fn new(_: NodeId, _: &()) -> Self {
///         Self(0)
///     }
///     fn on_start(&mut self, log: &[u64], _: &mut Cx<Self>) {
///         self.0 = log.iter().sum();
///     }
///     fn on_request(&mut self, request: RequestId, amount: u64, cx: &mut Cx<Self>) {
///         self.0 += amount;
///         cx.force(amount); // durable before the reply is sent
///         cx.reply(request, self.0);
///     }
///     fn on_message(&mut self, _: NodeId, _: (), _: &mut Cx<Self>) {}
///     fn on_timer(&mut self, _: (), _: &mut Cx<Self>) {}
/// }
///
/// let mut machine = Machine::<Total>::with_log(NodeId(0), (), vec![5]);
/// machine.start();
/// let effects = machine.request(RequestId { client: NodeId(1), call: 0 }, 2);
/// assert_eq!(effects[0], Effect::Force(2));
/// ```
pub trait Node: Sized + 'static {
    /// The node's settings, such as role, peers and timeouts. They are saved in the case. Use `()`
    /// if there are none.
    type Config: Clone + PartialEq + Debug + Serialize + DeserializeOwned + 'static;
    /// The operations that clients send.
    type Op: Data;
    /// The results that clients receive.
    type Ret: Data;
    /// The messages between nodes.
    type Msg: Data;
    /// The records in the node's log.
    type Record: Data;
    /// The values that identify timers.
    type Timer: Data;

    /// Creates the node's initial state, at every start. `on_start` is then called with the log.
    fn new(id: NodeId, config: &Self::Config) -> Self;

    /// Handles the first boot and every restart. `log` holds the surviving records, all of which
    /// are synced; it is empty at first boot.
    fn on_start(&mut self, log: &[Self::Record], cx: &mut Cx<Self>);

    /// Handles a client's request. The same `request` comes again when the client retries.
    fn on_request(&mut self, request: RequestId, op: Self::Op, cx: &mut Cx<Self>);

    /// Handles a message. `from` may be this node itself.
    fn on_message(&mut self, from: NodeId, msg: Self::Msg, cx: &mut Cx<Self>);

    /// Handles the expiry of a timer that this incarnation set.
    fn on_timer(&mut self, timer: Self::Timer, cx: &mut Cx<Self>);
}

/// Exposes a node's state to generic invariants, in types that all variants of the protocol share.
///
/// # Examples
///
/// For the `Total` server in the example of [`Node`]:
///
/// ```
/// # use node::{Cx, Node, NodeId, Observe, RequestId};
/// # struct Total(u64);
/// # impl Node for Total {
/// #     type Config = (); type Op = u64; type Ret = u64;
/// #     type Msg = (); type Record = u64; type Timer = ();
/// #     fn new(_: NodeId, _: &()) -> Self { Self(0) }
/// #     fn on_start(&mut self, log: &[u64], _: &mut Cx<Self>) { self.0 = log.iter().sum() }
/// #     fn on_request(&mut self, request: RequestId, amount: u64, cx: &mut Cx<Self>) {
/// #         self.0 += amount; cx.force(amount); cx.reply(request, self.0);
/// #     }
/// #     fn on_message(&mut self, _: NodeId, _: (), _: &mut Cx<Self>) {}
/// #     fn on_timer(&mut self, _: (), _: &mut Cx<Self>) {}
/// # }
/// impl Observe for Total {
///     type Durable = u64;
///     type View = u64;
///
///     fn durable(log: &[u64]) -> u64 {
///         log.iter().sum()
///     }
///     fn view(&self) -> u64 {
///         self.0
///     }
/// }
/// ```
pub trait Observe: Node {
    /// The state that a log makes durable.
    type Durable;
    /// The visible state of a running node.
    type View;

    /// Computes the durable state from a log.
    fn durable(log: &[Self::Record]) -> Self::Durable;

    /// Returns the node's current visible state.
    fn view(&self) -> Self::View;
}
