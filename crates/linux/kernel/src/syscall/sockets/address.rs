//! Socket addresses in the caller's memory.

use super::Open;
use crate::errno::{Errno, SysResult, fail};
use crate::memory::{Addr, Plain};
use crate::net::{Address, UnixKey, UnixName};
use crate::syscall::Call;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

const V4_LEN: usize = size_of::<libc::sockaddr_in>();
/// The length of `sockaddr_in6` without its optional scope.
const V6_MIN_LEN: usize = 24;

/// The operation for which an address is passed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Bind,
    Connect,
    Send,
}

/// Reads an address. The path of a Unix socket is created by a bind, and otherwise looked up.
pub(super) fn read(
    call: &mut Call<'_>,
    open: Open,
    address: Addr,
    len: u32,
    purpose: Purpose,
) -> SysResult<Address> {
    let mut storage = [0; size_of::<libc::sockaddr_storage>()];
    let bytes = storage.get_mut(..len as usize).filter(|bytes| bytes.len() >= u16::SIZE);
    let bytes = bytes.ok_or(Errno(libc::EINVAL))?;
    call.memory.read(address, bytes)?;
    let family = i32::from(u16::decode(&bytes[..2]));
    if family == libc::AF_UNSPEC && purpose == Purpose::Connect {
        return Ok(Address::Unspecified);
    }
    if open.family == libc::AF_UNIX {
        if family != libc::AF_UNIX || bytes.len() > size_of::<libc::sockaddr_un>() {
            return fail(libc::EINVAL);
        }
        return resolve_name(call, open, &bytes[2..], purpose);
    }
    if open.family == libc::AF_NETLINK {
        if family != libc::AF_NETLINK || bytes.len() < size_of::<libc::sockaddr_nl>() {
            return fail(libc::EINVAL);
        }
        let (port, groups) = (u32::decode(&bytes[4..8]), u32::decode(&bytes[8..12]));
        // Sending to anyone but the kernel needs a capability.
        let is_allowed = purpose == Purpose::Bind || (port, groups) == (0, 0);
        return if is_allowed { Ok(Address::Netlink { port, groups }) } else { fail(libc::EPERM) };
    }
    // An IPv6 datagram socket can be given a plain IPv4 destination.
    let plain =
        family == libc::AF_INET && open.kind == libc::SOCK_DGRAM && purpose != Purpose::Bind;
    let expected = if plain { libc::AF_INET } else { open.family };
    if bytes.len() < if expected == libc::AF_INET { V4_LEN } else { V6_MIN_LEN } {
        return fail(libc::EINVAL);
    }
    let ip = match family {
        _ if family != expected => return fail(libc::EAFNOSUPPORT),
        libc::AF_INET => IpAddr::from(<[u8; 4]>::decode(&bytes[4..8])),
        _ => IpAddr::from(<[u8; 16]>::decode(&bytes[8..24])),
    };
    Ok(Address::Inet(SocketAddr::new(ip, u16::from_be_bytes([bytes[2], bytes[3]]))))
}

fn resolve_name(
    call: &mut Call<'_>,
    open: Open,
    name: &[u8],
    purpose: Purpose,
) -> SysResult<Address> {
    Ok(match name {
        [] => Address::Unix(UnixName::Unnamed, None),
        [0, name @ ..] => {
            let key = UnixKey::Abstract { kind: open.kind, name: name.to_vec() };
            Address::Unix(UnixName::Abstract(name.to_vec()), Some(key))
        }
        _ => {
            let path = name.split(|byte| *byte == 0).next().unwrap_or(name);
            let inode = match purpose {
                Purpose::Bind if call.kernel.net.is_bound(open.socket) => {
                    let taken = call.kernel.find_socket_name(call.here, path).is_ok();
                    return fail(if taken { libc::EADDRINUSE } else { libc::EINVAL });
                }
                Purpose::Bind => {
                    let mode = call.kernel.net.common(open.socket).permissions;
                    call.kernel.create_socket_name(call.here, path, mode)?
                }
                Purpose::Connect | Purpose::Send => {
                    call.kernel.find_socket_name(call.here, path)?
                }
            };
            let key = call
                .kernel
                .container()
                .map_or(UnixKey::Inode(inode), |_| UnixKey::Contained(inode));
            Address::Unix(UnixName::Path(path.to_vec()), Some(key))
        }
    })
}

/// Returns an address as an IPv6 socket reports it.
pub(super) fn mapped(ip: IpAddr) -> Ipv6Addr {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    }
}

/// Encodes an address for a socket of the given family.
pub(super) fn encode(family: i32, address: &Address) -> Vec<u8> {
    let tag = &(family as u16).to_ne_bytes()[..];
    match address {
        Address::Inet(SocketAddr::V4(address)) if family == libc::AF_INET => {
            [tag, &address.port().to_be_bytes(), &address.ip().octets(), &[0; 8]].concat()
        }
        Address::Inet(address) => {
            let ip = mapped(address.ip()).octets();
            [tag, &address.port().to_be_bytes(), &[0; 4], &ip, &[0; 4]].concat()
        }
        Address::Unix(UnixName::Path(path), _) => [tag, path, &[0]].concat(),
        Address::Unix(UnixName::Abstract(name), _) => [tag, &[0], name].concat(),
        Address::Netlink { port, groups } => {
            [tag, &[0; 2], &port.to_ne_bytes(), &groups.to_ne_bytes()].concat()
        }
        Address::Unix(UnixName::Unnamed, _) | Address::Unspecified => tag.to_vec(),
    }
}

/// Writes as much of an address as fits to `buffer`, and its full length to `len`. The length is 0
/// if there is no address.
pub(super) fn write(
    call: &Call<'_>,
    open: Open,
    address: Option<&Address>,
    buffer: Addr,
    len: Addr,
) -> Result<(), Errno> {
    let bytes = address.map(|address| encode(open.family, address)).unwrap_or_default();
    let room = usize::try_from(call.memory.get::<i32>(len)?).or(fail::<_, Errno>(libc::EINVAL))?;
    if room.min(bytes.len()) > 0 {
        call.memory.write(buffer, &bytes[..room.min(bytes.len())])?;
    }
    call.memory.put(len, &(bytes.len() as u32))
}
