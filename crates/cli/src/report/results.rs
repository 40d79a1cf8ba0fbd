//! Writes a command's results to standard output and to a file of JSON lines.

use crate::exit::Failure;
use crate::report::json::JSON_VERSION;
use crate::terminal::print::{note, print_line};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use tempfile::TempPath;

/// Writes JSON lines to standard output, a file, or both.
pub(crate) struct Results {
    printing: bool,
    file: Option<OutputFile>,
    /// The first write error. It is reported at the end, so that the run still gives its verdict.
    error: Option<Failure>,
}

/// An output file that replaces the old one only once it is complete.
pub(crate) struct OutputFile {
    path: PathBuf,
    file: File,
    /// The temporary path of `file`. `None` for a destination such as `/dev/stderr`, which is
    /// written directly.
    temporary: Option<TempPath>,
}

impl Results {
    pub(crate) fn open(printing: bool, path: Option<&Path>) -> Result<Self, Failure> {
        Ok(Self { printing, file: path.map(OutputFile::create).transpose()?, error: None })
    }

    /// Returns the files that this command writes while it runs, besides the default directories.
    /// Its standard streams may be redirected to files too.
    pub(crate) fn outputs(&self, repros: Option<&Path>) -> Vec<PathBuf> {
        let mut paths: Vec<&Path> = vec!["/dev/stdout".as_ref(), "/dev/stderr".as_ref()];
        paths.extend(repros);
        if let Some(OutputFile { path, temporary, .. }) = &self.file {
            paths.extend(temporary.iter().flat_map(|temporary| [&**path, temporary]));
        }
        let is_file = |path: &PathBuf| !path.starts_with("/dev") && !path.starts_with("/proc");
        paths.into_iter().filter_map(resolve).filter(is_file).collect()
    }

    pub(crate) fn write_line(&mut self, line: &Value) -> Result<(), Failure> {
        if let Some(out) = &mut self.file
            && let Err(error) = writeln!(out.file, "{line}")
        {
            let failure = Failure::io(&out.path, &error);
            self.file = None;
            self.defer_error(failure);
        }
        if self.printing { print_line(line.to_string()) } else { Ok(()) }
    }

    /// Reports the scenarios that were skipped because of an interrupt.
    pub(crate) fn report_not_run(&mut self, scenarios: Vec<String>) -> Result<(), Failure> {
        note!("tribunal: interrupted: not run: {}", scenarios.join(", "));
        self.write_line(&json!({
            "version": JSON_VERSION,
            "kind": "interrupted",
            "not_run": scenarios,
        }))
    }

    /// Remembers an error for [`Self::close`] to return.
    pub(crate) fn defer_error(&mut self, failure: Failure) {
        self.error.get_or_insert(failure);
    }

    /// Moves the file to its final path, and returns the first deferred error, if any.
    pub(crate) fn close(self) -> Result<(), Failure> {
        let committed = self.file.map_or(Ok(()), |out| out.commit());
        self.error.map_or(committed, Err)
    }
}

impl OutputFile {
    pub(crate) fn create(path: &Path) -> Result<Self, Failure> {
        let (file, temporary) = open(path).map_err(|error| Failure::io(path, &error))?;
        Ok(Self { path: path.to_owned(), file, temporary })
    }

    /// Writes `text` as the whole file, and moves the file to its final path.
    pub(crate) fn write(mut self, text: &str) -> Result<(), Failure> {
        self.file.write_all(text.as_bytes()).map_err(|error| Failure::io(&self.path, &error))?;
        self.commit()
    }

    fn commit(self) -> Result<(), Failure> {
        let Some(temporary) = self.temporary else { return Ok(()) };
        let synced = self.file.sync_all();
        let renamed = synced.and_then(|()| Ok(temporary.persist(follow_link(&self.path))?));
        renamed.map_err(|error| Failure::io(&self.path, &error))
    }
}

fn open(path: &Path) -> io::Result<(File, Option<TempPath>)> {
    let old = fs::metadata(path).ok();
    match &old {
        Some(old) if !old.is_file() => return Ok((File::create(path)?, None)),
        Some(old) if old.permissions().readonly() => {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        _ => {}
    }
    let destination = std::path::absolute(follow_link(path))?;
    let directory = destination.parent().unwrap_or(&destination);
    fs::create_dir_all(directory)?;
    // Create the file here, so that it gets default permissions rather than `tempfile`'s.
    let create = |path: &Path| File::create_new(path);
    let (file, name) = tempfile::Builder::new().make_in(directory, create)?.into_parts();
    if let Some(old) = old {
        file.set_permissions(old.permissions())?;
    }
    Ok((file, Some(name)))
}

/// Follows a symbolic link, even a dangling one, so that the link itself is not replaced.
fn follow_link(path: &Path) -> PathBuf {
    let beside = |to| path.parent().unwrap_or(Path::new("")).join(to);
    path.canonicalize()
        .or_else(|_| fs::read_link(path).map(beside))
        .unwrap_or_else(|_| path.to_owned())
}

/// Makes a path absolute, without links or `..` in the part that exists.
fn resolve(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    let resolve = |start: &Path| {
        let rest = path.strip_prefix(start).ok()?;
        Some(start.canonicalize().ok()?.join(rest).components().collect())
    };
    path.ancestors().find_map(resolve)
}
