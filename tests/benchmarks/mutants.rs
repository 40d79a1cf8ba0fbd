//! Shows which check finds each planted bug, and how small its case gets. Fails if a bug is found
//! too rarely, or by the wrong check. Arguments select classes or ids, as in `-- E A10`.
//!
//! The columns are:
//!
//! - `1 in`: cases per failure.
//! - `found`: searches in which the expected check detected the bug first, plus those in which a
//!   check under the patch's `also` did. Classes E and M need 29 of 30, and H needs 1 of 3.
//! - `by`: each search's first signature, in brackets if the patch does not list it.
//! - `alone`: the only checker that detects the bug, if there is just one.
//! - `repro`: operations and faults in the shrunk case.
//! - `faults`: that case's crashes, duplicates and timeouts, beside those of the patch's schedule,
//!   which is usually the shortest that an explicit-state model checker found. Fewer can suffice if
//!   a check sees more than the model, or if a lost message triggers the bug.
//!
//! `cargo run --features tests/copies --example mutants`.

use explorer::any::{CaseSource, ReplayOptions};
use explorer::{AnyScenario, Effort};
use mutants::{ALL, Bug, Class};
use std::path::Path;
use std::process::ExitCode;
use tests::oracle;
use tests::power::{Power, alone, class_of, home, is_of, measure, narrow};

struct Measured {
    power: Power,
    /// The checker that finds it, if it is the only one.
    alone: Option<String>,
    /// The shrunk case.
    small: Option<Small>,
}

struct Small {
    calls: usize,
    faults: usize,
    /// Those that an explorer would count.
    counted: usize,
}

fn main() -> ExitCode {
    let asked: Vec<String> = std::env::args().skip(1).collect();
    let registry = registry::all();
    let chosen = |bug: &Bug| {
        asked.is_empty() || asked.iter().any(|one| one == bug.id || one == bug.class.name())
    };
    println!("| id | scenario | class | 1 in | found | by | alone | repro | faults |");
    println!("|---|---|---|---|---|---|---|---|---|");
    let mut missed = Vec::new();
    for bug in ALL.iter().filter(|bug| chosen(bug)) {
        let measured = measured(&registry, bug);
        print!("{}", line(bug, &measured));
        if !measured.power.suffices(bug.class) {
            missed.push(bug.id);
            measured.power.unknown.iter().for_each(|reason| eprintln!("{}: {reason}", bug.id));
        }
    }
    if missed.is_empty() {
        return ExitCode::SUCCESS;
    }
    eprintln!("not as its class asks: {}", missed.join(", "));
    ExitCode::FAILURE
}

fn measured(registry: &[Box<dyn AnyScenario>], bug: &Bug) -> Measured {
    let scenario = home(registry, bug);
    let campaigns = match bug.class {
        Class::E | Class::M => 30,
        Class::H | Class::V => 3,
        Class::Control => 1,
    };
    let power = measure(scenario, bug, campaigns);
    let small = power.finding.as_ref().and_then(|found| {
        let source = CaseSource::Finding(found, found.seed.into());
        let counterexample =
            scenario.counterexample(source, &narrow(bug), Some(&Effort::default())).ok()??;
        let replay = scenario
            .replay(Path::new(bug.id), &counterexample.repro, ReplayOptions::default())
            .ok()?;
        let (calls, faults) = counterexample.after;
        let counted = oracle::faults(bug.protocol, &counterexample.repro, &replay.events);
        Some(Small { calls, faults, counted })
    });
    let found = !matches!(bug.class, Class::V | Class::Control) && power.hits > 0;
    let alone =
        found.then(|| alone(scenario, bug, &power, bug.class.budget().max(2_000))).flatten();
    Measured { power, small, alone }
}

fn line(bug: &Bug, Measured { power, small, alone }: &Measured) -> String {
    let head = format!("| {} | `{}` | {}", bug.id, bug.scenario, bug.class.name());
    let faults = match (small, oracle::fewest(bug)) {
        (Some(small), Some(fewest)) => format!("{} by {fewest}", small.counted),
        _ => "–".to_owned(),
    };
    let by: Vec<String> = power
        .by
        .iter()
        .map(|(signature, times)| match signature {
            _ if is_of(bug.expected, signature) => format!("{signature} {times}"),
            _ if is_of(bug.also, signature) => format!("*also* {signature} {times}"),
            _ => format!("({signature} {times})"),
        })
        .collect();
    let one_in = power.one_in().map_or("–".to_owned(), |one_in| {
        let measured = class_of(one_in);
        let moved = power.hits >= 3 && measured != bug.class;
        if moved { format!("{one_in}: {}", measured.name()) } else { one_in.to_string() }
    });
    let small = small
        .as_ref()
        .map_or("–".to_owned(), |small| format!("{} + {}", small.calls, small.faults));
    let found = match bug.class {
        Class::Control if power.hits == 0 => "green".to_owned(),
        Class::V if power.hits == 0 => "saved case".to_owned(),
        _ if power.also == 0 => format!("{} of {}", power.found, power.campaigns),
        _ => format!("{} + {} of {}", power.found, power.also, power.campaigns),
    };
    let unmet = if power.suffices(bug.class) { "" } else { " **unmet**" };
    let by = by.join(" · ");
    let alone = alone.as_deref().unwrap_or("–");
    format!("{head} | {one_in} | {found}{unmet} | {by} | {alone} | {small} | {faults} |\n")
}
