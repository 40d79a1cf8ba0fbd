//! Tests conditional requests: the cost of fault-free runs, a small search, and bugs that must be
//! found.

use crate::{breaks, calls, calm_case, effects, ms, run_ok};
use node::NodeId;
use protocols::conditional_requests::{Config, Op, Patient, Role};
use scenarios::conditional_requests::{conditional_requests, on_reads, retried};
use world::{Case, EventKind, Origin};

const ORIGIN: NodeId = NodeId(0);
const AGENT: NodeId = NodeId(1);
const LOOK: Op = Op::Look { patient: Patient(0) };
const ADD: Op = Op::Add { patient: Patient(0), dose: 5 };

/// Builds a case with an origin and an agent. Messages take 1 ms, and calls are 100 ms apart.
fn calm(ops: &[Op]) -> Case<Op, Config> {
    let nodes = [Role::Origin, Role::Agent].map(|role| Config {
        role,
        origin: ORIGIN,
        think: ms(1),
        patience: ms(50),
        backoff: ms(5),
        attempts: 4,
    });
    calm_case("conditional_requests", nodes.to_vec(), calls(AGENT, ms(0), ms(100), ops))
}

/// Asserts the sends and log writes of the last call, in order.
#[track_caller]
fn costs(ops: &[Op], expected: &[(NodeId, EventKind, &str)]) {
    let (_, record) = run_ok(&conditional_requests(), &calm(ops));
    let last = Some(Origin::Call(ops.len() as u32 - 1));
    assert_eq!(effects(record.events.iter().filter(|event| event.origin == last)), expected);
}

const EXCHANGE: [(NodeId, EventKind, &str); 2] =
    [(AGENT, EventKind::Send, "Request"), (ORIGIN, EventKind::Send, "Response")];

#[test]
fn a_look_costs_2_messages() {
    costs(&[LOOK], &EXCHANGE);
    costs(&[ADD, LOOK], &EXCHANGE);
    costs(&[ADD, LOOK, LOOK], &EXCHANGE);
}

#[test]
fn an_entry_costs_4_messages_and_1_force() {
    let put = [
        (AGENT, EventKind::Send, "Request"),
        (ORIGIN, EventKind::Force, "Put"),
        (ORIGIN, EventKind::Send, "Response"),
    ];
    let expected = [&EXCHANGE[..], &put].concat();
    costs(&[ADD], &expected);
    costs(&[ADD, ADD], &expected);
}

small_campaigns!(conditional_requests());

#[test]
fn without_a_condition_updates_are_lost() {
    breaks(&on_reads(), 1_000, &["records / lost update"], (4, 3));
}

#[test]
#[ignore = "slow"]
fn a_refused_write_may_have_been_done() {
    breaks(&retried(), 1_000, &["idempotency / double effect"], (4, 3));
}
