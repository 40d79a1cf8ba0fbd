//! Runs each test body on real Linux and in a simulation, and compares what it observes.

#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
#![expect(unsafe_code, reason = "the tests make system calls directly")]

mod harness;

mod files;

mod sockets;

mod threads;
