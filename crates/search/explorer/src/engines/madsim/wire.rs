//! The shell's `Transport` and `Clock`, on the simulated network and virtual time.

use super::port::Frame;
use super::sim::{Event, Shared, Sim};
use bytes::Bytes;
use node::{Node, NodeId};
use node_runtime::tcp::Tcp;
use node_runtime::{Clock, Transport};
use std::future::poll_fn;
use std::task::{Poll, Waker};
use std::time::Duration;
use world::parts::nanos;

impl<N: Node> Sim<N> {
    /// Wakes the task of a machine.
    pub(super) fn wake(&mut self, id: NodeId) {
        if let Some(waker) = self.ports[id.index()].waker.take() {
            if let Some(machine) = self.machines.get_mut(id.index()) {
                machine.held_up |= machine.host.paused.is_some();
            }
            self.woken += 1;
            waker.wake();
        }
    }

    /// Fires an alarm, unless an earlier one has replaced it.
    pub(super) fn fire_alarm(&mut self, id: NodeId, at: u64) {
        if self.ports[id.index()].alarm == Some(at) {
            self.ports[id.index()].alarm = None;
            self.wake(id);
        }
    }

    fn set_alarm(&mut self, id: NodeId, at: u64, waker: &Waker) {
        let port = &mut self.ports[id.index()];
        port.waker = Some(waker.clone());
        if port.alarm.is_none_or(|alarm| alarm > at) {
            port.alarm = Some(at);
            self.queue.push(at, Event::Alarm { id, at });
        }
    }
}

/// Sleeps until a virtual time.
pub(super) async fn sleep_until<N: Node>(sim: &Shared<N>, id: NodeId, at: u64) {
    poll_fn(|cx| {
        let mut sim = sim.borrow_mut();
        sim.tick();
        if sim.env.now >= at {
            return Poll::Ready(());
        }
        sim.set_alarm(id, at, cx.waker());
        Poll::Pending
    })
    .await;
}

/// A machine's end of the network.
pub struct Wire<N: Node> {
    pub(super) sim: Shared<N>,
    pub(super) me: NodeId,
    /// Set if madsim's TCP replaces the simulated network.
    pub(super) tcp: Option<Tcp>,
}

impl<N: Node> Transport for Wire<N> {
    fn send(&mut self, to: NodeId, frame: Bytes) {
        match &mut self.tcp {
            None => self.sim.borrow_mut().send(self.me, to, frame),
            Some(tcp) => {
                self.sim.borrow_mut().sent_over_stream(self.me, to);
                tcp.send(to, frame);
            }
        }
    }

    async fn recv(&mut self) -> (NodeId, Bytes) {
        if let Some(tcp) = &mut self.tcp {
            let arrived = tcp.recv().await;
            let mut sim = self.sim.borrow_mut();
            sim.tick();
            sim.env.deliveries += 1;
            return arrived;
        }
        poll_fn(|cx| {
            let mut sim = self.sim.borrow_mut();
            let port = &mut sim.ports[self.me.index()];
            let Some(Frame { header, kind, bytes }) = port.inbox.pop_front() else {
                port.waker = Some(cx.waker().clone());
                return Poll::Pending;
            };
            port.last = Some((header, kind));
            Poll::Ready((header.from, bytes))
        })
        .await
    }

    fn distrust(&mut self, from: NodeId) {
        self.sim.borrow_mut().reject_frame(self.me, from);
        if let Some(tcp) = &mut self.tcp {
            tcp.distrust(from);
        }
    }
}

/// A machine's clocks.
pub(super) struct LocalClock<N: Node> {
    pub(super) sim: Shared<N>,
    pub(super) me: NodeId,
}

impl<N: Node> Clock for LocalClock<N> {
    fn now(&self) -> Duration {
        let mut sim = self.sim.borrow_mut();
        sim.tick();
        Duration::from_nanos(sim.clock(self.me).local(sim.env.now))
    }

    fn wall(&self) -> Duration {
        let sim = self.sim.borrow();
        Duration::from_nanos(sim.clock(self.me).wall(sim.env.now))
    }

    async fn sleep_until(&self, at: Duration) {
        let at = self.sim.borrow().clock(self.me).global(nanos(at));
        sleep_until(&self.sim, self.me, at).await;
    }
}
