//! Infers dependencies from register reads, which reveal a value's writer but not the version
//! order.

use super::facts::{Facts, Group, Kind, Writer};
use super::list::lost_updates;
use super::table::{Fate, Mop, NONE, Table};
use super::txn::Access;
use super::{Order, Phenomenon};
use std::fmt::Debug;
use std::hash::Hash;

/// A transaction's accesses to a key so far. The entry is stale if `txn` is an earlier transaction.
#[derive(Clone, Copy)]
struct Own {
    txn: u32,
    /// Its latest write, or [`NONE`].
    write: u32,
    /// The version that it read last before it wrote: a write, or [`NONE`] for the initial one.
    read: Option<u32>,
}

/// The readers of each version.
struct Reads {
    /// By key: the readers of the initial version.
    initial: Vec<Vec<u32>>,
    /// By a transaction's last write to a key: the readers of its writes to that key.
    of: Vec<Vec<u32>>,
    /// The key, version and transaction of each read that was followed by a write.
    updates: Vec<(u32, u32, u32)>,
}

pub(super) fn facts<K: Eq + Hash + Debug, V: Eq + Hash + Debug>(table: &Table<'_, K, V>) -> Facts {
    let mut facts = Facts::new(table);
    let mut reads = Reads {
        initial: vec![Vec::new(); table.keys.len()],
        of: vec![Vec::new(); table.writes.len()],
        updates: Vec::new(),
    };
    let tried = table.writers_tried();
    let mut own = vec![Own { txn: NONE, write: NONE, read: None }; table.keys.len()];
    for txn in 0..facts.txns() {
        if table.txns[txn as usize].fate != Fate::Committed {
            continue;
        }
        for mop in table.mops_of(txn) {
            let own = &mut own[mop.key as usize];
            if own.txn != txn {
                *own = Own { txn, write: NONE, read: None };
            }
            let value = match mop.access {
                Access::ReadValue(value) => value,
                Access::Write(_) | Access::ReadList(_) => {
                    if let Some(read) = own.read.take() {
                        reads.updates.push((mop.key, read, txn));
                    }
                    own.write = mop.write;
                    continue;
                }
            };
            facts.reads += 1;
            if own.write != NONE {
                own_write(table, mop, txn, own.write, value, &mut facts);
                continue;
            }
            facts.constraining += u32::from(tried[mop.key as usize].by_another(txn));
            own.read = external(table, mop, txn, value, &mut reads, &mut facts);
        }
    }
    lost_updates(table, std::mem::take(&mut reads.updates), &mut facts);
    groups(table, reads, &mut facts);
    facts.order(table);
    facts
}

fn own_write<'h, K: Debug + Eq + Hash, V: Debug + Eq + Hash>(
    table: &Table<'h, K, V>,
    mop: &Mop<'h, V>,
    txn: u32,
    latest: u32,
    read: Option<&'h V>,
    facts: &mut Facts,
) {
    let value = table.value(latest);
    if read == Some(value) {
        return;
    }
    facts.flaw(Phenomenon::Internal, || {
        let name = &table.keys[mop.key as usize];
        (vec![txn], format!("T1 wrote {value:?} to {name:?} and then read {}", shown(read)))
    });
    if let Some(read) = read {
        written(table, mop, txn, read, facts);
    }
}

fn shown<V: Debug>(read: Option<&V>) -> String {
    read.map_or_else(|| "the initial value".to_owned(), |value| format!("{value:?}"))
}

/// Processes a read that precedes the transaction's own writes. Returns its version, if known.
fn external<'h, K: Debug + Eq + Hash, V: Debug + Eq + Hash>(
    table: &Table<'h, K, V>,
    mop: &Mop<'h, V>,
    txn: u32,
    read: Option<&'h V>,
    reads: &mut Reads,
    facts: &mut Facts,
) -> Option<u32> {
    let name = &table.keys[mop.key as usize];
    let Some(value) = read else {
        reads.initial[mop.key as usize].push(txn);
        return Some(NONE);
    };
    let number = written(table, mop, txn, value, facts)?;
    let write = &table.writes[number as usize];
    if write.txn == txn {
        facts.flaw(Phenomenon::G1c(Order::Any), || {
            (vec![txn], format!("T1 read {value:?} in {name:?} before it wrote it"))
        });
        return None;
    }
    facts.edge(Kind::Wr, write.txn, txn, number, number);
    let readers = &mut reads.of[table.last(number) as usize];
    if readers.last() != Some(&txn) {
        readers.push(txn);
    }
    Some(number)
}

/// Returns the write whose value was read, if it took effect and is unambiguous.
fn written<'h, K: Debug + Eq + Hash, V: Debug + Eq + Hash>(
    table: &Table<'h, K, V>,
    mop: &Mop<'h, V>,
    txn: u32,
    value: &'h V,
    facts: &mut Facts,
) -> Option<u32> {
    let name = &table.keys[mop.key as usize];
    if mop.write == NONE {
        facts.flaw(Phenomenon::Phantom, || {
            (vec![txn], format!("T1 read {value:?} in {name:?}, but no transaction writes it"))
        });
        return None;
    }
    let write = &table.writes[mop.write as usize];
    if write.ambiguous {
        facts.ambiguous += 1;
        return None;
    }
    facts.seen(table, write.txn);
    if !facts.took_effect[write.txn as usize] {
        facts.flaw(Phenomenon::G1a, || {
            let message = format!("T1 read {value:?} in {name:?}, which T2 wrote and then aborted");
            (vec![txn, write.txn], message)
        });
        return None;
    }
    if write.txn != txn && !write.last {
        facts.flaw(Phenomenon::G1b, || {
            let message = format!("T1 read {value:?} in {name:?}, which T2 then overwrote itself");
            (vec![txn, write.txn], message)
        });
    }
    Some(mop.write)
}

fn groups<K: Eq + Hash, V: Eq + Hash>(
    table: &Table<'_, K, V>,
    mut reads: Reads,
    facts: &mut Facts,
) {
    let mut writers: Vec<Vec<(u32, u32)>> = vec![Vec::new(); table.keys.len()];
    for (number, write) in table.writes.iter().enumerate() {
        if write.last && facts.took_effect[write.txn as usize] {
            writers[write.key as usize].push((write.txn, number as u32));
        }
    }
    for (key, writers) in writers.iter().enumerate() {
        if writers.is_empty() {
            continue;
        }
        facts.before_all(&reads.initial[key], NONE, writers);
        if writers.len() > 1 {
            let writers = writers.iter().map(|&(txn, write)| {
                let readers = std::mem::take(&mut reads.of[write as usize]);
                Writer { txn, write, readers }
            });
            facts.groups.push(Group { writers: writers.collect() });
        }
    }
}
