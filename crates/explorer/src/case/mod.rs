//! Cases without their types: erasure, TOML text, repro files, and a runner for any engine.

pub(crate) mod erased;
pub(crate) mod inputs;
mod migrate;
pub(crate) mod repeat;
pub mod repro;
pub(crate) mod runner;
pub(crate) mod text;
pub(crate) mod value;
