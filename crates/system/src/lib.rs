//! Tests a system in any language, as `tribunal test` does.
//!
//! A `tribunal.toml` becomes the body of an ordinary service trial, and the `tribunal` binary is
//! its test program. So searching, shrinking and saved cases are those of `runner` and `service`.
//!
//! - `file`, `validate`: the file's format, and its mistakes
//! - `requests`: the keys of a test without a client
//! - `journey`: a recorded script, whose writes take the place of those requests
//! - `compose`: the machines that a Compose file describes
//! - `containers`: the images of the machines and of the workload
//! - `shell`: commands and their environment
//! - `machines`: setup, start and readiness
//! - `prepared`: the disks that are kept between commands
//! - `reach`: what the listed faults cannot hit
//! - `secrets`: the values to mask
//! - `workload`: client programs and requests
//! - `serial`: gets the oracle its runs, and turns its finding into a verdict
//! - `sweep`: plans one fault or hold at each step of a call
//! - `history`, `assertions`: what programs report
//! - `maelstrom`: nodes that speak Maelstrom's protocol
//! - `test`: the trial, as the runner sees it
//! - `command`: a test that is only a command, as in `tribunal test -- COMMAND`
//! - `exec`: a command in the middle of a saved case

#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64", not(madsim)))]

mod assertions;
mod command;
mod compose;
mod containers;
mod exec;
mod file;
mod history;
mod machines;
mod maelstrom;
mod prepared;
mod reach;
mod requests;
mod secrets;
mod shell;
mod sweep;
mod test;
mod validate;
mod workload;

pub use compose::draft::{Draft, draft};
pub use test::play_role;
pub use validate::lint;
