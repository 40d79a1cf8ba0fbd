//! Builds programs from published crates. An installation from a registry has no workspace, so this
//! writes a small package for each program.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::PathBuf;

/// The profiles of Tribunal's own workspace, as far as a program depends on them: what overflows
/// must do so everywhere.
const PROFILES: &str = "\
[profile.dev]
opt-level = 1
debug = false
debug-assertions = false
overflow-checks = true
lto = \"off\"

[profile.release]
overflow-checks = true
codegen-units = 1
";

/// A program that is one expression.
#[derive(Clone, Copy, Debug)]
pub struct Program<'a> {
    /// What it is called.
    pub name: &'a str,
    /// What its `main` returns.
    pub main: &'a str,
    /// The crates that this names, each with its features.
    pub crates: &'a [(&'a str, &'a [&'a str])],
}

impl Program<'_> {
    /// Writes its package, and says in which folder. `source` is what a manifest says of where
    /// Tribunal's crates come from.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn write(&self, source: &str) -> io::Result<PathBuf> {
        let Self { name, main, crates } = self;
        let home = std::env::home_dir().map(|home| home.join(".cache"));
        let folder = home.unwrap_or_else(std::env::temp_dir).join("tribunal");
        let folder = folder.join(env!("CARGO_PKG_VERSION")).join(name);
        let mut manifest = format!(
            "[package]\nname = \"{name}\"\nversion = \"{}\"\nedition = \"2024\"\n\n\
             [dependencies]\n",
            env!("CARGO_PKG_VERSION")
        );
        for (name, features) in *crates {
            let _ = writeln!(
                manifest,
                "{name} = {{ package = \"tribunal-{name}\", {source}, features = {features:?} }}"
            );
        }
        manifest += &format!("\n{PROFILES}\n[workspace]\n");
        let program = format!("fn main() -> impl std::process::Termination {{\n    {main}\n}}\n");
        fs::create_dir_all(folder.join("src"))?;
        for (file, text) in [("Cargo.toml", manifest), ("src/main.rs", program)] {
            let path = folder.join(file);
            // What has not changed is not built again.
            if fs::read_to_string(&path).ok().as_ref() != Some(&text) {
                fs::write(path, text)?;
            }
        }
        Ok(folder)
    }
}
