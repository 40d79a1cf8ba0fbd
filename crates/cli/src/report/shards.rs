//! The result files of shards, from `explore` and from `test`.

use crate::exit::Failure;
use crate::terminal::paste;
use explorer::{AnyScenario, Shard, Share, Strategy, repro};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::path::PathBuf;
use test_runner::report::json;

const RERUN_HINT: &str =
    "leave this file out, and merge prints the command that runs its shard again";

/// How many missing shards an error message lists.
const MAX_LISTED: usize = 8;

/// The fields that each line with a shard's result has.
#[derive(Deserialize)]
struct Header {
    /// The version that wrote the line. Another version may generate different cases.
    #[serde(default = "first_release")]
    tribunal: String,
    /// The arguments that affect the result.
    #[serde(rename = "asked")]
    arguments: Vec<String>,
    /// Detects corruption, as by JSON tools that round the integer digests.
    checksum: String,
}

pub(crate) fn first_release() -> String {
    "0.1.0".to_owned()
}

/// The other fields of such a line.
pub(crate) trait ShardResult: Serialize + DeserializeOwned {
    /// The line's `kind`.
    const KIND: &str;
    /// The command that writes it.
    const COMMAND: &str;

    fn shard(&self) -> Shard;

    fn is_interrupted(&self) -> bool;

    fn checksum(&self) -> String;

    /// Returns the scenario, if the command can search several.
    fn scenario(&self) -> Option<&str> {
        None
    }

    /// Checks that two results for one scenario can belong to the same search.
    fn check_consistent(&self, other: &Self) -> Result<(), String>;

    /// Returns the JSON line.
    fn to_line(&self, arguments: &[String]) -> Value {
        let mut line = json!({
            "version": json::VERSION,
            "kind": Self::KIND,
            "tribunal": env!("CARGO_PKG_VERSION"),
            "asked": arguments,
            "checksum": self.checksum(),
        });
        if let Ok(Value::Object(fields)) = serde_json::to_value(self) {
            for (key, value) in fields {
                line[key] = value;
            }
        }
        line
    }

    /// Returns whether any of these files has such a result.
    fn is_in(files: &[PathBuf]) -> bool {
        let mut texts = files.iter().flat_map(history::text::read);
        texts.any(|text| {
            lines(&text).any(|(_, line)| line.is_ok_and(|record| record["kind"] == Self::KIND))
        })
    }
}

/// Parses the lines that are not blank, and numbers them.
fn lines(text: &str) -> impl Iterator<Item = (usize, serde_json::Result<Value>)> {
    let lines = (1..).zip(text.lines());
    let lines = lines.filter(|(_, line)| !line.trim().is_empty());
    lines.map(|(number, line)| (number, serde_json::from_str(line)))
}

/// Converts the names under which a stored result may record the strategy `portfolio`.
fn with_current_strategy(mut arguments: Vec<String>) -> Vec<String> {
    let flag = arguments.iter().position(|word| word == "--strategy");
    if let Some(name) = flag.and_then(|flag| arguments.get_mut(flag + 1))
        && ["guided", "aimed", "reacting", "lanes"].contains(&name.as_str())
    {
        *name = Strategy::Portfolio.name().to_owned();
    }
    arguments
}

/// The results that `merge` has read.
#[derive(Debug)]
pub(crate) struct Shards<T> {
    /// The version of Tribunal that wrote them.
    release: String,
    /// The arguments that every shard was given.
    pub(crate) arguments: Vec<String>,
    pub(crate) results: Vec<T>,
}

impl<T: ShardResult> Shards<T> {
    pub(crate) fn read(files: &[PathBuf]) -> Result<Self, Failure> {
        let mut shards = Self { release: String::new(), arguments: vec![], results: vec![] };
        for path in files {
            let (shown, known) = (path.display(), shards.results.len());
            let text =
                history::text::read(path).map_err(|error| Failure::unreadable(path, &error))?;
            for (number, line) in lines(&text) {
                line.map_err(|error| format!("not valid JSON: {error}; {RERUN_HINT}"))
                    .and_then(|line| shards.add(&line))
                    .map_err(|why| Failure::bad_input(format!("{shown}:{number}: {why}")))?;
            }
            if shards.results.len() == known {
                return Err(Failure::bad_input(format!(
                    "{shown}: contains no shard's result: expected a file from `{} --shard I/N \
                     --out FILE`",
                    T::COMMAND
                )));
            }
        }
        Ok(shards)
    }

    /// Adds a line's result, if it has one.
    fn add(&mut self, line: &Value) -> Result<(), String> {
        match line["kind"].as_str() {
            Some(kind) if kind == T::KIND => {}
            Some(kind) if kind.ends_with("share") => {
                return Err(format!("expected only shards of `{}`", T::COMMAND));
            }
            _ => return Ok(()),
        }
        let invalid = |error| format!("not a shard's result: {error}");
        let Header { tribunal, arguments, checksum } =
            Header::deserialize(line).map_err(invalid)?;
        let result = T::deserialize(line).map_err(invalid)?;
        if checksum != result.checksum() {
            return Err(format!("changed since the shard wrote it; {RERUN_HINT}"));
        }
        let arguments = with_current_strategy(arguments);
        if self.results.is_empty() {
            (self.release, self.arguments) = (tribunal, arguments);
        } else if self.release != tribunal {
            let others = &self.release;
            return Err(format!(
                "written by Tribunal {tribunal:?}, but the other shards by {others:?}"
            ));
        } else if self.arguments != arguments {
            let (own, others) = (Self::command(&arguments), Self::command(&self.arguments));
            return Err(format!("this shard ran `{own}`, but the others ran `{others}`"));
        }
        for other in self.results.iter().filter(|other| other.scenario() == result.scenario()) {
            let (this, that) = (result.shard(), other.shard());
            if this.of() != that.of() {
                return Err(format!("this is shard {this}, but another file has shard {that}"));
            }
            result.check_consistent(other)?;
            let twice = this == that && !result.is_interrupted() && !other.is_interrupted();
            if twice && checksum != other.checksum() {
                return Err(format!(
                    "another file has a different result for shard {this}: name only one"
                ));
            }
        }
        self.results.push(result);
        Ok(())
    }

    /// Fails unless each shard has results that are not interrupted, and that are `enough`.
    pub(crate) fn check_complete(&self, enough: impl Fn(&[&T]) -> bool) -> Result<(), Failure> {
        let Some(one) = self.results.first() else { return Ok(()) };
        let is_missing = |shard: &Shard| {
            let own = self
                .results
                .iter()
                .filter(|result| result.shard() == *shard && !result.is_interrupted());
            !enough(&own.collect::<Vec<_>>())
        };
        let missing: Vec<Shard> = one.shard().all().filter(is_missing).collect();
        let Some(first) = missing.first() else { return Ok(()) };
        let names: Vec<String> = missing.iter().take(MAX_LISTED).map(Shard::to_string).collect();
        let (plural, others) = match missing.len() {
            1 => ("", ""),
            _ => ("s", ", and the others likewise"),
        };
        let more = match missing.len().saturating_sub(MAX_LISTED) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let names = names.join(", ");
        let rerun = format!("{} --shard {first} --out FILE", Self::command(&self.arguments));
        Err(Failure::bad_input(format!(
            "no complete result of shard{plural} {names}{more}: run `{rerun}`{others}"
        )))
    }

    fn command(arguments: &[String]) -> String {
        let words = std::iter::once(T::COMMAND).chain(arguments.iter().map(String::as_str));
        paste::line(&words.collect::<Vec<_>>())
    }
}

/// One shard's result for one scenario.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ScenarioResult {
    pub(crate) scenario: String,
    pub(crate) share: Share,
}

impl ShardResult for ScenarioResult {
    const KIND: &str = "share";
    const COMMAND: &str = "explore";

    fn shard(&self) -> Shard {
        self.share.shard
    }

    fn is_interrupted(&self) -> bool {
        self.share.interrupted
    }

    fn checksum(&self) -> String {
        repro::id(&serde_json::to_string(&self.share).unwrap_or_default())
    }

    fn scenario(&self) -> Option<&str> {
        Some(&self.scenario)
    }

    fn check_consistent(&self, other: &Self) -> Result<(), String> {
        if self.share.fingerprint == other.share.fingerprint {
            return Ok(());
        }
        let (this, that) = (self.shard(), other.shard());
        Err(format!("cases ran differently in shards {this} and {that}: use one build for all"))
    }
}

impl Shards<ScenarioResult> {
    /// Returns whether a release wrote them that searched naive protocols for any failure.
    pub(crate) fn predate_focus(&self) -> bool {
        matches!(&*self.release, "0.1.0" | "0.1.1")
    }

    /// Fails if a shard of any of these scenarios is missing or was interrupted.
    pub(crate) fn check(&self, scenarios: &[&dyn AnyScenario]) -> Result<(), Failure> {
        let names: Vec<_> = scenarios.iter().map(|scenario| scenario.name()).collect();
        self.check_complete(|own| {
            names.iter().all(|name| own.iter().any(|result| result.scenario == *name))
        })
    }

    /// Returns the results of a scenario's shards.
    pub(crate) fn of(&self, name: &str) -> Vec<String> {
        let own = self.results.iter().filter(|result| result.scenario == name);
        own.flat_map(|result| serde_json::to_string(&result.share)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_name_of_the_portfolio_is_converted() {
        let convert = |line: &str| {
            with_current_strategy(line.split(' ').map(str::to_owned).collect()).join(" ")
        };
        assert_eq!(convert("lanes --strategy guided"), "lanes --strategy portfolio");
        assert_eq!(convert("lanes --strategy sweep"), "lanes --strategy sweep");
    }
}
