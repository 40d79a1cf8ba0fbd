//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::request;
use node::testing::{Machine, answers, forced, sent};
use node::{Answer, Effect};

const U: Account = Account(0);
const A: NodeId = NodeId(2);
const B: NodeId = NodeId(3);
const SERVER: NodeId = NodeId(0);
const RESOURCE: NodeId = NodeId(1);

fn machine(role: Role) -> Machine<Sessions> {
    Machine::new(A, Config { role, ..Config::default() })
}

/// Creates a device that is logged in with epoch 1.
fn with_session() -> Machine<Sessions> {
    let mut device = machine(Role::Device);
    device.request(request(1), Op::Login(U));
    device.deliver(SERVER, granted(1, 1));
    assert_eq!(sessions(&device), [1]);
    device
}

fn sessions(device: &Machine<Sessions>) -> Vec<u64> {
    match device.view() {
        View::Device { sessions, .. } => sessions.into_values().collect(),
        View::Durable => Vec::new(),
    }
}

fn login(call: u32, life: Incarnation) -> Msg {
    Msg::Login { account: U, request: request(call), life }
}

fn granted(call: u32, epoch: u64) -> Msg {
    Msg::Granted { account: U, request: request(call), life: 1, epoch }
}

fn act(call: u32, epoch: u64) -> Msg {
    Msg::Act { account: U, request: request(call), epoch }
}

fn out(epoch: u64) -> Msg {
    Msg::Out { account: U, epoch }
}

fn logout(call: u32, epoch: u64) -> Msg {
    Msg::Logout { account: U, request: request(call), epoch }
}

fn forces(effects: &[Effect<Sessions>]) -> usize {
    forced(effects).len()
}

fn told(effects: &[Effect<Sessions>]) -> Option<Answer<Ret>> {
    answers(effects).into_iter().next().map(|(_, answer)| answer)
}

#[test]
fn l1_an_epoch_is_forced_before_it_leaves() {
    let mut server = machine(Role::Server);
    let effects = server.deliver(A, login(1, 1));
    assert!(matches!(&effects[..], [Effect::Force(_), Effect::Send(A, _)]), "{effects:?}");
    assert_eq!(sent(&effects), [(A, granted(1, 1))]);
    server.restart();
    assert_eq!(sent(&server.deliver(B, login(2, 1)))[0], (B, granted(2, 2)));
}

#[test]
fn l2_a_copy_of_a_login_gets_the_same_epoch() {
    let mut server = machine(Role::Server);
    server.deliver(A, login(1, 1));
    let copy = server.deliver(A, login(1, 1));
    assert_eq!((forces(&copy), sent(&copy)), (0, vec![(A, granted(1, 1))]));
    assert_eq!(sent(&server.deliver(B, login(1, 1)))[0], (B, granted(1, 2)), "another device");
    let later = Msg::Granted { account: U, request: request(1), life: 2, epoch: 3 };
    assert_eq!(sent(&server.deliver(A, login(1, 2)))[0], (A, later), "a later life");
    server.deliver(A, login(4, 2));
    let stale = Msg::Stale { request: request(3) };
    assert_eq!(sent(&server.deliver(A, login(3, 2))), [(A, stale)]);
}

#[test]
fn l3_a_logout_is_compared() {
    let mut server = machine(Role::Server);
    server.deliver(A, login(1, 1));
    server.deliver(B, login(2, 1));
    let ended = |call, epoch| vec![(A, Msg::Ended { request: request(call), epoch })];
    let late = server.deliver(A, logout(3, 1));
    assert_eq!((forces(&late), sent(&late)), (0, ended(3, 1)));
    let own = server.deliver(A, logout(4, 2));
    assert_eq!((forces(&own), sent(&own)), (1, ended(4, 2)));
}

#[test]
fn l4_who_is_out_is_told_until_it_knows() {
    let mut server = machine(Role::Server);
    server.deliver(A, login(1, 1));
    assert_eq!(sent(&server.deliver(B, login(2, 1))), [(B, granted(2, 2)), (A, out(1))]);
    let tell = Timer::Tell(U, A);
    assert_eq!(sent(&server.fire(tell.clone())), [(A, out(1))]);
    assert_eq!(sent(&server.restart()), [(A, out(1))]);
    server.deliver(A, Msg::Known { account: U, epoch: 1 });
    server.timers.push(tell.clone());
    assert_eq!(sent(&server.fire(tell)), [], "an old timer");
    assert_eq!(sent(&server.start()), []);
}

#[test]
fn l5_a_session_that_has_ended_never_begins() {
    let mut device = machine(Role::Device);
    device.request(request(1), Op::Login(U));
    assert_eq!(
        sent(&device.deliver(SERVER, out(1))),
        [(SERVER, Msg::Known { account: U, epoch: 1 })]
    );
    assert!(told(&device.deliver(SERVER, granted(1, 1))).is_some(), "it was granted");
    assert_eq!(sessions(&device), []);
    let mut device = with_session();
    device.request(request(2), Op::Logout(U));
    device.request(request(1), Op::Login(U));
    device.deliver(SERVER, granted(1, 1));
    assert_eq!(sessions(&device), [], "a copy of the login, behind the logout");
}

/// A restarted device no longer knows which sessions ended, so it ignores grants for logins that it
/// sent before the restart.
#[test]
fn l5_a_later_life_hears_no_granted_to_an_earlier_one() {
    let mut device = with_session();
    device.request(request(2), Op::Logout(U));
    device.restart();
    device.request(request(1), Op::Login(U));
    assert_eq!(told(&device.deliver(SERVER, granted(1, 1))), None);
    assert_eq!(sessions(&device), []);
    device.deliver(SERVER, Msg::Granted { account: U, request: request(1), life: 2, epoch: 2 });
    assert_eq!(sessions(&device), [2]);
}

#[test]
fn l5_it_ends_with_the_news_of_a_later_one() {
    let mut device = with_session();
    device.deliver(SERVER, out(1));
    assert_eq!(sessions(&device), []);
    let mut device = with_session();
    device.request(request(2), Op::Act(U));
    let refused = |epoch| Msg::Refused { request: request(2), epoch };
    assert_eq!(
        told(&device.deliver(RESOURCE, refused(0))),
        None,
        "a copy of it, in an earlier one"
    );
    let refused = device.deliver(RESOURCE, refused(1));
    assert!(matches!(told(&refused), Some(Answer::Fail(_))));
    assert_eq!(sessions(&device), []);
    let mut device = with_session();
    device.request(request(2), Op::Login(U));
    device.deliver(SERVER, granted(2, 2));
    device.deliver(SERVER, out(1));
    assert_eq!(sessions(&device), [2], "of an earlier one: it stays");
}

#[test]
fn l6_an_act_needs_a_session() {
    let mut device = with_session();
    assert_eq!(sent(&device.request(request(2), Op::Act(U))), [(RESOURCE, act(2, 1))]);
    let mut stranger = machine(Role::Device);
    let effects = stranger.request(request(2), Op::Act(U));
    assert!(matches!(told(&effects), Some(Answer::Fail(_))) && sent(&effects).is_empty());
}

#[test]
fn l7_an_act_of_an_earlier_session_is_refused() {
    let mut resource = machine(Role::Resource);
    let done = |call, epoch| vec![(A, Msg::Done { request: request(call), epoch })];
    let first = resource.deliver(A, act(1, 2));
    assert_eq!((forces(&first), sent(&first)), (1, done(1, 2)));
    resource.restart();
    let late = resource.deliver(A, act(2, 1));
    let refused = Msg::Refused { request: request(2), epoch: 1 };
    assert_eq!((forces(&late), sent(&late)), (0, vec![(A, refused)]));
    assert_eq!(sent(&resource.deliver(A, act(3, 2))), done(3, 2), "of the same: done");
}

#[test]
fn l8_a_copy_of_an_act_is_answered_and_not_done_again() {
    let mut resource = machine(Role::Resource);
    resource.deliver(A, act(2, 1));
    for epoch in [1, 3] {
        let copy = resource.deliver(B, act(2, epoch));
        let done = Msg::Done { request: request(2), epoch: 1 };
        assert_eq!((forces(&copy), sent(&copy)), (0, vec![(B, done)]));
    }
    let older = resource.deliver(A, act(1, 1));
    assert_eq!(sent(&older), [(A, Msg::Stale { request: request(1) })]);
}
