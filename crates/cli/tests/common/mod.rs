//! Runs the command line and asserts on its output.

use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

/// The exit code and output of a finished process.
pub struct Ran {
    pub code: i32,
    pub out: String,
    /// Standard error, without progress messages.
    pub err: String,
}

impl From<Output> for Ran {
    fn from(output: Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            code: output.status.code().unwrap_or(-1),
            out: text(&output.stdout),
            err: without_progress(&text(&output.stderr)),
        }
    }
}

/// Removes the messages that a command prints only if it takes long, as it does on a busy host.
fn without_progress(stderr: &str) -> String {
    let mut kept: Vec<&str> = Vec::new();
    for line in stderr.split_inclusive('\n') {
        let has = |text: &str| line.contains(text);
        let is_draft =
            ["  saved  ", "  known  ", "  unsaved  "].iter().any(|prefix| line.starts_with(prefix));
        let is_progress = has(" so far\n")
            || has(": shrinking: ")
            || has(": rerunning the case ")
            || has("only the first failure is kept")
            || has(".toml in place of ");
        if is_draft && kept.last().is_some_and(|heading| heading.contains(" fails: ")) {
            kept.pop();
        } else if !is_progress {
            kept.push(line);
        }
    }
    kept.concat()
}

impl Ran {
    /// Asserts the exit code.
    #[track_caller]
    pub fn exits(self, code: i32) -> Self {
        assert_eq!(self.code, code, "\nout:\n{}\nerr:\n{}", self.out, self.err);
        self
    }

    /// Asserts that standard error is a single line that contains all of `words`.
    #[track_caller]
    pub fn complains(self, words: &[&str]) -> Self {
        assert_eq!(self.err.lines().count(), 1, "not one line:\n{}", self.err);
        self.mentions(words)
    }

    /// Asserts that standard error contains all of `words`.
    #[track_caller]
    pub fn mentions(self, words: &[&str]) -> Self {
        for word in words {
            assert!(self.err.contains(word), "no {word:?} in:\n{}", self.err);
        }
        self
    }
}

/// Creates a command without the environment variables for CI, colors and logging.
pub fn command(program: impl AsRef<Path>, arguments: &[&str]) -> Command {
    let mut command = Command::new(program.as_ref());
    command.args(arguments);
    for name in ["CI", "RUST_LOG", "NO_COLOR", "CLICOLOR_FORCE", "GITHUB_ACTIONS"] {
        command.env_remove(name);
    }
    // Most tests check details too. `systems::brief` checks the reports without them.
    command.env("TRIBUNAL_VERBOSE", "1");
    // Hide this clone's origin, which `init` would prefer to its path.
    command.env("GIT_DIR", Path::new(env!("CARGO_TARGET_TMPDIR")).join("no repository"));
    command
}

pub fn run(command: &mut Command) -> Ran {
    command.output().expect("the program starts").into()
}

/// Creates an empty directory for one test.
pub fn scratch_dir(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("cli").join(name);
    if dir.exists() {
        fs::remove_dir_all(&dir).expect("an old directory of ours");
    }
    fs::create_dir_all(&dir).expect("a new directory of ours");
    dir
}

pub fn tribunal(arguments: &[&str]) -> Command {
    command(env!("CARGO_BIN_EXE_tribunal"), arguments)
}

pub fn ran(arguments: &[&str]) -> Ran {
    run(&mut tribunal(arguments))
}

pub fn json(ran: &Ran) -> Vec<Value> {
    let lines = ran.out.lines().map(|line| serde_json::from_str(line).expect("a line of JSON"));
    lines.collect()
}

/// Lists the files under a directory, recursively.
pub fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

pub fn shown(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}

/// Copies a directory. This is a loop because `expect(dead_code)` counts a recursive call as a use.
pub fn copy(from: &Path, to: &Path) {
    let mut pending = vec![(from.to_owned(), to.to_owned())];
    while let Some((from, to)) = pending.pop() {
        fs::create_dir_all(&to).expect("a directory");
        for entry in fs::read_dir(from).expect("a directory").flatten() {
            let (from, to) = (entry.path(), to.join(entry.file_name()));
            // Ignore copy errors, because a running node may rename a temporary file meanwhile.
            if from.is_dir() { pending.push((from, to)) } else { drop(fs::copy(from, to)) }
        }
    }
}

/// Polls a condition. The limit of five minutes only ends a test that would hang.
pub fn wait_until(what: &str, mut is_done: impl FnMut() -> bool) {
    let mut attempts = (0..12_000).map(|_| std::thread::sleep(Duration::from_millis(25)));
    assert!(attempts.any(|()| is_done()), "timed out waiting for {what}");
}
