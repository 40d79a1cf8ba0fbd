//! Runs a test, whatever its subject: replays its saved cases, searches, reports progress, and
//! shrinks and saves a failure.

mod caller;
#[cfg(feature = "processes")]
mod conclusion;
mod explored;
mod failures;
pub mod nested;
pub mod overrides;
mod overview;
mod saved;
#[cfg(feature = "processes")]
mod test;
mod watch;

pub use explored::{Explored, explore, explore_with};
pub use failures::{Failures, SavedFailure};
pub use saved::{replay, replay_all, replay_saved};
#[cfg(feature = "processes")]
pub use test::{Settings, Test, conclude, run};
pub use watch::{Outlook, print};
