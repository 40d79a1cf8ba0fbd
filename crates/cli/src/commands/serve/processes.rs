//! Runs one node in this process, or a whole cluster as child processes.

use super::cluster::Cluster;
use super::logging::{self, Follower};
use super::{Arguments, FILE};
use crate::exit::{self, Failure};
use crate::terminal::paste;
use crate::terminal::print::print_line;
use explorer::AnyScenario;
use explorer::engines::real::{self, Error, FileError, Process, StartError, Terms};
use explorer::field;
use node::NodeId;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;
use tempfile::TempDir;
use world::Seed;

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code = match &error {
            Error::Deployment(FileError::Text { .. }) | Error::Scenario { .. } => exit::BAD_INPUT,
            Error::NoNode { .. } => exit::USAGE,
            Error::Server(node_runtime::Error::Log(error)) => match error {
                node_runtime::log::Error::Full { .. } | node_runtime::log::Error::Io { .. } => {
                    exit::FILE
                }
                _ => exit::BAD_INPUT,
            },
            Error::Server(node_runtime::Error::Misuse(_)) => exit::INTERNAL,
            _ => exit::FILE,
        };
        Self { code, message: error.to_string() }
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        Self::file(error.to_string())
    }
}

pub(super) fn run(scenario: &dyn AnyScenario, arguments: &Arguments) -> Result<u8, Failure> {
    logging::install();
    match (arguments.node, &arguments.config) {
        (Some(node), Some(config)) => serve_node(scenario, NodeId(node), config, arguments),
        _ => serve_cluster(scenario, arguments),
    }
}

fn serve_node(
    scenario: &dyn AnyScenario,
    node: NodeId,
    config: &Path,
    arguments: &Arguments,
) -> Result<u8, Failure> {
    let terms = Terms { journal: arguments.journal.as_deref(), leashed: arguments.leashed };
    let cluster = Cluster::read(config);
    cluster.check_scenario(&arguments.scenario)?;
    cluster.check_files(Some(node))?;
    // The parent process parses the last word of this line as the address.
    real::serve(scenario, config, node, terms, &mut |address, data| {
        let (name, data) = (&arguments.scenario, data.display());
        print_line(format!("{node} of {name}, data in {data}, listens on {address}"))
            .map_err(|failure| io::Error::other(failure.message))
    })?;
    Ok(exit::HOLDS)
}

/// How often the child processes are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

fn serve_cluster(scenario: &dyn AnyScenario, arguments: &Arguments) -> Result<u8, Failure> {
    let (interrupt, interrupted) = mpsc::channel();
    ctrlc::set_handler(move || interrupt.send(()).unwrap_or_default())
        .map_err(|error| Failure::internal(format!("cannot handle Ctrl-C: {error}")))?;
    let (data, _temporary) = data_directory(arguments.data.as_deref())?;
    // If the file exists, its cluster is restarted with the same data and addresses.
    let file = data.join(FILE);
    let existing = Cluster::read(&file);
    existing.check_files(None)?;
    existing.check_scenario(&arguments.scenario)?;
    existing.check_seed(arguments.seed)?;
    let roles = real::deploy(scenario, &file, arguments.seed.unwrap_or(Seed(1)))?;
    if arguments.no_start {
        print_line(format!("{} describes {} nodes", file.display(), roles.len()))?;
        return Ok(exit::HOLDS);
    }
    let cluster = Cluster::read(&file);
    cluster.check_ports_free()?;
    let before = cluster.log_inodes();
    let program = crate::resolve::engines::this_program()?;
    let mut processes = Vec::new();
    for (node, role) in (0..).map(NodeId).zip(roles) {
        let words: [OsString; 6] = [
            (&arguments.scenario).into(),
            "--node".into(),
            node.0.to_string().into(),
            "--config".into(),
            (&file).into(),
            "--leashed".into(),
        ];
        let errors = StderrLog::from_now(data.join(format!("{node}.errors")));
        let mut process = Process::start(&program, words, errors.file.clone())?;
        let address = process.ready(node).map_err(|error| {
            let code = exit_code(&mut process);
            let message = match error {
                StartError::Ended { .. } => format!("{role} failed to start: {}", errors.tail()),
                StartError::Spawn { .. } => error.to_string(),
            };
            Failure { code, message }
        })?;
        let directory = data.join(node.to_string());
        let pid = process.id();
        print_line(format!("{role:<16} {address:<22} process {pid:<8} {}", directory.display()))?;
        let follower = Follower::new(&errors.file, errors.before);
        processes.push((role, process, errors, follower));
    }
    let mut is_up = false;
    while let Err(mpsc::RecvTimeoutError::Timeout) = interrupted.recv_timeout(POLL_INTERVAL) {
        for (role, process, errors, follower) in &mut processes {
            if let Some(status) = process.ended() {
                let message = format!("{role} exited ({status}): {}", errors.tail());
                return Err(Failure { code: exit_code(process), message });
            }
            follower.forward(role);
        }
        // Listening is not enough: a node decodes its log afterwards, and that may fail.
        if !is_up && cluster.is_up_since(&before) {
            is_up = true;
            cluster.mark_complete()?;
            print_line(format!("{} is up; Ctrl-C stops it", arguments.scenario))?;
            let (name, directory) = (arguments.scenario.as_str(), data.to_string_lossy());
            let example = real::example(scenario, &file)?;
            print_line(field!(
                "ask",
                "{}",
                paste::line(&["ask", name, &example, "--data", &directory])
            ))?;
        }
    }
    for (role, process, _, follower) in &mut processes {
        follower.forward(role);
        process.terminate();
    }
    for (role, mut process, ..) in processes {
        let status = process.wait();
        print_line(format!("{role:<16} {status}"))?;
    }
    Ok(exit::HOLDS)
}

/// The file that collects a node's standard error across restarts.
struct StderrLog {
    file: PathBuf,
    /// The file's length when the node's current process started.
    before: usize,
}

impl StderrLog {
    fn from_now(file: PathBuf) -> Self {
        let before = std::fs::metadata(&file).map_or(0, |file| file.len() as usize);
        Self { file, before }
    }

    /// Returns the last lines that the node's current process wrote.
    fn tail(&self) -> String {
        let bytes = std::fs::read(&self.file).unwrap_or_default();
        let text = String::from_utf8_lossy(bytes.get(self.before..).unwrap_or_default());
        let lines: Vec<&str> = text.lines().collect();
        let last = lines[lines.len().saturating_sub(4)..].iter();
        last.map(|line| line.trim_start_matches("tribunal: ")).collect::<Vec<_>>().join(" / ")
    }
}

/// Waits briefly for a failed node to exit, and returns the exit code for the whole command.
fn exit_code(process: &mut Process) -> u8 {
    let status = (0..20).find_map(|_| {
        process.ended().or_else(|| {
            std::thread::sleep(POLL_INTERVAL);
            None
        })
    });
    let code = status.and_then(|status| status.code()).and_then(|code| u8::try_from(code).ok());
    code.filter(|code| *code != exit::HOLDS).unwrap_or(exit::FILE)
}

/// Creates a cluster's directory. Unless the user named it, also returns a guard that deletes it.
fn data_directory(named: Option<&Path>) -> Result<(PathBuf, Option<TempDir>), Failure> {
    let Some(directory) = named else {
        let temporary = TempDir::with_prefix("tribunal-");
        let temporary = temporary.map_err(|error| Failure::file(error.to_string()))?;
        return Ok((temporary.path().to_owned(), Some(temporary)));
    };
    if directory.exists() && !directory.is_dir() {
        return Err(Failure::file(format!("{}: expected a directory", directory.display())));
    }
    let created = std::fs::create_dir_all(directory).and_then(|()| std::path::absolute(directory));
    Ok((created.map_err(|error| Failure::io(directory, &error))?, None))
}
