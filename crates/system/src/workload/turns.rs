//! Hands the calls of a case to one client program.
//!
//! The client starts at the time of its first call. It then takes each call either by reading a line
//! of the plan, or by writing an invocation. In a paced case, that returns only when the call is due.

use super::{Role, Run};
use node::mix;
use service::driver::Turn;
use std::cell::{Cell, RefCell};

pub(super) struct Turns<'a> {
    run: &'a Run<'a>,
    client: Option<u16>,
    /// The number of calls in all, and the number that it has taken.
    pub(super) count: u16,
    taken: Cell<u16>,
    /// The call that it has taken last, until an operation uses that.
    ready: RefCell<Option<Turn>>,
    /// The id of its first call, until it reads the plan.
    first: Cell<Option<u32>>,
    reads_plan: Cell<bool>,
}

impl<'a> Turns<'a> {
    pub(super) fn new(run: &'a Run<'a>, role: Role, operations: u16) -> Self {
        let (client, (taken, ready, first, reads_plan)) = (role.client(), Default::default());
        Self {
            run,
            client,
            count: client.map_or(0, |_| operations),
            taken,
            ready,
            first,
            reads_plan,
        }
    }

    /// Takes the next call, and returns its id. With `waits`, first waits for its time.
    async fn advance(&self, waits: bool) -> Option<u32> {
        let (driver, nth) = (self.run.driver, self.taken.get());
        self.ready.take().into_iter().for_each(|unused| driver.skip(unused));
        let client = self.client.filter(|_| nth < self.count)?;
        let id = match driver.seed() {
            // The first run has no case.
            None => {
                Some(u32::from(nth) * u32::from(self.run.workload.clients()) + u32::from(client))
            }
            Some(_) => {
                self.ready.replace(driver.turn(client, waits).await);
                self.ready.borrow().as_ref().map(Turn::id)
            }
        };
        self.taken.set(nth + 1);
        id
    }

    /// Waits until the client may start.
    pub(super) async fn start(&self) {
        self.first.set(self.advance(true).await);
    }

    /// Returns the call of an operation that starts. `is_busy` is whether another one is open.
    pub(super) async fn take(&self, is_busy: bool) -> Option<Turn> {
        let is_paced = self.run.driver.is_paced();
        // A wait would also stall the client's other operations, if it has only one thread.
        if !self.reads_plan.get() && self.ready.borrow().is_none() && !(is_paced && is_busy) {
            self.first.take();
            self.advance(is_paced).await;
        }
        self.ready.take()
    }

    /// Answers each read of the plan with the number and the seed of the next call.
    pub(super) async fn serve_plan<T>(&self) -> T {
        let driver = self.run.driver;
        loop {
            let request = driver.plan_request(self.client).await;
            self.reads_plan.set(true);
            let id = match self.first.take() {
                None => self.advance(driver.is_paced()).await,
                first => first,
            };
            let Some((id, client)) = id.zip(self.client) else { continue };
            if self.run.workload.check.is_none() {
                driver.note_turn(client, id);
            }
            // With 31 bits, it is a valid integer in any language.
            let seed = mix(driver.seed().unwrap_or(0), id.into()) >> 33;
            request.answer(&format!("{id} {seed}\n"));
        }
    }

    /// Uses up the calls of a client that has made fewer operations than it was asked for.
    pub(super) async fn skip_unused(&self) {
        while self.advance(self.run.driver.is_paced()).await.is_some() {}
    }
}
