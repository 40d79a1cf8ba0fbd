//! Checks that every patch still applies, without compiling the patched copies.

#[path = "../build/patch.rs"]
mod patch;

use std::fs;
use std::path::{Path, PathBuf};

const HERE: &str = env!("CARGO_MANIFEST_DIR");

fn sources() -> PathBuf {
    Path::new(HERE).join("../protocols/src")
}

fn read(name: &str) -> String {
    fs::read_to_string(Path::new(HERE).join(name)).unwrap()
}

#[test]
fn every_patch_applies_to_its_protocol() {
    let mut errors = Vec::new();
    for bug in &mutants::ALL {
        let name = format!("patches/{}/{}.patch", bug.protocol, bug.id);
        let own = |(file, _): &(String, String)| Path::new(file).starts_with(bug.protocol);
        let text = read(&name);
        match patch::apply(&sources(), &text[text.find("\n--- ").unwrap() + 1..]) {
            Ok(changed) if !changed.is_empty() && changed.iter().all(own) => {}
            Ok(_) => errors.push(format!("{name}: expected changes in {}/ only", bug.protocol)),
            Err(error) => errors.push(format!("{name}: {error}")),
        }
    }
    assert!(errors.is_empty(), "\n{}", errors.join("\n"));
}

#[test]
fn no_patch_file_is_overlooked() {
    for directory in fs::read_dir(Path::new(HERE).join("patches")).unwrap() {
        for file in fs::read_dir(directory.unwrap().path()).unwrap() {
            let path = file.unwrap().path();
            let mut names =
                mutants::ALL.iter().map(|bug| format!("{}/{}.patch", bug.protocol, bug.id));
            assert!(names.any(|name| path.ends_with(name)), "{}: not in the build", path.display());
        }
    }
}

#[test]
fn a_stale_patch_is_reported_with_its_file_and_hunk() {
    let first = read("../protocols/src/raft/log.rs").lines().next().unwrap().to_owned();
    let stale = format!(
        "--- a/raft/log.rs\n+++ b/raft/log.rs\n@@ -1 +1 @@\n-{first}\n+new\n@@ -9 +9 @@\n-gone\n+new\n"
    );
    let error = patch::apply(&sources(), &stale).unwrap_err();
    assert!(error.contains("raft/log.rs") && error.contains("hunk #2"), "{error}");
}
