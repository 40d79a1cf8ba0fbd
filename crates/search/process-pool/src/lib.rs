//! Helper processes: how they are built, and how they run cases for another process.
//!
//! - [`protocol`] has the messages between a host and its worker.
//! - [`Worker`] and [`Pool`] are the host's end of that protocol, and [`child`] is the worker's.
//! - [`test_program`] drives a user's `#[tribunal::test]` from another process.
//! - [`command`] passes on the command of `tribunal test -- COMMAND`.
//! - [`descendants`] waits for the processes that tests leave behind.
//! - `build`, behind the feature of that name, builds the parts of Tribunal that an ordinary build
//!   leaves out.

#[cfg(feature = "build")]
pub mod build;
pub mod child;
pub mod command;
pub mod descendants;
mod pool;
mod process;
pub mod protocol;
pub mod test_program;

pub use pool::{Pool, parallel_map};
pub use process::{Exit, Worker};
pub use protocol::{Answer, Hello};
