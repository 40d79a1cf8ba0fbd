//! Tests the checkers on histories whose verdict is known, or can be found by brute force.

// One test binary, so that the generic checkers are compiled only once.
#[path = "../common/brute.rs"]
mod brute;
#[path = "../common/mod.rs"]
mod common;
#[path = "../common/compare.rs"]
mod compare;
#[path = "../common/objects.rs"]
mod objects;
#[path = "../common/promises.rs"]
mod promises;
#[path = "../common/replay.rs"]
mod replay;
#[path = "../common/shapes.rs"]
mod shapes;
#[path = "../common/truth.rs"]
mod truth;
#[path = "../common/txn.rs"]
mod txn;

mod appends;
mod brute_force;
mod criteria;
mod families;
mod golden;
mod guarantees;
mod isolation;
mod isolation_properties;
mod long;
mod malformed;
mod models;
mod polynomial;
mod portfolio;
mod workloads;
