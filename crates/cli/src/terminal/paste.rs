//! Formats commands that a user can paste into a shell.

use std::path::{Path, PathBuf};

/// Quotes a word for a POSIX shell.
pub(crate) fn quoted(word: &str) -> String {
    shell_words::quote(word).into_owned()
}

/// Formats a command of this program.
pub(crate) fn line(words: &[&str]) -> String {
    let words = words.iter().map(|word| quoted(word));
    [program()].into_iter().chain(words).collect::<Vec<_>>().join(" ")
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
            // Name this program's profile, so that nothing is built again.
            let program = std::env::current_exe().unwrap_or_default();
            let is_debug = program.ancestors().take(3).any(|folder| folder.ends_with("debug"))
                || cfg!(all(feature = "on-demand", debug_assertions));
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
    let target = worker::build::target_directory().unwrap_or_else(|| "target".into());
    target.strip_prefix(&here).unwrap_or(&target).into()
}

/// Whether cargo runs this program out of that folder's package.
pub(crate) fn is_package(folder: &Path) -> bool {
    std::env::var_os("CARGO_MANIFEST_DIR").is_some_and(|package| Path::new(&package) == folder)
}
