//! Turns a `tribunal.toml`, and the files that it names, into a checked [`File`](file::File).
//!
//! - `file`: the format
//! - `validate`, `mistake`: reads a file, and finds its mistakes
//! - `compose`: the machines that a Compose file describes
//! - `containers`: the images of the machines and of the workload
//! - `replicas`, `transactions`: the keys for clusters and databases
//! - `secrets`: the values to mask
//! - `vary`: the variables that differ from case to case

pub(crate) mod compose;
pub(crate) mod containers;
pub(crate) mod file;
pub(crate) mod mistake;
pub(crate) mod replicas;
pub(crate) mod secrets;
pub(crate) mod transactions;
pub(crate) mod validate;
pub(crate) mod vary;
