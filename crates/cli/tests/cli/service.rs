//! Tests of `init --service` and `doctor`.

use crate::common::{Ran, command, run, scratch_dir};
use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("the root")
}

/// Runs `doctor` on a package, with this workspace's lock file.
fn doctor(package: &Path) -> Ran {
    let lock = package.join("Cargo.lock");
    fs::copy(root().join("Cargo.lock"), lock).expect("the lock file");
    let arguments = ["doctor", package.to_str().expect("a path in UTF-8")];
    run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &arguments))
}

fn init(package: &Path) -> Ran {
    let init = ["init", "--service", package.to_str().expect("a path in UTF-8")];
    run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &init))
}

/// `init --service` copies the example, in which `doctor` must find nothing. The `tribunal` crate
/// runs the example's tests.
#[test]
fn what_init_writes_is_the_example_and_healthy() {
    let example = root().join("examples/own-service");
    let made = scratch_dir("service").join("own-service");
    let next = init(&made).exits(0);
    assert!(next.out.contains("own-service && cargo test"), "{}", next.out);
    next.complains(&["local path", "other machines cannot build", "--tribunal URL#COMMIT"]);
    let read = |path: &Path| fs::read_to_string(path).expect("a text");
    for name in ["README.md", "src/lib.rs", "tests/trial.rs"] {
        assert_eq!(read(&made.join(name)), read(&example.join(name)), "{name}");
    }
    let tribunal = format!("{}/crates/tribunal", root().display());
    let manifest = read(&example.join("Cargo.toml")).replace("../../crates/tribunal", &tribunal);
    assert_eq!(read(&made.join("Cargo.toml")), manifest, "only the path to Tribunal differs");
    let healthy = doctor(&made).exits(0);
    assert!(healthy.out.contains("nothing that breaks a trial"), "{}", healthy.out);
}

/// The `tribunal` crate runs this example's tests too.
#[test]
fn init_writes_the_example_store() {
    let (example, made) =
        (root().join("examples/own-store"), scratch_dir("store").join("own-store"));
    let init = ["init", "--store", made.to_str().expect("a path in UTF-8")];
    run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &init)).exits(0);
    let read = |path: &Path| fs::read_to_string(path).expect("a text");
    for name in ["README.md", "src/lib.rs", "tests/crashes.rs"] {
        assert_eq!(read(&made.join(name)), read(&example.join(name)), "{name}");
    }
    assert!(read(&made.join("Cargo.toml")).contains(&root().display().to_string()));
}

#[test]
fn a_package_with_a_remote_source_gets_no_warning() {
    let made = scratch_dir("remote").join("own-service");
    let source = "git@example.com:a/b.git#12ab";
    let init = ["init", made.to_str().expect("a path in UTF-8"), "--tribunal", source];
    assert_eq!(run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &init)).exits(0).err, "");
    let manifest = fs::read_to_string(made.join("Cargo.toml")).expect("a manifest");
    assert!(manifest.contains(r#"git = "ssh://git@example.com/a/b.git", rev = "12ab""#));
}

/// libtest exits with 0 if it runs no test, or an ordinary one. That must not look like a pass.
#[test]
fn a_case_whose_test_is_gone_is_refused() {
    let package = scratch_dir("renamed");
    fs::create_dir(package.join("tests")).expect("a directory");
    let manifest = "[package]\nname = \"renamed\"\nedition = \"2024\"\n[workspace]\n";
    fs::write(package.join("Cargo.toml"), manifest).expect("a file");
    let test = "#[test]\nfn plain() {\n    eprintln!(\"passes\");\n}\n";
    fs::write(package.join("tests/trial.rs"), test).expect("a file");
    for engine in ["service", "store"] {
        for name in ["trial::gone", "trial::plain", "gone::plain"] {
            let case = format!(
                "version = 1\nengine = {engine:?}\n[case]\nversion = 1\nscenario = {name:?}\n"
            );
            fs::write(package.join("case.toml"), case).expect("a file");
            for verb in ["replay", "view"] {
                let mut tribunal = command(env!("CARGO_BIN_EXE_tribunal"), &[verb, "case.toml"]);
                let ran = run(tribunal.current_dir(&package).env_remove("CARGO_TARGET_DIR"));
                ran.exits(65).mentions(&["no test runs this saved case", name]);
            }
        }
    }
}

/// Each use of an unsupported API is reported with its location and advice.
#[test]
fn the_doctor_names_what_breaks_a_trial() {
    let made = scratch_dir("ill").join("own-service");
    init(&made).exits(0);
    let source = "//! Ill.\nuse std::process::Command;\n// block_in_place is only named\n\
        use tokio::net::UnixListener;\nstatic LAST: Mutex<u8> = Mutex::new(0);\n";
    fs::write(made.join("src/ill.rs"), source).expect("a source");
    let ill = doctor(&made).exits(1);
    for what in
        ["ill.rs:2: process::Command", "verdict is unknown", "problems that break a trial: 1"]
    {
        assert!(ill.out.contains(what), "expected {what:?} in {}", ill.out);
    }
    assert!(ill.out.contains("note    ") && ill.out.contains("ill.rs:5: static"));
    assert!(!ill.out.contains("block_in_place"), "{}", ill.out);
}

#[test]
fn the_doctor_wants_a_package() {
    let empty = scratch_dir("nobody");
    let arguments = ["doctor", empty.to_str().expect("a path in UTF-8")];
    let none = run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &arguments));
    none.exits(74).complains(&["no Cargo.toml"]);
    fs::write(empty.join("Cargo.toml"), "[package\n").expect("a file");
    run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &arguments))
        .exits(65)
        .complains(&["Cargo.toml"]);
}
