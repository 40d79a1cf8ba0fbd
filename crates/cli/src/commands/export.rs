//! `tribunal export`: writes out the files that a storage engine leaves on disk after the crash in
//! a saved case.

use crate::exit::{self, Failure};
use crate::resolve::cases;
use crate::resolve::scenarios::Registry;
use crate::terminal::print::print_line;
use clap::Args;
use std::num::NonZero;
use std::path::PathBuf;

/// Write the files that a store's saved case leaves after its crash, to open them without Tribunal
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal export 4f1c crashed\n  \
    tribunal export tests/repros/crashes/survives/4f1c09ab.toml /var/tmp/crashed")]
pub(crate) struct Arguments {
    /// A saved case of a store: its path, or a prefix of its file name
    repro: String,
    /// The directory to create; if it exists, it must be empty
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Export the files after the case's Nth crash, counted from 1 [default: the last]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    crash: Option<NonZero<usize>>,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let case = cases::open(registry, &arguments.repro)?;
    let crash = arguments.crash.map(NonZero::get);
    print_line(case.cases.export(&case.saved, crash, &arguments.directory)?)?;
    Ok(exit::HOLDS)
}
