//! Runs each test body on real Linux and in the simulation, and compares what it observes. In the
//! simulation, a body runs both as a closure in this process and as a separate program.

#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
#![expect(unsafe_code, reason = "the tests make system calls directly")]

mod container;
mod harness;
#[path = "../common/isolation.rs"]
mod isolation;
mod program;

mod directories;

mod files;

mod processes;

mod sockets;

mod threads;
