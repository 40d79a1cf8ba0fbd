//! Builds the running program again, from a user's package, with `--cfg madsim`.

use super::cargo::{self, Error, Progress};
use super::{target_directory, with_madsim};
use cargo_metadata::{MetadataCommand, Package, Target};
use explorer::invocation::{Settings, profile_directory};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The variable that lists the package's features, where cargo's records do not.
pub const FEATURES: &str = "TRIBUNAL_FEATURES";

/// How cargo built the running program.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OwnProgram {
    /// The name of the binary or example.
    pub name: String,
    is_example: bool,
    manifest: PathBuf,
    target: PathBuf,
    profile: String,
    /// With other settings, the verdict would be about other code.
    settings: Settings,
}

impl OwnProgram {
    /// Finds the package of the running program, and the settings that it was built with.
    ///
    /// # Errors
    /// If either is unknown. The message says what to do.
    #[expect(clippy::disallowed_methods, reason = "cargo describes its build in the environment")]
    pub fn find() -> Result<Self, String> {
        let program = std::env::current_exe().map_err(|error| error.to_string())?;
        let name = program.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let built_in = target_directory();
        let directories = [
            std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from),
            built_in.as_deref().and_then(Path::parent).map(Path::to_owned),
            std::env::current_dir().ok(),
        ];
        let found =
            directories.iter().flatten().find_map(|directory| find_target(directory, &name));
        let (package, is_example, target) = found.ok_or_else(|| {
            format!(
                "cannot find the package of {name:?}: run it with `cargo run`, or in its \
                 package's directory with `cargo` on the PATH"
            )
        })?;
        let output = built_in.is_some().then(|| profile_directory(&program));
        let recorded = Settings::of(&program);
        let words = |name, by: &[char]| {
            let text = std::env::var(name).ok()?;
            Some(
                text.split(by)
                    .filter(|part| !part.is_empty())
                    .map(str::to_owned)
                    .collect::<Vec<_>>(),
            )
        };
        if recorded.is_none() && !package.features.is_empty() && words(FEATURES, &[]).is_none() {
            return Err(format!(
                "cannot tell which features {name:?} was built with: list them in {FEATURES}, \
                 such as {FEATURES}=default"
            ));
        }
        let mut settings = recorded.unwrap_or_else(|| Settings {
            rustflags: words("RUSTFLAGS", &[' ']).unwrap_or_default(),
            ..Settings::default()
        });
        settings.features.extend(words(FEATURES, &[',', ' ']).unwrap_or_default());
        let profile = output.and_then(Path::file_name).and_then(|name| name.to_str());
        Ok(Self {
            name,
            is_example,
            manifest: package.manifest_path.into(),
            target: built_in.unwrap_or(target),
            profile: profile.filter(|name| *name != "debug").unwrap_or("dev").to_owned(),
            settings,
        })
    }

    /// Builds the program with `--cfg madsim` unless that is up to date, and returns its path.
    ///
    /// # Errors
    /// If cargo fails, or the result cannot be stored.
    pub fn build_with_madsim(&self, progress: Progress<'_>) -> Result<PathBuf, Error> {
        let mut cargo = Command::new("cargo");
        cargo.current_dir(self.manifest.parent().unwrap_or(Path::new(".")));
        cargo.args(["build", "--profile", &self.profile, "--no-default-features"]);
        cargo.args([if self.is_example { "--example" } else { "--bin" }, &self.name]);
        cargo.args(self.settings.features.iter().map(|feature| format!("--features={feature}")));
        with_madsim(&mut cargo, &self.target)?;
        let ours = ["--cfg", "madsim", "--cap-lints=warn"].map(str::to_owned);
        let flags = [&self.settings.rustflags[..], &ours].concat();
        cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\u{1f}"));
        // Workers start throughout a search, so a build with other features must not replace it.
        let id = explorer::repro::id(&format!("{self:?}"));
        let directory = self.target.join("on-demand");
        let kept = directory.join(super::executable(&format!("{}-{id}", self.name)));
        let _lock = super::lock(&self.target, &directory)?;
        let built =
            cargo::run(&mut cargo, progress)?.into_iter().find_map(|artifact| artifact.executable);
        let built = built.ok_or_else(|| Error::Failed(format!("cargo built no {}", self.name)))?;
        let stored =
            super::keep(built.as_std_path(), &kept).and_then(|()| super::evict(&directory));
        stored.map(|()| kept).map_err(|error| Error::File(directory, error))
    }
}

/// Looks for a binary or example in the workspace around `directory`. Returns its package, whether
/// it is an example, and the workspace's target directory.
fn find_target(directory: &Path, name: &str) -> Option<(Package, bool, PathBuf)> {
    let metadata = MetadataCommand::new().current_dir(directory).no_deps().exec().ok()?;
    let mut packages = metadata.packages;
    // Several packages may have a program of this name.
    packages.sort_by_key(|package| {
        package.manifest_path.parent().is_none_or(|parent| parent != directory)
    });
    packages.into_iter().find_map(|package| {
        let is_ours =
            |target: &&Target| target.name == name && (target.is_bin() || target.is_example());
        let is_example = package.targets.iter().find(is_ours)?.is_example();
        Some((package, is_example, metadata.target_directory.clone().into()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// Runs the real cargo, so this fails if its records change.
    #[test]
    fn the_settings_of_the_last_build_are_found() -> std::io::Result<()> {
        let directory = tempfile::tempdir()?;
        let root = directory.path();
        let manifest = "[package]\nname = 'my-bank'\nedition = '2024'\n\
                        [features]\ndefault = ['a']\na = []\nb = []\n[workspace]";
        fs::write(root.join("Cargo.toml"), manifest)?;
        fs::create_dir(root.join("src"))?;
        fs::write(root.join("src/main.rs"), "fn main() {}")?;
        fs::create_dir(root.join("examples"))?;
        fs::write(root.join("examples/my-demo.rs"), "fn main() {}")?;
        let (_, is_example, _) = find_target(root, "my-bank").expect("it has that binary");
        assert!(!is_example && find_target(root, "other").is_none());
        for (flag, features) in
            [("--features=b", &["a", "b", "default"][..]), ("--no-default-features", &[])]
        {
            let mut cargo = Command::new("cargo");
            cargo.current_dir(root).args([
                "build",
                "--bins",
                "--examples",
                "--target-dir=target",
                flag,
            ]);
            cargo.env("CARGO_ENCODED_RUSTFLAGS", "--cfg=bug").env_remove("CARGO_BUILD_BUILD_DIR");
            let built = cargo::run(&mut cargo, &mut |_| {}).expect("it compiles");
            let programs: Vec<_> =
                built.into_iter().filter_map(|artifact| artifact.executable).collect();
            assert_eq!(programs.len(), 2);
            for program in programs {
                let found = Settings::of(program.as_std_path()).expect("cargo keeps a fingerprint");
                assert_eq!(found.features, features);
                assert_eq!(found.rustflags, ["--cfg=bug"]);
            }
        }
        Ok(())
    }
}
