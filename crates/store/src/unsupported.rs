//! The entry points on systems other than Linux with the GNU C library.

use crate::{Sweep, Test};

const WHY: &str = "sweeps of stores need 64-bit Linux with glibc: use a container";

/// Runs a sweep, on Linux.
///
/// # Errors
/// Always, on this platform.
pub fn test(test: &Test, _: &Sweep) -> Result<String, String> {
    Err(format!("{}: {WHY}", test.name))
}

/// Runs a command on a saved case, on Linux.
pub fn command(_: &Test, _: &Sweep, _: &str) -> (u8, String) {
    (64, WHY.to_owned())
}

/// Runs incarnations, on Linux.
pub fn serve(_: &Sweep) -> ! {
    std::process::exit(64)
}
