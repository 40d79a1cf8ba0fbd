//! Rewords the argument parser's errors where they expose its internals.

use crate::terminal::suggest::nearest;
use clap::Command;
use clap::error::{ContextKind, Error, ErrorKind};
use std::error::Error as _;
use std::num::{IntErrorKind, ParseIntError};

/// Prints a complaint about arguments, or the help that was asked for.
pub(crate) fn show(error: &Error, commands: &Command) {
    let said = number(error).or_else(|| command(error, commands)).or_else(|| flag(error));
    match said {
        Some(said) => eprintln!("error: {said}\n\nFor more information, try '--help'."),
        None => {
            let _shown = error.print();
        }
    }
}

/// What the parser knows about an error.
fn of(error: &Error, kind: ContextKind) -> String {
    error.get(kind).map(ToString::to_string).unwrap_or_default()
}

/// A first word that is no command. Most often it is the name of a scenario.
fn command(error: &Error, commands: &Command) -> Option<String> {
    if error.kind() != ErrorKind::InvalidSubcommand {
        return None;
    }
    let word = of(error, ContextKind::InvalidSubcommand);
    let near = nearest(commands.get_subcommands().map(Command::get_name), &word);
    Some(match strsim::jaro_winkler(near, &word) > 0.85 {
        true => format!("no command '{word}': the nearest is '{near}'"),
        false => format!("no command '{word}': to search a scenario, type 'explore {word}'"),
    })
}

/// A flag that is not there. Where none is like it, the parser proposes to take it for a name.
fn flag(error: &Error) -> Option<String> {
    let is_like_none = error.get(ContextKind::SuggestedArg).is_none();
    (error.kind() == ErrorKind::UnknownArgument && is_like_none).then(|| {
        let (word, usage) = (of(error, ContextKind::InvalidArg), of(error, ContextKind::Usage));
        format!("unexpected argument '{word}'\n\n{usage}")
    })
}

/// A value that is no number, where one was expected.
fn number(error: &Error) -> Option<String> {
    let expected = expected(error)?;
    let value = of(error, ContextKind::InvalidValue);
    let argument = of(error, ContextKind::InvalidArg);
    Some(format!("invalid value '{value}' for '{argument}': {expected}"))
}

fn expected(error: &Error) -> Option<String> {
    let source = error.source().filter(|_| error.kind() == ErrorKind::ValueValidation)?;
    if let Some(error) = source.downcast_ref::<ParseIntError>() {
        let expected = match error.kind() {
            IntErrorKind::Zero => "expected at least 1",
            IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => "expected a smaller number",
            _ => "expected a whole number",
        };
        return Some(expected.to_owned());
    }
    let text = source.to_string();
    let (first, last) = text.split_once(" is not in ")?.1.split_once("..=")?;
    Some(format!("expected a number from {first} to {last}"))
}
