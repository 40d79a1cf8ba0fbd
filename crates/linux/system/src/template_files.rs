//! Finds the commands of an Antithesis test template, and reads their phases from their names.

use std::fs::DirEntry;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The directory of the templates.
pub(crate) const DIRECTORY: &str = "opt/antithesis/test/v1";

/// When a command runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    First,
    Parallel,
    Serial,
    Singleton,
    Anytime,
    Eventually,
    Finally,
}

const PREFIXES: [(&str, Phase); 7] = [
    ("first_", Phase::First),
    ("parallel_driver_", Phase::Parallel),
    ("serial_driver_", Phase::Serial),
    ("singleton_driver_", Phase::Singleton),
    ("anytime_", Phase::Anytime),
    ("eventually_", Phase::Eventually),
    ("finally_", Phase::Finally),
];

/// Returns the names of a template's commands in a machine's folder, in order.
pub(crate) fn commands_of(folder: &Path, template: &str) -> Vec<String> {
    let entries = std::fs::read_dir(folder.join(DIRECTORY).join(template));
    let is_executable =
        |entry: &DirEntry| entry.metadata().is_ok_and(|metadata| metadata.mode() & 0o111 != 0);
    let entries = entries.into_iter().flatten().flatten().filter(is_executable);
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<_> = names.filter(|name| phase(name).is_some()).collect();
    names.sort();
    names
}

/// Returns the phase of the command with this name.
pub(crate) fn phase(command: &str) -> Option<Phase> {
    PREFIXES.iter().find(|(prefix, _)| command.starts_with(prefix)).map(|(_, phase)| *phase)
}
