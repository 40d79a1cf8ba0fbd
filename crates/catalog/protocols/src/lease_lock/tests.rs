//! Unit tests. Rule numbers refer to the protocol's module documentation.

use super::*;
use crate::testing::{ms, request_of as request};
use node::testing::{Cluster, Machine, answers, forced, sent};
use node::{Answer, Effect};

type Effects = Vec<Effect<LeaseLock>>;

const X: Object = Object(0);
const SERVER: NodeId = NodeId(0);
const STORE: NodeId = NodeId(1);
const A: NodeId = NodeId(2);
const B: NodeId = NodeId(3);
const TTL: Duration = Duration::from_secs(1);

fn config(role: Role) -> Config {
    Config { role, ttl: TTL, drift_ppm: 100_000, compact: 8, ..Config::default() }
}

fn req(incarnation: Incarnation, seq: u32) -> ReqId {
    ReqId { incarnation, seq }
}

fn machine(me: NodeId, role: Role) -> Machine<LeaseLock> {
    Machine::new(me, config(role))
}

fn ask(machine: &mut Machine<LeaseLock>, id: RequestId) -> Effects {
    machine.request(id, Op::Increment(X))
}

/// Like [`sent`], but for a handler that must not force anything.
fn unforced(effects: &[Effect<LeaseLock>]) -> Vec<(NodeId, Msg)> {
    let writes = |effect: &Effect<LeaseLock>| {
        matches!(effect, Effect::Force(_) | Effect::Persist(_) | Effect::Snapshot(_))
    };
    assert!(!effects.iter().any(writes), "{effects:?}");
    sent(effects)
}

fn acquire(seq: u32) -> Msg {
    Msg::Acquire { object: X, req: req(1, seq), ttl: TTL }
}

fn granted(seq: u32, fence: u64) -> Msg {
    Msg::Granted { object: X, req: req(1, seq), fence }
}

fn release(fence: u64) -> Msg {
    Msg::Release { object: X, fence }
}

fn expire(fence: u64) -> Timer {
    Timer::Expire { object: X, fence }
}

#[test]
fn rule_5_2_the_whole_grant_is_forced_before_granted_leaves() {
    let mut server = machine(SERVER, Role::LockServer);
    let grant = Grant { object: X, owner: A, req: req(1, 1), fence: 1, ttl: TTL };
    assert_eq!(
        server.deliver(A, acquire(1)),
        [
            Effect::Force(Record::Grant(grant)),
            Effect::Send(A, granted(1, 1)),
            Effect::SetTimer { after: TTL, timer: expire(1), background: false },
        ]
    );
    assert_eq!(server.durable().leases, [Lease { object: X, owner: A, fence: 1 }]);
}

#[test]
fn rule_5_1_a_held_lock_is_waited_for_in_line() {
    let mut server = machine(SERVER, Role::LockServer);
    let c = NodeId(4);
    server.deliver(A, acquire(1));
    assert!(server.deliver(B, acquire(1)).is_empty());
    assert!(server.deliver(c, acquire(1)).is_empty());
    assert!(server.deliver(B, acquire(2)).is_empty(), "asks anew, and keeps its place");
    assert_eq!(sent(&server.deliver(A, release(1))), [(B, granted(2, 2))]);
    assert_eq!(sent(&server.fire(expire(2))), [(c, granted(1, 3))]);
}

#[test]
fn a_request_in_line_is_dropped_when_nothing_is_heard_of_it_for_a_ttl() {
    let mut server = machine(SERVER, Role::LockServer);
    server.deliver(A, acquire(1));
    server.deliver(B, acquire(1));
    let c = NodeId(4);
    server.deliver(c, acquire(1));
    server.now = ms(500);
    server.deliver(c, acquire(1));
    server.now = TTL;
    assert_eq!(sent(&server.fire(expire(1))), [(c, granted(1, 2))]);
    server.deliver(c, release(2));
    assert_eq!(sent(&server.deliver(B, acquire(2))), [(B, granted(2, 3))]);
}

#[test]
fn rule_5_3_a_copy_gets_the_same_grant_and_no_new_one() {
    let mut server = machine(SERVER, Role::LockServer);
    server.deliver(A, acquire(2));
    assert_eq!(unforced(&server.deliver(A, acquire(2))), [(A, granted(2, 1))]);
    assert!(server.deliver(A, acquire(1)).is_empty(), "an older one");
    server.restart();
    assert_eq!(unforced(&server.deliver(A, acquire(2))), [(A, granted(2, 1))]);
    server.deliver(A, release(1));
    assert!(server.deliver(A, acquire(2)).is_empty(), "its grant has ended");
    server.start();
    assert!(server.deliver(A, acquire(2)).is_empty(), "also after a restart");
}

#[test]
fn rule_5_4_release_compares_owner_and_fence() {
    let mut server = machine(SERVER, Role::LockServer);
    server.deliver(A, acquire(1));
    assert!(server.deliver(B, release(1)).is_empty());
    assert!(server.deliver(A, release(2)).is_empty());
    let ended = Record::Ended { object: X, fence: 1 };
    assert_eq!(
        server.deliver(A, release(1)),
        [Effect::CancelTimer(expire(1)), Effect::Persist(ended)]
    );
    assert!(LeaseLock::durable(&server.log).leases.is_empty());
}

#[test]
fn rule_5_6_after_a_restart_every_lease_lasts_a_full_ttl_more() {
    let mut server = machine(SERVER, Role::LockServer);
    server.deliver(A, acquire(1));
    server.now = ms(999);
    let timer = Effect::SetTimer { after: TTL, timer: expire(1), background: false };
    assert!(server.restart().contains(&timer));
    assert!(server.deliver(B, acquire(1)).is_empty());
    assert_eq!(sent(&server.fire(expire(1))), [(B, granted(1, 2))], "the counter is durable");
}

#[test]
fn a_snapshot_keeps_leases_fences_and_request_ids() {
    let mut server = machine(SERVER, Role::LockServer);
    server.deliver(B, acquire(1));
    server.deliver(B, release(1));
    for seq in 1..=20 {
        server.deliver(A, acquire(seq));
        server.deliver(A, release(u64::from(seq) + 1));
    }
    server.deliver(A, acquire(21));
    assert!(server.log.len() <= 8 + 4, "{} records", server.log.len());
    server.restart();
    let lease = Lease { object: X, owner: A, fence: 22 };
    assert_eq!(server.durable(), Durable { leases: vec![lease], fence: 22, ..Durable::default() });
    assert_eq!(sent(&server.deliver(A, acquire(21))), [(A, granted(21, 22))]);
    server.deliver(A, release(22));
    assert!(sent(&server.deliver(B, acquire(1))).is_empty(), "B's grant has ended long ago");
    assert_eq!(sent(&server.deliver(B, acquire(2))), [(B, granted(2, 23))]);
}

/// How long a holder trusts its lease, given 10 % clock drift: ttl · (1 − 0.1)/(1 + 0.1).
const VALID: Duration = Duration::from_nanos(818_181_818);

#[test]
fn rule_5_7_the_bound_counts_from_before_the_request_left_first() {
    let mut holder = machine(A, Role::Holder);
    holder.now = ms(100);
    let effects = ask(&mut holder, request(9, 0));
    assert_eq!(sent(&effects), [(SERVER, acquire(1))]);
    assert!(matches!(effects[0], Effect::Invoke(_, Op::Acquire(X))), "{effects:?}");
    holder.now = ms(200);
    assert_eq!(sent(&holder.fire(Timer::Resend(req(1, 1)))), [(SERVER, acquire(1))]);
    holder.now = ms(300);
    let effects = holder.deliver(SERVER, granted(1, 7));
    let until = ms(100) + VALID;
    let hold = Step::Ok(Ret::Granted { fence: 7, from: ms(300), until });
    assert!(
        matches!(&effects[0], Effect::Complete(_, step) if *step == hold),
        "the first effect begins the hold: {effects:?}"
    );
    let bound = Timer::Bound(req(1, 1));
    let armed = Effect::SetTimer { after: until - ms(300), timer: bound, background: false };
    assert!(effects.contains(&armed), "{effects:?}");
    assert!(holder.deliver(SERVER, granted(1, 7)).is_empty(), "a copy");
}

#[test]
fn rule_5_7_a_grant_that_arrives_after_the_bound_is_not_used() {
    let mut holder = machine(A, Role::Holder);
    ask(&mut holder, request(9, 0));
    holder.now = VALID;
    let effects = holder.deliver(SERVER, granted(1, 7));
    assert_eq!(sent(&effects), [(SERVER, release(7)), (SERVER, acquire(2))]);
    let fail = |effect: &Effect<LeaseLock>| matches!(effect, Effect::Complete(_, Step::Fail(_)));
    assert!(effects.iter().any(fail), "no hold begins: {effects:?}");
}

#[test]
fn rule_5_7_at_the_bound_the_holder_stops_working() {
    let mut holder = machine(A, Role::Holder);
    ask(&mut holder, request(9, 0));
    holder.deliver(SERVER, granted(1, 7));
    holder.now = VALID;
    let effects = holder.deliver(STORE, Msg::Value { token: 7, nth: 1, value: 5 });
    assert_eq!(sent(&effects), [(SERVER, release(7)), (SERVER, acquire(2))]);
    holder.timers.push(Timer::Bound(req(1, 1)));
    assert!(holder.fire(Timer::Bound(req(1, 1))).is_empty(), "of an attempt that is over");
}

#[test]
fn a_grant_that_nobody_wants_is_given_back_unless_an_earlier_life_may_hold_it() {
    let mut holder = machine(A, Role::Holder);
    assert_eq!(sent(&holder.deliver(SERVER, granted(1, 7))), [(SERVER, release(7))]);
    holder.restart();
    assert!(holder.deliver(SERVER, granted(1, 7)).is_empty());
}

#[test]
fn request_ids_are_unique_over_restarts_of_the_holder() {
    let mut holder = machine(A, Role::Holder);
    ask(&mut holder, request(9, 0));
    holder.restart();
    let asked = Msg::Acquire { object: X, req: req(2, 1), ttl: TTL };
    assert_eq!(sent(&ask(&mut holder, request(9, 0))), [(SERVER, asked)]);
}

fn read(token: u64, nth: u32, request: RequestId) -> Msg {
    Msg::Read { object: X, token, nth, request }
}

fn write(token: u64, nth: u32, request: RequestId, value: u64) -> Msg {
    Msg::Write { object: X, token, nth, request, value }
}

#[test]
fn rule_5_9_a_read_registers_its_token_forced_before_the_answer() {
    let mut store = machine(STORE, Role::Store);
    let effects = store.deliver(B, read(2, 1, request(9, 0)));
    assert_eq!(
        effects,
        [
            Effect::Force(Record::Token { object: X, token: 2 }),
            Effect::Send(B, Msg::Value { token: 2, nth: 1, value: 0 }),
        ]
    );
    let late = store.deliver(A, write(1, 1, request(8, 0), 1));
    assert_eq!(sent(&late), [(A, Msg::Refused { token: 1, nth: 1 })]);
    store.restart();
    let late = store.deliver(A, write(1, 1, request(8, 0), 1));
    assert_eq!(sent(&late), [(A, Msg::Refused { token: 1, nth: 1 })], "maxtoken is durable");
}

#[test]
fn rule_5_8_a_copy_of_an_older_write_is_not_applied_again() {
    let mut store = machine(STORE, Role::Store);
    let done = |nth, value| vec![(A, Msg::Done { token: 1, nth, value })];
    assert_eq!(sent(&store.deliver(A, write(1, 1, request(8, 0), 1))), done(1, 1));
    assert_eq!(sent(&store.deliver(A, write(1, 2, request(9, 0), 2))), done(2, 2));
    store.restart();
    assert_eq!(sent(&store.deliver(A, write(1, 1, request(8, 0), 1))), done(1, 1));
    let stored = &store.durable().objects[&X];
    assert_eq!((stored.value, stored.count, stored.writes.len()), (2, 2, 2));
}

#[test]
fn a_request_that_was_applied_is_answered_with_what_it_wrote() {
    let mut store = machine(STORE, Role::Store);
    store.deliver(A, write(1, 1, request(9, 3), 1));
    let later = store.deliver(B, read(2, 1, request(9, 3)));
    assert_eq!(sent(&later), [(B, Msg::Done { token: 2, nth: 1, value: 1 })]);
    let older = store.deliver(B, read(2, 2, request(9, 2)));
    assert_eq!(sent(&older), [(B, Msg::Stale { token: 2, nth: 2 })]);
    let copy = store.deliver(A, write(1, 1, request(9, 3), 1));
    assert_eq!(sent(&copy), [(A, Msg::Done { token: 1, nth: 1, value: 1 })], "it was applied");
    let other = store.deliver(A, write(0, 1, request(9, 3), 1));
    assert_eq!(sent(&other), [(A, Msg::Refused { token: 0, nth: 1 })], "not this one");
}

#[test]
fn a_snapshot_of_the_store_keeps_tokens_values_and_requests() {
    let mut store = machine(STORE, Role::Store);
    for n in 1..=20 {
        store.deliver(A, write(n, 1, request(9, n as u32), n));
        let writes = store.durable().objects[&X].writes.clone();
        assert!(writes.iter().map(|write| (write.token, write.to)).eq((1..=n).map(|n| (n, n))));
    }
    assert!(store.log.len() <= 8 + 2, "{} records", store.log.len());
    store.restart();
    let stored = &store.durable().objects[&X];
    assert_eq!((stored.value, stored.maxtoken, stored.count), (20, 20, 20));
    let copy = store.deliver(A, write(20, 1, request(9, 20), 20));
    assert_eq!(sent(&copy), [(A, Msg::Done { token: 20, nth: 1, value: 20 })]);
}

/// Creates a fault-free cluster of a lock server, a store and two holders. Messages arrive
/// instantly and in order.
fn calm() -> Cluster<LeaseLock> {
    let roles = [Role::LockServer, Role::Store, Role::Holder, Role::Holder];
    Cluster::new(roles.map(config))
}

/// Runs `requests` to completion at `holder`, and returns its responses to them.
fn run(
    calm: &mut Cluster<LeaseLock>,
    holder: NodeId,
    requests: &[RequestId],
) -> Vec<(RequestId, Answer<Ret>)> {
    let before = calm[holder].done.len();
    for id in requests {
        calm.request(holder, *id, Op::Increment(X));
    }
    calm.settle();
    while calm.expire(holder, "Work") {
        calm.settle();
    }
    answers(&calm[holder].done[before..])
}

fn incremented(id: RequestId, value: u64) -> (RequestId, Answer<Ret>) {
    (id, Answer::Ok(Ret::Incremented(value)))
}

/// Returns the total number of messages and forces so far.
fn costs(calm: &Cluster<LeaseLock>) -> (usize, usize) {
    let done = || calm.machines.iter().map(|machine| &machine.done[..]);
    (done().map(|done| sent(done).len()).sum(), done().map(|done| forced(done).len()).sum())
}

#[test]
fn costs_of_a_calm_increment() {
    let mut calm = calm();
    assert_eq!(run(&mut calm, A, &[request(9, 0)]), [incremented(request(9, 0), 1)]);
    // Acquire, read and write each take 2 messages and 1 force. Release takes 1 message.
    assert_eq!(costs(&calm), (7, 3));
    assert!(LeaseLock::durable(&calm[SERVER].log).leases.is_empty());
}

#[test]
fn requests_in_hand_share_a_grant() {
    let (mut calm, requests) = (calm(), [request(8, 0), request(9, 0)]);
    let expected = [incremented(requests[0], 1), incremented(requests[1], 2)];
    assert_eq!(run(&mut calm, A, &requests), expected);
    assert_eq!(calm[SERVER].durable().fence, 1);
    assert_eq!(costs(&calm), (11, 4), "the token is registered once");
}

#[test]
fn a_retry_does_not_increment_twice_wherever_it_arrives() {
    let (mut calm, id) = (calm(), request(9, 0));
    assert_eq!(run(&mut calm, A, &[id]), [incremented(id, 1)]);
    calm.restart(A);
    assert_eq!(run(&mut calm, A, &[id]), [incremented(id, 1)]);
    assert_eq!(run(&mut calm, B, &[id]), [incremented(id, 1)]);
    assert_eq!(calm[STORE].durable().objects[&X].count, 1);
}

#[test]
fn other_roles_send_requests_on() {
    let mut store = machine(STORE, Role::Store);
    let retry = Effect::Reply(request(9, 0), Answer::Retry(None));
    assert_eq!(ask(&mut store, request(9, 0)), [retry]);
}
