//! Exclusive login: each account has one session, whose epoch is a fencing token.
//!
//! A lock cannot stop a replaced device from acting late, because its message may already be in
//! flight. Only the *resource*, the server that applies the actions, can stop such a message. It
//! stores the highest epoch with its data and refuses lower ones. So the newest login wins at once,
//! and the previous session is fenced off as soon as the new one acts.
//!
//! # Session server
//!
//! - **L1** On `Login`: force (log and sync) a record of the device and its new epoch, then send
//!   `Granted`. This ends the previous session.
//! - **L2** A duplicate `Login` from the same device incarnation gets the same epoch. From another
//!   device or incarnation it is a new login.
//! - **L3** On `Logout`: if the epoch is current, force the end of the session. Reply either way.
//! - **L4** Send `Out` to a device whose session was replaced, and resend it until the device
//!   confirms, even across restarts.
//!
//! # Device
//!
//! - **L5** A session begins with `Granted`. It ends, with all earlier ones, on `Out`, a refused
//!   action or a logout. The device remembers which sessions have ended, so that a late `Granted`
//!   cannot revive one. After a restart the device ignores grants to earlier incarnations.
//! - **L6** An action carries the epoch of the current session, and fails if there is no session.
//!
//! # Resource
//!
//! - **L7** On `Act`: refuse it if an action with a higher epoch has been applied. Otherwise force
//!   the action and its epoch in **one** record, and answer `Done`.
//! - **L8** Remember each client's last action. A duplicate is answered without being repeated,
//!   whatever its epoch, and older ones get no response.
//!
//! Every message is resent until it is answered.
//!
//! # Costs
//!
//! A login, an action and a logout each take 2 messages and 1 force. Replacing a session adds 2
//! messages and 1 unforced record. A refused action takes no force.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash, power loss and clock fault: the resource
//! applies actions in epoch order and once each. It never applies an action that was reported as
//! failed. No epoch is granted twice. Eventually only the newest session's device considers itself
//! logged in.
//!
//! The protocol cannot stop an old session's action until the new session has acted. Nor can it
//! stop an action that arrives after a logout. A device considers itself logged in until it is told
//! otherwise. Nothing is served while the server or the resource is down.

mod device;
mod resource;
mod server;
pub mod shared;
#[cfg(test)]
mod tests;

pub use shared::*;

use device::Device;
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use resource::{Acts, Resource};
use serde::{Deserialize, Serialize};
use server::{Book, Server};
use std::collections::BTreeMap;

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Device to session server. `life` is the device's incarnation.
    Login { account: Account, request: RequestId, life: Incarnation },
    /// Session server to device. `life` is copied from the `Login`.
    Granted { account: Account, request: RequestId, life: Incarnation, epoch: u64 },
    /// Device to session server.
    Logout { account: Account, request: RequestId, epoch: u64 },
    /// Session server to device: this session has ended.
    Ended { request: RequestId, epoch: u64 },
    /// Session server to device: this session and all before it have ended.
    Out { account: Account, epoch: u64 },
    /// Device to session server: acknowledges `Out`.
    Known { account: Account, epoch: u64 },
    /// Device to resource.
    Act { account: Account, request: RequestId, epoch: u64 },
    /// Resource to device: the action was applied in session `epoch`.
    Done { request: RequestId, epoch: u64 },
    /// Resource to device: the action was refused, because a later session has acted.
    Refused { request: RequestId, epoch: u64 },
    /// To a device: a later request from the same client has already been served.
    Stale { request: RequestId },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Session server: a session begins.
    Login { account: Account, request: RequestId, life: Incarnation, session: Session },
    /// Session server: a session was logged out.
    Logout { account: Account },
    /// Session server: the device has acknowledged `Out`.
    Told { account: Account, session: Session },
    /// Session server, in a snapshot: its complete state.
    Book(Book),
    /// Resource: an applied action and its epoch.
    Act(Acted),
    /// Resource, in a snapshot: its complete state.
    Acts(Acts),
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Device: no answer yet.
    Resend(RequestId),
    /// Session server: `Out` is unacknowledged.
    Tell(Account, NodeId),
}

/// A node of the cluster: the session server, the resource or a device.
#[derive(Debug)]
pub enum Sessions {
    Server(Server),
    Resource(Resource),
    Device(Device),
}

type Context = Cx<Sessions>;

impl Node for Sessions {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Server => Self::Server(Server::new(config)),
            Role::Resource => Self::Resource(Resource::new(config)),
            Role::Device => Self::Device(Device::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::Server(server) => server.on_start(log, cx),
            Self::Resource(resource) => resource.replay(log),
            Self::Device(_) => {} // all it knows is volatile
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Device(device) => device.on_request(request, op, cx),
            _ => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Server(server), Msg::Login { account, request, life }) => {
                server.on_login(from, account, request, life, cx);
            }
            (Self::Server(server), Msg::Logout { account, request, epoch }) => {
                server.on_logout(from, account, request, epoch, cx);
            }
            (Self::Server(server), Msg::Known { account, epoch }) => {
                server.on_known(account, Session { epoch, device: from }, cx);
            }
            (Self::Resource(resource), Msg::Act { account, request, epoch }) => {
                resource.on_act(from, Acted { account, epoch, request }, cx);
            }
            (Self::Device(device), Msg::Granted { account, request, life, epoch }) => {
                if life == cx.incarnation() {
                    device.on_granted(account, request, epoch, cx);
                }
            }
            (Self::Device(device), Msg::Ended { request, epoch }) => {
                device.on_ended(request, epoch, cx);
            }
            (Self::Device(device), Msg::Out { account, epoch }) => {
                device.on_out(from, account, epoch, cx);
            }
            (Self::Device(device), Msg::Done { request, epoch }) => {
                device.on_done(request, epoch, cx);
            }
            (Self::Device(device), Msg::Refused { request, epoch }) => {
                device.on_refused(request, epoch, cx);
            }
            (Self::Device(device), Msg::Stale { request }) => device.on_stale(request, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Server(server), Timer::Tell(account, device)) => {
                server.tell(account, device, cx);
            }
            (Self::Device(device), Timer::Resend(request)) => device.ask(request, cx),
            (_, _) => {} // no other role sets it
        }
    }
}

impl Observe for Sessions {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let (book, acts) = (Server::durable(log), Resource::durable(log));
        Durable { epochs: book.0, live: book.1, count: acts.0, acts: acts.1 }
    }

    fn view(&self) -> View {
        match self {
            Self::Server(_) | Self::Resource(_) => View::Durable,
            Self::Device(device) => device.view(),
        }
    }
}
