//! Hands the calls of a case to one client program.
//!
//! The client goes on at the time of its first call. It takes each call either by reading a
//! line of the plan, or by writing an invocation. In a paced case, that returns only when the call
//! is due.

use super::Run;
use super::plan::{FinalCalls, Line};
use node::NodeId;
use service::driver::{Assignment, CallFault, CallRole, Role, Turn};
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;
use world::Kind;

pub(crate) struct Turns<'a> {
    run: &'a Run<'a>,
    client: Option<u16>,
    /// The number of calls in all, and the number that it has taken.
    pub(crate) count: u16,
    taken: Cell<u16>,
    /// The call that it has taken last, until an operation uses that.
    pub(crate) ready: RefCell<Option<Turn>>,
    /// The id of its first call, until it reads the plan.
    first: Cell<Option<u32>>,
    pub(crate) reads_plan: Cell<bool>,
    /// The server of the latest line of the plan, if that names one.
    pub(super) server: Cell<Option<NodeId>>,
    /// The latest call, if it has a fault that repeats its requests.
    repeat: RefCell<Option<(u32, CallFault)>>,
    /// Whether a request has been repeated since the client last had no open operation.
    pub(crate) has_copy: Cell<bool>,
    /// The fault that is about to kill the client, and its time.
    crash: Cell<Option<(Duration, CallFault)>>,
    /// If its operations are no calls of the case: the time after which it is killed.
    limit: Option<Duration>,
    /// Whether it takes calls until the case has no more, however many that are.
    is_open_ended: bool,
    /// Set if it stands in for `final`.
    final_calls: Cell<Option<FinalCalls>>,
}

impl<'a> Turns<'a> {
    pub(crate) fn new(run: &'a Run<'a>, role: Role, operations: u16) -> Self {
        let (taken, ready, first, reads_plan, repeat, has_copy, crash) = Default::default();
        let (client, count) = (role.client(), role.client().map_or(0, |_| operations));
        let has_servers = run.workload.servers.is_some();
        let replaces_final = has_servers && role == Role::Final && run.workload.r#final.is_none();
        Self {
            is_open_ended: has_servers && run.driver.seed().is_some(),
            final_calls: Cell::new(replaces_final.then(|| FinalCalls::new(run))),
            run,
            client,
            count,
            taken,
            ready,
            first,
            reads_plan,
            server: Cell::default(),
            repeat,
            has_copy,
            crash,
            limit: None,
        }
    }

    /// Gives the command fresh lines of the plan, and a time limit.
    pub(crate) fn added(self, limit: Duration) -> Self {
        Self { limit: Some(limit), is_open_ended: false, ..self }
    }

    /// Takes the next call, and returns its id. With `waits`, first waits for its time.
    pub(crate) async fn advance(&self, waits: bool) -> Option<u32> {
        let (driver, nth) = (self.run.driver, self.taken.get());
        self.ready.take().into_iter().for_each(|unused| driver.calls().skip(unused));
        let client = self.client.filter(|_| self.remain())?;
        let id = match driver.seed() {
            _ if self.limit.is_some() => Some(self.run.fresh_line.get()),
            // The first run has no case.
            None => {
                Some(u32::from(nth) * u32::from(self.run.workload.clients()) + u32::from(client))
            }
            Some(_) => {
                self.ready.replace(driver.calls().turn(client, waits).await);
                self.ready.borrow().as_ref().map(Turn::id)
            }
        };
        self.run.fresh_line.update(|fresh| fresh.max(id.unwrap_or(0) + 1));
        self.taken.set(nth.saturating_add(1));
        self.repeat.take();
        for fault in id.into_iter().flat_map(|id| driver.faults().on_call(id)) {
            match fault.kind {
                Kind::ClientCrash { after } => self.crash.set(Some((driver.now() + after, fault))),
                _ => _ = self.repeat.replace(id.map(|id| (id, fault))),
            }
        }
        id
    }

    /// Returns the current call and its fault, if that repeats the request that is being sent.
    pub(crate) async fn repeat(&self) -> Option<(u32, CallFault)> {
        // A client that reports no operations makes one call for each such request.
        let is_silent = self.run.workload.check.is_none() && !self.reads_plan.get();
        if is_silent && self.first.take().is_none() {
            self.advance(false).await;
        }
        self.repeat.borrow().clone()
    }

    /// Waits until a fault or its time limit kills the client.
    pub(crate) async fn crash(&self) {
        if let Some(limit) = self.limit {
            return tokio::time::sleep(limit).await;
        }
        let driver = self.run.driver;
        loop {
            // The task that sets this also polls this future afterwards.
            let (at, fault) =
                poll_fn(|_| self.crash.take().map_or(Poll::Pending, Poll::Ready)).await;
            tokio::time::sleep(at.saturating_sub(driver.now())).await;
            if self
                .client
                .is_some_and(|client| driver.faults().inject(&fault, client, "client crash"))
            {
                return;
            }
        }
    }

    /// Returns whether the client has calls left.
    pub(crate) fn remain(&self) -> bool {
        self.is_open_ended || self.taken.get() < self.count
    }

    /// Takes the first call. With `waits`, first waits for its time.
    pub(crate) async fn start(&self, waits: bool) {
        self.first.set(self.advance(waits).await);
    }

    /// Returns the call of an operation that starts. `is_busy` is whether another one is open.
    pub(crate) async fn take(&self, is_busy: bool) -> Option<Turn> {
        // The first run has no calls to take, and advancing would drop lines of its plan.
        self.run.driver.seed()?;
        let is_paced = self.run.driver.calls().is_paced();
        // A wait would also stall the client's other operations, if it has only one thread.
        if !self.reads_plan.get() && self.ready.borrow().is_none() && !(is_paced && is_busy) {
            self.first.take();
            self.advance(is_paced).await;
        }
        self.ready.take()
    }

    /// Takes the next line of the plan, once it is due.
    pub(super) async fn next_line(&self) -> Option<Line> {
        let calls = self.run.driver.calls();
        self.reads_plan.set(true);

        if let Some(mut final_calls) = self.final_calls.take() {
            let line = final_calls.next(self.run).await?;
            self.final_calls.set(Some(final_calls));
            self.server.set(line.assignment.map(|assignment| assignment.server));
            return Some(line);
        }

        let (number, assignment) = loop {
            let number = match self.first.take() {
                None => self.advance(calls.is_paced()).await?,
                Some(first) => first,
            };
            // An operator's command only borrows the client's machine.
            match calls.assignment(number) {
                Some(Assignment { role: CallRole::Admin(name), server }) => {
                    self.run.administer(self.client?, self.ready.take(), name, server).await;
                }
                assignment => break (number, assignment),
            }
        };
        if self.run.workload.check.is_none() {
            calls.note_turn(self.client?, number);
        }
        self.server.set(assignment.map(|assignment| assignment.server));
        Some(Line { number, assignment })
    }

    /// Answers each read of the plan with its next line.
    pub(crate) async fn serve_plan<T>(&self) -> T {
        loop {
            let request = self.run.driver.calls().plan_request(self.client).await;
            if let Some(line) = self.next_line().await {
                request.answer(&self.run.format_line(line));
            }
        }
    }

    /// Uses up the calls of a client that has made fewer operations than it was asked for.
    pub(crate) async fn skip_unused(&self) {
        while self.advance(self.run.driver.calls().is_paced()).await.is_some() {}
    }
}
