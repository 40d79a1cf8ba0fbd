//! Tests the heap engine with scripted nodes.

// One test binary, so that the engine is compiled only once.
#[path = "../common/mod.rs"]
mod common;

mod case;
mod clients;
mod control;
mod determinism;
mod effects;
mod faults;
mod network;
mod react;
