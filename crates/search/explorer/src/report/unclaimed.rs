//! Finds saved cases that no test runs, such as those of a renamed scenario.
//!
//! One test cannot know which scenarios the other tests explore, so this module searches the
//! package's source for the scenarios' names. That is a heuristic, so callers report the result
//! only as a warning.

use crate::case::repro;
use std::fs;
use std::path::{Path, PathBuf};

/// The text of a package's Rust files.
#[derive(Debug)]
pub struct Sources(String);

impl Sources {
    /// Reads the Rust files below a package's folder.
    pub fn of(package: &Path) -> Self {
        let (mut text, mut folders) = (String::new(), vec![package.join(".")]);
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
                let (path, name) = (entry.path(), entry.file_name());
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    let is_source = name != "target" && !name.to_string_lossy().starts_with('.');
                    folders.extend(is_source.then_some(path));
                } else if path.extension().is_some_and(|extension| extension == "rs") {
                    text.extend(fs::read_to_string(path));
                }
            }
        }
        Self(text)
    }

    /// Returns whether any code calls a function that runs saved cases.
    pub fn run_saved_cases(&self) -> bool {
        ["explore(", "explore_with(", "replay(", "replay_all(", "replay_saved(", "tribunal::test"]
            .iter()
            .any(|call| self.0.contains(call))
    }

    /// Returns whether the source could give a scenario this name. That is so if the name appears
    /// as a string literal or as the name of a service test, or if a format string has its prefix
    /// or suffix.
    pub fn name(&self, scenario: &str) -> bool {
        let last = scenario.rsplit("::").next().unwrap_or(scenario);
        let whole = [format!("\"{last}\""), format!("\"{scenario}\""), format!("fn {last}(")];
        // A macro can define a test from its name.
        let is_in_name = |c: char| c.is_alphanumeric() || c == '_';
        let is_word = |(at, _): (usize, &str)| {
            let (before, after) = (self.0[..at].trim_end(), &self.0[at + last.len()..]);
            before.ends_with(['(', '{', '[', ',', ';']) && !after.starts_with(is_in_name)
        };
        if last != scenario && self.0.match_indices(last).any(is_word) {
            return true;
        }
        let splits = scenario.match_indices(['_', '-', ':']).map(|(at, _)| at);
        let formatted = splits.flat_map(|at| {
            [format!("\"{}{{", &scenario[..=at]), format!("}}{}\"", &scenario[at..])]
        });
        // The log test kit derives its scenarios' names by adding suffixes to one base name.
        let base = ["_datagrams", "_progress"].iter().find_map(|end| scenario.strip_suffix(end));
        // A checker often has the same name as its scenario, and keeps it when the scenario is
        // renamed. So a checker's name does not count as a match.
        let is_checker = |at: usize| {
            let before = self.0[..at].trim_end();
            before.ends_with("violated(") || before.ends_with("Anomaly::new(")
        };
        let occurs = |text: String| self.0.match_indices(&text).any(|(at, _)| !is_checker(at));
        whole.into_iter().chain(formatted).any(occurs) || base.is_some_and(|base| self.name(base))
    }
}

/// Returns whether a saved case belongs to a `tribunal.toml`.
pub fn is_of_system(header: &repro::Header) -> bool {
    header.defined_by() == repro::DefinedBy::File
}

/// Returns whether a scenario is that of `tribunal test -- COMMAND`, such as `run-pytest::4f1c2a90`
/// or `cargo-test::api::login`. The path of a `#[tribunal::test]` cannot have a hyphen.
pub fn is_of_command(scenario: &str) -> bool {
    scenario.contains("::") && ["cargo-", "run-"].iter().any(|start| scenario.starts_with(start))
}

/// Returns whether the package can have a test program with this crate name.
pub fn has_test_program(package: &Path, name: &str) -> bool {
    let manifest = fs::read_to_string(package.join("Cargo.toml")).unwrap_or_default();
    let entries = ["tests", "src/bin"].map(|folder| fs::read_dir(package.join(folder)));
    let mut files = entries.into_iter().flatten().flatten().flatten().map(|entry| entry.path());
    let is_program = |path: PathBuf| {
        path.file_stem().is_some_and(|stem| stem.to_string_lossy().replace('-', "_") == name)
            && (path.is_file() || path.join("main.rs").is_file())
    };
    files.any(is_program) || manifest.replace('-', "_").contains(&format!("\"{name}\""))
}

/// Returns each saved case below `root` with its header. Cases of planted bugs and unreadable files
/// are left out.
pub fn headers(root: &Path) -> Vec<(PathBuf, repro::Header)> {
    let paths =
        repro::below(root).into_iter().filter(|path| !path.starts_with(root.join("mutants")));
    let header = |path: &Path| repro::header(path, &repro::read(path).ok()?).ok();
    paths.filter_map(|path| header(&path).map(|header| (path, header))).collect()
}

/// Returns each saved case below `root` with the name of its scenario, unless `is_run` accepts that
/// name.
pub fn saved_cases(root: &Path, mut is_run: impl FnMut(&str) -> bool) -> Vec<(PathBuf, String)> {
    let named = headers(root).into_iter().map(|(path, header)| (path, header.case.scenario));
    named.filter(|(_, name)| !is_run(name)).collect()
}

/// Describes a saved case that no test runs, and what to do about it.
pub fn describe(path: &Path, scenario: &str) -> String {
    format!(
        "{}: no test runs this saved case, because there is no scenario {scenario:?}; after a \
         rename, change `scenario` in the file and move it to the folder of the new name",
        path.display()
    )
}

#[test]
fn names_are_found_in_literals_format_strings_and_tests() {
    let sources = Sources(
        r#""cas_paxos" "bank_{mode}" "{}_slow" "raft" fn no_loss( sound!(by_macro, violated("cas"
           all! { first; second }"#
            .to_owned(),
    );
    for name in [
        "cas_paxos",
        "bank_careless",
        "queue_slow",
        "raft_progress",
        "trial::no_loss",
        "trial::by_macro",
        "trial::first",
        "trial::second",
    ] {
        assert!(sources.name(name), "{name}");
    }
    for name in ["caspaxos", "paxos", "cas", "bank", "trial::loss", "trial::by"] {
        assert!(!sources.name(name), "{name}");
    }
}
