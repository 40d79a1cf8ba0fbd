//! Type-erased cases, their TOML text and their files, and the interface to what runs them.

pub(crate) mod context;
pub mod engine;
pub(crate) mod erased;
mod migrate;
pub(crate) mod options;
pub(crate) mod protocol;
pub(crate) mod repeat;
pub mod repro;
pub(crate) mod runner;
pub mod simulator;
pub(crate) mod space;
pub(crate) mod text;
pub(crate) mod upgrade;
pub(crate) mod value;
