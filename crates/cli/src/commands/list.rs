//! `tribunal list`: lists the names that other commands accept.

use crate::exit::{self, Failure};
use crate::resolve::engines::{Entry, engines};
use crate::resolve::scenarios::{Registry, find};
use crate::terminal::paste;
use crate::terminal::print::print_line;
use crate::terminal::width::{entry, wrap};
use clap::Args;
use explorer::engine::REAL;
use explorer::{AnyScenario, Expected};
use node::MutationKind;
use world::Faults;
use world::parts::{KIND_TABLE, KindRow, Usage, fault_word, fault_words};

/// The maximum number of scenario-specific mutants to list if no scenario is named. Above that,
/// only their count is printed.
const MAX_LISTED_BUGS: usize = 10;

/// Show scenarios, mutants, engines and kinds of faults
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal list\n  tribunal list two_phase_commit")]
pub(crate) struct Arguments {
    /// Show only this scenario, with its mutants
    #[arg(conflicts_with = "names")]
    scenario: Option<String>,
    /// Print only the scenarios' names, one per line
    #[arg(long)]
    names: bool,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    if arguments.names {
        for scenario in registry {
            print_line(scenario.name())?;
        }
        return Ok(exit::HOLDS);
    }

    if let Some(name) = &arguments.scenario {
        let scenario = find(registry, name)?;
        print_scenarios(&[scenario])?;
        print_own_bugs(&[scenario])?;
        print_generic_bugs()?;
        return Ok(exit::HOLDS);
    }

    let scenarios = Vec::from_iter(registry.iter().map(|scenario| &**scenario));
    print_scenarios(&scenarios)?;

    let bugs: usize = scenarios.iter().map(|scenario| scenario.mutants().len()).sum();
    if bugs <= MAX_LISTED_BUGS {
        print_own_bugs(&scenarios)?;
    } else {
        let command = paste::line(&["list", "NAME"]);
        let count = format!("{bugs} mutants belong to one scenario each");
        print_line(wrap(&format!("\n{count}; `{command}` shows a scenario's")))?;
    }

    print_generic_bugs()?;
    print_engines()?;
    print_fault_kinds()?;
    Ok(exit::HOLDS)
}

fn print_scenarios(scenarios: &[&dyn AnyScenario]) -> Result<(), Failure> {
    print_line("scenarios")?;
    for scenario in scenarios {
        let shape = scenario.shape();
        let expected = match shape.expected {
            // The scenario assumes bounded message delays, which only the heap engine guarantees.
            Expected::Holds if shape.synchronous => "bounded",
            Expected::Holds => "holds",
            Expected::Violated => "broken",
        };
        print_line(entry(&format!("  {:<40} {expected:<8}", scenario.name()), &scenario.about()))?;
    }
    Ok(())
}

fn print_own_bugs(scenarios: &[&dyn AnyScenario]) -> Result<(), Failure> {
    if scenarios.iter().all(|scenario| scenario.mutants().is_empty()) {
        return Ok(());
    }

    let columns = "rarity, the expected signature, the bug";
    print_line(wrap(&format!("\nmutants of one scenario: {columns}")))?;
    print_line(wrap(
        "  rarity E: at least 1 case in 20 finds it; M: 1 in 500; H: 1 in 20,000; V: fewer",
    ))?;
    for scenario in scenarios {
        let mutants = scenario.mutants();
        if !mutants.is_empty() {
            print_line(format!("  of {}", scenario.name()))?;
        }
        for (id, about) in mutants {
            print_line(entry(&format!("    {id:<24}"), about))?;
        }
    }
    Ok(())
}

fn print_generic_bugs() -> Result<(), Failure> {
    let variant_hint = "NAME(Variant) plants one for a single kind of record, message or timer";
    print_line(wrap(&format!("\nmutants of any scenario; {variant_hint}")))?;
    for kind in MutationKind::ALL {
        print_line(entry(&format!("  {:<40}", kind.name()), kind.describe()))?;
    }
    Ok(())
}

fn print_engines() -> Result<(), Failure> {
    print_line("\nengines")?;
    for Entry { name, about, kinds } in engines() {
        let availability =
            match name == REAL && cfg!(not(any(feature = "real", feature = "built-in"))) {
                true => "; not in this build: enable the feature \"real\" of the crate tribunal",
                false => "",
            };
        print_line(entry(
            &format!("  {name:<40}"),
            &format!("{about}; {}{availability}", describe_faults(kinds)),
        ))?;
    }
    Ok(())
}

fn print_fault_kinds() -> Result<(), Failure> {
    print_line("\nkinds of faults")?;
    for KindRow { kind, names, usage, description, .. } in KIND_TABLE {
        let scope = match usage {
            Usage::Never => "; only for protocols",
            _ if kind.only(Faults::ALL).is_empty() => "; only for services and systems",
            _ => "",
        };
        print_line(entry(
            &format!("  {:<40}", fault_word(names[0])),
            &format!("{description}{scope}"),
        ))?;
    }
    Ok(())
}

/// Describes the fault kinds that an engine supports.
fn describe_faults(kinds: Faults) -> String {
    match Faults::ALL.without(kinds) {
        Faults::NONE => "every kind of fault".to_owned(),
        missing => format!("every kind of fault except {}", fault_words(missing, ", ")),
    }
}
