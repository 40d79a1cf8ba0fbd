//! Reads the fingerprint files of the installed cargo. Their format is private, so a change would
//! otherwise silently drop the features from the commands that reports print.

use explorer::invocation::Settings;
use std::fs;
use std::path::Path;
use std::process::Command;

const MANIFEST: &str = "
[package]
name = 'my-bank'
edition = '2024'

[features]
chosen = []
unused = []

[workspace]
";

#[test]
fn the_settings_of_a_binary_and_of_a_test_are_read() -> std::io::Result<()> {
    let directory = tempfile::tempdir()?;
    let root = directory.path();
    fs::write(root.join("Cargo.toml"), MANIFEST)?;
    fs::create_dir(root.join("src"))?;
    fs::write(root.join("src/main.rs"), "fn main() {}")?;

    let output = Command::new(env!("CARGO"))
        .current_dir(root)
        .args(["build", "--offline", "--bins", "--tests", "--features=chosen"])
        .args(["--target-dir=target", "--message-format=json"])
        .env("CARGO_ENCODED_RUSTFLAGS", "--cfg=bug")
        .env_remove("CARGO_BUILD_BUILD_DIR")
        .output()?;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let mut found = Vec::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        let message: serde_json::Value = serde_json::from_str(line)?;
        if let Some(program) = message["executable"].as_str() {
            found.push(Settings::of(Path::new(program)));
        }
    }

    let expected =
        Settings { features: vec!["chosen".to_owned()], rustflags: vec!["--cfg=bug".to_owned()] };
    assert_eq!(found, [Some(expected.clone()), Some(expected)]);
    Ok(())
}
