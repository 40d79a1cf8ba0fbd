//! Turns a `tribunal.toml`, and the files that it names, into a checked [`System`].
//!
//! - `file`, `values`: the format, which is only what the user types
//! - `system`: a file together with what is derived from it
//! - `running`: what changes while a system runs
//! - `load`: the steps from the text to a system
//! - `validate`, `mistake`, `warnings`: what is wrong with a file, or probably is
//! - `compose`: the machines that a Compose file describes
//! - `containers`: the images of the machines and of the workload
//! - `faults`: the kinds of faults that a file lists, and those that it can have
//! - `replicas`, `transactions`: the keys for clusters and databases
//! - `secrets`: the values to mask
//! - `vary`: the variables that differ from case to case

pub(crate) mod compose;
pub(crate) mod containers;
mod faults;
pub(crate) mod file;
pub(crate) mod load;
pub(crate) mod mistake;
pub(crate) mod replicas;
mod running;
pub(crate) mod secrets;
mod system;
pub(crate) mod transactions;
mod validate;
mod values;
pub(crate) mod vary;
pub(crate) mod warnings;

pub(crate) use system::{Group, Restarts, System};
