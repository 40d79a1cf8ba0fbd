//! `tribunal exec`: runs a command on a machine, at any moment of a system's saved case.
//!
//! A system's runs are deterministic, so a replay up to some time restores that moment. A user can
//! then inspect what the trace does not show, such as a database's locks. Other cases are refused:
//! they have no such machines.
//!
//! This file only checks the arguments and prepares the images. It then replaces this process with
//! the system's test program, which replays the case and runs the command.

use crate::exit::Failure;
use crate::resolve::{cases, rebuild};
use clap::Args;
use explorer::unclaimed;
use process_pool::test_program::{ARGUMENT, Exec, Role};
use std::time::Duration;

/// The bound on `--at`, about 136 years. Virtual time must fit in 64 bits of nanoseconds.
const MAX_SECONDS: u64 = 1 << 32;

/// Run a command on a machine, at any moment of a system's saved case
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    tribunal exec 4f1c db --at 1390.1ms -- psql -U postgres -c 'TABLE pg_stat_activity'\n  \
    tribunal exec 4f1c web")]
pub(crate) struct Arguments {
    /// A saved case: its path, or a prefix of its file name
    repro: String,
    /// The machine, as the trace names it
    machine: String,
    /// Stop just before the trace's lines with this time, such as 1390.1ms [default: the end]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<Duration>,
    /// Use the container images that the case has recorded, not those that their names mean now
    #[arg(long)]
    pinned: bool,
    /// Do not build the images of the Compose file's services first
    #[arg(long)]
    no_build: bool,
    /// The program and its arguments; its exit status is that of `exec` [default: a shell]
    #[arg(last = true)]
    command: Vec<String>,
}

/// Parses a virtual time. Spaces are ignored, so that `1390.1 ms` can be copied from a trace.
pub(super) fn parse_time(text: &str) -> Result<Duration, &'static str> {
    match humantime::parse_duration(&text.replace(' ', "")) {
        Ok(time) if time.as_secs() < MAX_SECONDS => Ok(time),
        _ => Err("expected a time of the trace, such as 1390.1ms or 34s"),
    }
}

/// Hands the command over to the system's test program. Returns only on an error.
pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let Arguments { repro, machine, at, pinned, no_build, command } = arguments;

    let (saved, header) = cases::read(repro)?;
    if !unclaimed::is_of_system(&header) {
        let path = saved.path.display();
        return Err(Failure::usage(format!("{path}: `exec` needs the case of a tribunal.toml")));
    }

    let test = cases::system_of(&saved.path, &header.case.scenario, *pinned)?;
    // A pinned case uses its recorded images, so new ones would go unused.
    if !no_build && !pinned {
        test.build_images()?;
    }

    let case =
        saved.path.canonicalize().map_err(|error| Failure::unreadable(&saved.path, &error))?;
    let exec = Exec { case, machine: machine.clone(), at: *at, command: command.clone() };
    let json = serde_json::to_string(&exec).map_err(|error| Failure::usage(error.to_string()))?;

    Err(rebuild::exec(test.command(Role::Exec).env(ARGUMENT, json)))
}
