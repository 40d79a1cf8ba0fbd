//! Chooses the lines that show a failover in a replicated system.
//!
//! After a failover, the first thing that a reader wants to know is who took over, and when. Only
//! the servers' logs say that. No verdict depends on these words. Next comes which machine has
//! served the operations that the verdict cites. The members' messages to each other come last.

use super::{Chooser, Reason, is_operation};
use crate::narration::without_digits;
use explorer::trace::parts::FxHashSet;
use world::EventKind;
use world::parts::Tag;

/// Phrases in log lines that announce the result of an election.
const RESULTS: [&str; 7] = [
    "switch-master",
    "became leader",
    "new leader",
    "elected leader",
    "leader state",
    "promoted",
    "is the leader",
];
/// Words in log lines that may only show a step toward that result.
const STEPS: [&str; 4] = ["leader", "elect", "promot", "failover"];

/// The maximum number of log lines about elections in a trace.
const MAX_LINES: usize = 8;
/// The maximum number of log lines about elections between two faults.
const MAX_PER_FAULT: usize = 2;
/// The maximum number of cited operations whose servers are shown.
const MAX_CITED: usize = 4;

/// How well a log line shows a change of leader, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Relevance {
    Result,
    Step,
}

fn relevance(text: &str) -> Option<Relevance> {
    let text = text.to_lowercase();
    // Match only at the start of a word, or `SELECT` would match "elect".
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

        if !candidates.is_empty() {
            self.add_cited_servers();
        }

        candidates.sort();
        let mut counts = vec![0; faults + 1];
        candidates.retain(|candidate| {
            counts[candidate.faults] += 1;
            counts[candidate.faults] <= MAX_PER_FAULT
        });
        for Candidate { relevance, line, .. } in candidates.into_iter().take(MAX_LINES) {
            // In a case that is not shrunk, context alone can fill the trace. So an election's
            // result must outrank it.
            let reason =
                if relevance == Relevance::Result { Reason::Election } else { Reason::Change };
            self.promote([line], reason);
        }
    }

    /// Adds the last decoded request of each cited operation. Earlier ones may only ask who leads.
    fn add_cited_servers(&mut self) {
        let all = 0..self.lines.len();
        let cited = all.filter(|line| self.event(*line).tag == Some(Tag::Cited));

        for invoke in Vec::from_iter(cited.take(MAX_CITED)) {
            let client = self.lines[invoke].node;
            let own =
                (invoke + 1..self.lines.len()).filter(|line| self.lines[*line].node == client);
            let open = own.take_while(|line| {
                self.placed[*line].is_some() || !is_operation(self.event(*line))
            });
            let request = open.filter(|line| self.placed[*line].is_some()).last();
            self.promote(request, Reason::Election);
        }
    }

    /// Gives the lowest priority to opaque messages between members of one group, such as `db-1`
    /// and `db-2`, if the trace has no space for all lines up to `Reason::Step`.
    pub(super) fn demote_replication(&mut self) {
        let wanted = self.reasons.iter().filter(|reason| **reason <= Reason::Step).count();
        if wanted <= Reason::Step.max_length(self.is_decoded) {
            return;
        }

        let names = self.machines.names;
        let group = |node: usize| Some(names.get(node)?.rsplit_once('-')?.0);
        for line in 0..self.lines.len() {
            let sender = group(self.lines[line].node);
            let receiver = self.event(line).peer.and_then(|peer| group(peer.index()));
            let is_replication = self.is_opaque(line) && sender.is_some() && sender == receiver;
            if is_replication && self.reasons[line] > Reason::Decisive {
                self.reasons[line] = self.reasons[line].max(Reason::Disk);
            }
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
