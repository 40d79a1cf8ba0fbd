//! The controls of the network: its links, its connections and their faults.
//!
//! A *link* carries the packets from one machine to another, so two machines have two links.

use crate::host::with_kernel;
use crate::id::Id;
use crate::net::{Closing, Partition};
use crate::trigger::ConnectionFault;
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// Breaks a connection, either now or at the point that `fault` specifies.
pub fn break_connection(fault: ConnectionFault) {
    with_kernel(|kernel| kernel.arm_connection_fault(fault));
}

/// Returns whether a machine has an established outgoing connection to another machine.
pub fn has_connection(machine: Id) -> bool {
    with_kernel(|kernel| {
        !kernel.open_connections(|from, to| from == machine && to != from).is_empty()
    })
}

/// Returns the closings of connections so far, after the first `skip`.
pub fn closings(skip: usize) -> Vec<Closing> {
    with_kernel(|kernel| kernel.net.closings[skip..].to_vec())
}

/// Sets whether closing a connection triggers an [`interrupt`](super::interrupt).
pub fn watch_closings(watches: bool) {
    with_kernel(|kernel| kernel.triggers.watches_closings = watches);
}

/// Returns what a machine has sent and read on each TCP [stream](crate::Message::stream) since this
/// was last called for it.
pub fn take_transcript(machine: Id) -> BTreeMap<u64, Vec<u8>> {
    with_kernel(|kernel| std::mem::take(kernel.net.transcripts.entry(machine).or_default()))
}

/// Takes the start of what was sent on each TCP stream.
pub fn take_captured() -> BTreeMap<u64, Vec<u8>> {
    with_kernel(|kernel| std::mem::take(&mut kernel.net.captured.streams))
}

/// Holds back the packets of all TCP connections that are open now.
pub fn hold_connections(nanos: u64) {
    with_kernel(|kernel| kernel.hold_connections(nanos));
}

/// Returns the TCP addresses on which a machine listens.
pub fn listeners(machine: Id) -> Vec<SocketAddr> {
    with_kernel(|kernel| kernel.tcp_listeners(machine))
}

/// Returns the first machine and port that refused another machine's connection although it had a
/// listener, on a different address such as 127.0.0.1.
pub fn unreachable_listener() -> Option<(Id, u16)> {
    with_kernel(|kernel| kernel.net.unreachable_listener)
}

/// Replaces the partitions.
pub fn set_partitions(partitions: Vec<Partition>) {
    with_kernel(|kernel| kernel.net.partitions = partitions);
}

/// Sets whether packets from one machine reach another, unless a partition separates them.
pub fn connect(from: Id, to: Id, open: bool) {
    with_kernel(|kernel| match open {
        true => kernel.net.cut.remove(&(from, to)),
        false => kernel.net.cut.insert((from, to)),
    });
}

/// Starts to hold the packets from one machine to another, or delivers the held ones in order.
pub fn hold(from: Id, to: Id, is_held: bool) {
    with_kernel(|kernel| kernel.hold_packets(Some(from), to, is_held));
}

/// Starts to hold the packets from all other machines to one, or delivers them in order. The links
/// that [`hold`] holds stay so.
pub fn hold_incoming(machine: Id, is_held: bool) {
    with_kernel(|kernel| kernel.hold_packets(None, machine, is_held));
}

/// Makes the log count each link's packets from 1 again.
pub fn restart_packet_counts() {
    with_kernel(|kernel| kernel.net.packets.clear());
}

/// Returns whether a machine has sent a packet since this was last called for it.
pub fn take_has_sent(machine: Id) -> bool {
    with_kernel(|kernel| std::mem::take(&mut kernel.machines[machine.0].has_sent))
}

/// Returns the number of outgoing connections that programs have opened and not closed, including
/// broken ones.
pub fn held_connections() -> usize {
    with_kernel(|kernel| kernel.held_connections())
}

/// Makes the latency and the fate of each later packet to or from a machine depend only on the
/// seed, `key`, and its position in its connection since this call.
pub fn rekey_links(machine: Id, key: u64) {
    with_kernel(|kernel| kernel.rekey_links(machine, key));
}

/// Sets a link's base latency, which is added to each packet's random latency. If `link` is `None`,
/// sets the default for links that have no base latency of their own.
pub fn set_latency(link: Option<(Id, Id)>, nanos: u64) {
    with_kernel(|kernel| match link {
        Some(link) => _ = kernel.net.base_latency.by_link.insert(link, nanos),
        None => kernel.net.base_latency.default = nanos,
    });
}

/// Replaces the extra latencies of links, which are in nanoseconds.
pub fn set_slow_links(delays: BTreeMap<(Id, Id), u64>) {
    with_kernel(|kernel| kernel.net.extra_latency = delays);
}

/// Makes every UDP socket queue any number of datagrams.
pub fn lift_udp_buffer_limit() {
    with_kernel(|kernel| kernel.net.has_unbounded_udp = true);
}

/// Sets whether TCP segments are split at random, which causes short reads. The default is `true`.
pub fn split_writes(splits: bool) {
    with_kernel(|kernel| kernel.net.keeps_writes_whole = !splits);
}

/// Ends the random delay, loss and duplication of packets.
pub fn heal_network() {
    with_kernel(|kernel| kernel.heal_network());
}

/// Returns the time of the next arrival or retransmission that was pending at [`heal_network`].
/// Until this returns `None`, a connection may still be stalled by an earlier fault.
pub fn network_backlog() -> Option<u64> {
    with_kernel(|kernel| kernel.network_backlog())
}
