//! Where repros are kept, and how a person names one.

use crate::exit::Failure;
use crate::resolve::scenarios::{Registry, find};
use crate::terminal::paste;
use explorer::AnyScenario;
use explorer::repro::{self, in_ci};
use explorer::serde::Deserialize;
use std::path::{Path, PathBuf};
use world::Mutant;

/// Repros in the source tree: committed, and run by every `cargo test`.
const KEPT: &str = "tests/repros";
/// Repros that go with what was built: a CI machine never writes to the source tree.
pub(crate) const TEMPORARY: &str = "target/tribunal/repros";

/// Where new repros go.
pub(crate) fn root(chosen: Option<&Path>) -> PathBuf {
    chosen.map_or_else(|| PathBuf::from(if in_ci() { TEMPORARY } else { KEPT }), Path::to_owned)
}

/// How a saved case is named in commands: by its id, where `replay` finds it by that, or its path.
pub(crate) fn name(saved: &Path) -> String {
    let id = saved.file_stem().unwrap_or_default().to_string_lossy();
    let is_found = resolve(&id).is_ok_and(|found| found == saved || is_same(&found, saved));
    if is_found { id.into_owned() } else { saved.display().to_string() }
}

/// Formats a command on a saved case.
pub(crate) fn command(words: &[&str], saved: &Path) -> String {
    paste::line(&[words, &[name(saved).as_str()]].concat())
}

/// The scenario of a saved case. One of a user's own is known in its package alone.
pub(crate) fn scenario<'a>(
    registry: &'a Registry,
    name: &str,
    saved: &Path,
) -> Result<&'a dyn AnyScenario, Failure> {
    find(registry, name).map_err(|gone| {
        let shown = saved.display();
        let saved = saved.canonicalize().unwrap_or_default();
        let package = saved.ancestors().find(|folder| folder.join("Cargo.toml").is_file());
        let other = package
            .filter(|folder| folder.join("src/main.rs").is_file() && !paste::is_package(folder));
        Failure::bad_input(match other {
            Some(folder) => {
                let words: Vec<String> = std::env::args().skip(1).collect();
                // The command is for another folder, where a relative path would be wrong.
                let (typed, whole) = (shown.to_string(), saved.display().to_string());
                let words = words.iter().map(|word| if *word == typed { &whole } else { word });
                let words: Vec<String> = words.map(|word| paste::quoted(word)).collect();
                format!(
                    "{shown}: the scenario {name:?} belongs to another package: in {}, type \
                     `cargo run -- {}`",
                    folder.display(),
                    words.join(" ")
                )
            }
            None => format!("{shown}: {}", gone.message),
        })
    })
}

/// Whether two files hold the same case: an id is made of its text.
fn is_same(one: &Path, other: &Path) -> bool {
    one.file_stem() == other.file_stem()
        && repro::read(one).is_ok_and(|one| repro::read(other).is_ok_and(|other| one == other))
}

/// Whether repros can be written below a folder, which need not be there yet. Nothing stays behind.
pub(crate) fn writable(folder: &Path) -> Result<(), Failure> {
    let there = folder.ancestors().find(|folder| folder.exists());
    // The last ancestor of a relative path has no name: it is where the process runs.
    let there = there.unwrap_or(Path::new("."));
    tempfile::tempfile_in(there).map(drop).map_err(|error| {
        let shown = folder.display();
        Failure::file(format!("{shown}: {error}: expected a folder for repros, see --repros"))
    })
}

/// The planted bug that a saved case names.
pub(crate) fn mutant(text: &str) -> Option<Mutant> {
    #[derive(Deserialize)]
    #[serde(crate = "explorer::serde")]
    struct Saved {
        case: Case,
    }
    #[derive(Deserialize)]
    #[serde(crate = "explorer::serde")]
    struct Case {
        mutant: Option<Mutant>,
    }
    toml::from_str::<Saved>(text).ok()?.case.mutant
}

/// The repros of a package whose ids begin with `name`.
fn matching(root: &Path, name: &str) -> Vec<PathBuf> {
    let mut found = repro::below(&root.join(KEPT));
    found.extend(repro::below(&root.join(TEMPORARY)));
    found.retain(|path| {
        path.file_stem().and_then(|stem| stem.to_str()).is_some_and(|stem| stem.starts_with(name))
    });
    found.dedup_by(|later, first| is_same(later, first));
    found
}

/// The file that a person means: a path, or the first letters of an id.
pub(crate) fn resolve(name: &str) -> Result<PathBuf, Failure> {
    let path = PathBuf::from(name);
    if path.exists() || name.contains('/') || name.ends_with(".toml") {
        return Ok(path);
    }
    // Cargo works in any folder of a package, so ids do too.
    let here = std::env::current_dir().unwrap_or_default();
    let packages = here.ancestors().skip(1).filter(|folder| folder.join("Cargo.toml").is_file());
    let mut found = [Path::new("")].into_iter().chain(packages).map(|root| matching(root, name));
    let found = found.find(|found| !found.is_empty()).unwrap_or_default();
    match found.as_slice() {
        [one] => Ok(one.clone()),
        [] => Err(Failure::file(format!(
            "no repro {name:?} below {KEPT} or {TEMPORARY}, and no such file: expected a path or \
             an id"
        ))),
        several => {
            let list: Vec<String> = several.iter().map(|path| path.display().to_string()).collect();
            Err(Failure::usage(format!("{name:?} names several repros: {}", list.join(", "))))
        }
    }
}
