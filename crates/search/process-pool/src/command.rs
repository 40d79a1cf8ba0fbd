//! Passes the command of `tribunal test -- COMMAND` to the processes that simulate it.
//!
//! It travels in environment variables, which fork servers inherit. Each word has its own, so that
//! it needs no quoting and need not be UTF-8.

use std::ffi::OsString;
use std::time::Duration;

/// The start of the name of a word's variable, which ends in the word's index.
const WORD: &str = "TRIBUNAL_COMMAND_WORD_";
const NAME: &str = "TRIBUNAL_COMMAND_NAME";
const DEADLINE_MS: &str = "TRIBUNAL_COMMAND_DEADLINE_MS";
const SEEDS: &str = "TRIBUNAL_COMMAND_SEEDS";

/// The variables that no simulated test inherits. A simulation has no proxy, and most HTTP clients
/// would ask it even for the test's own server.
pub const PROXY_VARIABLES: [&str; 8] = [
    "ALL_PROXY",
    "HTTPS_PROXY",
    "HTTP_PROXY",
    "NO_PROXY",
    "all_proxy",
    "http_proxy",
    "https_proxy",
    "no_proxy",
];

/// A command that is a test: it passes if it exits with 0.
#[derive(Clone, Debug)]
pub struct TestCommand {
    /// The name of its scenario.
    pub name: String,
    /// The program's absolute path, and then its arguments.
    pub words: Vec<OsString>,
    /// The real time that one case may take.
    pub deadline: Duration,
    /// The number of cases, unless the user asks for another.
    pub seeds: u64,
}

impl TestCommand {
    /// Returns the variables for a [`TestProgram`](crate::test_program::TestProgram) that runs it.
    pub fn variables(&self) -> Vec<(OsString, OsString)> {
        let mut all = vec![
            (NAME.into(), self.name.clone().into()),
            (DEADLINE_MS.into(), self.deadline.as_millis().to_string().into()),
            (SEEDS.into(), self.seeds.to_string().into()),
        ];
        for (index, word) in self.words.iter().enumerate() {
            all.push((format!("{WORD}{index}").into(), word.clone()));
        }
        all
    }

    /// Returns the command with which this process was started, if any.
    pub fn current() -> Option<Self> {
        let name = std::env::var_os(NAME)?.into_string().ok()?;
        let deadline = std::env::var_os(DEADLINE_MS)?.to_str()?.parse().ok()?;
        let words = (0..usize::MAX).map_while(|index| std::env::var_os(format!("{WORD}{index}")));
        let seeds = std::env::var_os(SEEDS)?.to_str()?.parse().ok()?;
        let command =
            Self { name, words: words.collect(), deadline: Duration::from_millis(deadline), seeds };
        (!command.words.is_empty()).then_some(command)
    }
}
