//! `tribunal observe`: builds the `observe` crate with the named server's client, and runs it.

use crate::exit::{self, Failure};
use crate::resolve::rebuild::{Part, reexec_with};
use crate::terminal::print::print_line;
use crate::terminal::width::wrap;
use observe::trials::{Arguments, list};

pub(crate) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    match arguments.trial {
        Some(trial) => reexec_with(Part::Client(trial.server.feature()), &[]),
        None => print_line(wrap(&list())).map(|()| exit::HOLDS),
    }
}
