//! Runs the sweep of a store.

use explorer::subject::{Error, Subject};
use explorer::{Budget, Verdict};
use std::io;
use std::path::Path;
use store::Sweep;
use test_runner::Settings;
use test_runner::overrides::{self, UNLIMITED};

/// Runs the sweep of the test `name`, in the package at `manifest`, and returns its report.
///
/// # Errors
/// The report, if the sweep cannot run or its verdict is not the expected one.
pub fn run_sweep(name: &'static str, manifest: &Path, sweep: &Sweep) -> Result<String, String> {
    test_runner::run(&StoreTest { name, manifest, sweep })
}

struct StoreTest<'a> {
    name: &'static str,
    manifest: &'a Path,
    sweep: &'a Sweep,
}

impl test_runner::Test for StoreTest<'_> {
    fn name(&self) -> &str {
        self.name
    }

    fn settings(&self) -> Settings {
        let (workloads, expects_pass) = store::plan(self.sweep);
        // `TRIBUNAL_SEEDS` and `TRIBUNAL_SEED` are meant for cases, which cost far less than
        // workloads.
        let budget = overrides::apply(Budget::seeds(0), expects_pass);
        let seeds = if budget.time.is_some() { UNLIMITED } else { workloads.into() };

        Settings {
            budget: Budget { seeds, ..budget },
            expects_pass,
            expected: None,
            shrinks: true,
            seed: None,
            saved: self.manifest.join("tests/repros"),
            package: None,
        }
    }

    fn with_subject(
        &self,
        budget: Budget,
        _loud: bool,
        work: &mut dyn FnMut(&dyn Subject, Budget),
    ) -> Result<(), Error> {
        if budget.narrow.faults.is_some() || !budget.except.is_empty() {
            let why = "--faults and --except are not available for a store: see `Sweep::ignore`";
            return Err(Error::Unsupported(why.to_owned()));
        }
        store::with_subject(self.name, self.sweep, &budget, &mut |subject| {
            work(subject, budget.clone())
        })
        .map_err(Error::Internal)
    }

    fn serve_cases(&self) -> io::Result<()> {
        store::serve(self.sweep)
    }

    #[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
    fn debug(&self, path: &Path) -> Result<Verdict, String> {
        let crash = std::env::var(process_pool::test_program::CRASH).ok();
        store::debug(self.name, self.sweep, path, crash.and_then(|crash| crash.parse().ok()))
    }

    fn exit(&self) -> fn(i32) -> ! {
        store::exit
    }
}
