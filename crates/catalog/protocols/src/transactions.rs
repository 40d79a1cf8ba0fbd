//! What clients and judges share with every store of transactions: operations, results,
//! configuration, and what an invariant may look at.

pub mod file_system;
pub mod parcels;
pub mod patients;

use file_system::path;
use macros::Deserialize;
use node::{Map, NodeId, RequestId, Set};
use parcels::Stage;
use serde::Serialize;
use std::fmt;
use std::time::Duration;

/// What is in an account that nobody has changed.
pub const OPENING: i64 = 10;

id! {
    /// An object. It has a list, which is empty at first; a register is one of a single element.
    Key(u8), "k{}"
}

/// What each key has; nothing where it is not named.
pub type Lists = Map<Key, Vec<i64>>;

/// What an account comes to whose key has this list.
pub fn balance(list: &[i64]) -> i64 {
    list.last().copied().unwrap_or(OPENING)
}

/// What a step of this call writes: no other one writes the same.
pub fn element(call: u32, step: usize) -> i64 {
    i64::from(call) * 10 + step as i64
}

/// An action on one key.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Action {
    /// Say what it has.
    Read,
    /// Put an [`element`] behind what it has.
    Append,
    /// Put an [`element`] in the place of what it has.
    Write,
    /// Change an account by so much; refused if it would fall below 0.
    Add(i64),
    /// The key is an entry of a [`file_system`]: make a directory or a file under that name, with
    /// this inode, which nobody has.
    Make(u8),
    /// Give this file that name, too.
    Link(u8),
    /// Take the name away from what has it; a directory must be empty.
    Unlink,
    /// Give what has the name this one instead, as POSIX says: what has that one loses it.
    Rename(Key),
    /// The key is a doctor of [`patients`]: be on call from now on.
    GoOnCall,
    /// Be on call no more; refused if nobody else is.
    GoOffCall,
    /// The key is one of [`parcels`]: it has reached this stage. What is read says whether that is
    /// news.
    Scan(Stage),
    /// The same for who does not look what was said before.
    Report(Stage),
    /// Bring it to this warehouse; refused if it has left.
    Transfer(Key),
}

/// One step of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Step {
    /// Where.
    pub key: Key,
    /// What.
    pub action: Action,
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.key;
        match self.action {
            Action::Read => write!(f, "{key:?}?"),
            Action::Append => write!(f, "{key:?}<<"),
            Action::Write => write!(f, "{key:?}:="),
            Action::Add(amount) => write!(f, "{key:?}{amount:+}"),
            Action::Make(inode) => write!(f, "make {} as i{inode}", path(key)),
            Action::Link(inode) => write!(f, "link i{inode} as {}", path(key)),
            Action::Unlink => write!(f, "unlink {}", path(key)),
            Action::Rename(to) => write!(f, "rename {} to {}", path(key), path(to)),
            Action::GoOnCall => write!(f, "{key:?} on call"),
            Action::GoOffCall => write!(f, "{key:?} off call"),
            Action::Scan(stage) | Action::Report(stage) => write!(f, "{key:?} {stage:?}"),
            Action::Transfer(to) => write!(f, "{key:?} to {to:?}"),
        }
    }
}

/// A transaction: all of its steps, in order, or none; ten at most, unless it only reads. The
/// client's request id is its identity.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Op {
    /// What to do.
    pub steps: Vec<Step>,
}

impl Op {
    /// Reads these.
    pub fn reads(keys: impl IntoIterator<Item = Key>) -> Self {
        let read = |key| Step { key, action: Action::Read };
        Self { steps: keys.into_iter().map(read).collect() }
    }

    /// Every key that it names. What it finds there may lead it to others.
    pub fn keys(&self) -> Set<Key> {
        self.steps.iter().map(|step| step.key).collect()
    }

    /// Every key that it names and changes, whatever it finds.
    pub fn written(&self) -> Set<Key> {
        let may_leave = |action| {
            use Action::{Read, Rename, Scan, Transfer};
            matches!(action, Read | Rename(_) | Scan(_) | Transfer(_))
        };
        let writes = self.steps.iter().filter(|step| !may_leave(step.action));
        writes.map(|step| step.key).collect()
    }

    /// Whether it changes nothing.
    pub fn only_reads(&self) -> bool {
        self.steps.iter().all(|step| step.action == Action::Read)
    }
}

/// What a client is told of a transaction that took effect.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Ret {
    /// For each Read, in order, what the key had.
    pub reads: Vec<Vec<i64>>,
}

/// How much transactions are kept apart.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Isolation {
    /// Each sees one moment, and no two write the same at once. What one reads another may write.
    #[default]
    Snapshot,
    /// As if one ran after the other.
    Serializable,
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The node that gives out timestamps.
    pub oracle: NodeId,
    /// The nodes that have the rows: at least one.
    pub tablets: Vec<NodeId>,
    /// What workers promise.
    pub isolation: Isolation,
    /// How many timestamps the oracle reserves at once; at least 1.
    pub reserve: u64,
    /// How long the lock of a worker that is not heard of keeps others from ending its transaction.
    #[serde(with = "humantime_serde")]
    pub lock_ttl: Duration,
    /// How long a worker waits for an answer before it asks again, and twice as long each time.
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
    /// Gives out timestamps.
    Oracle,
    /// Has a part of the rows.
    Tablet,
    /// Runs transactions, for clients.
    Worker,
}

/// A moment, as the oracle counts them: no two are the same, and a later one is higher.
pub type Ts = u64;

/// One attempt to run an operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tx {
    /// The moment that it sees, which no other one has.
    pub start_ts: Ts,
    /// The operation.
    pub operation: RequestId,
}

impl fmt::Debug for Tx {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t{}", self.start_ts)
    }
}

/// What is locked and written as one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Row {
    /// What an operation was answered. It is there once the operation is done.
    Answer(RequestId),
    /// What a key has.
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

/// What a node's log promises, or a part of it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Rows that were locked, and what they will have if the transaction commits; nothing for an
    /// answer.
    pub locked: Vec<(Tx, Row, Vec<i64>)>,
    /// Rows in which a transaction was committed, and the moment at which it was.
    pub committed: Vec<(Tx, Row, Ts)>,
    /// Rows in which a transaction was rolled back.
    pub rolled_back: Vec<(Tx, Row)>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Worker: operations that it has begun and not ended.
    pub running: Set<RequestId>,
    /// Tablet: rows that are locked, and by whom.
    pub locks: Map<Row, Tx>,
}
