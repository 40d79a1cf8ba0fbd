//! One run of one case: the [`Scenario`](scenario::Scenario) that users write, and how its case is
//! run and checked. This layer is generic over the node type.

pub mod abandon;
mod differs;
pub mod engine;
pub(crate) mod focus;
pub mod logs;
pub mod look;
pub mod measure;
pub(crate) mod outcome;
pub(crate) mod panic;
pub mod planted;
pub(crate) mod round_trip;
pub mod scenario;
pub(crate) mod shape;
pub mod signature;
pub(crate) mod term;
pub(crate) mod watch;
