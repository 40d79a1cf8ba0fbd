//! Payments with idempotency keys: each is made once, and every retry gets the same response.
//!
//! Different clients share keys, like the retries of an impatient user, and occasionally reuse one
//! for a different request. Checks:
//!
//! - **At every step**: a key has at most one credit and one charge, all its responses agree, and
//!   `Mismatch` occurs only if two requests share the key.
//! - **At the end**: acknowledged payments are credited, and charged if by card, with the requested
//!   amounts. Every payment has finished.

use crate::built_in::{BuiltIn, common_methods, usual_shape};
use crate::{is_well_formed, views};
use checkers::idempotency::{Answer, Idempotency};
use checkers::{Judged, Verdict};
use explorer::{CaseFor, Run, Scenario, Shape};
use history::{Event, What};
use node::{Node, NodeId, Observe};
use proptest::prelude::*;
use protocols::IdempotencyKey;
use protocols::idempotency::{Body, Config, Durable, Key, Op, Ret, Role, View};
use protocols::naive::{IdempotencyCheckThenAct, IdempotencyKeyFirst};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use world::ClusterView;

const STORE: NodeId = NodeId(0);
const PROVIDER: NodeId = NodeId(1);

/// The workload: payments through workers, with one store and one provider.
#[derive(Clone, Copy)]
pub struct Payments;

/// The correct protocol.
pub fn idempotency() -> BuiltIn<IdempotencyKey, Payments> {
    let about = "payments with idempotency keys: each is made once, with one response";
    let marks = &[
        "a charge came again",
        "a copy met a payment under way",
        "a key came with another request",
        "a payment was taken over",
        "a restarted store found a payment begun",
        "a retry came after its key had expired",
        "a stored reply was given again",
        "an overtaken worker was refused",
        "the provider was out of order",
    ];
    BuiltIn::new("idempotency", about, Shape { marks, ..usual_shape() }, Payments)
}

/// Broken: looks up the key, pays, then stores the key.
pub fn check_then_act() -> BuiltIn<IdempotencyCheckThenAct, Payments> {
    let about = "the key is checked first and stored after the effect: duplicates pay twice";
    BuiltIn::naive("naive::idempotency_check_then_act", about, usual_shape(), Payments)
}

/// Broken: stores the key, then pays.
pub fn key_first() -> BuiltIn<IdempotencyKeyFirst, Payments> {
    let about = "the key is stored before the effect: a crash in between loses the payment";
    BuiltIn::naive("naive::idempotency_key_first", about, usual_shape(), Payments)
}

impl<N> Scenario for BuiltIn<N, Payments>
where
    N: Node<Config = Config, Op = Op, Ret = Ret> + Observe<Durable = Durable, View = View>,
{
    type Node = N;

    common_methods!(legend: PAYMENTS);

    fn op(&self) -> impl Strategy<Value = Op> {
        let key = (0..2u16, 1..=6u32).prop_map(|(tenant, number)| Key { tenant, number });
        (key, 0..16u32).prop_map(|(key, other)| {
            // Most calls that share a key have the same body.
            let usual = key.number * 10;
            let amount = if other == 0 { usual + 1 } else { usual };
            Op { key, body: Body { amount, by_card: key.number % 3 != 0 } }
        })
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Config>> {
        let workers = prop_oneof![1 => Just(2u16), 1 => Just(3)];
        let limit = prop_oneof![3 => Just(1000u32), 1 => Just(45)];
        let trouble = prop_oneof![1 => Just(0u8), 1 => Just(30)];
        (workers, 20..=400u64, 300..=3000u64, 10..=100u64, limit, trouble).prop_map(
            |(workers, lease, ttl, resend, limit, trouble)| {
                let config = Config {
                    role: Role::Worker,
                    store: STORE,
                    provider: PROVIDER,
                    workers: (2..2 + workers).map(NodeId).collect(),
                    lease: Duration::from_millis(lease),
                    ttl: Duration::from_millis(ttl),
                    resend: Duration::from_millis(resend),
                    limit,
                    trouble,
                };
                (0..2 + workers).map(|node| role_of(NodeId(node), &config)).collect()
            },
        )
    }

    fn entries(&self, nodes: &[Config], _: u16) -> Vec<NodeId> {
        nodes.first().map_or_default(|config| config.workers.clone())
    }

    /// Workers have no durable state, so they may fail permanently.
    fn losable(&self, nodes: &[Config]) -> Vec<NodeId> {
        self.entries(nodes, 0)
    }

    fn without_node(&self, nodes: &[Config], node: NodeId) -> Option<Vec<Config>> {
        let fewer = nodes.len().checked_sub(1).filter(|fewer| *fewer >= 3 && node > PROVIDER)?;
        let workers: Vec<NodeId> = (2..fewer as u16).map(NodeId).collect();
        let config = |config: &Config| Config { workers: workers.clone(), ..config.clone() };
        Some(nodes[..fewer].iter().map(config).collect())
    }

    fn role(&self, nodes: &[Config], node: NodeId) -> String {
        match nodes.get(node.index()).map(|config| config.role) {
            Some(Role::Store) => "store".to_owned(),
            Some(Role::Provider) => "provider".to_owned(),
            Some(Role::Worker) => format!("worker {}", node.0 - 1),
            None => node.to_string(),
        }
    }

    /// Allows a worker to fail permanently only if another remains.
    fn valid(&self, case: &CaseFor<Self>) -> bool {
        let workers: Vec<NodeId> = (2..case.nodes.len() as u16).map(NodeId).collect();
        is_well_formed(case, &workers, |node, first| {
            let told = Config { store: STORE, provider: PROVIDER, ..role_of(node, &first) };
            Config { workers: workers.clone(), ..told }
        }) && (workers.len() > 1 || case.lost().next().is_none())
    }

    fn invariant(&self) -> impl FnMut(&dyn ClusterView<N>) -> Verdict {
        let mut seen = Observed::default();
        move |scene: &dyn ClusterView<N>| {
            let judged =
                seen.check_events(&scene.history().events).and_then(|()| match scene.changed() {
                    Some(node) => seen.check_log(&N::durable(scene.durable(node))),
                    None => Ok(()),
                });
            Verdict::from(judged)
        }
    }

    fn progress(&self, run: &Run<N>) -> Verdict {
        for (node, view) in views(run.scene) {
            if let Some(key) = view.running.iter().next() {
                let message = format!("{key:?} started at {node}, but never finished");
                return Verdict::violated("progress", "payment never ends", message);
            }
        }
        Verdict::Holds
    }

    fn check(&self, run: &Run<N>) -> Verdict {
        let mut seen = Observed::default();
        let judged = seen.check_events(&run.history().events).and_then(|()| {
            for node in run.ids() {
                seen.check_log(&N::durable(run.durable(node)))?;
            }
            seen.credits.end()?;
            seen.charges.end()
        });
        Verdict::from(judged).and_then(|| statements(run))
    }
}

fn role_of(node: NodeId, config: &Config) -> Config {
    let role = match node {
        STORE => Role::Store,
        PROVIDER => Role::Provider,
        _ => Role::Worker,
    };
    Config { role, ..config.clone() }
}

/// The state of the check that runs at every step: the requests, responses and payments checked so
/// far.
#[derive(Default)]
struct Observed {
    credits: Idempotency<Key, Body, Ret>,
    charges: Idempotency<Key, Body, ()>,
    asked: BTreeMap<u32, Op>,
    heard: usize,
    /// The number of credits and of charges already checked, per key.
    counted: [BTreeMap<Key, usize>; 2],
}

impl Observed {
    fn check_events(&mut self, events: &[Event<Op, Ret>]) -> Judged {
        let new = &events[self.heard..];
        self.heard = events.len();
        for event in new {
            match event.what {
                What::Invoke(op) => {
                    self.asked.insert(event.op, op);
                    self.credits.asked(op.key, op.body);
                    self.charges.asked(op.key, op.body);
                }
                What::Ok(ret) => {
                    let Some(Op { key, body }) = self.asked.get(&event.op).copied() else {
                        continue;
                    };
                    self.credits.answered(key, body, answer(ret))?;
                    match ret {
                        Ret::Paid { .. } if body.by_card => {
                            self.charges.answered(key, body, Answer::Done(()))?;
                        }
                        Ret::Declined => self.charges.answered(key, body, Answer::Failed)?,
                        _ => {}
                    }
                }
                What::Fail(_) | What::Info => {}
            }
        }
        Ok(())
    }

    fn check_log(&mut self, durable: &Durable) -> Judged {
        let [credited, charged] = &mut self.counted;
        for (key, amounts) in &durable.credits {
            for _ in news(credited, *key, amounts.len()) {
                self.credits.effect(*key)?;
            }
        }
        for (key, amounts) in &durable.charges {
            for _ in news(charged, *key, amounts.len()) {
                self.charges.effect(*key)?;
            }
        }
        Ok(())
    }
}

/// Returns the indices of the effects for `key` that are new since the last call.
fn news(counted: &mut BTreeMap<Key, usize>, key: Key, now: usize) -> Range<usize> {
    let before = counted.insert(key, now).unwrap_or(0);
    before..now
}

/// Translates a response for the idempotency checker. A decline is final and has no effect.
fn answer(ret: Ret) -> Answer<Ret> {
    match ret {
        Ret::Paid { .. } => Answer::Done(ret),
        Ret::Declined => Answer::Failed,
        Ret::Mismatch => Answer::Mismatch,
        Ret::InProgress | Ret::Expired => Answer::Undecided,
    }
}

/// Checks that every credit has the amount of a request, and that a card payment has a matching
/// charge.
fn statements<N: Node<Op = Op> + Observe<Durable = Durable>>(run: &Run<N>) -> Verdict {
    let durable = |node| N::durable(run.durable(node));
    let (credits, charges) = (durable(STORE).credits, durable(PROVIDER).charges);
    for (key, amounts) in &credits {
        let asked = |op: &Op| op.key == *key && amounts[..] == [op.body.amount];
        let Some(call) = run.case.calls.iter().find(|call| asked(&call.op)) else {
            let message = format!("{key:?} was credited {amounts:?}, which matches no request");
            return Verdict::violated("idempotency", "phantom effect", message);
        };
        if call.op.body.by_card && charges.get(key) != Some(amounts) {
            let message = format!("{key:?} was credited {amounts:?} without a matching charge");
            return Verdict::violated("conservation", "credit without charge", message);
        }
    }
    Verdict::Holds
}
