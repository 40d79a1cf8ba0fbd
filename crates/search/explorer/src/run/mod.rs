//! One run of one case: the [`Scenario`](scenario::Scenario) that users write, a run's options,
//! and its result. This layer is generic over the node type.

pub mod abandon;
pub(crate) mod brief;
pub(crate) mod catalog_entry;
pub(crate) mod focus;
pub mod logs;
pub mod look;
pub mod measure;
pub(crate) mod op_traits;
pub(crate) mod outcome;
pub(crate) mod panic;
pub(crate) mod pending;
pub mod planted;
pub(crate) mod result;
pub(crate) mod round_trip;
pub mod scenario;
pub(crate) mod shape;
pub mod signature;
pub(crate) mod term;
pub(crate) mod trace;
pub(crate) mod watch;
