//! The result files of a campaign's shards.

use crate::exit::Failure;
use crate::report::json::JSON_VERSION;
use crate::terminal::paste;
use explorer::{AnyScenario, Budget, Report, Shard, Share, repro};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

/// What a shard came to, as a line among the results.
#[derive(Serialize, Deserialize)]
struct Line {
    version: u32,
    kind: String,
    /// Cases are the same in one build only.
    tribunal: String,
    /// The arguments of `explore` on which its result depends.
    asked: Vec<String>,
    scenario: String,
    share: Share,
    /// Of `share`. Tools that read numbers as floats round its digests.
    checksum: String,
}

fn checksum(share: &Share) -> String {
    repro::id(&serde_json::to_string(share).unwrap_or_default())
}

const KIND: &str = "share";

const AGAIN: &str = "without this file, merge says how to run its shard again";

/// How many missing shards are named.
const NAMED: usize = 8;

/// What was read of a campaign.
#[derive(Debug, Default)]
pub(crate) struct Shares {
    asked: Vec<String>,
    /// By scenario.
    of: BTreeMap<String, Vec<Share>>,
}

/// The line of a shard.
pub(crate) fn line(asked: &[String], scenario: &str, share: Share) -> Value {
    let line = Line {
        version: JSON_VERSION,
        kind: KIND.to_owned(),
        tribunal: env!("CARGO_PKG_VERSION").to_owned(),
        asked: asked.to_owned(),
        scenario: scenario.to_owned(),
        checksum: checksum(&share),
        share,
    };
    serde_json::to_value(line).unwrap_or_default()
}

impl Shares {
    /// The arguments of `explore` that every shard was given.
    pub(crate) fn asked(&self) -> &[String] {
        &self.asked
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
                .map_err(|error| bad(format!("not valid JSON: {error}; {AGAIN}")))?;
            if line["kind"] != KIND {
                continue;
            }
            let (version, ours) = (&line["tribunal"], env!("CARGO_PKG_VERSION"));
            if version != ours {
                return Err(bad(format!("written by Tribunal {version}, and this is {ours}")));
            }
            let line: Line = serde_json::from_value(line)
                .map_err(|error| bad(format!("not a shard's result: {error}")))?;
            if line.checksum != checksum(&line.share) {
                return Err(bad(format!("changed since the shard wrote it; {AGAIN}")));
            }
            if self.of.is_empty() {
                self.asked = line.asked;
            } else if self.asked != line.asked {
                let (one, other) = (command(&self.asked), command(&line.asked));
                return Err(bad(format!("this shard ran `{other}`, but the others ran `{one}`")));
            }
            let others = self.of.entry(line.scenario).or_default();
            others.iter().try_for_each(|other| agree(&line.share, other)).map_err(bad)?;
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

    /// Names the shards that are not there, or not whole, of any of these scenarios.
    pub(crate) fn check(&self, scenarios: &[&dyn AnyScenario]) -> Result<(), Failure> {
        let Some(one) = self.of.values().flatten().next() else { return Ok(()) };
        let is_whole = |shard: &Shard| {
            let has = |share: &Share| share.shard == *shard && !share.interrupted;
            let of = |name: String| self.of.get(&name).is_some_and(|all| all.iter().any(has));
            scenarios.iter().all(|scenario| of(scenario.name()))
        };
        let missing: Vec<Shard> = one.shard.all().filter(|shard| !is_whole(shard)).collect();
        let Some(first) = missing.first() else { return Ok(()) };
        let names: Vec<String> = missing.iter().take(NAMED).map(Shard::to_string).collect();
        let (plural, others) = match missing.len() {
            1 => ("", ""),
            _ => ("s", ", and the others likewise"),
        };
        let more = match missing.len().saturating_sub(NAMED) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let names = names.join(", ");
        let again = format!("{} --shard {first} --out FILE", command(&self.asked));
        Err(Failure::bad_input(format!(
            "no complete result of shard{plural} {names}{more}: run `{again}`{others}"
        )))
    }

    /// The report of a scenario whose shares are all there.
    pub(crate) fn report(&self, scenario: &dyn AnyScenario, budget: &Budget) -> Option<Report> {
        let shares = self.of.get(&scenario.name())?;
        explorer::merge(scenario, budget, shares).ok()
    }
}

/// Whether two results can be of one campaign.
fn agree(one: &Share, other: &Share) -> Result<(), String> {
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

fn command(asked: &[String]) -> String {
    let words: Vec<&str> =
        std::iter::once("explore").chain(asked.iter().map(String::as_str)).collect();
    paste::line(&words)
}
