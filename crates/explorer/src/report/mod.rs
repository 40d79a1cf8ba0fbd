//! Presents failures to people: counterexamples, stories, explanations, and replays of saved cases.

pub mod invocation;
pub mod json;
pub mod output;
pub mod story;
pub mod unclaimed;
