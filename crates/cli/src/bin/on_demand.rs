//! The program that `tribunal` builds and runs when a command needs a feature that it lacks.

use std::process::ExitCode;

fn main() -> ExitCode {
    cli::run(registry::all())
}
