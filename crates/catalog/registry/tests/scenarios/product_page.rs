//! Tests cached product pages: the cost of fault-free runs, a small search, and bugs that must be
//! found.

use crate::{breaks, calls, calm_case, effects, finds, ms, run_ok};
use node::NodeId;
use protocols::product_page::{Config, Op, Page, Role};
use scenarios::product_page::{delete_then_write, double_delete, product_page};
use world::{Case, EventKind, Origin};

const DATABASE: NodeId = NodeId(0);
const CACHE: NodeId = NodeId(1);
const FRONT: NodeId = NodeId(2);
const PAGE: Page = Page(0);
const READ: Op = Op::Read { page: PAGE };
const WRITE: Op = Op::Write { page: PAGE, price: 7 };

/// Builds a case with a database, a cache and a front end. Messages take 1 ms, and calls are 100 ms
/// apart.
fn calm(ops: &[Op]) -> Case<Op, Config> {
    let nodes = [Role::Database, Role::Cache, Role::Front].map(|role| Config {
        role,
        database: DATABASE,
        caches: 1,
        capacity: 2,
        lease: ms(50),
        lag: ms(2),
        patience: ms(50),
        pause: ms(5),
    });
    calm_case("product_page", nodes.to_vec(), calls(FRONT, ms(0), ms(100), ops))
}

/// Asserts the sends and log writes of the last call, in order.
#[track_caller]
fn costs(ops: &[Op], expected: &[(NodeId, EventKind, &str)]) {
    let (_, record) = run_ok(&product_page(), &calm(ops));
    let last = Some(Origin::Call(ops.len() as u32 - 1));
    assert_eq!(effects(record.events.iter().filter(|event| event.origin == last)), expected);
}

const MISS: [(NodeId, EventKind, &str); 5] = [
    (FRONT, EventKind::Send, "Get"),
    (CACHE, EventKind::Send, "Miss"),
    (FRONT, EventKind::Send, "Read"),
    (DATABASE, EventKind::Send, "Row"),
    (FRONT, EventKind::Send, "Fill"),
];

#[test]
fn a_miss_costs_5_messages() {
    costs(&[READ], &MISS);
    costs(&[WRITE, READ], &MISS);
    costs(&[READ, WRITE, READ], &MISS);
}

#[test]
fn a_hit_costs_2_messages() {
    let hit = [(FRONT, EventKind::Send, "Get"), (CACHE, EventKind::Send, "Hit")];
    costs(&[READ, READ], &hit);
    costs(&[READ, WRITE, READ, READ], &hit);
}

/// The database logs the cache's acknowledgement of the invalidation without forcing it.
#[test]
fn a_write_costs_4_messages_and_1_force() {
    let write = [
        (FRONT, EventKind::Send, "Write"),
        (DATABASE, EventKind::Force, "Committed"),
        (DATABASE, EventKind::Send, "Written"),
        (DATABASE, EventKind::Send, "Invalidate"),
        (CACHE, EventKind::Send, "Heard"),
        (DATABASE, EventKind::Persist, "Heard"),
    ];
    costs(&[WRITE], &write);
    costs(&[READ, WRITE], &write);
}

small_campaigns!(product_page());

#[test]
#[ignore = "slow"]
fn planted_bugs_are_found_by_the_property_that_they_break() {
    finds(&product_page(), "send_before_force(Committed)", "idempotency / effect lost");
    finds(&product_page(), "drop_force(Committed)", "cache / newer than the store");
    finds(&product_page(), "lose_on_restart", "idempotency / double effect");
    finds(&product_page(), "forget_timer(Invalidate)", "cache / stale at rest");
    finds(&product_page(), "forget_timer(Next)", "progress / operation never ends");
}

#[test]
#[ignore = "slow"]
fn the_naive_versions_are_found_and_shrunk() {
    let errors = ["cache / stale at rest", "cache / version went back"];
    breaks(&delete_then_write(), 1_000, &errors, (4, 3));
    breaks(&double_delete(), 1_000, &errors, (4, 3));
}
