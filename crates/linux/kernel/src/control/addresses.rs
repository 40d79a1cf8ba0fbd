//! The controls of machines' addresses and names.

use crate::host::with_kernel;
use crate::id::Id;
use std::net::Ipv4Addr;

/// Gives a machine another host name.
pub fn add_alias(machine: Id, name: &str) {
    with_kernel(|kernel| kernel.machines[machine.0].aliases.push(name.to_owned()));
}

/// Returns a machine's address.
pub fn ip(machine: Id) -> Ipv4Addr {
    with_kernel(|kernel| kernel.machines[machine.0].ip)
}

/// Makes a machine's TCP connections seem to come from another, as if both were behind one NAT.
/// Each keeps its own links, so faults still strike them separately.
pub fn masquerade(machine: Id, other: Id) {
    with_kernel(|kernel| {
        let [own, shown] = [machine, other].map(|id| kernel.machines[id.0].ip);
        kernel.net.shown_addresses.insert(own.into(), shown.into());
        kernel.net.share_ports(machine, other);
    });
}
