//! Sends and delivers frames. The `world` crate does the routing, so network faults mean the same
//! here as on the heap engine. The one difference is that a corrupt frame is delivered, for the
//! codec to reject.

use super::port::{Frame, FrameKind};
use super::sim::{Event, Sim};
use bytes::Bytes;
use checkers::Verdict;
use node::{Node, NodeId, Rng, mix};
use world::Faults;

impl<N: Node> Sim<N> {
    pub(super) fn send(&mut self, from: NodeId, to: NodeId, bytes: Bytes) {
        let (origin, kind, counts) = match self.machines.get_mut(from.index()) {
            Some(machine) => {
                let (origin, kind) =
                    machine.sending.take().unwrap_or((machine.origin, FrameKind::Peer));
                (origin, kind, Faults::NONE)
            }
            None => {
                let Some((call, counts)) = self.attempt(from) else { return };
                (self.env.call_origin(call), FrameKind::Request(call), counts)
            }
        };
        let (mut header, fate) = self.env.draw_fate(from, to, origin);
        header.counts = counts;
        let (delivery, copy) = self.env.route(header, &fate);
        if let FrameKind::Request(call) = kind {
            self.calls.calls[call as usize].attempts.copies(1 + u32::from(copy.is_some()));
        }
        for (at, header) in copy.into_iter().chain([delivery]) {
            self.queue.push(at, Event::Deliver(Frame { header, kind, bytes: bytes.clone() }));
        }
    }

    /// Puts a frame that has arrived into its receiver's inbox, unless a fault drops it.
    pub(super) fn deliver(&mut self, Frame { mut header, kind, mut bytes }: Frame) {
        let down = self.machines.get(header.to.index()).filter(|machine| !machine.up);
        if let Some(reason) = self.env.drop_reason(&header, down.map(|machine| &machine.host)) {
            return self.env.drop_message(&header, reason, &|| describe(kind));
        }
        self.env.count_delivery(&header);
        header.corrupt &= !self.env.healed;
        if header.corrupt {
            let key = mix(self.env.seed, u64::from(header.nth) << 32 | u64::from(header.from.0));
            bytes = flip_bit(&bytes, &mut Rng::new(key));
        } else {
            let handled = match kind {
                FrameKind::Answer(call, reply) => self.calls.arrive(call, reply),
                FrameKind::Peer | FrameKind::Request(_) => true,
            };
            self.env.plan.count(header.effective(handled));
        }
        self.ports[header.to.index()].inbox.push_back(Frame { header, kind, bytes });
        self.wake(header.to);
    }

    /// Handles a machine's rejection of the frame that it received last.
    pub(super) fn reject_frame(&mut self, me: NodeId, from: NodeId) {
        match self.ports[me.index()].last {
            Some((header, kind)) if header.corrupt => {
                self.env.drop_corrupt(&header, &|| describe(kind));
            }
            _ => {
                let message = format!("{me} rejected an undamaged frame from {from}");
                self.report(Verdict::violated("frames", "whole frame refused", message));
            }
        }
    }
}

fn flip_bit(bytes: &[u8], rng: &mut Rng) -> Bytes {
    let mut bytes = bytes.to_vec();
    let bit = rng.below(bytes.len() as u64 * 8);
    if let Some(byte) = bytes.get_mut(bit as usize / 8) {
        *byte ^= 1 << (bit % 8);
    }
    bytes.into()
}

fn describe(kind: FrameKind) -> String {
    match kind {
        FrameKind::Peer => "a message".into(),
        FrameKind::Request(_) => "a request".into(),
        FrameKind::Answer(..) => "an answer".into(),
    }
}
