//! `tribunal doctor`: finds code that cannot be simulated in a service's trial (a fault-injection
//! test), and suggests fixes.
//!
//! It checks the package's own `sources` and the `packages` that it depends on.

mod packages;
mod sources;

use crate::exit::{self, Failure};
use crate::terminal::print::print_line;
use clap::Args;
use std::path::PathBuf;

/// Find code in an async service that cannot be simulated (exit code 0: none, 1: some)
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal doctor\n  tribunal doctor my-service")]
pub(crate) struct Arguments {
    /// The folder of the package
    #[arg(default_value = ".")]
    folder: PathBuf,
}

/// A use of something that a trial does not simulate faithfully.
struct Finding {
    /// Whether a trial fails if it reaches this code. Otherwise the finding is a note.
    breaks: bool,
    /// A file and line, or a package.
    place: String,
    /// What was found.
    what: String,
    /// What happens in a trial, and what to do.
    advice: &'static str,
}

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let folder = &arguments.folder;
    let manifest = folder.join("Cargo.toml");
    if !manifest.is_file() {
        let shown = folder.display();
        return Err(Failure::file(format!("{shown}: no Cargo.toml: expected a package's folder")));
    }
    let mut findings = packages::look(&manifest)?;
    findings.extend(sources::look(folder)?);
    let broken = findings.iter().filter(|finding| finding.breaks).count();
    findings.sort_by_key(|finding| !finding.breaks);
    for Finding { breaks, place, what, advice } in &findings {
        let sign = if *breaks { "BREAKS" } else { "note  " };
        print_line(format!("{sign}  {place}: {what}\n          {advice}"))?;
    }
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.clone());
    print_line(match broken {
        0 => format!("{}: nothing that breaks a service test", folder.display()),
        some => format!("{}: problems that break a service test: {some}", folder.display()),
    })?;
    Ok(if broken == 0 { exit::HOLDS } else { exit::VIOLATED })
}
