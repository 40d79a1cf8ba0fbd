//! Looks up addresses, and observes and controls the links between clients and machines.
//!
//! A *node* is a machine under test, and a *link* is the path between two machines. *Tapping* a
//! link copies a client's TCP bytes to the driver. *Holding* one keeps its packets back until they
//! are released: with only the replies held, a server acts on a request while its client hears
//! nothing.
//!
//! The *body* is the test's main task. Its machine, which no fault affects, runs the setup, the
//! script and the final command.

use super::Driver;
use crate::execution::state::SharedRun;
use kernel::{TAP, control};
use node::NodeId;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::task::Poll;
use std::time::Duration;
use world::Kind;
use world::parts::nanos;

/// Bytes that a client has sent on a tapped link.
pub struct Sent {
    /// Identifies their connection.
    pub stream: u64,
    /// Their destination.
    pub to: SocketAddr,
    /// The bytes.
    pub bytes: Vec<u8>,
}

/// The controls for addresses, and the links between clients and machines.
#[derive(Clone, Copy)]
pub struct NetworkHandle<'a> {
    driver: &'a Driver,
    shared: &'a SharedRun,
}

impl Driver {
    /// Returns the controls for addresses, and the links between clients and machines.
    pub fn network(&self) -> NetworkHandle<'_> {
        NetworkHandle { driver: self, shared: &self.shared }
    }
}

impl NetworkHandle<'_> {
    /// Returns an address on the body's machine.
    pub fn address(self) -> SocketAddr {
        SocketAddr::new(control::ip(kernel::Id::TEST).into(), self.shared.address(NodeId(0)).port())
    }

    /// Returns a machine's address with a port.
    pub fn address_of(self, node: NodeId, port: u16) -> SocketAddr {
        SocketAddr::new(self.shared.address(node).ip(), port)
    }

    /// Returns whether programs resolve names through DNS.
    pub fn has_name_server(self) -> bool {
        let state = self.shared.state();
        state.input.settings().name_server
            || state.topology.machines().all(|machine| machine.container.is_some())
    }

    /// Makes every UDP socket queue any number of datagrams, so that only faults drop them.
    pub fn lift_udp_buffer_limit(self) {
        control::lift_udp_buffer_limit();
    }

    /// Returns whether a client's link with a machine is slow, or whether a fault has slowed, lost
    /// or delayed the client's packets since this time.
    pub fn is_link_impaired(self, client: u16, node: NodeId, since: Duration) -> bool {
        let mut state = self.shared.state();
        state.catch_up();
        let client = state.topology.client(client);

        let slows = |kind: &Kind| match *kind {
            Kind::SlowLink { from, to, .. } => {
                [(client, node), (node, client)].contains(&(from, to))
            }
            _ => false,
        };
        let mut recent = state.faults.injected_at().iter().filter(|(_, at)| **at >= nanos(since));
        let links = &state.faults.links;
        let is_slow = links.slowness(client, node).max(links.slowness(node, client)) > 0;
        let has_packet_fault =
            state.faults.packet_fault_at.get(&client).is_some_and(|at| *at >= nanos(since));

        // A slowdown that is already over shows only in the list of injected faults.
        is_slow
            || has_packet_fault
            || recent.any(|(fault, _)| slows(&state.faults.plan.fault(*fault).kind))
    }

    /// Returns whether a node has sent something to a client since this time, even if it is held.
    pub fn has_sent_to(self, client: u16, since: Duration) -> bool {
        let mut state = self.shared.state();
        state.catch_up();

        let to = state.topology.client(client);
        let mut recent =
            state.trace.transfers.iter().rev().take_while(|transfer| transfer.at >= nanos(since));
        let is_node = |id: NodeId| state.topology.is_node(id);
        recent.any(|transfer| {
            transfer.is_send && transfer.address.to == to && is_node(transfer.address.from)
        })
    }

    /// Returns a warning if a machine has refused a connection because it listens on loopback.
    pub fn unreachable_listener(self) -> Option<String> {
        self.shared.state().unreachable_listener()
    }

    /// Taps both directions of the TCP connections between a client and a machine.
    pub fn tap(self, client: u16, node: NodeId) {
        let client = self.driver.machine(Some(client));
        let node = self.kernel_id(node);
        control::tap(client, node);
        control::tap(node, client);
    }

    /// Takes the next bytes that a machine has sent on a tapped link. Their `stream` is the id of
    /// the client's side of the connection, so that a reply has the same id as its request.
    pub fn take_reply(self, node: NodeId) -> Option<Sent> {
        let report = control::take_report(TAP, Some(self.kernel_id(node)))?;
        let (stream, to) = report.connection?;

        // The numbers of a connection's two streams differ only in their lowest bit.
        Some(Sent { stream: stream ^ 1, to, bytes: report.bytes })
    }

    /// Waits for a client's next bytes on a tapped link.
    pub async fn sent_by(self, client: u16) -> Sent {
        let machine = self.driver.machine(Some(client));
        let take = || {
            let report = control::take_report(TAP, Some(machine))?;
            let (stream, to) = report.connection?;
            Some(Sent { stream, to, bytes: report.bytes })
        };
        poll_fn(|cx| take().map_or_else(|| self.shared.wait(cx), Poll::Ready)).await
    }

    /// Sets whether the packets from a client to a machine (`requests`) and those back (`replies`)
    /// are held. `false` releases them.
    pub fn hold(self, client: u16, node: NodeId, requests: bool, replies: bool) {
        let client = self.driver.machine(Some(client));
        let node = self.kernel_id(node);

        control::hold(client, node, requests);
        control::hold(node, client, replies);
    }

    fn kernel_id(self, node: NodeId) -> kernel::Id {
        self.shared.state().topology.kernel_id(node)
    }
}
