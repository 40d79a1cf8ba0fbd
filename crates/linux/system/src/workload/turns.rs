//! Hands the calls of a case to one client program.
//!
//! A *call* is the case's permission for a client to start its next operation, and has a time. A
//! *turn* is a call that the client has taken. The client takes one in either of two ways: it reads
//! a line of the *plan*, the file `$TRIBUNAL_PLAN`, or it writes an invocation to the history.
//!
//! A client always waits for the time of its first call. In a *paced* case, each later read or
//! write also blocks until its call is due, so that a fault can be aimed at that operation.

use super::Run;
use super::plan::Line;
use node::NodeId;
use service::driver::{Assignment, CallFault, CallRole, Role, Turn};
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use world::Kind;

/// The calls of one client, and the faults that the case has placed on them.
pub(crate) struct Turns<'a> {
    run: &'a Run<'a>,
    /// The client's number. The setup, the script and `final` have none, and get no calls.
    client: Option<u16>,
    /// The number of its calls in all.
    pub(crate) count: u16,
    /// The number of calls that it has taken.
    taken: Cell<u16>,
    /// The call that it has taken last, until an operation uses that.
    pub(crate) ready: RefCell<Option<Turn>>,
    /// The id of its first call, until it reads the plan.
    first: Cell<Option<u32>>,
    /// Whether it has read a line of the plan.
    pub(crate) reads_plan: Cell<bool>,
    /// The server of the latest line of the plan, if that names one.
    pub(super) server: Cell<Option<NodeId>>,
    /// The latest call, if it has a fault that repeats its requests.
    repeat: RefCell<Option<Repeat>>,
    /// Whether a request has been repeated since the client last had no open operation.
    pub(crate) has_copy: Cell<bool>,
    /// The fault that is about to kill the client.
    crash: Cell<Option<Crash>>,
    /// The time after which the client is killed. It is set only for the operations that are added
    /// to check recovery, which are not calls of the case.
    limit: Option<Duration>,
    /// Whether the client ignores `count`, and takes calls until the case has no more.
    is_open_ended: bool,
    /// The source of its lines, if this client makes the [probes](super::probes) after the heal.
    orders: Cell<Option<mpsc::Receiver<Order>>>,
    /// Reports the end of the latest of those operations.
    done: Cell<Option<oneshot::Sender<()>>>,
}

/// An operation of a probe.
pub(super) struct Order {
    pub(super) line: Line,
    /// Gets a message when the client asks for its next line, and so has finished this one.
    pub(super) done: oneshot::Sender<()>,
}

/// A fault that delivers the HTTP requests of a call a second time.
#[derive(Clone)]
pub(super) struct Repeat {
    pub(super) call: u32,
    pub(super) fault: CallFault,
}

/// A fault that kills the client at a time.
struct Crash {
    at: Duration,
    fault: CallFault,
}

impl<'a> Turns<'a> {
    pub(crate) fn new(run: &'a Run<'a>, role: Role, operations: u16) -> Self {
        let client = role.client();
        let has_servers = run.workload.servers.is_some();
        Self {
            is_open_ended: has_servers && run.driver.seed().is_some(),
            orders: Cell::default(),
            done: Cell::default(),
            run,
            client,
            count: if client.is_some() { operations } else { 0 },
            taken: Cell::default(),
            ready: RefCell::default(),
            first: Cell::default(),
            reads_plan: Cell::default(),
            server: Cell::default(),
            repeat: RefCell::default(),
            has_copy: Cell::default(),
            crash: Cell::default(),
            limit: None,
        }
    }

    /// Gives the command these lines in place of the case's calls, if there are any.
    pub(super) fn following(self, orders: Option<mpsc::Receiver<Order>>) -> Self {
        Self { orders: Cell::new(orders), ..self }
    }

    /// Gives the command fresh lines of the plan, and a time limit.
    pub(crate) fn added(self, limit: Duration) -> Self {
        Self { limit: Some(limit), is_open_ended: false, ..self }
    }

    /// Takes the next call, and returns its id, or `None` if there is none. With `waits`, first
    /// waits until the call is due.
    pub(crate) async fn advance(&self, waits: bool) -> Option<u32> {
        let driver = self.run.driver;
        if let Some(unused) = self.ready.take() {
            driver.calls().skip(unused);
        }
        let client = self.client?;
        if !self.remain() {
            return None;
        }

        let nth = self.taken.get();
        let id = if self.limit.is_some() {
            // The requests that only decide recovery are no calls of the case.
            Some(self.run.fresh_line.get())
        } else if driver.seed().is_none() {
            // The first run has no case, so its ids simply alternate between the clients.
            Some(u32::from(nth) * u32::from(self.run.workload.clients()) + u32::from(client))
        } else {
            self.ready.replace(driver.calls().turn(client, waits).await);
            self.ready.borrow().as_ref().map(Turn::id)
        };
        self.run.fresh_line.update(|fresh| fresh.max(id.unwrap_or(0) + 1));
        self.taken.set(nth.saturating_add(1));

        self.repeat.take();
        if let Some(call) = id {
            self.arm_faults(call);
        }
        id
    }

    /// Notes the faults that the case has placed on a call.
    fn arm_faults(&self, call: u32) {
        let driver = self.run.driver;
        for fault in driver.faults().on_call(call) {
            if let Kind::ClientCrash { after } = fault.kind {
                self.crash.set(Some(Crash { at: driver.now() + after, fault }));
            } else {
                self.repeat.replace(Some(Repeat { call, fault }));
            }
        }
    }

    /// Returns the fault of the current call, if that repeats the request that is being sent.
    pub(super) async fn repeat(&self) -> Option<Repeat> {
        // A client without a history or a plan does not announce its operations, so each repeatable
        // request counts as one call.
        let is_silent = self.run.workload.check.is_none() && !self.reads_plan.get();
        if is_silent && self.first.take().is_none() {
            // The request is on its way already, so it cannot wait for the time of that call.
            let waits = false;
            self.advance(waits).await;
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
            // This needs no waker: the task that arms a crash also polls this future afterwards.
            let Crash { at, fault } =
                poll_fn(|_| self.crash.take().map_or(Poll::Pending, Poll::Ready)).await;
            tokio::time::sleep(at.saturating_sub(driver.now())).await;

            // A crash that is due after the heal is not injected.
            if let Some(client) = self.client
                && driver.faults().inject(&fault, client, "client crash")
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

    /// Waits for the time of the first call, and takes it.
    pub(super) async fn start_when_due(&self) {
        let waits = true;
        self.start(waits).await;
    }

    /// Like [`take`](Self::take), but never waits for the time of a call.
    pub(super) async fn take_without_waiting(&self) -> Option<Turn> {
        let is_busy = true;
        self.take(is_busy).await
    }

    /// Returns the call for an operation that is starting, or `None` if it gets no call. `is_busy`
    /// says whether the client has another operation in progress.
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

        if let Some(mut orders) = self.orders.take() {
            if let Some(done) = self.done.take() {
                _ = done.send(());
            }
            let Order { line, done } = orders.recv().await?;
            self.orders.set(Some(orders));
            self.done.set(Some(done));
            self.server.set(line.assignment.map(|assignment| assignment.server));
            return Some(line);
        }

        let line = loop {
            let number = match self.first.take() {
                None => self.advance(calls.is_paced()).await?,
                Some(first) => first,
            };
            // An `admin` command runs on the client's machine, but the client never sees its line.
            match calls.assignment(number) {
                Some(Assignment { role: role @ CallRole::Admin(_), server }) => {
                    let name = self.run.driver.role_name(role);
                    self.run.administer(self.client?, self.ready.take(), name, server).await;
                }
                assignment => break Line { number, assignment },
            }
        };

        // Without a history, the trace would not show this call.
        if self.run.workload.check.is_none() {
            calls.note_turn(self.client?, line.number);
        }
        self.server.set(line.assignment.map(|assignment| assignment.server));
        Some(line)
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
