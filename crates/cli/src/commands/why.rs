//! `tribunal why`: shows which operations and faults a saved failure needs, and the step after
//! which the failure becomes likely.

use super::replay::{describe, report_no_failure};
use crate::exit::{self, Failure};
use crate::resolve::scenarios::Registry;
use crate::resolve::{cases, engines, repros};
use crate::terminal::print::print_line;
use crate::terminal::width::wrap;
use clap::Args;
use explorer::story;
use explorer::subject::SavedCase;
use explorer::why::{Part, Why, Without};

/// Explain a saved failure: the operations and faults it needs, and its point of no return
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal why 4f1c\n  \
    tribunal why tests/repros/bank/4f1c2a90.toml")]
pub(crate) struct Arguments {
    /// A saved case: its path, or a prefix of its file name
    repro: String,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let (SavedCase { path, text }, header) = cases::read(&arguments.repro)?;
    if let Some(engine) = &header.engine {
        let shown = path.display();
        return Err(Failure::usage(format!(
            "{shown} runs on {engine}: `why` works only for cases on the heap engine"
        )));
    }
    let scenario = repros::scenario(registry, &header.case.scenario, &path)?;
    // If the case has a planted bug that this build lacks, this switches to a build that has it.
    engines::for_case(scenario, &header, &text)?;
    let Some(why) = scenario.why(&path, &text)? else {
        return report_no_failure(&scenario.replay(&path, &text)?, &path, "why");
    };
    print_line(wrap(&explain(&why).join("\n")))?;
    Ok(exit::VIOLATED)
}

/// Formats the analysis as lines.
pub(crate) fn explain(why: &Why) -> Vec<String> {
    let mut lines = vec![format!("  verdict  {}", why.anomaly)];
    let (needed, rest): (Vec<&Part>, Vec<&Part>) =
        why.parts.iter().partition(|part| part.without == Without::Passes);
    if !needed.is_empty() {
        lines.push("  needs    each of these: without any one of them the run passes".into());
        lines.extend(needed.iter().map(|part| format!("             {}", part.what)));
    }
    for part in rest {
        let without = match &part.without {
            Without::Passes => continue,
            Without::Same => "the run fails the same way".to_owned(),
            Without::Otherwise(how) => format!("the run ends differently: {how}"),
            Without::Impossible => "there is nothing left to run".to_owned(),
        };
        lines.push(format!("  without  {}: {without}", part.what));
    }
    if let Some(nearest) = &why.nearest {
        lines.push(format!("  passes   {}; the first difference:", nearest.change));
        let event = |event: Option<&_>| {
            event.map_or("the run is over".to_owned(), |event| describe(event, &why.names))
        };
        lines.push(format!("           - {}", event(why.events.get(nearest.first))));
        lines.push(format!("           + {}", event(nearest.events.get(nearest.first))));
    }
    match &why.turning {
        None if why.futures.is_empty() => {
            let why = "the run is too long to repeat with other random choices";
            lines.push(format!("  decided  unknown: {why}"));
        }
        None => lines.push("  decided  gradually: no single step decides it".into()),
        Some(turning) => {
            let (before, after) = (turning.before, turning.after);
            let events = why.events.get(before.events..after.events).unwrap_or_default();
            let at = events.first().map_or(String::new(), |event| story::time(event.at));
            lines.push(format!(
                "  decided  at {at}: of {} random continuations, {} fail the same way when \
                 branched before this step, and {} after it",
                after.tried, before.failed, after.failed
            ));
            lines.extend(
                events.iter().map(|event| format!("             {}", describe(event, &why.names))),
            );
        }
    }
    lines
}
