//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::ms;
use node::Effect;
use node::testing::{Machine, sent};

const X: Object = Object(0);
const A: NodeId = NodeId(4);
const TTL: Duration = Duration::from_secs(1);
/// The TTL minus the 14 % drift allowance.
const VALIDITY: Duration = Duration::from_millis(860);

fn config(role: Role) -> Config {
    let drift_ppm = 140_000;
    Config { role, ttl: TTL, drift_ppm, work: ms(500), ..Config::default() }
}

fn token(seq: u32) -> Token {
    Token { holder: A, incarnation: 1, seq }
}

fn machine(role: Role) -> Machine<Redlock> {
    let mut machine = Machine::new(A, config(role));
    machine.wall = ms(1_000_000);
    machine
}

/// Delivers a message to a lock server. Returns whether the request succeeded, or `None` if the
/// server did not answer.
fn answer(server: &mut Machine<Redlock>, msg: Msg) -> Option<bool> {
    match sent(&server.deliver(NodeId(9), msg)).as_slice() {
        [] => None,
        [(NodeId(9), Msg::Answer { done, .. })] => Some(*done),
        other => panic!("{other:?}"),
    }
}

/// Creates a holder that has requested its lock at time 0.
fn asking() -> Machine<Redlock> {
    let mut holder = machine(Role::Holder);
    let asked = holder.request(RequestId { client: NodeId(9), call: 0 }, Op::Increment(X));
    assert_eq!(sent(&asked), to_all(&Msg::Set { object: X, token: token(1) }));
    holder
}

/// Delivers a server's answer to a holder, and returns the effects.
fn hear(holder: &mut Machine<Redlock>, from: u16, round: u32, done: bool) -> Vec<Effect<Redlock>> {
    holder.deliver(NodeId(from), Msg::Answer { token: token(1), round, done })
}

fn to_all(msg: &Msg) -> Vec<(NodeId, Msg)> {
    (0..3).map(|server| (NodeId(server), msg.clone())).collect()
}

/// Returns the time until which the lock is held, if these effects acquire or extend it.
fn bound(effects: &[Effect<Redlock>]) -> Option<Duration> {
    effects.iter().find_map(|effect| match effect {
        Effect::Complete(_, Step::Ok(Ret::Held { until, .. })) => Some(*until),
        _ => None,
    })
}

fn set(seq: u32) -> Msg {
    Msg::Set { object: X, token: token(seq) }
}

fn release(seq: u32) -> Msg {
    Msg::Release { object: X, token: token(seq) }
}

#[test]
fn r1_a_key_is_refused_until_it_runs_out_on_the_wall_clock() {
    let mut server = machine(Role::LockServer);
    assert_eq!(answer(&mut server, set(1)), Some(true));
    assert_eq!(answer(&mut server, set(1)), Some(false), "a copy: NX");
    server.now += TTL * 2;
    assert_eq!(answer(&mut server, set(2)), Some(false), "the monotonic clock says nothing");
    server.wall += TTL;
    assert_eq!(answer(&mut server, set(2)), Some(true));
}

#[test]
fn r2_a_release_is_compared() {
    let mut server = machine(Role::LockServer);
    answer(&mut server, set(1));
    server.deliver(NodeId(9), release(2));
    assert_eq!(answer(&mut server, set(3)), Some(false));
    server.deliver(NodeId(9), release(1));
    assert_eq!(answer(&mut server, set(3)), Some(true));
}

#[test]
fn r3_an_extension_is_compared_and_comes_in_time() {
    let mut server = machine(Role::LockServer);
    let extend = |seq| Msg::Extend { object: X, token: token(seq), round: 1 };
    answer(&mut server, set(1));
    server.wall += TTL / 2;
    assert_eq!(answer(&mut server, extend(2)), Some(false));
    assert_eq!(answer(&mut server, extend(1)), Some(true));
    server.wall += TTL * 3 / 4;
    assert_eq!(answer(&mut server, set(2)), Some(false), "a TTL from the extension");
    server.wall += TTL;
    assert_eq!(answer(&mut server, extend(1)), Some(false), "it has run out");
}

#[test]
fn r4_a_restarted_server_is_silent_for_a_ttl() {
    let mut server = machine(Role::LockServer);
    answer(&mut server, set(1));
    server.restart();
    server.wall += TTL * 2;
    server.now += TTL - ms(1);
    assert_eq!(answer(&mut server, set(2)), None, "on its monotonic clock");
    server.now += ms(1);
    assert_eq!(answer(&mut server, set(2)), Some(true));
}

#[test]
fn r5_a_majority_of_servers_holds_from_the_question() {
    let mut holder = asking();
    holder.now = ms(40);
    assert!(sent(&hear(&mut holder, 1, 0, true)).is_empty());
    assert!(sent(&hear(&mut holder, 1, 0, true)).is_empty(), "a copy is no second server");
    assert!(
        sent(&holder.deliver(NodeId(2), Msg::Answer { token: token(7), round: 0, done: true }))
            .is_empty()
    );
    assert_eq!(bound(&hear(&mut holder, 2, 0, true)), Some(VALIDITY));
    let mut late = asking();
    hear(&mut late, 1, 0, true);
    late.now = VALIDITY;
    let effects = hear(&mut late, 2, 0, true);
    assert_eq!((bound(&effects), sent(&effects)), (None, to_all(&release(1))));
}

#[test]
fn r6_without_a_majority_it_releases_everywhere() {
    let mut refused = asking();
    hear(&mut refused, 0, 0, true);
    assert!(sent(&hear(&mut refused, 1, 0, false)).is_empty(), "one of three may refuse");
    assert_eq!(sent(&hear(&mut refused, 2, 0, false)), to_all(&release(1)));
    let mut silent = asking();
    hear(&mut silent, 0, 0, true);
    assert_eq!(sent(&silent.fire(Timer::Round(token(1), 0))), to_all(&release(1)));
    assert_eq!(sent(&silent.fire(Timer::Again)), to_all(&set(2)), "by a new token");
}

#[test]
fn r6_waits_longer_after_each_that_came_to_nothing() {
    let mut holder = asking();
    let waits: Vec<Duration> = (1..=40)
        .map(|nth| {
            let effects = holder.fire(Timer::Round(token(nth), 0));
            holder.fire(Timer::Again);
            let waits = |effect: &Effect<Redlock>| match effect {
                Effect::SetTimer { after, timer: Timer::Again, .. } => Some(*after),
                _ => None,
            };
            effects.iter().find_map(waits).expect("it tries again")
        })
        .collect();
    let Config { back_off, patience, .. } = config(Role::Holder);
    assert!(waits[0] < back_off && back_off < patience * 4, "{waits:?}");
    // Both waits use the same random draw, so only the doubled maximum makes the second longer.
    assert!(waits[0] < waits[1], "{waits:?}");
    assert!(waits.iter().all(|wait| *wait < patience * 4) && waits[38] == waits[39], "{waits:?}");
}

/// Creates a holder that acquired the lock at time 0 and has requested an extension at 430 ms.
fn extending() -> Machine<Redlock> {
    let mut holder = asking();
    hear(&mut holder, 0, 0, true);
    hear(&mut holder, 1, 0, true);
    holder.now = ms(430);
    let asked = sent(&holder.fire(Timer::Extend(token(1))));
    assert_eq!(asked, to_all(&Msg::Extend { object: X, token: token(1), round: 1 }));
    holder
}

#[test]
fn r7_an_extension_in_time_moves_the_bound() {
    let mut holder = extending();
    holder.now = ms(450);
    hear(&mut holder, 0, 1, true);
    assert_eq!(bound(&hear(&mut holder, 2, 1, true)), Some(ms(430) + VALIDITY));
}

#[test]
fn r7_one_that_fails_changes_nothing() {
    let mut holder = extending();
    assert!(sent(&holder.fire(Timer::Round(token(1), 1))).is_empty(), "the keys are needed");
    assert!(bound(&hear(&mut holder, 0, 1, true)).is_none());
    assert!(bound(&hear(&mut holder, 1, 1, true)).is_none(), "the round is over");
    let mut late = extending();
    hear(&mut late, 0, 1, true);
    late.now = VALIDITY;
    let effects = hear(&mut late, 1, 1, true);
    assert_eq!((bound(&effects), sent(&effects)), (None, to_all(&release(1))), "R8");
}

#[test]
fn r9_an_answer_ends_with_a_release_and_a_reply() {
    let mut holder = extending();
    let effects = holder.deliver(NodeId(3), Msg::Done { token: token(1), value: 5 });
    assert_eq!(sent(&effects), to_all(&release(1)));
    assert!(effects.contains(&Effect::CancelTimer(Timer::Extend(token(1)))));
    assert!(matches!(effects.last(), Some(Effect::Reply(..))));
    holder.timers.push(Timer::Extend(token(1)));
    assert!(sent(&holder.fire(Timer::Extend(token(1)))).is_empty(), "an old timer");
}
