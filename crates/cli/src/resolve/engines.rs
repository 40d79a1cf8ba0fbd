//! Starts the engine that `--engine` or a repro names.

use crate::exit::{self, Failure};
use crate::resolve::rebuild::{self, Part};
use crate::resolve::repros;
use crate::terminal::progress;
use engine_madsim::{Madsim, Profile};
use explorer::engine::{REAL, REAL_KINDS};
#[cfg(all(feature = "real", not(madsim)))]
use explorer::engines::real::Real;
use explorer::repro::Header;
use explorer::simulator::{AnyCase, Erased};
use explorer::{AnyScenario, Engine, Outcome, Record};
use html_report::hints::suggestion;
use process_pool::build::{OwnProgram, Source};
use std::sync::Arc;
use world::{Faults, Mutant};

/// An engine that the user can name.
pub(crate) struct Entry {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    /// The kinds of faults that it supports.
    pub(crate) kinds: Faults,
}

/// Lists every engine.
pub(crate) fn engines() -> Vec<Entry> {
    let heap = Entry {
        name: "heap",
        about: "a fast simulation of the protocol alone",
        kinds: Faults::ALL,
    };
    [heap].into_iter().chain(non_heap()).collect()
}

/// Returns whether `name` is a known engine other than `heap`.
pub(crate) fn is_non_heap(name: &str) -> bool {
    non_heap().iter().any(|engine| engine.name == name)
}

/// Starts the named engine. `None` stands for the heap engine, which is the default.
///
/// If the engine's worker program must be built, it includes the scenarios in `only`, or all
/// scenarios if `only` is empty.
pub(crate) fn open(
    name: Option<&str>,
    only: &[&dyn AnyScenario],
) -> Result<Option<Arc<dyn Engine>>, Failure> {
    let name = match name {
        None | Some("heap") => return Ok(None),
        Some(name) => name,
    };
    start(name, only)?.map(Some).ok_or_else(|| {
        let names: Vec<String> =
            engines().iter().map(|engine| format!("{:?}", engine.name)).collect();
        let nearest = suggestion(engines().iter().map(|engine| engine.name), name);
        let names = names.join(", ");
        Failure::usage(format!("no engine {name:?}{nearest}; the engines are {names}"))
    })
}

/// Starts the engine that a saved case names, first building any part that this program lacks.
pub(crate) fn for_case(
    scenario: &dyn AnyScenario,
    header: &Header,
    text: &str,
) -> Result<Option<Arc<dyn Engine>>, Failure> {
    let name = header.engine.as_deref();
    let mutant = repros::mutant(text);

    // Only the heap engine runs protocol-specific mutants. Do not start another engine just to have
    // it refuse the case.
    if matches!(mutant, Some(Mutant::Own(_)))
        && let Some(Entry { name, kinds, .. }) =
            non_heap().into_iter().find(|engine| Some(engine.name) == name)
    {
        return Ok(Some(Arc::new(Unstarted { name, kinds })));
    }

    prepare(&[scenario], mutant.as_ref(), name)?;
    // The name comes from the file, so an unknown engine is bad input and not a usage error.
    open(name, &[scenario]).map_err(|failure| match failure.code {
        exit::USAGE => Failure::bad_input(failure.message),
        _ => failure,
    })
}

/// Replaces this process with another build if this one cannot run `mutant` on `engine`.
pub(crate) fn prepare(
    scenarios: &[&dyn AnyScenario],
    mutant: Option<&Mutant>,
    engine: Option<&str>,
) -> Result<(), Failure> {
    if let Some(Mutant::Own(id)) = mutant {
        // Other engines refuse protocol-specific mutants, so there is nothing to build.
        if engine.is_some_and(is_non_heap) {
            return Ok(());
        }
        let is_missing = |scenario: &&dyn AnyScenario| {
            scenario.mutants().iter().any(|(known, _)| known == id) && !scenario.is_built(id)
        };
        if scenarios.iter().any(is_missing) {
            rebuild::reexec_with(Part::Copies, scenarios)?;
        }
    }
    if engine == Some(REAL) && !cfg!(all(feature = "real", not(madsim))) {
        rebuild::reexec_with(Part::Real, scenarios)?;
    }
    Ok(())
}

/// A placeholder for an engine, used for a case that is refused before it runs.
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

    fn judge(&self, scenario: &dyn Erased, _: &AnyCase, _: bool) -> (Outcome, Record) {
        let why = format!("{} cannot run {}", self.name, scenario.name());
        (Outcome::unknown(why), Record::default())
    }
}

/// Lists the engines other than `heap`, including `real` even if it is not built yet.
fn non_heap() -> Vec<Entry> {
    let simulated = Profile::ALL.map(|profile| Entry {
        name: profile.name(),
        about: profile.about(),
        kinds: profile.kinds(),
    });
    let real = Entry {
        name: REAL,
        about: "processes over TCP and files, on this machine",
        kinds: REAL_KINDS,
    };
    simulated.into_iter().chain([real]).collect()
}

/// Starts an engine other than `heap`. Returns `None` if no engine has this name.
fn start(name: &str, only: &[&dyn AnyScenario]) -> Result<Option<Arc<dyn Engine>>, Failure> {
    #[cfg(all(feature = "real", not(madsim)))]
    if name == REAL {
        return Ok(Some(Arc::new(Real::new(this_program()?, std::env::temp_dir()))));
    }

    let Some(profile) = Profile::ALL.into_iter().find(|profile| profile.name() == name) else {
        return Ok(None);
    };
    if cfg!(not(unix)) {
        return Err(Failure::usage(format!("madsim: unsupported on {}", std::env::consts::OS)));
    }

    let engine = match cfg!(feature = "built-in") {
        true => Madsim::start(profile, madsim_worker(only)?),
        false => Madsim::start_own(profile, own_madsim_worker()?),
    };
    Ok(Some(Arc::new(engine.map_err(|error| Failure::internal(error.to_string()))?)))
}

/// Rebuilds a user's program with `--cfg madsim`, unless it was already built with that flag.
fn own_madsim_worker() -> Result<std::path::PathBuf, Failure> {
    if cfg!(madsim) {
        return this_program();
    }
    let program = OwnProgram::find().map_err(|reason| {
        Failure::file(format!("madsim must build this program again: {reason}"))
    })?;
    let about = format!("{} with `--cfg madsim`", program.name);
    let built = program.build_with_madsim(&mut progress::build_logger(&about));
    built.map_err(|error| rebuild::failure(&about, &error))
}

pub(crate) fn this_program() -> Result<std::path::PathBuf, Failure> {
    let program = std::env::current_exe();
    program.map_err(|error| Failure::internal(format!("cannot find this program: {error}")))
}

/// Finds madsim's worker beside this program, as in the wheel, or builds it.
fn madsim_worker(only: &[&dyn AnyScenario]) -> Result<std::path::PathBuf, Failure> {
    const ABOUT: &str = "the madsim worker";
    let only = rebuild::names(only);
    let program = engine_madsim::program(only.as_deref());
    let installed = this_program()?.with_file_name(program.bin);
    // A published version never changes, so its worker cannot be out of date.
    if installed.is_file() && matches!(Source::own(), Ok(Source::Version(..))) {
        return Ok(installed);
    }

    match rebuild::build(&program, ABOUT) {
        Ok(built) => Ok(built),
        // This program is not in a cargo target directory, so assume that the worker beside it was
        // installed with it.
        Err(_) if installed.is_file() && process_pool::build::target_directory().is_none() => {
            Ok(installed)
        }
        Err(error @ process_pool::build::Error::Failed(_)) => Err(rebuild::failure(ABOUT, &error)),
        Err(error) => Err(Failure::file(format!(
            "cannot build {ABOUT}: {error}. To install one as {}, run this in a clone of version \
             {}: RUSTFLAGS='--cfg madsim' cargo install --locked --path crates/engine-madsim",
            installed.display(),
            env!("CARGO_PKG_VERSION"),
        ))),
    }
}
