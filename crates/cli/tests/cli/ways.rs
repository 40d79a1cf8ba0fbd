//! One test from end to end for each way to use `tribunal test`. Each must find a planted bug, and
//! replay its case. The test program `systems` has the details, and `verdicts` has client programs.

#[path = "../../../linux/image/tests/common/mod.rs"]
mod builder;

use crate::common::{files, run, scratch_dir, shown, tribunal};
use builder::{Builder, Layer};
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};

/// A web server whose counter loses an update if two requests overlap.
const COUNTER: &str = "
import time, web
counts = [0]
def add():
    old = counts[0]
    time.sleep(0.01)
    counts[0] = old + 1
    return 200, {}
def show(): return 200, counts
web.serve(add, show)
";

/// Creates a directory with these names and contents of files.
fn project(name: &str, contents: &[(&str, &str)]) -> PathBuf {
    let directory = scratch_dir(&format!("way-{name}"));
    for (file, text) in contents {
        fs::write(directory.join(file), text).expect("a file");
    }
    directory
}

fn counter(name: &str, workload: &str) -> PathBuf {
    let file = format!(
        "faults = 'none'\n[machines.web]\nrun = 'python3 -S $TRIBUNAL_PROJECT/counter.py'\n\
         ready = 8000\n{workload}"
    );
    let kit = include_str!("../../../../tests/systems/verdicts/web.py");
    project(name, &[("tribunal.toml", &file), ("counter.py", COUNTER), ("web.py", kit)])
}

/// Asserts that a search reports a failure with these words, and that its saved case repeats it.
#[track_caller]
fn assert_finds(directory: &Path, arguments: &[&str], words: &str) {
    let fails = |arguments: &[&str]| {
        let mut command = tribunal(arguments);
        command.current_dir(directory).env("TRIBUNAL_CACHE", directory.join("target/cache"));
        let report = run(&mut command).exits(1).out;
        assert!(report.contains(words), "no {words:?} in:\n{report}");
    };

    fails(&[&["test", "--first", "--no-shrink", "--jobs=1"], arguments].concat());
    let saved = files(&directory.join("tests/repros"));
    fails(&["replay", "--once", shown(&saved[0])]);
}

#[test]
fn a_command() {
    let race = "echo first >winner & echo second >winner & wait; grep second winner";
    assert_finds(&project("command", &[]), &["--", "sh", "-c", race], "VIOLATED");
}

#[test]
fn requests() {
    let workload = "[requests]\nadd = 'curl -sX POST web:8000/add'\n\
                    [workload]\nstate = 'curl -s web:8000/show'";
    assert_finds(&counter("requests", workload), &[], "no serial run leaves this state");
}

#[test]
fn a_journey() {
    let workload = "[workload]\njourney = 'curl -sX POST web:8000/add; curl -s web:8000/show'";
    assert_finds(&counter("journey", workload), &[], "no serial run leaves this state");
}

#[test]
fn maelstrom_nodes() {
    let file = "[maelstrom]\nnodes = 1\nworkload = 'echo'\n\
                run = 'python3 -S $TRIBUNAL_PROJECT/node.py --broken'";
    let node = include_str!("../../../../examples/templates/maelstrom/node.py");
    let directory = project("maelstrom", &[("tribunal.toml", file), ("node.py", node)]);
    assert_finds(&directory, &[], "wrong reply");
}

#[test]
fn an_image_in_a_compose_file() {
    let script = "[ -e /lock ] && exit 1; : >/lock; exec sleep 1d";
    let service = json!({"image": "docker-archive:app.tar", "command": ["/bin/sh", "-c", script]});
    let compose = json!({"services": {"app": service}}).to_string();
    let file = "compose = 'compose.json'\nfaults = 'crash'";
    let directory = project("compose", &[("tribunal.toml", file), ("compose.json", &compose)]);

    let programs = Layer::new().program("bin/sh", "/bin/sh").program("bin/sleep", "/usr/bin/sleep");
    Builder::new(json!({})).layer(programs).write_archive(directory.join("app.tar"));

    assert_finds(&directory, &[], "app exited unexpectedly");
}
