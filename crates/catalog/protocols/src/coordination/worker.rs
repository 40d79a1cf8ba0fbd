//! A worker: a client of the service and of the store, for clients of its own.

use super::tree::{self, Answer, Command, Kind};
use super::{
    Access, Config, Context, Lock, Look, Msg, Op, Ret, Seen, Timer, View, Write, Zxid, number,
};
use node::{NodeId, RequestId};
use std::collections::VecDeque;

/// One request at a time.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    /// What has no answer yet; the first is being worked on.
    queue: VecDeque<(RequestId, Op)>,
    phase: Phase,
    /// The number of what it asks now: answers to anything else are old.
    nth: u32,
    session: Option<Zxid>,
    /// Its lock node, which is its fence.
    node: Zxid,
    /// The latest change that it knows of: no server shows it an older state.
    seen: Zxid,
    /// Who leads, it believes.
    leader: usize,
    /// Who shows it the tree.
    server: usize,
    /// Pings that this one has not answered.
    silent: u32,
}

/// What it waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Idle,
    Opening,
    Creating,
    Listing,
    /// Whether the node before its own is still there.
    Checking(Zxid),
    /// For the end of that one.
    Waiting(Zxid),
    Reading,
    /// It has the item, and is busy with it.
    Working {
        before: u32,
    },
    Writing {
        before: u32,
    },
    Deleting,
    Syncing,
    Looking,
}

impl Worker {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            config: config.clone(),
            queue: VecDeque::new(),
            phase: Phase::Idle,
            nth: 0,
            session: None,
            node: 0,
            seen: 0,
            leader: 0,
            server: 0,
            silent: 0,
        }
    }

    /// Workers begin with different servers.
    pub(super) fn on_start(&mut self, cx: &mut Context) {
        self.nth = number(cx.incarnation(), 0);
        self.server = cx.me().index() % self.config.ensemble.members.len().max(1);
    }

    fn member(&self, nth: usize) -> NodeId {
        let members = &self.config.ensemble.members;
        members.get(nth % members.len().max(1)).copied().unwrap_or(self.config.store)
    }

    pub(super) fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        if !self.queue.contains(&(request, op)) {
            self.queue.push_back((request, op));
        }
        if self.phase == Phase::Idle {
            self.begin(cx);
        }
    }

    /// Begins with the first request, if there is one.
    fn begin(&mut self, cx: &mut Context) {
        let phase = match self.queue.front() {
            None => Phase::Idle,
            Some((_, Op::Inquire { .. })) if self.config.sync => Phase::Syncing,
            Some((_, Op::Inquire { .. })) => Phase::Looking,
            Some(_) if self.session.is_none() => Phase::Opening,
            Some(_) => Phase::Creating,
        };
        self.go(phase, cx);
    }

    fn go(&mut self, phase: Phase, cx: &mut Context) {
        self.phase = phase;
        self.nth += 1;
        self.ask(cx);
    }

    /// Asks for what it waits for, and again until there is an answer.
    fn ask(&self, cx: &mut Context) {
        let Some((request, op)) = self.queue.front().copied() else {
            return cx.cancel_timer(Timer::Answer);
        };
        let session = self.session.unwrap_or_default();
        match (self.phase, op) {
            (Phase::Opening, _) => self.command(Command::Open, cx),
            (Phase::Creating, Op::Swap { item, .. }) => {
                let kind = Kind::Lock { item, ephemeral: self.config.ephemeral };
                self.command(Command::Create { session, kind }, cx);
            }
            (Phase::Creating, Op::Decide { transaction, outcome }) => {
                let kind = Kind::Decision { transaction, outcome };
                self.command(Command::Create { session, kind }, cx);
            }
            (Phase::Listing, Op::Swap { item, .. }) => self.look(Look::Children { item }, cx),
            (Phase::Checking(node), Op::Swap { item, .. }) => {
                self.look(Look::Watch { item, node }, cx);
            }
            (Phase::Reading, Op::Swap { item, .. }) => self.access(request, item, None, cx),
            (Phase::Writing { before }, Op::Swap { item, value }) => {
                self.access(request, item, Some(Write { request, before, value }), cx);
            }
            (Phase::Deleting, Op::Swap { item, .. }) => {
                self.command(Command::Delete { item, node: self.node }, cx);
            }
            (Phase::Syncing, _) => self.command(Command::Sync, cx),
            (Phase::Looking, Op::Decide { transaction, .. } | Op::Inquire { transaction }) => {
                self.look(Look::Decision { transaction }, cx);
            }
            // The service tells it, or a timer.
            (_, _) => return cx.cancel_timer(Timer::Answer),
        }
        cx.set_timer(self.config.resend, Timer::Answer);
    }

    fn command(&self, command: Command, cx: &mut Context) {
        cx.send(self.member(self.leader), Msg::Command { nth: self.nth, command });
    }

    fn look(&self, look: Look, cx: &mut Context) {
        cx.send(self.member(self.server), Msg::Look { nth: self.nth, seen: self.seen, look });
    }

    fn access(&self, request: RequestId, item: u8, write: Option<Write>, cx: &mut Context) {
        let access = Access { item, fence: self.node, write };
        cx.send(self.config.store, Msg::Access { request, access });
    }

    /// There is no answer: somebody else may have one.
    pub(super) fn on_silence(&mut self, cx: &mut Context) {
        match self.phase {
            Phase::Listing | Phase::Checking(_) | Phase::Looking => self.server += 1,
            Phase::Reading | Phase::Writing { .. } => {}
            _ => self.leader += 1,
        }
        self.ask(cx);
    }

    pub(super) fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match msg {
            Msg::Answered { nth, answer } if nth == self.nth => self.on_answer(answer, cx),
            Msg::Elsewhere { nth, leader } if nth == self.nth => self.on_elsewhere(leader, cx),
            Msg::Seen { nth, zxid, seen } if nth == self.nth => self.on_seen(zxid, seen, cx),
            Msg::Gone { nth } if nth == self.nth => self.on_gone(cx),
            Msg::Pong { nth } => self.on_pong(from, nth, cx),
            Msg::Holds { fence, value } if self.holds(fence) => self.on_holds(value, cx),
            Msg::Written { fence, before } if self.holds(fence) => self.on_written(before, cx),
            Msg::Stale { fence } if self.holds(fence) => self.on_stale(cx),
            _ => {} // to an older question, or for another role
        }
    }

    /// Whether it is at the store, with this lock.
    fn holds(&self, fence: Zxid) -> bool {
        fence == self.node && self.lock() == Some(Lock::Held)
    }

    /// Somebody else leads. Whoever is asked now is not asked again: copies would make more copies.
    fn on_elsewhere(&mut self, leader: Option<NodeId>, cx: &mut Context) {
        let members = &self.config.ensemble.members;
        let leader = leader.and_then(|leader| members.iter().position(|member| *member == leader));
        if let Some(leader) = leader.filter(|leader| *leader != self.leader % members.len()) {
            self.leader = leader;
            self.ask(cx);
        }
    }

    fn on_answer(&mut self, answer: Answer, cx: &mut Context) {
        self.seen = self.seen.max(answer.zxid);
        match (self.phase, answer.result) {
            (Phase::Deleting, _) => self.next(cx),
            (_, tree::Result::SessionExpired) => {
                cx.mark("a worker's session had ended");
                self.session = None;
                self.begin(cx);
            }
            (Phase::Opening, _) => {
                self.session = Some(answer.zxid);
                cx.set_background_timer(self.config.session / 3, Timer::Ping);
                self.begin(cx);
            }
            (Phase::Creating, tree::Result::NodeExists) => {
                cx.mark("a transaction was decided before");
                self.go(Phase::Looking, cx);
            }
            (Phase::Creating, _) => match self.queue.front() {
                Some((_, Op::Decide { outcome, .. })) => {
                    self.finish(Ret::Decided(*outcome), cx);
                    self.next(cx);
                }
                _ => {
                    self.node = answer.zxid;
                    self.go(Phase::Listing, cx);
                }
            },
            (Phase::Syncing, _) => self.go(Phase::Looking, cx),
            (_, _) => {} // no command was asked
        }
    }

    fn on_seen(&mut self, zxid: Zxid, seen: Seen, cx: &mut Context) {
        self.seen = self.seen.max(zxid);
        match (self.phase, seen) {
            (Phase::Listing, Seen::Children(nodes)) => {
                if !nodes.contains(&self.node) {
                    cx.mark("a worker lost its place in the line");
                    return self.begin(cx);
                }
                match nodes.iter().rfind(|node| **node < self.node) {
                    Some(before) => self.go(Phase::Checking(*before), cx),
                    None => self.go(Phase::Reading, cx),
                }
            }
            // The watch is known by the number of the question.
            (Phase::Checking(before), Seen::Watched) => {
                self.phase = Phase::Waiting(before);
                cx.cancel_timer(Timer::Answer);
            }
            (Phase::Looking, Seen::Decision(outcome)) => {
                self.finish(outcome.map_or(Ret::Undecided, Ret::Decided), cx);
                self.next(cx);
            }
            (_, _) => {} // a copy
        }
    }

    /// The node before its own has gone: by a release, or with its session.
    fn on_gone(&mut self, cx: &mut Context) {
        match self.phase {
            Phase::Checking(_) => cx.mark("a node had gone before it was watched"),
            Phase::Waiting(_) => {}
            _ => return, // it has heard of that
        }
        self.go(Phase::Listing, cx);
    }

    /// The store has the item, under this fence.
    fn on_holds(&mut self, before: u32, cx: &mut Context) {
        if self.phase == Phase::Reading {
            self.go(Phase::Working { before }, cx);
            cx.set_timer(self.config.work, Timer::Done(self.nth));
        }
    }

    /// Meanwhile its session may have ended: the store will tell.
    pub(super) fn on_done(&mut self, nth: u32, cx: &mut Context) {
        if let Phase::Working { before } = self.phase
            && nth == self.nth
        {
            self.go(Phase::Writing { before }, cx);
        }
    }

    /// It is written; or an earlier copy of the request was, or nobody waits for this one.
    fn on_written(&mut self, before: Option<u32>, cx: &mut Context) {
        if let Some(before) = before {
            self.finish(Ret::Swapped { before }, cx);
        }
        self.go(Phase::Deleting, cx);
    }

    /// Somebody else has held the lock since, so the own session has ended.
    fn on_stale(&mut self, cx: &mut Context) {
        cx.mark("the store refused who had held a lock");
        self.begin(cx);
    }

    fn finish(&self, ret: Ret, cx: &mut Context) {
        if let Some((request, _)) = self.queue.front() {
            cx.reply(*request, ret);
        }
    }

    fn next(&mut self, cx: &mut Context) {
        self.queue.pop_front();
        self.begin(cx);
    }

    /// Tells all servers that its session is alive, and looks for another one to show it the tree
    /// if its own is silent.
    pub(super) fn on_ping_time(&mut self, cx: &mut Context) {
        let Some(session) = self.session else { return };
        for member in &self.config.ensemble.members {
            cx.send(*member, Msg::Ping { session });
        }
        cx.set_background_timer(self.config.session / 3, Timer::Ping);
        self.silent += 1;
        if self.silent > 3 {
            self.server += 1;
            self.watch_again(cx);
        }
    }

    /// A server is there, and this was the last question that it knows of.
    fn on_pong(&mut self, server: NodeId, nth: u32, cx: &mut Context) {
        if server == self.member(self.server) {
            self.silent = 0;
            if nth != self.nth {
                self.watch_again(cx);
            }
        }
    }

    /// Watches are volatile, and go with the connection.
    fn watch_again(&mut self, cx: &mut Context) {
        self.silent = 0;
        if let Phase::Waiting(_) = self.phase {
            cx.mark("a watch was set again");
            self.go(Phase::Listing, cx);
        }
    }

    /// What it does about its lock node; nothing if it has none.
    fn lock(&self) -> Option<Lock> {
        match self.phase {
            Phase::Listing | Phase::Checking(_) | Phase::Deleting => Some(Lock::Open),
            Phase::Waiting(before) => Some(Lock::Behind(before)),
            Phase::Reading | Phase::Working { .. } | Phase::Writing { .. } => Some(Lock::Held),
            _ => None,
        }
    }

    pub(super) fn view(&self) -> View {
        let lock = self.lock();
        View::Worker {
            open: self.queue.len(),
            seen: self.seen,
            node: lock.map(|_| self.node),
            lock: lock.unwrap_or(Lock::Open),
        }
    }
}
