//! Jepsen's set workload: elements are added and never removed, and reads must see them all.

use super::of_value;
use crate::verdict::refusal;
use crate::{Cite, Judged, Verdict, by_call};
use history::{Actor, History, Operation, Outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// An operation on a grow-only set.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum SetOp<V> {
    /// Adds an element.
    Add(V),
    /// Reads all elements.
    Read,
}

/// The result of an operation on a grow-only set.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum SetRet<V> {
    /// The addition succeeded.
    Done,
    /// The elements that a read returned, in any order.
    Elements(Vec<V>),
}

/// A checker for a grow-only set. By default, every known element must be in the last read, as in
/// Jepsen's `set`, and in `set-full` without the `linearizable?` option.
///
/// An element is *known* once its addition, or a read that saw it, has completed.
///
/// - **lost**: the read that began last lacks an element that was known before it began.
/// - **stale**: another read lacks such an element. This is checked only with `no_stale_reads`.
/// - **phantom**: a read contains an element whose addition had not begun, or only ever failed.
/// - **duplicate**: a read contains an element twice.
///
/// ```
/// use checkers::delivery::{Set, SetOp, SetRet};
/// use history::{Actor, Event, History, What};
///
/// let line = |op, what| Event { at: 0, op, actor: Actor::Client(1), process: 0, call: op, what };
/// let history = History { events: vec![
///     line(0, What::Invoke(SetOp::Add(4))),
///     line(0, What::Ok(SetRet::Done)),
///     line(1, What::Invoke(SetOp::Read)),
///     line(1, What::Ok(SetRet::Elements(vec![]))),
/// ] };
/// assert_eq!(
///     Set::default().check(&history).anomaly().unwrap().message,
///     "4 was added by client 1 (call 0), and is not in the last read, by client 1 (call 1)",
/// );
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Set {
    /// Whether every read, not only the last, must contain all known elements.
    pub no_stale_reads: bool,
}

/// The operation that made an element known.
#[derive(Clone, Copy)]
struct Known {
    /// Index of the completion among the events.
    at: usize,
    actor: Actor,
    call: u32,
    read: bool,
}

/// The state of one element's additions.
#[derive(Clone, Copy)]
struct Added {
    /// Index of the first invocation that did not fail; `usize::MAX` if all did.
    begun: usize,
    known: Option<Known>,
}

/// A read that completed.
struct Read<'a, V> {
    invoked: usize,
    completed: usize,
    actor: Actor,
    call: u32,
    elements: &'a [V],
}

impl Set {
    /// Checks a history in O(n log n) time, where n counts the elements added and read. Returns
    /// `Unknown` if no read completed or nothing was added.
    pub fn check<V: Ord + Debug>(&self, history: &History<SetOp<V>, SetRet<V>>) -> Verdict {
        self.check_citing(history, &by_call)
    }

    /// Like [`check`](Self::check), but names operations with `cite`.
    pub fn check_citing<V: Ord + Debug>(
        &self,
        history: &History<SetOp<V>, SetRet<V>>,
        cite: Cite<'_>,
    ) -> Verdict {
        if let Some(refusal) = refusal("delivery", history) {
            return refusal;
        }
        let operations = history.operations();
        let mut reads: Vec<Read<'_, V>> = operations.iter().filter_map(read).collect();
        let mut added: BTreeMap<&V, Added> = BTreeMap::new();
        for operation in &operations {
            let SetOp::Add(element) = operation.op else { continue };
            let entry = added.entry(element).or_insert(Added { begun: usize::MAX, known: None });
            if !matches!(operation.outcome, Outcome::Fail) {
                entry.begun = entry.begun.min(operation.invoked);
            }
            if let Outcome::Ok(_) = operation.outcome {
                let Operation { completed, actor, call, .. } = *operation;
                learn(entry, Known { at: completed, actor, call, read: false });
            }
        }
        for read in &reads {
            if let Err(anomaly) = sound(read, &mut added, cite) {
                return Verdict::Violated(*anomaly);
            }
        }
        // The reads are in invocation order, so this is the one that began last.
        let Some(last) = reads.pop() else {
            return Verdict::Unknown("delivery: no read of the set completed".into());
        };
        if added.is_empty() {
            return Verdict::Unknown("delivery: nothing was added to the set".into());
        }
        let stale = || {
            let mut reads = reads.iter().filter(|_| self.no_stale_reads);
            reads.try_for_each(|read| complete(read, "stale", &added, cite))
        };
        Verdict::from(complete(&last, "lost", &added, cite).and_then(|()| stale()))
    }
}

/// The elements of a grow-only set, classified as by Jepsen's `set-full`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SetTally<'a, V> {
    /// The elements that are present in every read from some point on.
    pub stable: Vec<&'a V>,
    /// The elements that were known before the last read began, but are missing from it.
    pub lost: Vec<&'a V>,
    /// The stable elements that were missing from some read after they became known.
    pub stale: Vec<&'a V>,
    /// The elements that became known too late for any read to tell whether they were kept.
    pub never_read: Vec<&'a V>,
}

impl<'a, V: Ord + Debug> SetTally<'a, V> {
    /// Classifies the elements whose addition was acknowledged or read, in O(n log n). The
    /// history must pass [`History::validate`].
    pub fn of(history: &'a History<SetOp<V>, SetRet<V>>) -> Self {
        let operations = history.operations();
        let reads: Vec<Read<'a, V>> = operations.iter().filter_map(read).collect();
        // For each element, when it became known, and the reads that have it.
        let mut elements: BTreeMap<&'a V, (usize, Vec<usize>)> = BTreeMap::new();
        for operation in &operations {
            let SetOp::Add(element) = operation.op else { continue };
            let (known, _) = elements.entry(element).or_insert((usize::MAX, Vec::new()));
            if let Outcome::Ok(_) = operation.outcome {
                *known = operation.completed.min(*known);
            }
        }
        for (nth, read) in reads.iter().enumerate() {
            for element in read.elements {
                let Some((known, seen)) = elements.get_mut(element) else { continue };
                *known = read.completed.min(*known);
                if seen.last() != Some(&nth) {
                    seen.push(nth);
                }
            }
        }
        let mut tally = Self { stable: vec![], lost: vec![], stale: vec![], never_read: vec![] };
        for (element, (known, seen)) in elements {
            let later = reads.partition_point(|read| read.invoked < known);
            if seen.last().is_some_and(|nth| nth + 1 == reads.len()) {
                tally.stable.push(element);
                if seen.iter().filter(|nth| **nth >= later).count() < reads.len() - later {
                    tally.stale.push(element);
                }
            } else if later < reads.len() {
                tally.lost.push(element);
            } else if known != usize::MAX {
                tally.never_read.push(element);
            }
        }
        tally
    }
}

fn read<'a, V>(operation: &Operation<'a, SetOp<V>, SetRet<V>>) -> Option<Read<'a, V>> {
    let Operation { invoked, completed, actor, call, .. } = *operation;
    match operation.outcome {
        Outcome::Ok(SetRet::Elements(elements)) if matches!(operation.op, SetOp::Read) => {
            Some(Read { invoked, completed, actor, call, elements })
        }
        _ => None,
    }
}

fn learn(added: &mut Added, known: Known) {
    if added.known.is_none_or(|before| known.at < before.at) {
        added.known = Some(known);
    }
}

/// Checks that a read has no phantoms or duplicates, and marks its elements as known.
fn sound<V: Ord + Debug>(
    read: &Read<'_, V>,
    added: &mut BTreeMap<&V, Added>,
    cite: Cite<'_>,
) -> Judged {
    let Read { completed, actor, call, .. } = *read;
    let mut seen = BTreeSet::new();
    for element in read.elements {
        if !seen.insert(element) {
            let message = format!("appears twice in the read by {}", cite(actor, call));
            return Err(of_value("duplicate", element, message));
        }
        let how = match added.get_mut(element) {
            Some(added) if added.begun < completed => {
                learn(added, Known { at: completed, actor, call, read: true });
                continue;
            }
            Some(added) if added.begun == usize::MAX => "and every addition of it failed",
            Some(_) => "before it was added",
            None => "and nobody added it",
        };
        let message = format!("is in the read by {}, {how}", cite(actor, call));
        return Err(of_value("phantom", element, message));
    }
    Ok(())
}

/// Checks that a read contains every element that was known before it began.
fn complete<V: Ord + Debug>(
    read: &Read<'_, V>,
    class: &'static str,
    added: &BTreeMap<&V, Added>,
    cite: Cite<'_>,
) -> Judged {
    let before = |known: &Known| known.at < read.invoked;
    let seen: BTreeSet<&V> = read.elements.iter().collect();
    let known = added.iter().filter_map(|(element, added)| Some((element, added.known?)));
    let mut missing = known.filter(|(element, known)| before(known) && !seen.contains(*element));
    let Some((element, known)) = missing.next() else { return Ok(()) };
    let how = if known.read { "read" } else { "added" };
    let by = cite(known.actor, known.call);
    let which = if class == "lost" { "the last read" } else { "a later read" };
    let reader = cite(read.actor, read.call);
    let message = format!("was {how} by {by}, and is not in {which}, by {reader}");
    Err(of_value(class, element, message))
}
