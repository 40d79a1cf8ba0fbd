//! The [`Engine`] that runs cases as processes.

use super::run::Tally;
use crate::any::AnyScenario;
use crate::case::erased::{AnyCase, Erased};
use crate::case::text;
use crate::run::engine::{Engine, REAL, REAL_KINDS};
use crate::run::outcome::{Outcome, Record};
use crate::run::shape::Shape;
use std::fs;
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tempfile::TempDir;
use world::Faults;

/// Cases that run side by side: they mostly wait.
const SIDE_BY_SIDE: NonZero<usize> = NonZero::new(8).unwrap();

/// Runs cases with processes of a program that knows `serve`.
#[derive(Debug)]
pub struct Real {
    program: PathBuf,
    folder: PathBuf,
    kills: AtomicU64,
    cuts: AtomicU64,
    stops: AtomicU64,
}

impl Real {
    /// An engine that starts this program, and keeps a folder below the given one for as long as
    /// a case runs.
    pub fn new(program: impl Into<PathBuf>, folder: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            folder: folder.into(),
            kills: AtomicU64::new(0),
            cuts: AtomicU64::new(0),
            stops: AtomicU64::new(0),
        }
    }

    /// What faults have done so far, in all cases.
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

    /// A fault at a time meets an idle node more often than one at an effect: there are more of
    /// them, more for them to meet, and time to start again in between.
    fn shape(&self, shape: Shape) -> Shape {
        Shape {
            plan: shape.plan * 4,
            calls: shape.calls * 3,
            trouble: shape.trouble + Duration::from_secs(2),
            ..shape
        }
    }

    fn jobs(&self) -> Option<NonZero<usize>> {
        Some(SIDE_BY_SIDE)
    }

    fn totals(&self) -> Vec<(&'static str, u64)> {
        let Tally { kills, cuts, stops } = self.tally();
        vec![("kills", kills), ("cuts", cuts), ("stops", stops)]
    }

    /// Nodes are no text: this engine has to be handed the scenario.
    fn judge(&self, scenario: &str, _: &str, _: bool) -> (Outcome, Record) {
        let reason = format!("{REAL} runs {scenario} itself, and not its name");
        (Outcome::unknown(reason), Record::default())
    }

    fn judge_scenario(
        &self,
        scenario: &dyn AnyScenario,
        case: &str,
        recording: bool,
    ) -> (Outcome, Record) {
        let scenario = scenario.erased();
        let read = text::case(scenario, case).map_err(|error| error.in_line(case));
        match read.and_then(|case| case.check().map(|()| case)) {
            Ok(case) => self.run(scenario, &case, recording),
            Err(reason) => (Outcome::violated("engine", "no such case", reason), Record::default()),
        }
    }
}
