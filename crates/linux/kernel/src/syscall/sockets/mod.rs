//! The socket calls. This file has those that create, name and connect sockets.

mod address;
mod control;
mod interfaces;
mod ioctl;
mod netlink;
mod options;
mod transfer;

pub(super) use ioctl::ioctl;
pub(super) use options::{getsockopt, setsockopt};
pub(super) use transfer::{read, recvfrom, recvmmsg, recvmsg, sendmmsg, sendmsg, sendto, write};

use super::Call;
use super::io::{WOULD_BLOCK, Wait, with_file};
use super::special::FdPair;
use crate::descriptor::Kind;
use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::id::{FileId, Pid, local_pid};
use crate::memory::{Addr, Plain, plain};
use crate::net::Socket;
use crate::state::Kernel;
use crate::trigger::Label;
use address::Purpose;

const OPEN_FLAGS: i32 = libc::SOCK_CLOEXEC | libc::SOCK_NONBLOCK;

plain! {
    /// `struct ucred`.
    struct Credentials { pid: i32, uid: i32, gid: i32 }
}

impl Credentials {
    /// Returns the credentials of a process. A `pid` of 0 means no process, and then `missing` is
    /// used as both the user id and the group id.
    fn of(kernel: &Kernel, pid: Pid, missing: i32) -> Self {
        let own = kernel.credentials_of(pid);
        let [uid, gid] =
            [own.user, own.group].map(|ids| if pid == 0 { missing } else { ids.effective as i32 });
        Self { pid: local_pid(pid), uid, gid }
    }
}

fn encoded<T: Plain>(value: &T) -> Vec<u8> {
    let mut bytes = vec![0; T::SIZE];
    value.encode(&mut bytes);
    bytes
}

/// An open socket, with the properties that most calls need.
#[derive(Clone, Copy)]
struct Open {
    socket: Socket,
    family: i32,
    kind: i32,
    sending: Wait,
    receiving: Wait,
}

impl Open {
    fn new(call: &mut Call<'_>, file: FileId) -> Result<Self, Errno> {
        let Kind::Socket(socket) = call.kernel.descriptors.file(file)?.kind else {
            return fail(libc::ENOTSOCK);
        };
        let wait = Wait::new(call, file)?;
        let common = call.kernel.net.common(socket);
        Ok(Self {
            socket,
            family: common.family,
            kind: common.kind,
            sending: Wait { timeout: common.options.send_timeout, ..wait },
            receiving: Wait { timeout: common.options.receive_timeout, ..wait },
        })
    }
}

/// Runs a handler on a descriptor's socket. No socket call is ever passed to the real kernel.
fn with_socket(
    call: &mut Call<'_>,
    fd: i32,
    handler: impl FnOnce(&mut Call<'_>, Open) -> SysResult,
) -> SysResult {
    let result = with_file(call, fd, |call, file| {
        let open = Open::new(call, file)?;
        handler(call, open)
    });
    match result {
        Err(Stop::Native) if fd <= libc::STDERR_FILENO => fail(libc::ENOTSOCK),
        Err(Stop::Native) => unsupported("a socket from outside the simulation"),
        result => result,
    }
}

/// Checks the arguments of `socket`, and returns the socket's type without its flags.
///
/// Other families and protocols fail as on a kernel that was built without them. The order of the
/// arms is that of Linux's checks, which decides the error if several arguments are wrong.
fn check_type(family: i32, kind: i32, protocol: i32) -> Result<i32, Errno> {
    use libc::{AF_INET, AF_INET6, AF_NETLINK, AF_UNIX};
    use libc::{SOCK_DGRAM, SOCK_RAW, SOCK_SEQPACKET, SOCK_STREAM};
    const SOCK_PACKET: i32 = 10;
    const AF_MAX: i32 = 46;
    const IPPROTO_MAX: i32 = 263;

    let kind = kind & !OPEN_FLAGS;
    match (family, kind, protocol) {
        (..=-1 | AF_MAX.., ..) => fail(libc::EAFNOSUPPORT),
        _ if !(0..=SOCK_PACKET).contains(&kind) => fail(libc::EINVAL),
        (AF_INET | AF_INET6, SOCK_STREAM, 0 | libc::IPPROTO_TCP)
        | (AF_INET | AF_INET6, SOCK_DGRAM, 0 | libc::IPPROTO_UDP)
        | (AF_UNIX, SOCK_STREAM | SOCK_DGRAM | SOCK_SEQPACKET, 0 | AF_UNIX)
        | (AF_NETLINK, SOCK_RAW | SOCK_DGRAM, libc::NETLINK_ROUTE) => Ok(kind),
        (AF_UNIX, SOCK_RAW, 0 | AF_UNIX) => Ok(SOCK_DGRAM),
        (AF_INET | AF_INET6, _, ..=-1 | IPPROTO_MAX..) => fail(libc::EINVAL),
        // Raw and packet sockets need a privilege.
        (AF_INET | AF_INET6, SOCK_RAW, 1..) | (AF_INET, SOCK_PACKET, _) | (libc::AF_PACKET, ..) => {
            fail(libc::EPERM)
        }
        // By default, `net.ipv4.ping_group_range` is empty.
        (AF_INET, SOCK_DGRAM, libc::IPPROTO_ICMP)
        | (AF_INET6, SOCK_DGRAM, libc::IPPROTO_ICMPV6) => fail(libc::EACCES),
        (AF_INET | AF_INET6, SOCK_STREAM | SOCK_DGRAM | SOCK_RAW, _)
        | (AF_UNIX, _, ..=-1 | 2..)
        | (AF_NETLINK, SOCK_RAW | SOCK_DGRAM, _) => fail(libc::EPROTONOSUPPORT),
        (AF_INET | AF_INET6 | AF_UNIX | AF_NETLINK, ..) => fail(libc::ESOCKTNOSUPPORT),
        _ => fail(libc::EAFNOSUPPORT),
    }
}

pub(super) fn socket(call: &mut Call<'_>, family: i32, kind: i32, protocol: i32) -> SysResult {
    let flags = kind & OPEN_FLAGS;
    let kind = check_type(family, kind, protocol)?;
    let pid = call.pid();
    call.check_descriptors(1)?;
    let socket = call.kernel.net.create(call.here, pid, family, kind);
    Ok(call.kernel.open_socket(call.here, socket, flags) as usize)
}

pub(super) fn socketpair(
    call: &mut Call<'_>,
    family: i32,
    kind: i32,
    protocol: i32,
    fds: Addr,
) -> SysResult {
    let flags = kind & OPEN_FLAGS;
    let kind = check_type(family, kind, protocol)?;
    let pid = call.pid();
    if family != libc::AF_UNIX {
        return fail(libc::EOPNOTSUPP);
    }
    call.check_descriptors(2)?;

    let ends = [(); 2].map(|()| call.kernel.net.create(call.here, pid, family, kind));
    call.kernel.net.pair(ends[0], ends[1]);
    let [first, second] = ends.map(|end| call.kernel.open_socket(call.here, end, flags));
    call.memory.put(fds, &FdPair { first, second })?;
    Ok(0)
}

pub(super) fn bind(call: &mut Call<'_>, fd: i32, address: Addr, len: u32) -> SysResult {
    with_socket(call, fd, |call, open| {
        let address = address::read(call, open, address, len, Purpose::Bind)?;
        call.kernel.bind(open.socket, &address)?;
        Ok(0)
    })
}

pub(super) fn listen(call: &mut Call<'_>, fd: i32, backlog: i32) -> SysResult {
    with_socket(call, fd, |call, open| {
        call.kernel.listen(open.socket, backlog)?;
        if matches!(open.socket, Socket::Tcp(_)) && !call.progress.restarted {
            call.note_effect(|_| Label::listen().into())?;
        }
        Ok(0)
    })
}

pub(super) fn accept(call: &mut Call<'_>, fd: i32, address: Addr, len: Addr) -> SysResult {
    accept4(call, fd, address, len, 0)
}

pub(super) fn accept4(
    call: &mut Call<'_>,
    fd: i32,
    address: Addr,
    len: Addr,
    flags: i32,
) -> SysResult {
    with_socket(call, fd, |call, open| {
        if flags & !OPEN_FLAGS != 0 {
            return fail(libc::EINVAL);
        }
        call.check_descriptors(1)?;
        let result = call.kernel.accept(open.socket, open.receiving.blocking);
        let (socket, peer) = open.receiving.retry(call, result)?;
        // As on Linux, the connection is lost if its address cannot be written.
        if !address.is_null()
            && let Err(error) = address::write(call, open, Some(&peer), address, len)
        {
            call.kernel.close_socket(socket);
            return Err(error.into());
        }
        Ok(call.kernel.open_socket(call.here, socket, flags) as usize)
    })
}

pub(super) fn connect(call: &mut Call<'_>, fd: i32, address: Addr, len: u32) -> SysResult {
    with_socket(call, fd, |call, open| {
        let address = address::read(call, open, address, len, Purpose::Connect)?;
        let mut result = call.kernel.connect(open.socket, &address);
        if open.sending.blocking && result == fail(libc::EINPROGRESS) {
            // This call has started the handshake. Over loopback, it is already complete.
            call.progress.done = 1;
            result = call.kernel.connect(open.socket, &address);
        }
        match result {
            // After `SO_SNDTIMEO`, the error says whether this call has started the handshake.
            Err(Errno(libc::EALREADY)) if call.timed_out() => {
                fail(if call.progress.done > 0 { libc::EINPROGRESS } else { libc::EALREADY })
            }
            Err(Errno(libc::EALREADY)) if open.sending.blocking => {
                open.sending.retry(call, Err(WOULD_BLOCK))
            }
            result => open.sending.retry(call, result.map(|()| 0)),
        }
    })
}

pub(super) fn shutdown(call: &mut Call<'_>, fd: i32, how: i32) -> SysResult {
    with_socket(call, fd, |call, open| Ok(call.kernel.shutdown(open.socket, how).map(|()| 0)?))
}

pub(super) fn getsockname(call: &mut Call<'_>, fd: i32, address: Addr, len: Addr) -> SysResult {
    with_socket(call, fd, |call, open| {
        let local = call.kernel.net.local_address(open.socket);
        address::write(call, open, Some(&local), address, len)?;
        Ok(0)
    })
}

pub(super) fn getpeername(call: &mut Call<'_>, fd: i32, address: Addr, len: Addr) -> SysResult {
    with_socket(call, fd, |call, open| {
        let peer = call.kernel.net.peer_address(open.socket)?;
        address::write(call, open, Some(&peer), address, len)?;
        Ok(0)
    })
}
