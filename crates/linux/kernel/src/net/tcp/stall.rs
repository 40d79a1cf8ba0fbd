//! Stalls one direction of a connection until its sender gives up.
//!
//! A sender's timeout is unknown, so no fixed delay is both short and sure to outlast it. Instead,
//! the segments are held until the sender closes its socket or loses the connection. Shutting down
//! only the sending side does not count, because the sender may still be waiting for a reply.

use super::output::{Flow, Segment};
use crate::id::Id;
use crate::log::Activity;
use crate::net::Event;
use crate::state::{self, Kernel};
use crate::timers::TimerId;
use crate::trigger::Stall;
use std::time::Duration;

/// A stall in progress. There is at most one at a time.
pub(super) struct Stalled {
    socket: usize,
    stream: u64,
    receiver: Id,
    began_at: u64,
    /// See [`Stall::extra`].
    extra: u64,
    ends_at: u64,
    timer: TimerId,
    segments: Vec<Segment>,
}

impl Kernel {
    pub(crate) fn is_stalling(&self) -> bool {
        self.net.connections.stalled.is_some()
    }

    /// Holds everything that a socket sends from now on.
    pub(super) fn begin_stall(&mut self, socket: usize, Stall { limit, extra }: Stall) {
        let Some(flow @ Flow { peer: Some(receiver), .. }) = self.net.tcp[socket].flow else {
            return;
        };
        if self.is_stalling() {
            return;
        }

        let ends_at = self.now.saturating_add(limit).saturating_add(extra);
        let timer = self.set_timer(ends_at, state::Event::Net(Event::StallEnd));
        self.net.connections.stalled = Some(Stalled {
            socket,
            stream: flow.outgoing_stream(),
            receiver,
            began_at: self.now,
            extra,
            ends_at,
            timer,
            segments: Vec::new(),
        });

        let name = &self.machines[receiver.0].name;
        let text = format!("a message to {name} stalls, to outlast its sender's timeout");
        self.record(self.net.tcp[socket].common.machine, Activity::Stall, None, text, &[]);
    }

    /// Holds back a segment of the stalled stream and returns `None`. Returns any other segment
    /// unchanged.
    pub(super) fn pass_unless_stalled(&mut self, segment: Segment) -> Option<Segment> {
        match &mut self.net.connections.stalled {
            Some(stalled) if stalled.stream == segment.flow.outgoing_stream() => {
                stalled.segments.push(segment);
                None
            }
            _ => Some(segment),
        }
    }

    /// Brings the end of a socket's stall forward, because its owner no longer waits for a reply.
    pub(super) fn shorten_stall(&mut self, socket: usize) {
        let own = self.net.connections.stalled.take_if(|stalled| stalled.socket == socket);
        let Some(mut stalled) = own else { return };

        self.cancel_timer(stalled.timer);
        stalled.ends_at = stalled.ends_at.min(self.now.saturating_add(stalled.extra));
        stalled.timer = self.set_timer(stalled.ends_at, state::Event::Net(Event::StallEnd));
        self.net.connections.stalled = Some(stalled);
    }

    /// Sends the held segments on their way, in order.
    pub(in crate::net) fn end_stall(&mut self) {
        let Some(stalled) = self.net.connections.stalled.take() else { return };
        let sender = self.net.tcp[stalled.socket].common.machine;

        let name = &self.machines[stalled.receiver.0].name;
        let length = Duration::from_nanos(self.now - stalled.began_at);
        let text = format!("the message to {name} is released after {length:.1?}");
        self.record(sender, Activity::Hold, None, text, &[]);

        for segment in stalled.segments {
            self.put_on_link(sender, stalled.receiver, segment);
        }
    }
}
