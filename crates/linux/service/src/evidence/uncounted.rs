//! Adds up the outputs of a cluster's commands that did not count as successes.
//!
//! Their outcomes are unknown, so no checker objects to them. A report quotes the most common,
//! because only the user can tell whether one is a success after all. An output is *unexplained* if
//! its command has ended well before the first fault, and it looks like no sample. If those are
//! common, the samples have not shown what success is, and the verdict is unknown.

use super::Fact;
use super::rules::{Campaign, Reason};
use explorer::story::plural;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use world::Seed;

/// The name in `allow_unchecked` with which unexplained outputs are accepted.
const NAME: &str = "outputs";
/// A command's unexplained outputs are common if they are one in so many, and at least so many.
/// Fewer may be the conflicts of concurrent updates.
const COMMON_ONE_IN: u64 = 5;
const COMMON_MIN: u64 = 3;
/// The most outputs to quote of commands that have ended well, and likewise of the others.
const MAX_QUOTES: usize = 3;

const SUGGESTION: &str =
    "set `success` in [workload] to a text that only a successful update prints";

/// An output that did not count, and how often one case has had it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct UncountedOutput {
    /// The command's key in the file.
    pub command: String,
    /// Identifies the output and its command, apart from what varies by itself.
    pub group: u32,
    /// Completes a sentence about the command, as in "gets the reply 503".
    pub example: String,
    /// Whether only its look tells it from a success.
    pub has_ended_well: bool,
    /// How often the case has had it.
    pub times: u32,
    /// How many of those were unexplained.
    pub unexplained: u32,
}

impl UncountedOutput {
    /// Returns whether two differ at most in their examples.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        self.group == other.group
            && self.times == other.times
            && self.unexplained == other.unexplained
    }
}

/// One output in a whole campaign.
struct Total<'a> {
    output: &'a UncountedOutput,
    /// A case that has this example.
    seed: Seed,
    times: u64,
    unexplained: u64,
}

impl Total<'_> {
    fn quote(&self) -> String {
        format!("`{}` {}", self.output.command, self.output.example)
    }
}

impl Campaign<'_> {
    /// Returns each output that was not counted, the most common first.
    fn uncounted(&self) -> Vec<Total<'_>> {
        let mut totals = BTreeMap::new();
        for (fact, count) in &self.totals.facts {
            let Fact::Uncounted(output) = fact else { continue };
            let first = Total { output, seed: count.seed, times: 0, unexplained: 0 };
            let total = totals.entry(output.group).or_insert(first);
            total.times += count.cases * u64::from(output.times);
            total.unexplained += count.cases * u64::from(output.unexplained);
        }

        let mut totals = Vec::from_iter(totals.into_values());
        totals.sort_by_key(|total| Reverse(total.times));
        totals
    }

    /// Quotes the most common output of a command that was not counted, if it has any.
    pub(super) fn commonest_output(&self, command: &str) -> Option<String> {
        self.uncounted().iter().find(|total| total.output.command == command).map(Total::quote)
    }

    /// Returns a reason for each command whose unexplained outputs are common.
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
            let unexplained: u64 = outputs.iter().map(|total| total.unexplained).sum();
            if unexplained < COMMON_MIN || COMMON_ONE_IN * unexplained < runs {
                continue;
            }

            let quotes = Vec::from_iter(outputs.iter().take(MAX_QUOTES).map(Total::quote));
            let remedy = match command.as_str() {
                "read" => "Make it print only numbers, and exit with 1 after an error",
                _ => &format!("To decide that, {SUGGESTION}"),
            };
            let text = format!(
                "in {unexplained} of {runs} runs without a fault, nothing shows whether \
                 `{command}` has worked: {}. {remedy}",
                quotes.join("; ")
            );
            reasons.extend(self.unless_intended(NAME, outputs[0].seed, text));
        }
        reasons
    }

    /// Returns report lines that quote the most common outputs that were not counted.
    pub(crate) fn uncounted_lines(&self) -> Vec<String> {
        let totals = self.uncounted();

        // Timeouts and errors far outnumber the outputs that may be successes.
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
            lines.push(format!("  not counted   {times}: {}", total.quote()));
        }
        if quoted.len() < totals.len() {
            let others = plural(totals.len() - quoted.len(), "other output");
            lines.push(format!("  not counted   {others}, which --json lists"));
        }

        let may_be_success =
            |total: &Total<'_>| total.output.has_ended_well && total.output.command != "read";
        if totals.iter().any(may_be_success) {
            lines.push(format!("  hint     if one of those is a success, {SUGGESTION}"));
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
