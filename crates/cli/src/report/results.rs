//! Writes a command's results: text or JSON to standard output, and the files of `--out` and
//! `--junit`.

use super::failure;
use crate::exit::{self, Failure};
use crate::terminal::print::{note, print_line};
use process_pool::test_program::Searched;
use serde_json::{Value, json};
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Instant;
use tempfile::TempPath;
use test_runner::report::{json, junit};

/// The outputs of one command.
pub(crate) struct Results {
    /// Whether standard output gets JSON lines instead of text.
    is_json: bool,
    file: Option<OutputFile>,
    has_lines: bool,
    junit: Option<PathBuf>,
    pub(crate) suite: junit::Suite,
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
    /// Opens the outputs, and closes them after `work`, which returns the exit code.
    pub(crate) fn during(
        is_json: bool,
        out: Option<&Path>,
        junit: Option<&Path>,
        work: impl FnOnce(&mut Self) -> Result<u8, Failure>,
    ) -> Result<u8, Failure> {
        let mut results = Self {
            is_json,
            file: out.map(OutputFile::create).transpose()?,
            has_lines: false,
            junit: junit.map(Path::to_owned),
            suite: junit::Suite::default(),
            error: None,
        };
        let code = work(&mut results);

        if let Some(Err(error)) = junit.map(|path| results.suite.write(path)) {
            results.defer_error(Failure::file(error.to_string()));
        }
        // If standard output has failed, or there is no result, the old file is the better one.
        let is_complete = match &code {
            Ok(_) => true,
            Err(failure) => results.has_lines && failure.code != exit::FILE,
        };
        let committed = results.file.filter(|_| is_complete).map_or(Ok(()), OutputFile::commit);

        let code = code?;
        results.error.map_or(committed, Err).map(|()| code)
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

    /// Returns the path of `--junit`, if hiding it from the code under test hides nothing else.
    pub(crate) fn junit_output(&self) -> Option<PathBuf> {
        std::path::absolute(self.junit.as_ref().filter(|path| junit::has_only_reports(path))?).ok()
    }

    /// Prints text, unless standard output is for JSON.
    pub(crate) fn print(&self, text: impl Display) -> Result<(), Failure> {
        if self.is_json { Ok(()) } else { print_line(text) }
    }

    /// Runs the search of a test, and adds its result to the JUnit report.
    #[expect(clippy::disallowed_methods, reason = "JUnit's format requires the elapsed time")]
    pub(crate) fn record<E: Display>(
        &mut self,
        name: &str,
        search: impl FnOnce(&mut Self) -> Result<Searched, E>,
    ) -> Result<Searched, E> {
        let started = Instant::now();
        let result = search(self);
        self.suite.cases.push(match &result {
            Ok(Searched { passes, verdict, text, .. }) => junit::Case {
                name: name.to_owned(),
                problem: (!passes).then(|| verdict.clone()),
                output: text.clone(),
                time: started.elapsed(),
            },
            Err(error) => junit::Case::of_error(name, error.to_string(), started.elapsed()),
        });
        result
    }

    /// Writes a test's JSON lines and prints its text. `system` is its `tribunal.toml`.
    pub(crate) fn report(&mut self, test: &Searched, system: Option<&Path>) -> Result<(), Failure> {
        self.write_line(&test.json)?;
        if let Some((case, saved)) = &test.failure {
            self.write_line(&json::failure(&failure::describe(case, saved.as_deref(), system)))?;
        }
        self.print(&test.text)
    }

    pub(crate) fn write_line(&mut self, line: &Value) -> Result<(), Failure> {
        if let Some(out) = &mut self.file
            && let Err(error) = writeln!(out.file, "{line}")
        {
            let failure = Failure::io(&out.path, &error);
            self.file = None;
            self.defer_error(failure);
        }
        self.has_lines = true;
        if self.is_json { print_line(line) } else { Ok(()) }
    }

    /// Reports the scenarios that were skipped because of an interrupt.
    pub(crate) fn report_not_run(&mut self, scenarios: Vec<String>) -> Result<(), Failure> {
        note!("tribunal: interrupted: not run: {}", scenarios.join(", "));
        self.write_line(&json!({
            "version": json::VERSION,
            "kind": "interrupted",
            "not_run": scenarios,
        }))
    }

    /// Remembers an error for [`Self::during`] to return.
    pub(crate) fn defer_error(&mut self, failure: Failure) {
        self.error.get_or_insert(failure);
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
