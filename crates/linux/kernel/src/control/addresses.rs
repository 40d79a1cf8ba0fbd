//! The controls of machines' addresses and names.

use crate::host::with_kernel;
use crate::id::Id;
use crate::net::dns::NameFault;
use std::net::Ipv4Addr;

/// Gives a machine another host name.
pub fn add_alias(machine: Id, name: &str) {
    with_kernel(|kernel| kernel.machines[machine.0].aliases.push(name.to_owned()));
}

/// Returns a machine's address.
pub fn ip(machine: Id) -> Ipv4Addr {
    with_kernel(|kernel| kernel.machines[machine.0].ip)
}

/// Makes the TCP connections of `machine` appear to come from the address of `other`, as if both
/// were behind one NAT. Each machine keeps its own links, so faults still affect them separately.
pub fn masquerade(machine: Id, other: Id) {
    with_kernel(|kernel| {
        let [own, shown] = [machine, other].map(|id| kernel.machines[id.0].ip);
        kernel.net.shown_addresses.insert(own.into(), shown.into());
        kernel.net.share_ports(machine, other);
    });
}

/// Moves a machine whose process is not running to another address.
pub fn set_ip(machine: Id, ip: Ipv4Addr) {
    with_kernel(|kernel| kernel.move_machine(machine, ip));
}

/// Makes programs find the other machines through a name server.
pub fn start_name_server() {
    with_kernel(|kernel| kernel.net.has_name_server = true);
}

/// Hides a machine's names from containers whenever it has no running process, as Docker does.
pub fn hide_name_while_down(machine: Id) {
    with_kernel(|kernel| kernel.net.hidden_while_down.insert(machine));
}

/// Adds a fault on name lookups. [`heal_network`](super::heal_network) ends the fault, unless it
/// also affects the lookups of the test's own machine (`hits_test`).
pub fn add_name_fault(fault: NameFault) {
    with_kernel(|kernel| kernel.net.name_faults.push(fault));
}

/// Ends the faults on a machine's names that have `hits_test`, which `heal_network` keeps.
pub fn restore_name(machine: Id) {
    with_kernel(|kernel| {
        kernel.net.name_faults.retain(|fault| fault.machine != machine || !fault.hits_test)
    });
}

/// Returns the name of a machine, as cues and the labels of sends have it.
pub fn name(machine: Id) -> String {
    with_kernel(|kernel| kernel.machines[machine.0].name.clone())
}
