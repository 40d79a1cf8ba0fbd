//! Explains a first run that has failed. It has no saved case, and so no directory of logs.

use super::secrets::SECRETS;
use super::state::State;
use crate::evidence::suspects;
use node::NodeId;
use std::path::{Path, PathBuf};
use std::{fs, io};

impl State {
    /// Writes each machine's log, and returns the lines that follow the error of a test.
    pub(super) fn explain_start(&self, test: &str) -> String {
        let logs = match self.write_logs(test) {
            Ok(directory) => directory.display().to_string(),
            Err(error) => format!("could not be written: {error}"),
        };
        let notes = self.options.notes.iter().map(|note| format!("\n  note     {note}"));
        format!(
            "{}{}\n  logs     {logs}",
            suspects(&self.collector.facts),
            notes.collect::<String>()
        )
    }

    fn write_logs(&self, test: &str) -> io::Result<PathBuf> {
        let name = Path::new(test).file_name().unwrap_or_default();
        let directory = std::path::absolute(Path::new("target/tribunal/start").join(name))?;
        fs::create_dir_all(&directory)?;
        for node in (0..self.machines.len() as u16).map(NodeId) {
            let lines =
                self.trace.events.iter().filter(|event| event.node == node && event.is_log());
            let text: String = lines.map(|event| SECRETS.masked(&event.text) + "\n").collect();
            fs::write(directory.join(format!("{}.log", self.name(node))), text)?;
        }
        Ok(directory)
    }
}
