//! What has started a search. That decides where its files go, and which commands it suggests.

use crate::saved::{package, shown};
use explorer::invocation::Typed;
use explorer::page::folder::Folder;
use explorer::verbosity::details;
use explorer::{Field, SeedToken, field, invocation, repro};
use std::path::{Path, PathBuf};

#[cfg_attr(not(feature = "processes"), expect(dead_code, reason = "only scenarios run"))]
#[derive(Clone)]
pub(crate) enum Caller {
    /// A `#[test]` that explores a scenario. This is its nth search, counted from 1.
    Scenario(u32),
    /// A `#[tribunal::test]`, by libtest's name for it. `rerun` is the command that has started it,
    /// if `cargo test` would run other cases.
    Test { name: String, rerun: Option<String> },
    /// `tribunal test`.
    Command(Typed),
}

impl Caller {
    pub(crate) fn is_scenario(&self) -> bool {
        matches!(self, Self::Scenario(_))
    }

    /// Returns the directory for generated files: cargo's, or one beside a system's file.
    pub(crate) fn target(&self) -> PathBuf {
        if let Self::Command(Typed { target: Some(target), .. }) = self {
            return target.clone();
        }

        let test = std::env::current_exe().unwrap_or_default();
        let target = test.ancestors().find(|folder| folder.join("CACHEDIR.TAG").is_file());
        let target = target.filter(|_| !matches!(self, Self::Command(_)));
        target.map_or_else(|| package().join("target"), Path::to_owned)
    }

    /// Returns the directory for repros that stay out of the source tree, as in CI.
    pub(crate) fn temporary_repros(&self) -> PathBuf {
        self.target().join("tribunal/repros")
    }

    /// Formats a path relative to where the user is.
    pub(crate) fn shown(&self, path: &Path) -> String {
        match self {
            Self::Command(Typed { directory, .. }) => {
                directory.join(shown(path)).display().to_string()
            }
            _ => shown(path),
        }
    }

    /// Formats a command of the command line on a saved case.
    pub(crate) fn command(&self, verb: &str, path: &str) -> String {
        format!("{} {verb} {}", self.program(), shell_words::quote(path))
    }

    /// Returns the words that start the command line.
    pub(crate) fn program(&self) -> String {
        match self {
            Self::Scenario(_) if self.has_commands() => {
                let flags: String =
                    invocation::build_flags().into_iter().map(|flag| flag + " ").collect();
                format!("cargo run {flags}--")
            }
            Self::Scenario(_) | Self::Test { .. } => "tribunal".to_owned(),
            Self::Command(Typed { program, .. }) => program.clone(),
        }
    }

    /// Returns a test's name in a headline. Most systems' files have the same name.
    pub(crate) fn title(&self, name: &str) -> String {
        match self {
            Self::Command(Typed { title: Some(title), .. }) => title.clone(),
            Self::Command(_) => explorer::trace::system_title(&package(), name),
            _ => name.to_owned(),
        }
    }

    /// Returns the directory for pages, and for the folders of failures.
    pub(crate) fn pages(&self) -> PathBuf {
        self.target().join("tribunal/view")
    }

    /// Returns a report's lines about a folder. Failing to write it is not a second failure.
    pub(crate) fn folder_lines(&self, folder: std::io::Result<Folder>) -> Vec<Field> {
        match folder {
            Ok(folder) => {
                details(folder.describe(&self.shown(&folder.path), &self.program())).collect()
            }
            Err(error) => vec![field!("files", "not written: {error}")],
        }
    }

    /// Returns whether the user has a command line that can run the saved cases.
    pub(crate) fn has_commands(&self) -> bool {
        !self.is_scenario() || package().join("src/main.rs").is_file()
    }

    /// Returns whether a failure is best repeated from its seed. CI discards its saved case, and
    /// the user of `cargo test` may lack the command line.
    pub(crate) fn prefers_seeds(&self) -> bool {
        repro::in_ci() || !matches!(self, Self::Command(_))
    }

    /// Formats the command or the call that replays a saved case. A test does not replay the
    /// temporary ones by itself.
    pub(crate) fn replay(&self, path: &Path) -> String {
        let is_temporary = path.starts_with(self.temporary_repros());
        let path = &self.shown(path);
        match self {
            Self::Test { name, .. } if !is_temporary => invocation::cargo_test(Some(name)),
            _ if self.has_commands() => self.command("replay", path),
            _ => format!("tribunal::replay(&scenario, {path:?})"),
        }
    }

    /// Formats the report's line with the command that runs this seed alone.
    pub(crate) fn rerun_line(&self, seed: SeedToken) -> Field {
        field!("rerun", "{}", self.seed_command(seed))
    }

    /// Returns the command that runs the case of one seed.
    pub(crate) fn seed_command(&self, seed: SeedToken) -> String {
        let test = match self {
            Self::Command(Typed { rerun: Some(command), .. }) => command.clone(),
            Self::Command(Typed { program, arguments, .. }) => {
                return format!("{program} {arguments} --seed {seed}");
            }
            Self::Test { rerun: Some(command), .. } => {
                return format!("{command} --seed {seed}");
            }
            Self::Test { name, .. } => invocation::cargo_test(Some(name)),
            Self::Scenario(call) => {
                // libtest names each thread after its test.
                let thread = std::thread::current();
                let test = invocation::cargo_test(thread.name().filter(|name| *name != "main"));
                if *call > 1 { format!("TRIBUNAL_CALL={call} {test}") } else { test }
            }
        };
        format!("TRIBUNAL_SEED={seed} {test}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_temporary_case_is_replayed_by_its_path() {
        let caller = Caller::Test { name: "lost_write".to_owned(), rerun: None };
        let temporary = caller.replay(&caller.temporary_repros().join("a.toml"));
        assert!(temporary.starts_with("tribunal replay "), "{temporary}");
        let kept = caller.replay(&package().join("tests/repros/a.toml"));
        assert!(kept.starts_with("cargo test "), "{kept}");
    }
}
