//! Handles incoming TCP segments.
//!
//! The transitions are those of RFC 9293, section 3.10.7, with the errors that Linux reports. A
//! connection's number stands in for its initial sequence numbers, so a segment belongs to a socket
//! only if both its addresses and that number match.

use super::output::{Content, Flow, Segment};
use super::{Phase, State, Tcp};
use crate::id::Id;
use crate::net::options::Opt;
use crate::readiness::{ANY, READABLE, WRITABLE};
use crate::scheduler::Channel;
use crate::state::Kernel;

impl Kernel {
    /// Hands a segment to its socket, starts a connection for it, or refuses it.
    pub(in crate::net) fn on_segment(&mut self, from: Id, here: Id, segment: Segment) {
        let flow = segment.flow.reversed(from);
        // The machine may have moved to another address.
        if !self.is_local(here, flow.local.ip()) {
            return;
        }

        let known = self.net.connections.sockets.get(&(here, flow.local, flow.remote)).copied();
        let number = known.and_then(|id| self.net.tcp[id].flow).map(|flow| flow.number);
        match (known, &segment.content) {
            (Some(id), _) if number == Some(flow.number) => self.on_own_segment(id, segment),
            // A reset is never answered, or two machines would exchange resets forever.
            (_, Content::Reset) => {}
            (None, Content::Syn) => self.on_syn(here, flow, segment.window_end),
            // The peer has forgotten the old connection, and is reusing its addresses.
            (Some(old), Content::Syn) if number < Some(flow.number) => {
                self.end_connection(old, Some(libc::ECONNRESET));
                self.on_syn(here, flow, segment.window_end);
            }
            _ => self.refuse(here, flow),
        }
    }

    /// Returns the listener with the most specific address. `SO_REUSEPORT` allows several, among
    /// which the remote address decides.
    fn find_listener(&self, here: Id, flow: Flow) -> Option<usize> {
        let rank = |id: &usize| {
            let Tcp { binding, common, .. } = &self.net.tcp[*id];
            binding.accepts(common, flow.local.ip()).then(|| binding.specificity(common))
        };
        let listeners = self.net.connections.listeners.get(&(here, flow.local.port()))?;
        let best = listeners.iter().filter_map(rank).max()?;
        let group: Vec<_> = listeners.iter().copied().filter(|id| rank(id) == Some(best)).collect();
        self.balance(&group, flow.remote)
    }

    /// Creates the accepting end of a connection, and answers with a SYN-ACK.
    fn on_syn(&mut self, here: Id, flow: Flow, window_end: u64) {
        if self.is_name_server(flow.local) {
            return self.accept_resolver(here, flow, window_end);
        }
        let Some(listener) = self.find_listener(here, flow) else {
            self.note_unreachable_listener(here, flow);
            return self.refuse(here, flow);
        };

        let parent = &self.net.tcp[listener];
        // Linux ignores a SYN while the accept queue is full, so the peer sends it again.
        if parent.pending.len() > parent.backlog {
            return;
        }

        let id = self.net.tcp.len();
        let mut child = Tcp::new(parent.common.child());
        child.common.options = parent.common.options.clone();
        child.state = State::SynReceived;
        child.phase = Phase::Connected;
        child.flow = Some(flow);
        child.listener = Some(listener);
        child.sender.window_end = window_end;
        child.small_buffers = self.small_buffers(here, flow.peer);
        child.binding.address = flow.local;
        child.binding.requested.set_ip(parent.binding.requested.ip());

        self.net.tcp_ports.hold(here, id, &mut child.binding, flow.local.port());
        self.net.tcp.push(child);
        self.net.connections.sockets.insert((here, flow.local, flow.remote), id);
        self.send_segment(id, Content::SynAck);
        self.restart_timer(id);
    }

    /// Notes for the report that another machine is refused although its port has a listener, as
    /// when a server listens only on 127.0.0.1.
    fn note_unreachable_listener(&mut self, here: Id, flow: Flow) {
        let port = (here, flow.local.port());
        let listeners = self.net.connections.listeners.get(&port);
        let listens = listeners.is_some_and(|listeners| !listeners.is_empty());
        if listens && flow.remote.ip() != flow.local.ip() && !flow.remote.ip().is_loopback() {
            self.net.unreachable_listener.get_or_insert(port);
        }
    }

    /// Handles a segment of a socket's connection: first a reset or the handshake, then its
    /// acknowledgement, and then its data.
    fn on_own_segment(&mut self, id: usize, segment: Segment) {
        let socket = &mut self.net.tcp[id];
        socket.timers.heard_from_peer(self.now);
        match (socket.state, &segment.content) {
            (State::SynSent, Content::Reset | Content::Syn) => {
                return self.end_connection(id, Some(libc::ECONNREFUSED));
            }
            // After the peer's FIN, Linux reports a reset as a broken pipe.
            (State::CloseWait, Content::Reset) => {
                return self.end_connection(id, Some(libc::EPIPE));
            }
            (_, Content::Reset) => return self.end_connection(id, Some(libc::ECONNRESET)),
            // The peer has repeated its SYN, so the SYN-ACK may have been lost.
            (State::SynReceived, Content::Syn) => return self.send_segment(id, Content::SynAck),
            (State::SynSent, Content::SynAck) => self.establish(id),
            (State::SynSent, _) | (_, Content::Syn) => return,
            // Under `TCP_DEFER_ACCEPT`, the handshake ends only with the first data.
            (State::SynReceived, Content::Ack | Content::Probe) if socket.is_deferred() => return,
            (State::SynReceived, _) => {
                if !self.enqueue_connection(id) {
                    return;
                }
                // These inherited options apply only to a listener.
                let options = &mut self.net.tcp[id].common.options;
                options.reset(Opt::TCP_DEFER_ACCEPT);
                options.reset(Opt::TCP_FASTOPEN);
                self.establish(id);
                self.after_accept(id);
            }
            _ => {}
        }

        self.on_acknowledgement(id, segment.acknowledged, segment.window_end);
        if self.net.tcp[id].state == State::Closed {
            return;
        }

        let is_broken = self.is_broken(&segment);
        match segment.content {
            // Data before this segment is missing, and a broken connection never retransmits it.
            Content::Data { sequence, .. }
                if is_broken && sequence > self.net.tcp[id].receiver.next =>
            {
                self.end_connection(id, Some(libc::ECONNRESET));
            }
            Content::Data { sequence, bytes, fin } => self.on_data(id, sequence, &bytes, fin),
            Content::SynAck | Content::Probe => self.send_segment(id, Content::Ack),
            Content::Syn | Content::Ack | Content::Reset => {}
        }
    }

    /// Hands a connection to its listener at the end of the handshake, if the listener can take it.
    fn enqueue_connection(&mut self, id: usize) -> bool {
        let listener = self.net.tcp[id].listener.map(|listener| &mut self.net.tcp[listener]);
        let Some(listener) = listener.filter(|listener| listener.is_listening()) else {
            self.tcp_disconnect(id);
            return false;
        };
        if listener.pending.len() > listener.backlog {
            return false;
        }
        listener.pending.push_back(id);
        let file = listener.common.file;
        self.notify(file, READABLE);
        true
    }

    fn establish(&mut self, id: usize) {
        self.net.tcp[id].state = State::Established;
        self.restart_timer(id);
        self.restart_keepalive(id);
        self.notify(self.net.tcp[id].common.file, ANY);
    }

    /// Frees the acknowledged bytes, moves the peer's window, and sends what then fits into it.
    fn on_acknowledgement(&mut self, id: usize, acknowledged: u64, window_end: u64) {
        let socket = &mut self.net.tcp[id];
        let was_writable = socket.is_writable();
        let sender = &mut socket.sender;
        let count = acknowledged.saturating_sub(sender.acknowledged);
        if count == 0 && window_end <= sender.window_end {
            return;
        }

        // With nothing in flight, any running timer is the one that probes a closed window.
        let was_probing = sender.next == sender.acknowledged;
        sender.buffer.drain(..sender.buffer.len().min(count as usize));
        sender.acknowledged += count;
        sender.next = sender.next.max(sender.acknowledged);
        sender.window_end = sender.window_end.max(window_end);

        let file = socket.common.file;
        // Whether the peer has acknowledged this end's FIN.
        let finished = sender.fin.is_some_and(|fin| acknowledged > fin);
        if finished {
            self.wake_all(Channel::Linger);
        }
        let socket = &mut self.net.tcp[id];
        match socket.state {
            State::LastAck if finished => return self.end_connection(id, None),
            State::Closing if finished => return self.enter_time_wait(id),
            State::FinWait1 if finished => {
                socket.state = State::FinWait2;
                self.notify(file, ANY);
            }
            _ if !was_writable && socket.is_writable() => self.notify(file, WRITABLE),
            _ => {}
        }
        if count > 0 || was_probing {
            self.restart_timer(id);
        }

        // Unlike a cork, `MSG_MORE` holds data back only until the next acknowledgement.
        let socket = &mut self.net.tcp[id];
        if count > 0 && !socket.common.options.is_set(Opt::TCP_CORK) {
            socket.sender.corked = 0;
        }

        // Under `TCP_NOTSENT_LOWAT`, sending also makes room.
        let was_writable = socket.is_writable();
        self.send_queued(id);
        if !was_writable && self.net.tcp[id].is_writable() {
            self.notify(file, WRITABLE);
        }
    }

    fn on_data(&mut self, id: usize, sequence: u64, bytes: &[u8], fin: bool) {
        let socket = &mut self.net.tcp[id];
        // Drop a segment that follows a gap, and skip any bytes that were already received.
        let seen = socket.receiver.next.checked_sub(sequence);
        let Some(new) = seen.and_then(|seen| bytes.get(seen as usize..)) else {
            return self.send_segment(id, Content::Ack);
        };

        // Nobody will read new data after a `close`, so the peer must learn that it is lost.
        let finishing = matches!(socket.state, State::FinWait1 | State::FinWait2);
        if finishing && socket.common.shutdown.read && !new.is_empty() {
            self.send_segment(id, Content::Reset);
            return self.end_connection(id, Some(libc::ECONNRESET));
        }

        socket.receiver.buffer.extend(new);
        socket.receiver.is_unanswered |= !new.is_empty();
        socket.receiver.next += new.len() as u64 + u64::from(fin);
        let file = socket.common.file;
        self.send_segment(id, Content::Ack);
        if fin {
            self.on_fin(id);
        } else if !new.is_empty() && self.net.tcp[id].is_readable() {
            self.notify(file, READABLE);
        }
        self.serve_queries(id);
    }

    fn on_fin(&mut self, id: usize) {
        let socket = &mut self.net.tcp[id];
        socket.receiver.finished = true;
        socket.common.shutdown.read = true;
        socket.state = match socket.state {
            State::Established => State::CloseWait,
            State::FinWait1 => State::Closing,
            _ => return self.enter_time_wait(id),
        };
        let file = socket.common.file;
        self.notify(file, ANY);
    }

    /// Closes a socket, and leaves behind a hidden `TIME-WAIT` socket, which holds the port and
    /// acknowledges a repeated FIN.
    fn enter_time_wait(&mut self, id: usize) {
        self.end_connection(id, None);
        let socket = &self.net.tcp[id];
        let Some(flow) = socket.flow else { return };
        let here = socket.common.machine;

        let remnant_id = self.net.tcp.len();
        let mut remnant = Tcp::new(socket.common.child());
        remnant.common.options = socket.common.options.clone();
        remnant.state = State::TimeWait;
        remnant.flow = Some(flow);
        remnant.sender.acknowledged = socket.sender.acknowledged;
        remnant.sender.window_end = u64::MAX;
        remnant.receiver.next = socket.receiver.next;
        remnant.binding.address = flow.local;

        self.net.tcp_ports.hold(here, remnant_id, &mut remnant.binding, flow.local.port());
        self.net.tcp.push(remnant);
        self.net.connections.sockets.insert((here, flow.local, flow.remote), remnant_id);
        self.restart_timer(remnant_id);
    }
}
