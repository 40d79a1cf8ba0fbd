//! Formats commands that a user can paste into a shell.

use crate::repros;
pub(crate) use page::quoted;
use std::path::{Path, PathBuf};

/// A command of this program.
pub(crate) fn line(words: &[&str]) -> String {
    let words = words.iter().map(|word| quoted(word));
    [program()].into_iter().chain(words).collect::<Vec<_>>().join(" ")
}

/// A command on a saved case: with its id, where that names it and nothing else, or with its path.
pub(crate) fn on_repro(words: &[&str], saved: &Path) -> String {
    line(&[words, &[repros::name(saved).as_str()]].concat())
}

/// What starts this program again from the folder in which it runs.
fn program() -> String {
    let here = std::env::current_dir().unwrap_or_default();
    // `cargo run` takes the package or the workspace in whose folder it is called.
    let nearest = here.ancestors().find(|folder| folder.join("Cargo.toml").is_file());
    let package = std::env::var_os("CARGO_MANIFEST_DIR");
    let is_ours = |package: &Path, nearest: &Path| {
        // Tribunal's own workspace runs this command line, whichever package it is called from.
        package == nearest || cfg!(feature = "built-in") && package.starts_with(nearest)
    };
    match (package, nearest) {
        (Some(package), Some(nearest)) if is_ours(Path::new(&package), nearest) => {
            // What is built already is built the same way again.
            let program = std::env::current_exe().unwrap_or_default();
            // It stands in the profile's folder, or in `deps` there.
            let is_debug = program.ancestors().take(3).any(|folder| folder.ends_with("debug"));
            let release = if is_debug { "" } else { "--release " };
            format!("cargo run {release}--")
        }
        _ => quoted(&std::env::args_os().next().unwrap_or_default().to_string_lossy()),
    }
}

/// The folder that cargo builds this program in, as people read it; for an installed one, where it
/// would build here.
pub(crate) fn target() -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    let program = std::env::current_exe().unwrap_or_default();
    let target = program.ancestors().find(|folder| folder.join("CACHEDIR.TAG").is_file());
    target.map_or("target".into(), |target| target.strip_prefix(&here).unwrap_or(target).into())
}

/// Whether cargo runs this program out of that folder's package.
pub(crate) fn is_package(folder: &Path) -> bool {
    std::env::var_os("CARGO_MANIFEST_DIR").is_some_and(|package| Path::new(&package) == folder)
}
