//! Runs a program on a simulated machine without faults, and shows its output.
//!
//! Usage: `run [--strace] PROGRAM [ARGUMENT]...`. The exit status is the program's, or 125 if the
//! simulation cannot run it to its end. `ci/check syscalls` runs other projects' tests with this.

use std::process::ExitCode;

#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
fn run() -> Result<u8, String> {
    use kernel::{Config, Program, control};
    use std::time::Duration;

    const VIRTUAL_TIME_LIMIT: u64 = 600_000_000_000;
    let mut arguments = std::env::args_os().skip(1).peekable();
    let strace = arguments.next_if(|argument| argument == "--strace").map(|_| "machine".to_owned());
    let mut command = std::process::Command::new(arguments.next().ok_or("no program is named")?);
    command.args(arguments);
    let config =
        Config { deadline: Some(Duration::from_secs(60)), echo: true, strace, ..Config::default() };
    let exit = kernel::simulate(config, || {
        let machine = control::machine([10, 1, 0, 0].into(), "machine");
        control::run(machine, &Program::new(&command, &control::disk(machine)))?;
        let status = kernel::exited(Some(VIRTUAL_TIME_LIMIT)).and_then(|(_, status)| status);
        status
            .map(|code| code as u8)
            .ok_or("it still runs after ten minutes of virtual time".into())
    });
    exit.map_err(|halt| halt.to_string())?
}

#[cfg(not(all(
    target_os = "linux",
    target_env = "gnu",
    target_pointer_width = "64",
    not(madsim)
)))]
fn run() -> Result<u8, String> {
    Err("the simulated kernel needs 64-bit Linux with glibc".into())
}

fn main() -> ExitCode {
    const UNKNOWN: u8 = 125;
    ExitCode::from(run().inspect_err(|why| eprintln!("error: {why}")).unwrap_or(UNKNOWN))
}
