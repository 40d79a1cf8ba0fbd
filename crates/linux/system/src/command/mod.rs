//! The command of `tribunal test -- COMMAND` as a test of the runner.
//!
//! The command runs alone on one machine, and its exit status is the verdict. Unlike the programs
//! of a `tribunal.toml`, it was not written for Tribunal, so it keeps its directory, the real paths
//! of its files, and most of its [`environment`].

mod environment;
mod verdict;

use crate::config::secrets;
use crate::shell;
use explorer::subject::{Error, Subject};
use explorer::{Budget, Verdict};
use process_pool::command::TestCommand;
use service::driver::use_host_paths;
use service::{Limits, Machine, Service, Trial, WorkloadKind};
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use test_runner::Settings;
use world::Faults;

pub(crate) struct Test {
    test: service::Test,
    command: Command,
    deadline: Duration,
    seeds: u64,
    /// Why the secrets of an env file are unknown. The test then fails with this error.
    unreadable: Option<String>,
}

impl Test {
    /// Creates the test, and configures this process for it.
    pub(crate) fn configure(given: TestCommand) -> Self {
        let variables = environment::variables();
        use_host_paths(environment::paths(given.words.iter().chain(variables.values())));

        let found = secrets::of_environment(&variables);
        let unreadable = found.as_ref().err().cloned();
        let mut test = service::Test::new(&given.name, WorkloadKind::Command { has_flags: true });
        test.environment.secrets.extend(found.unwrap_or_default());
        test.environment.hashed.extend(environment::inputs(&variables));
        service::hide_secrets(&test);

        let mut command = Command::new(&given.words[0]);
        command.args(&given.words[1..]).envs(variables).current_dir(shell::project());
        Self { test, command, deadline: given.deadline, seeds: given.seeds, unreadable }
    }

    async fn body(&self, trial: Trial) -> Verdict {
        run(&trial, &self.command).await
    }
}

/// Completes the service whose body calls [`run`].
pub(crate) fn set_up(service: &mut Service, faults: Option<Faults>) -> Result<(), Error> {
    // The first run only declares the machine, so it has seen no program.
    service.runs_programs = true;
    service.set_faults(faults).map_err(Error::Unsupported)
}

/// Runs a command as a whole test.
pub(crate) async fn run(trial: &Trial, command: &Command) -> Verdict {
    let test = async |machine: Machine| match machine.exec(command).await {
        Ok(output) => verdict::of(&output),
        Err(error) => Verdict::Unknown(error.to_string()),
    };
    service::trial::run_alone(trial, test).await
}

impl test_runner::Test for Test {
    fn name(&self) -> &str {
        &self.test.name
    }

    fn settings(&self) -> Settings {
        Settings {
            budget: test_runner::overrides::apply(Budget::seeds(self.seeds), true),
            expects_pass: true,
            expected: None,
            shrinks: true,
            seed: None,
            saved: shell::project().join("tests/repros"),
            package: None,
        }
    }

    fn with_subject(
        &self,
        budget: Budget,
        loud: bool,
        work: &mut dyn FnMut(&dyn Subject, Budget),
    ) -> Result<(), Error> {
        if let Some(why) = &self.unreadable {
            return Err(Error::Invalid(why.clone()));
        }

        let strace = test_runner::overrides::strace();
        let limits = Limits { deadline: self.deadline, loud, strace, unlisted_faults: None };
        let (mut service, engine) =
            service::start(&self.test, &|trial| Box::pin(self.body(trial)), limits, None, None)?;
        set_up(&mut service, budget.narrow.faults)?;
        // The runner gives this flag to each Rust test.
        service.runs_libtest = self.command.get_args().any(|word| word == "--nocapture");

        service::search(service, &engine, budget, work);
        Ok(())
    }

    fn serve_cases(&self) -> io::Result<()> {
        service::answer(&self.test, &|trial| Box::pin(self.body(trial)))
    }

    fn debug(&self, path: &Path) -> Result<Verdict, String> {
        service::run_in_process(&self.test, &|trial| Box::pin(self.body(trial)), path)
    }

    fn exit(&self) -> fn(i32) -> ! {
        service::exit
    }
}
