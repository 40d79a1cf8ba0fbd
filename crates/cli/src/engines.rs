//! Where cases run: the engines that `--engine` and repros name. madsim knows the built-in
//! scenarios alone.

use crate::exit::{self, Failure};
use crate::{on_demand, proposal, repros};
#[cfg(feature = "built-in")]
use crate::{sources, sources::Source, watch};
#[cfg(feature = "built-in")]
use engine_madsim::{Madsim, Profile, StartError};
use explorer::engine::{REAL, REAL_KINDS};
#[cfg(feature = "real")]
use explorer::real::Real;
use explorer::repro::Header;
use explorer::{AnyScenario, Engine, Outcome, Record};
use std::sync::{Arc, Mutex, PoisonError};
use world::{Faults, Mutant};

/// The engine that the scenarios of this process have brought with them.
static BROUGHT: Mutex<Option<Arc<dyn Engine>>> = Mutex::new(None);

pub(crate) fn bring(engine: Option<Arc<dyn Engine>>) {
    *BROUGHT.lock().unwrap_or_else(PoisonError::into_inner) = engine;
}

fn brought() -> Option<Arc<dyn Engine>> {
    BROUGHT.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// An engine's name, what it runs, and the kinds of faults that it has.
type Entry = (&'static str, &'static str, Faults);

/// Every engine.
pub(crate) fn engines() -> Vec<Entry> {
    [vec![("heap", "a fast simulation of the protocol alone", Faults::ALL)], others()].concat()
}

/// Whether there is an engine of that name beside the heap engine.
pub(crate) fn is_another(name: &str) -> bool {
    others().iter().any(|(other, ..)| *other == name)
}

/// The engine of that name; the heap engine, which needs no starting, is none and has none. If none
/// is named, it is the one that the scenarios have brought: they run nowhere else. What must be
/// built is built for these scenarios alone, or for all if there are none.
pub(crate) fn named(
    name: Option<&str>,
    only: &[&dyn AnyScenario],
) -> Result<Option<Arc<dyn Engine>>, Failure> {
    let name = match name {
        None => return Ok(brought()),
        Some("heap") => return Ok(None),
        Some(name) => name,
    };
    start(name, only)?.map(Some).ok_or_else(|| {
        let names: Vec<String> = engines().iter().map(|(name, ..)| format!("{name:?}")).collect();
        let nearest = proposal(engines().iter().map(|(name, ..)| *name), name);
        let names = names.join(", ");
        Failure::usage(format!("no engine {name:?}{nearest}; the engines are {names}"))
    })
}

/// The engine that a saved case names, with what it needs in this process.
pub(crate) fn for_case(
    scenario: &dyn AnyScenario,
    header: &Header,
    text: &str,
) -> Result<Option<Arc<dyn Engine>>, Failure> {
    let (name, mutant) = (header.engine.as_deref(), repros::mutant(text));
    // Other engines have no planted bugs but the generic ones: none need be started to say so.
    if matches!(mutant, Some(Mutant::Own(_)))
        && let Some((name, _, kinds)) =
            others().into_iter().find(|(other, ..)| Some(*other) == name)
    {
        return Ok(Some(Arc::new(Unstarted { name, kinds })));
    }
    on_demand::demand(&[scenario], mutant.as_ref(), name)?;
    // It is the file that names it.
    named(name, &[scenario]).map_err(|failure| match failure.code {
        exit::USAGE => Failure::bad_input(failure.message),
        _ => failure,
    })
}

/// An engine that has nothing to run.
#[derive(Debug)]
struct Unstarted {
    name: &'static str,
    kinds: Faults,
}

impl Engine for Unstarted {
    fn name(&self) -> &'static str {
        self.name
    }

    fn kinds(&self) -> Faults {
        self.kinds
    }

    fn is_deterministic(&self) -> bool {
        true
    }

    fn judge(&self, scenario: &str, _: &str, _: bool) -> (Outcome, Record) {
        (Outcome::violated("engine", "not started", scenario), Record::default())
    }
}

/// Those beside the heap engine, whether or not they are in this build.
fn others() -> Vec<Entry> {
    #[cfg(feature = "built-in")]
    let simulated = Profile::ALL.map(|profile| (profile.name(), profile.about(), profile.kinds()));
    #[cfg(not(feature = "built-in"))]
    let simulated = [];
    let real = (REAL, "processes over TCP and files, on this machine", REAL_KINDS);
    simulated.into_iter().chain([real]).collect()
}

fn start(name: &str, only: &[&dyn AnyScenario]) -> Result<Option<Arc<dyn Engine>>, Failure> {
    if let Some(engine) = brought().filter(|engine| engine.name() == name) {
        return Ok(Some(engine));
    }
    #[cfg(any(feature = "built-in", feature = "real"))]
    let program = || {
        let program = std::env::current_exe();
        program.map_err(|error| Failure::ours(format!("cannot find this program: {error}")))
    };
    #[cfg(feature = "real")]
    if name == REAL {
        return Ok(Some(Arc::new(Real::new(program()?, std::env::temp_dir()))));
    }
    #[cfg(feature = "built-in")]
    if let Some(profile) = Profile::ALL.into_iter().find(|profile| profile.name() == name) {
        let program = program()?;
        // Where they cannot be fetched, a worker may have been installed beside this program.
        let sources = sources::fetched();
        let only = (!only.is_empty()).then(|| on_demand::names(only));
        let only = only.as_deref();
        let engine =
            watch::building("the worker of the madsim engine", || match Source::published() {
                Some(source) => Madsim::start_published(profile, &source.to_string(), only),
                None => Madsim::start_beside(profile, &program, only),
            });
        return engine.map(Some).map_err(|error| match error {
            StartError::NoWorker { .. } | StartError::NoSources(_) => {
                sources.err().unwrap_or_else(|| Failure::file(error.to_string()))
            }
            _ => Failure::ours(error.to_string()),
        });
    }
    let _ = (name, only);
    Ok(None)
}
