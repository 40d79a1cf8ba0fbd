//! Reconstructs the cargo command that runs this program or test again, with the same features and
//! profile.

use std::fs;
use std::path::{Path, PathBuf};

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
    let is_release = program.ancestors().take(3).any(|folder| folder.ends_with("release"));
    is_release.then(|| "--release".to_owned()).into_iter().chain(feature_flags()).collect()
}

/// Returns the flags that select this program's features. Empty if cargo's records are not found.
pub fn feature_flags() -> Vec<String> {
    let enabled = std::env::current_exe().ok().and_then(|program| enabled_features(&program));
    let manifest = fs::read_to_string(package().join("Cargo.toml")).unwrap_or_default();
    enabled.map_or_else(Vec::new, |enabled| flags_for(enabled, &manifest))
}

fn package() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default().into()
}

/// Splits the name of a file in cargo's `deps` folder into the crate's name and the build's hash.
fn split_hash(program: &Path) -> Option<(&str, &str)> {
    program.file_stem()?.to_str()?.rsplit_once('-').filter(|(_, hash)| hash.len() == 16)
}

/// Returns the name of the target in `tests` that compiles to this crate.
fn integration_test(crate_name: &str) -> Option<String> {
    let paths = fs::read_dir(package().join("tests")).ok()?.flatten().map(|entry| entry.path());
    let targets = paths.filter(|path| path.is_file() || path.join("main.rs").is_file());
    let mut names = targets.filter_map(|path| Some(path.file_stem()?.to_str()?.to_owned()));
    names.find(|name| name.replace('-', "_") == crate_name)
}

/// Reads a program's features from cargo's fingerprint of it. They are visible nowhere else at run
/// time.
fn enabled_features(program: &Path) -> Option<Vec<String>> {
    let entries = |folder: PathBuf| {
        fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
    };
    let identity =
        |path: &Path| path.metadata().ok().map(|file| (file.len(), file.modified().ok()));
    let profile = program.ancestors().take(3).find(|folder| folder.join("deps").is_dir())?;
    // The program that `cargo run` starts is a link to the one in `deps`, or a copy of it.
    let built = match split_hash(program) {
        Some(_) => program.to_owned(),
        None => entries(profile.join("deps")).find(|path| identity(path) == identity(program))?,
    };
    let (_, hash) = split_hash(&built)?;
    let is_ours = |folder: &PathBuf| folder.to_string_lossy().ends_with(hash);
    let mut files = entries(entries(profile.join(".fingerprint")).find(is_ours)?);
    let file = files.find(|file| file.extension().is_some_and(|extension| extension == "json"))?;
    let fingerprint: serde_json::Value = serde_json::from_slice(&fs::read(file).ok()?).ok()?;
    serde_json::from_str(fingerprint["features"].as_str()?).ok()
}

/// Returns the shortest flags that enable exactly these features of a package.
fn flags_for(mut enabled: Vec<String>, manifest: &str) -> Vec<String> {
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
