//! Runs each test body on real Linux, as a closure and as a program, and compares what it observes.

#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
#![expect(unsafe_code, reason = "the tests make system calls directly")]

mod harness;
mod program;

mod files;

#[cfg(target_arch = "x86_64")]
mod processes;

mod sockets;

mod threads;
