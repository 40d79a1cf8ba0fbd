//! Generates list and register transactions from many concurrent clients.

use super::Numbers;
use checkers::isolation::{ListHistory, ListOp, RwHistory, RwOp};
use history::{Actor, Event, History, What};
use std::collections::BTreeMap;

const CLIENTS: u64 = 20;
const KEYS: u64 = 10;
const WRITES_A_KEY: u64 = 32;
const LENGTH: u64 = 4;

/// A micro-operation: a write, or a read of all versions so far.
#[derive(Clone)]
pub enum Mop {
    Write(u64, u64),
    Read(u64, Vec<u64>),
}

enum Phase {
    Idle,
    Invoked(u32, Vec<Mop>),
    Done(u32, Vec<Mop>),
}

/// An invocation or a completion.
pub struct Line {
    op: u32,
    client: u64,
    pub completed: bool,
    pub mops: Vec<Mop>,
}

/// Generates a strict-serializable history, and the versions of each key. Random clients invoke,
/// atomically apply and complete their transactions. A key is retired after a fixed number of
/// writes.
pub fn run(transactions: u32) -> (Vec<Line>, BTreeMap<u64, Vec<u64>>) {
    let mut numbers = Numbers(7932);
    let mut keys: Vec<u64> = (0..KEYS).collect();
    let mut next_key = KEYS;
    let mut written: BTreeMap<u64, u64> = BTreeMap::new();
    let mut store: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    let mut clients: Vec<Phase> = (0..CLIENTS).map(|_| Phase::Idle).collect();
    let (mut begun, mut done, mut lines) = (0, 0, Vec::new());
    while done < transactions {
        let client = numbers.below(CLIENTS);
        let slot = &mut clients[client as usize];
        *slot = match std::mem::replace(slot, Phase::Idle) {
            Phase::Idle if begun == transactions => Phase::Idle,
            Phase::Idle => {
                let mops = (0..=numbers.below(LENGTH)).map(|_| {
                    let at = numbers.below(KEYS) as usize;
                    let key = keys[at];
                    if numbers.below(2) == 0 {
                        return Mop::Read(key, Vec::new());
                    }
                    let count = written.entry(key).or_default();
                    *count += 1;
                    if *count == WRITES_A_KEY {
                        keys[at] = next_key;
                        next_key += 1;
                    }
                    Mop::Write(key, *count)
                });
                let mops: Vec<Mop> = mops.collect();
                lines.push(Line { op: begun, client, completed: false, mops: mops.clone() });
                begun += 1;
                Phase::Invoked(begun - 1, mops)
            }
            Phase::Invoked(op, mut mops) => {
                for mop in &mut mops {
                    match mop {
                        Mop::Write(key, value) => store.entry(*key).or_default().push(*value),
                        Mop::Read(key, values) => {
                            *values = store.get(key).cloned().unwrap_or_default();
                        }
                    }
                }
                Phase::Done(op, mops)
            }
            Phase::Done(op, mops) => {
                lines.push(Line { op, client, completed: true, mops });
                done += 1;
                Phase::Idle
            }
        };
    }
    (lines, store)
}

fn history<M>(lines: &[Line], mop: impl Fn(&Mop) -> M) -> History<Vec<M>, Vec<M>> {
    let events = lines.iter().enumerate().map(|(at, line)| {
        let mops = line.mops.iter().map(&mop).collect();
        let what = if line.completed { What::Ok(mops) } else { What::Invoke(mops) };
        let (actor, process) = (Actor::Client(line.client as u16), line.client as u32);
        Event { at: at as u64, op: line.op, actor, process, call: line.op, what }
    });
    History { events: events.collect() }
}

pub fn lists(lines: &[Line]) -> ListHistory<u64, u64> {
    history(lines, |mop| match mop {
        Mop::Write(key, value) => ListOp::Append(*key, *value),
        Mop::Read(key, values) => ListOp::Read(*key, Some(values.clone())),
    })
}

pub fn registers(lines: &[Line]) -> RwHistory<u64, u64> {
    history(lines, |mop| match mop {
        Mop::Write(key, value) => RwOp::Write(*key, *value),
        Mop::Read(key, values) => RwOp::Read(*key, values.last().copied()),
    })
}
