//! The [`Engine`] that runs cases as processes.

use super::deployable::Tally;
use crate::case::engine::{Engine, REAL, REAL_KINDS};
use crate::case::erased::AnyCase;
use crate::case::protocol::Erased;
use crate::run::outcome::{Outcome, Record};
use crate::run::shape::Shape;
use std::fs;
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use world::Faults;

/// The number of cases to run in parallel. They mostly wait, so this can exceed the number of
/// cores.
const PARALLEL_CASES: NonZero<usize> = NonZero::new(8).unwrap();

/// An engine that runs each node as a process, through a program's `serve` command.
#[derive(Debug)]
pub struct Real {
    program: PathBuf,
    folder: PathBuf,
    kills: AtomicU64,
    cuts: AtomicU64,
    stops: AtomicU64,
}

impl Real {
    /// Creates an engine that starts `program`. Each case gets a temporary directory below
    /// `folder`.
    pub fn new(program: impl Into<PathBuf>, folder: impl Into<PathBuf>) -> Self {
        let (kills, cuts, stops) = Default::default();
        Self { program: program.into(), folder: folder.into(), kills, cuts, stops }
    }

    /// Returns the effective faults of all cases so far.
    pub fn tally(&self) -> Tally {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        Tally { kills: read(&self.kills), cuts: read(&self.cuts), stops: read(&self.stops) }
    }

    fn run(&self, scenario: &dyn Erased, case: &AnyCase, recording: bool) -> (Outcome, Record) {
        let folder = fs::create_dir_all(&self.folder)
            .and_then(|()| TempDir::with_prefix_in("tribunal-real-", &self.folder));
        let folder = match folder {
            Ok(folder) => folder,
            Err(error) => {
                let why =
                    format!("cannot create a directory in {}: {error}", self.folder.display());
                return (Outcome::unknown(why), Record::default());
            }
        };
        let (outcome, record, tally) =
            scenario.deployable().run(case, (&self.program, folder.path()), recording);
        self.kills.fetch_add(tally.kills, Ordering::Relaxed);
        self.cuts.fetch_add(tally.cuts, Ordering::Relaxed);
        self.stops.fetch_add(tally.stops, Ordering::Relaxed);
        (outcome, record)
    }
}

impl Engine for Real {
    fn name(&self) -> &'static str {
        REAL
    }

    fn kinds(&self) -> Faults {
        REAL_KINDS
    }

    fn is_deterministic(&self) -> bool {
        false
    }

    fn sees_effects(&self) -> bool {
        false
    }

    /// Allows more faults and calls, because a fault at a fixed time often hits an idle node. Also
    /// allows more time, for processes to restart.
    fn shape(&self, shape: Shape) -> Shape {
        Shape {
            plan: shape.plan * 4,
            calls: shape.calls * 3,
            trouble: shape.trouble + Duration::from_secs(2),
            ..shape
        }
    }

    fn jobs(&self) -> Option<NonZero<usize>> {
        Some(PARALLEL_CASES)
    }

    fn totals(&self) -> Vec<(&'static str, u64)> {
        let Tally { kills, cuts, stops } = self.tally();
        vec![("kills", kills), ("cuts", cuts), ("stops", stops)]
    }

    fn judge(&self, scenario: &dyn Erased, case: &AnyCase, recording: bool) -> (Outcome, Record) {
        match case.check().and(case.check_for_protocol()) {
            Ok(()) => self.run(scenario, case, recording),
            Err(reason) => (Outcome::unknown(reason), Record::default()),
        }
    }
}
