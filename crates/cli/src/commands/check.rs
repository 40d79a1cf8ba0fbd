//! `tribunal check`: the package `check`, on this command line. A command line can do without it.

use crate::exit::Failure;
use crate::terminal::print::say;

#[cfg(not(feature = "recorded"))]
use absent as check;
pub(crate) use check::{Against, Arguments};

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let said = check::run(arguments).map_err(refused)?;
    say(said.text)?;
    Ok(said.code)
}

/// The page of a recorded history.
pub(crate) fn html(history: &str, against: &Against) -> Result<String, Failure> {
    Ok(check::html(history, against).map_err(refused)?.text)
}

fn refused(check::Refused { code, message }: check::Refused) -> Failure {
    Failure { code, message }
}

/// What stands for the package `check` where it is not built in.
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

    pub(crate) struct Said {
        pub(crate) text: String,
        pub(crate) code: u8,
    }

    pub(crate) struct Refused {
        pub(crate) code: u8,
        pub(crate) message: String,
    }

    pub(crate) fn run(_: &Arguments) -> Result<Said, Refused> {
        let message = "this build cannot check recorded histories: add the feature \"recorded\" \
                       to tribunal in Cargo.toml, or use an installed `tribunal`";
        Err(Refused { code: USAGE, message: message.to_owned() })
    }

    pub(crate) fn html(_: &str, _: &Against) -> Result<Said, Refused> {
        run(&Arguments { _rest: Vec::new() })
    }
}
