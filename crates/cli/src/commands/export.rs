//! `tribunal export`: writes out the files that a storage engine leaves on disk after the crash in
//! a saved case.

use crate::exit::Failure;
use crate::resolve::repros;
use crate::resolve::stores::StoreCase;
use clap::Args;
use explorer::repro;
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
}

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    if let Some(case) = StoreCase::find(&arguments.repro) {
        return case.run("export", Some(&arguments.directory));
    }
    let path = repros::resolve(&arguments.repro)?;
    repro::header(&path, &repro::read(&path)?)?;
    Err(Failure::usage(format!("{}: expected the case of a store's sweep", path.display())))
}
