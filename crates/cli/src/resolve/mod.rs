//! Finds what an argument names, and builds what this program lacks to run it.

pub(crate) mod engines;
pub(crate) mod rebuild;
pub(crate) mod repros;
pub(crate) mod scenarios;
pub(crate) mod services;
pub(crate) mod stores;
