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

/// A command that is a test: it passes if it exits with 0.
#[derive(Clone, Debug)]
pub struct TestCommand {
    /// The name of its scenario.
    pub name: String,
    /// The program's absolute path, and then its arguments.
    pub words: Vec<OsString>,
    /// The real time that one case may take.
    pub deadline: Duration,
}

impl TestCommand {
    /// Returns the variables for a [`TestProgram`](crate::test_program::TestProgram) that runs it.
    pub fn variables(&self) -> Vec<(OsString, OsString)> {
        let mut all = vec![
            (NAME.into(), self.name.clone().into()),
            (DEADLINE_MS.into(), self.deadline.as_millis().to_string().into()),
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
        let command =
            Self { name, words: words.collect(), deadline: Duration::from_millis(deadline) };
        (!command.words.is_empty()).then_some(command)
    }
}
