//! `tribunal power`: measures how fast each strategy finds mutants.

mod measured;
mod table;

use crate::exit::{self, Failure};
use crate::report::json::JSON_VERSION;
use crate::resolve::rebuild::{Part, reexec_with};
use crate::resolve::scenarios::{Registry, find};
use crate::terminal::print::{note, print_line};
use crate::terminal::progress;
use crate::terminal::width::wrap;
use clap::Args;
use explorer::subject::ticking;
use explorer::{AnyScenario, Budget, CaseOptions, Expected, Progress, Report, Strategy};
use html_report::hints::suggestion;
use measured::{Measured, SpeedUp, summary, total};
use node::MutationKind;
use serde_json::json;
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use table::Table;
use world::Mutant;

/// Measure how soon each strategy finds mutants
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal power login product_page\n  \
    tribunal power raft_register --mutants C2,C5 --strategies portfolio --campaigns 10")]
pub(crate) struct Arguments {
    /// Scenarios by name [default: all that are expected to hold]
    scenarios: Vec<String>,
    /// Mutants, separated by commas [default: the scenario's own, or else the generic ones]
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    mutants: Vec<String>,
    /// Strategies, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',', default_value = "random,portfolio")]
    #[arg(value_parser = super::values::strategy)]
    strategies: Vec<Strategy>,
    /// How many searches to run per mutant; a version that should hold gets one
    #[arg(long, allow_negative_numbers = true, value_name = "N", default_value = "3")]
    campaigns: NonZero<u16>,
    /// The maximum number of cases per search
    #[arg(long, allow_negative_numbers = true, value_name = "N", default_value_t = 60_000)]
    seeds: u64,
    /// Print JSON lines instead of a table
    #[arg(long)]
    json: bool,
    /// Update the table in this Markdown or .tsv file, keeping its other rows and text
    #[arg(long, value_name = "FILE")]
    table: Option<PathBuf>,
}

/// The results for one planted bug, or for a scenario without one.
struct Row {
    name: String,
    about: String,
    /// Each strategy's result, and its speed-up over random search.
    results: Vec<(Measured, Option<SpeedUp>)>,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let holding =
        || registry.iter().filter(|scenario| scenario.shape().expected == Expected::Holds);
    let chosen: Vec<&dyn AnyScenario> = match &arguments.scenarios[..] {
        [] => holding().map(|scenario| &**scenario).collect(),
        names => names.iter().map(|name| find(registry, name)).collect::<Result<_, _>>()?,
    };
    if chosen.is_empty() {
        return Err(Failure::usage("there is no correct scenario to plant bugs in"));
    }
    let bugs = chosen.iter().map(|scenario| select_bugs(*scenario, &arguments.mutants));
    let bugs: Vec<Vec<Mutant>> = bugs.collect();
    for id in &arguments.mutants {
        let known = |mutant: &Mutant| mutant.to_string() == *id;
        if !bugs.iter().flatten().any(known) {
            let all = chosen.iter().flat_map(|scenario| scenario.mutants());
            let all = all.map(|(id, _)| id).chain(MutationKind::ALL.map(MutationKind::name));
            let message = format!("no mutant {id:?} in these scenarios{}", suggestion(all, id));
            return Err(Failure::usage(message));
        }
    }
    let unbuilt = |(scenario, bugs): (&&dyn AnyScenario, &Vec<Mutant>)| {
        let own = |bug: &Mutant| matches!(bug, Mutant::Own(id) if !scenario.is_built(id));
        bugs.iter().any(own)
    };
    if chosen.iter().zip(&bugs).any(unbuilt) {
        reexec_with(Part::Copies, &chosen)?;
    }
    // Open the output now, so that a long run does not fail at its end.
    let table = arguments
        .table
        .as_deref()
        .map(|path| Table::open(path, &arguments.strategies))
        .transpose()?;
    let stop = progress::stop_on_interrupt()?;
    let mut rows = Vec::new();
    'all: for (scenario, bugs) in chosen.iter().zip(&bugs) {
        for bug in std::iter::once(None).chain(bugs.iter().map(Some)) {
            let row = measure_row(*scenario, bug, arguments, &stop);
            if stop.load(Ordering::Relaxed) {
                note!("tribunal: interrupted; the results above are complete");
                break 'all;
            }
            print_row(*scenario, bug, arguments, &row)?;
            rows.push(row);
        }
    }
    for (nth, strategy) in arguments.strategies.iter().enumerate().filter(|_| !arguments.json) {
        let bugs: Vec<_> =
            rows.iter().filter_map(|row| Some((&*row.name, row.results[nth].1?))).collect();
        let total = total(strategy.name(), rows.iter().map(|row| &row.results[nth].0));
        for line in total.into_iter().chain(summary(strategy.name(), &bugs)) {
            print_line(wrap(&line))?;
        }
    }
    if let Some(table) = table.filter(|_| !rows.is_empty()) {
        table.update(&rows)?;
    }
    let all = rows.iter().flat_map(|row| &row.results).map(|(measured, _)| measured);
    let mut correct = all.filter(|one| one.expected == Expected::Holds);
    let false_alarm = correct.clone().any(|one| !one.found.is_empty());
    let unknown = correct.any(|one| !one.holds) || stop.load(Ordering::Relaxed);
    Ok(match (false_alarm, unknown) {
        (true, _) => exit::VIOLATED,
        (false, true) => exit::UNKNOWN,
        (false, false) => exit::HOLDS,
    })
}

fn measure_row(
    scenario: &dyn AnyScenario,
    bug: Option<&Mutant>,
    arguments: &Arguments,
    stop: &AtomicBool,
) -> Row {
    let all = measure(scenario, bug, arguments, stop);
    let random = arguments.strategies.iter().position(|one| *one == Strategy::Random);
    let speed = |(nth, strategy): (usize, &Strategy)| {
        let (own, random) = (&all[nth], &all[random.filter(|random| *random != nth)?]);
        // If this strategy ran the same cases as random search, any time difference is noise.
        let same = own.found.len() == own.campaigns as usize
            && own.found.iter().all(|cases| strategy.drawn_at_random(*cases) == *cases);
        if same { own.speed_up(own) } else { own.speed_up(random) }
    };
    let speeds: Vec<_> = arguments.strategies.iter().enumerate().map(speed).collect();
    let (name, about) = match bug.map(ToString::to_string) {
        None => (scenario.name(), "without a mutant"),
        Some(id) => {
            let own = scenario.mutants().into_iter().find(|(own, _)| *own == id);
            (format!("{} + {id}", scenario.name()), own.map_or("fits every protocol", |own| own.1))
        }
    };
    Row { name, about: about.to_owned(), results: all.into_iter().zip(speeds).collect() }
}

/// Returns the requested mutants of a scenario. The default is the scenario's own mutants, or the
/// generic ones if it has none.
fn select_bugs(scenario: &dyn AnyScenario, requested: &[String]) -> Vec<Mutant> {
    let own = scenario.mutants().into_iter().map(|(id, _)| Mutant::Own(id.to_owned()));
    let own: Vec<Mutant> = own.collect();
    let generic = MutationKind::ALL.map(Mutant::from);
    let wanted = |bug: &Mutant| requested.contains(&bug.to_string());
    match (requested.is_empty(), own.is_empty()) {
        (false, _) => own.into_iter().chain(generic).filter(wanted).collect(),
        (true, false) => own,
        // Leave out `handle_twice`. It is harmless, because protocols must tolerate duplicate
        // messages anyway.
        (true, true) => {
            let twice = Mutant::from(MutationKind::HandleTwice);
            generic.into_iter().filter(|bug| *bug != twice).collect()
        }
    }
}

/// Runs the campaigns of every strategy, one per core, and returns a result for each strategy.
fn measure(
    scenario: &dyn AnyScenario,
    bug: Option<&Mutant>,
    arguments: &Arguments,
    stop: &AtomicBool,
) -> Vec<Measured> {
    let Arguments { strategies, seeds, .. } = arguments;
    let expected = scenario.expected(bug);
    let campaigns =
        if expected == Expected::Holds { 1 } else { u32::from(arguments.campaigns.get()) };
    let tasks = strategies.iter().flat_map(|strategy| {
        (1..=campaigns).map(|campaign| (*strategy, campaign, Progress::default()))
    });
    let tasks: Vec<_> = tasks.collect();
    let run = |&(strategy, campaign, ref progress): &(Strategy, u32, Progress)| {
        let narrow = CaseOptions { mutant: bug.cloned(), ..CaseOptions::default() };
        let (campaign, jobs) = (Some(campaign.into()), NonZero::new(1));
        let budget =
            Budget { strategy, campaign, jobs, narrow, first: true, ..Budget::seeds(*seeds) };
        let begin = cpu_time::ThreadTime::now();
        let is_stopped = stop.load(Ordering::Relaxed);
        (!is_stopped).then(|| (scenario.explore(&budget, progress), begin.elapsed()))
    };
    let forward_stop = |_| {
        if stop.load(Ordering::Relaxed) {
            tasks.iter().for_each(|(.., progress)| progress.stop.store(true, Ordering::Relaxed));
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let done =
        ticking(progress::TICK, forward_stop, || process_pool::parallel_map(cores, &tasks, run));
    let summarize = |own: &[Option<(Report, Duration)>]| {
        let reports = || own.iter().flatten().map(|(report, _)| report);
        let found = reports().filter(|report| report.verdict().is_violated());
        let mut found: Vec<u64> = found.map(|report| report.cases).collect();
        found.sort_unstable();
        let time = own.iter().flatten().map(|(_, time)| *time).sum();
        let holds = reports().all(|report| report.verdict().holds());
        Measured { found, campaigns, time, expected, holds }
    };
    done.chunks(campaigns as usize).map(summarize).collect()
}

fn print_row(
    scenario: &dyn AnyScenario,
    bug: Option<&Mutant>,
    arguments: &Arguments,
    row: &Row,
) -> Result<(), Failure> {
    for (strategy, (measured, speed)) in arguments.strategies.iter().zip(&row.results) {
        let strategy = strategy.name();
        if arguments.json {
            let speed = speed.map(|speed| match speed {
                SpeedUp::Times(times) => json!(times),
                SpeedUp::Gained | SpeedUp::Lost => json!(speed.text()),
            });
            let mutant = bug.map(ToString::to_string);
            print_line(
                json!({
                    "version": JSON_VERSION, "holds": measured.holds,
                    "should_hold": measured.expected == Expected::Holds,
                    "kind": "power", "scenario": scenario.name(), "mutant": mutant,
                    "strategy": strategy, "campaigns": measured.campaigns, "found": measured.found,
                    "share": measured.interval(), "median": measured.median(),
                    "seconds": measured.time.as_secs_f64(), "speed_up": speed,
                })
                .to_string(),
            )?;
            continue;
        }
        let ([share, what, time], name) = (measured.cells(), &row.name);
        let speed = speed.map(SpeedUp::text).unwrap_or_default();
        let line = format!("{name:<36} {strategy:<9} {share:<19} {what:<18} {time:>9} {speed:>7}");
        print_line(wrap(line.trim_end()))?;
    }
    Ok(())
}
