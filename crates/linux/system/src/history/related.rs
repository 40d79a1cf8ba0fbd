//! Finds the operations that a reader needs beside those that a verdict cites.
//!
//! A checker cites the symptom: 12 was added, and the last read lacks it. The cause is often an
//! operation that the checker has no objection to. So these are *related* to a violation:
//!
//! - A *carrier* is an operation whose argument or result contains the value that was lost,
//!   repeated or made up. For example, a failed enqueue explains a value that should never have
//!   been dequeued.
//! - An update is related if it overlaps a cited operation, or overlaps an update that is a
//!   carrier. For example, if two concurrent additions each rewrite a list, one overwrites the
//!   other.
//!
//! No verdict depends on these rules, and neither does shrinking.

use super::Entry;
use check::Judgement;
use checkers::Details;
use serde_json::Value;
use serial_oracle::json;
use std::collections::BTreeMap;

/// The most related operations. A slow read can overlap hundreds of updates.
const MAX_RELATED: usize = 12;

/// The kinds of operations that the checkers take for reads.
const READS: [&str; 5] = ["read", "r", "get", "final-read", "read-only txn"];

/// An invocation with its completion.
struct Operation<'a> {
    invocation: &'a Entry,
    /// The line of the invocation.
    start: usize,
    /// The line of the completion, or `usize::MAX` if there is none.
    end: usize,
    is_update: bool,
    is_cited: bool,
    is_carrier: bool,
}

/// Why an operation is related, from the best reason to the worst.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Relation {
    CarryingUpdate,
    OverlapsUpdate,
    OverlapsRead,
    CarryingRead,
}

impl Operation<'_> {
    fn overlaps(&self, other: &Self) -> bool {
        let has_same_key = self.invocation.fields["key"] == other.invocation.fields["key"];
        has_same_key && self.start < other.end && other.start < self.end
    }
}

/// Returns the calls of the operations that are related to a violation.
pub(super) fn calls(entries: &[Entry], judgement: &Judgement) -> Vec<u32> {
    let Some(anomaly) = judgement.verdict.anomaly() else { return Vec::new() };
    let value = Details::of(anomaly).and_then(|details| details.value.as_deref());
    let operations = pair_up(entries, judgement, value.map(|value| value.trim_matches('"')));

    // An operation that starts after all cited operations have ended cannot explain them.
    let cited = operations.iter().filter(|operation| operation.is_cited);
    let horizon = cited.map(|operation| operation.end).max().unwrap_or(usize::MAX);
    let candidates = Vec::from_iter(operations.iter().filter(|other| other.start < horizon));

    let mut suspects = candidates.clone();
    suspects.retain(|other| other.is_cited || (other.is_carrier && other.is_update));

    let mut related = Vec::new();
    for operation in candidates.into_iter().filter(|operation| !operation.is_cited) {
        if let Some(relation) = relation(operation, &suspects) {
            related.push((relation, operation.invocation.call));
        }
    }

    // Within each relation, prefer the latest operations, which are closest to the symptom. For
    // example, the last read that contains a lost value shows when the value was still there.
    related.reverse();
    related.sort_by(|(one, _), (other, _)| one.cmp(other));
    related.into_iter().map(|(_, call)| call).take(MAX_RELATED).collect()
}

fn relation(operation: &Operation<'_>, suspects: &[&Operation<'_>]) -> Option<Relation> {
    if !operation.is_update {
        return operation.is_carrier.then_some(Relation::CarryingRead);
    }
    if operation.is_carrier {
        return Some(Relation::CarryingUpdate);
    }

    let overlapped = suspects.iter().filter(|suspect| suspect.overlaps(operation));
    let relations = overlapped.map(|suspect| match suspect.is_update {
        true => Relation::OverlapsUpdate,
        false => Relation::OverlapsRead,
    });
    relations.min()
}

/// Pairs each invocation with its completion. `value` is the one that the violation is about.
fn pair_up<'a>(
    entries: &'a [Entry],
    judgement: &Judgement,
    value: Option<&str>,
) -> Vec<Operation<'a>> {
    let mut operations: Vec<Operation<'_>> = Vec::new();
    let mut open = BTreeMap::new();

    for (line, entry) in (1..).zip(entries) {
        let process = entry.fields["process"].to_string();
        let is_cited = judgement.cited.contains(&line);
        let is_carrier = value.is_some_and(|value| contains(&entry.fields["value"], value));

        if entry.fields["type"] == "invoke" {
            // An operation that the checker skips has no kind, and is not known to change anything.
            let kind = judgement.operations.get(&line).map(|used| used.kind.as_str());
            let is_update = kind.is_some_and(|kind| !READS.contains(&kind));

            open.insert(process, operations.len());
            operations.push(Operation {
                invocation: entry,
                start: line,
                end: usize::MAX,
                is_update,
                is_cited,
                is_carrier,
            });
        } else if let Some(index) = open.remove(&process) {
            let operation = &mut operations[index];
            operation.end = line;
            operation.is_cited |= is_cited;
            operation.is_carrier |= is_carrier;
        }
    }

    operations
}

/// Returns whether an argument or a result equals `value`, or is a list that contains it.
fn contains(field: &Value, value: &str) -> bool {
    match field {
        Value::Array(elements) => elements.iter().any(|element| contains(element, value)),
        Value::Null => false,
        _ => json::word(field) == value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use check::Check;
    use serde_json::json;
    use service::driver::Role;
    use std::time::Duration;

    /// Returns the related calls of a history. Each of its lines has a call, a type, a function and
    /// a value. The call is also the process.
    fn related(flags: &str, history: &str) -> Vec<u32> {
        let mut entries = Vec::new();
        let mut text = String::new();
        for line in history.split(';') {
            let words = Vec::from_iter(line.split_whitespace());
            let call: u32 = words[0].parse().expect("a call");
            let value = json::parse(words[3]).expect("a value");
            let fields = json!({"process": call, "type": words[1], "f": words[2], "value": value});

            text += &format!("{fields}\n");
            let by = Role::Client(0);
            let source = String::new();
            entries.push(Entry { fields, at: Duration::ZERO, by, client: 0, call, source });
        }

        let check = Check::new(flags).expect("valid flags");
        calls(&entries, &check.judge(&text).expect("a valid history"))
    }

    #[test]
    fn a_lost_value_has_its_rival_and_the_read_that_saw_it() {
        let history = "0 invoke add 5; 0 ok add 5; 1 invoke add 12; 2 invoke add 11; \
            3 invoke read null; 3 ok read [5]; 1 ok add 12; 4 invoke read null; 4 ok read [5,12]; \
            2 ok add 11; 5 invoke add 6; 5 ok add 6; 6 invoke read null; 6 ok read [5,6,11]";
        assert_eq!(related("--checker set", history), [2, 4]);
    }

    #[test]
    fn a_value_whose_addition_has_failed_has_that_addition() {
        let history = r#"0 invoke add "a"; 0 fail add "a"; 1 invoke add "b"; 1 ok add "b";
            2 invoke read null; 2 ok read ["a","b"]"#;
        assert_eq!(related("--checker set", history), [0]);
    }

    #[test]
    fn a_verdict_that_cites_nothing_has_each_delivery_of_its_value() {
        let history = "0 invoke enqueue 7; 0 fail enqueue 7; 1 invoke enqueue 8; 1 ok enqueue 8; \
            2 invoke dequeue null; 2 ok dequeue 7; 3 invoke dequeue null; 3 ok dequeue 8";
        assert_eq!(related("--checker total-queue", history), [2, 0]);
    }

    #[test]
    fn a_stale_read_has_the_write_that_overlaps_it() {
        let history = "0 invoke write 1; 0 ok write 1; 1 invoke write 2; 1 ok write 2; \
            2 invoke read null; 3 invoke write 3; 3 fail write 3; 2 ok read 1; \
            4 invoke write 4; 4 ok write 4";
        assert_eq!(related("--model cas-register", history), [3]);
    }
}
