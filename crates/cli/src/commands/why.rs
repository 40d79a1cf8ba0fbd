//! `tribunal why`: shows which operations and faults a saved failure needs, and the step after
//! which the failure becomes likely.

use super::replay::{describe, report_no_failure};
use crate::exit::{self, Failure};
use crate::resolve::scenarios::Registry;
use crate::resolve::{cases, tests};
use crate::terminal::print::print_line;
use crate::terminal::width::wrap;
use clap::Args;
use explorer::trace;
use explorer::why::{Turning, Why, Without};
use explorer::{Field, field};
use test_runner::report::Section;

/// Explain a saved failure: the operations and faults it needs, and its point of no return
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal why 4f1c\n  \
    tribunal why tests/repros/bank/4f1c2a90.toml")]
pub(crate) struct Arguments {
    /// A saved case: its path, or a prefix of its file name
    repro: String,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let (saved, header) = cases::read(&arguments.repro)?;
    let is_test = tests::is_test_engine(header.engine.as_deref());
    // Refuse before another engine is built.
    if let Some(engine) = header.engine.filter(|_| !is_test) {
        let shown = saved.path.display();
        return Err(Failure::usage(format!(
            "{shown} runs on {engine}: `why` works for the heap engine, services and stores"
        )));
    }
    let mut case = cases::open(registry, &arguments.repro)?;
    let (mut why, mut lines) = (case.cases.why(&saved)?, Vec::new());
    if why.is_none() {
        let replay = case.reproduce(false)?;
        if !replay.outcome.verdict.is_violated() {
            return report_no_failure(&replay, &saved.path, "why");
        }
        lines.push(field!("nearby", "the case passes, so this explains a similar one that fails"));
        why = case.cases.why(&case.saved)?;
    }
    let Some(why) = why else { return Ok(exit::UNKNOWN) };
    lines.extend(differences(&why));
    lines.extend(if is_test { why.certainty() } else { turning_point(&why) });
    lines.extend(decisive_events(&why));
    print_line(wrap(&Section { fields: lines, ..Section::default() }.to_string()))?;
    Ok(exit::VIOLATED)
}

/// Describes what changes without each part of the case.
fn differences(why: &Why) -> Vec<Field> {
    let mut lines = vec![field!("verdict", "{}", why.anomaly)];
    lines.extend(why.needs());
    for part in &why.parts {
        let without = match &part.without {
            Without::Passes => continue,
            Without::Same => "the run fails the same way".to_owned(),
            Without::Otherwise(how) => format!("the run ends differently: {how}"),
            Without::Impossible => "not tried, because it cannot be removed on its own".to_owned(),
        };
        lines.push(field!("without", "{}: {without}", part.what));
    }
    if let Some(nearest) = &why.nearest {
        lines.push(field!("passes", "{}; the first difference:", nearest.change));
        let event = |event: Option<&_>| {
            event.map_or("the run is over".to_owned(), |event| describe(event, &why.names))
        };
        lines.push(field!("", "- {}", event(why.events.get(nearest.first))));
        lines.push(field!("", "+ {}", event(nearest.events.get(nearest.first))));
    }
    lines
}

fn turning_point(why: &Why) -> Vec<Field> {
    let text = match why.turning {
        None if why.futures.is_empty() => {
            "unknown: the run is too long to repeat with other random choices".to_owned()
        }
        None => "gradually: no single step decides it".to_owned(),
        Some(Turning { before, after }) => format!(
            "at {}: of {} random continuations, {} fail the same way when branched before this \
             step, and {} after it",
            why.events.get(before.events).map_or(String::new(), |event| trace::time(event.at)),
            after.tried,
            before.failed,
            after.failed
        ),
    };
    vec![field!("decided", "{text}")]
}

fn decisive_events(why: &Why) -> Vec<Field> {
    let Some(Turning { before, after }) = why.turning else { return Vec::new() };
    let line = |prefix, event| field!("", "  {prefix}{}", describe(event, &why.names));
    match why.events.get(before.events..after.events).unwrap_or_default() {
        [] => {
            Vec::from_iter(why.events.get(before.events).map(|event| line("just before: ", event)))
        }
        events => events.iter().map(|event| line("", event)).collect(),
    }
}
