//! Uses madsim's own TCP instead of the simulated network, to test the shell's connections.
//!
//! Connections use madsim's timers, so here madsim controls time and the engine follows. As usual
//! in madsim, partitions apply when a segment is sent, and peers see a killed process as closed
//! connections.

use super::sim::{Shared, Sim, Streams};
use super::wire::Wire;
use checkers::Verdict;
use madsim::net::NetSim;
use madsim::time::TimeHandle;
use node::{Node, NodeId};
use node_runtime::Identity;
use node_runtime::tcp::{Limits, Tcp};
use std::future::{pending, poll_fn};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::task::Poll;
use std::time::Duration;
use world::case::Network;
use world::parts::nanos;

/// The port on which every node listens.
const PORT: u16 = 700;

/// Returns madsim's network settings for the case's latencies. Latencies below 1 ms are raised to 1
/// ms.
pub(super) fn config(network: &Network) -> madsim::Config {
    let mut config = madsim::Config::default();
    let fastest = network.fastest.max(Duration::from_millis(1));
    config.net.send_latency = fastest..network.slowest.max(fastest) + Duration::from_nanos(1);
    config
}

/// Returns a machine's IP address.
pub(super) fn ip(id: NodeId) -> IpAddr {
    let [high, low] = id.0.to_be_bytes();
    IpAddr::V4(Ipv4Addr::new(10, 1, high, low))
}

impl<N: Node> Sim<N> {
    /// Switches the run to TCP.
    pub(super) fn use_tcp(&mut self) {
        let time = TimeHandle::current();
        let start = time.now_instant();
        let tasks = vec![None; self.ports.len()];
        let streams = Streams { time, start, activity: false, supervisor: None, tasks };
        self.streams = Some(streams);
    }

    /// Advances the engine's time to madsim's, and wakes the event loop. Tasks call this whenever
    /// they act. Does nothing unless the run uses TCP.
    pub(super) fn tick(&mut self) {
        if let Some(streams) = &mut self.streams {
            let passed = streams.time.now_instant().saturating_duration_since(streams.start);
            self.env.now = self.env.now.max(nanos(passed));
            streams.activity = true;
            if let Some(supervisor) = streams.supervisor.take() {
                supervisor.wake();
            }
        }
    }

    /// Applies the current partitions to madsim's network.
    pub(super) fn cut_streams(&mut self) {
        let Some(streams) = &self.streams else { return };
        let net = NetSim::current();
        let machines = || streams.tasks.iter().zip((0..).map(NodeId));
        for (from, from_id) in machines() {
            for (to, to_id) in machines().filter(|(_, to)| *to != from_id) {
                let (Some(from), Some(to)) = (from, to) else { continue };
                match self.env.links.cut_by(from_id, to_id) {
                    Some(_) => net.clog_link(*from, *to),
                    None => net.unclog_link(*from, *to),
                }
            }
        }
    }

    /// Counts a frame sent over TCP. The engine cannot see when it arrives, so a fault counts as
    /// having had an effect if it would drop the frame at the time of sending.
    pub(super) fn sent_over_stream(&mut self, from: NodeId, to: NodeId) {
        self.tick();
        match self.machines.get_mut(from.index()) {
            Some(machine) => machine.sending = None,
            None => {
                if let Some((call, counts)) = self.attempt(from) {
                    self.calls.calls[call as usize].attempts.copies(1);
                    self.env.plan.count(counts);
                }
            }
        }
        let down = self.machines.get(to.index()).filter(|machine| !machine.up);
        let by =
            down.and_then(|machine| machine.host.downed_by).or(self.env.links.cut_by(from, to));
        if let Some(fault) = by {
            self.env.plan.effective(fault);
        }
    }
}

/// Completes once a task has acted since the last call.
pub(super) async fn activity<N: Node>(sim: &Shared<N>) {
    poll_fn(|cx| {
        let mut sim = sim.borrow_mut();
        let Some(streams) = &mut sim.streams else { return Poll::Ready(()) };
        if std::mem::take(&mut streams.activity) {
            return Poll::Ready(());
        }
        streams.supervisor = Some(cx.waker().clone());
        Poll::Pending
    })
    .await;
}

/// Creates a machine's TCP transport, with connections to all other nodes.
pub(super) async fn connect<N: Node>(sim: Shared<N>, identity: Identity) -> Wire<N> {
    let me = identity.node;
    let (servers, seed) = (sim.borrow().servers(), sim.borrow().env.seed);
    let tcp = match me.0 < servers {
        true => Tcp::listen(identity, (ip(me), PORT).into(), Limits::default(), seed).await,
        false => Ok(Tcp::client(identity, Limits::default(), seed)),
    };
    let mut tcp = match tcp {
        Ok(tcp) => tcp,
        Err(error) => {
            let verdict = Verdict::violated("connections", "cannot listen", error.to_string());
            sim.borrow_mut().report(verdict);
            pending().await
        }
    };
    for peer in (0..servers).map(NodeId).filter(|peer| *peer != me) {
        tcp.call(peer, SocketAddr::from((ip(peer), PORT)).to_string());
    }
    Wire { sim, me, tcp: Some(tcp) }
}
