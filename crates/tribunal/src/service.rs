//! Tests your own async service under faults.
//!
//! Write a state machine as a [`Node`](crate::node::Node). A service that uses tokio's sockets and
//! tasks can be tested unchanged:
//!
//! ```no_run
//! use std::collections::BTreeSet;
//! use tribunal::service::prelude::*;
//! # use std::{io, net::SocketAddr, path::PathBuf};
//! # async fn serve(_: SocketAddr, _: PathBuf) -> io::Result<()> { Ok(()) }
//! # async fn ask(_: SocketAddr) -> io::Result<u32> { Ok(0) }
//!
//! #[tribunal::test(seeds = 200, faults = "crash,cut,pause")]
//! async fn no_ticket_is_given_twice(trial: Trial) -> Verdict {
//!     let machine = trial.node("tickets"); // crashes, and starts again
//!     let folder = machine.folder(); // what survives that
//!     machine.serve(move |address| serve(address, folder.clone()));
//!
//!     // Three clients. An error is an unknown outcome: `?` says so.
//!     let next = async |client: Client, _| Ok::<_, Failure>(ask(client.server).await?);
//!     let history = trial.clients(3, || Just("next".to_owned()), next).await;
//!     trial.heal().await;
//!
//!     let mut given = BTreeSet::new();
//!     for operation in history.operations() {
//!         if let Outcome::Ok(number) = operation.outcome
//!             && !given.insert(*number)
//!         {
//!             return Verdict::violated("tickets", "given twice", format!("number {number}"));
//!         }
//!     }
//!     Verdict::Holds
//! }
//! ```
//!
//! A body that starts no clients is [its own client](Trial::client). A function without arguments
//! needs no machines either, so the attribute can replace `#[test]` or `#[tokio::test]`:
//!
//! ```no_run
//! #[tribunal::test]
//! fn a_thread_answers() {
//!     assert_eq!(std::thread::spawn(|| 1).join().ok(), Some(1));
//! }
//! ```
//!
//! The compiler checks the names of the faults:
//!
//! ```compile_fail
//! #[tribunal::test(faults = "crash,pase")]
//! async fn misspelt(_: tribunal::Trial) {}
//! ```
//!
//! A failed assertion is a finding too. So is a node that panics or exits, and a test body that is
//! stuck. A run that reaches a limit of the harness, such as its real time, is unknown.
//!
//! tokio, axum, hyper, reqwest and embedded databases run unchanged. In a trial, a simulated kernel
//! answers the system calls for time, randomness, sockets, files and threads from the case's seed.
//! `docs/reference/configuration.md` in Tribunal's repository lists the options, and
//! `docs/reference/simulation.md` what is not simulated.
//!
//! Each case runs in its own process. A failing one is shrunk, saved below `tests/repros`, and run
//! first from then on. `tribunal replay`, `view` and `shrink` accept its file. `TRIBUNAL_SEED=0x…`
//! runs one case and shows its nodes' output. `TRIBUNAL_SEEDS` sets the number of cases,
//! `TRIBUNAL_CAMPAIGN` selects other ones, `TRIBUNAL_BUDGET` sets a time limit, and `TRIBUNAL_JOBS`
//! limits how many run at once. `tribunal explore TEST` has flags for these.
//!
//! Below each verdict, the trial prints what it did not test.

pub use service::{Client, Ending, Failure, Judgement, KINDS, Machine, NOT_EXERCISED, Trial};
pub use service::{Container, Mount};
pub use service::{DiskModel, MemberChange, Options, Request, Script, keep_connection, sequence};

use explorer::subject::{Error, Subject};
use explorer::{Budget, CaseOptions, Engine, Expected, Verdict, signature};
use process_pool::test_program::Role;
use service::{Body, Limits, Service, Trials};
use std::future::Future;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use test_runner::Settings;
use world::Faults;

/// The names that the test of a service or a program usually needs.
// `crate::prelude` cannot have them: `Client`, `Failure` and `Trial` would be ambiguous in released
// programs that also import their own with `*`.
pub mod prelude {
    pub use super::{Client, Failure, Machine, Request, Script, Trial, keep_connection, sequence};
    pub use crate::prelude::{Anomaly, History, Model, Outcome, Verdict, linearizable};
    pub use crate::prelude::{Deserialize, Just, Serialize, Strategy, any, prop_oneof};
}

/// A test program of a package.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Target {
    /// The library's unit tests.
    Library,
    /// A binary's unit tests.
    Binary(&'static str),
    /// An integration test, by its crate's name.
    Test(&'static str),
}

/// The settings that `#[tribunal::test]` collects, besides its [`Options`].
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Test {
    /// The test's path, starting with the crate's name.
    pub name: &'static str,
    /// The package's name.
    pub package: &'static str,
    /// The package's folder.
    pub manifest: &'static str,
    /// The test program that contains it.
    pub target: Target,
    /// The number of cases to run.
    pub seeds: u64,
    /// The maximum number of calls in a case.
    pub calls: u16,
    /// The wall-clock time limit of a case, in seconds.
    pub deadline_s: u64,
    /// The kinds of faults, separated by commas. Empty selects the default kinds.
    pub faults: &'static str,
    /// The package features that it needs, separated by commas.
    pub features: &'static str,
    /// The folder for its repros, relative to the package.
    pub repros: &'static str,
    /// Whether the test expects a violation.
    pub violated: bool,
    /// Whether to shrink a failing case.
    pub shrink: bool,
}

/// Identifies the test program that is being compiled, from cargo's environment variables.
#[doc(hidden)]
pub const fn target(
    crate_name: &'static str,
    binary: Option<&'static str>,
    scratch: Option<&'static str>,
) -> Target {
    match (scratch, binary) {
        // Cargo sets `CARGO_TARGET_TMPDIR` only for integration tests.
        (Some(_), _) => Target::Test(crate_name),
        (None, Some(binary)) => Target::Binary(binary),
        (None, None) => Target::Library,
    }
}

/// Runs a test. It starts the test program again to run the trial, and reports the result. In that
/// second process, it runs the trial itself.
///
/// # Panics
/// If the trial cannot run, or its verdict is not the expected one.
#[doc(hidden)]
#[track_caller]
pub fn test<F, Fut>(test: &Test, body: F)
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    test_with(test, &Options::default(), body);
}

/// Like [`test()`], with further settings.
///
/// # Panics
/// If the trial cannot run, or its verdict is not the expected one.
#[doc(hidden)]
#[track_caller]
pub fn test_with<F, Fut>(test: &Test, options: &Options, body: F)
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    test_runner::conclude(tell_with(test, options, body));
}

/// Like [`test()`], but returns the report as text.
///
/// # Errors
/// The report, if the trial cannot run or its verdict is not the expected one.
#[doc(hidden)]
pub fn tell<F, Fut>(test: &Test, body: F) -> Result<String, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    tell_with(test, &Options::default(), body)
}

/// Like [`tell`], with further settings.
///
/// # Errors
/// The report, if the trial cannot run or its verdict is not the expected one.
#[doc(hidden)]
pub fn tell_with<F, Fut>(test: &Test, options: &Options, body: F) -> Result<String, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let erased = |trial| -> Pin<Box<dyn Future<Output = Verdict> + '_>> {
        let body = &body;
        Box::pin(async move { body(trial).await.verdict() })
    };
    run(test, options, &erased)
}

fn run<'a>(test: &'a Test, options: &'a Options, body: Body<'a>) -> Result<String, String> {
    if Role::current().is_some() {
        service::configure(*options);
    }
    let checked = service::supported().and_then(|()| service::kinds(test.faults));
    checked.map_err(|why| format!("{}: {why}", test.name))?;
    test_runner::run(&ServiceTest { test, options, body })
}

struct ServiceTest<'a> {
    test: &'a Test,
    options: &'a Options,
    body: Body<'a>,
}

impl ServiceTest<'_> {
    /// Returns the service that the test declares, and the engine for its cases. The `chosen` kinds
    /// of faults replace those of the test.
    fn declare(
        &self,
        loud: bool,
        chosen: Option<Faults>,
    ) -> Result<(Service, Arc<dyn Engine>), Error> {
        let Self { test, body, .. } = *self;
        let strace = test_runner::overrides::strace();
        let deadline = Duration::from_secs(test.deadline_s);
        let limits = Limits { deadline, loud, strace, unlisted_faults: None };
        let (mut service, engine) = service::campaign(test.name, body, limits)?;
        let listed = service::kinds(test.faults).map_err(Error::NotStarted)?;
        let listed = (!test.faults.trim().is_empty()).then_some(listed);
        let refuse = |why| Error::Unsupported(format!("{}: {why}", test.name));
        service.set_faults(chosen.or(listed)).map_err(refuse)?;
        if chosen.is_none() {
            service.imply_replacements();
        }
        service.calls = test.calls;
        if test.violated {
            service.expected = Expected::Violated;
        }
        Ok((service, engine))
    }
}

impl test_runner::Test for ServiceTest<'_> {
    fn name(&self) -> &str {
        self.test.name
    }

    #[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
    fn settings(&self) -> Settings {
        let Test { seeds, violated, shrink, manifest, repros, .. } = *self.test;
        let except =
            self.options.ignore.iter().map(|(pattern, text)| signature::pattern(pattern, text));
        let budget = Budget { except: except.collect(), ..Budget::seeds(seeds) };
        Settings {
            budget: test_runner::overrides::apply(budget, !violated),
            expects_pass: !violated,
            expected: self.options.expected.map(str::to_owned),
            shrinks: shrink,
            seed: std::env::var("TRIBUNAL_SEED").ok(),
            saved: Path::new(manifest).join(repros),
            package: Some(manifest.into()),
        }
    }

    fn with_subject(
        &self,
        budget: Budget,
        loud: bool,
        work: &mut dyn FnMut(&dyn Subject, Budget),
    ) -> Result<(), Error> {
        if let Some(kind) =
            budget.narrow.faults.and_then(|faults| faults.without(service::ALL_KINDS).all().next())
        {
            return Err(Error::Unsupported(format!(
                "the fault {kind} is not available for a service"
            )));
        }
        let (service, engine) = self.declare(loud, budget.narrow.faults)?;
        let narrow = CaseOptions { engine: Some(engine), ..budget.narrow };
        work(&Trials::new(&service, narrow.clone()), Budget { narrow, ..budget });
        Ok(())
    }

    fn serve_cases(&self) -> io::Result<()> {
        service::answer(self.body)
    }

    fn debug(&self, path: &Path) -> Result<Verdict, String> {
        service::run_in_process(self.test.name, self.body, path)
    }

    /// The command has a whole command line, and expects its output on standard input's descriptor.
    #[cfg(feature = "cli")]
    fn legacy_command(&self, command: &str) -> Result<u8, String> {
        #[derive(explorer::serde::Deserialize)]
        #[serde(crate = "explorer::serde")]
        struct Command {
            words: Vec<String>,
            here: std::path::PathBuf,
        }
        let Command { words, here } =
            serde_json::from_str(command).map_err(|error| error.to_string())?;
        let (service, engine) = self.declare(false, None).map_err(|error| error.to_string())?;
        let ready =
            std::env::set_current_dir(here).and_then(|()| process_pool::child::print_to_stdin());
        ready.map_err(|error| error.to_string())?;
        Ok(cli::run_on(engine, &vec![Box::new(service)], words.into_iter().map(Into::into)))
    }

    #[cfg(not(feature = "cli"))]
    fn legacy_command(&self, _: &str) -> Result<u8, String> {
        Err("this command line is older than the package's Tribunal: update it".into())
    }

    fn exit(&self) -> fn(i32) -> ! {
        service::exit
    }
}
