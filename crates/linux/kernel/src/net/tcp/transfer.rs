//! The calls that send and receive on a TCP socket.
//!
//! They move bytes between the caller and the socket's buffers, and log them. Neither waits: where
//! Linux would block, they fail with `EAGAIN`.

use super::output::{Content, Flow};
use super::{Receiver, State, copy};
use crate::errno::{Errno, fail};
use crate::log::Activity;
use crate::net::link::Position;
use crate::net::options::Opt;
use crate::net::socket::Read;
use crate::payload::Payload;
use crate::state::Kernel;

impl Kernel {
    /// Queues as much of `payload` as fits, and returns that length. `has_more` is `MSG_MORE`.
    pub(in crate::net) fn tcp_send(
        &mut self,
        id: usize,
        payload: Payload<'_>,
        has_more: bool,
    ) -> Result<usize, Errno> {
        let socket = &mut self.net.tcp[id];
        socket.common.take_error()?;
        match socket.state {
            State::SynSent => return fail(libc::EAGAIN),
            State::Established | State::CloseWait if !socket.common.shutdown.write => {}
            _ => return fail(libc::EPIPE),
        }

        self.note_short_send(id, payload.len());
        let socket = &mut self.net.tcp[id];
        let bytes = payload.take(socket.send_room())?;
        if bytes.is_empty() {
            return if payload.len() == 0 { Ok(0) } else { fail(libc::EAGAIN) };
        }

        let offset = socket.sender.acknowledged + socket.sender.buffer.len() as u64;
        let stream = socket.flow.map_or(0, Flow::outgoing_stream);
        socket.sender.buffer.extend(&bytes);
        socket.receiver.is_unanswered = false;
        self.update_cork(id, bytes.len(), has_more);

        let socket = &self.net.tcp[id];
        let machine = socket.common.machine;
        let peer = socket.peer_machine();
        if let Some((flow, peer)) = socket.flow.zip(peer) {
            self.tap((machine, peer), (stream, flow.remote), &bytes);
        }
        let position = Some(Position { stream, offset });
        self.record_transfer(machine, Activity::Send, peer, position, &bytes);

        // A fault may break the connection before the bytes leave.
        self.before_send(id, &bytes);
        self.send_queued(id);
        Ok(bytes.len())
    }

    /// Decides how many bytes a cork holds back, after a send has queued `len` more.
    fn update_cork(&mut self, id: usize, len: usize, has_more: bool) {
        let socket = &mut self.net.tcp[id];
        // A sender that runs out of room must not wait for its own cork.
        let corks =
            (has_more || socket.common.options.is_set(Opt::TCP_CORK)) && socket.is_writable();
        let partial = (socket.sender.corked + len) % socket.segment_size();
        let was_corked = socket.sender.corked;
        socket.sender.corked = if corks { partial } else { 0 };
        if was_corked > socket.sender.corked {
            self.end_cork_timer(id);
        }
    }

    /// Returns the oldest unread bytes, which are empty at the end of the stream.
    pub(in crate::net) fn tcp_receive(&mut self, id: usize, read: Read) -> Result<Vec<u8>, Errno> {
        self.note_full_window(id);
        let socket = &mut self.net.tcp[id];
        if socket.is_listening() {
            return fail(libc::ENOTCONN);
        }
        // Data and a FIN that have arrived are reported before any error.
        if socket.unread() == 0 && !socket.receiver.finished {
            socket.common.take_error()?;
            if !socket.common.shutdown.read {
                return fail(if socket.is_closed() { libc::ENOTCONN } else { libc::EAGAIN });
            }
        }

        let bytes = copy(&socket.receiver.buffer, 0, read.limit);
        if read.peek || bytes.is_empty() {
            return Ok(bytes);
        }

        // The FIN has taken a sequence number too.
        let unread = socket.receiver.buffer.len() as u64 + u64::from(socket.receiver.finished);
        let offset = socket.receiver.next.saturating_sub(unread);
        let offset = self.net.connections.http.logged_offset(socket.flow, offset);
        let stream = socket.flow.map_or(0, Flow::incoming_stream);
        let machine = socket.common.machine;
        let peer = socket.peer_machine();
        socket.receiver.buffer.drain(..bytes.len());
        self.update_window(id);

        let is_drained = self.net.tcp[id].unread() == 0;
        let position = Some(Position { stream, offset });
        let logged = self.record_transfer(machine, Activity::Receive, peer, position, &bytes);
        if let Some(message) = logged {
            message.is_all_that_arrived = is_drained;
        }
        Ok(bytes)
    }

    /// Advertises the receive window if a read has at least doubled it, as Linux does.
    fn update_window(&mut self, id: usize) {
        let socket = &self.net.tcp[id];
        let Receiver { next, window_end, finished, .. } = socket.receiver;
        let advertised = window_end.saturating_sub(next);
        let available = socket.window_end().saturating_sub(next);
        if available > 0 && available >= 2 * advertised && !finished && !socket.is_closed() {
            self.send_segment(id, Content::Ack);
        }
    }
}
