//! A replicated log of somebody else's on trial: [`ReplicatedLog`] is what to implement,
//! [`LogScenario`] what must hold of it.

mod scenario;
mod server;
mod short;

pub use super::progress::settled_at;
pub use scenario::{LogScenario, scenarios};
pub use server::Server;
pub use short::Short;

use super::Journal;
use explorer::serde::{self, Deserialize, Serialize};
use node::{Data, NodeId, RequestId};
use std::fmt;

/// A crate that keeps one log on many servers, as one of them runs it.
///
/// The crate is handed what happens and asked what it wants, always in this order: one event, its
/// storage calls (through the [`Journal`]), its messages, its decided entries.
pub trait ReplicatedLog: Sized + 'static {
    /// What servers say to each other: [`Foreign`](super::Foreign) makes data of the crate's type.
    type Msg: Data;
    /// A storage call that changes something.
    type Call: Data;

    /// Whether servers can leave and come back: [`change`](Self::change) is only called then.
    const CHANGES: bool = false;
    /// The first words of messages that say little, such as heartbeats.
    const NOISE: &'static [&'static str] = &[];
    /// Replacements that make the texts of messages and storage calls fit a story's line. They are
    /// made in this order, behind the first word. One `*` stands for any text:
    /// `("seq: *,", "")` leaves a field out.
    const SHORT: &'static [(&'static str, &'static str)] = &[];

    /// A server starts, for the first time or after a crash.
    fn start(boot: Boot<'_, Self::Call>) -> Self;

    /// Time goes on by one tick.
    fn tick(&mut self);

    /// A message arrives.
    fn receive(&mut self, from: NodeId, message: Self::Msg);

    /// A client wants this in the log. What may be lost on its way is proposed again.
    ///
    /// # Errors
    /// If this server does not take it.
    fn propose(&mut self, command: Command) -> Result<(), Refused>;

    /// A server shall leave or come back.
    ///
    /// # Errors
    /// If this server does not take it.
    fn change(&mut self, _change: Change) -> Result<(), Refused> {
        Err(Refused::Never("this crate's members stay"))
    }

    /// The messages since the last time. One to a server that does not exist is a finding.
    fn messages(&mut self) -> Vec<(NodeId, Self::Msg)>;

    /// All that is decided, from the first entry on.
    fn decided(&self) -> Vec<Entry>;

    /// Whom this server takes for the leader. With it stories tell who leads, and a leader in
    /// office must [get on](super::progress::leader_gets_on).
    fn leader(&self) -> Option<NodeId> {
        None
    }
}

/// What a starting server is told.
pub struct Boot<'a, Call> {
    /// Who it is.
    pub me: NodeId,
    /// The cluster.
    pub setup: Setup,
    /// For whatever the crate draws at random.
    pub seed: u64,
    /// The storage calls of earlier lives, as far as they survived: none at the first start.
    pub calls: &'a [Call],
    /// Where the storage writes new ones down.
    pub journal: Journal<Call>,
}

/// A cluster, the same for each of its servers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(crate = "serde", deny_unknown_fields)]
pub struct Setup {
    /// How many servers.
    pub servers: u16,
    /// The time between two ticks.
    pub tick_ms: u16,
}

/// What clients ask: a register stands on the log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "serde")]
pub enum Op {
    /// Its value.
    Read,
    /// Take this one.
    Write(u32),
    /// Change the members.
    Change(Change),
}

/// A change of the members.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "serde")]
pub enum Change {
    /// This server leaves.
    Remove(NodeId),
    /// This server comes, or comes back.
    Add(NodeId),
}

/// What clients are told.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "serde")]
pub enum Ret {
    /// The register's value after the operation.
    Value(u32),
    /// The change has begun.
    Begun,
}

/// What a client wants in the log. It can stand there twice, and takes effect once.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(crate = "serde")]
pub struct Command {
    /// Whose.
    pub request: RequestId,
    /// `None` to read.
    pub write: Option<u32>,
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.write {
            None => write!(f, "#{}=read", self.request.call),
            Some(value) => write!(f, "#{}={value}", self.request.call),
        }
    }
}

impl Command {
    /// For crates whose log holds bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        codec::encode(self)
    }

    /// The command again; `None` if these are not its bytes.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        codec::decode(bytes).ok()
    }
}

/// What stands in the log.
#[derive(Clone, PartialEq, Eq)]
pub enum Entry {
    /// A client's.
    Command(Command),
    /// The crate's own: a change of members, a leader's first entry. Two are the same if their
    /// texts are.
    Own(String),
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command(command) => command.fmt(f),
            Self::Own(text) => text.fmt(f),
        }
    }
}

/// Why a server does not take a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refused {
    /// Another one may: this one, if it is known.
    NotLeader(Option<NodeId>),
    /// It will never take effect.
    Never(&'static str),
}
