//! Runs `tribunal test` on this package's binary, with no dependency on Tribunal's crates.

use std::process::Command;
use std::{env, fs, io};

#[test]
fn orders_survive_faults() {
    place_binary().expect("cannot copy the binary to target/debug");

    for file in ["saga.toml", "tcc.toml"] {
        let status = Command::new("tribunal")
            .args(["test", file])
            .args(env::var("TRIBUNAL_SEEDS").map(|seeds| format!("--seeds={seeds}")))
            .status()
            .expect("cannot run `tribunal`: install it, and add it to PATH");
        assert!(status.success(), "`tribunal test {file}` ended with {status}");
    }
}

/// Puts this build where the files' `path` expects it. With `--release` or another target
/// directory, they would otherwise test an old binary.
fn place_binary() -> io::Result<()> {
    let built = fs::canonicalize(env!("CARGO_BIN_EXE_sagas"))?;
    let expected = "target/debug/sagas";
    if fs::canonicalize(expected).is_ok_and(|path| path == built) {
        return Ok(());
    }

    // The old binary is a hard link into cargo's cache, so it must not be overwritten in place.
    let copy = format!("{expected}.new");
    fs::create_dir_all("target/debug")?;
    fs::copy(built, &copy)?;
    fs::rename(copy, expected)
}
