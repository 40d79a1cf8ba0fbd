//! Runs cargo and reads its messages.

use cargo_metadata::diagnostic::DiagnosticLevel;
use cargo_metadata::{Artifact, Message};
use std::io::{self, BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The reason why a program could not be built.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Cargo or rustc could not be started.
    #[error("cannot run {0}: {1}; is it on PATH?")]
    Tool(&'static str, io::Error),
    /// The build failed with these messages.
    #[error("the build failed:\n{0}")]
    Failed(String),
    /// The checkout that this program was built from has been moved or deleted.
    #[error("Tribunal's sources are no longer at {}", .0.display())]
    NoSources(PathBuf),
    /// A file or directory could not be written.
    #[error("{}: {}", .0.display(), .1)]
    File(PathBuf, io::Error),
}

/// Receives each line of cargo's progress output.
pub type Progress<'a> = &'a mut (dyn FnMut(&str) + Send);

/// Returns the target triple of this machine.
///
/// # Errors
/// If rustc cannot be run.
pub fn host() -> Result<String, Error> {
    let output = Command::new("rustc").arg("-vV").output().map_err(|e| Error::Tool("rustc", e))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let host = text.lines().find_map(|line| line.strip_prefix("host: ")).map(str::to_owned);
    host.ok_or_else(|| Error::Failed(String::from_utf8_lossy(&output.stderr).into_owned()))
}

/// Runs a cargo command that compiles, and returns the executables among its artifacts.
///
/// `progress` is not called if everything is up to date.
///
/// # Errors
/// If cargo cannot be started, or fails.
pub fn run(cargo: &mut Command, progress: Progress<'_>) -> Result<Vec<Artifact>, Error> {
    cargo.args(["--message-format=json", "--color=never"]).stdin(Stdio::null());
    remove_package_variables(cargo);
    let child = cargo.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| Error::Tool("cargo", error))?;
    let stdout = BufReader::new(child.stdout.take().expect("standard output is piped"));
    let stderr = BufReader::new(child.stderr.take().expect("standard error is piped"));
    let (mut executables, mut errors, mut other) = (Vec::new(), String::new(), String::new());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for line in stderr.lines().map_while(Result::ok) {
                match line.split_whitespace().next() {
                    Some("Compiling" | "Downloading" | "Updating" | "Blocking") => progress(&line),
                    _ => other.extend([&line, "\n"]),
                }
            }
        });
        for message in Message::parse_stream(stdout).map_while(Result::ok) {
            match message {
                Message::CompilerArtifact(built) if built.executable.is_some() => {
                    executables.push(built);
                }
                Message::CompilerMessage(said) if said.message.level == DiagnosticLevel::Error => {
                    errors.extend(said.message.rendered);
                }
                _ => {}
            }
        }
    });
    match child.wait().map_err(|error| Error::Tool("cargo", error))? {
        status if status.success() => Ok(executables),
        status => Err(Error::Failed(format!("{errors}{other}cargo ended with {status}"))),
    }
}

/// Removes the variables with which `cargo run` and `cargo test` describe the running package. Some
/// build scripts, such as `ring`'s, watch them, so cargo would rebuild those crates and their
/// dependents, and again in the user's next build.
pub fn remove_package_variables(cargo: &mut Command) {
    let prefixes = ["CARGO_MANIFEST_", "CARGO_PKG_"];
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text == "OUT_DIR" || prefixes.iter().any(|prefix| text.starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_build_from_a_shell_stays_fresh_under_cargo() -> io::Result<()> {
        let directory = tempfile::tempdir()?;
        let root = directory.path();
        fs::write(root.join("Cargo.toml"), "package = { name = 'app' }\n[workspace]")?;
        let script = "fn main() { println! { \"cargo:rerun-if-env-changed=CARGO_PKG_NAME\" } }";
        fs::write(root.join("build.rs"), script)?;
        fs::create_dir(root.join("src"))?;
        fs::write(root.join("src/main.rs"), "fn main() {}")?;
        let build = || {
            let mut cargo = Command::new("cargo");
            cargo.current_dir(root).args(["build", "--target-dir=target"]);
            cargo
        };
        assert!(build().env_remove("CARGO_PKG_NAME").output()?.status.success());
        let built = run(&mut build(), &mut |_| {}).expect("it compiles");
        assert!(built[0].fresh);
        Ok(())
    }
}
