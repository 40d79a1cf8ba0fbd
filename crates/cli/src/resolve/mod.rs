//! Resolves arguments to scenarios, saved cases and engines, and builds missing parts on demand.

pub(crate) mod cases;
pub(crate) mod command;
pub(crate) mod engines;
pub(crate) mod rebuild;
pub(crate) mod repros;
pub(crate) mod scenarios;
pub(crate) mod systems;
pub(crate) mod tests;
