//! The result files of a campaign's shards.

use crate::exit::Failure;
use crate::report::json::JSON_VERSION;
use crate::terminal::paste;
use explorer::{AnyScenario, Budget, Report, Shard, Share, repro};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

/// The JSON line that holds one shard's result for one scenario.
#[derive(Serialize, Deserialize)]
struct Line {
    version: u32,
    kind: String,
    /// The version that wrote the line. Another version may generate different cases.
    tribunal: String,
    /// The arguments of `explore` that affect the result.
    #[serde(rename = "asked")]
    arguments: Vec<String>,
    scenario: String,
    share: Share,
    /// A checksum of `share`. It detects corruption by JSON tools that read the integer digests as
    /// floats and round them.
    checksum: String,
}

fn checksum(share: &Share) -> String {
    repro::id(&serde_json::to_string(share).unwrap_or_default())
}

const KIND: &str = "share";

const RERUN_HINT: &str =
    "leave this file out, and merge prints the command that runs its shard again";

/// How many missing shards an error message lists.
const MAX_LISTED: usize = 8;

/// The shard results that `merge` has read.
#[derive(Debug, Default)]
pub(crate) struct ShardResults {
    /// The version of Tribunal that has written them.
    release: String,
    arguments: Vec<String>,
    by_scenario: BTreeMap<String, Vec<Share>>,
}

/// Returns the JSON line for a shard's result.
pub(crate) fn line(arguments: &[String], scenario: &str, share: Share) -> Value {
    let line = Line {
        version: JSON_VERSION,
        kind: KIND.to_owned(),
        tribunal: env!("CARGO_PKG_VERSION").to_owned(),
        arguments: arguments.to_owned(),
        scenario: scenario.to_owned(),
        checksum: checksum(&share),
        share,
    };
    serde_json::to_value(line).unwrap_or_default()
}

/// Returns the error for a shard of another release than the others.
pub(crate) fn mixture(own: &str, others: &str) -> String {
    format!("written by Tribunal {own:?}, but the other shards by {others:?}")
}

impl ShardResults {
    /// Returns the arguments of `explore` that every shard was given.
    pub(crate) fn arguments(&self) -> &[String] {
        &self.arguments
    }

    pub(crate) fn read(&mut self, path: &Path) -> Result<(), Failure> {
        let shown = path.display();
        let text =
            std::fs::read_to_string(path).map_err(|error| Failure::unreadable(path, &error))?;
        let mut found = false;
        let lines = text.trim_start_matches('\u{feff}').lines().enumerate();
        for (nth, text) in lines.filter(|(_, text)| !text.trim().is_empty()) {
            let bad = |why: String| Failure::bad_input(format!("{shown}:{}: {why}", nth + 1));
            let line: Value = serde_json::from_str(text)
                .map_err(|error| bad(format!("not valid JSON: {error}; {RERUN_HINT}")))?;
            if line["kind"] != KIND {
                continue;
            }
            let line: Line = serde_json::from_value(line)
                .map_err(|error| bad(format!("not a shard's result: {error}")))?;
            if line.checksum != checksum(&line.share) {
                return Err(bad(format!("changed since the shard wrote it; {RERUN_HINT}")));
            }
            if self.by_scenario.is_empty() {
                (self.release, self.arguments) = (line.tribunal, line.arguments);
            } else if self.release != line.tribunal {
                return Err(bad(mixture(&line.tribunal, &self.release)));
            } else if self.arguments != line.arguments {
                let (one, other) = (command(&self.arguments), command(&line.arguments));
                return Err(bad(format!("this shard ran `{other}`, but the others ran `{one}`")));
            }
            let others = self.by_scenario.entry(line.scenario).or_default();
            others
                .iter()
                .try_for_each(|other| check_consistent(&line.share, other))
                .map_err(bad)?;
            others.push(line.share);
            found = true;
        }
        let expected = "expected a file from `explore --shard I/N --out FILE`";
        if found {
            Ok(())
        } else {
            Err(Failure::bad_input(format!("{shown}: contains no shard's result: {expected}")))
        }
    }

    /// Fails if a shard of any of these scenarios is missing or was interrupted.
    pub(crate) fn check(&self, scenarios: &[&dyn AnyScenario]) -> Result<(), Failure> {
        let Some(one) = self.by_scenario.values().flatten().next() else { return Ok(()) };
        let is_complete = |shard: &Shard| {
            let completes = |share: &Share| share.shard == *shard && !share.interrupted;
            let has_result = |name: String| {
                self.by_scenario.get(&name).is_some_and(|all| all.iter().any(completes))
            };
            scenarios.iter().all(|scenario| has_result(scenario.name()))
        };
        let missing: Vec<Shard> = one.shard.all().filter(|shard| !is_complete(shard)).collect();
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
        let rerun = format!("{} --shard {first} --out FILE", command(&self.arguments));
        Err(Failure::bad_input(format!(
            "no complete result of shard{plural} {names}{more}: run `{rerun}`{others}"
        )))
    }

    /// Merges a scenario's shards into one report. Returns `None` if any is missing.
    pub(crate) fn report(&self, scenario: &dyn AnyScenario, budget: &Budget) -> Option<Report> {
        let shares = self.by_scenario.get(&scenario.name())?;
        explorer::merge(scenario, budget, shares).ok()
    }
}

/// Checks that two results can belong to the same campaign.
fn check_consistent(one: &Share, other: &Share) -> Result<(), String> {
    let (this, that) = (one.shard, other.shard);
    let twice = this == that && !one.interrupted && !other.interrupted;
    if this.of() != that.of() {
        Err(format!("this is shard {this}, but another file has shard {that}"))
    } else if one.fingerprint != other.fingerprint {
        Err(format!("cases ran differently in shards {this} and {that}: use one build for all"))
    } else if twice && checksum(one) != checksum(other) {
        Err(format!("another file has a different result for shard {this}: name only one"))
    } else {
        Ok(())
    }
}

fn command(arguments: &[String]) -> String {
    let words: Vec<&str> =
        std::iter::once("explore").chain(arguments.iter().map(String::as_str)).collect();
    paste::line(&words)
}
