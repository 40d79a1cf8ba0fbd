//! Reports on the machines' TCP connections, and shrinks their buffers.

use crate::host::with_kernel;
use crate::id::Id;
use crate::machine::Traffic;
use crate::net::{Abandoned, Answer, HttpLink};
use std::collections::BTreeMap;

/// Gives a machine's later TCP connections with other machines small buffers, until
/// [`heal_network`](super::heal_network). `fault` is the id that the log gives to their effects.
pub fn shrink_buffers(machine: Id, fault: u32) {
    with_kernel(|kernel| kernel.machines[machine.0].small_buffers = Some(fault));
}

/// Returns when a machine has last exchanged data with another.
pub fn traffic(machine: Id) -> Traffic {
    with_kernel(|kernel| kernel.machines[machine.0].traffic)
}

/// Returns the number of TCP connections that have been attempted so far.
pub fn connection_count() -> usize {
    with_kernel(|kernel| kernel.connection_count())
}

/// Returns the *abandoned* connections among the first `limit` TCP connections: those that were
/// accepted and are still open, although their other end has been closed.
pub fn abandoned_connections(limit: usize) -> Vec<Abandoned> {
    with_kernel(|kernel| kernel.abandoned_connections(limit))
}

/// Declares the machines that are a machine's dependencies. Some HTTP errors hit only its calls to
/// those.
pub fn set_dependencies(machine: Id, dependencies: Vec<Id>) {
    with_kernel(|kernel| kernel.set_dependencies(machine, dependencies));
}

/// Returns the pairs of machines whose connections have carried HTTP or TLS.
pub fn http_links() -> Vec<HttpLink> {
    with_kernel(|kernel| kernel.http_links())
}

/// Returns the error responses that faults have injected for HTTP requests, keyed by connection
/// number.
pub fn answers() -> BTreeMap<usize, Answer> {
    with_kernel(|kernel| kernel.answers())
}
