//! Builds slow parts only when a command needs them. Planted bugs and real processes take minutes
//! to compile. For these, the command line rebuilds itself for the named scenarios and runs the new
//! program. The clients of real servers are built the same way, in a separate program.

use crate::{Failure, engines};
use explorer::AnyScenario;
use explorer::engine::REAL;
#[cfg(not(feature = "built-in"))]
use std::convert::Infallible;
use world::Mutant;

/// What a command needs beside the scenarios.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Part {
    /// Nodes as processes: `serve`, and the engine `real`.
    Real,
    /// The copies with planted bugs.
    Copies,
    /// The client of this real server, by its feature of the package `observe`.
    #[cfg(feature = "built-in")]
    Client(&'static str),
}

impl Part {
    /// The feature that has it.
    fn feature(self) -> &'static str {
        match self {
            Self::Real => "real",
            Self::Copies => "copies",
            #[cfg(feature = "built-in")]
            Self::Client(server) => server,
        }
    }

    fn about(self) -> &'static str {
        match self {
            Self::Real => "support for real processes",
            Self::Copies => "the planted bugs",
            #[cfg(feature = "built-in")]
            Self::Client(_) => "the client of a real server",
        }
    }
}

/// Sees to it that this process can run cases of these scenarios with that bug, on that engine.
/// Where it cannot, it goes on as one that can, with the same arguments.
///
/// # Errors
/// When there is none and none can be built.
pub(crate) fn demand(
    scenarios: &[&dyn AnyScenario],
    mutant: Option<&Mutant>,
    engine: Option<&str>,
) -> Result<(), Failure> {
    let own = match mutant {
        Some(Mutant::Own(id)) => Some(id),
        _ => None,
    };
    // Other engines have no copies, and say so before they run anything.
    if own.is_some() && engine.is_some_and(engines::is_another) {
        return Ok(());
    }
    let is_known = |id: &str, scenario: &&dyn AnyScenario| {
        scenario.mutants().iter().any(|(known, _)| *known == id) && !scenario.is_built(id)
    };
    if own.is_some_and(|id| scenarios.iter().any(|scenario| is_known(id, scenario))) {
        go_on_with(Part::Copies, scenarios)?;
    }
    if engine == Some(REAL) && !cfg!(feature = "real") {
        go_on_with(Part::Real, scenarios)?;
    }
    Ok(())
}

#[cfg(not(feature = "built-in"))]
pub(crate) fn go_on_with(part: Part, _: &[&dyn AnyScenario]) -> Result<Infallible, Failure> {
    let (feature, about) = (part.feature(), part.about());
    Err(Failure::usage(format!(
        "{about}: not in this build; enable the feature {feature:?} of the crate tribunal"
    )))
}

#[cfg(feature = "built-in")]
pub(crate) use built_in::{go_on_with, names};

#[cfg(feature = "built-in")]
mod built_in {
    use super::Part;
    use crate::{Failure, sources, sources::Source, watch};
    use explorer::AnyScenario;
    use std::convert::Infallible;
    use std::ffi::OsStr;
    use std::os::unix::process::CommandExt as _;
    use std::path::{Path, PathBuf};
    use std::process::Command;
    use worker::package::Program;
    use worker::{BuildError, kept};

    /// The program's name, and that of the feature that it needs.
    const PROGRAM: &str = "tribunal-on-demand";

    impl Part {
        /// The program that has it, and the features with which that is built.
        fn program(self) -> (&'static str, String) {
            let feature = self.feature();
            match self {
                Self::Client(_) => ("tribunal-observe", format!("observe/{feature}")),
                _ => (PROGRAM, format!("{0}/on-demand,{0}/{feature}", env!("CARGO_PKG_NAME"))),
            }
        }
    }

    /// Becomes the same command line with that in it, for these scenarios.
    ///
    /// # Errors
    /// When it cannot be built or started: otherwise there is no return.
    pub(crate) fn go_on_with(
        part: Part,
        scenarios: &[&dyn AnyScenario],
    ) -> Result<Infallible, Failure> {
        let only = names(scenarios);
        let what = match part {
            Part::Client(server) => format!("{}, {server}", part.about()),
            _ => format!("{} for {only}", part.about()),
        };
        let program = watch::building(&what, || built(part, &only, &what))?;
        // It goes on under the name by which this one was called: lines to paste begin with that.
        let mut words = std::env::args_os();
        let name = words.next().unwrap_or_else(|| (&program).into());
        let error = Command::new(&program).arg0(name).args(words).exec();
        Err(Failure::ours(format!("cannot start {}: {error}", program.display())))
    }

    /// The scenarios that a build is for, with commas between them. Tests of several scenarios say
    /// for which, so that they share one.
    #[expect(clippy::disallowed_methods, reason = "the command line may read the environment")]
    pub(crate) fn names(scenarios: &[&dyn AnyScenario]) -> String {
        let names = || scenarios.iter().map(|scenario| scenario.name()).collect::<Vec<_>>();
        std::env::var(kept::ONLY).unwrap_or_else(|_| names().join(","))
    }

    fn built(part: Part, only: &str, what: &str) -> Result<PathBuf, Failure> {
        let Place { root, target, profile, arguments } = match Source::published() {
            Some(source) => Place::package(part, &source)?,
            None => Place::workspace(part)?,
        };
        let mut cargo = Command::new(env!("CARGO"));
        cargo
            .current_dir(&root)
            .args(["build", "--quiet", "--profile", &profile])
            .args(arguments)
            .arg("--target-dir")
            .arg(&target);
        let name = format!("{profile}-{}", part.feature());
        kept::built(&mut cargo, &target.join(PROGRAM), &name, only).map_err(|error| match error {
            BuildError::Folder { .. } => Failure::file(error.to_string()),
            _ => Failure::ours(format!("{what} cannot be built: {error}")),
        })
    }

    /// Where a program is built, and how.
    struct Place {
        root: PathBuf,
        target: PathBuf,
        profile: String,
        arguments: Vec<String>,
    }

    impl Place {
        /// The workspace of this program, as that is built otherwise: then nothing that is there is
        /// built again.
        fn workspace(part: Part) -> Result<Self, Failure> {
            sources::fetched()?;
            let here = Path::new(env!("CARGO_MANIFEST_DIR"));
            let root = here.join("../..").canonicalize().ok();
            let root = root.filter(|root| root.join("Cargo.lock").is_file()).ok_or_else(|| {
                let (about, shown) = (part.about(), here.display());
                Failure::file(format!(
                    "cannot build {about}: Tribunal's sources are no longer at {shown}"
                ))
            })?;
            let (target, profile) = surroundings(&root);
            let (program, features) = part.program();
            let arguments = ["--locked", "--bin", program, "--features", &features];
            Ok(Self { root, target, profile, arguments: arguments.map(str::to_owned).into() })
        }

        /// A package around a published crate.
        fn package(part: Part, source: &Source) -> Result<Self, Failure> {
            let feature = &[part.feature()];
            let root = match part {
                Part::Client(_) => Program {
                    name: part.program().0,
                    main: "observe::program()",
                    crates: &[("observe", feature)],
                },
                _ => Program {
                    name: part.program().0,
                    main: "cli::run(registry::all())",
                    crates: &[("cli", feature), ("registry", &["subset"])],
                },
            };
            let root = root.write(&source.to_string()).map_err(|error| {
                Failure::file(format!("{}: its package cannot be written: {error}", part.about()))
            })?;
            let (target, profile) = (root.join("target"), "release".to_owned());
            Ok(Self { root, target, profile, arguments: Vec::new() })
        }
    }

    /// Where this program was built and how; for an installed one, where the next would be.
    fn surroundings(root: &Path) -> (PathBuf, String) {
        let program = std::env::current_exe().unwrap_or_default();
        let target = program.ancestors().find(|folder| folder.join("CACHEDIR.TAG").is_file());
        let Some(target) = target else { return (root.join("target"), "release".to_owned()) };
        let below = program.strip_prefix(target).unwrap_or(&program);
        let mut names = below.iter().filter_map(OsStr::to_str);
        let profile = match names.next() {
            None | Some("debug") => "dev",
            // One that was built on demand begins with its profile.
            Some(PROGRAM) => names.next().and_then(|name| name.split('-').next()).unwrap_or("dev"),
            Some(profile) => profile,
        };
        (target.to_owned(), profile.to_owned())
    }
}
