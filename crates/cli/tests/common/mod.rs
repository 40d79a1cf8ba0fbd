//! Runs the command line and asserts on its output.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// The exit code and output of a finished process.
pub struct Ran {
    pub code: i32,
    pub out: String,
    pub err: String,
}

impl From<Output> for Ran {
    fn from(output: Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            code: output.status.code().unwrap_or(-1),
            out: text(&output.stdout),
            err: text(&output.stderr),
        }
    }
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
        std::fs::remove_dir_all(&dir).expect("an old directory of ours");
    }
    std::fs::create_dir_all(&dir).expect("a new directory of ours");
    dir
}
