//! Chooses the log lines that show a change of leader.
//!
//! After a failover, the first thing that a reader wants to know is who took over, and when. Only
//! the servers' logs say that. No verdict depends on these words.

use super::{Chooser, Reason, without_digits};
use history::sort::SortIndirectly as _;
use rustc_hash::FxHashSet;
use world::EventKind;

/// The words of lines about elections. Those of the first list name the result, and those of the
/// second may only be a step towards it.
const RESULTS: [&str; 7] = [
    "switch-master",
    "became leader",
    "new leader",
    "elected leader",
    "leader state",
    "promoted",
    "is the leader",
];
const STEPS: [&str; 4] = ["leader", "elect", "promot", "failover"];

/// The most such lines of a story, and the most between two faults.
const MAX_LINES: usize = 8;
const MAX_PER_FAULT: usize = 2;

/// How well a log line shows a change of leader, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Relevance {
    Result,
    Step,
}

fn relevance(text: &str) -> Option<Relevance> {
    let text = text.to_lowercase();
    // A word must start there, or every `SELECT` would be an election.
    let has = |word: &&str| {
        text.match_indices(word).any(|(at, _)| !text[..at].ends_with(char::is_alphabetic))
    };

    if RESULTS.iter().any(has) {
        Some(Relevance::Result)
    } else {
        STEPS.iter().any(has).then_some(Relevance::Step)
    }
}

impl Chooser<'_> {
    /// Adds the lines about elections that follow each fault.
    pub(super) fn add_elections(&mut self) {
        let mut candidates = Vec::new();
        let mut faults = 0;
        let mut seen = FxHashSet::default();
        for line in 0..self.lines.len() {
            let event = self.event(line);
            if event.what == EventKind::Fault && self.reasons[line] == Reason::Decisive {
                faults += 1;
                seen.clear();
            }

            // Every member reports the same election, in the same words.
            let text = &self.lines[line].text;
            if faults > 0
                && event.is_log()
                && let Some(relevance) = relevance(text)
                && seen.insert(without_digits(text))
            {
                candidates.push(Candidate { relevance, line, faults });
            }
        }

        candidates.sort_dyn_by(Ord::cmp);
        let mut counts = vec![0; faults + 1];
        candidates.retain(|candidate| {
            counts[candidate.faults] += 1;
            counts[candidate.faults] <= MAX_PER_FAULT
        });
        for Candidate { relevance, line, .. } in candidates.into_iter().take(MAX_LINES) {
            // A story that is not shrunk has more context than lines, so a result must come first.
            let reason =
                if relevance == Relevance::Result { Reason::Election } else { Reason::Change };
            self.promote([line], reason);
        }
    }
}

/// A line about an election.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    relevance: Relevance,
    line: usize,
    /// The number of faults before it.
    faults: usize,
}

#[test]
fn a_result_outranks_a_step() {
    assert_eq!(relevance("# +switch-master m 10.1.0.0 6379"), Some(Relevance::Result));
    assert_eq!(
        relevance("[WARN] raft: Heartbeat timeout, starting election"),
        Some(Relevance::Step)
    );
    assert_eq!(relevance("statement: SELECT 1"), None);
}
