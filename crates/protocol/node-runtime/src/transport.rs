//! The interface between the shell and the network.

use crate::log::Position;
use bytes::Bytes;
use node::NodeId;
use std::future::Future;

/// Carries frames between machines: TCP, or a simulated network.
///
/// A frame arrives whole or not at all. It may be delayed, duplicated or reordered, and may reach a
/// later incarnation of its destination.
pub trait Transport {
    /// Sends a frame. This never blocks or fails: an undeliverable frame is silently dropped.
    fn send(&mut self, to: NodeId, frame: Bytes);

    /// Waits for the next frame, and returns it with its sender. Cancel-safe: dropping the future
    /// loses no frame. Unreceived frames are queued, up to a limit that the transport sets.
    fn recv(&mut self) -> impl Future<Output = (NodeId, Bytes)>;

    /// Reports an invalid frame from `from`. A connection-oriented transport closes the connection
    /// that carried it.
    fn distrust(&mut self, from: NodeId) {
        let _ = from;
    }

    /// Reports that the node's log is durable up to `position`, before any frame that relies on it
    /// is sent.
    fn synced(&mut self, position: Position) {
        let _ = position;
    }

    /// Shuts down, after waiting a bounded time for queued frames to be sent.
    fn close(&mut self) -> impl Future<Output = ()> {
        std::future::ready(())
    }
}
