//! C socket addresses. Machines have IPv4 addresses, which IPv6 programs see as mapped ones.

use crate::machine::Id;
use crate::threads::Kernel;
use libc::{c_int, sockaddr, sockaddr_in, sockaddr_in6, socklen_t};
use std::net::{Ipv4Addr, SocketAddrV4};

/// Reads an address.
///
/// # Safety
/// There are so many bytes.
pub(super) unsafe fn read(from: *const sockaddr, length: socklen_t) -> Result<SocketAddrV4, c_int> {
    let length = length as usize;
    if from.is_null() || length < size_of::<libc::sa_family_t>() {
        return Err(libc::EINVAL);
    }
    // SAFETY: the family stands first in every address.
    match c_int::from(unsafe { (*from).sa_family }) {
        libc::AF_INET if length >= size_of::<sockaddr_in>() => {
            // SAFETY: it is such an address, and whole.
            let address = unsafe { from.cast::<sockaddr_in>().read_unaligned() };
            let ip = Ipv4Addr::from(u32::from_be(address.sin_addr.s_addr));
            Ok(SocketAddrV4::new(ip, u16::from_be(address.sin_port)))
        }
        libc::AF_INET6 if length >= size_of::<sockaddr_in6>() => {
            // SAFETY: as above.
            let address = unsafe { from.cast::<sockaddr_in6>().read_unaligned() };
            let ip = std::net::Ipv6Addr::from(address.sin6_addr.s6_addr);
            let ip = match ip {
                ip if ip.is_unspecified() => Ipv4Addr::UNSPECIFIED,
                ip if ip.is_loopback() => Ipv4Addr::LOCALHOST,
                ip => ip.to_ipv4_mapped().ok_or(libc::ENETUNREACH)?,
            };
            Ok(SocketAddrV4::new(ip, u16::from_be(address.sin6_port)))
        }
        _ => Err(libc::EAFNOSUPPORT),
    }
}

/// Writes an address, as much of it as there is room for.
///
/// # Safety
/// Both are null, or there is room for the length, and for so many bytes.
pub(super) unsafe fn write(
    address: SocketAddrV4,
    v6: bool,
    to: *mut sockaddr,
    length: *mut socklen_t,
) {
    if to.is_null() || length.is_null() {
        return;
    }
    let copy = |from: *const u8, size: usize| {
        // SAFETY: as the caller says; `from` is a whole address.
        unsafe {
            std::ptr::copy_nonoverlapping(from, to.cast::<u8>(), size.min(*length as usize));
            *length = size as socklen_t;
        }
    };
    if v6 {
        // SAFETY: all zeros is an address.
        let mut whole: sockaddr_in6 = unsafe { std::mem::zeroed() };
        whole.sin6_family = libc::AF_INET6 as libc::sa_family_t;
        whole.sin6_port = address.port().to_be();
        whole.sin6_addr.s6_addr = address.ip().to_ipv6_mapped().octets();
        copy((&raw const whole).cast(), size_of::<sockaddr_in6>());
    } else {
        // SAFETY: all zeros is an address.
        let mut whole: sockaddr_in = unsafe { std::mem::zeroed() };
        whole.sin_family = libc::AF_INET as libc::sa_family_t;
        whole.sin_port = address.port().to_be();
        whole.sin_addr.s_addr = u32::from(*address.ip()).to_be();
        copy((&raw const whole).cast(), size_of::<sockaddr_in>());
    }
}

/// The address that a name has in the simulated network; none: nobody has that name.
pub(super) fn named(kernel: &Kernel, name: &str) -> Option<Ipv4Addr> {
    if name == "localhost" {
        return Some(Ipv4Addr::LOCALHOST);
    }
    let there = kernel.machines.iter().position(|machine| machine.name == name).map(Id);
    there.map(|Id(there)| kernel.machines[there].ip)
}
