//! Builds a history of transactions directly from a file in the `sessions` or `plume` format. Such
//! files are long and never need normalizing, so they bypass the general parser.

use super::names::{Name, Names};
use super::parse::Of;
use checkers::isolation::{Level, Order, RwOp, Standing};
use history::recorded::{Format, Misread, Problem};
use history::sessions::{ABORTED, accesses};
use history::value::{Scalar, Value};
use history::{Actor, Event, History, ParsedHistory, What};
use rustc_hash::{FxHashMap, FxHashSet};

type Accesses = Vec<RwOp<Name, Name>>;

/// A parsed transaction. `process` is the dense index of its session.
struct Transaction {
    line: u32,
    process: u32,
    actor: Actor,
    aborted: bool,
    /// The operation's number, assigned when it is invoked.
    op: u32,
    accesses: Accesses,
}

/// Parses a history in [`Format::Sessions`] or [`Format::Plume`]. These have no times, so each
/// transaction begins as soon as the previous one in its session has ended.
pub(super) fn told(
    format: Format,
    text: &str,
) -> Result<ParsedHistory<Of<Accesses>, Accesses>, Misread> {
    let mut transactions = transactions(format, text)?;
    let mut next = vec![None; transactions.len()];
    let mut last: FxHashMap<u32, usize> = FxHashMap::default();
    // Each step is a transaction's index, and whether this is its invocation.
    let mut steps = Vec::with_capacity(2 * transactions.len());
    for (nth, transaction) in transactions.iter().enumerate() {
        match last.insert(transaction.process, nth) {
            Some(before) => next[before] = Some((nth, true)),
            None => steps.push((nth, true)),
        }
    }
    for (nth, next) in next.into_iter().enumerate() {
        steps.extend([(nth, false)].into_iter().chain(next));
    }
    let mut told =
        ParsedHistory { history: History::new(), lines: Vec::with_capacity(steps.len()) };
    told.history.events.reserve(steps.len());
    let mut begun = 0;
    for (nth, begins) in steps {
        let Transaction { line, process, actor, aborted, op, accesses } = &mut transactions[nth];
        let what = if begins {
            (*op, begun) = (begun, begun + 1);
            // An aborted transaction has no result, so its invocation carries its accesses.
            let op = if *aborted { std::mem::take(accesses) } else { Vec::new() };
            What::Invoke(Of { object: Scalar::Nil, op })
        } else if *aborted {
            What::Fail("fail".into())
        } else {
            What::Ok(std::mem::take(accesses))
        };
        let (op, actor, process, call) = (*op, *actor, *process, *line);
        told.history.events.push(Event { at: 0, op, actor, process, call, what });
        told.lines.push(*line);
    }
    Ok(told)
}

/// Removes the isolation levels that depend on real time from `standing`, because the history
/// records only the order within each session.
pub(super) fn timeless(mut standing: Standing) -> Standing {
    for level in &mut standing.holds {
        level.order = level.order.min(Order::Session);
    }
    standing.holds.sort();
    standing.holds.dedup();
    let all = standing.holds.clone();
    let strongest =
        |level: &Level| !all.iter().any(|other| other != level && other.implies(*level));
    standing.holds.retain(strongest);
    for levels in [&mut standing.violated, &mut standing.unknown] {
        levels.retain(|level| level.order != Order::RealTime);
    }
    standing
}

/// Parses the transactions of a text, in file order.
fn transactions(format: Format, text: &str) -> Result<Vec<Transaction>, Misread> {
    let names = Names::default();
    let name = |value: &Value<'_>| names.of(value.scalar().unwrap_or_default());
    let mut transactions: Vec<Transaction> = Vec::new();
    let mut processes: FxHashMap<i64, u32> = FxHashMap::default();
    // The keys to which 0 is written. For any other key, a read of 0 sees the initial state.
    let mut zeros: FxHashSet<Name> = FxHashSet::default();
    let mut of = None;
    let mut now: Accesses = Vec::new();
    for access in accesses(format, text) {
        let access = access?;
        if of != Some((access.session, access.transaction)) {
            of = Some((access.session, access.transaction));
            if let Some(before) = transactions.last_mut() {
                // Avoid spare capacity.
                before.accesses.reserve_exact(now.len());
                before.accesses.append(&mut now);
            }
            let line = u32::try_from(access.line);
            let line = line.map_err(|_| Misread { line: access.line, problem: Problem::Many })?;
            let next = processes.len() as u32;
            let process = *processes.entry(access.session).or_insert(next);
            let client = u16::try_from(access.session).unwrap_or(process as u16);
            let (actor, aborted) = (Actor::Client(client), access.transaction == ABORTED);
            let (op, accesses) = (0, Vec::new());
            transactions.push(Transaction { line, process, actor, aborted, op, accesses });
        }
        let key = name(&access.key);
        let zero = access.value == Value::Int(0);
        now.push(match access.write {
            true => {
                if zero {
                    zeros.insert(Name::clone(&key));
                }
                RwOp::Write(key, name(&access.value))
            }
            false => RwOp::Read(key, (!zero).then(|| name(&access.value))),
        });
    }
    if let Some(last) = transactions.last_mut() {
        last.accesses = now;
    }
    if !zeros.is_empty() {
        let zero = name(&Value::Int(0));
        for access in transactions.iter_mut().flat_map(|transaction| &mut transaction.accesses) {
            if let RwOp::Read(key, value @ None) = access
                && zeros.contains(key)
            {
                *value = Some(Name::clone(&zero));
            }
        }
    }
    Ok(transactions)
}
