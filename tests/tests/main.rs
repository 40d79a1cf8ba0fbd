//! The tests that need no harness or feature of their own, in one binary.

mod layers;
mod platforms;
mod runner;
mod search;
mod tidy;

// The protocol that `search` tests. Its files expect to be at the crate root.
#[path = "../benchmarks/search/tuning/src/ledger.rs"]
mod ledger;
#[path = "../benchmarks/search/tuning/src/scenario.rs"]
mod scenario;
#[path = "../benchmarks/search/tuning/src/store.rs"]
mod store;
