//! What all sockets have in common, and the dispatch of operations to their protocols.

use super::Net;
use super::inet::canonical;
use super::netlink::{KERNEL, Netlink};
use super::options::{Opt, Options};
use super::tcp::Tcp;
use super::udp::Udp;
use super::unix::{Unix, UnixKey, UnixName};
use crate::descriptor::Kind;
use crate::errno::{Errno, fail};
use crate::id::{FileId, Id, Pid};
use crate::payload::Payload;
use crate::readiness::{ERR, Events, HUP, RDHUP, READABLE, when};
use crate::state::Kernel;
use std::net::{IpAddr, SocketAddr};

/// The longest backlog (`net.core.somaxconn`).
pub(crate) const SOMAXCONN: usize = 4096;

/// A socket's protocol, and its index among the sockets of that protocol.
#[derive(Clone, Copy)]
pub(crate) enum Socket {
    Tcp(usize),
    Udp(usize),
    Unix(usize),
    Netlink(usize),
}

pub(crate) struct Common {
    pub(crate) machine: Id,
    /// The process that created the socket, or that created its listener.
    pub(super) pid: Pid,
    /// An `AF_*` constant.
    pub(crate) family: i32,
    /// A `SOCK_*` constant.
    pub(crate) kind: i32,
    pub(crate) options: Options,
    /// The mode that `fchmod` sets. `bind` gives it to the name of a Unix socket.
    pub(crate) permissions: u32,
    /// The pending error, which is reported once.
    pub(crate) error: Option<Errno>,
    /// The socket's open file. `None` before the socket is accepted, and after it is closed.
    pub(super) file: Option<FileId>,
    pub(super) shutdown: Shutdown,
}

/// The directions that have been shut down.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Shutdown {
    pub(super) read: bool,
    pub(super) write: bool,
}

impl Shutdown {
    pub(super) const BOTH: Self = Self { read: true, write: true };

    pub(super) fn add(&mut self, other: Self) {
        self.read |= other.read;
        self.write |= other.write;
    }
}

impl Common {
    fn new(machine: Id, pid: Pid, family: i32, kind: i32) -> Self {
        let (options, shutdown) = Default::default();
        let permissions = 0o777;
        Self { machine, pid, family, kind, options, permissions, error: None, file: None, shutdown }
    }

    /// Returns the state for a socket that this one accepts.
    pub(super) fn child(&self) -> Self {
        Self::new(self.machine, self.pid, self.family, self.kind)
    }

    /// Fails with the pending error, if there is one, and clears it.
    pub(super) fn take_error(&mut self) -> Result<(), Errno> {
        self.error.take().map_or(Ok(()), Err)
    }

    /// Returns the events that do not depend on the protocol.
    pub(super) fn readiness(&self) -> Events {
        when(self.error.is_some(), ERR)
            | when(self.shutdown.read, READABLE | RDHUP)
            | when(self.shutdown == Shutdown::BOTH, HUP)
    }
}

/// A socket address.
#[derive(Clone)]
pub(crate) enum Address {
    /// `AF_UNSPEC`, which dissolves an association.
    Unspecified,
    Inet(SocketAddr),
    /// A Unix socket name, with its resolved key if it is a destination or is being bound.
    Unix(UnixName, Option<UnixKey>),
    Netlink {
        port: u32,
        groups: u32,
    },
}

impl Address {
    fn inet(&self) -> Result<SocketAddr, Errno> {
        match self {
            Self::Inet(address) => Ok(canonical(*address)),
            _ => fail(libc::EAFNOSUPPORT),
        }
    }

    fn unix_key(&self) -> Result<&UnixKey, Errno> {
        match self {
            Self::Unix(_, Some(key)) => Ok(key),
            _ => fail(libc::EINVAL),
        }
    }
}

/// The contents of control messages, and the other details of a send or a receive.
#[derive(Clone, Default)]
pub(crate) struct Ancillary {
    /// The source address of a sent datagram, or the destination address of a received one.
    pub(crate) local: Option<IpAddr>,
    /// The type of service of IPv4, and the traffic class of IPv6.
    pub(crate) tos: Option<u8>,
    pub(crate) class: Option<u8>,
    /// The time to live of IPv4, and the hop limit of IPv6.
    pub(crate) ttl: Option<u8>,
    pub(crate) hop_limit: Option<u8>,
    /// The time on the wall clock at which a datagram arrived.
    pub(crate) arrived: u64,
    /// The number of datagrams that the socket had dropped by then.
    pub(crate) drops: u32,
    /// The sending process, for `SCM_CREDENTIALS`.
    pub(crate) sender: Option<Pid>,
    /// Whether the send has `MSG_MORE`.
    pub(crate) has_more: bool,
    /// The size of the datagrams into which a send is split.
    pub(crate) segment_size: Option<u16>,
    /// The files that are passed with `SCM_RIGHTS`. A received message holds a reference to each,
    /// which must be released.
    pub(crate) rights: Vec<FileId>,
}

/// The parameters of a receive.
#[derive(Clone, Copy)]
pub(crate) struct Read {
    pub(crate) limit: usize,
    pub(crate) peek: bool,
    /// Whether the caller would wait for data.
    pub(crate) blocking: bool,
}

#[derive(Default)]
pub(crate) struct Received {
    /// The data: from a stream, at most the requested number of bytes, or else a whole datagram.
    pub(crate) bytes: Vec<u8>,
    pub(crate) from: Option<Address>,
    pub(crate) ancillary: Ancillary,
}

impl Net {
    pub(crate) fn common(&mut self, socket: Socket) -> &mut Common {
        match socket {
            Socket::Tcp(id) => &mut self.tcp[id].common,
            Socket::Udp(id) => &mut self.udp[id].common,
            Socket::Unix(id) => &mut self.unix[id].common,
            Socket::Netlink(id) => &mut self.netlink[id].common,
        }
    }

    /// Creates a socket that has no descriptor yet. The family and the type must be supported.
    pub(crate) fn create(&mut self, machine: Id, pid: Pid, family: i32, kind: i32) -> Socket {
        let mut common = Common::new(machine, pid, family, kind);
        if family == libc::AF_INET6 {
            common.options.store(Opt::IP_MULTICAST_ALL, 0);
        }
        if family == libc::AF_UNIX {
            self.unix.push(Unix::new(common));
            Socket::Unix(self.unix.len() - 1)
        } else if family == libc::AF_NETLINK {
            self.netlink.push(Netlink::new(common));
            Socket::Netlink(self.netlink.len() - 1)
        } else if kind == libc::SOCK_STREAM {
            self.tcp.push(Tcp::new(common));
            Socket::Tcp(self.tcp.len() - 1)
        } else {
            self.udp.push(Udp::new(common));
            Socket::Udp(self.udp.len() - 1)
        }
    }

    pub(crate) fn readiness(&mut self, socket: Socket) -> Events {
        match socket {
            Socket::Tcp(id) => self.tcp[id].readiness(),
            Socket::Udp(id) => self.udp[id].readiness(),
            Socket::Unix(id) => self.unix_readiness(id),
            Socket::Netlink(id) => self.netlink[id].readiness(),
        }
    }

    pub(crate) fn local_address(&self, socket: Socket) -> Address {
        match socket {
            Socket::Tcp(id) => Address::Inet(self.tcp[id].binding.address),
            Socket::Udp(id) => Address::Inet(self.udp[id].binding.address),
            Socket::Unix(id) => Address::Unix(self.unix[id].name.clone(), None),
            Socket::Netlink(id) => {
                Address::Netlink { port: self.netlink[id].port, groups: self.netlink[id].groups }
            }
        }
    }

    pub(crate) fn peer_address(&self, socket: Socket) -> Result<Address, Errno> {
        let address = match socket {
            Socket::Tcp(id) => self.tcp[id].peer().map(|peer| self.shown(peer)),
            Socket::Udp(id) => self.udp[id].peer.filter(|to| to.port() != 0).map(Address::Inet),
            Socket::Unix(id) => self.unix[id].peer.map(|id| self.local_address(Socket::Unix(id))),
            Socket::Netlink(_) => Some(KERNEL),
        };
        address.ok_or(Errno(libc::ENOTCONN))
    }

    /// Returns the address that a TCP socket reports for its peer.
    fn shown(&self, mut peer: SocketAddr) -> Address {
        self.shown_addresses.get(&peer.ip()).inspect(|shown| peer.set_ip(**shown));
        Address::Inet(peer)
    }

    /// Makes a machine draw its ephemeral TCP ports from another's sequence.
    pub(crate) fn share_ports(&mut self, machine: Id, other: Id) {
        self.tcp_ports.shared.insert(machine, other);
    }

    /// Returns whether a socket holds a port or a name.
    pub(crate) fn is_bound(&self, socket: Socket) -> bool {
        match socket {
            Socket::Tcp(id) => self.tcp[id].binding.holds_port(),
            Socket::Udp(id) => self.udp[id].binding.holds_port(),
            Socket::Unix(id) => self.unix[id].name != UnixName::Unnamed,
            Socket::Netlink(id) => self.netlink[id].port != 0,
        }
    }

    pub(crate) fn is_listening(&self, socket: Socket) -> bool {
        match socket {
            Socket::Tcp(id) => self.tcp[id].is_listening(),
            Socket::Udp(_) | Socket::Netlink(_) => false,
            Socket::Unix(id) => self.unix[id].backlog.is_some(),
        }
    }

    /// Returns what `FIONREAD` reports.
    pub(crate) fn unread(&self, socket: Socket) -> Result<usize, Errno> {
        match socket {
            _ if self.is_listening(socket) => fail(libc::EINVAL),
            Socket::Tcp(id) => Ok(self.tcp[id].unread()),
            Socket::Udp(id) => Ok(self.udp[id].unread()),
            Socket::Unix(id) => Ok(self.unix[id].unread()),
            Socket::Netlink(_) => fail(libc::ENOTTY),
        }
    }

    /// Returns what `SIOCOUTQ` reports.
    pub(crate) fn undelivered(&self, socket: Socket) -> Result<usize, Errno> {
        match socket {
            Socket::Tcp(_) if self.is_listening(socket) => fail(libc::EINVAL),
            Socket::Tcp(id) => Ok(self.tcp[id].unacknowledged()),
            Socket::Udp(id) => Ok(self.udp[id].unsent()),
            Socket::Unix(id) => Ok(self.unix[id].in_flight),
            Socket::Netlink(_) => fail(libc::ENOTTY),
        }
    }
}

impl Kernel {
    /// Gives a socket a descriptor. `flags` may have `SOCK_NONBLOCK` and `SOCK_CLOEXEC`.
    pub(crate) fn open_socket(&mut self, owner: Id, socket: Socket, flags: i32) -> i32 {
        let (fd, file) = self.descriptors.open(owner, Kind::Socket(socket), flags | libc::O_RDWR);
        self.net.common(socket).file = Some(file);
        fd
    }

    pub(crate) fn bind(&mut self, socket: Socket, address: &Address) -> Result<(), Errno> {
        match (socket, address) {
            (Socket::Tcp(id), _) => self.tcp_bind(id, address.inet()?),
            (Socket::Udp(id), _) => self.udp_bind(id, address.inet()?),
            (Socket::Unix(id), Address::Unix(name, key)) => self.unix_bind(id, name, key.as_ref()),
            (Socket::Netlink(id), &Address::Netlink { port, groups }) => {
                self.net.netlink_bind(id, port, groups)
            }
            (Socket::Unix(_) | Socket::Netlink(_), _) => fail(libc::EINVAL),
        }
    }

    pub(crate) fn listen(&mut self, socket: Socket, backlog: i32) -> Result<(), Errno> {
        let backlog = (backlog as u32 as usize).min(SOMAXCONN);
        match socket {
            Socket::Tcp(id) => self.tcp_listen(id, backlog),
            Socket::Udp(_) | Socket::Netlink(_) => fail(libc::EOPNOTSUPP),
            Socket::Unix(id) => self.unix_listen(id, backlog),
        }
    }

    /// Takes a listener's next connection, and returns it with the address of its peer.
    pub(crate) fn accept(
        &mut self,
        socket: Socket,
        blocking: bool,
    ) -> Result<(Socket, Address), Errno> {
        match socket {
            Socket::Tcp(id) => {
                self.tcp_accept(id).map(|(id, peer)| (Socket::Tcp(id), self.net.shown(peer)))
            }
            Socket::Udp(_) | Socket::Netlink(_) => fail(libc::EOPNOTSUPP),
            Socket::Unix(id) => {
                let accepted = Socket::Unix(self.unix_accept(id, blocking)?);
                Ok((accepted, self.net.peer_address(accepted)?))
            }
        }
    }

    /// Connects a socket. TCP fails with `EINPROGRESS`, and then `EALREADY`, until it has finished.
    pub(crate) fn connect(&mut self, socket: Socket, address: &Address) -> Result<(), Errno> {
        let result = match (socket, address) {
            (Socket::Tcp(id), Address::Unspecified) => {
                self.tcp_disconnect(id);
                Ok(())
            }
            (Socket::Tcp(id), _) => self.tcp_connect(id, address.inet()?),
            (Socket::Udp(id), Address::Unspecified) => {
                self.udp_disconnect(id);
                Ok(())
            }
            (Socket::Udp(id), _) => self.udp_connect(id, address.inet()?),
            (Socket::Unix(id), Address::Unspecified) => self.unix_connect(id, None),
            (Socket::Unix(id), _) => self.unix_connect(id, Some(address.unix_key()?)),
            (Socket::Netlink(id), _) => {
                self.net.netlink_port(id);
                Ok(())
            }
        };
        self.flush_loopback();
        result
    }

    /// Sends a datagram, or as much of a stream as fits.
    pub(crate) fn send(
        &mut self,
        socket: Socket,
        payload: Payload<'_>,
        to: Option<&Address>,
        ancillary: &Ancillary,
    ) -> Result<usize, Errno> {
        let result = match socket {
            Socket::Tcp(id) => self.tcp_send(id, payload, ancillary.has_more),
            Socket::Udp(id) => {
                self.udp_send(id, payload, to.map(Address::inet).transpose()?, ancillary)
            }
            Socket::Unix(id) => {
                let to = to.map(Address::unix_key).transpose()?;
                self.unix_send(id, payload, to, ancillary)
            }
            // Its requests are answered by the system call.
            Socket::Netlink(_) => fail(libc::EOPNOTSUPP),
        };
        self.flush_loopback();
        result
    }

    pub(crate) fn receive(&mut self, socket: Socket, read: Read) -> Result<Received, Errno> {
        let result = match socket {
            Socket::Tcp(id) => {
                self.tcp_receive(id, read).map(|bytes| Received { bytes, ..Received::default() })
            }
            Socket::Udp(id) => self.udp_receive(id, read),
            Socket::Unix(id) => self.unix_receive(id, read),
            Socket::Netlink(id) => self.net.netlink[id].receive(read),
        };
        self.flush_loopback();
        result
    }

    pub(crate) fn shutdown(&mut self, socket: Socket, how: i32) -> Result<(), Errno> {
        if !matches!(how, libc::SHUT_RD | libc::SHUT_WR | libc::SHUT_RDWR) {
            return fail(libc::EINVAL);
        }
        let how = Shutdown { read: how != libc::SHUT_WR, write: how != libc::SHUT_RD };
        let result = match socket {
            Socket::Tcp(id) => self.tcp_shutdown(id, how),
            Socket::Udp(id) => self.udp_shutdown(id, how),
            Socket::Unix(id) => {
                self.unix_shutdown(id, how);
                Ok(())
            }
            Socket::Netlink(_) => fail(libc::EOPNOTSUPP),
        };
        self.flush_loopback();
        result
    }

    /// Sends what a cork or `MSG_MORE` has held back.
    pub(crate) fn uncork(&mut self, socket: Socket) {
        match socket {
            Socket::Tcp(id) => self.tcp_uncork(id),
            // As on Linux, `setsockopt` does not report a failure to send.
            Socket::Udp(id) => drop(self.udp_uncork(id)),
            Socket::Unix(_) | Socket::Netlink(_) => {}
        }
        self.flush_loopback();
    }

    /// Handles the close of a socket's last descriptor.
    pub(crate) fn close_socket(&mut self, socket: Socket) {
        self.net.common(socket).file = None;
        match socket {
            Socket::Tcp(id) => self.tcp_close(id),
            Socket::Udp(id) => self.udp_close(id),
            Socket::Unix(id) => self.unix_close(id, false),
            Socket::Netlink(id) => self.net.netlink_close(id),
        }
        self.flush_loopback();
    }
}
