//! Writes a command's results to standard output and to a file of JSON lines.

use crate::exit::Failure;
use crate::output::JSON_VERSION;
use explorer::repro;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// Prints a text, and ends its line.
pub(crate) fn say(text: impl AsRef<str>) -> Result<(), Failure> {
    let text = text.as_ref();
    let end = if text.ends_with('\n') { "" } else { "\n" };
    let mut out = io::stdout().lock();
    let written = out.write_all(text.as_bytes()).and_then(|()| out.write_all(end.as_bytes()));
    written.and_then(|()| out.flush()).map_err(|error| match error.kind() {
        // The reader has closed the pipe, as `head` does. That needs no message.
        io::ErrorKind::BrokenPipe => Failure::file(""),
        _ => Failure::file(format!("standard output: {error}")),
    })
}

/// JSON lines, on standard output or in a file or both.
pub(crate) struct Results {
    printing: bool,
    file: Option<Out>,
    /// What could not be written first. The run goes on: its verdict is worth more.
    failed: Option<Failure>,
}

/// A file that is written beside its place, so that no half of one is ever taken for a whole, and
/// what stood there stays until there is something better.
pub(crate) struct Out {
    path: PathBuf,
    /// Where it is written; the same where the place is no plain file, such as `/dev/stderr`.
    part: PathBuf,
    file: File,
}

impl Results {
    pub(crate) fn open(printing: bool, path: Option<&Path>) -> Result<Self, Failure> {
        Ok(Self { printing, file: path.map(Out::create).transpose()?, failed: None })
    }

    pub(crate) fn line(&mut self, line: &Value) -> Result<(), Failure> {
        if let Some(out) = &mut self.file
            && let Err(error) = writeln!(out.file, "{line}")
        {
            let failure = failure(&out.path, &error);
            self.file = None;
            self.failed(failure);
        }
        if self.printing { say(line.to_string()) } else { Ok(()) }
    }

    /// Says which scenarios an interrupt has left untried.
    pub(crate) fn not_run(&mut self, scenarios: Vec<String>) -> Result<(), Failure> {
        eprintln!("tribunal: interrupted: not run: {}", scenarios.join(", "));
        self.line(&json!({
            "version": JSON_VERSION,
            "kind": "interrupted",
            "not_run": scenarios,
        }))
    }

    /// Keeps what went wrong for the end.
    pub(crate) fn failed(&mut self, failure: Failure) {
        self.failed.get_or_insert(failure);
    }

    /// Puts the file in its place, and says what could not be written.
    pub(crate) fn close(self) -> Result<(), Failure> {
        let placed = self.file.map_or(Ok(()), |out| out.place());
        self.failed.map_or(placed, Err)
    }
}

impl Out {
    pub(crate) fn create(path: &Path) -> Result<Self, Failure> {
        let there = fs::metadata(path).ok();
        let plain = there.as_ref().is_none_or(|there| there.is_file());
        let part = if plain { repro::beside(&behind(path)) } else { path.to_owned() };
        if there.as_ref().is_some_and(|there| plain && there.permissions().readonly()) {
            return Err(failure(path, &io::ErrorKind::PermissionDenied.into()));
        }
        if let Some(folder) = part.parent() {
            fs::create_dir_all(folder).map_err(|error| failure(path, &error))?;
        }
        let file = File::create(&part).map_err(|error| failure(path, &error))?;
        if let Some(there) = there.filter(|_| plain) {
            file.set_permissions(there.permissions()).map_err(|error| failure(path, &error))?;
        }
        Ok(Self { path: path.to_owned(), part, file })
    }

    /// Writes the whole file, and puts it in its place.
    pub(crate) fn write(mut self, text: &str) -> Result<(), Failure> {
        self.file.write_all(text.as_bytes()).map_err(|error| failure(&self.path, &error))?;
        self.place()
    }

    fn place(self) -> Result<(), Failure> {
        if self.part == self.path {
            return Ok(());
        }
        let placed = self.file.sync_all().and_then(|()| fs::rename(&self.part, behind(&self.path)));
        placed.map_err(|error| failure(&self.path, &error))
    }
}

impl Drop for Out {
    fn drop(&mut self) {
        if self.part != self.path {
            // It is gone where it has taken its place.
            let _gone = fs::remove_file(&self.part);
        }
    }
}

/// The file behind a link, which stays a link, also where the file is not there yet.
fn behind(path: &Path) -> PathBuf {
    let beside = |to| path.parent().unwrap_or(Path::new("")).join(to);
    path.canonicalize()
        .or_else(|_| fs::read_link(path).map(beside))
        .unwrap_or_else(|_| path.to_owned())
}

fn failure(path: &Path, error: &io::Error) -> Failure {
    Failure::file(format!("{}: {error}", path.display()))
}
