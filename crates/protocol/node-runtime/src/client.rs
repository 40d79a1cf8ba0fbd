//! A client with retries. It reports an outcome only if that is certain.

use crate::backoff::Backoff;
use crate::clock::Clock;
use crate::transport::Transport;
use crate::wire::{Wire, WireOf, WireRef};
use node::{Answer, Incarnation, Node, NodeId, Reason, Rng, mix};
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::time::Duration;

/// The outcome of an operation.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Outcome<Ret> {
    /// The operation took effect and returned this result.
    Ok(Ret),
    /// The operation failed and will never take effect.
    Fail(Reason),
    /// The outcome is unknown: the operation may take effect at any later time, or never.
    Info,
}

/// When to resend an unanswered request to the node that was tried last.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Resend {
    /// Never. Use this for operations that are not idempotent.
    Never,
    /// At these offsets from the start of the call, for an engine that plans every attempt.
    At(Vec<Duration>),
    /// With exponential backoff.
    After(Backoff),
}

/// A client's timeout and retry policy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Policy {
    /// How long to wait for a reply before the outcome is unknown.
    pub give_up: Duration,
    /// When to resend a request.
    pub resend: Resend,
    /// Whether servers deduplicate requests. A request that was handled once then always has the
    /// same outcome, so a `Fail` is final regardless of other copies.
    pub deduplicated: bool,
}

impl Default for Policy {
    fn default() -> Self {
        let backoff = Backoff { first: Duration::from_millis(200), most: Duration::from_secs(2) };
        Self {
            give_up: Duration::from_secs(5),
            resend: Resend::After(backoff),
            deduplicated: false,
        }
    }
}

/// A client with its own node ID. It runs one operation at a time.
pub struct Client<N, T, C> {
    /// The retry policy, which may be changed between calls.
    pub policy: Policy,
    servers: u16,
    rng: Rng,
    transport: T,
    clock: C,
    node: PhantomData<fn() -> N>,
}

/// An operation in flight.
struct Call {
    number: u32,
    /// The node that the next attempt goes to.
    to: NodeId,
    attempts: u32,
    /// The number of attempts sent to each node.
    asked: BTreeMap<NodeId, usize>,
    /// The distinct replies received, by sender, incarnation and sequence number.
    answers: BTreeSet<(NodeId, Incarnation, u32)>,
    /// The number of `Retry` replies so far.
    forwarded: u32,
    /// When the next attempts are due.
    due: Vec<Duration>,
}

impl Call {
    /// Returns `true` if every attempt has a reply, from its target or from another node. In chain
    /// replication, for example, the head gets the request and the tail replies.
    fn is_answered(&self) -> bool {
        let by = |node| self.answers.iter().filter(|(from, ..)| from == node).count();
        let open = self.asked.iter().map(|(node, asked)| asked.saturating_sub(by(node)));
        let others = self.answers.iter().filter(|(from, ..)| !self.asked.contains_key(from));
        others.count() >= open.sum()
    }
}

/// The longest delay after a `Retry` reply is 2 to this power, in milliseconds.
const SLOWEST: u32 = 8;

impl<N: Node, T: Transport, C: Clock> Client<N, T, C> {
    /// Creates a client with the ID `me` for a cluster of `servers` nodes. `seed` drives the
    /// jitter.
    pub fn new(
        me: NodeId,
        servers: u16,
        policy: Policy,
        transport: T,
        clock: C,
        seed: u64,
    ) -> Self {
        let rng = Rng::new(mix(seed, u64::from(me.0)));
        Self { policy, servers, rng, transport, clock, node: PhantomData }
    }

    /// Runs one operation, starting at node `to`. `number` identifies the request across all
    /// attempts and must never be reused: a restarted client must either take a new [`NodeId`] or
    /// continue counting.
    ///
    /// A `Retry` reply redirects the request to the node that it names, or else to the next one,
    /// after a growing delay. Any node may reply. A `Fail` is trusted only if every attempt has a
    /// reply or requests are deduplicated; otherwise the outcome is `Info`. The client cannot know
    /// about duplicates made by the network, so an engine whose network duplicates requests must
    /// turn such a `Fail` into `Info`.
    pub async fn call(&mut self, number: u32, to: NodeId, op: &N::Op) -> Outcome<N::Ret> {
        let began = self.clock.now();
        let mut call = Call {
            number,
            to,
            attempts: 0,
            asked: BTreeMap::new(),
            answers: BTreeSet::new(),
            forwarded: 0,
            due: Vec::new(),
        };
        if let Resend::At(times) = &self.policy.resend {
            call.due.extend(times.iter().map(|after| began.saturating_add(*after)));
        }
        self.attempt(&mut call, op);
        self.plan_resend(&mut call);
        let end = began.saturating_add(self.policy.give_up);
        loop {
            let now = self.clock.now();
            if now >= end {
                return Outcome::Info;
            }
            if let Some(at) = call.due.iter().position(|due| *due <= now) {
                call.due.swap_remove(at);
                self.attempt(&mut call, op);
                self.plan_resend(&mut call);
                continue;
            }
            let wake = call.due.iter().copied().fold(end, Duration::min);
            let (from, frame) = tokio::select! {
                biased;
                arrived = self.transport.recv() => arrived,
                () = self.clock.sleep_until(wake) => continue,
            };
            let Ok(Wire::Answer { call: number, answer, life, nth }) = WireOf::<N>::decode(&frame)
            else {
                tracing::warn!(%from, "dropped a frame that is not a response");
                self.transport.distrust(from);
                continue;
            };
            if number == call.number
                && call.answers.insert((from, life, nth))
                && let Some(outcome) = self.conclude(&mut call, from, answer)
            {
                return outcome;
            }
        }
    }

    fn attempt(&mut self, call: &mut Call, op: &N::Op) {
        call.attempts += 1;
        *call.asked.entry(call.to).or_default() += 1;
        let request = WireRef::<N>::Request { call: call.number, op };
        self.transport.send(call.to, request.encode());
    }

    /// Schedules the next attempt, if the policy uses backoff.
    fn plan_resend(&mut self, call: &mut Call) {
        if let Resend::After(backoff) = self.policy.resend {
            let pause = backoff.pause(call.attempts, &mut self.rng);
            call.due.clear();
            call.due.push(self.clock.now().saturating_add(pause));
        }
    }

    /// Returns the outcome that a reply implies, or `None` if it redirects the request.
    fn conclude(
        &self,
        call: &mut Call,
        from: NodeId,
        answer: Answer<N::Ret>,
    ) -> Option<Outcome<N::Ret>> {
        let certain = self.policy.deduplicated || call.is_answered();
        match answer {
            Answer::Ok(ret) => Some(Outcome::Ok(ret)),
            Answer::Fail(reason) if certain => Some(Outcome::Fail(reason)),
            Answer::Fail(_) => Some(Outcome::Info),
            Answer::Retry(hint) => {
                let next = hint.unwrap_or(NodeId(from.0.wrapping_add(1)));
                call.to = if next.0 < self.servers { next } else { NodeId(0) };
                call.forwarded += 1;
                let pause = Duration::from_millis(1 << call.forwarded.min(SLOWEST));
                if let Resend::After(_) = self.policy.resend {
                    call.due.clear();
                }
                call.due.push(self.clock.now().saturating_add(pause));
                None
            }
        }
    }
}
