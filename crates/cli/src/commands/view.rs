//! `tribunal view`: renders a saved case or a recorded history as HTML, or exports a case for other
//! tools.

mod links;
mod mermaid;
mod perfetto;
mod shiviz;
#[cfg(test)]
mod tests;

use super::check::{self, Against};
use crate::exit::{self, Failure};
use crate::resolve::cases::{self, Opened};
use crate::resolve::repros;
use crate::resolve::scenarios::Registry;
use crate::terminal::paste;
use crate::terminal::print::print_line;
use clap::{Args, ValueEnum};
use explorer::page::{Inside, Run, seed_fact};
use explorer::{repro, trace};
use std::path::{Path, PathBuf};

/// Write an HTML report that shows what happens in a saved case, or in a recorded history
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal view 4f1c --as mermaid\n  \
    tribunal view history.edn --model cas-register --out failure.html")]
pub(crate) struct Arguments {
    /// A saved case (its path, or a prefix of its file name), or a recorded history
    #[arg(value_name = "REPRO|HISTORY")]
    input: String,
    /// The output format
    #[arg(long = "as", value_name = "FORMAT", default_value = "html")]
    output_format: Format,
    /// The output file [default: under target/tribunal/view]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten, next_help_heading = "For a recorded history")]
    against: Against,
}

/// The output formats.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum Format {
    /// A self-contained HTML report
    Html,
    /// The trace that `replay` prints
    Story,
    /// A trace that Perfetto and Chrome open
    Perfetto,
    /// A log for ShiViz
    Shiviz,
    /// A sequence diagram for an issue, of at most 60 arrows
    Mermaid,
    /// All data of the HTML report
    Json,
}

impl Format {
    fn extension(self) -> &'static str {
        match self {
            Self::Html => "html",
            Self::Story => "txt",
            Self::Perfetto => "perfetto.json",
            Self::Shiviz => "shiviz.log",
            Self::Mermaid => "mmd",
            Self::Json => "json",
        }
    }

    fn render(self, run: &Run<'_>) -> String {
        match self {
            Self::Html => run.html(),
            Self::Story => run.story.join("\n") + "\n",
            Self::Perfetto => perfetto::trace(run).to_string(),
            Self::Shiviz => shiviz::log(run),
            Self::Mermaid => mermaid::diagram(run),
            Self::Json => run.data().to_string(),
        }
    }
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let (path, target, text) = if is_history(&arguments.input) {
        (PathBuf::from(&arguments.input), paste::target(), render_history(arguments)?)
    } else if arguments.against.is_named() {
        return Err(Failure::usage(format!(
            "{} is a saved case, which its scenario checks: leave out --model, --txn and --checker",
            repros::resolve(&arguments.input)?.display()
        )));
    } else {
        let case = cases::open(registry, &arguments.input)?;
        let text = render_case(&case, arguments.output_format)?;
        (case.saved.path, case.target, text)
    };
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let name = format!("{name}.{}", arguments.output_format.extension());
    let out = arguments.out.clone().unwrap_or_else(|| target.join(cases::PAGES).join(name));
    html_report::write(&out, &text).map_err(|error| Failure::file(error.to_string()))?;
    print_line(out.display().to_string())?;
    Ok(exit::HOLDS)
}

/// Returns whether `name` is an existing file that is not a saved case.
fn is_history(name: &str) -> bool {
    let path = Path::new(name);
    let is_case = |path| repro::read(path).is_ok_and(|text| repro::header(path, &text).is_ok());
    path.is_file() && path.extension().is_none_or(|extension| extension != "toml") && !is_case(path)
}

fn render_history(arguments: &Arguments) -> Result<String, Failure> {
    if arguments.output_format != Format::Html {
        let shown = &arguments.input;
        return Err(Failure::usage(format!("{shown} is a history: expected --as html")));
    }
    check::html(&arguments.input, &arguments.against)
}

fn render_case(case: &Opened<'_>, format: Format) -> Result<String, Failure> {
    let (path, text, name) = (&case.saved.path, &case.saved.text, &case.header.case.scenario);
    let replay = case.replay(false)?;
    let inside = match format {
        Format::Html | Format::Json => case.cases.inside(&case.saved),
        _ => Inside::default(),
    };
    let mutant = repros::mutant(text).map(|mutant| mutant.to_string());
    let title = trace::title(name, mutant.as_deref());
    let mut run = Run::of_replay(&replay, title, repros::command(&["replay"], path), &inside);

    // Omit the seed if the replay differs from the saved run, because the seed may no longer
    // produce this case.
    let seed = seed_fact(text).filter(|_| replay.note().is_none());
    run.facts.splice(..0, [("saved", path.display().to_string())].into_iter().chain(seed));
    Ok(format.render(&run))
}
