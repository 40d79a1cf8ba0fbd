//! End-to-end tests of `tribunal test`, and the helpers that they share.
//!
//! Each test runs in a directory outside the checkout, with an empty `PATH`. The simulated programs
//! need `/usr/bin/python3`.

#![cfg(all(systems, target_arch = "x86_64"))]

#[path = "../common/blocks.rs"]
mod blocks;
mod brief;
#[path = "../../../linux/image/tests/common/mod.rs"]
mod builder;
mod builds;
mod checks;
mod ci;
mod commands;
#[path = "../common/mod.rs"]
#[expect(dead_code, reason = "other test programs use the rest")]
mod common;
mod compose;
mod costs;
mod determinism;
mod edits;
mod evidence;
mod exec;
mod faults;
mod findings;
mod guides;
mod images;
mod instructions;
mod journeys;
mod json_keys;
mod lifecycle;
mod machines;
mod maelstrom;
mod messages;
mod mistakes;
mod older;
mod pasted;
mod prepared;
mod reach;
mod recovery;
mod replicated;
mod reports;
mod request_runs;
mod requests;
mod saved;
mod secrets;
mod snapshots;
mod stops;
mod strings;
mod sweep;

use crate::common::{Ran, copy, files, json, run, tribunal};
use blocks::{guide_block, matches};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use tempfile::TempDir;

/// A machine that does nothing.
const IDLE: &str = "[machines.idle]\nrun = 'sleep 1d'\nready = 'true'\n";

/// Shell functions with which a script reports its results.
///
/// `entry TYPE F VALUE` appends a line to the history. `assert TYPE MUST_HIT HIT CONDITION ID`
/// writes what an Antithesis SDK would. `checked` writes an assertion that holds, so that a case
/// has a checked result and can pass.
const FUNCTIONS: &str = r#"
entry() { echo "{\"type\":\"$1\",\"f\":\"$2\",\"value\":${3:-null}$4}" >>"$TRIBUNAL_HISTORY"; }
assert() {
  printf '{"antithesis_assert":{"assert_type":"%s","must_hit":%s,"hit":%s,"condition":%s,"id":"%s"}}\n' \
    "$@" >"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
}
checked() { assert always true true true checked; }
"#;

/// A server that answers a request such as `add 1` with the Python expression `$ANSWER`.
const SERVER: &str = r#"
import os, socket, sys
items, is_restarted = [], os.path.exists("started")
open("started", "w").close()
listener = socket.create_server((os.environ.get("HOST", ""), 7000))
while True:
    with listener.accept()[0] as connection:
        try:
            connection.settimeout(1)
            f, value = (connection.makefile().readline().split() + ["null"])[:2]
            items += [value] * (f == "add")
            connection.sendall(f"{eval(os.environ['ANSWER'])}\n".encode())
        except (OSError, ValueError):
            pass
"#;

/// Bash functions for clients of [`SERVER`]. `ask` sends a request, and sets `$type` and `$value`
/// from the reply. `call` also records the operation in the history.
const CALLS: &str = r#"
. ./functions.sh
trap '' PIPE
ask() { { echo $1 $2 >&3 && read -t 2 type value <&3; } 3<>/dev/tcp/db/7000; }
call() { entry invoke $1 $2; if ask $1 $2; then entry $type $1 $value; else entry info $1 $2; fi; }
"#;

/// A temporary directory with a user's files, in which a test runs commands.
struct Project(TempDir);

impl Project {
    fn empty() -> Self {
        // With this prefix, every test covers a path with spaces and non-ASCII letters.
        Self(TempDir::with_prefix("größe und ").expect("a temporary directory"))
    }

    fn new(file: &str) -> Self {
        Self::empty().with("tribunal.toml", file).with("functions.sh", FUNCTIONS)
    }

    /// Creates a project without faults, whose one client is a shell script. `keys` are added to
    /// `[workload]`.
    fn of_client(script: &str, keys: &str) -> Self {
        Self::of_machines(IDLE, script, keys)
    }

    fn of_machines(machines: &str, script: &str, keys: &str) -> Self {
        let workload = format!("[workload]\nclients = 1\nrun = 'sh client.sh'\n{keys}");
        Self::new(&format!("faults = 'none'\nseeds = 3\nshrink = false\n{machines}\n{workload}"))
            .with("client.sh", format!(". ./functions.sh\n{script}"))
    }

    /// Creates a project with the machine `db`, which runs [`SERVER`], and a client in Bash.
    fn of_server(answer: &str, script: &str, keys: &str) -> Self {
        let machines = format!(
            "[machines.db]\nrun = 'python3 -S $TRIBUNAL_PROJECT/server.py'\nready = 7000\n\
             env.ANSWER = {answer:?}"
        );
        let project = Self::of_machines(&machines, "", &format!("operations = 4\n{keys}"));
        project.edit("tribunal.toml", "'sh client.sh'", "'bash client.sh'");
        project.with("server.py", SERVER).with("client.sh", format!("{CALLS}{script}"))
    }

    /// Adds keys to the top level of `tribunal.toml`.
    fn set(&self, keys: &str) {
        let text = fs::read_to_string(self.path("tribunal.toml")).expect("a file");
        fs::write(self.path("tribunal.toml"), format!("{keys}\n{text}")).expect("a file");
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Writes a file of the project.
    fn with(self, name: &str, contents: impl AsRef<[u8]>) -> Self {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        fs::write(path, contents).expect("a file");
        self
    }

    fn edit(&self, name: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.path(name)).expect("a file");
        assert!(text.contains(old), "{text}");
        fs::write(self.path(name), text.replace(old, new)).expect("a file");
    }

    fn run(&self, line: &str) -> Ran {
        run(&mut self.command(line))
    }

    fn command(&self, line: &str) -> Command {
        let mut command = tribunal(&[]);
        command.args(line.split(' ')).env_clear().env("PATH", "").current_dir(&self.0);
        command.env("TRIBUNAL_CACHE", self.path("target/tribunal/cache"));
        command.env("TRIBUNAL_VERBOSE", "1");
        command
    }

    /// Asserts a command's exit code, and some words of its output or its errors.
    #[track_caller]
    fn expect(&self, line: &str, code: i32, words: &[&str]) {
        let ran = self.run(line).exits(code);
        Ran { err: ran.out.clone() + &ran.err, ..ran }.mentions(words);
    }
}

/// Asserts that a guide's block is an excerpt of a command's output.
#[track_caller]
fn assert_shows(block: &str, ran: &Ran) {
    let is_excerpt = matches(&format!("{block}…"), &ran.out);
    assert!(is_excerpt, "the guide shows\n{block}but the command prints\n{}", ran.out);
}

#[test]
#[ignore = "slow"]
fn the_template_fails_replays_from_a_copy_and_holds_once_fixed() {
    let first = Project::empty();
    let second = Project::empty();
    first.expect("init --programs", 0, &["test my-system"]);
    let ran = first.run("test my-system").exits(1);
    assert_shows(&guide_block("clients.md", "my-system/tribunal.toml"), &ran);
    assert!(ran.out.contains("replay my-system/tests/repros/tribunal-toml/"), "{}", ran.out);
    assert!(files(&first.path("my-system/target/tribunal/view")).len() >= 4);

    fs::remove_dir_all(first.path("my-system/target")).expect("the page");
    copy(&first.path("my-system"), &second.path(""));
    drop(first);
    let [saved] = &files(&second.path("tests/repros"))[..] else { panic!("expected one case") };
    let saved = saved.strip_prefix(&second.0).expect("its own").display().to_string();
    second.expect(&format!("replay {saved}"), 1, &[", as saved"]);
    second.expect("test", 1, &["still fails"]);

    second.edit("server.py", "# sync_directory()", "sync_directory()");
    second.expect("test --seeds 2", 2, &["tribunal mark-fixed"]);
    second.expect(&format!("mark-fixed {saved}"), 0, &["must do so from now on"]);
    second.expect("test --seeds 10", 0, &["replaying", "HOLDS", "the history"]);
}

#[test]
fn every_command_accepts_a_saved_case() {
    let project = Project::of_client("[ $TRIBUNAL_OPERATIONS -lt 3 ]", "");
    project.edit("tribunal.toml", "clients = 1", "clients = 4");
    let lines = json(&project.run("test --json").exits(1));
    let seed = lines[1]["seed"].as_str().expect("a seed");
    let id = || {
        let smallest = files(&project.path("tests"))
            .into_iter()
            .min_by_key(|path| path.metadata().map(|metadata| metadata.len()).ok());
        smallest.and_then(|path| Some(path.file_stem()?.to_str()?.to_owned())).expect("a case")
    };
    project.expect(&format!("shrink {}", id()), 1, &["3 ops, 0 faults"]);
    project.expect(&format!("why {}", id()), 1, &["client 0: run 3 operations"]);
    project.expect(&format!("view {}", id()), 0, &["target/tribunal/view"]);
    project.expect(&format!("debug {} --debugger /bin/echo", id()), 0, &["tribunal.toml"]);
    project.expect(&format!("test --seed {seed}"), 1, &["nonzero exit"]);
    fs::rename(project.path("tribunal.toml"), project.path("other.toml")).expect("a rename");
    project.expect(&format!("replay {}", id()), 65, &["belongs to \"tribunal.toml\""]);
    project.expect("test other.toml", 1, &["no test runs this saved case"]);
}

/// The encodings are UTF-8, UTF-8 with a byte order mark and CRLF, and UTF-16.
#[test]
#[ignore = "slow"]
fn the_digest_depends_on_neither_the_directory_nor_the_jobs_nor_the_encoding() {
    let file = format!(
        "# größe\nseeds = 6\nfaults = 'crash,pause'\nenv = {{ WORD = '鍵' }}\n{IDLE}[workload]\n\
         run = '''\n. ./functions.sh\n[ $WORD = 鍵 ] && sleep 1 && checked\n'''\n"
    );
    let windows = format!("\u{feff}{}", file.replace('\n', "\r\n"));
    let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let digests =
        [(file.as_bytes(), 1), (windows.as_bytes(), 2), (&wide, 3)].map(|(file, jobs)| {
            let project = Project::new("").with("tribunal.toml", file);
            json(&project.run(&format!("test --json --jobs {jobs}")).exits(0))[0]["digest"].clone()
        });
    assert!(
        digests.iter().all(|digest| digest.is_string() && *digest == digests[0]),
        "{digests:?}"
    );
}
