//! Crash-tests a storage engine at every system call.
//!
//! Implement [`KeyValue`] or [`Log`] for your store, and return a [`Sweep`] from a test:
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
//! fn survives_crashes() -> Sweep {
//!     Sweep::key_value::<Files>().max_batch(1)
//! }
//! ```
//!
//! The sweep records a short workload, and opens the store on every distinct disk image that a
//! crash or a power loss at any of its system calls could leave. It also makes each call fail.
//! `docs/guides/stores.md` in Tribunal's repository describes the sweep and its report.

pub use store::{Batch, KeyValue, Log, Result, Sweep};

use crate::explored::{root, target};
use explorer::{Budget, printable, repro};
use std::path::{Path, PathBuf};
use store::Test;

/// Runs the sweep of the test `name`, in the package at `manifest`. `#[tribunal::test]` calls this.
///
/// # Panics
/// If the sweep cannot run, or its verdict is not the expected one.
#[doc(hidden)]
#[track_caller]
pub fn test(name: &'static str, manifest: &str, sweep: Sweep) {
    match report(name, Path::new(manifest), &sweep) {
        Ok(text) => println!("{}", printable(&text)),
        Err(text) => panic!("{}", printable(&text)),
    }
}

/// Like [`test()`], but returns the report.
///
/// # Errors
/// The report, if the test fails.
#[doc(hidden)]
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
pub fn report(
    name: &'static str,
    manifest: &Path,
    sweep: &Sweep,
) -> std::result::Result<String, String> {
    let role = std::env::var(store::ROLE).unwrap_or_default();
    if role == store::NAME {
        store::serve(sweep);
    }
    let Budget { campaign, time, .. } = crate::overrides::apply(Budget::seeds(1), true);
    let saved = manifest.join("tests/repros");
    let test = Test {
        name,
        repros: if repro::in_ci() { root() } else { saved.clone() },
        saved,
        pages: target().join("tribunal/view"),
        campaign: campaign.unwrap_or_default(),
        budget: time,
        export: std::env::var_os("TRIBUNAL_EXPORT").map(PathBuf::from),
    };
    if role == "command" {
        let command = std::env::var("TRIBUNAL_ARGUMENTS").unwrap_or_default();
        let (code, text) = store::command(&test, sweep, &command);
        // Standard output has libtest's lines.
        eprintln!("{}", printable(&text));
        std::process::exit(code.into());
    }
    store::test(&test, sweep)
}
