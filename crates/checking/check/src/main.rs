//! The `check` command as a standalone binary. It includes none of the simulation scenarios, so it
//! builds in seconds.

use std::io::{self, Write as _};
use std::process::ExitCode;

fn main() -> ExitCode {
    let code = match check::run_from(std::env::args_os()) {
        Ok(said) => match io::stdout().lock().write_all(said.text.as_bytes()) {
            Ok(()) => said.code,
            Err(_) => check::FILE,
        },
        Err(refused) => {
            eprintln!("tribunal-check: {}", refused.message.trim_end());
            refused.code
        }
    };
    ExitCode::from(code)
}
