//! Reconstructs the cargo command that runs this program or test again, with the same features and
//! profile.

mod layout;

pub use layout::{fingerprint_file, profile_directory, split_hash};

use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};

/// A command as the user has typed it, for the commands that its report suggests.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Typed {
    /// The words that start the command line.
    pub program: String,
    /// The arguments that select the same cases, quoted for a shell.
    pub arguments: String,
    /// The directory of the system's file.
    pub directory: PathBuf,
    /// The test's name in a headline, if it has no file.
    #[serde(default)]
    pub title: Option<String>,
    /// The command line that runs the case in `TRIBUNAL_SEED`, if `--seed` cannot be appended.
    #[serde(default)]
    pub rerun: Option<String>,
    /// The directory for generated files, if that is not `target` in the test's directory.
    #[serde(default)]
    pub target: Option<PathBuf>,
}

/// Returns `cargo test` with the flags that select the running test program and the named test.
pub fn cargo_test(test: Option<&str>) -> String {
    let mut words = vec!["cargo".to_owned(), "test".to_owned()];
    let program = std::env::current_exe().unwrap_or_default();
    let in_workspace = !package().join("Cargo.lock").is_file();
    if let Some(name) = std::env::var_os("CARGO_PKG_NAME").filter(|_| in_workspace) {
        words.extend(["-p".to_owned(), name.to_string_lossy().into_owned()]);
    }
    words.extend(build_flags());
    if let Some(target) = split_hash(&program).and_then(|(name, _)| integration_test(name)) {
        words.extend(["--test".to_owned(), target]);
    }
    words.push("--".to_owned());
    words.extend(test.into_iter().flat_map(|test| [test.to_owned(), "--exact".to_owned()]));
    words.extend(std::env::args().filter(|word| word.ends_with("-ignored")).take(1));
    words.push("--nocapture".to_owned());
    shell_words::join(words)
}

/// Returns the flags with which cargo built this program: `--release` and the features.
pub fn build_flags() -> Vec<String> {
    let program = std::env::current_exe().unwrap_or_default();
    let is_release = profile_directory(&program).ends_with("release");
    is_release.then(|| "--release".to_owned()).into_iter().chain(feature_flags()).collect()
}

/// Returns the flags that select this program's features. Empty if cargo's records are not found.
pub fn feature_flags() -> Vec<String> {
    let settings = std::env::current_exe().ok().and_then(|program| Settings::of(&program));
    let manifest = fs::read_to_string(package().join("Cargo.toml")).unwrap_or_default();
    settings.map_or_else(Vec::new, |settings| flags_for(settings.features, &manifest))
}

fn package() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default().into()
}

/// Returns the name of the target in `tests` that compiles to this crate.
fn integration_test(crate_name: &str) -> Option<String> {
    let paths = entries(&package().join("tests"));
    let targets = paths.filter(|path| path.is_file() || path.join("main.rs").is_file());
    let mut names = targets.filter_map(|path| Some(path.file_stem()?.to_str()?.to_owned()));
    names.find(|name| name.replace('-', "_") == crate_name)
}

/// The settings that cargo built a program with.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Settings {
    /// The package's enabled features.
    pub features: Vec<String>,
    /// The extra flags for rustc.
    pub rustflags: Vec<String>,
}

impl Settings {
    /// Reads the settings of a binary, example or test from cargo's fingerprint files, which are
    /// the only record of them. The format is internal to cargo, so anything unexpected gives
    /// `None`.
    pub fn of(program: &Path) -> Option<Self> {
        #[derive(Deserialize)]
        struct Fingerprint {
            /// A list, as JSON in a string.
            features: String,
            rustflags: Vec<String>,
        }
        let file =
            fingerprint_file(program).or_else(|| fingerprint_file(&layout::original(program)?))?;
        let Fingerprint { features, rustflags } =
            serde_json::from_slice(&fs::read(file).ok()?).ok()?;
        Some(Self { features: serde_json::from_str(&features).ok()?, rustflags })
    }
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Returns the shortest flags that enable exactly these features of a package.
pub fn flags_for(mut enabled: Vec<String>, manifest: &str) -> Vec<String> {
    let manifest: toml::Table = manifest.parse().unwrap_or_default();
    let declared = |feature: &str| manifest.get("features")?.get(feature)?.as_array();
    let mut flags = Vec::new();
    if declared("default").is_some() && !enabled.iter().any(|feature| feature == "default") {
        flags.push("--no-default-features".to_owned());
    }
    let implied = enabled.iter().filter_map(|feature| declared(feature)).flatten();
    let implied: Vec<&str> = implied.filter_map(toml::Value::as_str).chain(["default"]).collect();
    enabled.retain(|feature| !implied.contains(&feature.as_str()));
    if !enabled.is_empty() {
        flags.extend(["--features".to_owned(), enabled.join(",")]);
    }
    flags
}

#[test]
fn only_the_features_that_were_asked_for_are_named() {
    let manifest = "[features]\ndefault = ['a']\na = ['b']\nb = []\nc = []\nd = []";
    let flags = |enabled: &str| {
        flags_for(enabled.split_whitespace().map(str::to_owned).collect(), manifest).join(" ")
    };
    assert_eq!(flags("a b default"), "");
    assert_eq!(flags("a b c d default"), "--features c,d");
    assert_eq!(flags("a b"), "--no-default-features --features a");
    assert_eq!(flags(""), "--no-default-features");
}
