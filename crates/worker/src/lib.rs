//! Helper programs: how they are built, and how they run cases for another process.
//!
//! - [`build`] builds the parts of Tribunal that an ordinary build leaves out.
//! - [`protocol`] has the messages between a host and its worker.
//! - [`Worker`] is the host's end of that protocol, and [`child`] the worker's.

pub mod build;
pub mod child;
mod process;
pub mod protocol;

pub use process::{Exit, Worker};
pub use protocol::{Answer, Hello};
