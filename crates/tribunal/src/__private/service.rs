//! Runs the test of a service or a program.

use explorer::subject::{Error, Subject};
use explorer::{Budget, Expected, Verdict, signature};
use process_pool::test_program::Role;
use service::{Body, Judgement, Limits, Options, Processes, Service, Trial};
use std::future::Future;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use test_runner::Settings;
use world::Faults;

/// The settings that `#[tribunal::test]` collects, besides its [`Options`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Test {
    /// The test's path, starting with the crate's name.
    pub name: &'static str,
    /// The package's folder.
    pub manifest: &'static str,
    /// The number of cases to run.
    pub seeds: u64,
    /// The maximum number of calls in a case.
    pub calls: u16,
    /// The wall-clock time limit of a case, in seconds.
    pub deadline_s: u64,
    /// The kinds of faults, separated by commas. Empty selects the default kinds.
    pub faults: &'static str,
    /// The folder for its repros, relative to the package.
    pub repros: &'static str,
    /// Whether the test expects a violation.
    pub violated: bool,
    /// Whether to shrink a failing case.
    pub shrink: bool,
}

/// Runs a test, and returns its report. It starts the test program again to run the trial. In that
/// second process, it runs the trial itself.
///
/// # Errors
/// The report, if the trial cannot run or its verdict is not the expected one.
pub fn run_trial<F, Fut>(test: &Test, options: &Options, body: F) -> Result<String, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let erased = |trial: Trial| -> Pin<Box<dyn Future<Output = Verdict> + '_>> {
        let body = &body;
        Box::pin(async move {
            trial.watch_assertions(async { body(trial.clone()).await.verdict() }).await
        })
    };
    let call: fn(&F, Trial) -> Fut = |body, trial| body(trial);
    run(test, options, &erased, &[call as *const (), Fut::poll as *const ()])
}

/// `code` has the functions that run the body.
fn run<'a>(
    test: &'a Test,
    options: &'a Options,
    body: Body<'a>,
    code: &'a [*const ()],
) -> Result<String, String> {
    if Role::current().is_some() {
        service::configure(*options);
        service::prepare_process(test.name, Path::new(test.manifest), code)?;
    }
    service::supported().map_err(|why| format!("{}: {why}", test.name))?;
    test_runner::run(&ServiceTest { test, options, body })
}

struct ServiceTest<'a> {
    test: &'a Test,
    options: &'a Options,
    body: Body<'a>,
}

impl ServiceTest<'_> {
    /// Returns the service that the test declares, and the engine for its cases. If `loud`, the
    /// nodes' output is shown. The `chosen` kinds of faults replace those of the test.
    fn declare(
        &self,
        loud: bool,
        chosen: Option<Faults>,
    ) -> Result<(Service, Arc<Processes>), Error> {
        let Self { test, body, .. } = *self;
        let strace = test_runner::overrides::strace();
        let deadline = Duration::from_secs(test.deadline_s);
        let limits = Limits { deadline, loud, strace, unlisted_faults: None };
        let (mut service, engine) = service::start(test.name, body, limits, None, None)?;
        let refuse = |why| Error::Unsupported(format!("{}: {why}", test.name));
        service.choose_faults(test.faults, chosen).map_err(refuse)?;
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
            budget.narrow.faults.and_then(|faults| faults.without(service::ALL_KINDS).iter().next())
        {
            return Err(Error::Unsupported(format!(
                "the fault {kind} is not available for a service"
            )));
        }
        let (service, engine) = self.declare(loud, budget.narrow.faults)?;
        service::search(service, &engine, budget, work);
        Ok(())
    }

    fn serve_cases(&self) -> io::Result<()> {
        service::answer(self.body)
    }

    fn debug(&self, path: &Path) -> Result<Verdict, String> {
        service::run_in_process(self.test.name, self.body, path)
    }

    fn exit(&self) -> fn(i32) -> ! {
        service::exit
    }
}
