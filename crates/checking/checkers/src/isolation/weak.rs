//! Checks visibility guarantees that are weaker than snapshot isolation, in near-linear time.
//!
//! All share one definition (Biswas and Enea, "On the Complexity of Checking Transactional
//! Consistency", OOPSLA 2019). There is a total order of the transactions that respects process
//! order and puts each writer before its readers. In that order, a read returns the last of the
//! writes that the [`Guarantee`] makes visible to it. So each read orders every write that it must
//! see before the one that it returned. It suffices to do this for the last such write of each
//! process, since the others precede it (Møldrup and Pavlogiannis, "AWDIT", PLDI 2025). The
//! guarantee holds if the result is acyclic.
//!
//! Read atomic and causal consistency require one order for all processes. The session guarantees
//! apply to each process separately, so processes may see concurrent writes in different orders.

mod guarantee;
mod order;
mod seen;

pub use guarantee::{Guarantee, UnknownGuarantee};

use super::facts::Facts;
use super::table::Table;
use super::witness;
use super::{Level, Phenomenon};
use crate::{Cite, Verdict};
use order::{Order, Why};
use seen::{Known, Sight};
use std::fmt::Debug;
use std::hash::Hash;

/// Checks a history against a guarantee. Returns `None` if the vector clocks exceed `memory` bytes.
pub(super) fn check<K: Eq + Hash + Debug, V: Eq + Hash + Debug>(
    table: &Table<'_, K, V>,
    facts: &Facts,
    guarantee: Guarantee,
    memory: usize,
    cite: Cite<'_>,
) -> Option<Verdict> {
    let violated = |class: String, message: String| {
        let message = format!("not {guarantee}.\n{message}");
        Some(Verdict::violated("isolation", class, message))
    };
    // Transactions are numbered in messages as `T1`, `T2` …
    let flaw = facts.flaws.iter().find(|flaw| match flaw.phenomenon {
        Phenomenon::Phantom | Phenomenon::Duplicate => true,
        Phenomenon::Internal => guarantee.is_of_transactions(),
        other => guarantee.is_of_transactions() && other.rules_out(Level::READ_COMMITTED),
    });
    if let Some(flaw) = flaw {
        return Some(witness::violation(table, guarantee, witness::of_flaw(table, flaw), cite));
    }
    let sight = Sight::new(table, facts);
    let mut order = sight.order(facts, &table.txns, &table.writes);
    if order.sorted().is_none() {
        return violated("G1c-process".to_owned(), told(table, &order.cycle(), cite));
    }
    if contradicts(&sight, guarantee, memory, &mut order)? {
        return violated(guarantee.to_string(), told(table, &order.cycle(), cite));
    }
    if facts.constraining == 0 {
        let reads = facts.reads;
        return Some(Verdict::Unknown(format!(
            "{guarantee}: none of {reads} reads could have shown another transaction's write, so \
             nothing was checked"
        )));
    }
    if facts.ambiguous > 0 {
        let ambiguous = facts.ambiguous;
        return Some(Verdict::Unknown(format!(
            "{guarantee}: {ambiguous} reads returned a value that was written more than once to \
             the same key, so its writer is unknown"
        )));
    }
    Some(Verdict::Holds)
}

/// Returns whether the guarantee admits no order, in which case `order` is left with a cycle.
/// Returns `None` if the check needs too much memory.
fn contradicts(
    sight: &Sight,
    guarantee: Guarantee,
    memory: usize,
    order: &mut Order,
) -> Option<bool> {
    let known = match guarantee {
        Guarantee::WritesFollowReads => sight.known(order),
        _ => Known::default(),
    };
    let sorted = order.sorted()?;
    if guarantee == Guarantee::Causal {
        return sight.causes(&sorted, memory, order).then(|| order.sorted().is_none());
    }
    if guarantee.is_of_transactions() {
        (0..sight.processes()).for_each(|nth| sight.constrain(guarantee, nth, &known, order));
        return Some(order.sorted().is_none());
    }
    let mut places = vec![0; sorted.len()];
    sorted.iter().zip(0..).for_each(|(node, place)| places[*node as usize] = place);
    let common = order.len();
    for process in 0..sight.processes() {
        sight.constrain(guarantee, process, &known, order);
        if !order.fits(common, &places) && order.sorted().is_none() {
            return Some(true);
        }
        order.truncate(common);
    }
    Some(false)
}

/// Describes a cycle: each transaction, and why it precedes the next.
fn told<K: Debug + Eq + Hash, V: Debug + Eq + Hash>(
    table: &Table<'_, K, V>,
    cycle: &[(u32, Why)],
    cite: Cite<'_>,
) -> String {
    let name = |txn: u32| match table.txns.get(txn as usize) {
        Some(txn) => cite(txn.actor, txn.call),
        None => "the beginning".to_owned(),
    };
    let mut text = String::from("No order satisfies all of these:");
    for (nth, (txn, why)) in cycle.iter().enumerate() {
        let (a, b) = (name(*txn), name(cycle[(nth + 1) % cycle.len()].0));
        let why = match *why {
            Why::Process => "in the same process".to_owned(),
            Why::Read(key) => format!("which read {:?} from it", table.keys[key as usize]),
            Why::Version(key) => format!("as a read of {:?} shows", table.keys[key as usize]),
            Why::Beginning => "as everything is".to_owned(),
            Why::Seen { reader, key } => format!(
                "because {} had to observe the former's write of {:?}, but read the latter's",
                name(reader),
                table.keys[key as usize]
            ),
        };
        text.push_str(&format!("\n  {a} is before {b}, {why}"));
    }
    text
}
