//! Tests a system in any language, as `tribunal test` does.
//!
//! A `tribunal.toml` becomes the body of an ordinary service trial, and the `tribunal` binary is
//! its test program. So searching, shrinking and saved cases are those of `test_runner` and
//! `service`.
//!
//! - `config`: reads and checks the file, with its Compose file and its secrets
//! - `shell`: commands and their environment
//! - `machines`: setup, start and readiness
//! - `template_files`: the commands of an Antithesis template in their images
//! - `prepared`: the disks that are kept between commands
//! - `reach`: what the listed faults cannot hit
//! - `workload`: client programs, scripts and templates
//! - `requests`: `[requests]` and journeys, which need no client program
//! - `sweep`: plans one fault or hold at each step of a call
//! - `history`, `assertions`: what programs report
//! - `maelstrom`: nodes that speak Maelstrom's protocol
//! - `options`: the file's settings, as `service` takes them
//! - `test`: the trial, as the runner sees it
//! - `command`: a test that is only a command, as in `tribunal test -- COMMAND`
//! - `exec`: a command in the middle of a saved case

#![cfg(all(
    target_os = "linux",
    target_env = "gnu",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    not(madsim)
))]

mod command;
mod config;
mod exec;
mod history;
mod machines;
mod maelstrom;
mod prepared;
mod reach;
mod requests;
mod settings;
mod shell;
mod sweep;
mod template_files;
mod test;
mod workload;

pub use config::compose::draft::{Draft, draft};
pub use config::load::lint;
pub use test::play_role;
