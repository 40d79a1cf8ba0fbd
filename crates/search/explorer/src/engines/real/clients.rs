//! The clients of a run. They send the case's operations through proxies, and record the outcomes.

use super::clock::RunClock;
use super::links::Links;
use super::reconstruct::Moment;
use history::What;
use node::{Node, NodeId};
use node_runtime::tcp::{Limits, Tcp};
use node_runtime::{Client, Clock as _, Identity, Outcome, Policy, Resend};
use std::cell::RefCell;
use std::net::SocketAddr;
use std::time::Duration;
use world::parts::nanos;
use world::{Call, CaseOf, Kind, Place};

/// The events that the engine itself has recorded so far, such as calls and faults, with their
/// times.
pub(crate) type Moments<N> = RefCell<Vec<(u64, Moment<N>)>>;

/// How many times faster calls are issued once the faults have ended. Their timing no longer
/// matters then, so this shortens the run.
const HEALED_SPEEDUP: u32 = 8;

/// One client of a run.
pub(crate) struct Caller<'a, N: Node> {
    pub(crate) case: &'a CaseOf<N>,
    pub(crate) number: u16,
    pub(crate) identity: Identity,
    /// The address of its proxy to each node.
    pub(crate) proxies: Vec<SocketAddr>,
    pub(crate) links: &'a Links,
    pub(crate) moments: &'a Moments<N>,
    /// The start of the case, on the run's clock.
    pub(crate) zero: Duration,
}

impl<N: Node> Caller<'_, N> {
    /// Runs the client's calls, one after the other.
    pub(crate) async fn run(self) {
        let mut client = self.connect();
        for call in self.case.calls.iter().filter(|call| call.client == self.number) {
            self.links.clock.sleep_until(self.zero + self.due(call)).await;
            let began = self.note(call, What::Invoke(call.op.clone()));
            let (resends, crash) = self.faults_on(call);
            client.policy.resend = Resend::At(resends);
            let crashed = async {
                match crash {
                    Some((after, _)) => tokio::time::sleep(after).await,
                    None => std::future::pending().await,
                }
            };
            let outcome = tokio::select! {
                biased;
                outcome = client.call(call.id, call.to, &call.op) => Some(outcome),
                () = crashed => None,
            };
            let copied = || self.links.was_copied(self.identity.node, began);
            let what = match outcome {
                Some(Outcome::Ok(ret)) => What::Ok(ret),
                // A duplicate made by the network may still take effect.
                Some(Outcome::Fail(_)) if !self.case.clients.deduplicated && copied() => What::Info,
                Some(Outcome::Fail(reason)) => What::Fail(reason),
                Some(Outcome::Info) => What::Info,
                None => {
                    // A crashed client returns as a new process, with new connections.
                    client = self.connect();
                    if let Some((_, fault)) = crash {
                        self.links.effective(fault);
                    }
                    What::Info
                }
            };
            self.note(call, what);
        }
    }

    fn connect(&self) -> Client<N, Tcp, RunClock> {
        let (me, seed) = (self.identity.node, self.case.seed.0);
        let mut tcp = Tcp::client(self.identity.clone(), Limits::default(), seed);
        for (node, way) in (0..).map(NodeId).zip(&self.proxies) {
            tcp.call(node, way.to_string());
        }
        let clients = &self.case.clients;
        let policy = Policy {
            give_up: clients.give_up,
            resend: Resend::Never,
            deduplicated: clients.deduplicated,
        };
        Client::new(me, self.case.nodes.len() as u16, policy, tcp, self.links.clock, seed)
    }

    /// Returns a call's start, relative to the start of the case.
    fn due(&self, call: &Call<N::Op>) -> Duration {
        match call.at.checked_sub(self.case.heal_at) {
            Some(after) => self.case.heal_at + after / HEALED_SPEEDUP,
            None => call.at,
        }
    }

    /// Returns the faults on a call as a pair. The first element lists the delays after which the
    /// request is resent. The second is the delay and fault index of a client crash, if any.
    fn faults_on(&self, call: &Call<N::Op>) -> (Vec<Duration>, Option<(Duration, usize)>) {
        let (mut resends, mut crash) = (Vec::new(), None);
        if self.links.clock.now() >= self.zero + self.case.heal_at {
            return (resends, crash);
        }
        for (index, fault) in self.case.faults.iter().enumerate() {
            match fault.kind {
                _ if fault.place != Place::Call(call.id) => {}
                Kind::Retry { after } | Kind::DuplicateRequest { after } => resends.push(after),
                Kind::ClientCrash { after } => crash = Some((after, index)),
                _ => {}
            }
        }
        (resends, crash)
    }

    fn note(&self, call: &Call<N::Op>, what: What<N::Op, N::Ret>) -> u64 {
        let at = nanos(self.links.clock.now());
        let moment = Moment::Client { client: self.number, call: call.id, what };
        self.moments.borrow_mut().push((at, moment));
        at
    }
}
