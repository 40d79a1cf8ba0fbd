//! The host's files that no simulation sees, because they change between two runs of one case:
//! Tribunal's own output, and the caches that running a project's programs leaves in it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// Where Tribunal writes by default, in any directory.
const DEFAULT_OUTPUTS: [&str; 2] = ["tests/repros", "target/tribunal"];
const CACHES: [&str; 2] = ["__pycache__", ".pytest_cache"];

/// The project's directory, and the paths to which this command writes.
static HIDDEN: OnceLock<(PathBuf, Vec<PathBuf>)> = OnceLock::new();

/// Hides these absolute paths from all later simulations of this process, along with the default
/// outputs and the caches in the project.
pub fn hide_outputs(mut outputs: Vec<PathBuf>) {
    let project = std::env::current_dir().unwrap_or_default();
    outputs.extend(DEFAULT_OUTPUTS.map(|path| project.join(path)));
    // An output directory may be the project itself, which must stay visible.
    outputs.retain(|output| !project.starts_with(output));
    HIDDEN.get_or_init(|| (project, outputs));
}

pub(super) fn is_hidden(path: &Path) -> bool {
    let Some((project, outputs)) = HIDDEN.get() else { return false };
    if path.starts_with(super::files::project_root().unwrap_or(project))
        && !project.starts_with(path)
    {
        let is_cache = CACHES.iter().any(|cache| path.ends_with(cache)) && !is_installed(path);
        if is_cache || DEFAULT_OUTPUTS.iter().any(|output| path.ends_with(output)) {
            return true;
        }
    }
    if outputs.iter().any(|output| output == path) {
        return true;
    }
    // Saving creates an output's parent directories too.
    !project.starts_with(path)
        && outputs.iter().any(|output| output.starts_with(path))
        && fs::read_dir(path).is_ok_and(|all| all.flatten().all(|entry| is_hidden(&entry.path())))
}

/// Returns whether a path belongs to an installed Python package or to Python's own library.
pub(crate) fn is_installed(path: &Path) -> bool {
    let text = path.to_string_lossy();
    ["/site-packages/", "/dist-packages/", "/lib/python3"].iter().any(|part| text.contains(part))
        || HIDDEN.get().is_some_and(|(project, _)| is_pip_target(path, project))
}

/// Returns whether a path is in a directory below the project that `pip install --target` has
/// filled.
fn is_pip_target(path: &Path, project: &Path) -> bool {
    let is_metadata = |entry: fs::DirEntry| {
        entry.path().extension().is_some_and(|extension| extension == "dist-info")
    };
    let mut directories =
        path.ancestors().skip(1).take_while(|directory| !project.starts_with(directory));
    path.starts_with(super::files::project_root().unwrap_or(project))
        && directories.any(|directory| {
            fs::read_dir(directory).is_ok_and(|all| all.flatten().any(is_metadata))
        })
}
