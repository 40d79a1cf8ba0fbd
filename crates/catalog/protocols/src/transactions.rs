//! Transactional stores: the types shared by their protocols, clients and checks.

pub mod file_system;
pub mod parcels;
pub mod patients;

use file_system::path;
use node::{NodeId, RequestId};
use parcels::Stage;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// The initial balance of an account.
pub const OPENING: i64 = 10;

id! {
    /// A key in the store. Each key holds a list, which starts empty. A key that is used as a
    /// register holds a list of one element.
    Key(u8), "k{}"
}

/// The list under each key. Missing keys are empty.
pub type Lists = BTreeMap<Key, Vec<i64>>;

/// Returns the balance of an account whose key holds `list`.
pub fn balance(list: &[i64]) -> i64 {
    list.last().copied().unwrap_or(OPENING)
}

/// Returns the unique value that step number `step` writes in the client request numbered `call`.
pub fn element(call: u32, step: usize) -> i64 {
    i64::from(call) * 10 + step as i64
}

/// An action on one key.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Reads the list.
    Read,
    /// Appends an [`element`].
    Append,
    /// Replaces the list with one [`element`].
    Write,
    /// Adds this amount to an account; refused if the balance would fall below 0.
    Add(i64),
    /// Creates a file or directory with this unused inode number. The step's key is the directory
    /// entry to create (see [`file_system`]).
    Make(u8),
    /// Makes the step's directory entry a hard link to the file with this inode number.
    Link(u8),
    /// Removes the step's directory entry. If the entry names a directory, that must be empty.
    Unlink,
    /// Renames the step's entry to the given entry, replacing any existing target as POSIX does.
    Rename(Key),
    /// Puts a doctor on call (see [`patients`]).
    GoOnCall,
    /// Takes a doctor off call. Refused if nobody else is on call.
    GoOffCall,
    /// Advances a parcel to this stage (see [`parcels`]). The result says whether the stage
    /// changed.
    Scan(Stage),
    /// Sets a parcel's stage without checking the current one.
    Report(Stage),
    /// Moves a parcel to this warehouse. Refused if it has shipped.
    Transfer(Key),
}

/// One step of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Step {
    pub key: Key,
    pub action: Action,
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.key;
        match self.action {
            Action::Read => write!(f, "read {key:?}"),
            Action::Append => write!(f, "append to {key:?}"),
            Action::Write => write!(f, "write {key:?}"),
            Action::Add(amount) => write!(f, "add {amount} to {key:?}"),
            Action::Make(inode) => write!(f, "make {} as i{inode}", path(key)),
            Action::Link(inode) => write!(f, "link i{inode} as {}", path(key)),
            Action::Unlink => write!(f, "unlink {}", path(key)),
            Action::Rename(to) => write!(f, "rename {} to {}", path(key), path(to)),
            Action::GoOnCall => write!(f, "put {key:?} on call"),
            Action::GoOffCall => write!(f, "take {key:?} off call"),
            Action::Scan(stage) | Action::Report(stage) => write!(f, "scan {key:?} as {stage:?}"),
            Action::Transfer(to) => write!(f, "move {key:?} to {to:?}"),
        }
    }
}

/// A transaction, whose steps run in order and atomically. It is identified by the client's request
/// id. Unless it is read-only, it must have at most ten steps, so that the values from `element`
/// stay unique.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Op {
    pub steps: Vec<Step>,
}

impl fmt::Debug for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        crate::fmt_steps(&self.steps, f)
    }
}

impl Op {
    /// Returns a transaction that reads `keys`.
    pub fn reads(keys: impl IntoIterator<Item = Key>) -> Self {
        let read = |key| Step { key, action: Action::Read };
        Self { steps: keys.into_iter().map(read).collect() }
    }

    /// Returns the keys named in the steps. Running the steps may access other keys too.
    pub fn keys(&self) -> BTreeSet<Key> {
        self.steps.iter().map(|step| step.key).collect()
    }

    /// Returns the keys of the steps that always write. Steps that may leave their key unchanged,
    /// such as `Scan`, do not count.
    pub fn written(&self) -> BTreeSet<Key> {
        let may_leave = |action| {
            use Action::{Read, Rename, Scan, Transfer};
            matches!(action, Read | Rename(_) | Scan(_) | Transfer(_))
        };
        let writes = self.steps.iter().filter(|step| !may_leave(step.action));
        writes.map(|step| step.key).collect()
    }

    /// Returns whether the transaction is read-only.
    pub fn only_reads(&self) -> bool {
        self.steps.iter().all(|step| step.action == Action::Read)
    }
}

/// The response to a committed transaction.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Ret {
    /// The list returned by each `Read` step, in order.
    pub reads: Vec<Vec<i64>>,
}

/// An isolation level.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Isolation {
    /// Snapshot isolation, which allows write skew.
    #[default]
    Snapshot,
    /// Transactions appear to run serially.
    Serializable,
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The node that issues timestamps.
    pub oracle: NodeId,
    /// The nodes that store the rows; at least one.
    pub tablets: Vec<NodeId>,
    /// The isolation level that workers implement.
    pub isolation: Isolation,
    /// How many timestamps the oracle reserves at once; at least 1.
    pub reserve: u64,
    /// How long a lock lasts without renewal before others may roll its transaction back.
    #[serde(with = "humantime_serde")]
    pub lock_ttl: Duration,
    /// A worker's first retransmission timeout, which doubles each time.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// The longest pause after the first conflict. It doubles with each further conflict.
    #[serde(with = "humantime_serde")]
    pub backoff: Duration,
    /// The number of conflicts after which an operation fails.
    pub attempts: u32,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Issues timestamps.
    Oracle,
    /// Stores a subset of the rows.
    Tablet,
    /// Runs transactions for clients.
    Worker,
}

/// A unique, increasing timestamp from the oracle.
pub type Ts = u64;

/// One attempt to run an operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tx {
    /// The unique timestamp of its snapshot.
    pub start_ts: Ts,
    pub operation: RequestId,
}

impl fmt::Debug for Tx {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t{}", self.start_ts)
    }
}

/// The id of a row: the unit of locking.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Row {
    /// The row that stores an operation's result once it is done.
    Answer(RequestId),
    /// The row of a key.
    Key(Key),
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answer(operation) => write!(f, "answer to {operation:?}"),
            Self::Key(key) => key.fmt(f),
        }
    }
}

/// The state recorded in a node's log, or in a part of it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// The locked rows and their staged values. The value is empty for a `Row::Answer`.
    pub locked: Vec<(Tx, Row, Vec<i64>)>,
    /// The committed rows and their commit timestamps.
    pub committed: Vec<(Tx, Row, Ts)>,
    /// Rows in which a transaction was rolled back.
    pub rolled_back: Vec<(Tx, Row)>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Worker: the operations in progress.
    pub running: BTreeSet<RequestId>,
    /// Tablet: the locked rows, and the transaction that holds each lock.
    pub locks: BTreeMap<Row, Tx>,
}
