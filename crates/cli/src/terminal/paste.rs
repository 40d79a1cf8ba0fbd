//! Works out how this program was started, to print commands and paths that a user can paste.
//!
//! Under `cargo run`, a suggested command must start with `cargo run` too, and generated files
//! belong in that package's target directory. Cargo names the *running package* in
//! `CARGO_MANIFEST_DIR`. The variable alone proves little: child processes inherit it, and
//! `--manifest-path` runs a package from any directory. So each function compares it with the
//! directory that matters to it.

use explorer::invocation::{feature_flags, profile_directory};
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

/// Returns the directory of the running package, or `None` outside cargo.
fn running_package() -> Option<PathBuf> {
    std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from)
}

/// Returns the command that starts this program from the current directory: `cargo run` if that
/// does, and otherwise the name by which the program was started.
fn program() -> String {
    if !is_started_by_cargo_run() {
        return quote(&std::env::args_os().next().unwrap_or_default().to_string_lossy());
    }

    // Use the profile and the features of this build, so that cargo need not rebuild it.
    let release = if is_debug_build() { "" } else { "--release " };
    let features: String = features().iter().map(|word| quote(word) + " ").collect();
    format!("cargo run {release}{features}--")
}

/// Returns whether a plain `cargo run` in the current directory would start this program.
fn is_started_by_cargo_run() -> bool {
    let Some(package) = running_package() else { return false };

    // `cargo run` uses the nearest manifest above the current directory.
    let here = std::env::current_dir().unwrap_or_default();
    let nearest = here.ancestors().find(|directory| directory.join("Cargo.toml").is_file());
    let Some(nearest) = nearest else { return false };

    // In Tribunal's own workspace, `cargo run` at the root also starts this program.
    let is_own_workspace = cfg!(feature = "built-in") && package.starts_with(nearest);
    package.as_path() == nearest || is_own_workspace
}

/// Returns whether this program was built without `--release`.
fn is_debug_build() -> bool {
    let program = std::env::current_exe().unwrap_or_default();
    let is_in_debug = profile_directory(&program).ends_with("debug");

    // An on-demand build is kept in `target/on-demand`, so its path does not show its profile.
    is_in_debug || cfg!(all(feature = "on-demand", debug_assertions))
}

/// Returns the directory for the files that this program generates.
///
/// Inside the package or the workspace that built the program, this is the target directory of that
/// build. Anywhere else it is `./target`. For example, a program from Tribunal's checkout that runs
/// in a user's package must not write into the checkout.
pub(crate) fn target() -> PathBuf {
    match process_pool::build::target_directory() {
        Some(target) if is_in_own_project(&target) => relative(&target),
        _ => PathBuf::from("target"),
    }
}

/// Returns whether the current directory belongs to the project that built this program into
/// `target`.
fn is_in_own_project(target: &Path) -> bool {
    let here = std::env::current_dir().unwrap_or_default();

    // The user may be in a subdirectory of the running package, or above it at a workspace's root.
    let is_near_package = running_package()
        .is_some_and(|package| here.starts_with(&package) || package.starts_with(&here));
    // By default, a target directory is at the root of its workspace. This needs no cargo.
    let is_in_workspace = target.parent().is_some_and(|workspace| here.starts_with(workspace));
    is_near_package || is_in_workspace
}

/// Returns a path relative to the current directory, if it is inside that.
pub(crate) fn relative(path: &Path) -> PathBuf {
    path.trim_prefix(std::env::current_dir().unwrap_or_default()).into()
}

/// Returns whether `directory` is exactly that of the running package. A directory above or below
/// it may hold another package, with other scenarios.
pub(crate) fn is_package(directory: &Path) -> bool {
    running_package().as_deref() == Some(directory)
}
