//! The `observe` subcommand as a standalone program.

use crate::arguments::Plan;
use crate::servers;
use crate::trials::{Arguments, list};
use crate::verb::OURS;
use check::{FILE, HOLDS};
use clap::Parser;
use std::process::ExitCode;

/// Test real servers under faults
#[derive(Parser)]
#[command(name = "tribunal")]
enum Program {
    Observe(Arguments),
}

/// Parses this process's arguments and runs `tribunal observe`.
pub fn program() -> ExitCode {
    let Program::Observe(arguments) = match Program::try_parse() {
        Ok(program) => program,
        Err(error) => {
            let _shown = error.print();
            return ExitCode::from(if error.use_stderr() { check::USAGE } else { HOLDS });
        }
    };
    ExitCode::from(verb(&arguments))
}

/// Runs `tribunal observe`, and returns the exit code.
pub fn verb(arguments: &Arguments) -> u8 {
    let Some(trial) = arguments.trial else {
        print!("{}", list());
        return HOLDS;
    };
    if !trial.server.is_installed() {
        let (program, package) = (trial.server.program(), trial.server.package());
        eprintln!("tribunal: no {}: apt-get install {package}", program.display());
        return FILE;
    }
    let faults = arguments.plan.faults.clone().unwrap_or_else(|| trial.faults.to_vec());
    let plan = Plan { faults: Some(faults), ..arguments.plan.clone() };
    servers::run(trial, &plan).unwrap_or_else(|| {
        let feature = trial.server.feature();
        eprintln!("tribunal: {}: this program was built without the feature {feature}", trial.name);
        OURS
    })
}
