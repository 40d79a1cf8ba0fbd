//! Reports the outputs of a cluster's commands that did not count as successes, and makes the
//! verdict unknown if too many of them are unexplained.
//!
//! A cluster's workload consists of the user's shell commands, such as `write` and `read`. Each
//! first runs a few times without faults. Those runs are the *samples*, which show what a success
//! and a refusal print. A later run that is no clear success is *uncounted*, for one of three
//! causes, which the `system` crate determines in `workload/uncounted.rs`:
//!
//! | cause | example, if a successful `write` prints `OK` |
//! |---|---|
//! | it reports a failure | it exits with 1, or times out |
//! | it resembles a refused sample | it exits with 0 and prints `not leader`, as a sample did |
//! | it resembles no sample | it exits with 0 and prints `ERR busy`, which no sample did |
//!
//! The outcome of an uncounted run is unknown, so no checker objects to it. A report quotes the
//! most common outputs, because only the user can tell whether one is a success after all.
//!
//! A run is *calm* if it ends before the case's first fault. Its output is *unexplained* if the run
//! is calm and resembles no sample. If that is common, the samples have not shown what a success
//! looks like, and the checker may be missing many of them. So the verdict is unknown.

use super::rules::{Reason, Searched};
use super::{Count, Fact};
use explorer::trace::plural;
use explorer::{Field, field};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use world::Seed;

/// The name in `allow_unchecked` with which unexplained outputs are accepted.
const NAME: &str = "outputs";
/// A command's unexplained outputs are common only if at least one in this many calm runs has one.
/// A lower share may come from conflicts between concurrent updates.
const COMMON_ONE_IN: u64 = 5;
/// The fewest unexplained outputs of a command that count as common.
const COMMON_MIN: u64 = 3;
/// The most outputs that a report quotes of one sort, such as those that report a failure.
const MAX_QUOTES: usize = 3;

/// The advice for an update whose successes are not recognized.
const SUGGESTION: &str =
    "set `success` in [workload] to a text that only a successful update prints";

/// An output that did not count as a success, and how often it occurred in one case.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct UncountedOutput {
    /// The command's key in `tribunal.toml`, such as `write`.
    pub command: String,
    /// A hash of the command and its output, without the numbers that vary between runs. For
    /// example, `no room for 7` and `no room for 8` are in one group.
    pub group: u32,
    /// Completes a sentence about the command, as in "gets the reply 503".
    pub example: String,
    /// Whether the command reported no failure, and is uncounted only because its output does not
    /// match that of a success.
    pub has_ended_well: bool,
    /// How many runs of the command gave this output.
    pub times: u32,
    /// How many of those runs ended before the first fault, and resembled no sample.
    pub unexplained: u32,
}

impl UncountedOutput {
    /// Returns whether two cases had the same group of outputs, equally often.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.group == other.group
            && self.times == other.times
            && self.unexplained == other.unexplained
    }

    /// Returns whether the key `success` can make this output count. That key judges only updates:
    /// a `read` must print numbers, which no setting can replace.
    fn can_use_success_key(&self) -> bool {
        self.command != "read"
    }
}

/// The occurrences of one group of outputs in a whole search.
struct Total<'a> {
    /// The group's example.
    output: &'a UncountedOutput,
    /// A case that has this example.
    seed: Seed,
    times: u64,
    unexplained: u64,
    /// A case in which the output was unexplained. In the case of `seed`, it may have occurred only
    /// after a fault.
    unexplained_seed: Option<Seed>,
}

impl Total<'_> {
    fn quote(&self) -> String {
        format!("`{}` {}", self.output.command, self.output.example)
    }
}

/// Adds up the uncounted outputs among a search's facts by group, the most common first.
fn add_up(facts: &BTreeMap<Fact, Count>) -> Vec<Total<'_>> {
    let mut totals = BTreeMap::new();
    for (fact, count) in facts {
        let Fact::Uncounted(output) = fact else { continue };
        let first =
            Total { output, seed: count.seed, times: 0, unexplained: 0, unexplained_seed: None };
        let total = totals.entry(output.group).or_insert(first);
        total.times += count.cases * u64::from(output.times);
        total.unexplained += count.cases * u64::from(output.unexplained);
        if output.unexplained > 0 && total.unexplained_seed.is_none() {
            total.unexplained_seed = Some(count.seed);
        }
    }

    let mut totals = Vec::from_iter(totals.into_values());
    totals.sort_by_key(|total| Reverse(total.times));
    totals
}

impl Searched<'_> {
    /// Returns each output that was not counted, the most common first.
    fn uncounted(&self) -> Vec<Total<'_>> {
        add_up(&self.totals.facts)
    }

    /// Quotes a command's most common uncounted output, if it has any.
    pub(super) fn commonest_output(&self, command: &str) -> Option<String> {
        self.uncounted().iter().find(|total| total.output.command == command).map(Total::quote)
    }

    /// Returns a reason for an unknown verdict for each command whose unexplained outputs are
    /// common, as when 30 of 100 calm runs of `write` print `ERR busy`.
    pub(super) fn unexplained_outputs(&self) -> Vec<Reason> {
        let mut calm_runs = BTreeMap::<_, u64>::new();
        for (fact, count) in &self.totals.facts {
            if let Fact::CalmRuns { command, runs } = fact {
                *calm_runs.entry(command).or_default() += count.cases * u64::from(*runs);
            }
        }

        let mut reasons = Vec::new();
        for (command, runs) in calm_runs {
            let mut outputs = self.uncounted();
            outputs.retain(|total| total.output.command == *command && total.unexplained > 0);
            outputs.sort_by_key(|total| Reverse(total.unexplained));
            let Some(commonest) = outputs.first() else { continue };
            let Some(seed) = commonest.unexplained_seed else { continue };

            let unexplained: u64 = outputs.iter().map(|total| total.unexplained).sum();
            let is_common = unexplained >= COMMON_MIN && COMMON_ONE_IN * unexplained >= runs;
            if !is_common {
                continue;
            }

            let quotes = Vec::from_iter(outputs.iter().take(MAX_QUOTES).map(Total::quote));
            let remedy = if commonest.output.can_use_success_key() {
                format!("To decide that, {SUGGESTION}")
            } else {
                "Make it print only numbers, and exit with 1 after an error".to_owned()
            };
            let text = format!(
                "in {unexplained} of {runs} runs without a fault, nothing shows whether \
                 `{command}` has worked: {}. {remedy}",
                quotes.join("; ")
            );
            reasons.extend(self.unless_intended(NAME, seed, text));
        }
        reasons
    }

    /// Returns report lines that quote the most common outputs that were not counted.
    pub(crate) fn uncounted_lines(&self) -> Vec<Field> {
        let totals = self.uncounted();

        // Timeouts and errors far outnumber the outputs that may be successes, and would crowd them
        // out. So each of the two sorts gets its own quotes.
        let mut quoted = Vec::new();
        for has_ended_well in [true, false] {
            let outputs =
                totals.iter().filter(|total| total.output.has_ended_well == has_ended_well);
            quoted.extend(outputs.take(MAX_QUOTES));
        }
        quoted.sort_by_key(|total| Reverse(total.times));

        let mut lines = Vec::new();
        for total in &quoted {
            let times = plural(total.times as usize, "time");
            lines.push(field!("not counted", "{times}: {}", total.quote()));
        }
        if quoted.len() < totals.len() {
            let others = plural(totals.len() - quoted.len(), "other output");
            lines.push(field!("not counted", "{others}, which --json lists"));
        }

        let may_be_success =
            |total: &Total<'_>| total.output.has_ended_well && total.output.can_use_success_key();
        if totals.iter().any(may_be_success) {
            lines.push(field!("hint", "if one of those is a success, {SUGGESTION}"));
        }
        lines
    }

    /// Returns all outputs that were not counted, as JSON.
    pub(crate) fn uncounted_json(&self) -> Value {
        let describe = |Total { output, seed, times, .. }: Total<'_>| {
            json!({
                "command": output.command,
                "output": output.example,
                "times": times,
                "seed": seed.to_string(),
            })
        };
        self.uncounted().into_iter().map(describe).collect()
    }
}

#[test]
fn an_unexplained_output_cites_a_case_in_which_it_was_unexplained() {
    let busy = |unexplained: u32| {
        Fact::Uncounted(UncountedOutput {
            command: "write".to_owned(),
            group: 1,
            example: "prints `ERR busy`".to_owned(),
            has_ended_well: true,
            times: 2,
            unexplained,
        })
    };
    let facts = BTreeMap::from([
        (busy(0), Count { cases: 1, seed: Seed(1) }),
        (busy(2), Count { cases: 3, seed: Seed(2) }),
    ]);

    let totals = add_up(&facts);

    assert_eq!(totals.len(), 1);
    assert_eq!(totals[0].unexplained, 6);
    assert_eq!(totals[0].seed, Seed(1));
    assert_eq!(totals[0].unexplained_seed, Some(Seed(2)));
}
