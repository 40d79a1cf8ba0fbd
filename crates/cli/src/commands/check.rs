//! `tribunal check`: forwards to the `check` crate, which is an optional dependency.

use crate::exit::Failure;
use crate::terminal::print::print_line;

#[cfg(not(feature = "recorded"))]
use absent as check;
pub(crate) use check::{Against, Arguments};

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let output = check::run(arguments).map_err(to_failure)?;
    print_line(output.text)?;
    Ok(output.code)
}

/// Renders the HTML page of a recorded history.
pub(crate) fn html(history: &str, against: &Against) -> Result<String, Failure> {
    Ok(check::html(history, against).map_err(to_failure)?.text)
}

fn to_failure(check::Refused { code, message }: check::Refused) -> Failure {
    Failure { code, message }
}

/// Stands in for the `check` crate in builds without the feature `recorded`.
#[cfg(not(feature = "recorded"))]
mod absent {
    use crate::exit::USAGE;
    use clap::Args;
    use std::ffi::OsString;

    /// Check a recorded history (not in this build: needs tribunal's feature "recorded")
    #[derive(Args)]
    pub(crate) struct Arguments {
        #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
        _rest: Vec<OsString>,
    }

    #[derive(Args)]
    pub(crate) struct Against {}

    impl Against {
        pub(crate) fn is_named(&self) -> bool {
            false
        }
    }

    pub(crate) struct Output {
        pub(crate) text: String,
        pub(crate) code: u8,
    }

    pub(crate) struct Refused {
        pub(crate) code: u8,
        pub(crate) message: String,
    }

    pub(crate) fn run(_: &Arguments) -> Result<Output, Refused> {
        let message = "this build cannot check recorded histories: add the feature \"recorded\" \
                       to tribunal in Cargo.toml, or use an installed `tribunal`";
        Err(Refused { code: USAGE, message: message.to_owned() })
    }

    pub(crate) fn html(_: &str, _: &Against) -> Result<Output, Refused> {
        run(&Arguments { _rest: Vec::new() })
    }
}
