//! The calls that bind, connect and close a TCP socket.
//!
//! Their errors are those of Linux, with which `tests/conformance` compares them. None waits, so a
//! blocking call is repeated when its socket's file is notified.

use super::output::{Content, Flow};
use super::{Phase, Receiver, Sender, State, Tcp};
use crate::errno::{Errno, fail};
use crate::id::Id;
use crate::net::inet::{Binding, is_group, overlap};
use crate::net::options::Opt;
use crate::net::socket::Shutdown;
use crate::readiness::ANY;
use crate::scheduler::Channel;
use crate::state::Kernel;
use std::collections::VecDeque;
use std::net::SocketAddr;

impl Kernel {
    /// Returns whether another socket keeps this one from using an address.
    fn tcp_conflicts(&self, id: usize, binding: &Binding) -> bool {
        let common = &self.net.tcp[id].common;
        let holders = self.net.tcp_ports.holders(common.machine, binding.address.port());
        holders.filter(|other| *other != id).any(|other| {
            let other = &self.net.tcp[other];
            let both =
                |option| common.options.is_set(option) && other.common.options.is_set(option);
            // `SO_REUSEADDR` cannot take the address of a listener, but `SO_REUSEPORT` can.
            let shared =
                both(Opt::SO_REUSEADDR) && !other.is_listening() || both(Opt::SO_REUSEPORT);
            !shared && overlap((binding, common), (&other.binding, &other.common))
        })
    }

    /// Takes the port of `binding`, or an ephemeral one if that is 0.
    fn tcp_take_port(&mut self, id: usize, mut binding: Binding) -> Result<(), Errno> {
        let machine = self.net.tcp[id].common.machine;
        let port = match binding.address.port() {
            // Pick a port that no other socket holds.
            0 => self.net.tcp_ports.ephemeral(machine, |_holder| false),
            _ if self.tcp_conflicts(id, &binding) => None,
            port => Some(port),
        };
        self.net.tcp_ports.hold(machine, id, &mut binding, port.ok_or(Errno(libc::EADDRINUSE))?);
        self.net.tcp[id].binding = binding;
        Ok(())
    }

    pub(in crate::net) fn tcp_bind(&mut self, id: usize, address: SocketAddr) -> Result<(), Errno> {
        let socket = &self.net.tcp[id];
        self.check_local(&socket.common, address.ip())?;
        if socket.state != State::Closed || socket.binding.holds_port() {
            return fail(libc::EINVAL);
        }

        // With this option, `connect` chooses the port.
        if address.port() == 0 && socket.common.options.is_set(Opt::IP_BIND_ADDRESS_NO_PORT) {
            self.net.tcp[id].binding = Binding::to(address);
            return Ok(());
        }
        self.tcp_take_port(id, Binding::to(address))
    }

    pub(in crate::net) fn tcp_listen(&mut self, id: usize, backlog: usize) -> Result<(), Errno> {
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

    /// Takes the oldest connection of a listener. Returns its socket and the peer's address.
    pub(in crate::net) fn tcp_accept(&mut self, id: usize) -> Result<(usize, SocketAddr), Errno> {
        let listener = &mut self.net.tcp[id];
        if !listener.is_listening() {
            return fail(libc::EINVAL);
        }
        let child = listener.pending.pop_front().ok_or(Errno(libc::EAGAIN))?;
        let flow = self.net.tcp[child].flow.ok_or(Errno(libc::ECONNABORTED))?;
        Ok((child, flow.remote))
    }

    /// Handles a `connect` that does not block. The first call starts the handshake and fails with
    /// `EINPROGRESS`. Later calls report how far the handshake has come.
    pub(in crate::net) fn tcp_connect(&mut self, id: usize, to: SocketAddr) -> Result<(), Errno> {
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

    /// Chooses the local address, registers a new connection, and sends its SYN.
    fn start_connection(&mut self, id: usize, to: SocketAddr) -> Result<(), Errno> {
        let Tcp { common, binding, .. } = &self.net.tcp[id];
        if is_group(to.ip()) {
            return fail(libc::ENETUNREACH);
        }

        let machine = common.machine;
        let mut binding = *binding;
        let route = self.route(common, binding.address.ip(), to)?;
        binding.address.set_ip(route.source);
        if !binding.holds_port() {
            let expiring = |holder: usize| self.net.tcp[holder].state == State::TimeWait;
            let port = self.net.tcp_ports.ephemeral(machine, expiring);
            let port = port.ok_or(Errno(libc::EADDRNOTAVAIL))?;
            self.net.tcp_ports.hold(machine, id, &mut binding, port);
        }

        // A new connection can replace one with the same addresses only in `TIME-WAIT`.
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
        socket.state = State::SynSent;
        socket.phase = Phase::Connecting;
        socket.binding = binding;
        socket.common.error = None;

        self.send_segment(id, Content::Syn);
        self.restart_timer(id);
        Ok(())
    }

    /// Stops listening or aborts the connection, and makes the socket usable again.
    pub(in crate::net) fn tcp_disconnect(&mut self, id: usize) {
        let socket = &mut self.net.tcp[id];
        let needs_reset = socket.needs_reset();
        let state = socket.state;
        if state == State::Listen {
            let key = (socket.common.machine, socket.binding.address.port());
            let pending = std::mem::take(&mut socket.pending);
            self.net.connections.listeners.entry(key).or_default().retain(|other| *other != id);
            for child in pending {
                self.tcp_disconnect(child);
            }
        } else if needs_reset {
            self.note_closing(id, "resets");
            self.send_segment(id, Content::Reset);
        }

        let aborted = needs_reset || state == State::SynSent;
        self.end_connection(id, aborted.then_some(libc::ECONNRESET));

        let socket = &mut self.net.tcp[id];
        socket.binding.address.set_ip(socket.binding.requested.ip());
        socket.phase = Phase::Unconnected;
        socket.common.shutdown = Shutdown::default();
        socket.sender = Sender::default();
        socket.receiver = Receiver::default();
    }

    /// Moves a socket to the closed state. What it has received can still be read, and its next
    /// call reports `error`.
    pub(super) fn end_connection(&mut self, id: usize, error: Option<i32>) {
        self.shorten_stall(id);
        self.stop_timers(id);
        let socket = &mut self.net.tcp[id];
        let machine = socket.common.machine;
        let old = std::mem::replace(&mut socket.state, State::Closed);
        if !matches!(old, State::Closed | State::Listen)
            && let Some(flow) = socket.flow
        {
            self.net.connections.sockets.remove(&(machine, flow.local, flow.remote));
            if flow.initiator {
                self.net.connections.http.forget(flow.number);
            }
        }

        // A port that the program has named stays bound until it closes the descriptor.
        let ephemeral = socket.binding.requested.port() == 0;
        if ephemeral && old != State::Closed || socket.common.file.is_none() {
            self.net.tcp_ports.release(machine, &mut socket.binding);
        }

        socket.sender.buffer = VecDeque::new();
        socket.sender.corked = 0;
        socket.common.shutdown = Shutdown::BOTH;
        socket.common.error = error.map(Errno).or(socket.common.error);
        let file = socket.common.file;
        self.wake_all(Channel::Linger);
        self.notify(file, ANY);
    }

    pub(in crate::net) fn tcp_shutdown(&mut self, id: usize, how: Shutdown) -> Result<(), Errno> {
        let socket = &mut self.net.tcp[id];
        let file = socket.common.file;
        let closed = socket.is_closed();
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
    pub(super) fn finish_sending(&mut self, id: usize) {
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

    /// Handles the close of a socket's last descriptor.
    pub(in crate::net) fn tcp_close(&mut self, id: usize) {
        self.shorten_stall(id);
        let socket = &mut self.net.tcp[id];
        // Unread data, or `SO_LINGER` with a timeout of 0, makes Linux send a reset and no FIN.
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
        let sockets = self.net.connections.sockets.iter();
        let sockets = sockets.filter(|((owner, ..), _)| *owner == machine);
        for id in sockets.map(|(_, id)| *id).collect::<Vec<_>>() {
            self.end_connection(id, Some(libc::ECONNRESET));
        }
    }
}
