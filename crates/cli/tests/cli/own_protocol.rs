//! `tribunal init` writes a copy of `examples/own-protocol`. The `tribunal` crate runs that
//! example's tests, and `ci/packages.sh` builds it as a user would.

use crate::common::{command, run, scratch_dir};
use std::fs;
use std::path::Path;

#[test]
fn what_init_writes_is_the_example() {
    let root =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the root");
    let example = root.join("examples/own-protocol");
    let made = scratch_dir("own").join("own-protocol");
    let init = ["init", made.to_str().expect("a path in UTF-8")];
    run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &init)).exits(0);
    let read = |path: &Path| fs::read_to_string(path).expect("a text");
    for name in ["README.md", "src/lib.rs", "src/main.rs", "tests/trial.rs"] {
        assert_eq!(read(&made.join(name)), read(&example.join(name)), "{name}");
    }
    let tribunal = format!("{}/crates/tribunal", root.display());
    let manifest = read(&example.join("Cargo.toml")).replace("../../crates/tribunal", &tribunal);
    assert_eq!(read(&made.join("Cargo.toml")), manifest, "only the path to Tribunal differs");
    assert!(example.join("../../crates/tribunal/Cargo.toml").is_file());
}

/// These are valid directory names, but not valid package names.
#[test]
fn a_reserved_name_gets_a_prefix() {
    for name in ["build", "tribunal", "match"] {
        let made = scratch_dir("named").join(name);
        let init = ["init", made.to_str().expect("a path in UTF-8")];
        run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &init)).exits(0);
        let manifest = fs::read_to_string(made.join("Cargo.toml")).expect("a text");
        assert!(manifest.contains(&format!("name = \"my-{name}\"")), "{manifest}");
    }
}
