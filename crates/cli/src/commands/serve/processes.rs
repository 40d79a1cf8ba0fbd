//! Runs one node in this process, or a whole cluster as child processes.

use super::folder::Cluster;
use super::{Arguments, FILE};
use crate::exit::{self, Failure};
use crate::terminal::paste;
use crate::terminal::print::say;
use explorer::AnyScenario;
use explorer::real::{self, Error, FileError, Process, StartError, Terms};
use node::NodeId;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;
use world::Seed;

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code = match &error {
            Error::Deployment(FileError::Text { .. }) | Error::Scenario { .. } => exit::BAD_INPUT,
            Error::NoNode { .. } => exit::USAGE,
            Error::Server(shell::Error::Log(error)) => match error {
                shell::log::Error::Full { .. } | shell::log::Error::Io { .. } => exit::FILE,
                _ => exit::BAD_INPUT,
            },
            Error::Server(shell::Error::Misuse(_)) => exit::OUR_FAULT,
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
    Cluster::of(config).is_of(&arguments.scenario)?;
    // The address is the last word: whoever has started this process reads it.
    real::serve(scenario, config, node, terms, &mut |address, data| {
        let (name, data) = (&arguments.scenario, data.display());
        say(format!("{node} of {name}, data in {data}, listens on {address}"))
            .map_err(|failure| io::Error::other(failure.message))
    })?;
    Ok(exit::HOLDS)
}

/// How often the children are looked at.
const LOOK: Duration = Duration::from_millis(100);

fn serve_cluster(scenario: &dyn AnyScenario, arguments: &Arguments) -> Result<u8, Failure> {
    let (interrupt, interrupted) = mpsc::channel();
    ctrlc::set_handler(move || interrupt.send(()).unwrap_or_default())
        .map_err(|error| Failure::ours(format!("cannot wait for Ctrl-C: {error}")))?;
    let data = Data::open(arguments.data.as_deref())?;
    // Where it is there already, it is the cluster whose data this is, at the addresses it had.
    let file = data.folder.join(FILE);
    let there = Cluster::of(&file);
    there.is_whole()?;
    there.is_of(&arguments.scenario)?;
    there.is_chosen_by(arguments.seed)?;
    let roles = real::deploy(scenario, &file, arguments.seed.unwrap_or(Seed(1)))?;
    let cluster = Cluster::of(&file);
    cluster.is_down()?;
    let before = cluster.lives();
    let program = std::env::current_exe()
        .map_err(|error| Failure::ours(format!("cannot find this program: {error}")))?;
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
        let errors = Errors::from_now(data.folder.join(format!("{node}.errors")));
        let mut process = Process::start(&program, words, errors.file.clone())?;
        let address = process.ready(node).map_err(|error| {
            let code = code_of(&mut process);
            let message = match error {
                StartError::Ended { .. } => format!("{role} did not come up: {}", errors.last()),
                StartError::Spawn { .. } => error.to_string(),
            };
            Failure { code, message }
        })?;
        let folder = data.folder.join(node.to_string());
        let pid = process.id();
        say(format!("{role:<16} {address:<22} process {pid:<8} {}", folder.display()))?;
        processes.push((role, process, errors));
    }
    let mut is_up = false;
    while let Err(mpsc::RecvTimeoutError::Timeout) = interrupted.recv_timeout(LOOK) {
        for (role, process, errors) in &mut processes {
            if let Some(status) = process.ended() {
                let message = format!("{role} has ended ({status}): {}", errors.last());
                return Err(Failure { code: code_of(process), message });
            }
        }
        // A node can be called before it has read its log, which may be damaged.
        if !is_up && cluster.is_up_since(&before) {
            is_up = true;
            cluster.complete()?;
            say(format!("{} is up; Ctrl-C stops it", arguments.scenario))?;
            let (name, folder) = (arguments.scenario.as_str(), data.folder.to_string_lossy());
            let example = real::example(scenario, &file)?;
            say(format!(
                "  ask      {}",
                paste::line(&["ask", name, &example, "--data", &folder])
            ))?;
        }
    }
    for (_, process, _) in &mut processes {
        process.terminate();
    }
    for (role, mut process, _) in processes {
        let status = process.wait();
        say(format!("{role:<16} {status}"))?;
    }
    Ok(exit::HOLDS)
}

/// What a node says on standard error, behind what it said in earlier lives.
struct Errors {
    file: PathBuf,
    before: usize,
}

impl Errors {
    fn from_now(file: PathBuf) -> Self {
        let before = std::fs::metadata(&file).map_or(0, |file| file.len() as usize);
        Self { file, before }
    }

    /// The last lines of this life.
    fn last(&self) -> String {
        let bytes = std::fs::read(&self.file).unwrap_or_default();
        let text = String::from_utf8_lossy(bytes.get(self.before..).unwrap_or_default());
        let lines: Vec<&str> = text.lines().collect();
        let last = lines[lines.len().saturating_sub(4)..].iter();
        last.map(|line| line.trim_start_matches("tribunal: ")).collect::<Vec<_>>().join(" / ")
    }
}

/// The exit code of a process that has ended, or ends: what it could not do, the cluster cannot.
fn code_of(process: &mut Process) -> u8 {
    let status = (0..20).find_map(|_| {
        process.ended().or_else(|| {
            std::thread::sleep(LOOK);
            None
        })
    });
    let code = status.and_then(|status| status.code()).and_then(|code| u8::try_from(code).ok());
    code.filter(|code| *code != exit::HOLDS).unwrap_or(exit::FILE)
}

/// A cluster's directory.
struct Data {
    folder: PathBuf,
    /// Deletes the directory when dropped, unless the user named it.
    _temporary: Option<tempfile::TempDir>,
}

impl Data {
    fn open(named: Option<&Path>) -> Result<Self, Failure> {
        let Some(folder) = named else {
            let temporary = tempfile::TempDir::with_prefix("tribunal-");
            let temporary = temporary.map_err(|error| Failure::file(error.to_string()))?;
            return Ok(Self { folder: temporary.path().to_owned(), _temporary: Some(temporary) });
        };
        if folder.exists() && !folder.is_dir() {
            return Err(Failure::file(format!("{}: expected a folder", folder.display())));
        }
        let made = std::fs::create_dir_all(folder).and_then(|()| std::path::absolute(folder));
        let folder =
            made.map_err(|error| Failure::file(format!("{}: {error}", folder.display())))?;
        Ok(Self { folder, _temporary: None })
    }
}
