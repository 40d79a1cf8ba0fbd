//! The front end, which serves clients from the caches and the database, and tracks the versions
//! that each client has seen.

use super::{Config, Content, Context, Lease, Msg, Op, Page, Ret, Task, Timer, Version, View};
use node::{NodeId, RequestId};
use std::collections::{BTreeMap, BTreeSet};

/// The state of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// Waiting for the cache.
    Asking,
    /// Waiting for another reader to fill the cache.
    Waiting,
    /// Waiting for the database's page.
    Reading { lease: Option<Lease> },
    /// Waiting for the response to the write.
    Writing,
}

/// Serves client requests with read-your-writes and monotonic reads.
#[derive(Debug)]
pub struct Front {
    config: Config,
    tasks: BTreeMap<RequestId, (Op, Phase)>,
    /// The highest version of each page that each client has seen in this incarnation.
    seen: BTreeMap<(NodeId, Page), Version>,
    /// The (client, page) pairs that have been read from the database in this incarnation.
    asked: BTreeSet<(NodeId, Page)>,
}

impl Front {
    pub(super) fn new(config: &Config) -> Self {
        let tasks = BTreeMap::new();
        let seen = BTreeMap::new();
        let asked = BTreeSet::new();
        Self { config: config.clone(), tasks, seen, asked }
    }

    pub(super) fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        if self.tasks.contains_key(&request) {
            return; // a duplicate: one reply answers both
        }
        match op {
            Op::Read { .. } => self.ask(request, op, cx),
            Op::Write { .. } => self.go(request, op, Phase::Writing, cx),
        }
    }

    /// Starts a read. Asks the cache if the front end knows the highest version that the client has
    /// seen, and otherwise asks the database.
    fn ask(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        if self.minimum(request.client, op.page(), cx).is_some() {
            return self.go(request, op, Phase::Asking, cx);
        }
        cx.mark("a restarted front asked the database");
        self.go(request, op, Phase::Reading { lease: None }, cx);
    }

    /// Returns the highest version of `page` that `client` has seen. After a restart it is unknown
    /// until the database has been read.
    fn minimum(&self, client: NodeId, page: Page, cx: &Context) -> Option<Version> {
        let known = cx.incarnation() == 1 || self.asked.contains(&(client, page));
        known.then(|| self.seen.get(&(client, page)).copied().unwrap_or(0))
    }

    /// Enters `phase` and sends its request.
    fn go(&mut self, request: RequestId, op: Op, phase: Phase, cx: &mut Context) {
        let Config { database, patience, pause, .. } = self.config;
        let (page, task) = (op.page(), Task { request, life: cx.incarnation() });
        self.tasks.insert(request, (op, phase));
        match (phase, op) {
            (Phase::Asking, _) => {
                let minimum = self.minimum(request.client, page, cx).unwrap_or(0);
                cx.send(self.config.cache_of(page), Msg::Get { task, page, minimum });
            }
            (Phase::Reading { lease }, _) => cx.send(database, Msg::Read { task, page, lease }),
            (Phase::Writing, Op::Write { price, .. }) => {
                cx.send(database, Msg::Write { request, page, price });
            }
            (Phase::Writing, Op::Read { .. }) | (Phase::Waiting, _) => {}
        }
        let after = if phase == Phase::Waiting { pause } else { patience };
        cx.set_timer(after, Timer::Next(request));
    }

    pub(super) fn on_hit(&mut self, task: Task, content: Content, cx: &mut Context) {
        if let Some((_, Phase::Asking)) = self.current(task, cx) {
            self.end(task.request, content.version, Ret::Page(content), cx);
        }
    }

    pub(super) fn on_miss(&mut self, task: Task, lease: Lease, cx: &mut Context) {
        if let Some((op, Phase::Asking)) = self.current(task, cx) {
            self.go(task.request, op, Phase::Reading { lease: Some(lease) }, cx);
        }
    }

    pub(super) fn on_wait(&mut self, task: Task, cx: &mut Context) {
        if let Some((op, Phase::Asking)) = self.current(task, cx) {
            cx.mark("a reader waited for another one to fill the cache");
            self.go(task.request, op, Phase::Waiting, cx);
        }
    }

    pub(super) fn on_row(
        &mut self,
        task: Task,
        content: Content,
        lease: Option<Lease>,
        cx: &mut Context,
    ) {
        let Some((op, Phase::Reading { .. })) = self.current(task, cx) else { return };
        let page = op.page();
        if let Some(lease) = lease {
            cx.send(self.config.cache_of(page), Msg::Fill { page, lease, content });
        }
        self.asked.insert((task.request.client, page));
        self.end(task.request, content.version, Ret::Page(content), cx);
    }

    pub(super) fn on_written(&mut self, request: RequestId, version: Version, cx: &mut Context) {
        self.end(request, version, Ret::Written { version }, cx);
    }

    pub(super) fn on_next(&mut self, request: RequestId, cx: &mut Context) {
        let Some(&(op, phase)) = self.tasks.get(&request) else { return };
        match phase {
            Phase::Asking => {
                cx.mark("a cache did not answer");
                self.go(request, op, Phase::Reading { lease: None }, cx);
            }
            Phase::Waiting => self.go(request, op, Phase::Asking, cx),
            Phase::Reading { .. } | Phase::Writing => self.go(request, op, phase, cx),
        }
    }

    /// Returns a task's operation and phase, if it belongs to this incarnation.
    fn current(&self, task: Task, cx: &Context) -> Option<(Op, Phase)> {
        let ours = task.life == cx.incarnation();
        self.tasks.get(&task.request).copied().filter(|_| ours)
    }

    fn end(&mut self, request: RequestId, version: Version, ret: Ret, cx: &mut Context) {
        let Some((op, _)) = self.tasks.remove(&request) else { return };
        let seen = self.seen.entry((request.client, op.page())).or_default();
        *seen = version.max(*seen);
        cx.cancel_timer(Timer::Next(request));
        cx.reply(request, ret);
    }

    pub(super) fn view(&self) -> View {
        View { running: self.tasks.keys().copied().collect(), ..View::default() }
    }
}
