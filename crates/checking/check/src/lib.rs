//! `tribunal check`: checks a recorded history. This is a separate crate so that it builds without
//! the simulation scenarios that the `tribunal` binary includes.

mod embedded;
mod file;
mod flags;
mod html;
mod labels;
mod memory;
mod page;
mod plan;
pub mod recorded;
mod store;

pub use embedded::{Check, Judgement, UsedLine};
pub use flags::{Against, Arguments};
pub use html_report::{hints::quote as quoted, printable};

use crate::memory::Limit;
use crate::plan::Checked;
use crate::recorded::Finding;
use checkers::Verdict;
use clap::Parser;
use std::ffi::OsString;

/// Exit code: the history satisfies the property.
pub const HOLDS: u8 = 0;
/// Exit code: the history violates the property.
pub const VIOLATED: u8 = 1;
/// Exit code: the check was inconclusive.
pub const UNKNOWN: u8 = 2;
/// Exit code: the arguments are invalid.
pub const USAGE: u8 = 64;
/// Exit code: the file's contents are invalid.
pub const BAD_INPUT: u8 = 65;
/// Exit code: a file cannot be read or written.
pub const FILE: u8 = 74;

/// The name that messages use for the file `-`.
const STANDARD_INPUT: &str = "standard input";

/// The output of a check, and its exit code.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Said {
    /// The exit code.
    pub code: u8,
    /// The report, as text, JSON or HTML.
    pub text: String,
}

/// An error that prevented a check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refused {
    /// The exit code.
    pub code: u8,
    /// The error message.
    pub message: String,
}

impl Refused {
    fn usage(message: impl Into<String>) -> Self {
        Self { code: USAGE, message: printable(&message.into()).into_owned() }
    }

    fn bad_input(message: impl Into<String>) -> Self {
        Self { code: BAD_INPUT, message: printable(&message.into()).into_owned() }
    }

    fn file(message: impl Into<String>) -> Self {
        Self { code: FILE, message: printable(&message.into()).into_owned() }
    }
}

/// Check a recorded history
#[derive(Parser)]
#[command(name = "tribunal-check", version)]
struct Program {
    #[command(flatten)]
    arguments: Arguments,
}

/// Parses a command line, whose first word is the program's name, and calls [`run`].
///
/// # Errors
///
/// See [`run`].
pub fn run_from(
    arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> Result<Said, Refused> {
    match Program::try_parse_from(arguments) {
        Ok(program) => run(&program.arguments),
        // clap also returns `--help` and `--version` as errors, which go to standard output.
        Err(error) if error.use_stderr() => Err(Refused::usage(error.to_string())),
        Err(error) => Ok(Said { code: HOLDS, text: error.to_string() }),
    }
}

/// Checks the history that the arguments name.
///
/// # Errors
///
/// If the file cannot be read or parsed, or the arguments conflict.
pub fn run(arguments: &Arguments) -> Result<Said, Refused> {
    let Arguments { file, against, json, html } = arguments;
    let Examined { checked, finding, page } = match examine(file, against, html.is_some()) {
        // A check that is stopped, as at the memory limit, has an unknown verdict and is no error.
        Err(Refused { code: UNKNOWN, message }) => {
            let text = printable(&page::unchecked(file, &message, *json)).into_owned();
            return Ok(Said { code: UNKNOWN, text });
        }
        examined => examined?,
    };

    let mut code = exit_code(&finding.verdict);
    let mut text = match json {
        true => format!("{}\n", page::json(&checked, &finding)),
        false => page::page(&checked, &finding),
    };

    if let Some((out, page)) = html.as_ref().zip(page) {
        match html_report::write(out, &page) {
            Ok(()) if *json => {}
            Ok(()) => page::push(&mut text, checkers::field!("view", "{}", out.display())),
            // Still print the verdict if the page cannot be written.
            Err(error) => {
                eprintln!("tribunal: {}", printable(&error.to_string()));
                code = FILE;
            }
        }
    }
    Ok(Said { code, text: printable(&text).into_owned() })
}

/// Checks a history, and returns its HTML page with the verdict's exit code.
///
/// # Errors
///
/// See [`run`].
pub fn html(file: &str, against: &Against) -> Result<Said, Refused> {
    let with_page = true;
    let Examined { finding, page, .. } = examine(file, against, with_page)?;
    Ok(Said { code: exit_code(&finding.verdict), text: page.unwrap_or_default() })
}

/// A history that has been checked.
struct Examined {
    checked: Checked,
    finding: Finding,
    /// Its HTML page, if one was requested.
    page: Option<String>,
}

/// Finds, reads and checks a history within the memory limit.
fn examine(path: &str, against: &Against, with_page: bool) -> Result<Examined, Refused> {
    let store::Input { file, against, assumptions } = store::resolve(path, against)?;
    let limit = Limit::new(against.memory);
    let name = if file == "-" { STANDARD_INPUT.to_owned() } else { file.clone() };
    let exceeded = Refused { code: UNKNOWN, message: limit.exceeded() };

    let work = move || {
        // A mistake in the flags is reported in preference to an unreadable file.
        let text = file::text(&file).map_err(|refused| plan::usage(&against).unwrap_or(refused))?;

        // Without a page, the check can own the text and need not keep it.
        if !with_page {
            let (checked, finding) = plan::check(name, text.into(), &against, assumptions)?;
            return Ok(Examined { checked, finding, page: None });
        }
        let (checked, finding) = plan::check(name, text.as_str().into(), &against, assumptions)?;
        let page = render_page(&checked, &finding, &text);
        Ok(Examined { checked, finding, page: Some(page) })
    };
    limit.run(work).unwrap_or(Err(exceeded))
}

/// Renders a history's HTML page, which includes the command that repeats the check.
fn render_page(checked: &Checked, finding: &Finding, text: &str) -> String {
    let format = if checked.sniffed { "" } else { &format!(" --format {}", checked.format.name()) };
    let Checked { file, against, settings, .. } = checked;
    let file = if *file == STANDARD_INPUT { "-" } else { &quoted(file) };
    let command = format!("tribunal check {file}{format} {against}{settings}");
    html_report::html(&html::data(checked, finding, &command, text))
}

fn exit_code(verdict: &Verdict) -> u8 {
    match verdict {
        Verdict::Holds => HOLDS,
        Verdict::Unknown(_) => UNKNOWN,
        Verdict::Violated(_) => VIOLATED,
    }
}
