//! `tribunal observe`: the package `observe`, built with the client of the server that is named.

use crate::exit::{self, Failure};
use crate::resolve::rebuild::{Part, reexec_with};
use crate::terminal::print::say;
use crate::terminal::width::fit;
use observe::trials::{Arguments, list};

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    match arguments.trial {
        Some(trial) => {
            reexec_with(Part::Client(trial.server.feature()), &[]).map(|never| match never {})
        }
        None => say(fit(&list())).map(|()| exit::HOLDS),
    }
}
