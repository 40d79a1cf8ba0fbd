//! Unit tests. Rule numbers refer to the protocol's module documentation.

use super::*;
use crate::idempotency::Body;
use crate::testing::request;
use node::Effect;
use node::testing::{self, Machine};
use std::slice::from_ref;
use std::time::Duration;

const STORE: NodeId = NodeId(0);
const PROVIDER: NodeId = NodeId(1);
const A: NodeId = NodeId(2);
const B: NodeId = NodeId(3);
const LEASE: Duration = Duration::from_millis(100);
const TTL: Duration = Duration::from_secs(1);

fn config(role: Role) -> Config {
    Config {
        role,
        store: STORE,
        provider: PROVIDER,
        workers: vec![A, B],
        lease: LEASE,
        ttl: TTL,
        resend: Duration::from_millis(10),
        limit: 50,
        trouble: 0,
    }
}

fn pay(number: u32, amount: u32, by_card: bool) -> Op {
    Op { key: Key { tenant: 1, number }, body: Body { amount, by_card } }
}

fn machine(role: Role) -> Machine<IdempotencyKey> {
    Machine::new(NodeId(0), config(role))
}

fn begin(store: &mut Machine<IdempotencyKey>, call: u32, op: Op) -> Vec<Msg> {
    sent(&store.deliver(A, Msg::Begin { request: request(call), op }))
}

fn sent(effects: &[Effect<IdempotencyKey>]) -> Vec<Msg> {
    testing::sent(effects).into_iter().map(|(_, msg)| msg).collect()
}

fn answer(call: u32, ret: Ret) -> Vec<Msg> {
    vec![Msg::Answer { request: request(call), ret }]
}

/// The credit, the idempotency key and the response are forced as one record before the reply.
#[test]
fn a_local_payment_is_one_record() {
    let mut store = machine(Role::Store);
    let op = pay(1, 5, false);
    let effects = store.deliver(A, Msg::Begin { request: request(0), op });
    let ret = Ret::Paid { receipt: 1 };
    assert_eq!(
        effects,
        [
            Effect::Force(Record::Done { op, ret }),
            Effect::Send(A, Msg::Answer { request: request(0), ret }),
        ]
    );
    assert_eq!(begin(&mut store, 1, op), answer(1, ret), "8.3: the stored reply, verbatim");
    assert_eq!(begin(&mut store, 2, pay(1, 6, false)), answer(2, Ret::Mismatch), "8.3");
    store.restart();
    assert_eq!(begin(&mut store, 3, op), answer(3, ret), "also after a restart");
    assert_eq!(store.durable().credits[&op.key], [5]);
}

/// The key is recorded as in progress first. A duplicate `Begin` gets `Started` again, and another
/// request with the same key gets `InProgress`.
#[test]
fn a_payment_by_card_starts_before_it_is_done() {
    let mut store = machine(Role::Store);
    let op = pay(1, 5, true);
    let started = Msg::Started { op, fence: 1 };
    let effects = store.deliver(A, Msg::Begin { request: request(0), op });
    assert_eq!(effects[0], Effect::Force(Record::Started { op, fence: 1 }), "before it acts");
    assert_eq!(sent(&effects), from_ref(&started));
    assert_eq!(begin(&mut store, 0, op), [started], "a copy of the message that began it");
    assert_eq!(begin(&mut store, 1, op), answer(1, Ret::InProgress), "another call");
    let finish = Msg::Finish { key: op.key, fence: 1, outcome: Outcome::Charged };
    let ret = Ret::Paid { receipt: 1 };
    let effects = store.deliver(A, finish.clone());
    assert_eq!(effects[0], Effect::Force(Record::Done { op, ret }));
    assert_eq!(sent(&effects), [Msg::Finished { op, ret }]);
    let again = store.deliver(A, finish);
    assert_eq!(again, [Effect::Send(A, Msg::Finished { op, ret })], "and nothing is done");
}

/// When the lease expires, the payment restarts with a higher fencing token, and the old token is
/// rejected.
#[test]
fn a_late_worker_is_fenced_off() {
    let mut store = machine(Role::Store);
    let op = pay(1, 5, true);
    begin(&mut store, 0, op);
    let effects = store.fire(Timer::Lease(op.key));
    assert!(effects.contains(&Effect::Force(Record::Started { op, fence: 2 })));
    assert!(effects.contains(&Effect::Send(A, Msg::Started { op, fence: 2 })));
    let finish = |fence| Msg::Finish { key: op.key, fence, outcome: Outcome::Declined };
    assert_eq!(sent(&store.deliver(A, finish(1))), [Msg::Superseded { key: op.key, fence: 1 }]);
    let after = store.restart();
    assert!(after.iter().any(|effect| matches!(
        effect,
        Effect::SetTimer { timer: Timer::Lease(key), .. } if *key == op.key
    )));
    let ret = Ret::Declined;
    assert_eq!(
        sent(&store.deliver(A, finish(2))),
        [Msg::Finished { op, ret }],
        "the fence is durable"
    );
}

/// A completed key expires after its TTL and is never run again. A payment in progress is kept.
#[test]
fn an_expired_key_does_nothing() {
    let mut store = machine(Role::Store);
    begin(&mut store, 0, pay(2, 5, false));
    begin(&mut store, 1, pay(1, 7, true));
    store.now = TTL;
    let effects = store.fire(Timer::Sweep);
    let through = Key { tenant: 1, number: 2 };
    assert!(matches!(&effects[0], Effect::Snapshot(records) if records.len() == 3), "{effects:?}");
    assert_eq!(store.log[0], Record::Expired { through });
    for number in 1..=2 {
        assert_eq!(begin(&mut store, 2, pay(2, 5, false)), answer(2, Ret::Expired));
        assert_eq!(
            begin(&mut store, 3, pay(1, 7, true)),
            answer(3, Ret::Expired),
            "lower numbers too"
        );
        let other = Op { key: Key { tenant: 2, number }, ..pay(1, 1, true) };
        assert!(
            matches!(begin(&mut store, 4, other)[..], [Msg::Started { .. }]),
            "another tenant's"
        );
        store.restart();
    }
    let finish = Msg::Finish { key: pay(1, 7, true).key, fence: 1, outcome: Outcome::Charged };
    let ret = Ret::Paid { receipt: 2 };
    assert_eq!(sent(&store.deliver(A, finish)), [Msg::Finished { op: pay(1, 7, true), ret }]);
    assert_eq!(store.durable().credits.len(), 2, "statements stay");
}

/// The worker retries transient errors, and reports only a final outcome to the store.
#[test]
fn a_worker_asks_again_until_the_outcome_is_final() {
    let mut worker = machine(Role::Worker);
    let op = pay(1, 5, true);
    let begin = Msg::Begin { request: request(0), op };
    let effects = worker.request(request(0), op);
    assert_eq!(sent(&effects), from_ref(&begin));
    assert_eq!(sent(&worker.fire(Timer::Begin(request(0)))), [begin]);
    let charge = Msg::Charge { derived: op.key, amount: 5 };
    assert_eq!(sent(&worker.deliver(STORE, Msg::Started { op, fence: 1 })), from_ref(&charge));
    assert_eq!(worker.deliver(PROVIDER, Msg::Unavailable), []);
    assert_eq!(sent(&worker.fire(Timer::Task(op.key))), [charge]);
    let finish = Msg::Finish { key: op.key, fence: 1, outcome: Outcome::Charged };
    let settled = Msg::Settled { derived: op.key, outcome: Outcome::Charged };
    assert_eq!(sent(&worker.deliver(PROVIDER, settled.clone())), from_ref(&finish));
    assert_eq!(worker.deliver(PROVIDER, settled), [], "a copy");
    assert_eq!(sent(&worker.fire(Timer::Task(op.key))), [finish]);
    let ret = Ret::Paid { receipt: 1 };
    let effects = worker.deliver(STORE, Msg::Finished { op, ret });
    assert!(effects.contains(&Effect::Reply(request(0), node::Answer::Ok(ret))));
    assert!(worker.view().running.is_empty());
}

#[test]
fn the_provider_charges_once_for_each_key() {
    let mut provider = machine(Role::Provider);
    let charge = Msg::Charge { derived: pay(1, 5, true).key, amount: 5 };
    let settled = |outcome| [Msg::Settled { derived: pay(1, 5, true).key, outcome }];
    let record = Record::Charged { derived: pay(1, 5, true).key, amount: 5 };
    let effects = provider.deliver(A, charge.clone());
    assert_eq!(effects[0], Effect::Force(record));
    assert_eq!(sent(&effects), settled(Outcome::Charged));
    provider.restart();
    assert_eq!(sent(&provider.deliver(B, charge)), settled(Outcome::Charged));
    assert_eq!(provider.log.len(), 1, "charged once");
    let dear = Msg::Charge { derived: pay(2, 51, true).key, amount: 51 };
    let declined = Msg::Settled { derived: pay(2, 51, true).key, outcome: Outcome::Declined };
    assert_eq!(provider.deliver(A, dear), [Effect::Send(A, declined)]);
}
