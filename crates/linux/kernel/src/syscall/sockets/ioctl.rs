//! The `ioctl` requests of sockets.

use super::{Open, interfaces};
use crate::errno::{SysResult, fail, unsupported};
use crate::id::FileId;
use crate::memory::Addr;
use crate::net::Socket;
use crate::syscall::Call;
use crate::syscall::describe::ioctl_name;
use libc::*;

const FIOSETOWN: u64 = 0x8901;
const SIOCGPGRP: u64 = 0x8904;
const SIOCATMARK: u64 = 0x8905;
const SIOCGSTAMP: u64 = 0x8906;
const SIOCGSTAMPNS: u64 = 0x8907;

pub(in crate::syscall) fn ioctl(
    call: &mut Call<'_>,
    file: FileId,
    request: u32,
    argument: Addr,
) -> SysResult {
    let Open { socket, family, .. } = Open::new(call, file)?;
    let net = &call.kernel.net;
    let value = match (request.into(), socket) {
        (FIONREAD, _) => net.unread(socket)?,
        (TIOCOUTQ, _) => net.undelivered(socket)?,
        (SIOCOUTQNSD, Socket::Tcp(_)) if net.is_listening(socket) => return fail(EINVAL),
        (SIOCOUTQNSD, Socket::Tcp(id)) => net.unsent(id),
        // There is never urgent data.
        (SIOCATMARK, Socket::Tcp(_) | Socket::Unix(_)) => 0,
        (SIOCGARP, _) if family == AF_INET => return interfaces::neighbor(call, argument),
        (FIOASYNC | FIOSETOWN..=SIOCGPGRP | SIOCGSTAMP | SIOCGSTAMPNS, _) => {
            return unsupported(format!("ioctl({})", ioctl_name(request)));
        }
        (
            SIOCADDRT | SIOCDELRT | SIOCSIFFLAGS | SIOCSIFADDR | SIOCSIFDSTADDR | SIOCSIFBRDADDR
            | SIOCSIFNETMASK | SIOCSIFMETRIC | SIOCSIFMTU | SIOCSIFNAME | SIOCSIFHWADDR
            | SIOCSIFHWBROADCAST | SIOCSIFMAP | SIOCSIFTXQLEN | SIOCADDMULTI | SIOCDELMULTI
            | SIOCDIFADDR | SIOCSARP | SIOCDARP | SIOCGMIIPHY | SIOCGMIIREG | SIOCSMIIREG
            | SIOCSHWTSTAMP | SIOCGSKNS,
            _,
        ) => return fail(EPERM),
        _ => return interfaces::ioctl(call, request.into(), argument),
    };
    call.memory.put(argument, &(value as i32))?;
    Ok(0)
}
