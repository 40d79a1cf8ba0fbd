//! Tests the sharded store: the cost of fault-free runs, a small search, and bugs that must be
//! found.

use crate::{breaks, calls, calm_case, costs, ms, paid, run_ok};
use node::NodeId;
use protocols::sharded_kv::{Config, Op, Range, Role};
use scenarios::sharded_kv::{sharded, without_epochs};
use world::Origin;
use world::case::Case;

/// Builds a case with an authority, two servers and a router. Messages take 1 ms, and calls are 100
/// ms apart.
fn case(ops: &[Op]) -> Case<Op, Config> {
    let nodes = [Role::Authority, Role::Server, Role::Server, Role::Router].map(|role| Config {
        role,
        authority: NodeId(0),
        owners: vec![NodeId(1), NodeId(2)],
        resend: ms(50),
    });
    calm_case("sharded_kv", nodes.to_vec(), calls(NodeId(3), ms(0), ms(100), ops))
}

/// A read takes 2 messages. A write takes 2 messages and 1 forced write, and moving a range takes 6
/// messages and 3 forced writes. Routing with a map that is one move out of date adds 2 messages.
#[test]
fn cost_of_fault_free_operations() {
    let (read, write) = (Op::Read { key: 0 }, |value| Op::Write { key: 0, value });
    let ops = [write(1), read, Op::Move { range: Range(0), to: NodeId(2) }, write(2), read];
    let (outcome, record) = run_ok(&sharded(), &case(&ops));
    assert_eq!(outcome.operations, (5, 5));
    let of = |call| paid(record.events.iter().filter(|e| e.origin == Some(Origin::Call(call))));
    let (ask, answer, written) = (("send Ask", 1), ("send Answer", 1), ("force Written", 1));
    assert_eq!(of(0), costs(&[ask, answer, written]));
    assert_eq!(of(1), costs(&[ask, answer]));
    let moved = [
        ask,
        answer,
        ("send Give", 1),
        ("send Gave", 1),
        ("send Take", 1),
        ("send Taken", 1),
        ("force Assigned", 1),
        ("force Released", 1),
        ("force Acquired", 1),
        ("persist Settled", 1),
        ("persist HandedOver", 1),
    ];
    assert_eq!(of(2), costs(&moved));
    assert_eq!(of(3), costs(&[("send Ask", 2), ("send Moved", 1), answer, written]));
    assert_eq!(of(4), costs(&[ask, answer]));
}

small_campaigns!(sharded());

/// Without epochs, a late duplicate of a handover creates a second owner.
#[test]
#[ignore = "slow"]
fn moves_that_nobody_counts_make_two_owners() {
    breaks(&without_epochs(), 1_000, &["ownership / two owners"], (4, 3));
}
