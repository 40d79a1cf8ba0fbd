//! `tribunal mark-fixed`: turns an open case into a regression test.

use crate::exit::{self, Failure};
use crate::report::failure;
use crate::resolve::cases;
use crate::resolve::scenarios::Registry;
use crate::terminal::print::print_line;
use clap::Args;
use explorer::field;
use explorer::subject::{Checked, MAX_NEIGHBORS};
use explorer::{Replayed, repro};
use std::path::Path;

/// Mark a saved case as fixed, if it passes: from then on it must keep passing
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal mark-fixed 4f1c")]
pub(crate) struct Arguments {
    /// The saved cases: their paths, or prefixes of their file names
    #[arg(required = true, value_name = "REPRO")]
    repros: Vec<String>,
    /// Do not build the images of the Compose file's services first
    #[arg(long)]
    no_build: bool,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    // All cases are opened first, so that a mistyped name changes no file.
    let cases = arguments.repros.iter().map(|repro| cases::open(registry, repro));
    let cases = cases.collect::<Result<Vec<_>, _>>()?;
    if !arguments.no_build {
        cases::build_images(&cases)?;
    }
    cases.into_iter().try_fold(exit::HOLDS, |worst, case| Ok(exit::worse(worst, mark(case)?)))
}

fn mark(mut case: cases::Opened<'_>) -> Result<u8, Failure> {
    let (path, original) = (case.saved.path.clone(), case.saved.text.clone());
    let mut drift = None;
    for refits in [false, true] {
        if refits {
            case.saved.text = case.cases.refit(&case.saved)?;
        }
        let Checked { replay, tables, unchecked, .. } = case.check(false, 0)?;
        let verdict = &replay.outcome.verdict;
        if !verdict.holds() {
            print_line(field!("verdict", "{verdict}"))?;
            print_line(field!("refused", "{} does not pass, so it is unchanged", path.display()))?;
            print_line(failure::command("replay", &path))?;
            return Ok(exit::of(verdict));
        }
        if let Some(why) = unchecked {
            print_line(field!("refused", "{} is unchanged, because {why}", path.display()))?;
            print_line(failure::command("replay", &path))?;
            return Ok(exit::UNKNOWN);
        }
        let marked = repro::mark_fixed(&case.saved.text, replay.outcome.digest, &tables);
        case.saved.text = marked.map_err(Failure::bad_input)?;
        let checked = case.check(true, 0)?;
        drift = checked.drift;
        match checked.replay.replayed {
            Replayed::Drifted(why) if refits => {
                print_line(field!("refused", "{} has drifted: {why}", path.display()))?;
                return Ok(exit::UNKNOWN);
            }
            Replayed::Drifted(_) => {}
            _ => break,
        }
    }
    let marked = std::mem::replace(&mut case.saved.text, original);
    let Checked { replay, tried, neighbor, .. } = case.check(true, MAX_NEIGHBORS)?;
    // That case may be the only one left with this bug, so it is saved first.
    let folder = path.parent().unwrap_or(Path::new(""));
    let neighbor = neighbor.map(|text| repro::save(folder, &text)).transpose()?;
    repro::write(&path, &marked)?;
    print_line(field!("fixed", "{} passes, and must do so from now on", path.display()))?;
    drift.into_iter().try_for_each(|how| print_line(field!("note", "{how}")))?;
    if let Some(saved) = neighbor {
        print_line(field!("warning", "a similar case still fails: {}", replay.outcome.verdict))?;
        print_line(field!("", "the bug is still there, or another one has the same signature"))?;
        print_line(field!("saved", "{}, the similar case, as open", saved.display()))?;
    } else if tried > 0 {
        let cases = explorer::trace::plural(tried, "similar case");
        print_line(field!("nearby", "{cases} did not have its failure either"))?;
    }
    Ok(exit::HOLDS)
}
