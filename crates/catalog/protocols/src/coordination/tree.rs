//! The tree of znodes: the replicated state machine.

use super::{Outcome, Zxid};
use crate::replicated::Machine;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A znode's path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Path {
    /// `/locks/<item>/<number>`
    Lock(u8, Zxid),
    /// `/decisions/<transaction>`
    Decision(u8),
}

/// A node in the tree.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Znode {
    /// The session that made it.
    pub(super) session: Zxid,
    /// Whether it is deleted when that session ends.
    ephemeral: bool,
    /// The decision stored in it, if any.
    pub(super) data: Option<Outcome>,
}

/// The replicated state: the sessions and the znodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Tree {
    /// The zxid of the latest change.
    pub(super) zxid: Zxid,
    pub(super) sessions: BTreeSet<Zxid>,
    pub(super) nodes: BTreeMap<Path, Znode>,
}

/// A command to the replicated tree.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Opens a session.
    Open,
    /// Ends a session.
    Close { session: Zxid },
    /// Creates a znode.
    Create { session: Zxid, kind: Kind },
    /// Deletes a lock znode.
    Delete { item: u8, node: Zxid },
    /// Returns the latest zxid.
    Sync,
}

/// The kind of a znode.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Kind {
    /// A sequential lock znode, numbered by the zxid that created it.
    Lock { item: u8, ephemeral: bool },
    /// A persistent znode that holds a decision.
    Decision { transaction: u8, outcome: Outcome },
}

/// The answer to a command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Answer {
    /// The latest zxid after the command.
    pub(super) zxid: Zxid,
    pub(super) result: Result,
}

/// The result of a command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Result {
    /// Success. A new session or znode is identified by this change's zxid.
    Done,
    /// The znode already exists.
    NodeExists,
    /// The session has ended.
    SessionExpired,
}

impl Machine for Tree {
    type Command = Command;
    type Answer = Answer;

    fn is_query(command: &Command) -> bool {
        matches!(command, Command::Sync)
    }

    fn apply(&mut self, command: &Command) -> Answer {
        self.zxid += u64::from(!Self::is_query(command));
        Answer { zxid: self.zxid, result: self.change(command) }
    }
}

impl Tree {
    fn change(&mut self, command: &Command) -> Result {
        match *command {
            Command::Open => {
                self.sessions.insert(self.zxid);
            }
            Command::Close { session } => {
                self.sessions.remove(&session);
                self.nodes.retain(|_, node| !(node.ephemeral && node.session == session));
            }
            Command::Create { session, .. } if !self.sessions.contains(&session) => {
                return Result::SessionExpired;
            }
            Command::Create { session, kind } => return self.create(session, kind),
            Command::Delete { item, node } => {
                self.nodes.remove(&Path::Lock(item, node));
            }
            Command::Sync => {}
        }
        Result::Done
    }

    fn create(&mut self, session: Zxid, kind: Kind) -> Result {
        let (path, ephemeral, data) = match kind {
            Kind::Lock { item, ephemeral } => (Path::Lock(item, self.zxid), ephemeral, None),
            Kind::Decision { transaction, outcome } => {
                (Path::Decision(transaction), false, Some(outcome))
            }
        };
        if self.nodes.contains_key(&path) {
            return Result::NodeExists;
        }
        self.nodes.insert(path, Znode { session, ephemeral, data });
        Result::Done
    }

    /// Returns the numbers of an item's lock znodes, in order.
    pub(super) fn children(&self, item: u8) -> Vec<Zxid> {
        let number = |path: &Path| match *path {
            Path::Lock(of, number) if of == item => Some(number),
            _ => None,
        };
        self.nodes.keys().filter_map(number).collect()
    }
}
