//! Hooks through which an engine observes a running node and intervenes.

use derive_where::derive_where;
use node::{Context, Effect, Incarnation, Node, NodeId, RequestId};
use std::future::Future;
use std::ops::ControlFlow;
use std::panic::Location;
use std::sync::{Arc, Mutex};

/// An input to a node.
#[derive_where(Clone, PartialEq, Eq, Debug)]
pub enum Event<N: Node> {
    /// A request from a client.
    Request(RequestId, N::Op),
    /// A message from a node.
    Message(NodeId, N::Msg),
    /// An expired timer.
    Timer(N::Timer),
}

/// Why a frame was dropped.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refused {
    /// The frame could not be decoded.
    #[error(transparent)]
    Codec(#[from] codec::Error),
    /// The frame is of the wrong kind: a peer message from a client, a request from a node, or a
    /// reply.
    #[error("{0}")]
    OutOfPlace(&'static str),
}

/// A point in the application of an effect.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Edge {
    /// The effect has not been applied yet.
    Before,
    /// A force or a snapshot has been written but not synced. Other effects have no such point.
    During,
    /// The effect has been applied.
    After,
}

/// An observer of one incarnation of a node. `()` observes nothing.
///
/// Everything that reaches a history or a trace passes through it: the `Invoke` and `Complete` of
/// the node's own operations, marks, and durable state (the initial log, and every later `Persist`,
/// `Force` and `Snapshot`).
pub trait Observer<N: Node> {
    /// Called with the new incarnation's node, before any event. The observer may keep it and
    /// inspect it between events; the node is blocked while the lock is held.
    fn born(&mut self, node: &Arc<Mutex<N>>) {
        let _ = node;
    }

    /// Called when an incarnation starts, with its recovered and synced records.
    fn booted(&mut self, incarnation: Incarnation, log: &[N::Record]) {
        let _ = (incarnation, log);
    }

    /// Called before the node handles an event.
    fn event(&mut self, event: &Event<N>) {
        let _ = event;
    }

    /// Called after a handler returns and before its effects are applied. `context` shows whether
    /// it read the clocks.
    fn handled(&mut self, node: &N, context: &Context) {
        let _ = (node, context);
    }

    /// Called before, during and after an effect. `place` is the source location that created it.
    ///
    /// The shell awaits the result, so an engine can stall the node here, pause its machine, or
    /// kill it. `Break` ends the incarnation immediately, without any further write, sync or send.
    fn effect(
        &mut self,
        edge: Edge,
        effect: &Effect<N>,
        place: &'static Location<'static>,
    ) -> impl Future<Output = ControlFlow<()>> {
        let _ = (edge, effect, place);
        std::future::ready(ControlFlow::Continue(()))
    }

    /// Called when an invalid frame is dropped.
    fn refused(&mut self, from: NodeId, why: &Refused) {
        tracing::warn!(%from, %why, "frame dropped");
    }
}

impl<N: Node> Observer<N> for () {}
