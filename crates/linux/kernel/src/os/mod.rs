//! The simulation's interface to the real operating system: files, memory and child processes.

#![expect(unsafe_code, reason = "this module calls the C library and the real kernel")]

pub(crate) mod allocator;
pub(crate) mod areas;
pub(crate) mod child;
pub(crate) mod code;
pub(crate) mod executable;
pub(crate) mod files;
pub(crate) mod fingerprint;
pub(crate) mod footprint;
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
pub(crate) mod gate;
pub(crate) mod hidden;
pub(crate) mod lists;
pub(crate) mod maps;
pub(crate) mod memory;
pub(crate) mod names;
pub(crate) mod raw;
#[cfg_attr(target_arch = "aarch64", expect(dead_code, reason = "no thread is single-stepped"))]
pub(crate) mod spins;
pub(crate) mod statics;
mod suspensions;
pub(crate) mod symbols;
pub(crate) mod unwind;
#[cfg_attr(
    all(target_arch = "aarch64", not(test)),
    expect(dead_code, reason = "no thread is single-stepped")
)]
pub(crate) mod x86;

use std::sync::atomic::{AtomicBool, Ordering};

/// Whether the current simulation's deadline has passed, in real time. It passes early if the
/// simulation uses too much memory.
pub(crate) static OUT_OF_TIME: AtomicBool = AtomicBool::new(false);

/// Whether the current simulation has made progress since its deadline was last set.
pub(crate) static HAS_PROGRESSED: AtomicBool = AtomicBool::new(false);

/// Records that the simulation has done work that a spinning program would not do. This allows
/// `Config::extends_deadline` to renew the deadline.
pub(crate) fn note_progress() {
    HAS_PROGRESSED.store(true, Ordering::Relaxed);
}

pub(crate) fn is_out_of_time() -> bool {
    OUT_OF_TIME.load(Ordering::Relaxed)
}
