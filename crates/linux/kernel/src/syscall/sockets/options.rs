//! `getsockopt` and `setsockopt`. The table in `net::options` has the decision for each option.

use super::{Credentials, Open, address, encoded, with_socket};
use crate::errno::{Errno, SysResult, fail, unsupported};
use crate::memory::{Addr, Plain, SECOND, Timeval, plain};
use crate::net::options::Opt::{self, *};
use crate::net::options::{DEFAULT_BUFFER, Decision, Options};
use crate::net::{Address, ETHERNET_MTU, LOOPBACK_MTU, SOMAXCONN, Socket, round_deferral};
use crate::readiness::{READABLE, WRITABLE};
use crate::syscall::Call;
use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET};
use std::net::{IpAddr, Ipv4Addr};

/// The smallest send and receive buffers that Linux allows.
const MIN_SEND_BUFFER: usize = 4608;
const MIN_RECEIVE_BUFFER: usize = 2304;
/// The size to which Linux may grow TCP's receive buffer (`net.ipv4.tcp_rmem`).
const MAX_TCP_RECEIVE_BUFFER: usize = 6 << 20;
/// The segment size that TCP assumes before it has a connection.
const DEFAULT_SEGMENT: i32 = 536;
/// The congestion control algorithms, with the default first, and the room for a name.
const ALGORITHMS: [&[u8]; 2] = [b"cubic", b"reno"];
const ALGORITHM_LEN: usize = 16;

plain! {
    /// `struct linger`.
    struct Linger { on: i32, seconds: i32 }
}

/// Returns whether a socket has options at a level.
fn has_level(open: Open, level: i32) -> bool {
    match level {
        SOL_SOCKET => true,
        IPPROTO_IP => matches!(open.family, libc::AF_INET | libc::AF_INET6),
        libc::SOL_NETLINK => open.family == libc::AF_NETLINK,
        IPPROTO_IPV6 => open.family == libc::AF_INET6,
        IPPROTO_TCP => matches!(open.socket, Socket::Tcp(_)),
        IPPROTO_UDP => matches!(open.socket, Socket::Udp(_)),
        _ => false,
    }
}

fn find(level: i32, name: i32) -> Result<Opt, Errno> {
    match Opt::find(level, name).ok_or(Errno(libc::ENOPROTOOPT))? {
        SO_RCVTIMEO_NEW => Ok(SO_RCVTIMEO),
        SO_SNDTIMEO_NEW => Ok(SO_SNDTIMEO),
        IPV6_FREEBIND => Ok(IP_FREEBIND),
        option => Ok(option),
    }
}

fn options<'a>(call: &'a mut Call<'_>, open: Open) -> &'a mut Options {
    &mut call.kernel.net.common(open.socket).options
}

pub(in crate::syscall) fn getsockopt(
    call: &mut Call<'_>,
    fd: i32,
    level: i32,
    name: i32,
    buffer: Addr,
    len: Addr,
) -> SysResult {
    with_socket(call, fd, |call, open| {
        if !has_level(open, level) {
            return fail(match open.family {
                libc::AF_INET6 | libc::AF_NETLINK => libc::ENOPROTOOPT,
                _ => libc::EOPNOTSUPP,
            });
        }
        let room = usize::try_from(call.memory.get::<i32>(len)?);
        let room = room.or(fail::<_, Errno>(libc::EINVAL))?;
        let option = find(level, name)?;
        let mut bytes = match option.decision() {
            Decision::Fixed(Some(words), _) => words.iter().flat_map(encoded).collect(),
            Decision::Fixed(None, _) => return fail(libc::ENOPROTOOPT),
            Decision::Unknown => return unsupported(format!("getsockopt({})", option.name())),
            Decision::Custom => get_custom(call, open, option)?,
            Decision::Modeled(..) | Decision::Stored(..) => {
                encoded(&get_integer(call, open, option))
            }
        };
        bytes.truncate(room);
        if !bytes.is_empty() {
            call.memory.write(buffer, &bytes)?;
        }
        call.memory.put(len, &(bytes.len() as u32))?;
        Ok(0)
    })
}

fn get_integer(call: &mut Call<'_>, open: Open, option: Opt) -> i32 {
    let value = options(call, open).get(option);
    match (option, open.socket) {
        (TCP_MAXSEG, Socket::Tcp(id)) => match call.kernel.net.segment_size(id) {
            Some(size) => size as i32,
            None if value == 0 => DEFAULT_SEGMENT,
            None => value,
        },
        _ => value,
    }
}

fn get_custom(call: &mut Call<'_>, open: Open, option: Opt) -> SysResult<Vec<u8>> {
    let net = &mut call.kernel.net;
    let (listening, peer) = (net.is_listening(open.socket), net.peer_credentials(open.socket));
    let common = net.common(open.socket);
    let options = &common.options;
    let (protocol, send_buffer, receive_buffer) = match open.socket {
        Socket::Tcp(_) => (IPPROTO_TCP, 16 << 10, 128 << 10),
        Socket::Udp(_) => (IPPROTO_UDP, DEFAULT_BUFFER, DEFAULT_BUFFER),
        Socket::Unix(_) | Socket::Netlink(_) => (0, DEFAULT_BUFFER, DEFAULT_BUFFER),
    };
    let timeout = |nanos: Option<u64>| Ok(encoded(&Timeval::from_nanos(nanos.unwrap_or(0))));
    let value = match (option, open.socket) {
        (SO_TYPE, _) => open.kind,
        (SO_DOMAIN, _) => open.family,
        (SO_PROTOCOL, _) => protocol,
        (SO_ACCEPTCONN, _) => listening.into(),
        (SO_ERROR, _) => common.error.take().map_or(0, |error| error.0),
        (SO_SNDBUF, _) => options.send_buffer.unwrap_or(send_buffer) as i32,
        (SO_RCVBUF, _) => options.receive_buffer.unwrap_or(receive_buffer) as i32,
        (SO_SNDTIMEO, _) => return timeout(options.send_timeout),
        (SO_RCVTIMEO, _) => return timeout(options.receive_timeout),
        (SO_LINGER, _) => {
            let (on, seconds) = options.linger;
            return Ok(encoded(&Linger { on: on.into(), seconds }));
        }
        (SO_PEERCRED, _) => {
            return Ok(encoded(&Credentials::of(call.kernel, peer.unwrap_or(0), -1)));
        }
        (SO_PEERNAME, _) => {
            return Ok(address::encode(open.family, &net.peer_address(open.socket)?));
        }
        (TCP_INFO, Socket::Tcp(id)) => return Ok(call.kernel.tcp_info(id)),
        (TCP_CONGESTION, _) => {
            let mut name = ALGORITHMS[options.get(option) as usize].to_vec();
            name.resize(ALGORITHM_LEN, 0);
            return Ok(name);
        }
        (IP_OPTIONS, _) => return Ok(Vec::new()),
        (IP_PKTOPTIONS | IPV6_2292PKTOPTIONS, Socket::Tcp(_)) => {
            let requests =
                [IP_PKTINFO, IP_RECVTTL, IP_RECVTOS, IPV6_2292PKTINFO, IPV6_2292HOPLIMIT];
            let v6_requests = [IPV6_RECVPKTINFO, IPV6_RECVHOPLIMIT, IPV6_RECVTCLASS];
            return match requests
                .into_iter()
                .chain(v6_requests)
                .any(|option| options.is_set(option))
            {
                true => unsupported(format!("getsockopt({})", option.name())),
                false => Ok(Vec::new()),
            };
        }
        (IP_MULTICAST_IF, _) => options.get(option),
        (IP_MTU | IPV6_MTU, _) => match net.peer_address(open.socket)? {
            // An IPv4 packet has at most 65,535 bytes.
            Address::Inet(peer) if call.kernel.is_local(call.here, peer.ip()) => {
                LOOPBACK_MTU as i32 - i32::from(peer.is_ipv4())
            }
            _ => ETHERNET_MTU as i32,
        },
        // The others can only be set.
        _ => return fail(libc::ENOPROTOOPT),
    };
    Ok(encoded(&value))
}

/// The value that is passed to `setsockopt`.
#[derive(Clone, Copy)]
struct Value {
    buffer: Addr,
    len: usize,
}

impl Value {
    fn get<T: Plain>(self, call: &Call<'_>) -> Result<T, Errno> {
        if self.len < T::SIZE { fail(libc::EINVAL) } else { call.memory.get(self.buffer) }
    }
}

pub(in crate::syscall) fn setsockopt(
    call: &mut Call<'_>,
    fd: i32,
    level: i32,
    name: i32,
    buffer: Addr,
    len: i32,
) -> SysResult {
    with_socket(call, fd, |call, open| {
        let value = Value { buffer, len: usize::try_from(len).or(fail::<_, Errno>(libc::EINVAL))? };
        if !has_level(open, level) {
            return fail(match open.family {
                libc::AF_UNIX => libc::EOPNOTSUPP,
                _ => libc::ENOPROTOOPT,
            });
        }
        let option = find(level, name)?;
        match option.decision() {
            Decision::Fixed(_, 0) => {}
            Decision::Fixed(_, errno) => return fail(errno),
            Decision::Unknown => return unsupported(format!("setsockopt({})", option.name())),
            Decision::Custom => set_custom(call, open, option, value)?,
            Decision::Modeled(..) | Decision::Stored(..) => {
                let value = match value.len {
                    1..4 if level == IPPROTO_IP => value.get::<u8>(call)?.into(),
                    _ => value.get::<i32>(call)?,
                };
                let value = adjust(call, open, option, value)?;
                set_integer(call, open, option, value)?;
            }
        }
        Ok(0)
    })
}

fn set_custom(call: &mut Call<'_>, open: Open, option: Opt, value: Value) -> SysResult<()> {
    let buffer_size = |call: &Call<'_>| {
        value.get::<u32>(call).map(|size| 2 * (size as usize).min(DEFAULT_BUFFER))
    };
    match (option, open.socket) {
        (SO_RCVBUF, _) => {
            options(call, open).receive_buffer = Some(buffer_size(call)?.max(MIN_RECEIVE_BUFFER))
        }
        (SO_SNDBUF, _) => {
            options(call, open).send_buffer = Some(buffer_size(call)?.max(MIN_SEND_BUFFER));
            call.kernel.notify(open.sending.file, WRITABLE);
        }
        (SO_SNDTIMEO, _) => options(call, open).send_timeout = decode_timeout(value.get(call)?)?,
        (SO_RCVTIMEO, _) => options(call, open).receive_timeout = decode_timeout(value.get(call)?)?,
        (SO_LINGER, _) => {
            let Linger { on, seconds } = value.get(call)?;
            let linger = &mut options(call, open).linger;
            *linger = if on == 0 { (false, linger.1) } else { (true, seconds) };
        }
        (TCP_CONGESTION, _) if value.len == 0 => return fail(libc::EINVAL),
        (TCP_CONGESTION, _) => {
            let mut bytes = [0; ALGORITHM_LEN];
            call.memory.read(value.buffer, &mut bytes[..value.len.min(ALGORITHM_LEN - 1)])?;
            let name = bytes.split(|byte| *byte == 0).next();
            let index = ALGORITHMS.iter().position(|known| Some(*known) == name);
            options(call, open).set(option, index.ok_or(Errno(libc::ENOENT))? as i32)?;
        }
        (IP_OPTIONS | IPV6_2292PKTOPTIONS, _) if value.len == 0 => {}
        (IP_OPTIONS | IPV6_2292PKTOPTIONS | IPV6_MTU, _) => {
            return unsupported(format!("setsockopt({})", option.name()));
        }
        (IP_MULTICAST_IF, Socket::Udp(_)) => {
            let interface = multicast_interface(call, value)?;
            options(call, open).set(option, i32::from_ne_bytes(interface.octets()))?;
        }
        (IP_MULTICAST_IF, _) => return fail(libc::EINVAL),
        (
            IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP | IPV6_ADD_MEMBERSHIP | IPV6_DROP_MEMBERSHIP
            | MCAST_JOIN_GROUP | MCAST_LEAVE_GROUP,
            _,
        ) => {
            let Socket::Udp(id) = open.socket else { return fail(libc::EPROTO) };
            let joins =
                matches!(option, IP_ADD_MEMBERSHIP | IPV6_ADD_MEMBERSHIP | MCAST_JOIN_GROUP);
            let group = multicast_group(call, option, value)?;
            call.kernel.set_membership(id, group, joins)?;
        }
        (NETLINK_ADD_MEMBERSHIP | NETLINK_DROP_MEMBERSHIP, Socket::Netlink(id)) => {
            let group = value.get(call)?;
            call.kernel.net.subscribe(id, group, option == NETLINK_ADD_MEMBERSHIP)?;
        }
        // The others can only be read.
        _ => return fail(libc::ENOPROTOOPT),
    }
    Ok(())
}

/// Reads the group from an `ip_mreq`, an `ipv6_mreq` or a `group_req`.
fn multicast_group(call: &Call<'_>, option: Opt, value: Value) -> Result<IpAddr, Errno> {
    Ok(match option {
        IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP => {
            <[u8; 4]>::decode(&value.get::<[u8; 8]>(call)?[..4]).into()
        }
        IPV6_ADD_MEMBERSHIP | IPV6_DROP_MEMBERSHIP => {
            <[u8; 16]>::decode(&value.get::<[u8; 20]>(call)?[..16]).into()
        }
        _ => {
            let address = &value.get::<[u8; 136]>(call)?[8..];
            match u16::decode(&address[..2]).into() {
                libc::AF_INET => <[u8; 4]>::decode(&address[4..8]).into(),
                libc::AF_INET6 => <[u8; 16]>::decode(&address[8..24]).into(),
                _ => return fail(libc::EINVAL),
            }
        }
    })
}

/// Reads the address of an interface from an `ip_mreqn`, an `ip_mreq` or an `in_addr`.
fn multicast_interface(call: &mut Call<'_>, value: Value) -> Result<Ipv4Addr, Errno> {
    let (address, index) = match value.len {
        12.. => {
            (call.memory.get(value.buffer.offset(4))?, call.memory.get(value.buffer.offset(8))?)
        }
        8.. => (call.memory.get(value.buffer.offset(4))?, 0),
        _ => (value.get::<[u8; 4]>(call)?, 0_i32),
    };
    match (Ipv4Addr::from(address), index) {
        (_, 1) => Ok(Ipv4Addr::LOCALHOST),
        (_, 2) => Ok(call.machine().ip),
        (ip, 0) if ip.is_unspecified() || call.kernel.is_local(call.here, ip.into()) => Ok(ip),
        _ => fail(libc::EADDRNOTAVAIL),
    }
}

fn decode_timeout(time: Timeval) -> Result<Option<u64>, Errno> {
    match time {
        _ if !(0..(SECOND / 1000) as i64).contains(&time.micros) => fail(libc::EDOM),
        Timeval { seconds: ..0, .. } => Ok(Some(0)),
        // Linux treats a time that it cannot represent as no limit.
        _ => Ok(Some(time.to_nanos()?).filter(|nanos| (1..u64::MAX).contains(nanos))),
    }
}

/// Applies the checks and the rounding of an integer option that go beyond its rule in the table.
fn adjust(call: &mut Call<'_>, open: Open, option: Opt, value: i32) -> SysResult<i32> {
    let receive_buffer = options(call, open).receive_buffer;
    let net = &call.kernel.net;
    let is_connected = || net.peer_address(open.socket).is_ok();
    Ok(match (option, open.socket) {
        (SO_REUSEPORT, Socket::Unix(_) | Socket::Netlink(_)) if value != 0 => {
            return fail(libc::EOPNOTSUPP);
        }
        (SO_TIMESTAMP | SO_TIMESTAMPNS, Socket::Udp(_)) => value,
        (SO_TIMESTAMP | SO_TIMESTAMPNS, _) | (SO_PASSCRED, Socket::Netlink(_)) if value != 0 => {
            return unsupported(format!("setsockopt({}) on this type of socket", option.name()));
        }
        (SO_RCVLOWAT, socket) => {
            let max = match socket {
                Socket::Tcp(_) => (receive_buffer.unwrap_or(MAX_TCP_RECEIVE_BUFFER) / 2) as i32,
                _ => i32::MAX,
            };
            if value < 0 { max } else { value.clamp(1, max) }
        }
        (TCP_MAXSEG, _) if !matches!(value, 0 | 88..=32767) => return fail(libc::EINVAL),
        (TCP_LINGER2, _) if value == 0 => 60,
        (TCP_LINGER2, _) => value.clamp(-1, 120),
        (TCP_DEFER_ACCEPT, _) => round_deferral(value),
        (TCP_FASTOPEN | TCP_FASTOPEN_CONNECT, _) if is_connected() => return fail(libc::EINVAL),
        (TCP_FASTOPEN, _) => value.min(SOMAXCONN as i32),
        (TCP_WINDOW_CLAMP, _) if value != 0 => value.max(MIN_RECEIVE_BUFFER as i32 / 2),
        (TCP_WINDOW_CLAMP, _) if is_connected() => return fail(libc::EINVAL),
        (IPV6_V6ONLY, _) if net.is_bound(open.socket) => return fail(libc::EINVAL),
        (IP_MULTICAST_TTL, Socket::Tcp(_)) => return fail(libc::EINVAL),
        (IPV6_MULTICAST_HOPS | IPV6_MULTICAST_IF, Socket::Tcp(_)) => {
            return fail(libc::ENOPROTOOPT);
        }
        // TCP keeps the two ECN bits for itself.
        (IP_TOS, Socket::Tcp(_)) => value & !3,
        (IPV6_TCLASS, Socket::Tcp(_)) if value > 0 => value & !3,
        _ => value,
    })
}

/// Sets an integer option, and carries out its immediate effects.
fn set_integer(call: &mut Call<'_>, open: Open, option: Opt, value: i32) -> Result<(), Errno> {
    let (options, file) = (options(call, open), open.sending.file);
    let old = options.get(option);
    options.set(option, value)?;
    let is_changed = options.get(option) != old;
    match (option, open.socket) {
        (SO_TIMESTAMP, _) => options.reset(SO_TIMESTAMPNS),
        (SO_TIMESTAMPNS, _) => options.reset(SO_TIMESTAMP),
        // The bits for low delay and high throughput select a priority.
        (IP_TOS, _) if is_changed => {
            options.set(SO_PRIORITY, [0, 2, 6, 4][value as usize >> 3 & 3])?
        }
        (SO_KEEPALIVE | TCP_KEEPIDLE, Socket::Tcp(id)) if is_changed => {
            call.kernel.restart_keepalive(id)
        }
        (TCP_CORK | UDP_CORK, _) if value == 0 => call.kernel.uncork(open.socket),
        (TCP_NODELAY, _) if value != 0 => call.kernel.uncork(open.socket),
        (TCP_NOTSENT_LOWAT, _) => call.kernel.notify(file, WRITABLE),
        (SO_RCVLOWAT, Socket::Tcp(_)) => call.kernel.notify(file, READABLE),
        _ => {}
    }
    Ok(())
}
