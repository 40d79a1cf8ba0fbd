//! Saved cases of stores (storage engines under crash tests). Only the test program of the store's
//! own package can run them.

use super::{repros, services};
use crate::exit::{self, Failure};
use crate::terminal::print::print_line;
use explorer::{repro, unclaimed};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The engine's name in a store's repro.
const ENGINE: &str = "store";

/// A store's saved case.
pub(crate) struct StoreCase {
    pub(crate) path: PathBuf,
    scenario: String,
}

impl StoreCase {
    /// Returns the case that `repro` names, if it belongs to a store. A missing or malformed file
    /// is left for the caller to report.
    pub(crate) fn find(repro: &str) -> Option<Self> {
        let path = repros::resolve(repro).ok()?;
        let header = repro::header(&path, &repro::read(&path).ok()?).ok()?;
        (header.engine.as_deref() == Some(ENGINE))
            .then_some(Self { path, scenario: header.case.scenario })
    }

    /// Returns the error for a command or flag that is not supported for stores.
    pub(crate) fn unsupported(&self, what: &str) -> Failure {
        Failure::usage(format!(
            "{}: {what} is not available for a store's case; use `replay`, `view` or `export`",
            self.path.display()
        ))
    }

    /// Runs the command `verb` in the package's test program, prints its output, and returns its
    /// exit code.
    pub(crate) fn run(&self, verb: &str, out: Option<&Path>) -> Result<u8, Failure> {
        let package = &services::package_of(&self.path, &self.scenario)?;
        let (target, test) = self.scenario.split_once("::").unwrap_or((&self.scenario, ""));
        let absolute = |path| std::path::absolute(path).map_err(|e| Failure::unreadable(path, &e));
        let (path, out) = (absolute(&self.path)?, out.map(absolute).transpose()?);
        let out = out.as_deref().map(Path::to_string_lossy);
        let command = serde_json::json!({ verb: { "path": path.to_string_lossy(), "out": out } });
        let unclaimed = || Failure::bad_input(unclaimed::describe(&self.path, &self.scenario));
        let program = services::build_tests(package, target, &[])?.pop().ok_or_else(unclaimed)?;
        let output = Command::new(&program)
            .args([test, "--exact", "--include-ignored", "--nocapture"])
            .current_dir(package)
            .env("CARGO_MANIFEST_DIR", package)
            .env("TRIBUNAL_ROLE", "command")
            .env("TRIBUNAL_ARGUMENTS", command.to_string())
            .output()
            .map_err(|error| Failure::unreadable(&program, &error))?;
        let text = String::from_utf8_lossy(&output.stderr).trim_end().to_owned();
        match output.status.code().and_then(|code| u8::try_from(code).ok()) {
            // A sweep exits before libtest can print its summary.
            _ if String::from_utf8_lossy(&output.stdout).contains("test result:") => {
                Err(unclaimed())
            }
            Some(code @ ..=exit::UNKNOWN) => print_line(text).map(|()| code),
            Some(code @ (exit::USAGE | exit::BAD_INPUT | exit::FILE)) => {
                Err(Failure { code, message: text })
            }
            _ => Err(Failure::internal(format!(
                "the test program failed ({}): {text}",
                output.status
            ))),
        }
    }
}
