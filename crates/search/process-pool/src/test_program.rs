//! Drives a user's `#[tribunal::test]` from another process.
//!
//! Only the user's test program has the code under test, so it is started again in one of several
//! [`Role`]s. The test that cargo runs, and the command line, both send a [`Request`] to the role
//! [`Role::Subject`]. That process has no other tests beside it, and starts the fork servers that
//! run the cases.

use crate::child::Host;
use crate::process::{Exit, Worker};
use crate::protocol::Hello;
pub use explorer::invocation::Typed;
use explorer::subject::{Cases, Checked, Error, Export, SavedCase};
use explorer::{Counterexample, Effort, Replay, Shard, Verdict, Why};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::num::NonZero;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use world::{EventKind, Faults};

/// The environment variable that holds the role. It is unset in the process that cargo starts.
const ROLE: &str = "TRIBUNAL_ROLE";
/// The environment variable that holds the argument of a role that has no handshake.
pub const ARGUMENT: &str = "TRIBUNAL_ARGUMENTS";
/// The environment variable that selects a store's process for [`Role::Debug`].
pub const CRASH: &str = "TRIBUNAL_CRASH";
/// The environment variable that lists the [`Stop`]s for [`Role::Debug`], as JSON.
pub const STOPS: &str = "TRIBUNAL_STOPS";
/// The environment variable that lists [`TestProgram::outputs`], like `PATH`.
const OUTPUTS: &str = "TRIBUNAL_OUTPUTS";
/// The variable that holds [`TestProgram::pinned`].
const PINNED: &str = "TRIBUNAL_PINNED";

/// How often a waiting host checks whether it was asked to stop.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What a test program does instead of running its test.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// Answers one [`Request`].
    Subject,
    /// Runs cases, each in a forked process.
    ForkServer,
    /// Runs the saved case at the path in [`ARGUMENT`] without forking, for a debugger.
    Debug,
    /// Runs the [`Exec`] in [`ARGUMENT`], which is JSON. Only a system has this role.
    Exec,
}

/// A line of a service's trace, at which a debugger stops.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Stop {
    /// Its virtual time, in nanoseconds.
    pub at: u64,
    /// The index of its machine.
    pub node: u16,
    /// What it shows.
    pub kind: LineKind,
}

/// What a line of a service's trace shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum LineKind {
    /// A line of a log or of a panic's message.
    Log,
    /// A value that a machine has reported for an invariant.
    Claim,
    /// Any other event.
    Event(EventKind),
}

/// A command to run in the middle of a saved case.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Exec {
    /// The case's path.
    pub case: PathBuf,
    /// The machine's name.
    pub machine: String,
    /// The virtual time, or `None` for the end.
    pub at: Option<Duration>,
    /// The program and its arguments, or nothing for a shell.
    pub command: Vec<String>,
}

impl Role {
    fn name(self) -> &'static str {
        match self {
            Self::Subject => "subject",
            Self::ForkServer => "fork server",
            Self::Debug => "debug",
            Self::Exec => "exec",
        }
    }

    /// Returns this process's role.
    pub fn current() -> Option<Self> {
        let name = std::env::var_os(ROLE)?;
        let all = [Self::Subject, Self::ForkServer, Self::Debug, Self::Exec];
        all.into_iter().find(|role| name == role.name())
    }

    /// Connects to the process that started this one, and announces the role.
    ///
    /// # Errors
    /// If standard output cannot be written.
    pub fn connect(self) -> io::Result<Host> {
        // libtest may have printed the test's name without a newline.
        io::stdout().write_all(b"\n")?;
        Host::connect(self.name())
    }
}

/// A request to a test in the role [`Role::Subject`]. The host hangs up to stop it early.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Replays the test's saved cases, searches for failures, and saves one.
    Search(Box<Search>),
    /// [`Cases::replay`]
    Replay(SavedCase, bool),
    /// [`Cases::check`]
    Check(SavedCase, bool, usize),
    /// [`Cases::shrink`], with a time limit.
    Shrink(SavedCase, Duration),
    /// [`Cases::refit`]
    Refit(SavedCase),
    /// [`Cases::why`]
    Why(SavedCase),
    /// [`Cases::export`]
    Export(SavedCase, Export),
    /// [`TestProgram::build_images`]
    Build,
}

/// Settings that override those of the test and of the environment.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Search {
    /// The number of cases, or of a store's workloads.
    pub seeds: Option<u64>,
    /// The time limit.
    pub time: Option<Duration>,
    /// The only case to run.
    pub seed: Option<String>,
    /// The number from which the seeds derive.
    pub campaign: Option<u64>,
    /// The number of cases that run at once.
    pub jobs: Option<NonZero<usize>>,
    /// Whether to stop at the first failure, even with a time limit.
    pub first: bool,
    /// Whether to run all cases, even after a failure.
    #[serde(default)]
    pub keep_going: bool,
    /// Whether to leave a failure unshrunk.
    pub no_shrink: bool,
    /// Whether to use the container images that were built before.
    #[serde(default)]
    pub no_build: bool,
    /// The directory for new cases.
    pub repros: Option<PathBuf>,
    /// The kinds of faults.
    pub faults: Option<Faults>,
    /// The known failures to ignore, as in [`explorer::Budget::except`].
    #[serde(default)]
    pub except: Vec<String>,
    /// The command that selects the same cases, if `cargo test` would not.
    #[serde(default)]
    pub rerun: Option<String>,
    /// The part of the search that this command does.
    #[serde(default)]
    pub part: Part,
    /// The command, if it is `tribunal test`.
    pub typed: Option<Typed>,
}

/// How a search is divided among commands.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub enum Part {
    /// It is not.
    #[default]
    Whole,
    /// This command runs one shard.
    Shard(Shard),
    /// This command combines the results of all shards.
    Merge(Vec<String>),
}

/// A message from a test in the role [`Role::Subject`]. All but `Shrinking` end the request.
#[derive(Debug, Serialize, Deserialize)]
pub enum Response {
    /// The runs so far, and the calls and the faults of the smallest case.
    Shrinking([u64; 3]),
    /// The result of a search.
    Searched(Box<Searched>),
    /// The result of a replay.
    Replayed(Box<Replay>),
    /// The result of a replay, and of its neighbors.
    Checked(Box<Checked>),
    /// The shrunk case, if it fails.
    Shrunk(Option<Box<Counterexample>>),
    /// The explanation, if the case fails.
    Explained(Option<Box<Why>>),
    /// A refitted case, or the description of an export.
    Text(String),
    /// The images are built, or there is no builder.
    Built,
    /// The request has failed.
    Failed(Error),
}

/// The result of a test's search.
#[derive(Debug, Serialize, Deserialize)]
pub struct Searched {
    /// Whether the test passes.
    pub passes: bool,
    /// The search's verdict.
    pub verdict: Verdict,
    /// Whether two runs of a case differed.
    pub is_nondeterministic: bool,
    /// The report as text.
    pub text: String,
    /// The report as a line of JSON.
    pub json: serde_json::Value,
    /// The result of a shard, for [`Part::Merge`].
    #[serde(default)]
    pub shard: Option<String>,
    /// The first failure without its events, and the file that it is saved in.
    pub failure: Option<(Counterexample, Option<PathBuf>)>,
}

/// One test of a test program.
#[derive(Clone, Debug)]
pub struct TestProgram {
    /// The executable.
    pub program: PathBuf,
    /// The test's path, starting with the crate's name.
    pub name: String,
    /// The package's directory, unless this process already runs as one of its tests.
    pub package: Option<PathBuf>,
    /// The absolute paths to which the command writes. The code under test must not see them.
    pub outputs: Vec<PathBuf>,
    /// The absolute path of a saved case, whose container images replace those that the test names.
    pub pinned: Option<PathBuf>,
    /// The names and values of further environment variables.
    pub variables: Vec<(OsString, OsString)>,
}

/// Returns the [`TestProgram::pinned`] with which this process was started.
pub fn pinned() -> Option<PathBuf> {
    std::env::var_os(PINNED).map(PathBuf::from)
}

/// Returns the [`TestProgram::outputs`] with which this process, or its parent, was started.
pub fn outputs() -> Vec<PathBuf> {
    std::env::var_os(OUTPUTS).iter().flat_map(std::env::split_paths).collect()
}

/// Returns the lines at which this process should stop its debugger.
///
/// # Errors
/// If [`STOPS`] is malformed.
pub fn stops() -> Result<Vec<Stop>, String> {
    let Some(json) = std::env::var_os(STOPS) else { return Ok(Vec::new()) };
    serde_json::from_slice(json.as_encoded_bytes()).map_err(|error| format!("{STOPS}: {error}"))
}

/// Returns libtest's name for a test, which is the test's path without the crate's name.
pub fn libtest_name(name: &str) -> &str {
    name.split_once("::").map_or(name, |(_, rest)| rest)
}

impl TestProgram {
    /// Returns a test of the running program.
    pub fn own(name: &str) -> Self {
        let program = std::env::current_exe().unwrap_or_default();
        Self {
            program,
            name: name.to_owned(),
            package: None,
            outputs: Vec::new(),
            pinned: None,
            variables: Vec::new(),
        }
    }

    /// Returns the command that runs the test in a role.
    pub fn command(&self, role: Role) -> Command {
        crate::descendants::adopt();

        let mut command = Command::new(&self.program);
        command.args([libtest_name(&self.name), "--exact", "--include-ignored", "--nocapture"]);
        command.envs(self.variables.iter().cloned());
        if let Some(package) = &self.package {
            command.current_dir(package).env("CARGO_MANIFEST_DIR", package);
        }
        if !self.outputs.is_empty() {
            command.envs(std::env::join_paths(&self.outputs).map(|list| (OUTPUTS, list)));
        }
        command.envs(explorer::verbosity::details([(explorer::verbosity::VARIABLE, "1")]));
        command.envs(self.pinned.as_ref().map(|path| (PINNED, path))).env(ROLE, role.name());
        command
    }

    /// Returns whether libtest lists this test.
    pub fn exists(&self) -> bool {
        let mut list = Command::new(&self.program);
        list.args([libtest_name(&self.name), "--exact", "--list", "--format", "terse"]);
        list.output().is_ok_and(|output| output.status.success() && !output.stdout.is_empty())
    }

    /// Starts the test in a role, after `configure` has adjusted the command. libtest exits with 0
    /// if no test has this name, so only the handshake shows that the test exists.
    ///
    /// # Errors
    /// If the program has no such test, or the test is not one of Tribunal's.
    pub fn start(&self, role: Role, configure: impl FnOnce(&mut Command)) -> Result<Worker, Exit> {
        let mut command = self.command(role);
        configure(&mut command);
        Worker::start(&mut command, &Hello::ours(role.name()), true)
    }

    /// Runs the test's search. Once `stop` is set, the test reports what it has so far.
    ///
    /// # Errors
    /// If the test cannot run.
    pub fn search(&self, search: Search, stop: &AtomicBool) -> Result<Searched, Error> {
        match self.ask(&Request::Search(Box::new(search)), stop, &|_| {})? {
            Response::Searched(searched) => Ok(*searched),
            _ => Err(self.mismatch()),
        }
    }

    /// Builds the images of a system, if there is a builder.
    ///
    /// # Errors
    /// If a build fails.
    pub fn build_images(&self) -> Result<(), Error> {
        self.ask(&Request::Build, &AtomicBool::new(false), &|_| {}).map(drop)
    }

    fn ask(
        &self,
        request: &Request,
        stop: &AtomicBool,
        on_progress: &dyn Fn([u64; 3]),
    ) -> Result<Response, Error> {
        let failed = |exit| Error::Internal(format!("{}: the test process {exit}", self.name));
        let mut worker = self.start(Role::Subject, |_| {}).map_err(failed)?;
        worker.send(request, &[]).map_err(failed)?;
        loop {
            match worker.receive(POLL_INTERVAL).map(|(response, _)| response) {
                Ok(Response::Shrinking(progress)) => on_progress(progress),
                Ok(Response::Failed(error)) => return Err(error),
                Ok(response) => return Ok(response),
                Err(Exit::Timeout(_)) => {}
                Err(_) if stop.load(Ordering::Relaxed) => return Err(Error::Interrupted),
                Err(exit) => return Err(failed(exit)),
            }
            if stop.load(Ordering::Relaxed) {
                worker.hang_up();
            }
        }
    }

    fn ask_for_text(&self, request: &Request) -> Result<String, Error> {
        match self.ask(request, &AtomicBool::new(false), &|_| {})? {
            Response::Text(text) => Ok(text),
            _ => Err(self.mismatch()),
        }
    }

    fn mismatch(&self) -> Error {
        Error::Internal(format!("{}: the test process answered another request", self.name))
    }
}

impl Cases for TestProgram {
    fn replay(&self, case: &SavedCase, once: bool) -> Result<Replay, Error> {
        match self.ask(&Request::Replay(case.clone(), once), &AtomicBool::new(false), &|_| {})? {
            Response::Replayed(replay) => Ok(*replay),
            _ => Err(self.mismatch()),
        }
    }

    fn check(&self, case: &SavedCase, once: bool, limit: usize) -> Result<Checked, Error> {
        let request = Request::Check(case.clone(), once, limit);
        match self.ask(&request, &AtomicBool::new(false), &|_| {})? {
            Response::Checked(checked) => Ok(*checked),
            _ => Err(self.mismatch()),
        }
    }

    fn shrink(&self, case: &SavedCase, effort: &Effort) -> Result<Option<Counterexample>, Error> {
        let show = |progress: [u64; 3]| {
            let counters = [&effort.runs, &effort.calls, &effort.faults].into_iter();
            counters.zip(progress).for_each(|(counter, n)| counter.store(n, Ordering::Relaxed));
        };
        match self.ask(&Request::Shrink(case.clone(), effort.time), &effort.stop, &show)? {
            Response::Shrunk(counterexample) => {
                Ok(counterexample.map(|counterexample| *counterexample))
            }
            _ => Err(self.mismatch()),
        }
    }

    fn refit(&self, case: &SavedCase) -> Result<String, Error> {
        self.ask_for_text(&Request::Refit(case.clone()))
    }

    fn why(&self, case: &SavedCase) -> Result<Option<Why>, Error> {
        match self.ask(&Request::Why(case.clone()), &AtomicBool::new(false), &|_| {})? {
            Response::Explained(why) => Ok(why.map(|why| *why)),
            _ => Err(self.mismatch()),
        }
    }

    fn export(&self, case: &SavedCase, export: &Export) -> Result<String, Error> {
        // The test runs in its package's directory.
        let to = std::path::absolute(&export.to).map_err(|error| Error::File(error.to_string()))?;
        self.ask_for_text(&Request::Export(case.clone(), Export { to, ..export.clone() }))
    }
}
