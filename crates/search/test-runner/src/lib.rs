//! Runs a test, whatever its subject: replays its saved cases, searches, reports progress, and
//! shrinks and saves a failure.

mod caller;
#[cfg(feature = "processes")]
mod conclusion;
pub mod exit;
mod explored;
pub mod nested;
pub mod overrides;
pub mod report;
mod saved;
mod scenario;
mod steps;
#[cfg(feature = "processes")]
mod test;
mod watch;

pub use explored::{Explored, explore, explore_with};
pub use saved::{replay, replay_all, replay_saved};
pub use scenario::{Findings, ScenarioSearch};
pub use steps::{Failures, Found, SavedFailure, Scope};
#[cfg(feature = "processes")]
pub use test::{Settings, Test, conclude, run};
pub use watch::{Outlook, print};
