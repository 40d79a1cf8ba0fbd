//! The engine's host side: a pool of workers, one for each campaign thread.

use crate::profile::Profile;
use crate::request::{Request, WORKER};
use explorer::{Engine, Outcome, Record};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use worker::build::Program;
use worker::{Answer, Worker};
use world::Faults;

/// How long a case may take in real time. Most take a few milliseconds.
const DEADLINE: Duration = Duration::from_secs(60);

/// The variable that tells a user's program to act as a worker.
const ROLE: &str = "TRIBUNAL_MADSIM_WORKER";

/// How many lines a user's program may print before it reaches Tribunal's command line.
const MAX_PREAMBLE: usize = 1_000;

/// Returns whether this process was started as a worker.
pub fn is_worker() -> bool {
    std::env::var_os(ROLE).is_some()
}

/// Describes the worker of the built-in scenarios: all, or those in a comma-separated list.
pub fn program(scenarios: Option<&str>) -> Program<'_> {
    Program { package: WORKER, bin: WORKER, features: &["on-demand"], madsim: true, scenarios }
}

/// A program is not a madsim worker of this version.
#[derive(Debug, thiserror::Error)]
#[error("{} is not a worker of the madsim engine: {reason}", .program.display())]
pub struct StartError {
    /// The program's path.
    pub program: PathBuf,
    /// What is wrong with it.
    pub reason: String,
}

/// The madsim engine.
#[derive(Debug)]
pub struct Madsim {
    profile: Profile,
    program: PathBuf,
    /// Whether `program` is another build of this process's own program.
    is_own: bool,
    /// How long a case may take in real time.
    pub deadline: Duration,
    idle: Mutex<Vec<Worker>>,
}

impl Madsim {
    /// Starts an engine whose workers run `program`.
    ///
    /// # Errors
    /// If the program is not a worker of this version that was built with `--cfg madsim`.
    pub fn start(profile: Profile, program: PathBuf) -> Result<Self, StartError> {
        Self::new(profile, program, false)
    }

    /// Like [`Madsim::start`], for a build of this process's own program.
    ///
    /// # Errors
    /// See [`Madsim::start`].
    pub fn start_own(profile: Profile, program: PathBuf) -> Result<Self, StartError> {
        Self::new(profile, program, true)
    }

    fn new(profile: Profile, program: PathBuf, is_own: bool) -> Result<Self, StartError> {
        match start(&program, is_own) {
            Ok(first) => {
                Ok(Self { profile, program, is_own, deadline: DEADLINE, idle: vec![first].into() })
            }
            Err(reason) => Err(StartError { program, reason }),
        }
    }

    fn idle(&self) -> std::sync::MutexGuard<'_, Vec<Worker>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Engine for Madsim {
    fn name(&self) -> &'static str {
        self.profile.name()
    }

    fn kinds(&self) -> Faults {
        self.profile.kinds()
    }

    fn is_deterministic(&self) -> bool {
        true
    }

    fn judge(&self, scenario: &str, case: &str, recording: bool) -> (Outcome, Record) {
        let idle = self.idle().pop();
        let mut worker = match idle.map_or_else(|| start(&self.program, self.is_own), Ok) {
            Ok(worker) => worker,
            Err(reason) => {
                let why = format!("no worker can be started: {reason}");
                return (Outcome::unknown(why), Record::default());
            }
        };
        let request = Request {
            scenario: scenario.to_owned(),
            case: case.to_owned(),
            streams: self.profile == Profile::Tcp,
            recording,
        };
        match worker.ask(&request, self.deadline) {
            Ok(Answer { outcome, record }) => {
                self.idle().push(worker);
                (outcome, record)
            }
            // This worker ends here, and the next case gets another one.
            Err(exit) => (exit.outcome(), Record::default()),
        }
    }
}

/// Starts a worker and checks its identity.
fn start(program: &Path, is_own: bool) -> Result<Worker, String> {
    let mut command = Command::new(program);
    // A user's `main` may need its arguments to reach Tribunal's command line.
    command.args(std::env::args_os().skip(1)).env(ROLE, "1");
    let mut worker = Worker::start(&mut command).map_err(|error| error.to_string())?;
    let skip = if is_own { MAX_PREAMBLE } else { 0 };
    worker.greet(WORKER, true, skip).map(|()| worker)
}
