//! Crash-tests a storage engine at every system call.
//!
//! Tribunal crashes a store at every system call that changes its disk, and opens it on what the
//! crash or a power loss could leave. It also makes each call fail. You write only an adapter.
//!
//! # A complete test
//!
//! Add these lines to your `Cargo.toml`, as in [the crate's setup](crate#setup):
//!
//! ```toml
//! [dev-dependencies]
//! tribunal = { path = "…/crates/tribunal", default-features = false, features = ["stores"] }
//!
//! [profile.dev.package]
//! kernel = { opt-level = 2 }
//! store = { opt-level = 2 }
//! ```
//!
//! Then implement [`KeyValue`] or [`Log`] for your store, and return a [`Sweep`] from a test:
//!
//! ```no_run
//! use std::fs::{self, File};
//! use std::path::{Path, PathBuf};
//! use tribunal::store::{Batch, KeyValue, Result, Sweep};
//!
//! /// One file for each key.
//! struct Files(PathBuf);
//!
//! impl KeyValue for Files {
//!     fn open(directory: &Path) -> Result<Self> {
//!         Ok(Self(directory.to_owned()))
//!     }
//!     fn apply(&mut self, batch: &Batch) -> Result {
//!         for (key, value) in batch {
//!             let path = self.0.join(str::from_utf8(key)?);
//!             fs::write(&path, value.as_deref().unwrap_or_default())?;
//!             File::open(path)?.sync_all()?;
//!         }
//!         Ok(())
//!     }
//!     fn sync(&mut self) -> Result {
//!         Ok(())
//!     }
//!     fn read(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
//!         let value = fs::read(self.0.join(str::from_utf8(key)?));
//!         Ok(value.ok().filter(|value| !value.is_empty()))
//!     }
//! }
//!
//! // This fails: a crash right after `fs::write` has truncated a file loses its synced value.
//! #[tribunal::test]
//! # fn attribute() {}
//! fn survives_crashes() -> Sweep {
//!     Sweep::key_value::<Files>().max_batch(1)
//! }
//! ```
//!
//! # What must hold
//!
//! Tribunal supplies the workload. After each crash, it checks that:
//!
//! - the store opens;
//! - each batch is kept whole or not at all, and batches are kept in order;
//! - every synced batch is kept;
//! - the store accepts a new write, which survives another power loss.
//!
//! After an injected I/O error, the store may return errors, panic or exit. It may not lose what it
//! has acknowledged, return wrong data, or hang. Each start of the store is a new process, and only
//! the files in its directory are kept.
//!
//! A failure is [shrunk and saved](crate#read-and-replay-a-failure). For each lost write, the
//! report has its file and offset, the line that wrote it, and the sync that was missing or late.

mod legacy;

pub use store::{Batch, KeyValue, Log, Result, Sweep};

use self::legacy::{LegacyCommand, Output};
use explorer::subject::{Error, Subject};
use explorer::{Budget, Verdict};
use std::io;
use std::path::Path;
use std::result::Result as StdResult;
use test_runner::overrides::{self, UNLIMITED};
use test_runner::{Settings, print};

/// Runs the sweep of the test `name`, in the package at `manifest`. `#[tribunal::test]` calls this.
///
/// # Panics
/// If the sweep cannot run, or its verdict is not the expected one.
#[doc(hidden)]
#[track_caller]
pub fn test(name: &'static str, manifest: &str, sweep: Sweep) {
    test_runner::conclude(report(name, Path::new(manifest), &sweep));
}

/// Like [`test()`], but returns the report.
///
/// # Errors
/// The report, if the test fails.
#[doc(hidden)]
pub fn report(name: &'static str, manifest: &Path, sweep: &Sweep) -> StdResult<String, String> {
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
        let (workloads, expects_pass) = self.sweep.plan();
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
    ) -> StdResult<(), Error> {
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
    fn debug(&self, path: &Path) -> StdResult<Verdict, String> {
        let crash = std::env::var(process_pool::test_program::CRASH).ok();
        store::debug(self.name, self.sweep, path, crash.and_then(|crash| crash.parse().ok()))
    }

    fn legacy_command(&self, command: &str) -> StdResult<u8, String> {
        let command: LegacyCommand =
            serde_json::from_str(command).map_err(|error| error.to_string())?;

        let mut output = Output::default();
        store::with_subject(self.name, self.sweep, &Budget::seeds(0), &mut |subject| {
            output = command.run(self.name, subject.cases());
        })?;

        print(&output.text);
        Ok(output.exit_code)
    }

    fn exit(&self) -> fn(i32) -> ! {
        store::exit
    }
}
