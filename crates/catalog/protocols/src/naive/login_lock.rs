//! Exclusive login implemented as a lock with a TTL: the device that holds the account's lock is
//! logged in.
//!
//! # Rules
//!
//! - Server, on `Login`: if the lock is free or this device's, force the entry, start the TTL and
//!   answer `Granted`; otherwise `Taken`. On `Logout` or expiry: remove the entry if it is this
//!   session's.
//! - Device: act until the TTL ends, counted from when it learned of its session, and check the
//!   clock before every send.
//! - Resource: apply each request once, durably.
//!
//! # The bug
//!
//! Holding the lock when an action is *sent* says nothing about when it *arrives*. A delayed
//! message, or a device that pauses after checking the clock, can apply device A's action after
//! device B has logged in and acted. The resource never checks the session. (Sessions are numbered
//! here only so that the checks can tell them apart.)

use crate::login::{Account, Acted, Config, Durable, Op, Ret, Role, Session, View};
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Login { account: Account, request: RequestId },
    Granted { account: Account, request: RequestId, epoch: u64 },
    Taken { request: RequestId },
    Logout { account: Account, request: RequestId, epoch: u64 },
    Ended { request: RequestId },
    Act { account: Account, request: RequestId, epoch: u64 },
    Done { request: RequestId, epoch: u64 },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    Login { account: Account, session: Session },
    Ended { account: Account },
    Act(Acted),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Server and device: the session's TTL has expired.
    Expire(Account, u64),
    /// Device: no answer yet.
    Resend(RequestId),
}

/// One node of the cluster.
#[derive(Debug)]
pub struct LoginLock {
    config: Config,
    /// Server: the last session number of each account, and the lock table.
    epochs: BTreeMap<Account, u64>,
    live: BTreeMap<Account, Session>,
    /// Resource: the applied actions and their sessions.
    acts: Vec<Acted>,
    done: BTreeMap<RequestId, u64>,
    /// Device: each account's session number and expiry time, and the unanswered requests.
    sessions: BTreeMap<Account, (u64, Duration)>,
    tasks: BTreeMap<RequestId, (Op, u64)>,
}

type Context = Cx<LoginLock>;

impl Node for LoginLock {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        Self {
            config: config.clone(),
            epochs: BTreeMap::new(),
            live: BTreeMap::new(),
            acts: Vec::new(),
            done: BTreeMap::new(),
            sessions: BTreeMap::new(),
            tasks: BTreeMap::new(),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        log.iter().for_each(|record| self.apply(record));
        for (account, session) in &self.live {
            cx.set_timer(self.config.ttl, Timer::Expire(*account, session.epoch));
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        if self.config.role != Role::Device {
            cx.retry(request, None);
        } else if !self.tasks.contains_key(&request) {
            let now = cx.now();
            let session = self.sessions.get(&op.account()).filter(|(_, until)| now < *until);
            match (op, session) {
                (Op::Login(_), _) => self.begin(request, op, 0, cx),
                (_, Some(&(epoch, _))) => self.begin(request, op, epoch, cx),
                (Op::Act(_), None) => cx.fail(request, "not logged in"),
                (Op::Logout(_), None) => cx.reply(request, Ret::LoggedOut),
            }
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match msg {
            Msg::Login { account, request } => self.on_login(from, account, request, cx),
            Msg::Logout { account, request, epoch } => {
                self.end(account, epoch, cx);
                cx.send(from, Msg::Ended { request });
            }
            Msg::Act { account, request, epoch } => {
                // The resource trusts that every sender holds the lock.
                if !self.done.contains_key(&request) {
                    self.force(Record::Act(Acted { account, epoch, request }), cx);
                }
                let epoch = self.done.get(&request).copied().unwrap_or(epoch);
                cx.send(from, Msg::Done { request, epoch });
            }
            Msg::Granted { account, request, epoch } => {
                if self.tasks.remove(&request).is_some() {
                    let until = cx.now() + self.config.ttl;
                    self.sessions.insert(account, (epoch, until));
                    cx.set_timer(self.config.ttl, Timer::Expire(account, epoch));
                    cx.reply(request, Ret::LoggedIn { epoch });
                }
            }
            Msg::Taken { request } => {
                if self.tasks.remove(&request).is_some() {
                    cx.fail(request, "somebody is logged in");
                }
            }
            Msg::Ended { request } => {
                if self.tasks.remove(&request).is_some() {
                    cx.reply(request, Ret::LoggedOut);
                }
            }
            Msg::Done { request, epoch } => {
                if self.tasks.remove(&request).is_some() {
                    cx.reply(request, Ret::Acted { epoch });
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match timer {
            Timer::Expire(account, epoch) => {
                self.end(account, epoch, cx);
                if self.sessions.get(&account).is_some_and(|(session, _)| *session == epoch) {
                    self.sessions.remove(&account);
                }
            }
            Timer::Resend(request) => self.ask(request, cx),
        }
    }
}

impl LoginLock {
    fn apply(&mut self, record: &Record) {
        match record {
            Record::Login { account, session } => {
                self.epochs.insert(*account, session.epoch);
                self.live.insert(*account, *session);
            }
            Record::Ended { account } => {
                self.live.remove(account);
            }
            Record::Act(act) => {
                self.done.insert(act.request, act.epoch);
                self.acts.push(*act);
            }
        }
    }

    fn force(&mut self, record: Record, cx: &mut Context) {
        self.apply(&record);
        cx.force(record);
    }

    fn on_login(&mut self, from: NodeId, account: Account, request: RequestId, cx: &mut Context) {
        match self.live.get(&account) {
            Some(live) if live.device != from => cx.send(from, Msg::Taken { request }),
            _ => {
                let epoch = self.epochs.get(&account).copied().unwrap_or(0) + 1;
                let session = Session { epoch, device: from };
                self.force(Record::Login { account, session }, cx);
                cx.set_timer(self.config.ttl, Timer::Expire(account, epoch));
                cx.send(from, Msg::Granted { account, request, epoch });
            }
        }
    }

    fn end(&mut self, account: Account, epoch: u64, cx: &mut Context) {
        if self.live.get(&account).is_some_and(|live| live.epoch == epoch) {
            self.force(Record::Ended { account }, cx);
        }
    }

    fn begin(&mut self, request: RequestId, op: Op, epoch: u64, cx: &mut Context) {
        self.tasks.insert(request, (op, epoch));
        self.ask(request, cx);
        if let Op::Logout(account) = op {
            self.sessions.remove(&account);
        }
    }

    fn ask(&mut self, request: RequestId, cx: &mut Context) {
        let Some(&(op, epoch)) = self.tasks.get(&request) else { return };
        let now = cx.now();
        match op {
            Op::Login(account) => cx.send(self.config.server, Msg::Login { account, request }),
            Op::Logout(account) => {
                cx.send(self.config.server, Msg::Logout { account, request, epoch });
            }
            Op::Act(account) => {
                let session = self.sessions.get(&account);
                if session.is_none_or(|(held, until)| *held != epoch || now >= *until) {
                    self.tasks.remove(&request); // its outcome is unknown
                    return;
                }
                cx.send(self.config.resource, Msg::Act { account, request, epoch });
            }
        }
        cx.set_timer(self.config.resend, Timer::Resend(request));
    }
}

impl Observe for LoginLock {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut node = Self::new(NodeId(0), &Config::default());
        log.iter().for_each(|record| node.apply(record));
        let Self { epochs, live, acts, .. } = node;
        Durable { epochs, live, count: acts.len() as u64, acts }
    }

    fn view(&self) -> View {
        match self.config.role {
            Role::Server | Role::Resource => View::Durable,
            Role::Device => {
                let sessions = self.sessions.iter().map(|(account, (epoch, _))| (*account, *epoch));
                View::Device { sessions: sessions.collect(), pending: self.tasks.len() }
            }
        }
    }
}
