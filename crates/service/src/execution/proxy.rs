//! The controls with which a [`Driver`] injects faults into the calls of client programs.

use super::driver::Driver;
use kernel::{TAP, control};
use node::NodeId;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::task::Poll;
use world::{EventKind, Kind, Origin};

/// A fault that the case has placed on a call.
#[derive(Clone)]
pub struct CallFault {
    index: usize,
    /// The fault.
    pub kind: Kind,
}

/// Bytes that a client has sent on a tapped link.
pub struct Sent {
    /// Identifies their connection.
    pub stream: u64,
    /// Their destination.
    pub to: SocketAddr,
    /// The bytes.
    pub bytes: Vec<u8>,
}

impl Driver {
    /// Returns the faults on a call.
    pub fn faults_of(&self, call: u32) -> Vec<CallFault> {
        let plan = &self.0.state().faults.plan;
        let fault = |index| CallFault { index, kind: plan.fault(index).kind.clone() };
        plan.of_call(call).into_iter().map(fault).collect()
    }

    /// Records that a fault hits a client now. Returns `false` instead if all faults have ended.
    pub fn inject(&self, fault: &CallFault, client: u16, text: &str) -> bool {
        let mut state = self.0.state();
        if state.faults.are_over() {
            return false;
        }
        state.faults.plan.strike(fault.index);
        state.faults.plan.effective(fault.index);
        state.note_injection(fault.kind.kind(), &[], false);
        let (node, id) = (state.client(client), state.faults.plan.fault(fault.index).id);
        state.note(EventKind::Fault, node, Some(Origin::Fault(id)), &id, || text.to_owned());
        true
    }

    /// Returns a machine's address with a port.
    pub fn address_of(&self, node: NodeId, port: u16) -> SocketAddr {
        SocketAddr::new(self.0.address(node).ip(), port)
    }

    /// Makes [`sent_by`](Self::sent_by) return what a client sends to a machine over TCP.
    pub fn tap(&self, client: u16, node: NodeId) {
        control::tap(self.machine(Some(client)), self.kernel_id(node));
    }

    /// Waits for a client's next bytes on a tapped link.
    pub async fn sent_by(&self, client: u16) -> Sent {
        let machine = self.machine(Some(client));
        let take = || {
            let report = control::take_report(TAP, Some(machine))?;
            let (stream, to) = report.connection?;
            Some(Sent { stream, to, bytes: report.bytes })
        };
        poll_fn(|cx| take().map_or_else(|| self.0.wait(cx), Poll::Ready)).await
    }

    /// Holds or releases the packets from a client to a machine, and those back.
    pub fn hold(&self, client: u16, node: NodeId, requests: bool, replies: bool) {
        let (client, node) = (self.machine(Some(client)), self.kernel_id(node));
        control::hold(client, node, requests);
        control::hold(node, client, replies);
    }

    fn kernel_id(&self, node: NodeId) -> kernel::Id {
        self.0.state().kernel_id(node)
    }
}
