//! The node that runs a [`ReplicatedLog`]: a register whose commands go through the log.

use super::stalls::{Stalls, Status};
use super::{Boot, Command, Entry, Op, Refused, ReplicatedLog, Ret, Setup, Short};
use crate::foreign::progress::Standing;
use crate::foreign::{Journal, Stored, Stray};
use checkers::Verdict;
use node::{Cx, Incarnation, Node, NodeId, RequestId};
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// A register over a replicated log: every command is applied once, in the log's order.
pub struct Server<L: ReplicatedLog> {
    setup: Setup,
    log: Option<L>,
    calls: Journal<L::Call>,
    ticks: u32,
    /// The leader known to this server, and the tick at which it learned of it.
    leader: (Option<NodeId>, u32),
    /// The last tick at which no command was pending, or an entry was decided.
    got_on: u32,
    pub(super) stray: Stray,
    value: u32,
    answers: BTreeMap<RequestId, u32>,
    /// The current incarnation.
    pub(super) life: Incarnation,
    /// The decided entries known to this incarnation.
    pub(super) decided: Vec<Entry>,
    /// The number of entries that earlier handlers decided. Their storage calls have returned.
    /// Those of the latest handler may not have, so a crash can undo its decisions.
    pub(super) settled: usize,
    /// A violation by the latest handler, which changed or lost a decided entry.
    breaking: Option<Verdict>,
    /// The same, from an earlier handler. Reporting it one step late lets the trace end with the
    /// storage calls that caused it.
    pub(super) broken: Option<Verdict>,
    /// The pending requests, with the values that they write.
    pub(super) open: BTreeMap<RequestId, Option<u32>>,
    /// The run's stalls. The invariant attaches them to every server, so that they outlive crashes
    /// and reach the final check. The server itself never reads them.
    pub(super) stalls: OnceCell<Rc<RefCell<Stalls>>>,
}

/// The ticks after which a pending command is proposed again, in case the proposal was lost.
const AGAIN: u32 = 10;

impl<L: ReplicatedLog> Server<L> {
    /// Returns the adapter, or `None` before the node has started.
    pub fn log(&self) -> Option<&L> {
        self.log.as_ref()
    }

    pub(super) fn standing(&self, id: NodeId) -> Standing {
        let tick = Duration::from_millis(self.setup.tick_ms.into());
        let since = |then: u32| tick * (self.ticks - then);
        let (leader, elected) = self.leader;
        Standing { id, leader, follows_for: since(elected), stuck_for: since(self.got_on) }
    }

    pub(super) fn status(&self) -> Status {
        let (decided, has_command) = (self.decided.len(), !self.open.is_empty());
        Status { life: self.life, leader: self.leader.0, decided, has_command }
    }

    /// Returns the adapter at the start of a handler.
    fn begin(&mut self) -> &mut L {
        self.settled = self.decided.len();
        self.broken.clone_from(&self.breaking);
        self.crate_of()
    }

    fn crate_of(&mut self) -> &mut L {
        self.log.as_mut().expect("an engine starts a node before anything else")
    }

    /// Collects the crate's storage calls, messages and decided entries at the end of a handler.
    fn after(&mut self, cx: &mut Cx<Self>) {
        // A crate may call its storage while it hands out its messages.
        let messages = self.crate_of().messages();
        self.calls.apply(cx);
        let leader = self.crate_of().leader();
        if leader != self.leader.0 {
            self.leader = (leader, self.ticks);
            if leader == Some(cx.me()) {
                cx.mark("leads");
            }
        }
        for (to, message) in messages {
            self.stray.send(cx, self.setup.servers, to, Short::new(message));
        }
        let decided = self.crate_of().decided();
        if self.open.is_empty() || decided.len() > self.decided.len() {
            self.got_on = self.ticks;
        }
        self.hold(&decided, cx.me());
        for entry in decided.into_iter().skip(self.decided.len()) {
            if let Entry::Command(command) = &entry {
                self.apply(command, cx);
            }
            self.decided.push(entry);
        }
    }

    /// Checks that no decided entry has changed or disappeared.
    fn hold(&mut self, now: &[Entry], me: NodeId) {
        let then = &self.decided;
        let changed = then.iter().zip(now).position(|(old, new)| old != new);
        let (class, message) = if let Some(at) = changed {
            let (old, new) = (&then[at], &now[at]);
            let message = format!("entry {at} of {me} was decided as {old:?}, and is now {new:?}");
            ("decided entry changed", message)
        } else if now.len() < then.len() {
            let (old, new) = (then.len(), now.len());
            let message = format!("{me} had {old} decided entries, and now has {new}");
            ("decided entries lost", message)
        } else {
            return;
        };
        self.breaking.get_or_insert_with(|| Verdict::violated("log", class, message));
    }

    fn apply(&mut self, command: &Command, cx: &mut Cx<Self>) {
        let request = command.request;
        if !self.answers.contains_key(&request) {
            self.value = command.write.unwrap_or(self.value);
            self.answers.insert(request, self.value);
        }
        if self.open.remove(&request).is_some() {
            cx.reply(request, Ret::Value(self.answers[&request]));
        }
    }

    fn propose(&mut self, request: RequestId, write: Option<u32>, cx: &mut Cx<Self>) {
        match self.crate_of().propose(Command { request, write }) {
            Ok(()) => drop(self.open.insert(request, write)),
            Err(why) => {
                self.open.remove(&request);
                refuse(request, why, cx);
            }
        }
    }
}

fn refuse<L: ReplicatedLog>(request: RequestId, why: Refused, cx: &mut Cx<Server<L>>) {
    match why {
        Refused::NotLeader(leader) => {
            let leader = leader.filter(|leader| *leader != cx.me());
            cx.retry(request, leader);
        }
        Refused::Never(why) => cx.fail(request, why),
    }
}

impl<L: ReplicatedLog> Node for Server<L> {
    type Config = Setup;
    type Op = Op;
    type Ret = Ret;
    type Msg = Short<L::Msg, L>;
    type Record = Short<Stored<L::Call>, L>;
    type Timer = ();

    fn new(_: NodeId, setup: &Setup) -> Self {
        Self {
            setup: *setup,
            log: None,
            calls: Journal::default(),
            ticks: 0,
            leader: (None, 0),
            got_on: 0,
            stray: Stray::default(),
            value: 0,
            answers: BTreeMap::new(),
            life: 0,
            decided: Vec::new(),
            settled: 0,
            breaking: None,
            broken: None,
            open: BTreeMap::new(),
            stalls: OnceCell::new(),
        }
    }

    fn on_start(&mut self, records: &[Self::Record], cx: &mut Cx<Self>) {
        self.life = cx.incarnation();
        let (me, seed) = (cx.me(), cx.rng().bits());
        let records: Vec<_> = records.iter().map(|record| record.0.clone()).collect();
        let (calls, journal) = (&Stored::calls(&records), self.calls.clone());
        self.log = Some(L::start(Boot { me, setup: self.setup, seed, calls, journal }));
        self.after(cx);
        cx.set_background_timer(Duration::from_millis(self.setup.tick_ms.into()), ());
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        self.begin();
        let write = match op {
            Op::Read => None,
            Op::Write(value) => Some(value),
            Op::Change(change) => {
                match self.crate_of().change(change) {
                    Ok(()) => cx.reply(request, Ret::Begun),
                    Err(why) => refuse(request, why, cx),
                }
                return self.after(cx);
            }
        };
        if let Some(answer) = self.answers.get(&request) {
            return cx.reply(request, Ret::Value(*answer));
        }
        if !self.open.contains_key(&request) {
            self.propose(request, write, cx);
            self.after(cx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Self::Msg, cx: &mut Cx<Self>) {
        self.begin().receive(from, message.0);
        self.after(cx);
    }

    fn on_timer(&mut self, (): (), cx: &mut Cx<Self>) {
        self.ticks += 1;
        self.begin().tick();
        if self.ticks.is_multiple_of(AGAIN) {
            for (request, write) in self.open.clone() {
                self.propose(request, write, cx);
            }
        }
        self.after(cx);
        cx.set_background_timer(Duration::from_millis(self.setup.tick_ms.into()), ());
    }
}
