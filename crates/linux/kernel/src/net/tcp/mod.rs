//! TCP sockets, and the calls that programs make on them.
//!
//! This is a small TCP, with Linux's states, timeouts and errors. It has sequence numbers,
//! acknowledgements and a receive window, but no congestion control. The maximum segment size
//! matters only to a cork.

mod abandoned;
mod answers;
mod breaks;
mod buffers;
mod info;
mod input;
mod name_server;
mod output;
mod stall;
mod timers;

pub use abandoned::Abandoned;
pub use answers::{Answer, HttpLink};
pub use breaks::Closing;
pub(super) use output::Segment;
pub(crate) use timers::round_deferral;

use super::inet::{Binding, is_group, overlap};
use super::options::Opt;
use super::socket::{Common, Read, Shutdown};
use crate::errno::{Errno, fail};
use crate::id::Id;
use crate::log::Activity;
use crate::payload::Payload;
use crate::readiness::{ANY, Events, HUP, READABLE, WRITABLE, when};
use crate::scheduler::Channel;
use crate::state::Kernel;
use node::Map;
use output::{Content, Flow};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use timers::Timers;
use world::parts::Breakage;

/// The size of a full segment between machines, and at the start of a loopback connection.
const SEGMENT: usize = 1448;
const LOOPBACK_SEGMENT: usize = 32 << 10;
/// The bytes of each segment that TCP's timestamp option takes.
const TIMESTAMP_LEN: usize = 12;
/// The most bytes that Linux queues before it checks `TCP_NOTSENT_LOWAT` again.
const BURST: usize = 64 << 10;

/// The states of RFC 9293.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Closed,
    Listen,
    SynSent,
    SynReceived,
    Established,
    FinWait1,
    FinWait2,
    CloseWait,
    Closing,
    LastAck,
    TimeWait,
}

/// The progress of `connect`, as the program has seen it. This lags behind [`State`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Unconnected,
    Connecting,
    Connected,
    /// It was shut down after a failed attempt, and cannot be used again.
    Abandoned,
}

pub(super) struct Tcp {
    pub(super) common: Common,
    pub(super) binding: Binding,
    state: State,
    phase: Phase,
    /// The current or last connection.
    flow: Option<Flow>,
    sender: Sender,
    receiver: Receiver,
    timers: Timers,
    /// A listener's accept queue. It is full once it holds more than `backlog` connections.
    pending: VecDeque<usize>,
    backlog: usize,
    /// The listener that created this socket.
    listener: Option<usize>,
    /// The number of replies that it has yet to send, if it is the name server's.
    owed_replies: Option<u32>,
    /// The fault that has made its buffers small, and whether the log shows that one was full.
    small_buffers: Option<u32>,
    has_filled_buffer: bool,
}

/// The outgoing stream. Sequence numbers start at 0, and the FIN takes one.
#[derive(Default)]
struct Sender {
    /// The bytes from `acknowledged` on.
    buffer: VecDeque<u8>,
    acknowledged: u64,
    next: u64,
    /// The sequence number at which the peer's window ends.
    window_end: u64,
    /// The sequence number of the FIN, once the stream has been shut down.
    fin: Option<u64>,
    /// The number of bytes at the end of the buffer that a cork or `MSG_MORE` holds back.
    corked: usize,
}

/// The incoming stream.
#[derive(Default)]
struct Receiver {
    buffer: VecDeque<u8>,
    next: u64,
    /// The end of the window that was last advertised.
    window_end: u64,
    finished: bool,
    /// Whether data has arrived since the program last sent any.
    is_unanswered: bool,
}

#[derive(Default)]
pub(super) struct Connections {
    /// The socket for each machine, local address and remote address.
    sockets: BTreeMap<(Id, SocketAddr, SocketAddr), usize>,
    /// The sockets that listen on each port of each machine.
    listeners: Map<(Id, u16), Vec<usize>>,
    /// For each connection and direction, the time at which its last segment arrives.
    arrivals: Vec<[u64; 2]>,
    /// The connections that a fault has broken.
    broken: Map<usize, Breakage>,
    stalled: Option<stall::Stalled>,
    http: answers::Http,
}

impl Connections {
    /// Returns the number of connections so far.
    pub(super) fn count(&self) -> usize {
        self.arrivals.len()
    }
}

/// Copies at most `limit` bytes, after the first `skip`.
fn copy(buffer: &VecDeque<u8>, skip: usize, limit: usize) -> Vec<u8> {
    let (front, back) = buffer.as_slices();
    let end = buffer.len().min(skip.saturating_add(limit));
    let in_front = skip.min(front.len())..end.min(front.len());
    let in_back = skip.saturating_sub(front.len())..end.saturating_sub(front.len());
    [&front[in_front], &back[in_back]].concat()
}

impl Tcp {
    pub(super) fn new(common: Common) -> Self {
        Self {
            binding: Binding::new(common.family),
            common,
            state: State::Closed,
            phase: Phase::Unconnected,
            flow: None,
            sender: Sender::default(),
            receiver: Receiver::default(),
            timers: Timers::default(),
            pending: VecDeque::new(),
            backlog: 0,
            listener: None,
            owed_replies: None,
            small_buffers: None,
            has_filled_buffer: false,
        }
    }

    pub(super) fn is_listening(&self) -> bool {
        self.state == State::Listen
    }

    fn is_closed(&self) -> bool {
        self.state == State::Closed
    }

    pub(super) fn peer(&self) -> Option<SocketAddr> {
        let connected = !self.is_closed() && !matches!(self.state, State::Listen | State::SynSent);
        self.flow.filter(|_| connected).map(|flow| flow.remote)
    }

    pub(super) fn unread(&self) -> usize {
        self.receiver.buffer.len()
    }

    fn peer_machine(&self) -> Option<Id> {
        self.flow.and_then(|flow| flow.peer)
    }

    fn is_loopback(&self) -> bool {
        self.peer_machine() == Some(self.common.machine)
    }

    fn segment_size(&self) -> usize {
        let full = if self.is_loopback() { LOOPBACK_SEGMENT } else { SEGMENT };
        match self.common.options.get(Opt::TCP_MAXSEG) as usize {
            0 => full,
            limit => full.min(limit - TIMESTAMP_LEN),
        }
    }

    pub(super) fn unacknowledged(&self) -> usize {
        self.sender.buffer.len()
    }

    fn unsent(&self) -> usize {
        let in_flight = self.sender.next.saturating_sub(self.sender.acknowledged);
        self.unacknowledged().saturating_sub(in_flight as usize)
    }

    /// Returns `TCP_NOTSENT_LOWAT`, if it is set.
    fn unsent_limit(&self) -> Option<usize> {
        Some(self.common.options.get(Opt::TCP_NOTSENT_LOWAT) as u32 as usize)
            .filter(|limit| *limit > 0)
    }

    /// Returns the number of bytes that a send can queue now.
    fn send_room(&self) -> usize {
        let below = |limit: usize| limit.saturating_sub(self.unsent()).next_multiple_of(BURST);
        self.buffer_room().min(self.unsent_limit().map_or(usize::MAX, below))
    }

    fn is_readable(&self) -> bool {
        self.unread() >= self.low_water_mark().min(self.receive_capacity() as usize / 2)
    }

    /// Returns the sequence number up to which the receive buffer has room.
    fn window_end(&self) -> u64 {
        self.receiver.next - self.unread() as u64 + self.receive_capacity()
    }

    /// Returns whether a third of the send buffer is free, which is when Linux wakes writers.
    fn is_writable(&self) -> bool {
        self.buffer_room() >= self.unacknowledged() / 2
            && self.unsent_limit().is_none_or(|limit| 2 * self.unsent() < limit)
    }

    pub(super) fn readiness(&self) -> Events {
        match self.state {
            State::Listen => when(!self.pending.is_empty(), READABLE),
            State::SynSent => self.common.readiness(),
            _ => {
                self.common.readiness()
                    | when(self.is_closed(), HUP)
                    | when(self.is_readable(), READABLE)
                    | when(self.common.shutdown.write || self.is_writable(), WRITABLE)
            }
        }
    }

    /// Returns whether aborting the connection sends a reset to the peer.
    fn needs_reset(&self) -> bool {
        use State::*;
        matches!(self.state, SynReceived | Established | FinWait1 | FinWait2 | CloseWait)
            || matches!(self.state, Closing | LastAck) && !self.sender.buffer.is_empty()
    }
}

impl Kernel {
    /// Returns whether another socket keeps this one from using an address.
    fn tcp_conflicts(&self, id: usize, binding: &Binding) -> bool {
        let common = &self.net.tcp[id].common;
        let holders = self.net.tcp_ports.holders(common.machine, binding.address.port());
        holders.filter(|other| *other != id).any(|other| {
            let other = &self.net.tcp[other];
            let both =
                |option| common.options.is_set(option) && other.common.options.is_set(option);
            let shared =
                both(Opt::SO_REUSEADDR) && !other.is_listening() || both(Opt::SO_REUSEPORT);
            !shared && overlap((binding, common), (&other.binding, &other.common))
        })
    }

    /// Takes the port of `binding`, or an ephemeral one if that is 0.
    fn tcp_take_port(&mut self, id: usize, mut binding: Binding) -> Result<(), Errno> {
        let machine = self.net.tcp[id].common.machine;
        let port = match binding.address.port() {
            0 => self.net.tcp_ports.ephemeral(machine, |_| false),
            port => Some(port).filter(|_| !self.tcp_conflicts(id, &binding)),
        };
        self.net.tcp_ports.hold(machine, id, &mut binding, port.ok_or(Errno(libc::EADDRINUSE))?);
        self.net.tcp[id].binding = binding;
        Ok(())
    }

    pub(super) fn tcp_bind(&mut self, id: usize, address: SocketAddr) -> Result<(), Errno> {
        let socket = &self.net.tcp[id];
        self.check_local(&socket.common, address.ip())?;
        if socket.state != State::Closed || socket.binding.holds_port() {
            return fail(libc::EINVAL);
        }
        if address.port() == 0 && socket.common.options.is_set(Opt::IP_BIND_ADDRESS_NO_PORT) {
            self.net.tcp[id].binding = Binding::to(address);
            return Ok(());
        }
        self.tcp_take_port(id, Binding::to(address))
    }

    pub(super) fn tcp_listen(&mut self, id: usize, backlog: usize) -> Result<(), Errno> {
        let socket = &mut self.net.tcp[id];
        if socket.phase != Phase::Unconnected {
            return fail(libc::EINVAL);
        }
        socket.backlog = backlog;
        if socket.is_listening() {
            return Ok(());
        }
        let mut binding = socket.binding;
        if !binding.holds_port() {
            binding.address.set_port(0);
            self.tcp_take_port(id, binding)?;
        } else if self.tcp_conflicts(id, &binding) {
            return fail(libc::EADDRINUSE);
        }
        let socket = &mut self.net.tcp[id];
        socket.state = State::Listen;
        let key = (socket.common.machine, socket.binding.address.port());
        self.net.connections.listeners.entry(key).or_default().push(id);
        Ok(())
    }

    pub(super) fn tcp_accept(&mut self, id: usize) -> Result<(usize, SocketAddr), Errno> {
        let listener = &mut self.net.tcp[id];
        if !listener.is_listening() {
            return fail(libc::EINVAL);
        }
        let child = listener.pending.pop_front().ok_or(Errno(libc::EAGAIN))?;
        let flow = self.net.tcp[child].flow.ok_or(Errno(libc::ECONNABORTED))?;
        Ok((child, flow.remote))
    }

    pub(super) fn tcp_connect(&mut self, id: usize, to: SocketAddr) -> Result<(), Errno> {
        let socket = &mut self.net.tcp[id];
        match socket.phase {
            Phase::Abandoned => fail(libc::EINVAL),
            Phase::Connected => fail(libc::EISCONN),
            Phase::Unconnected if socket.is_listening() => fail(libc::EISCONN),
            Phase::Unconnected => self.start_connection(id, to).and(fail(libc::EINPROGRESS)),
            Phase::Connecting if socket.state == State::SynSent => fail(libc::EALREADY),
            Phase::Connecting if socket.is_closed() => {
                let error = socket.common.error.take().unwrap_or(Errno(libc::ECONNABORTED));
                self.tcp_disconnect(id);
                Err(error)
            }
            Phase::Connecting => {
                socket.phase = Phase::Connected;
                Ok(())
            }
        }
    }

    fn start_connection(&mut self, id: usize, to: SocketAddr) -> Result<(), Errno> {
        let Tcp { common, binding, .. } = &self.net.tcp[id];
        if is_group(to.ip()) {
            return fail(libc::ENETUNREACH);
        }
        let (machine, mut binding) = (common.machine, *binding);
        let route = self.route(common, binding.address.ip(), to)?;
        binding.address.set_ip(route.source);
        if !binding.holds_port() {
            let expiring = |holder: usize| self.net.tcp[holder].state == State::TimeWait;
            let port = self.net.tcp_ports.ephemeral(machine, expiring);
            let port = port.ok_or(Errno(libc::EADDRNOTAVAIL))?;
            self.net.tcp_ports.hold(machine, id, &mut binding, port);
        }
        let key = (machine, binding.address, route.destination);
        if let Some(&old) = self.net.connections.sockets.get(&key) {
            if self.net.tcp[old].state != State::TimeWait {
                return fail(libc::EADDRNOTAVAIL);
            }
            self.end_connection(old, None);
        }
        let connections = &mut self.net.connections;
        connections.sockets.insert(key, id);
        if route.machine != Some(machine) {
            connections.http.follow(connections.count());
        }
        connections.arrivals.push([0; 2]);
        self.net.tcp[id].small_buffers = self.small_buffers(machine, route.machine);
        let socket = &mut self.net.tcp[id];
        socket.flow = Some(Flow {
            number: self.net.connections.count() - 1,
            initiator: true,
            local: binding.address,
            remote: route.destination,
            peer: route.machine,
        });
        (socket.state, socket.phase) = (State::SynSent, Phase::Connecting);
        (socket.binding, socket.common.error) = (binding, None);
        self.send_segment(id, Content::Syn);
        self.restart_timer(id);
        Ok(())
    }

    /// Stops listening or aborts the connection, and makes the socket usable again.
    pub(super) fn tcp_disconnect(&mut self, id: usize) {
        let socket = &mut self.net.tcp[id];
        let (needs_reset, state) = (socket.needs_reset(), socket.state);
        if state == State::Listen {
            let key = (socket.common.machine, socket.binding.address.port());
            let pending = std::mem::take(&mut socket.pending);
            self.net.connections.listeners.entry(key).or_default().retain(|other| *other != id);
            pending.into_iter().for_each(|child| self.tcp_disconnect(child));
        } else if needs_reset {
            self.note_closing(id, "resets");
            self.send_segment(id, Content::Reset);
        }
        let aborted = needs_reset || state == State::SynSent;
        self.end_connection(id, aborted.then_some(libc::ECONNRESET));
        let socket = &mut self.net.tcp[id];
        socket.binding.address.set_ip(socket.binding.requested.ip());
        (socket.phase, socket.common.shutdown) = (Phase::Unconnected, Shutdown::default());
        (socket.sender, socket.receiver) = Default::default();
    }

    /// Moves a socket to the closed state. What it has received can still be read.
    fn end_connection(&mut self, id: usize, error: Option<i32>) {
        self.shorten_stall(id);
        self.stop_timers(id);
        let socket = &mut self.net.tcp[id];
        let machine = socket.common.machine;
        let old = std::mem::replace(&mut socket.state, State::Closed);
        if let Some(flow) = socket.flow.filter(|_| !matches!(old, State::Closed | State::Listen)) {
            self.net.connections.sockets.remove(&(machine, flow.local, flow.remote));
            if flow.initiator {
                self.net.connections.http.forget(flow.number);
            }
        }
        let ephemeral = socket.binding.requested.port() == 0;
        if ephemeral && old != State::Closed || socket.common.file.is_none() {
            self.net.tcp_ports.release(machine, &mut socket.binding);
        }
        (socket.sender.buffer, socket.sender.corked) = Default::default();
        socket.common.shutdown = Shutdown::BOTH;
        socket.common.error = error.map(Errno).or(socket.common.error);
        let file = socket.common.file;
        self.wake_all(Channel::Linger);
        self.notify(file, ANY);
    }

    pub(super) fn tcp_send(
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
        let position = Some((socket.flow.map_or(0, |flow| flow.stream(true)), offset));
        socket.sender.buffer.extend(&bytes);
        socket.receiver.is_unanswered = false;
        // A sender that runs out of room must not wait for its own cork.
        let corks =
            (has_more || socket.common.options.is_set(Opt::TCP_CORK)) && socket.is_writable();
        let partial = (socket.sender.corked + bytes.len()) % socket.segment_size();
        let was_corked =
            std::mem::replace(&mut socket.sender.corked, if corks { partial } else { 0 });
        if was_corked > socket.sender.corked {
            self.end_cork_timer(id);
        }
        let socket = &self.net.tcp[id];
        let (machine, peer) = (socket.common.machine, socket.peer_machine());
        if let Some((flow, peer)) = socket.flow.zip(peer) {
            self.tap((machine, peer), (flow.stream(true), flow.remote), &bytes);
        }
        self.record_transfer(machine, Activity::Send, peer, position, &bytes);
        self.before_send(id, &bytes);
        self.send_queued(id);
        Ok(bytes.len())
    }

    pub(super) fn tcp_receive(&mut self, id: usize, read: Read) -> Result<Vec<u8>, Errno> {
        self.note_full_window(id);
        let socket = &mut self.net.tcp[id];
        if socket.is_listening() {
            return fail(libc::ENOTCONN);
        }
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
        let unread = socket.receiver.buffer.len() as u64 + u64::from(socket.receiver.finished);
        let offset = socket.receiver.next.saturating_sub(unread);
        let offset = self.net.connections.http.logged_offset(socket.flow, offset);
        let position = Some((socket.flow.map_or(0, |flow| flow.stream(false)), offset));
        socket.receiver.buffer.drain(..bytes.len());
        let (machine, peer) = (socket.common.machine, socket.peer_machine());
        // Send a window update once the window would at least double.
        let Receiver { next, window_end, finished, .. } = socket.receiver;
        let (old, new) =
            (window_end.saturating_sub(next), socket.window_end().saturating_sub(next));
        if new > 0 && new >= 2 * old && !finished && !socket.is_closed() {
            self.send_segment(id, Content::Ack);
        }
        let is_all = self.net.tcp[id].unread() == 0;
        if let Some(message) =
            self.record_transfer(machine, Activity::Receive, peer, position, &bytes)
        {
            message.is_all_that_arrived = is_all;
        }
        Ok(bytes)
    }

    pub(super) fn tcp_shutdown(&mut self, id: usize, how: Shutdown) -> Result<(), Errno> {
        let socket = &mut self.net.tcp[id];
        let (file, closed) = (socket.common.file, socket.is_closed());
        if socket.phase == Phase::Connecting {
            socket.phase = if closed { Phase::Abandoned } else { Phase::Connected };
        }
        match socket.state {
            State::Listen if !how.read => {}
            State::Listen | State::SynSent => self.tcp_disconnect(id),
            _ => {
                socket.common.shutdown.add(how);
                if how.write {
                    self.finish_sending(id);
                }
            }
        }
        self.notify(file, ANY);
        if closed { fail(libc::ENOTCONN) } else { Ok(()) }
    }

    /// Queues a FIN, unless one has been queued or there is no connection.
    fn finish_sending(&mut self, id: usize) {
        let socket = &mut self.net.tcp[id];
        socket.state = match socket.state {
            State::Established => State::FinWait1,
            State::CloseWait => State::LastAck,
            _ => return,
        };
        socket.sender.fin = Some(socket.sender.acknowledged + socket.sender.buffer.len() as u64);
        if std::mem::take(&mut socket.sender.corked) > 0 {
            self.end_cork_timer(id);
        }
        self.note_closing(id, "closes");
        self.send_answer_if_due(id);
        self.send_queued(id);
    }

    pub(super) fn tcp_close(&mut self, id: usize) {
        self.shorten_stall(id);
        let socket = &mut self.net.tcp[id];
        let aborts = socket.unread() > 0 || socket.common.options.linger == (true, 0);
        socket.common.shutdown = Shutdown::BOTH;
        socket.receiver.buffer = VecDeque::new();
        match socket.state {
            State::Closed | State::Listen | State::SynSent => self.tcp_disconnect(id),
            _ if aborts => self.tcp_disconnect(id),
            State::FinWait2 => self.restart_timer(id),
            _ => self.finish_sending(id),
        }
    }

    /// Returns whether a socket has been closed, and its peer has not acknowledged that yet.
    pub(crate) fn is_closing(&self, id: usize) -> bool {
        let Tcp { common, state, .. } = &self.net.tcp[id];
        common.file.is_none() && matches!(state, State::FinWait1 | State::Closing | State::LastAck)
    }

    /// Ends a machine's connections without telling their peers.
    pub(crate) fn forget_connections(&mut self, machine: Id) {
        let sockets = self.net.connections.sockets.iter().filter(|(key, _)| key.0 == machine);
        for id in sockets.map(|(_, id)| *id).collect::<Vec<_>>() {
            self.end_connection(id, Some(libc::ECONNRESET));
        }
    }
}
