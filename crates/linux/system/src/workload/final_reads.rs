//! Judges each server's final read of a set, or of the lists of transactions.
//!
//! The set checker judges only the last read of a history, so a server that lacks a number would
//! pass unless it was read last. So this module runs the checker after each server's read. If a
//! server's reads stay incomplete, the history is cut after the latest of them.
//!
//! Each update adds a unique *number* to the set. A read is *incomplete* if it lacks one that was
//! acknowledged or read before.

use super::Run;
use super::transactions::appends::{self, Append};
use crate::history::History;
use explorer::Verdict;
use explorer::output::one_line;
use explorer::trace::plural;
use node::NodeId;
use serde_json::Value;
use serial_oracle::json;
use std::collections::BTreeMap;

const MAY_LAG: &str = "\n  The read was repeated for five minutes. If a replica may lag for \
    longer, set `recovery_time` in [workload]";

/// The latest final read that each server has answered. A later failure does not erase it.
#[derive(Default)]
pub(super) struct FinalReads(BTreeMap<NodeId, FinalRead>);

#[derive(Default)]
struct FinalRead {
    /// The index of its completion in the history.
    entry: usize,
    elements: Vec<Value>,
    /// Whether it lacks a number that was acknowledged or read before.
    is_incomplete: bool,
    /// The committed appends that it lacks, if it is a transaction.
    lost_appends: Vec<Append>,
}

impl FinalReads {
    /// Records a server's read, which has just succeeded. If it is longer than all earlier reads,
    /// returns the other servers that have answered. They must be read again, because they may lack
    /// a number that was unknown when they answered.
    pub(super) fn add(&mut self, run: &Run<'_>, server: NodeId) -> Vec<NodeId> {
        let history = run.history.borrow();
        let entry = history.entries.len() - 1;
        if run.workload.transactions.is_some() {
            let lost_appends = appends::lacking(&history);
            let is_incomplete = !lost_appends.is_empty();
            let read = FinalRead { entry, is_incomplete, lost_appends, ..FinalRead::default() };
            self.0.insert(server, read);
            return Vec::new();
        }

        let Some(check) = run.workload.check.as_ref().filter(|check| check.judges_last_read())
        else {
            return Vec::new();
        };
        let elements = history.entries[entry].fields["value"].as_array().cloned();
        let elements = elements.unwrap_or_default();

        let is_longest = self.0.values().all(|other| other.elements.len() < elements.len());
        let mut behind = Vec::new();
        if is_longest {
            behind.extend(self.0.keys().filter(|other| **other != server));
        }

        let judged = check.judge(&history.text(run.driver));
        let is_incomplete = judged.is_ok_and(|judged| is_loss(&judged.verdict));
        self.0.insert(server, FinalRead { entry, elements, is_incomplete, ..FinalRead::default() });
        behind
    }

    /// Returns the servers whose latest answers have lacked a number.
    pub(super) fn lagging(&self) -> Vec<NodeId> {
        self.0.iter().filter(|(_, read)| read.is_incomplete).map(|(server, _)| *server).collect()
    }

    /// Returns the latest read of a server that has not caught up.
    fn last_incomplete(&self) -> Option<&FinalRead> {
        let incomplete = self.0.values().filter(|read| read.is_incomplete);
        incomplete.max_by_key(|read| read.entry)
    }

    /// Removes the reads that would hide an incomplete one from the checker.
    pub(super) fn end_history(&self, history: &mut History) {
        if let Some(read) = self.last_incomplete() {
            history.entries.truncate(read.entry + 1);
        }
    }

    /// Extends the message of a loss with the servers that have the lost number, and those that
    /// lack it.
    pub(super) fn explain(&self, run: &Run<'_>, verdict: &mut Verdict) {
        if !is_loss(verdict) {
            return;
        }
        let Some(read) = self.last_incomplete() else { return };
        let Verdict::Violated(anomaly) = verdict else { return };

        let lost = lacking(&run.history.borrow(), read);
        if let Some(number) = lost.first() {
            let names = |selects: &dyn Fn(&FinalRead) -> bool| {
                let reads = self.0.iter().filter(|(_, read)| selects(read));
                Vec::from_iter(reads.map(|(server, _)| run.driver.name(*server))).join(", ")
            };
            let holders = names(&|read| read.elements.contains(number));
            let others = names(&|read| !read.elements.contains(number));

            let shown = one_line(&json::show(number));
            anomaly.message += &if holders.is_empty() {
                format!("\n  {shown} is on no server that has answered: {others}")
            } else {
                format!("\n  {shown} is on {holders}, but not on {others}")
            };
        }
        if lost.len() > 1 {
            anomaly.message += &format!(". The last read lacks {} numbers in all", lost.len());
        }
        anomaly.message += MAY_LAG;
    }

    /// Checks that no server has lost an append of a committed transaction.
    pub(super) fn judge_appends(&self, run: &Run<'_>) -> Verdict {
        let reads = self.0.iter();
        let mut losses =
            reads.filter_map(|(server, read)| Some((server, read, read.lost_appends.first()?)));
        let Some((server, read, Append { key, value, call })) = losses.next() else {
            return Verdict::Holds;
        };

        run.driver.trace().cite(*call);
        run.driver.trace().cite(run.history.borrow().entries[read.entry].call);
        let message = format!(
            "a committed transaction has appended {value} to list {key}, which lacks that in the \
             final read at {}. In all, that read lacks {}{MAY_LAG}",
            run.driver.name(*server),
            plural(read.lost_appends.len(), "append")
        );
        Verdict::violated("durability", "lost append", message)
    }
}

fn is_loss(verdict: &Verdict) -> bool {
    verdict.anomaly().is_some_and(|anomaly| anomaly.class == "lost")
}

/// Returns the numbers that were acknowledged or read, and that a read lacks.
fn lacking(history: &History, read: &FinalRead) -> Vec<Value> {
    let key = &history.entries[read.entry].fields["key"];
    let successes = history.entries.iter().map(|entry| &entry.fields);

    let mut lacking = Vec::new();
    for fields in successes.filter(|fields| fields["type"] == "ok" && fields["key"] == *key) {
        let value = &fields["value"];
        for number in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            if !number.is_null() && !read.elements.contains(number) && !lacking.contains(number) {
                lacking.push(number.clone());
            }
        }
    }
    // The checker names the lowest.
    lacking.sort_by_key(Value::as_i64);
    lacking
}
