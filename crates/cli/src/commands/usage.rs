//! Rewords the argument parser's errors where they expose its internals.

use crate::terminal::print::note;
use clap::Command;
use clap::error::{ContextKind, Error, ErrorKind};
use html_report::hints::nearest;
use std::error::Error as _;
use std::num::{IntErrorKind, ParseIntError};

/// Prints a parse error, or the help or version that was requested.
pub(crate) fn print(error: &Error, commands: &Command) {
    let message = invalid_number(error)
        .or_else(|| unknown_command(error, commands))
        .or_else(|| unknown_flag(error));
    match message {
        Some(message) => note!("error: {message}\n\nFor more information, try '--help'."),
        None if error.use_stderr() => note!("{}", error.render().to_string().trim_end()),
        None => {
            // Ignore errors in printing the help or the version: the reader may have closed the
            // pipe, as `head` does.
            let _ = error.print();
        }
    }
}

/// Returns one piece of the error's context, or an empty string.
fn context(error: &Error, kind: ContextKind) -> String {
    error.get(kind).map_or_default(ToString::to_string)
}

/// Describes an unknown subcommand. Most often the user has typed a scenario's name.
fn unknown_command(error: &Error, commands: &Command) -> Option<String> {
    /// The similarity above which a word counts as a misspelled command instead.
    const MISSPELLED: f64 = 0.85;

    if error.kind() != ErrorKind::InvalidSubcommand {
        return None;
    }
    let word = context(error, ContextKind::InvalidSubcommand);
    let names = commands.get_subcommands().map(Command::get_name);
    Some(match nearest(names, &word, MISSPELLED) {
        Some(near) => format!("no command '{word}': the nearest is '{near}'"),
        None => format!("no command '{word}': to search a scenario, type 'explore {word}'"),
    })
}

/// Describes an unknown flag that resembles no known one. This replaces clap's message, which would
/// suggest passing the flag as a value.
fn unknown_flag(error: &Error) -> Option<String> {
    let has_suggestion = error.get(ContextKind::SuggestedArg).is_some();
    if error.kind() != ErrorKind::UnknownArgument || has_suggestion {
        return None;
    }

    let word = context(error, ContextKind::InvalidArg);
    let usage = context(error, ContextKind::Usage);
    Some(format!("unexpected argument '{word}'\n\n{usage}"))
}

/// Describes a number that does not parse or is out of range.
fn invalid_number(error: &Error) -> Option<String> {
    let expected = describe_expected(error)?;
    let value = context(error, ContextKind::InvalidValue);
    let argument = context(error, ContextKind::InvalidArg);
    Some(format!("invalid value '{value}' for '{argument}': {expected}"))
}

/// Returns what a flag expects, if the error is about a number.
fn describe_expected(error: &Error) -> Option<String> {
    if error.kind() != ErrorKind::ValueValidation {
        return None;
    }

    let source = error.source()?;
    if let Some(error) = source.downcast_ref::<ParseIntError>() {
        let expected = match error.kind() {
            IntErrorKind::Zero => "expected at least 1",
            IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => "expected a smaller number",
            _ => "expected a whole number",
        };
        return Some(expected.to_owned());
    }

    // clap reports a range only as text, such as "0 is not in 1..=100".
    let text = source.to_string();
    let (_, range) = text.split_once(" is not in ")?;
    let (first, last) = range.split_once("..=")?;
    Some(format!("expected a number from {first} to {last}"))
}
