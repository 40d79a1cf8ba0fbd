//! The engine for services. It generates cases from what the test's body declares, and runs each in
//! a new process of the same program.

use crate::roles::{BEFORE, CASE, open, role};
use crate::scenario::ServiceCase;
use crate::trial::{Judgement, Trial};
use crate::{KINDS, NAME, stage};
use checkers::Verdict;
use explorer::{AnyScenario, Engine, Outcome, Record};
use serde::{Deserialize, Serialize};
use std::fs;
use std::future::Future;
use std::io::{self, BufRead as _, Read as _};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use worker::child::exit_with_host;
use worker::protocol::MAX_LINE;
use worker::{Answer, Worker};
use world::Faults;

pub use crate::scenario::Service;

/// The settings for a case's process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// The wall-clock time limit. Most cases take a few milliseconds.
    pub deadline: Duration,
    /// Whether to show the nodes' output.
    pub loud: bool,
}

/// A case to run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    /// The case, as TOML.
    case: String,
    /// The parent of the nodes' folders.
    folder: PathBuf,
    /// Whether to keep every event.
    recording: bool,
    /// Whether to capture the service's `tracing` events.
    logs: bool,
}

/// The engine, which starts a process for each case.
#[derive(Debug)]
struct Processes {
    program: PathBuf,
    /// The package's folder, in which tests run.
    home: PathBuf,
    /// The test's path.
    name: String,
    limits: Limits,
    /// The parent of all cases' folders. It is removed on drop.
    folder: PathBuf,
    cases: AtomicU64,
    /// Processes that were started in advance, to hide their startup time.
    next: Mutex<Vec<Worker>>,
}

/// Returns this process's temporary directory.
fn folder() -> PathBuf {
    std::env::temp_dir().join(format!("tribunal-{:07}", std::process::id()))
}

/// Makes this process clean up and exit when the test that started it does.
pub(crate) fn end_with_test() {
    exit_with_host(|| remove(&folder()));
}

/// Returns the service that a test's body declares, and the engine for its cases.
///
/// # Errors
/// If the body never starts its clients, or the temporary directory cannot be created.
pub fn campaign<F, Fut>(
    name: &str,
    body: &F,
    limits: Limits,
) -> Result<(Service, Arc<dyn Engine>), String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let home = std::env::current_dir().map_err(|error| error.to_string())?;
    let folder = folder();
    fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let (name, cases, next) = (name.to_owned(), AtomicU64::new(0), Mutex::default());
    let processes = Processes { program, home, name, limits, folder, cases, next };
    let declared = alone(|| stage::declare(&processes.name, body, &processes.folder.join("body")));
    let service = declared.map_err(|why| format!("{}: {why}", processes.name))?;
    Ok((service, Arc::new(processes)))
}

/// Reads one case from the parent process, runs it, and sends back the result.
///
/// # Errors
/// If the request cannot be read, or the result cannot be sent.
pub fn answer<F, Fut>(body: &F) -> io::Result<()>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let mut host = open(CASE)?;
    let mut line = String::new();
    if io::stdin().lock().take(MAX_LINE as u64).read_line(&mut line)? == 0 {
        // This process was started in advance, and the campaign has ended.
        return Ok(());
    }
    let Request { case, folder, recording, logs } = serde_json::from_str(&line)?;
    if logs {
        stage::capture_logs();
    }
    let all = folder.parent().map(Path::to_owned).unwrap_or_default();
    // If the campaign is killed, it cannot clean up.
    exit_with_host(move || remove(&all));
    let (outcome, record) = match toml::from_str::<ServiceCase>(&case) {
        Ok(case) => alone(|| stage::run(body, &case, &folder, recording)),
        Err(error) => {
            (Outcome::violated("engine", "no such case", error.message()), Record::default())
        }
    };
    host.send(&Answer { outcome, record })
}

/// Runs a saved case in this process, with no time limit, and returns its verdict. This is for
/// debuggers.
///
/// # Errors
/// If the file is not a saved case of a service.
pub fn run_in_process<F, Fut>(body: &F, path: &Path) -> Result<Verdict, String>
where
    F: Fn(Trial) -> Fut + Sync,
    Fut: Future<Output: Judgement>,
{
    let text = explorer::repro::read(path).map_err(|error| error.to_string())?;
    let saved: explorer::Repro<ServiceCase> = toml::from_str(&text)
        .map_err(|error| format!("{}: {}", path.display(), error.message()))?;
    // A path's length can affect a run, so use one like that of any other case.
    let (outcome, _) = alone(|| stage::run(body, &saved.case, &folder().join("0000000"), false));
    remove(&folder());
    Ok(outcome.verdict)
}

/// Runs a function on a new thread. A thread's hash maps take their seed from the first one that it
/// creates, which must happen inside the simulation.
fn alone<T: Send>(run: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(run).join().unwrap_or_else(|panic| resume_unwind(panic)))
}

impl Processes {
    fn start(&self, loud: bool) -> io::Result<Worker> {
        let mut command = role(&self.program, &self.name, CASE);
        command.current_dir(&self.home);
        command.stderr(if loud { Stdio::inherit() } else { Stdio::null() });
        Worker::start(&mut command)
    }

    fn next(&self) -> MutexGuard<'_, Vec<Worker>> {
        self.next.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run_case(&self, case: &str, recording: bool, logs: bool) -> (Outcome, Record) {
        let number = self.cases.fetch_add(1, Ordering::Relaxed);
        let folder = self.folder.join(format!("{number:07}"));
        let request = Request { case: case.to_owned(), folder, recording, logs };
        let ran = self.run(&request);
        remove(&request.folder);
        ran.unwrap_or_else(|why| {
            let verdict = Verdict::Unknown(format!("no process for a case: {why}"));
            (Outcome { verdict, ..Outcome::violated("", "", "") }, Record::default())
        })
    }

    fn run(&self, request: &Request) -> Result<(Outcome, Record), String> {
        // The run that captures logs repeats another, whose output has been shown.
        let ready = if request.logs { None } else { self.next().pop() };
        let ready = ready.map_or_else(|| self.start(self.limits.loud && !request.logs), Ok);
        let mut worker = ready.map_err(|error| error.to_string())?;
        if !request.logs
            && let Ok(next) = self.start(self.limits.loud)
        {
            self.next().push(next);
        }
        worker.greet(CASE, false, BEFORE)?;
        Ok(match worker.ask(request, self.limits.deadline) {
            Ok(Answer { outcome, record }) => (outcome, record),
            Err(silence) => (silence.outcome(), Record::default()),
        })
    }
}

impl Engine for Processes {
    fn name(&self) -> &'static str {
        NAME
    }

    fn kinds(&self) -> Faults {
        KINDS
    }

    fn is_deterministic(&self) -> bool {
        true
    }

    /// The engine cannot place faults at a service's effects.
    fn sees_effects(&self) -> bool {
        false
    }

    fn judge(&self, _: &str, case: &str, recording: bool) -> (Outcome, Record) {
        self.run_case(case, recording, false)
    }

    /// Captures the logs in a second run. That takes events away from the service's own subscriber,
    /// so its result counts only if it matches the first run.
    fn record_with_logs(&self, _: &dyn AnyScenario, case: &str) -> (Outcome, Record) {
        let (outcome, mut record) = self.run_case(case, true, false);
        let Some(mut note) = record.events.first().cloned() else { return (outcome, record) };
        match self.run_case(case, true, true) {
            (again, logged) if again.digest == outcome.digest => record = logged,
            _ => {
                note.set_log("log lines are left out: capturing them changes this run".to_owned());
                record.events.insert(0, note);
            }
        }
        (outcome, record)
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        remove(&self.folder);
    }
}

/// Removes a folder, if it exists.
fn remove(folder: &Path) {
    let _gone = fs::remove_dir_all(folder);
}
