//! `tribunal init` writes a copy of `examples/own-protocol`. The `tribunal` crate runs that
//! example's tests, and `ci/check packages` builds it as a user would.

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
    let target = "fuzz/fuzz_targets/transfers.rs";
    for name in ["README.md", "src/lib.rs", "src/main.rs", "tests/trial.rs", target] {
        assert_eq!(read(&made.join(name)), read(&example.join(name)), "{name}");
    }
    let tribunal = format!("{}/crates/tribunal", root.display());
    let manifest = read(&example.join("Cargo.toml")).replace("../../crates/tribunal", &tribunal);
    assert_eq!(read(&made.join("Cargo.toml")), manifest, "only the path to Tribunal differs");
    assert!(example.join("../../crates/tribunal/Cargo.toml").is_file());
}

/// The names in this test are valid for a directory, but not for a package.
#[test]
fn a_reserved_name_gets_a_prefix() {
    for name in ["build", "tribunal", "match", "fuzz"] {
        let made = scratch_dir("named").join(name);
        let init = ["init", made.to_str().expect("a path in UTF-8")];
        run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &init)).exits(0);
        let manifest = fs::read_to_string(made.join("Cargo.toml")).expect("a text");
        assert!(manifest.contains(&format!("name = \"my-{name}\"")), "{manifest}");
    }
}

#[test]
fn the_fuzz_package_depends_on_the_new_package_and_the_same_tribunal() {
    for source in ["0.1", "https://example.org/t#12ab"] {
        let made = scratch_dir("fuzzed").join("My Bank");
        let init = ["init", made.to_str().expect("a path in UTF-8"), "--tribunal", source];
        run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &init)).exits(0);
        let [mut package, fuzz] = ["Cargo.toml", "fuzz/Cargo.toml"].map(|name| {
            let manifest = fs::read_to_string(made.join(name)).expect("a manifest");
            manifest.parse::<toml::Table>().expect("TOML")["dependencies"].clone()
        });
        assert_eq!(fuzz["protocol"]["package"].as_str(), Some("my-bank"));
        package["tribunal"].as_table_mut().expect("a table").remove("features");
        assert_eq!(fuzz["tribunal"], package["tribunal"]);
    }
}

#[test]
fn both_templates_get_the_workflows_and_their_scripts() {
    for flags in [&[][..], &["--service"]] {
        let made = scratch_dir("workflows").join("new");
        let init = [&["init", made.to_str().expect("a path in UTF-8")], flags].concat();
        run(&mut command(env!("CARGO_BIN_EXE_tribunal"), &init)).exits(0);
        assert!(made.join(".github/workflows/test.yml").is_file());
        let nightly = fs::read_to_string(made.join(".github/workflows/nightly.yml"));
        let nightly = nightly.expect("a workflow");
        let scripts = nightly.split_whitespace().filter(|word| word.starts_with(".github/"));
        assert_eq!(scripts.filter(|script| made.join(script).is_file()).count(), 2);
        assert_eq!(made.join("fuzz").exists(), flags.is_empty());
    }
}
