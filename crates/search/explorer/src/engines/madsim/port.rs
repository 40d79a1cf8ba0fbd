//! A machine's network port: the frames that have arrived, and the alarm that its task waits for.

use bytes::Bytes;
use std::collections::VecDeque;
use std::task::Waker;
use world::parts::Header;

/// The kind of a frame, which the engine needs to know without decoding it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum FrameKind {
    Peer,
    /// A client's request, with the index of its call.
    Request(u32),
    /// A reply to a client, with the index of the call and the reply's number among that call's
    /// replies.
    Answer(u32, u32),
}

/// An encoded message.
pub(super) struct Frame {
    pub(super) header: Header,
    pub(super) kind: FrameKind,
    pub(super) bytes: Bytes,
}

/// The port of one machine, polled by a single task.
#[derive(Default)]
pub(super) struct Port {
    pub(super) inbox: VecDeque<Frame>,
    /// The frame that the task received last.
    pub(super) last: Option<(Header, FrameKind)>,
    pub(super) waker: Option<Waker>,
    /// The time of the earliest scheduled alarm.
    pub(super) alarm: Option<u64>,
}
