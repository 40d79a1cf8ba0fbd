//! The calls that send and receive.
//!
//! `net` never waits and fails with `EAGAIN`, which these handlers turn into blocking. A handler is
//! called again when its thread wakes, so `call.progress.done` counts what it has transferred so
//! far. Flags and errors are those of `send(2)` and `recv(2)`.

use super::address::{self, Purpose};
use super::control::{self, Writer};
use super::{Open, netlink, with_socket};
use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::id::FileId;
use crate::labels::LABELED_LEN;
use crate::memory::{Addr, Buffers, Plain, Timespec, plain};
use crate::net::options::{DEFAULT_BUFFER, Opt};
use crate::net::{Address, Ancillary, Read, Socket};
use crate::payload::Payload;
use crate::syscall::Call;
use crate::syscall::io::{WOULD_BLOCK, Wait, write_all};
use crate::trigger::{Destination, LazyLabel};
use libc::{MSG_DONTWAIT, MSG_ERRQUEUE, MSG_PEEK, MSG_TRUNC, MSG_WAITALL};
use std::mem::offset_of;
use world::parts::Syscall;

plain! {
    /// `struct msghdr`.
    struct MessageHeader {
        name: Addr,
        name_len: u32,
        padding: u32,
        vector: Addr,
        vector_len: usize,
        control: Addr,
        control_len: usize,
        flags: i32,
        end_padding: u32,
    }
}

impl MessageHeader {
    fn buffers(&self, call: &Call<'_>) -> Result<Buffers, Errno> {
        if self.vector_len > libc::UIO_MAXIOV as usize {
            return fail(libc::EMSGSIZE);
        }
        Buffers::vector(call.memory, self.vector, self.vector_len)
    }
}

/// Applies `MSG_DONTWAIT`.
fn with_flags(wait: Wait, flags: i32) -> Wait {
    Wait { blocking: wait.blocking && flags & MSG_DONTWAIT == 0, ..wait }
}

/// Saves an error for the next call, because this call must return its partial count.
fn defer(call: &mut Call<'_>, open: Open, error: Errno) {
    if matches!(error.0, libc::ECONNRESET | libc::ECONNREFUSED | libc::ETIMEDOUT) {
        call.kernel.net.common(open.socket).error = Some(error);
    }
}

/// Reads the destination of a send. Only datagram sockets and TCP Fast Open use one.
fn destination(
    call: &mut Call<'_>,
    open: Open,
    to: Addr,
    len: u32,
    flags: i32,
) -> SysResult<Option<Address>> {
    match (open.socket, open.kind) {
        _ if to.is_null() || len == 0 => Ok(None),
        (Socket::Tcp(_), _) if flags & libc::MSG_FASTOPEN == 0 => Ok(None),
        (Socket::Tcp(_) | Socket::Netlink(_), _) | (_, libc::SOCK_DGRAM) => {
            address::read(call, open, to, len, Purpose::Send).map(Some)
        }
        (Socket::Unix(_), libc::SOCK_STREAM) => match call.kernel.net.peer_address(open.socket) {
            Ok(_) => fail(libc::EISCONN),
            Err(_) => fail(libc::EOPNOTSUPP),
        },
        _ => Ok(None),
    }
}

/// Refuses the flags that a send cannot honor. Linux ignores those that nothing here mentions,
/// such as `MSG_CONFIRM`, and `MSG_ZEROCOPY` without `SO_ZEROCOPY`.
fn check_send_flags(socket: Socket, flags: i32) -> SysResult<()> {
    const MSG_PROBE: i32 = 0x10;
    match socket {
        Socket::Tcp(_) if flags & libc::MSG_OOB != 0 => unsupported("send(MSG_OOB)"),
        // Unix sockets had no urgent data before Linux 5.15.
        _ if flags & libc::MSG_OOB != 0 => fail(libc::EOPNOTSUPP),
        Socket::Udp(_) if flags & libc::MSG_DONTROUTE != 0 => unsupported("send(MSG_DONTROUTE)"),
        Socket::Udp(_) if flags & MSG_PROBE != 0 => unsupported("send(MSG_PROBE)"),
        _ => Ok(()),
    }
}

/// Connects for `MSG_FASTOPEN`. No server hands out a cookie, so the data waits for the handshake.
fn fast_open(call: &mut Call<'_>, open: Open, to: &Address, wait: Wait) -> SysResult<()> {
    match call.kernel.connect(open.socket, to) {
        // Over loopback, the handshake is already complete.
        Err(Errno(libc::EINPROGRESS)) if wait.blocking => fast_open(call, open, to, wait),
        Err(Errno(libc::EALREADY)) if wait.blocking => wait.retry(call, Err(WOULD_BLOCK)),
        Err(Errno(libc::EISCONN)) if call.progress.restarted => Ok(()),
        result => Ok(result?),
    }
}

/// Returns the label of a send's effect.
fn send_label(
    call: &mut Call<'_>,
    open: Open,
    payload: Payload<'_>,
    to: Option<&Address>,
) -> LazyLabel {
    let peer = match to.cloned().or_else(|| call.kernel.net.peer_address(open.socket).ok()) {
        Some(Address::Inet(address)) => Some(address.ip().to_canonical()),
        _ => None,
    };
    let destination = match peer.and_then(|ip| call.kernel.machine_at(ip)) {
        Some(machine) => Destination::Machine(machine),
        None if peer.is_some_and(|ip| ip.is_loopback()) => Destination::Localhost,
        None => Destination::Elsewhere,
    };

    call.kernel.label_send(&payload.take(LABELED_LEN).unwrap_or_default(), destination)
}

/// Sends a message or the bytes of a stream. Every call that sends ends up here.
fn send(
    call: &mut Call<'_>,
    open: Open,
    payload: Payload<'_>,
    to: Option<Address>,
    mut ancillary: Ancillary,
    flags: i32,
) -> SysResult {
    check_send_flags(open.socket, flags)?;
    match open.socket {
        Socket::Netlink(id) => {
            /// The bytes of the send buffer that Linux reserves, and that a netlink message cannot
            /// use.
            const RESERVED: usize = 32;
            let capacity = call.kernel.net.common(open.socket).options.send_buffer;
            if payload.len() > capacity.unwrap_or(DEFAULT_BUFFER) - RESERVED {
                return fail(libc::EMSGSIZE);
            }
            return netlink::send(call, id, &payload.take(payload.len())?).map(|()| payload.len());
        }
        // Faults are placed only at the sends that could leave the machine.
        Socket::Unix(_) => {}
        Socket::Tcp(_) | Socket::Udp(_) => {
            call.enter_labeled(Syscall::Send, |call| send_label(call, open, payload, to.as_ref()))?;
        }
    }

    let wait = with_flags(open.sending, flags);
    ancillary.has_more = flags & libc::MSG_MORE != 0;
    if open.kind != libc::SOCK_STREAM {
        let result = call.kernel.send(open.socket, payload, to.as_ref(), &ancillary);
        return wait.retry(call, result);
    }

    // On a stream, only `MSG_FASTOPEN` has a destination.
    if let Some(to) = to {
        fast_open(call, open, &to, wait)?;
    }
    write_all(call, wait, payload, |call, rest| match call.progress.done {
        0 => call.kernel.send(open.socket, rest, None, &ancillary),
        _ => {
            // Descriptors travel only with the first part.
            ancillary.rights.clear();
            let result = call.kernel.send(open.socket, rest, None, &ancillary);
            result.inspect_err(|error| defer(call, open, *error))
        }
    })
}

pub(in crate::syscall) fn write(call: &mut Call<'_>, file: FileId, data: Payload<'_>) -> SysResult {
    let open = Open::new(call, file)?;
    send(call, open, data, None, Ancillary::default(), 0)
}

pub(in crate::syscall) fn sendto(
    call: &mut Call<'_>,
    fd: i32,
    buffer: Addr,
    len: usize,
    flags: i32,
    to: Addr,
    to_len: u32,
) -> SysResult {
    with_socket(call, fd, |call, open| {
        let buffers = Buffers::single(buffer, len);
        let to = destination(call, open, to, to_len, flags)?;
        send(call, open, Payload::new(call.memory, &buffers), to, Ancillary::default(), flags)
    })
}

fn send_message(call: &mut Call<'_>, open: Open, header: Addr, flags: i32) -> SysResult {
    let header: MessageHeader = call.memory.get(header)?;
    let buffers = header.buffers(call)?;
    let ancillary = control::read(call, open, header.control, header.control_len)?;
    let to = destination(call, open, header.name, header.name_len, flags)?;
    send(call, open, Payload::new(call.memory, &buffers), to, ancillary, flags)
}

pub(in crate::syscall) fn sendmsg(
    call: &mut Call<'_>,
    fd: i32,
    header: Addr,
    flags: i32,
) -> SysResult {
    with_socket(call, fd, |call, open| send_message(call, open, header, flags))
}

pub(in crate::syscall) fn sendmmsg(
    call: &mut Call<'_>,
    fd: i32,
    array: Addr,
    count: u32,
    flags: i32,
) -> SysResult {
    with_socket(call, fd, |call, open| {
        each_message(call, open, array, count, |call, header| {
            send_message(call, open, header, flags)
        })
    })
}

/// The result of a receive, besides the bytes.
#[derive(Default)]
struct Receipt {
    /// The call's return value.
    len: usize,
    /// The flags for `msg_flags`.
    flags: i32,
    from: Option<Address>,
}

/// Receives into `buffers` and `control`. Every call that receives ends up here.
fn receive(
    call: &mut Call<'_>,
    open: Open,
    buffers: &Buffers,
    control: &mut Writer,
    flags: i32,
) -> SysResult<Receipt> {
    let is_inet = matches!(open.socket, Socket::Tcp(_) | Socket::Udp(_));
    // The simulation never has urgent data, so `MSG_OOB` fails. UDP ignores that flag. All sockets
    // ignore the flags that this file does not mention.
    if flags & libc::MSG_OOB != 0 && !matches!(open.socket, Socket::Udp(_)) {
        let is_listening = call.kernel.net.is_listening(open.socket);
        let errno = if is_listening { libc::ENOTCONN } else { libc::EINVAL };
        return fail(if is_inet { errno } else { libc::EOPNOTSUPP });
    }
    if flags & MSG_ERRQUEUE != 0 && is_inet {
        return receive_error(call, open, buffers, control);
    }

    let wait = with_flags(open.receiving, flags);
    let peek = flags & MSG_PEEK != 0;
    let cloexec = flags & libc::MSG_CMSG_CLOEXEC != 0;
    let read = Read { limit: buffers.len(), peek, blocking: wait.blocking };
    if open.kind == libc::SOCK_STREAM {
        return receive_stream(call, open, buffers, control, flags, read);
    }

    let result = call.kernel.receive(open.socket, read);
    let received = wait.retry(call, result)?;
    control.describe(call, open, &received.ancillary);
    control.install(call, &received.ancillary.rights, cloexec);
    let copied = buffers.scatter(call.memory, 0, &received.bytes)?;
    let full = received.bytes.len();
    let len = if flags & MSG_TRUNC != 0 { full } else { copied };
    Ok(Receipt { len, flags: if copied < full { MSG_TRUNC } else { 0 }, from: received.from })
}

/// Reads from a stream until the call has its target: a full buffer with `MSG_WAITALL`, and
/// otherwise `SO_RCVLOWAT` bytes, or one byte if it must not block.
fn receive_stream(
    call: &mut Call<'_>,
    open: Open,
    buffers: &Buffers,
    control: &mut Writer,
    flags: i32,
    read: Read,
) -> SysResult<Receipt> {
    let wait = with_flags(open.receiving, flags);
    let is_tcp = matches!(open.socket, Socket::Tcp(_));
    let low_water_mark = call.kernel.net.common(open.socket).options.get(Opt::SO_RCVLOWAT);
    let target = match flags & MSG_WAITALL {
        0 if wait.blocking => read.limit.min(low_water_mark as usize),
        0 => 1,
        _ => read.limit,
    };

    let mut from = None;
    loop {
        let done = call.progress.done;
        let received =
            match call.kernel.receive(open.socket, Read { limit: read.limit - done, ..read }) {
                Ok(received) => received,
                Err(error) => {
                    if done > 0 && is_tcp {
                        defer(call, open, error);
                    }
                    return wait.interrupt(call, error).map(|len| Receipt { len, flags: 0, from });
                }
            };

        // The end of the stream also completes a read, as does the arrival of passed descriptors.
        let count = received.bytes.len();
        let rights = &received.ancillary.rights;
        let mut is_complete = count == 0 || done + count >= target || !rights.is_empty();
        // A peek removes nothing, so it cannot collect its bytes in parts. It either waits until
        // all of them are there, which only TCP does, or returns what there is.
        if read.peek && !is_complete {
            let ended = call.kernel.readiness(wait.file) & libc::EPOLLRDHUP as u32 != 0;
            is_complete = ended || !is_tcp || !wait.blocking || call.timed_out();
        }
        if is_complete {
            control.describe(call, open, &received.ancillary);
            control.install(call, rights, flags & libc::MSG_CMSG_CLOEXEC != 0);
        }

        // For TCP, `MSG_TRUNC` discards the bytes.
        if !is_tcp || flags & MSG_TRUNC == 0 {
            buffers.scatter(call.memory, done, &received.bytes)?;
        }
        let outcome = Receipt { len: done + count, flags: 0, from: from.or(received.from) };
        if is_complete {
            return Ok(outcome);
        }
        if read.peek {
            return wait.retry(call, Err(WOULD_BLOCK));
        }
        call.progress.done = outcome.len;
        from = outcome.from;
    }
}

/// Receives from the error queue, which never waits.
fn receive_error(
    call: &mut Call<'_>,
    open: Open,
    buffers: &Buffers,
    control: &mut Writer,
) -> SysResult<Receipt> {
    let Socket::Udp(id) = open.socket else { return fail(libc::EAGAIN) };
    let (destination, bytes) = call.kernel.take_refused(id).ok_or(WOULD_BLOCK)?;
    control.port_unreachable(open, destination);
    let len = buffers.scatter(call.memory, 0, &bytes)?;
    let flags = MSG_ERRQUEUE | if len < bytes.len() { MSG_TRUNC } else { 0 };
    Ok(Receipt { len, flags, from: Some(Address::Inet(destination)) })
}

pub(in crate::syscall) fn read(call: &mut Call<'_>, file: FileId, buffers: &Buffers) -> SysResult {
    if buffers.len() == 0 {
        return Ok(0);
    }
    let open = Open::new(call, file)?;
    Ok(receive(call, open, buffers, &mut Writer::default(), 0)?.len)
}

pub(in crate::syscall) fn recvfrom(
    call: &mut Call<'_>,
    fd: i32,
    buffer: Addr,
    len: usize,
    flags: i32,
    from: Addr,
    from_len: Addr,
) -> SysResult {
    with_socket(call, fd, |call, open| {
        let buffers = Buffers::single(buffer, len);
        let outcome = receive(call, open, &buffers, &mut Writer::default(), flags)?;
        if !from.is_null() {
            address::write(call, open, outcome.from.as_ref(), from, from_len)?;
        }
        Ok(outcome.len)
    })
}

fn receive_message(call: &mut Call<'_>, open: Open, at: Addr, flags: i32) -> SysResult {
    let header: MessageHeader = call.memory.get(at)?;
    let buffers = header.buffers(call)?;
    let mut control = Writer::new(if header.control.is_null() { 0 } else { header.control_len });
    let outcome = receive(call, open, &buffers, &mut control, flags)?;
    if !header.name.is_null() {
        let len = at.offset(offset_of!(libc::msghdr, msg_namelen));
        address::write(call, open, outcome.from.as_ref(), header.name, len)?;
    }
    if !control.bytes.is_empty() {
        call.memory.write(header.control, &control.bytes)?;
    }

    // Linux returns `MSG_CMSG_CLOEXEC` in `msg_flags` if the call has it.
    let truncated = if control.truncated { libc::MSG_CTRUNC } else { 0 };
    let flags = outcome.flags | truncated | flags & libc::MSG_CMSG_CLOEXEC;
    call.memory.put(at.offset(offset_of!(libc::msghdr, msg_controllen)), &control.bytes.len())?;
    call.memory.put(at.offset(offset_of!(libc::msghdr, msg_flags)), &flags)?;
    Ok(outcome.len)
}

pub(in crate::syscall) fn recvmsg(
    call: &mut Call<'_>,
    fd: i32,
    header: Addr,
    flags: i32,
) -> SysResult {
    with_socket(call, fd, |call, open| receive_message(call, open, header, flags))
}

pub(in crate::syscall) fn recvmmsg(
    call: &mut Call<'_>,
    fd: i32,
    array: Addr,
    count: u32,
    flags: i32,
    timeout: Addr,
) -> SysResult {
    if call.memory.get_optional::<Timespec>(timeout)?.is_some() {
        return unsupported("recvmmsg with a timeout");
    }
    with_socket(call, fd, |call, open| {
        each_message(call, open, array, count, |call, header| {
            let has_one = flags & libc::MSG_WAITFORONE != 0 && call.progress.done > 0;
            let flags = flags & !libc::MSG_WAITFORONE | if has_one { MSG_DONTWAIT } else { 0 };
            receive_message(call, open, header, flags).inspect_err(|stop| match stop {
                Stop::Error(error) if call.progress.done > 0 => defer(call, open, *error),
                _ => {}
            })
        })
    })
}

/// Transfers the messages in an array of `struct mmsghdr`, and returns their number.
fn each_message(
    call: &mut Call<'_>,
    open: Open,
    array: Addr,
    count: u32,
    mut transfer: impl FnMut(&mut Call<'_>, Addr) -> SysResult,
) -> SysResult {
    // The call's progress counts messages, so it cannot also count the bytes of a stream.
    if open.kind == libc::SOCK_STREAM {
        return unsupported("sendmmsg or recvmmsg on a stream socket");
    }
    while call.progress.done < count.min(libc::UIO_MAXIOV as u32) as usize {
        let header = array.offset(call.progress.done * size_of::<libc::mmsghdr>());
        match transfer(call, header) {
            Ok(len) => call.memory.put(header.offset(MessageHeader::SIZE), &(len as u32))?,
            // After one message, the call returns its count instead of an error.
            Err(Stop::Error(_)) if call.progress.done > 0 => break,
            Err(stop) => return Err(stop),
        }
        call.progress.done += 1;
    }
    Ok(call.progress.done)
}
