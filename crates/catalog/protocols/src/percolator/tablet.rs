//! The tablet server, which updates each row atomically.

use super::{Config, Context, Fate, Msg, Record, Row, Ts, Tx, Value, View, primary};
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A transaction's lock on a row.
#[derive(Clone, Copy, Debug)]
struct Lock {
    tx: Tx,
    /// When the lock was taken or last renewed, on this node's clock.
    renewed: Duration,
}

/// The columns of one row.
#[derive(Debug, Default)]
struct Columns {
    /// The staged values, by `start_ts`.
    data: BTreeMap<Ts, Value>,
    lock: Option<Lock>,
    /// The `start_ts` of each committed write, by `commit_ts`.
    write: BTreeMap<Ts, Ts>,
    /// The rolled-back transactions, which may not lock the row again.
    rolled_back: BTreeSet<Ts>,
}

impl Columns {
    /// Returns the transaction's outcome in this row, if it is known.
    fn fate(&self, tx: Tx) -> Option<Fate> {
        let mut written = self.write.iter().filter(|(_, start_ts)| **start_ts == tx.start_ts);
        match written.next() {
            Some((&commit_ts, _)) => Some(Fate::Committed { commit_ts }),
            None => self.rolled_back.contains(&tx.start_ts).then_some(Fate::RolledBack),
        }
    }

    fn is_locked_by(&self, tx: Tx) -> bool {
        self.lock.is_some_and(|lock| lock.tx == tx)
    }
}

/// Stores a subset of the rows.
#[derive(Debug)]
pub struct Tablet {
    lock_ttl: Duration,
    rows: BTreeMap<Row, Columns>,
}

impl Tablet {
    pub(super) fn new(config: &Config) -> Self {
        Self { lock_ttl: config.lock_ttl, rows: BTreeMap::new() }
    }

    /// Replays the log. Recovered locks count as just renewed, since workers could not renew them
    /// while this node was down.
    pub(super) fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        let now = cx.now();
        log.iter().for_each(|record| self.apply(record.clone(), now));
    }

    fn apply(&mut self, record: Record, now: Duration) {
        match record {
            Record::Reserved { .. } => {} // only the oracle logs this
            Record::Prewritten { tx, row, value } => {
                let columns = self.rows.entry(row).or_default();
                columns.data.insert(tx.start_ts, value);
                columns.lock = Some(Lock { tx, renewed: now });
            }
            Record::Committed { tx, row, commit_ts } => {
                let columns = self.rows.entry(row).or_default();
                columns.write.insert(commit_ts, tx.start_ts);
                columns.lock = None;
            }
            Record::RolledBack { tx, row } => {
                let columns = self.rows.entry(row).or_default();
                columns.rolled_back.insert(tx.start_ts);
                if columns.is_locked_by(tx) {
                    columns.lock = None;
                }
            }
        }
    }

    fn force(&mut self, record: Record, cx: &mut Context) {
        self.apply(record.clone(), cx.now());
        cx.force(record);
    }

    fn persist(&mut self, record: Record, cx: &mut Context) {
        self.apply(record.clone(), cx.now());
        cx.persist(record);
    }

    pub(super) fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match msg {
            Msg::Get { tx, row } => self.on_get(from, tx, row, cx),
            Msg::Prewrite { tx, row, value } => self.on_prewrite(from, tx, row, value, cx),
            Msg::Commit { tx, row, commit_ts } => self.on_commit(from, tx, row, commit_ts, cx),
            Msg::RollBack { tx, row } => self.on_roll_back(tx, row, cx),
            Msg::Check { lock, tx, row } => {
                let fate = self.on_check(lock, cx);
                cx.send(from, Msg::Checked { lock, tx, row, fate });
            }
            _ => {} // for another role: the cluster is misconfigured
        }
    }

    /// Returns the snapshot's value, unless an older transaction holds the lock.
    fn on_get(&mut self, from: NodeId, tx: Tx, row: Row, cx: &mut Context) {
        let columns = self.rows.entry(row).or_default();
        if let Some(lock) = columns.lock
            && lock.tx.start_ts < tx.start_ts
        {
            return cx.send(from, Msg::Locked { tx, row, by: lock.tx });
        }
        let written = columns.write.range(..tx.start_ts).next_back();
        let value = written.and_then(|(_, start_ts)| columns.data.get(start_ts).cloned());
        cx.send(from, Msg::Value { tx, row, value });
    }

    fn on_prewrite(&mut self, from: NodeId, tx: Tx, row: Row, value: Value, cx: &mut Context) {
        let now = cx.now();
        let columns = self.rows.entry(row).or_default();
        match &mut columns.lock {
            Some(lock) if lock.tx == tx => {
                lock.renewed = now;
                return cx.send(from, Msg::Prewritten { tx, row });
            }
            Some(_) => {
                cx.mark("a write met another one's lock");
                return cx.send(from, Msg::Conflict { tx, row });
            }
            None => {}
        }
        if columns.rolled_back.contains(&tx.start_ts) {
            cx.mark("a write came after its roll-back");
            return cx.send(from, Msg::Conflict { tx, row });
        }
        if columns.write.range(tx.start_ts..).next().is_some() {
            cx.mark("a write met a newer one");
            return cx.send(from, Msg::Conflict { tx, row });
        }
        self.force(Record::Prewritten { tx, row, value }, cx);
        cx.send(from, Msg::Prewritten { tx, row });
    }

    /// Commits a row. For the primary, this decides the transaction.
    fn on_commit(&mut self, from: NodeId, tx: Tx, row: Row, commit_ts: Ts, cx: &mut Context) {
        let columns = self.rows.entry(row).or_default();
        let (locked, fate) = (columns.is_locked_by(tx), columns.fate(tx));
        let record = Record::Committed { tx, row, commit_ts };
        if row != primary(tx) {
            if locked {
                self.persist(record, cx);
            }
            return;
        }
        if locked {
            self.force(record, cx);
        } else if !matches!(fate, Some(Fate::Committed { .. })) {
            cx.mark("a commit found its lock gone");
            return cx.send(from, Msg::Gone { tx });
        }
        cx.send(from, Msg::Committed { tx });
    }

    fn on_roll_back(&mut self, tx: Tx, row: Row, cx: &mut Context) {
        let columns = self.rows.entry(row).or_default();
        if columns.fate(tx).is_none() {
            self.persist(Record::RolledBack { tx, row }, cx);
        }
    }

    /// Returns a transaction's status according to its primary row. If the lock on that row has
    /// expired, first rolls the transaction back.
    fn on_check(&mut self, tx: Tx, cx: &mut Context) -> Fate {
        let (now, row) = (cx.now(), primary(tx));
        let columns = self.rows.entry(row).or_default();
        if let Some(fate) = columns.fate(tx) {
            return fate;
        }
        let lock = columns.lock.filter(|lock| lock.tx == tx);
        if lock.is_some_and(|lock| now < lock.renewed + self.lock_ttl) {
            return Fate::Alive;
        }
        cx.mark("a dead transaction was rolled back");
        self.force(Record::RolledBack { tx, row }, cx);
        Fate::RolledBack
    }

    pub(super) fn view(&self) -> View {
        let locks = self.rows.iter().filter_map(|(row, columns)| Some((*row, columns.lock?.tx)));
        View { locks: locks.collect(), ..View::default() }
    }
}
