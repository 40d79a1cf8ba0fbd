//! A failure, with the commands of this program that the user can run next.

use crate::resolve::repros;
use crate::terminal::paste;
use explorer::trace::{system_title, title};
use explorer::{Counterexample, Field, field, repro, unclaimed};
use std::path::Path;
use test_runner::report::{Failure, Saved};

/// Describes a failure. `system` is its `tribunal.toml`.
pub(crate) fn describe<'a>(
    case: &'a Counterexample,
    saved: Option<&Path>,
    system: Option<&Path>,
) -> Failure<'a> {
    Failure {
        title: match system.and_then(Path::parent) {
            Some(folder) => system_title(folder, &case.scenario),
            None => title(&case.scenario, case.mutant.as_deref()),
        },
        case,
        rerun: rerun_command(case, system),
        saved: saved.map(|path| Saved {
            path: path.display().to_string(),
            is_known: !case.is_saved_as(path),
            replay: repros::command(&["replay"], path),
        }),
    }
}

/// Returns the command that runs the seed of a failure, if it has one.
fn rerun_command(case: &Counterexample, system: Option<&Path>) -> Option<String> {
    // The saved case of a tested command does not record the command line.
    if unclaimed::is_of_command(&case.scenario) {
        return None;
    }

    let flags = repro::seed_flags(&case.repro)?;
    let file = system.map(|file| paste::relative(file).display().to_string());
    let mut words =
        file.as_ref().map_or(vec!["explore", &case.scenario], |file| vec!["test", file]);
    words.extend(flags.iter().map(String::as_str));
    Some(paste::line(&words))
}

/// Returns the field with the command `verb` on a saved case.
pub(crate) fn command(verb: &'static str, saved: &Path) -> Field {
    field!(verb, "{}", repros::command(&[verb], saved))
}

/// Returns the formatter of the commands on a failure's file.
pub(crate) fn commands(saved: Option<&Path>) -> impl Fn(&str) -> String {
    move |verb| saved.map_or_default(|saved| repros::command(&[verb], saved))
}
