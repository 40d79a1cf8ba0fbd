//! Atomic commitment: the types shared by its protocols, clients and checks.
//!
//! An operation touches keys at several participants and takes effect at all of them or at none.
//! [`Op`] serves two workloads. In the voting workload, each item has its own key, and a
//! [`Veto`](Action::Veto) makes its participant vote No. In the bank workload, a transfer is two
//! `Add`s on accounts at different participants, and `read_all` is a `Read` of every account.
//!
//! Atomic commitment has five properties, which are checked against every node's [`Durable`] state
//! and the coordinator's [`View`]:
//!
//! - AC1 agreement: no participant commits a transaction that another participant or the
//!   coordinator has aborted.
//! - AC2 validity: commit only if every participant voted Yes or ReadOnly.
//! - AC3 stability: a durable outcome never changes.
//! - AC4 no trivial aborts: a transaction commits if all participants vote Yes and there is no
//!   conflict or fault.
//! - AC5 termination: once faults heal, every participant decides.

use node::{Incarnation, NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A transaction id. It includes the incarnation so that ids are not reused after a crash resets
/// the counter. One coordinator's ids are ordered by age.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TxId {
    pub coordinator: NodeId,
    /// The coordinator's incarnation when the transaction began.
    pub incarnation: Incarnation,
    /// The sequence number within that incarnation.
    pub seq: u32,
}

impl fmt::Debug for TxId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t{}.{}.{}", self.coordinator.0, self.incarnation, self.seq)
    }
}

id! {
    /// The key of an account at one participant.
    Key(u16), "k{}"
}

/// An action on one key.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Add this amount to the balance. Refused if the balance would fall below 0.
    Add(i64),
    /// Read the balance, under a lock.
    Read,
    /// Do nothing, but make the participant vote No.
    Veto,
}

/// One step of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Item {
    /// An index into the coordinator's list of participants. Index 0 is displayed as p1.
    pub at: u16,
    pub key: Key,
    pub action: Action,
}

impl fmt::Debug for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The shrinker prefers fewer words, and then the alphabet. These texts have equally many
        // words, so it prefers a write, whose loss a reader can see.
        match self.action {
            Action::Add(amount @ 0..) => write!(f, "add {amount} to")?,
            Action::Add(amount) => write!(f, "deduct {} from", amount.unsigned_abs())?,
            Action::Read => f.write_str("read balance of")?,
            Action::Veto => f.write_str("vote No on")?,
        }
        write!(f, " p{}.{:?}", self.at + 1, self.key)
    }
}

/// An atomic operation, identified by the client's request id.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Op {
    /// Each participant executes its items in this order.
    pub items: Vec<Item>,
}

impl fmt::Debug for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        crate::fmt_steps(&self.items, f)
    }
}

impl Op {
    /// Moves `amount` from one account to another, each named as (participant, key).
    pub fn transfer(from: (u16, Key), to: (u16, Key), amount: i64) -> Self {
        let item = |(at, key), amount| Item { at, key, action: Action::Add(amount) };
        Self { items: vec![item(from, -amount), item(to, amount)] }
    }

    /// Reads all the given accounts atomically.
    pub fn read_all(accounts: impl IntoIterator<Item = (u16, Key)>) -> Self {
        let read = |(at, key)| Item { at, key, action: Action::Read };
        Self { items: accounts.into_iter().map(read).collect() }
    }

    /// Returns the indices of the participants involved, sorted.
    pub fn participants(&self) -> Vec<u16> {
        sorted(self.items.iter().map(|item| item.at))
    }

    /// Returns the indices of the participants that write, sorted.
    pub fn writers(&self) -> Vec<u16> {
        let writes = |item: &&Item| matches!(item.action, Action::Add(_));
        sorted(self.items.iter().filter(writes).map(|item| item.at))
    }

    /// Returns the actions for one participant, in order.
    pub fn work_at(&self, participant: u16) -> Vec<(Key, Action)> {
        let here = self.items.iter().filter(|item| item.at == participant);
        here.map(|item| (item.key, item.action)).collect()
    }
}

fn sorted(numbers: impl Iterator<Item = u16>) -> Vec<u16> {
    let mut numbers: Vec<u16> = numbers.collect();
    numbers.sort_unstable();
    numbers.dedup();
    numbers
}

/// The result of one participant's actions: the new balances, and the values that were read.
pub type Executed = (Vec<(Key, i64)>, Vec<i64>);

/// Evaluates one participant's actions without applying them. Returns `None` on a locked key, a
/// negative balance or a veto.
pub fn execute(
    work: &[(Key, Action)],
    balances: &BTreeMap<Key, i64>,
    locks: &BTreeMap<Key, TxId>,
) -> Option<Executed> {
    let (mut writes, mut values) = (BTreeMap::new(), Vec::new());
    for (key, action) in work {
        if locks.contains_key(key) {
            return None;
        }
        let balance = writes.get(key).or(balances.get(key)).copied().unwrap_or(0);
        match action {
            Action::Add(amount) => {
                let balance = balance.checked_add(*amount).filter(|balance| *balance >= 0)?;
                writes.insert(*key, balance);
            }
            Action::Read => values.push(balance),
            Action::Veto => return None,
        }
    }
    Some((writes.into_iter().collect(), values))
}

/// The result of a Read item.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Reading {
    /// The participant's index.
    pub at: u16,
    pub key: Key,
    pub balance: i64,
}

/// The response to an operation that took effect. An operation that does not take effect gets a
/// failure instead of a `Ret`.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The operation committed.
    Committed {
        /// One reading per Read item, in order.
        values: Vec<Reading>,
    },
    /// An earlier attempt with the same request id committed; its readings are no longer known.
    Already,
}

/// The outcome of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Outcome {
    Commit,
    Abort,
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, serde::Deserialize)]
pub struct Config {
    /// Coordinator: how long after receiving a request it aborts if a vote is still missing.
    #[serde(with = "humantime_serde")]
    pub vote_timeout: Duration,
    /// Participant: how long it keeps executed work while waiting for Prepare.
    #[serde(with = "humantime_serde")]
    pub work_timeout: Duration,
    /// Participant: the delay between voting Yes and first asking for the outcome. Later delays
    /// double, up to 8 times this value.
    #[serde(with = "humantime_serde")]
    pub inquiry_interval: Duration,
    /// Coordinator: the interval at which it resends an unacknowledged commit.
    #[serde(with = "humantime_serde")]
    pub resend_interval: Duration,
    /// Participant: whether, to learn a transaction's outcome, it asks the other participants as
    /// well as the coordinator (cooperative termination).
    pub ask_peers: bool,
    /// The number of finished transactions that triggers log compaction; at least 1. Each
    /// compaction costs one extra sync.
    pub compact_after: u32,
    /// Participant: how it handles lock conflicts.
    #[serde(default)]
    pub locking: Locking,
    /// Two-phase commit: the outcome presumed for a transaction with no log record.
    #[serde(default)]
    pub presume: Presume,
    pub role: Role,
}

impl Default for Config {
    /// Returns the configuration of a participant with no accounts. Its timeouts suit message
    /// delays of a few milliseconds.
    fn default() -> Self {
        Self {
            vote_timeout: Duration::from_millis(200),
            work_timeout: Duration::from_millis(300),
            inquiry_interval: Duration::from_millis(150),
            resend_interval: Duration::from_millis(100),
            ask_peers: true,
            compact_after: 16,
            locking: Locking::NoWait,
            presume: Presume::Abort,
            role: Role::Participant { balances: Vec::new() },
        }
    }
}

/// The policy for lock conflicts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Locking {
    /// Refuse the conflicting work, which aborts its transaction.
    #[default]
    NoWait,
    /// An older transaction aborts a younger lock holder; a younger one waits for an older holder.
    WoundWait,
}

/// The outcome presumed when the coordinator has no record of a transaction. The opposite outcome
/// must be logged, and kept until every participant has acknowledged it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Presume {
    /// Presumed abort.
    #[default]
    Abort,
    /// Presumed commit.
    Commit,
}

/// A node's role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, serde::Deserialize)]
pub enum Role {
    /// Accepts client requests and decides each transaction's outcome.
    Coordinator {
        /// All participants. Items refer to them by index.
        participants: Vec<NodeId>,
        /// Paxos Commit: all acceptors.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        acceptors: Vec<NodeId>,
    },
    /// Stores data and votes on transactions.
    Participant {
        /// The initial balances, sorted by key. All other keys start at 0.
        balances: Vec<(Key, i64)>,
    },
    /// Paxos Commit: takes part in consensus on the votes.
    Acceptor,
}

/// The state recorded in a node's log. All lists are sorted and free of duplicates.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Coordinator: the logged COMMIT decisions. A finished transaction stays in this list until
    /// the log is compacted.
    pub decided: Vec<Decided>,
    /// Participant: the in-doubt transactions, logged as PREPARE with no outcome yet.
    pub prepared: Vec<Prepared>,
    /// Participant: the transactions logged as COMMIT. Those below [`low_water`](Self::low_water)
    /// may be missing.
    pub committed: Vec<TxId>,
    /// The transactions logged as ABORT. One that is also in `committed` has changed its outcome.
    pub aborted: Vec<TxId>,
    /// Participant: committed balances.
    pub balances: Vec<(Key, i64)>,
    /// Participant: the requests applied to the balances, and how many times each was applied.
    pub applied: Vec<(RequestId, u32)>,
    /// Participant: for each coordinator, the id below which all transactions are forgotten.
    pub low_water: Vec<TxId>,
}

/// A commit decision in the coordinator's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Decided {
    pub tx: TxId,
    /// The client request that the transaction executes.
    pub request: RequestId,
    /// The participants that must commit, in the order of the coordinator's list.
    pub writers: Vec<NodeId>,
    /// Whether all `writers` are known to have committed (END is logged).
    pub ended: bool,
}

/// A logged Yes vote that has no outcome yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Prepared {
    pub tx: TxId,
    /// The client request that the transaction executes.
    pub request: RequestId,
}

impl Durable {
    /// Whether this participant may have forgotten the transaction's outcome.
    pub fn forgot(&self, tx: TxId) -> bool {
        self.low_water.iter().any(|mark| mark.coordinator == tx.coordinator && tx < *mark)
    }

    /// Returns whether this participant has prepared, committed or already forgotten `tx`.
    pub fn stands_by(&self, tx: TxId) -> bool {
        self.prepared.binary_search_by_key(&tx, |prepared| prepared.tx).is_ok()
            || self.committed.binary_search(&tx).is_ok()
            || self.forgot(tx)
    }
}

/// Computes a [`Durable`] from the records of a log, in their order.
#[derive(Default)]
pub struct DurableBuilder<'a> {
    durable: Durable,
    balances: BTreeMap<Key, i64>,
    applied: BTreeMap<RequestId, u32>,
    /// The request and the writes of each prepared transaction.
    open: BTreeMap<TxId, (RequestId, NewBalances<'a>)>,
}

type NewBalances<'a> = &'a [(Key, i64)];

impl<'a> DurableBuilder<'a> {
    /// Sets committed balances.
    pub fn write(&mut self, balances: &[(Key, i64)]) {
        self.balances.extend(balances.iter().copied());
    }

    /// Adds a Yes vote, whose writes take effect if the transaction commits.
    pub fn prepare(&mut self, tx: TxId, request: RequestId, writes: &'a [(Key, i64)]) {
        self.open.insert(tx, (request, writes));
    }

    /// Adds a participant's commit.
    pub fn commit(&mut self, tx: TxId, request: RequestId) {
        if let Some((_, writes)) = self.open.remove(&tx) {
            self.write(writes);
        }
        *self.applied.entry(request).or_default() += 1;
        self.durable.committed.push(tx);
    }

    /// Adds an abort.
    pub fn abort(&mut self, tx: TxId) {
        self.open.remove(&tx);
        self.durable.aborted.push(tx);
    }

    /// Adds a coordinator's decision to commit.
    pub fn decide(&mut self, tx: TxId, request: RequestId, writers: &[NodeId]) {
        self.durable.decided.push(Decided { tx, request, writers: writers.to_vec(), ended: false });
    }

    /// Returns the state after the last record.
    pub fn finish(self) -> Durable {
        let Self { mut durable, balances, applied, open } = self;
        for list in [&mut durable.committed, &mut durable.aborted] {
            list.sort_unstable();
            list.dedup();
        }
        durable.decided.sort_unstable_by_key(|decided| decided.tx);
        durable.decided.dedup_by_key(|decided| decided.tx);
        durable.prepared =
            open.into_iter().map(|(tx, (request, _))| Prepared { tx, request }).collect();
        durable.balances = balances.into_iter().collect();
        durable.applied = applied.into_iter().collect();
        durable
    }
}

/// The volatile state of a running node. All lists are sorted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Coordinator: the transactions that have begun but are not yet decided.
    pub undecided: Vec<TxId>,
    /// The outcomes still in memory: decided by a coordinator, or applied by a participant, whether
    /// logged or not.
    pub decisions: Vec<(TxId, Outcome)>,
    /// Coordinator: the transactions whose outcome has not been acknowledged by everyone.
    pub unacked: Vec<TxId>,
    /// Participant: the transactions that it has executed and holds locks for, but has not voted on
    /// yet.
    pub working: Vec<TxId>,
    /// Participant: the transactions that it voted Yes on and whose outcome it does not know.
    pub in_doubt: Vec<TxId>,
    /// Participant: locked keys and who holds them.
    pub locks: Vec<(Key, TxId)>,
}

impl View {
    /// Returns whether the node has no open transactions and holds no locks.
    pub fn is_idle(&self) -> bool {
        self.undecided.is_empty()
            && self.unacked.is_empty()
            && self.working.is_empty()
            && self.in_doubt.is_empty()
            && self.locks.is_empty()
    }
}
