//! Formats commands that a user can paste into a shell.

use explorer::invocation::feature_flags;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

pub(crate) use html_report::hints::quote;

/// Formats a command of this program.
pub(crate) fn line(words: &[&str]) -> String {
    let words = words.iter().map(|word| quote(word));
    [program()].into_iter().chain(words).collect::<Vec<_>>().join(" ")
}

/// Returns the cargo flags that select this program's features. Call it at startup to cache them,
/// because a build with other features may later overwrite the executable.
pub(crate) fn features() -> &'static [String] {
    static FLAGS: LazyLock<Vec<String>> =
        LazyLock::new(|| if cfg!(feature = "built-in") { Vec::new() } else { feature_flags() });
    &FLAGS
}

/// Returns the command that starts this program from the current directory.
fn program() -> String {
    let here = std::env::current_dir().unwrap_or_default();
    // `cargo run` uses the nearest manifest above the current directory.
    let nearest = here.ancestors().find(|directory| directory.join("Cargo.toml").is_file());
    let package = std::env::var_os("CARGO_MANIFEST_DIR");
    let is_ours = |package: &Path, nearest: &Path| {
        // In Tribunal's own workspace, `cargo run` at the root also starts this program.
        package == nearest || cfg!(feature = "built-in") && package.starts_with(nearest)
    };
    match (package, nearest) {
        (Some(package), Some(nearest)) if is_ours(Path::new(&package), nearest) => {
            // Use the profile that this program was built with, so that cargo need not rebuild it.
            let program = std::env::current_exe().unwrap_or_default();
            let is_debug =
                program.ancestors().take(3).any(|directory| directory.ends_with("debug"))
                    || cfg!(all(feature = "on-demand", debug_assertions));
            let release = if is_debug { "" } else { "--release " };
            let features: String = features().iter().map(|word| quote(word) + " ").collect();
            format!("cargo run {release}{features}--")
        }
        _ => quote(&std::env::args_os().next().unwrap_or_default().to_string_lossy()),
    }
}

/// Returns the target directory for files that this program writes. That is the one that it was
/// built in only if it runs for that package. Anywhere else, such as in a user's package with a
/// program from Tribunal's checkout, it is `target`.
pub(crate) fn target() -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    let is_home = |target: &PathBuf| match std::env::var_os("CARGO_MANIFEST_DIR") {
        Some(package) if here.starts_with(&package) || Path::new(&package).starts_with(&here) => {
            true
        }
        _ => target.parent().is_some_and(|workspace| here.starts_with(workspace)),
    };
    process_pool::build::target_directory()
        .filter(is_home)
        .map_or("target".into(), |target| relative(&target))
}

/// Returns a path relative to the current directory, if it is inside that.
pub(crate) fn relative(path: &Path) -> PathBuf {
    path.strip_prefix(std::env::current_dir().unwrap_or_default()).unwrap_or(path).into()
}

/// Returns whether cargo is running this program from the package in `directory`.
pub(crate) fn is_package(directory: &Path) -> bool {
    std::env::var_os("CARGO_MANIFEST_DIR").is_some_and(|package| Path::new(&package) == directory)
}
