//! The definitions of the weak guarantees, checked by brute force over a few transactions.

use crate::txn::{Fate, Mop, Txn};
use checkers::isolation::Guarantee;
use std::collections::BTreeMap;

/// A read's transaction, its key, and its writer, if the key was written.
type Read = (usize, char, Option<usize>);

/// A register history with unique values.
struct Seen<'a> {
    txns: &'a [Txn],
    reads: Vec<Read>,
    /// The transactions that took effect.
    real: Vec<usize>,
}

fn writes(txn: &Txn, key: char) -> impl DoubleEndedIterator<Item = u32> {
    txn.mops.iter().filter_map(move |mop| match mop {
        Mop::Write(other, value) if *other == key => Some(*value),
        Mop::Write(..) | Mop::Read(..) => None,
    })
}

impl<'a> Seen<'a> {
    /// Returns `None` if a read violates the guarantee in every order.
    fn new(txns: &'a [Txn], whole: bool) -> Option<Self> {
        let writer = |key, value| {
            (0..txns.len()).find(|&txn| writes(&txns[txn], key).any(|other| other == value))
        };
        let mut seen = Self { txns, reads: Vec::new(), real: Vec::new() };
        let mut took_effect: Vec<bool> = txns.iter().map(|txn| txn.fate == Fate::Ok).collect();
        for (reader, txn) in txns.iter().enumerate().filter(|(_, txn)| txn.fate == Fate::Ok) {
            let mut own: BTreeMap<char, u32> = BTreeMap::new();
            for mop in &txn.mops {
                let (key, read) = match mop {
                    Mop::Write(key, value) => {
                        own.insert(*key, *value);
                        continue;
                    }
                    Mop::Read(key, values) => (*key, values.last().copied()),
                };
                let by = match read {
                    Some(value) => Some(writer(key, value)?),
                    None => None,
                };
                if let Some(by) = by.filter(|by| txns[*by].fate == Fate::Info) {
                    took_effect[by] = true;
                }
                if let Some(latest) = own.get(&key) {
                    if read != Some(*latest) && whole {
                        return None;
                    }
                    continue;
                }
                let wrong = by.is_some_and(|by| txns[by].fate == Fate::Fail || by == reader);
                let final_one = by.is_none_or(|by| writes(&txns[by], key).next_back() == read);
                if whole && (wrong || !final_one) {
                    return None;
                }
                if !wrong {
                    seen.reads.push((reader, key, by));
                }
            }
        }
        seen.real = (0..txns.len()).filter(|txn| took_effect[*txn]).collect();
        Some(seen)
    }

    fn same_process(&self, a: usize, b: usize) -> bool {
        let (a, b) = (&self.txns[a], &self.txns[b]);
        a.process == b.process && a.begin < b.begin
    }

    fn read_from(&self, a: usize, b: usize) -> bool {
        self.reads.iter().any(|(reader, _, by)| *reader == b && *by == Some(a))
    }

    fn read(&self, reader: usize, key: char, writer: usize) -> bool {
        self.reads.contains(&(reader, key, Some(writer)))
    }

    /// Returns whether `b`'s process has read from `a`, up to and including `b`.
    fn observed(&self, a: usize, b: usize) -> bool {
        let up_to = |t: &&usize| **t == b || self.same_process(**t, b);
        self.real.iter().filter(up_to).any(|t| self.read_from(a, *t))
    }

    fn causes(&self, a: usize, b: usize, steps: usize) -> bool {
        self.same_process(a, b)
            || self.read_from(a, b)
            || steps > 0
                && self.real.iter().any(|t| self.causes(a, *t, 0) && self.causes(*t, b, steps - 1))
    }

    /// Returns whether `b` must see `a`'s write to the key.
    fn must_see(&self, guarantee: Guarantee, a: usize, b: usize, key: char) -> bool {
        let any = |wanted: &dyn Fn(usize) -> bool| self.real.iter().any(|t| wanted(*t));
        match guarantee {
            Guarantee::ReadYourWrites => self.same_process(a, b),
            Guarantee::MonotonicReads => any(&|t| self.same_process(t, b) && self.read(t, key, a)),
            Guarantee::MonotonicWrites => any(&|t| self.observed(t, b) && self.same_process(a, t)),
            Guarantee::WritesFollowReads => any(&|t| {
                let before = |r| r == t || self.same_process(r, t);
                self.observed(t, b) && any(&|r| before(r) && self.read(r, key, a))
            }),
            Guarantee::Pram => {
                let parts = [
                    Guarantee::ReadYourWrites,
                    Guarantee::MonotonicReads,
                    Guarantee::MonotonicWrites,
                ];
                parts.into_iter().any(|part| self.must_see(part, a, b, key))
            }
            Guarantee::ReadAtomic => self.same_process(a, b) || self.read_from(a, b),
            Guarantee::Causal => self.causes(a, b, self.real.len()),
        }
    }

    /// Returns whether the reads of one process, or of all, are consistent with an order.
    fn fits(&self, guarantee: Guarantee, of: Option<u32>, order: &[usize]) -> bool {
        let at = |txn: usize| order.iter().position(|other| *other == txn);
        let mut pairs = order.iter().flat_map(|a| order.iter().map(move |b| (*a, *b)));
        let kept =
            pairs.all(|(a, b)| at(a) < at(b) || !self.same_process(a, b) && !self.read_from(a, b));
        let judged = |read: &&Read| of.is_none_or(|process| self.txns[read.0].process == process);
        let newest = |&(reader, key, by): &Read| {
            let overtaken = |writer: usize| {
                Some(writer) != by
                    && writer != reader
                    && writes(&self.txns[writer], key).next().is_some()
                    && self.must_see(guarantee, writer, reader, key)
                    && by.is_none_or(|by| at(writer) > at(by))
            };
            !order.iter().any(|writer| overtaken(*writer))
        };
        kept && self.reads.iter().filter(judged).all(newest)
    }

    fn some_order(&self, guarantee: Guarantee, of: Option<u32>, order: &mut Vec<usize>) -> bool {
        if order.len() == self.real.len() {
            return self.fits(guarantee, of, order);
        }
        self.real.iter().any(|&next| {
            if order.contains(&next) {
                return false;
            }
            order.push(next);
            let found = self.some_order(guarantee, of, order);
            order.pop();
            found
        })
    }
}

/// Returns whether some order satisfies the guarantee: one order for all processes if it is a
/// transactional guarantee, or one for each if it is a session guarantee.
pub fn keeps(txns: &[Txn], guarantee: Guarantee) -> bool {
    let whole = matches!(guarantee, Guarantee::ReadAtomic | Guarantee::Causal);
    let Some(seen) = Seen::new(txns, whole) else { return false };
    if whole {
        return seen.some_order(guarantee, None, &mut Vec::new());
    }
    txns.iter().all(|txn| seen.some_order(guarantee, Some(txn.process), &mut Vec::new()))
}
