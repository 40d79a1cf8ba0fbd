//! Exclusive login: the types shared by its protocols, clients and checks.
//!
//! A cluster has one session server, one resource, and a few devices. A client asks its device to
//! log in to an account, to act on it, and to log out. A device keeps its sessions in memory, as a
//! browser does.

use node::{NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

id! {
    /// The id of an account. Only one device at a time may be logged in to it.
    Account(u8), "u{}"
}

/// A client's request to its device.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Starts a session on this device.
    Login(Account),
    /// Performs one action in this device's session.
    Act(Account),
    /// Ends the session.
    Logout(Account),
}

impl Op {
    /// Returns the account that the operation accesses.
    pub fn account(self) -> Account {
        match self {
            Self::Login(account) | Self::Act(account) | Self::Logout(account) => account,
        }
    }
}

/// The response to a client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The login succeeded, and started the account's newest session.
    LoggedIn {
        /// The session's epoch.
        epoch: u64,
    },
    /// The action was applied.
    Acted {
        /// The session's epoch.
        epoch: u64,
    },
    /// This device has no session any more.
    LoggedOut,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Grants sessions.
    Server,
    /// Applies actions.
    Resource,
    /// Holds sessions for clients.
    Device,
}

/// A node's configuration. All fields but `role` should be the same on every node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The session server.
    pub server: NodeId,
    /// The resource.
    pub resource: NodeId,
    /// The lifetime of a session. Only the naive protocol uses it.
    #[serde(with = "humantime_serde")]
    pub ttl: Duration,
    /// The retransmission interval.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// The number of records that triggers a snapshot.
    pub compact: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            role: Role::Device,
            server: NodeId(0),
            resource: NodeId(1),
            ttl: Duration::from_secs(1),
            resend: Duration::from_millis(100),
            compact: 64,
        }
    }
}

/// A session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Session {
    /// The epoch, which is higher than that of every earlier session of the account.
    pub epoch: u64,
    pub device: NodeId,
}

/// An action that the resource has applied.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Acted {
    pub account: Account,
    /// The session's epoch.
    pub epoch: u64,
    /// The client's request.
    pub request: RequestId,
}

/// The state recorded in a node's log. Each role fills in its own fields.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Session server: the highest epoch ever granted.
    pub epochs: BTreeMap<Account, u64>,
    /// Session server: each account's active session.
    pub live: BTreeMap<Account, Session>,
    /// Resource: the number of actions applied.
    pub count: u64,
    /// The most recent actions, in order. At least 32 are kept, so that the checks miss none.
    pub acts: Vec<Acted>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum View {
    /// The session server or the resource, whose state is all in its log.
    Durable,
    /// A device.
    Device {
        /// The epoch of its session for each account.
        sessions: BTreeMap<Account, u64>,
        /// How many requests it has not answered yet.
        pending: usize,
    },
}
