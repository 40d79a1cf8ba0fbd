//! Runs the calls of a case, using the clients of `node_runtime`.

use super::sim::{ActiveCall, Shared, Sim};
use super::tcp::connect;
use super::wire::{LocalClock, Wire, sleep_until};
use history::What;
use node::{Node, NodeId, RequestId};
use node_runtime::{Client, Outcome, Policy, Resend};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use world::parts::nanos;
use world::{EventKind, Faults, Kind};

/// A call that has just started, with its faults.
struct StartedCall<Op> {
    index: u32,
    number: u32,
    to: NodeId,
    op: Op,
    resend: Vec<Duration>,
    /// The time and fault index of a client crash during the call.
    crash: Option<(u64, usize)>,
}

/// Runs one client's calls in order.
pub(super) async fn client<N: Node>(sim: Shared<N>, client: u16) {
    let (me, servers, policy, seed) = {
        let sim = sim.borrow();
        let policy = Policy {
            give_up: sim.calls.config.give_up,
            resend: Resend::Never,
            deduplicated: sim.calls.config.deduplicated,
        };
        (NodeId(sim.servers() + client), sim.servers(), policy, sim.env.seed)
    };
    let identity = sim.borrow().streams.as_ref().map(|_| sim.borrow().identity(me));
    let wire = match identity {
        Some(identity) => connect(sim.clone(), identity).await,
        None => Wire { sim: sim.clone(), me, tcp: None },
    };
    let clock = LocalClock { sim: sim.clone(), me };
    let mut shell_client: Client<N, _, _> = Client::new(me, servers, policy, wire, clock, seed);
    loop {
        let next = sim.borrow().calls.next(client);
        let Some(next) = next else { return };
        let at = sim.borrow().calls.calls[next as usize].at;
        sleep_until(&sim, me, at).await;
        let begun = sim.borrow_mut().begin(client);
        let Some(StartedCall { index, number, to, op, resend, crash }) = begun else { return };
        shell_client.policy.resend = Resend::At(resend);
        let outcome = {
            let mut call = pin!(shell_client.call(number, to, &op));
            let mut crash = pin!(client_crash(&sim, me, crash));
            poll_fn(|cx| match call.as_mut().poll(cx) {
                Poll::Ready(outcome) => Poll::Ready(Some(outcome)),
                Poll::Pending => crash.as_mut().poll(cx).map(|()| None),
            })
            .await
        };
        sim.borrow_mut().complete(index, outcome);
    }
}

/// Completes when the client crashes, which never happens after the heal.
async fn client_crash<N: Node>(sim: &Shared<N>, me: NodeId, crash: Option<(u64, usize)>) {
    let Some((at, fault)) = crash else { return std::future::pending().await };
    sleep_until(sim, me, at).await;
    if sim.borrow().env.healed {
        std::future::pending::<()>().await;
    }
    sim.borrow_mut().env.plan.effective(fault);
}

impl<N: Node> Sim<N> {
    fn begin(&mut self, client: u16) -> Option<StartedCall<N::Op>> {
        if self.env.now > self.closes_at {
            return None;
        }
        let index = self.calls.begin(client, self.env.now)?;
        self.active[usize::from(client)] = ActiveCall { index, repeats: Vec::new() };
        let RequestId { client: node, call: id } = self.calls.request(index);
        let (to, op) = (self.calls.calls[index as usize].to, self.ops[index as usize].clone());
        self.env.note(EventKind::Invoke, node, self.env.call_origin(index), &(id, &op), |event| {
            event.text = format!("{op:?}");
        });
        self.recorder.call(self.env.now, client, id, What::Invoke(op.clone()));
        let mut begun = StartedCall { index, number: id, to, op, resend: Vec::new(), crash: None };
        self.add_client_faults(client, id, &mut begun);
        Some(begun)
    }

    /// Applies the faults placed on a call that has just started.
    fn add_client_faults(&mut self, client: u16, id: u32, begun: &mut StartedCall<N::Op>) {
        if self.env.healed {
            return;
        }
        for index in self.env.plan.of_call(id) {
            self.env.plan.strike(index);
            let kind = self.env.plan.fault(index).kind.clone();
            match kind {
                Kind::Retry { after } | Kind::DuplicateRequest { after } => {
                    begun.resend.push(after);
                    let at = self.env.now + nanos(after);
                    self.active[usize::from(client)].repeats.push((at, kind.kind()));
                }
                Kind::ClientCrash { after } => {
                    let at = self.env.now + nanos(after);
                    if begun.crash.is_none_or(|(earlier, _)| at < earlier) {
                        begun.crash = Some((at, index));
                    }
                }
                _ => {}
            }
        }
    }

    /// Returns the call that a client's frame belongs to, and the fault kinds that count as having
    /// had an effect if the frame is delivered.
    pub(super) fn attempt(&mut self, from: NodeId) -> Option<(u32, Faults)> {
        let client = from.0.checked_sub(self.servers())?;
        let now = self.env.now;
        let active = self.active.get_mut(usize::from(client))?;
        let mut counts = Faults::NONE;
        if let Some(at) = active.repeats.iter().position(|(at, _)| *at <= now) {
            counts.add(active.repeats.swap_remove(at).1);
        }
        Some((active.index, counts))
    }

    /// Records the outcome of a call; `outcome` is `None` if the client crashed. A `Fail` is
    /// recorded as an unknown outcome if a duplicate made by the network could still take effect.
    /// The client cannot decide this itself, because it does not see those duplicates.
    fn complete(&mut self, index: u32, outcome: Option<Outcome<N::Ret>>) {
        self.tick();
        if !self.calls.end(index) {
            return;
        }
        let is_final = self.streams.is_some() || self.calls.is_fail_final(index);
        let what = match outcome {
            Some(Outcome::Ok(ret)) => What::Ok(ret),
            Some(Outcome::Fail(reason)) if is_final => What::Fail(reason),
            Some(Outcome::Fail(_) | Outcome::Info) | None => What::Info,
        };
        let RequestId { client: node, call: id } = self.calls.request(index);
        self.env.note_end(node, self.env.call_origin(index), id, &what);
        self.recorder.call(self.env.now, self.calls.calls[index as usize].client, id, what);
    }
}
