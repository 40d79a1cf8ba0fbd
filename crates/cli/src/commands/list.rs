//! `tribunal list`: what can be named on the command line.

use crate::exit::{self, Failure};
use crate::resolve::engines::engines;
use crate::resolve::scenarios::Registry;
use crate::terminal::print::say;
use crate::terminal::width::{entry, fit};
use clap::Args;
use explorer::Expected;
use explorer::engine::REAL;
use node::MutationKind;
use world::{FaultKind, Faults};

/// Show scenarios, planted bugs (mutants), engines and kinds of faults
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal list\n  tribunal list --names")]
pub(crate) struct Arguments {
    /// Print only the scenarios' names, one per line
    #[arg(long)]
    names: bool,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    if arguments.names {
        for scenario in registry {
            say(scenario.name())?;
        }
        return Ok(exit::HOLDS);
    }
    say("scenarios")?;
    for scenario in registry {
        let shape = scenario.shape();
        let expected = match shape.expected {
            // On the heap engine alone.
            Expected::Holds if shape.synchronous => "bounded",
            Expected::Holds => "holds",
            Expected::Violated => "exhibit",
        };
        say(entry(&format!("  {:<40} {expected:<8}", scenario.name()), &scenario.about()))?;
    }
    let columns = "how rare it is, the checker that must find it, what is wrong";
    say(fit(&format!("\nplanted bugs (mutants) of one scenario: {columns}")))?;
    say(fit("  E: at least 1 case in 20 finds it; M: 1 in 500; H: 1 in 20,000; V: fewer"))?;
    for scenario in registry {
        let mutants = scenario.mutants();
        if !mutants.is_empty() {
            say(format!("  of {}", scenario.name()))?;
        }
        for (id, about) in mutants {
            say(entry(&format!("    {id:<24}"), about))?;
        }
    }
    let confined = "NAME(Variant) plants one for a single kind of record, message or timer";
    say(fit(&format!("\nplanted bugs (mutants) of any scenario; {confined}")))?;
    for kind in MutationKind::ALL {
        say(entry(&format!("  {:<40}", kind.name()), kind.describe()))?;
    }
    say("\nengines")?;
    for (name, about, kinds) in engines() {
        let here = match name == REAL && cfg!(not(any(feature = "real", feature = "built-in"))) {
            true => "; not in this build: enable the feature \"real\" of the crate tribunal",
            false => "",
        };
        say(entry(&format!("  {name:<40}"), &format!("{about}; {}{here}", has(kinds))))?;
    }
    say("\nkinds of faults")?;
    for kind in FaultKind::ALL {
        say(entry(&format!("  {:<40}", kind.name()), kind.describe()))?;
    }
    Ok(exit::HOLDS)
}

/// The kinds that an engine has, in words.
fn has(kinds: Faults) -> String {
    let missing: Vec<&str> = Faults::ALL.without(kinds).iter().map(FaultKind::name).collect();
    match missing.is_empty() {
        true => "every kind of fault".to_owned(),
        false => format!("every kind of fault but {}", missing.join(", ")),
    }
}
