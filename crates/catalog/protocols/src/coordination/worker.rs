//! The worker, which serves clients using the coordination service and the store.

use super::tree::{self, Answer, Command, Kind};
use super::{
    Access, Config, Context, Lock, Look, Msg, Op, Ret, Seen, Timer, View, Write, Zxid, number,
};
use node::{NodeId, RequestId};
use std::collections::VecDeque;

/// Serves client requests one at a time.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    /// The pending requests; the first is in progress.
    queue: VecDeque<(RequestId, Op)>,
    phase: Phase,
    /// The number of its current request. Responses to other numbers are stale.
    nth: u32,
    session: Option<Zxid>,
    /// The zxid of its lock znode, which is also its fencing token.
    node: Zxid,
    /// The highest zxid that it has seen. Reads never return an older state.
    seen: Zxid,
    /// The server that it believes to be the leader.
    leader: usize,
    /// The server that it reads from.
    server: usize,
    /// The number of consecutive pings that `server` has not answered.
    silent: u32,
}

/// The step that a worker is waiting on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Idle,
    Opening,
    Creating,
    Listing,
    /// Checking whether the preceding znode still exists.
    Checking(Zxid),
    /// Waiting for the preceding znode to be deleted.
    Waiting(Zxid),
    Reading,
    /// Holding the lock and computing the write.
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

    /// Starts the worker, and picks the server to read from by node id, to spread out the reads.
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

    /// Starts the first queued request, if there is one.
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

    /// Sends the current phase's request, and sets the resend timer.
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
            // Nothing to resend: a watch or a timer ends this phase.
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

    /// Resends the current request after a timeout. If a server failed to answer, tries the next
    /// server.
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

    /// Returns whether this worker holds the lock with token `fence`.
    fn holds(&self, fence: Zxid) -> bool {
        fence == self.node && self.lock() == Some(Lock::Held)
    }

    /// Follows a redirect to the leader. Ignores a redirect to the current target, since resending
    /// there would multiply duplicates.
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
            // Keep the request number, because the watch's notification will carry it.
            (Phase::Checking(before), Seen::Watched) => {
                self.phase = Phase::Waiting(before);
                cx.cancel_timer(Timer::Answer);
            }
            (Phase::Looking, Seen::Decision(outcome)) => {
                self.finish(outcome.map_or(Ret::Undecided, Ret::Decided), cx);
                self.next(cx);
            }
            (_, _) => {} // a duplicate
        }
    }

    /// Handles the deletion of the preceding znode.
    fn on_gone(&mut self, cx: &mut Context) {
        match self.phase {
            Phase::Checking(_) => cx.mark("a node had gone before it was watched"),
            Phase::Waiting(_) => {}
            _ => return, // it has heard of that
        }
        self.go(Phase::Listing, cx);
    }

    /// Handles the store's response to the read.
    fn on_holds(&mut self, before: u32, cx: &mut Context) {
        if self.phase == Phase::Reading {
            self.go(Phase::Working { before }, cx);
            cx.set_timer(self.config.work, Timer::Done(self.nth));
        }
    }

    /// Writes the item once the work is done. If the session has expired, the store may reject it.
    pub(super) fn on_done(&mut self, nth: u32, cx: &mut Context) {
        if let Phase::Working { before } = self.phase
            && nth == self.nth
        {
            self.go(Phase::Writing { before }, cx);
        }
    }

    /// Handles the store's confirmation that the client's request has been applied, either just now
    /// or by an earlier attempt.
    fn on_written(&mut self, before: Option<u32>, cx: &mut Context) {
        if let Some(before) = before {
            self.finish(Ret::Swapped { before }, cx);
        }
        self.go(Phase::Deleting, cx);
    }

    /// Starts over after the store has seen a newer fence, which means that the session has
    /// expired.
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

    /// Pings all servers, and switches to another server for reads if the current one has stopped
    /// answering.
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

    /// Handles a ping reply, in which `nth` is the last read that the server received from this
    /// worker. A mismatch means that the server does not have the worker's watch.
    fn on_pong(&mut self, server: NodeId, nth: u32, cx: &mut Context) {
        if server == self.member(self.server) {
            self.silent = 0;
            if nth != self.nth {
                self.watch_again(cx);
            }
        }
    }

    /// Lists the znodes again in order to set a new watch, if the worker was waiting on one. A
    /// watch is lost when its server restarts or the worker switches servers.
    fn watch_again(&mut self, cx: &mut Context) {
        self.silent = 0;
        if let Phase::Waiting(_) = self.phase {
            cx.mark("a watch was set again");
            self.go(Phase::Listing, cx);
        }
    }

    /// Returns the state of this worker's lock, or `None` if the worker has no lock znode.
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
