//! The implementations for a real machine: files, clocks and signals.

mod clock;
mod files;
mod roster;
mod signal;

pub use clock::SystemClock;
pub use files::{Files, OpenError};
pub use roster::{RosterError, RosterFile};
pub use signal::terminated;

/// Returns a random number from the operating system.
///
/// # Errors
///
/// Fails if `/dev/urandom` cannot be read.
pub fn random_id() -> std::io::Result<u64> {
    let mut bytes = [0; 8];
    std::io::Read::read_exact(&mut std::fs::File::open("/dev/urandom")?, &mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}
