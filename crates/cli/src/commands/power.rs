//! `tribunal power`: measures how fast each strategy finds mutants.
//!
//! Each mutant gets several searches. Each scenario is also searched without a mutant, where any
//! failure is a false alarm.

mod measured;
mod table;

use crate::exit::{self, Failure};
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
use test_runner::report::json;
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
    /// One result for each strategy, in the order of `--strategies`.
    results: Vec<StrategyResult>,
}

/// The result of one strategy in a row.
struct StrategyResult {
    measured: Measured,
    /// Its speed-up over random search, if the two can be compared.
    speed: Option<SpeedUp>,
}

/// A scenario, and the mutants to plant in it.
struct Target<'a> {
    scenario: &'a dyn AnyScenario,
    bugs: Vec<Mutant>,
}

/// One search to run.
struct Task {
    strategy: Strategy,
    campaign: u32,
    progress: Progress,
}

/// A search that has run.
struct Finished {
    report: Report,
    cpu_time: Duration,
}

/// Runs the command, and returns its exit code.
pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let chosen = select_scenarios(registry, &arguments.scenarios)?;
    let targets = Vec::from_iter(
        chosen
            .iter()
            .map(|&scenario| Target { scenario, bugs: select_bugs(scenario, &arguments.mutants) }),
    );
    check_mutants(&targets, &arguments.mutants)?;
    if targets.iter().any(Target::has_unbuilt_bug) {
        reexec_with(Part::Copies, &chosen)?;
    }

    // Open the output now, so that a long run does not fail at its end.
    let open = |path| Table::open(path, &arguments.strategies);
    let table = arguments.table.as_deref().map(open).transpose()?;
    let stop = progress::stop_on_interrupt()?;

    let rows = measure_rows(&targets, arguments, &stop)?;
    if !arguments.json {
        print_summaries(&rows, &arguments.strategies)?;
    }
    if let Some(table) = table
        && !rows.is_empty()
    {
        table.update(&rows)?;
    }
    Ok(exit_code(&rows, stop.load(Ordering::Relaxed)))
}

/// Returns the named scenarios, or else all that are expected to hold.
fn select_scenarios<'a>(
    registry: &'a Registry,
    names: &[String],
) -> Result<Vec<&'a dyn AnyScenario>, Failure> {
    if !names.is_empty() {
        return names.iter().map(|name| find(registry, name)).collect();
    }

    let holding = registry.iter().filter(|scenario| scenario.shape().expected == Expected::Holds);
    let holding: Vec<&dyn AnyScenario> = holding.map(|scenario| &**scenario).collect();
    if holding.is_empty() {
        return Err(Failure::usage("there is no correct scenario to plant bugs in"));
    }
    Ok(holding)
}

/// Checks that each requested mutant belongs to some scenario.
fn check_mutants(targets: &[Target<'_>], requested: &[String]) -> Result<(), Failure> {
    for id in requested {
        let mut selected = targets.iter().flat_map(|target| &target.bugs);
        if !selected.any(|mutant| mutant.to_string() == *id) {
            let own = targets.iter().flat_map(|target| target.scenario.mutants());
            let all = own.map(|(id, _)| id).chain(MutationKind::ALL.map(MutationKind::name));
            let message = format!("no mutant {id:?} in these scenarios{}", suggestion(all, id));
            return Err(Failure::usage(message));
        }
    }
    Ok(())
}

impl Target<'_> {
    /// Returns whether this build lacks the copy of the protocol for one of the mutants.
    fn has_unbuilt_bug(&self) -> bool {
        self.bugs.iter().any(|bug| matches!(bug, Mutant::Own(id) if !self.scenario.is_built(id)))
    }
}

/// Measures and prints each scenario, first without a mutant and then with each.
fn measure_rows(
    targets: &[Target<'_>],
    arguments: &Arguments,
    stop: &AtomicBool,
) -> Result<Vec<Row>, Failure> {
    let mut rows = Vec::new();
    for Target { scenario, bugs } in targets {
        for bug in std::iter::once(None).chain(bugs.iter().map(Some)) {
            let row = measure_row(*scenario, bug, arguments, stop);
            if stop.load(Ordering::Relaxed) {
                note!("tribunal: interrupted; the results above are complete");
                return Ok(rows);
            }
            print_row(*scenario, bug, arguments, &row)?;
            rows.push(row);
        }
    }
    Ok(rows)
}

/// Prints each strategy's totals and speed-ups over all rows.
fn print_summaries(rows: &[Row], strategies: &[Strategy]) -> Result<(), Failure> {
    for (nth, strategy) in strategies.iter().enumerate() {
        let speeds = rows.iter().filter_map(|row| Some((&*row.name, row.results[nth].speed?)));
        let speeds = Vec::from_iter(speeds);
        let total = total(strategy.name(), rows.iter().map(|row| &row.results[nth].measured));
        for line in total.into_iter().chain(summary(strategy.name(), &speeds)) {
            print_line(wrap(&line))?;
        }
    }
    Ok(())
}

/// Returns the exit code. Only the rows that are expected to hold decide it: a missed mutant is
/// just a measurement, but a false alarm is an error.
fn exit_code(rows: &[Row], is_interrupted: bool) -> u8 {
    let all = rows.iter().flat_map(|row| &row.results).map(|result| &result.measured);
    let correct = Vec::from_iter(all.filter(|measured| measured.expected == Expected::Holds));

    if correct.iter().any(|measured| !measured.found.is_empty()) {
        exit::VIOLATED
    } else if is_interrupted || correct.iter().any(|measured| !measured.holds) {
        exit::UNKNOWN
    } else {
        exit::HOLDS
    }
}

/// Measures every strategy on one mutant, or on the scenario itself.
fn measure_row(
    scenario: &dyn AnyScenario,
    bug: Option<&Mutant>,
    arguments: &Arguments,
    stop: &AtomicBool,
) -> Row {
    let all = measure(scenario, bug, arguments, stop);
    let speeds =
        Vec::from_iter((0..all.len()).map(|nth| speed_up(&all, &arguments.strategies, nth)));
    let results = all
        .into_iter()
        .zip(speeds)
        .map(|(measured, speed)| StrategyResult { measured, speed })
        .collect();

    let Some(id) = bug.map(ToString::to_string) else {
        return Row { name: scenario.name(), about: "without a mutant".to_owned(), results };
    };
    let own = scenario.mutants().into_iter().find(|(own, _)| *own == id);
    let about = own.map_or("fits every protocol", |(_, about)| about);
    Row { name: format!("{} + {id}", scenario.name()), about: about.to_owned(), results }
}

/// Returns the speed-up of the `nth` strategy over random search. Returns `None` if it is random
/// search itself, if `strategies` lacks random search, or if the two cannot be compared.
fn speed_up(all: &[Measured], strategies: &[Strategy], nth: usize) -> Option<SpeedUp> {
    let random = strategies.iter().position(|strategy| *strategy == Strategy::Random)?;
    if random == nth {
        return None;
    }

    // If this strategy ran the same cases as random search, any time difference is noise. Compare
    // it with itself then, which gives a speed-up of 1.
    let own = &all[nth];
    let ran_same_cases = own.found.len() == own.campaigns as usize
        && own.found.iter().all(|cases| strategies[nth].drawn_at_random(*cases) == *cases);
    own.speed_up(if ran_same_cases { own } else { &all[random] })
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

/// Runs the searches of every strategy, one per core, and returns a result for each strategy.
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
    let mut tasks = Vec::new();
    for &strategy in strategies {
        for campaign in 1..=campaigns {
            tasks.push(Task { strategy, campaign, progress: Progress::default() });
        }
    }

    // Each search stays on one thread, whose CPU time is then the search's.
    let run = |task: &Task| {
        let budget = Budget {
            strategy: task.strategy,
            campaign: Some(task.campaign.into()),
            jobs: NonZero::new(1),
            narrow: CaseOptions { mutant: bug.cloned(), ..CaseOptions::default() },
            first: true,
            ..Budget::seeds(*seeds)
        };
        let begin = cpu_time::ThreadTime::now();
        if stop.load(Ordering::Relaxed) {
            return None;
        }
        let report = scenario.explore(&budget, &task.progress);
        Some(Finished { report, cpu_time: begin.elapsed() })
    };
    let forward_stop = |_| {
        if stop.load(Ordering::Relaxed) {
            for task in &tasks {
                task.progress.stop.store(true, Ordering::Relaxed);
            }
        }
    };

    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let done =
        ticking(progress::TICK, forward_stop, || process_pool::parallel_map(cores, &tasks, run));
    done.chunks(campaigns as usize).map(|own| summarize(own, expected)).collect()
}

/// Combines the searches of one strategy. `None` stands for a search that was skipped after an
/// interruption.
fn summarize(campaigns: &[Option<Finished>], expected: Expected) -> Measured {
    let reports = || campaigns.iter().flatten().map(|finished| &finished.report);
    let violated = reports().filter(|report| report.verdict().is_violated());
    let mut found: Vec<u64> = violated.map(|report| report.cases).collect();
    found.sort_unstable();

    Measured {
        found,
        campaigns: campaigns.len() as u32,
        time: campaigns.iter().flatten().map(|finished| finished.cpu_time).sum(),
        expected,
        holds: reports().all(|report| report.verdict().holds()),
    }
}

/// Prints one line of text or JSON for each strategy.
fn print_row(
    scenario: &dyn AnyScenario,
    bug: Option<&Mutant>,
    arguments: &Arguments,
    row: &Row,
) -> Result<(), Failure> {
    for (strategy, StrategyResult { measured, speed }) in
        arguments.strategies.iter().zip(&row.results)
    {
        let strategy = strategy.name();
        if arguments.json {
            let speed = speed.map(|speed| match speed {
                SpeedUp::Times(times) => json!(times),
                SpeedUp::Gained | SpeedUp::Lost => json!(speed.text()),
            });
            let mutant = bug.map(ToString::to_string);
            print_line(
                json!({
                    "version": json::VERSION, "holds": measured.holds,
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

        let name = &row.name;
        let [share, what, time] = measured.cells();
        let speed = speed.map_or_default(SpeedUp::text);
        let line = format!("{name:<36} {strategy:<9} {share:<19} {what:<18} {time:>9} {speed:>7}");
        print_line(wrap(line.trim_end()))?;
    }
    Ok(())
}
