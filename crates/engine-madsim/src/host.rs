//! The launcher: an [`Engine`] that hands each case to a worker. Each search thread has one.

use crate::profile::Profile;
use crate::request::{Request, WORKER};
use explorer::simulator::{AnyCase, Erased, to_toml};
use explorer::{Engine, Outcome, Record};
use process_pool::build::Program;
use process_pool::{Answer, Exit, Hello, Pool, Worker};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use world::Faults;

/// How long a case may take in real time. Most take a few milliseconds.
const DEADLINE: Duration = Duration::from_secs(60);

/// The variable that tells a user's program to act as a worker.
const ROLE: &str = "TRIBUNAL_MADSIM_WORKER";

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
    /// How long a case may take in real time.
    pub deadline: Duration,
    workers: Pool,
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
        let path = program.clone();
        let workers = Pool::new(move || {
            let mut command = Command::new(&path);
            // A user's `main` may need its arguments to reach Tribunal's command line.
            command.args(std::env::args_os().skip(1)).env(ROLE, "1");
            Worker::start(&mut command, &Hello { madsim: true, ..Hello::ours(WORKER) }, is_own)
        });
        match workers.warm_up() {
            Ok(()) => Ok(Self { profile, deadline: DEADLINE, workers }),
            Err(Exit::NotStarted(reason)) => Err(StartError { program, reason }),
            Err(exit) => Err(StartError { program, reason: format!("it {exit}") }),
        }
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

    fn judge(&self, scenario: &dyn Erased, case: &AnyCase, recording: bool) -> (Outcome, Record) {
        let case = match to_toml(case) {
            Ok(text) => text,
            Err(why) => return (Outcome::unknown(format!("the case {why}")), Record::default()),
        };
        let request = Request {
            scenario: scenario.name(),
            case,
            streams: self.profile == Profile::Tcp,
            recording,
        };
        match self.workers.ask(&request, &[], self.deadline) {
            Ok((Answer { outcome, record }, _)) => (outcome, record),
            Err(exit) => (exit.outcome(), Record::default()),
        }
    }
}
