//! Long tests that compare the checkers with brute force and with each other, on a million
//! generated histories for each model.
//!
//! ```console
//! $ cargo test --release -p checkers --features long-tests --test differential
//! ```
//!
//! `DIFFERENTIAL_HISTORIES` and `DIFFERENTIAL_SEED` change the count and the seed.

#[path = "../common/brute.rs"]
mod brute;
#[path = "../common/compare.rs"]
mod compare;
#[path = "../common/numbers.rs"]
mod numbers;
#[path = "../common/objects.rs"]
mod objects;
#[path = "../common/replay.rs"]
mod replay;
#[path = "../common/truth.rs"]
mod truth;
#[path = "../common/txn.rs"]
mod txn;

mod isolation;
mod methods;
mod procedures;

/// Returns the number of histories for each model, and the seed.
fn settings() -> (u64, u64) {
    let number = |name, default| match std::env::var_os(name) {
        Some(text) => text.to_string_lossy().parse().expect("a number"),
        None => default,
    };
    (number("DIFFERENTIAL_HISTORIES", 1_000_000), number("DIFFERENTIAL_SEED", 1))
}
