//! The template of `init --store`: its log survives every crash, and its planted bug is found.

#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]

extern crate self as own_store;

#[path = "../../../examples/templates/own-store/tests/crashes.rs"]
mod example;
#[path = "../../../examples/templates/own-store/src/lib.rs"]
mod wal;
pub use wal::*;
