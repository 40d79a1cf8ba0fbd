//! Decides which of the user's environment variables a command gets.
//!
//! It gets all but the *volatile* ones, which describe the terminal or the tool that has started
//! the test. They would change its system calls, by which a saved case finds its places: libtest
//! opens the file that `TERM` names, and with `RUST_BACKTRACE` a panic reads debug information. Nor
//! does it get those that name a proxy.

use crate::shell;
use process_pool::command::PROXY_VARIABLES;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use test_runner::nested::SIMULATED;

const VOLATILE: &[&str] = &[
    "_",
    "CARGO_MAKEFLAGS",
    "COLORTERM",
    "COLUMNS",
    "LINES",
    "LS_COLORS",
    "MAKEFLAGS",
    "OLDPWD",
    "RUST_BACKTRACE",
    "RUST_LIB_BACKTRACE",
    "RUST_RECURSION_COUNT",
    "SHLVL",
    "SSH_AUTH_SOCK",
    "SSH_CLIENT",
    "SSH_CONNECTION",
    "SSH_TTY",
    "TERM",
    "TMPDIR",
    "WINDOWID",
];
const VOLATILE_STARTS: [&str; 7] =
    ["NEXTEST", "__NEXTEST", "RUST_TEST_", "TERM_", "TMUX", "TRIBUNAL_", "XDG_SESSION_"];

/// The variables that differ between any two shells, builds or jobs, so that naming them would hide
/// the change that matters.
const UNSAVED: [&str; 6] =
    ["HOSTNAME", "INVOCATION_ID", "JOURNAL_STREAM", "LD_LIBRARY_PATH", "OUT_DIR", "PWD"];
const UNSAVED_STARTS: [&str; 10] = [
    "ACTIONS_",
    "CARGO",
    "CI_",
    "GITHUB_",
    "NEXTEST",
    "RUNNER_",
    "RUSTUP_",
    "SSL_CERT_",
    "VSCODE_",
    "XDG_",
];

const FIXED: [(&str, &str); 4] = [
    (SIMULATED, "1"),
    // With more threads, libtest waits with a timeout, which would delay the report of a deadlock.
    ("RUST_TEST_THREADS", "1"),
    // A trace needs each line at its time, and no cache outlives its case.
    ("PYTHONUNBUFFERED", "1"),
    ("PYTHONDONTWRITEBYTECODE", "1"),
];

/// Returns the command's variables.
pub(super) fn variables() -> BTreeMap<OsString, OsString> {
    let mut all = BTreeMap::from_iter(std::env::vars_os());
    all.retain(|name, _| !is_volatile(&name.to_string_lossy()));
    all.extend(FIXED.map(|(name, value)| (name.into(), value.into())));
    all.extend(
        std::env::var_os("TRIBUNAL_BACKTRACE").map(|style| ("RUST_BACKTRACE".into(), style)),
    );
    all.insert("PWD".into(), shell::project().into());

    if !all.contains_key(OsStr::new("CARGO")) {
        // Tribunal sets this for its own processes.
        all.remove(OsStr::new("CARGO_MANIFEST_DIR"));
    } else if let Some(list) = all.get_mut(OsStr::new("LD_LIBRARY_PATH")) {
        let needed = std::env::split_paths(list).filter(|path| !is_static_output(path));
        if let Ok(needed) = std::env::join_paths(needed) {
            *list = needed;
        }
    }
    all
}

/// Returns the variables of which a saved case keeps a hash, each with its name as an input.
pub(super) fn inputs(
    variables: &BTreeMap<OsString, OsString>,
) -> impl Iterator<Item = (String, String)> {
    variables.iter().filter_map(|(name, value)| {
        let name = name.to_str()?;
        let is_unsaved = UNSAVED.contains(&name)
            || UNSAVED_STARTS.iter().any(|start| name.starts_with(start))
            || FIXED.iter().any(|(fixed, _)| *fixed == name);
        (!is_unsaved).then(|| (format!("the variable {name}"), value.to_string_lossy().into()))
    })
}

fn is_volatile(name: &str) -> bool {
    // Tests find the package's binaries through these.
    if name.starts_with("NEXTEST_BIN_EXE_") {
        return false;
    }

    VOLATILE.contains(&name)
        || PROXY_VARIABLES.contains(&name)
        || VOLATILE_STARTS.iter().any(|start| name.starts_with(start))
        || (name.starts_with("CARGO_TARGET_") && name.ends_with("_RUNNER"))
}

/// Returns whether a directory is a build script's output without shared libraries. Cargo lists
/// more of those for `--workspace` than for one package, and the dynamic linker searches each.
fn is_static_output(directory: &Path) -> bool {
    let mut entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    directory.iter().any(|part| part == "out")
        && !entries.any(|entry| entry.file_name().to_string_lossy().contains(".so"))
}

/// Returns the paths that arguments or values may name, as `--data=/tmp/a` and `/tmp/bin:/bin` do.
pub(super) fn paths<'a>(texts: impl Iterator<Item = &'a OsString>) -> Vec<PathBuf> {
    let parts = texts.flat_map(|text| text.as_bytes().split(|byte| b":=".contains(byte)));

    let mut paths = Vec::new();
    for path in parts.filter(|part| part.contains(&b'/')).map(OsStr::from_bytes) {
        if let Ok(real) = Path::new(path).canonicalize() {
            paths.extend([path.into(), real]);
        }
    }
    paths
}
