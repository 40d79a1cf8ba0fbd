//! The implementations for a real machine: files, clocks and signals.

mod clock;
mod files;
mod signal;

pub use clock::SystemClock;
pub use files::{Files, OpenError};
pub use signal::terminated;
