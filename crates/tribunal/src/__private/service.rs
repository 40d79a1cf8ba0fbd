//! Runs the test of a service or a program.

use super::attribute::Attribute;
use explorer::subject::{Error, Subject};
use explorer::{Budget, Expected, Verdict, signature};
use process_pool::test_program::Role;
use service::{Body, Judgement, Limits, Test, Trial};
use std::future::Future;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;
use test_runner::Settings;

/// Runs a test, and returns its report. It starts the test program again to run the trial. In that
/// second process, it runs the trial itself.
///
/// # Errors
/// The report, if the trial cannot run or its verdict is not the expected one.
pub fn run_trial<F, Fut>(attribute: &Attribute, body: F) -> Result<String, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let erased = |trial: Trial| -> Pin<Box<dyn Future<Output = Verdict> + '_>> {
        let body = &body;
        Box::pin(async move {
            let verdict = async { body(trial.clone()).await.verdict() };
            service::trial::watch_assertions(&trial, verdict).await
        })
    };
    let call: fn(&F, Trial) -> Fut = |body, trial| body(trial);
    run(attribute, &erased, &[call as *const (), Fut::poll as *const ()])
}

/// `code` has the functions that run the body.
fn run(attribute: &Attribute, body: Body<'_>, code: &[*const ()]) -> Result<String, String> {
    let test = attribute.test();
    if Role::current().is_some() {
        service::prepare_process(&test, Path::new(attribute.manifest), code)?;
    }
    service::supported().map_err(|why| format!("{}: {why}", test.name))?;
    test_runner::run(&ServiceTest { attribute: *attribute, test, body })
}

struct ServiceTest<'a> {
    attribute: Attribute,
    test: Test,
    body: Body<'a>,
}

impl test_runner::Test for ServiceTest<'_> {
    fn name(&self) -> &str {
        &self.test.name
    }

    #[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
    fn settings(&self) -> Settings {
        let Attribute { seeds, violated, shrink, manifest, repros, .. } = self.attribute;
        let except =
            self.attribute.ignore.iter().map(|(pattern, text)| signature::pattern(pattern, text));
        let budget = Budget { except: except.collect(), ..Budget::seeds(seeds) };
        Settings {
            budget: test_runner::overrides::apply(budget, !violated),
            expects_pass: !violated,
            expected: self.attribute.expected.map(str::to_owned),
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

        let Attribute { name, deadline_s, faults, calls, violated, .. } = self.attribute;
        let strace = test_runner::overrides::strace();
        let deadline = Duration::from_secs(deadline_s);
        let limits = Limits { deadline, loud, strace, unlisted_faults: None };
        let (mut service, engine) = service::start(&self.test, self.body, limits, None, None)?;

        let refuse = |why| Error::Unsupported(format!("{name}: {why}"));
        service.choose_faults(faults, budget.narrow.faults).map_err(refuse)?;
        service.calls = calls;
        if violated {
            service.expected = Expected::Violated;
        }
        service::search(service, &engine, budget, work);
        Ok(())
    }

    fn serve_cases(&self) -> io::Result<()> {
        service::answer(&self.test, self.body)
    }

    fn debug(&self, path: &Path) -> Result<Verdict, String> {
        service::run_in_process(&self.test, self.body, path)
    }

    fn exit(&self) -> fn(i32) -> ! {
        service::exit
    }
}
