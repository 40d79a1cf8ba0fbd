//! `tribunal export`: writes out the files on a disk of a saved case.

use crate::exit::{self, Failure};
use crate::resolve::cases;
use crate::resolve::scenarios::Registry;
use crate::terminal::print::print_line;
use clap::Args;
use explorer::subject::Export;
use std::num::NonZero;
use std::path::PathBuf;

/// Write the files that a saved case leaves on a disk, to open them without Tribunal
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal export 4f1c crashed\n  \
    tribunal export 4f1c /var/tmp/db --machine db --crash 1")]
pub(crate) struct Arguments {
    /// A saved case of a store, a service or a system: its path, or a prefix of its file name
    repro: String,
    /// The directory to create; if it exists, it must be empty
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The machine whose disk to export, if the case has several
    #[arg(long, value_name = "NAME")]
    machine: Option<String>,
    /// Export the files after the Nth crash, counted from 1 [default: a store's last crash, and
    /// the end of any other run]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    crash: Option<NonZero<usize>>,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let Arguments { repro, directory, machine, crash } = arguments;
    let case = cases::open(registry, repro)?;
    let export =
        Export { machine: machine.clone(), crash: crash.map(NonZero::get), to: directory.clone() };
    print_line(case.cases.export(&case.saved, &export)?)?;
    Ok(exit::HOLDS)
}
