//! The coordinator, which decides each order and notifies the branches.

use super::{
    BRANCHES, Call, Cause, Config, Context, Msg, Op, Order, Record, Ret, Role, Step, Timer, View,
};
use node::{NodeId, RequestId};
use std::collections::{BTreeMap, BTreeSet};

/// An order and its progress.
#[derive(Debug)]
struct Progress {
    order: Order,
    /// The logged outcome, once decided.
    decided: Option<Ret>,
    /// The branches that have not answered the current call.
    missing: BTreeSet<Role>,
    /// The requests waiting for the outcome.
    asked: BTreeSet<RequestId>,
}

impl Progress {
    /// Returns the call to send to the branches in the order's current state.
    fn call(&self) -> Call {
        match self.decided {
            None => Call::Try,
            Some(Ret::Completed) => Call::Confirm,
            Some(_) => Call::Cancel,
        }
    }
}

/// Takes orders and drives them to completion.
#[derive(Debug)]
pub struct Coordinator {
    config: Config,
    orders: BTreeMap<u32, Progress>,
}

impl Coordinator {
    pub(super) fn new(config: &Config) -> Self {
        Self { config: config.clone(), orders: BTreeMap::new() }
    }

    /// Replays the log and resumes every unfinished order.
    pub(super) fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        log.iter().for_each(|record| self.apply(record));
        for number in self.open().collect::<Vec<_>>() {
            if self.orders[&number].decided.is_none() {
                cx.mark("a restarted coordinator found an order undecided");
                cx.set_timer(self.config.patience, Timer::Patience(number));
            } else {
                cx.mark("a restarted coordinator found branches to tell");
            }
            self.call(number, cx);
        }
    }

    /// Applies a record, both when it is first written and during recovery.
    fn apply(&mut self, record: &Record) {
        let (number, decided, missing) = match *record {
            Record::Started { order } => {
                let missing = BRANCHES.into();
                let asked = BTreeSet::new();
                let progress = Progress { order, decided: None, missing, asked };
                self.orders.insert(order.number, progress);
                return;
            }
            Record::Decided { number, ret } => (number, Some(ret), BRANCHES.into()),
            Record::Ended { number } => {
                let decided = self.orders.get(&number).and_then(|progress| progress.decided);
                (number, decided, BTreeSet::new())
            }
            Record::Called { .. } => return, // a branch's
        };
        if let Some(progress) = self.orders.get_mut(&number) {
            (progress.decided, progress.missing) = (decided, missing);
        }
    }

    fn force(&mut self, record: Record, cx: &mut Context) {
        self.apply(&record);
        cx.force(record);
    }

    pub(super) fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match op {
            Op::Place { order } if !self.orders.contains_key(&order.number) => {
                self.force(Record::Started { order }, cx);
                cx.set_timer(self.config.patience, Timer::Patience(order.number));
                self.call(order.number, cx);
            }
            Op::Place { .. } => {}
            Op::Cancel { number } => self.cancel(number, Cause::Cancelled, cx),
        }
        match self.orders.get_mut(&op.number()) {
            None => cx.reply(request, Ret::Unknown),
            Some(Progress { decided: Some(ret), .. }) => cx.reply(request, *ret),
            Some(progress) => {
                progress.asked.insert(request);
            }
        }
    }

    /// Calls every branch that has not answered, and sets the resend timer.
    pub(super) fn call(&mut self, number: u32, cx: &mut Context) {
        let Some(progress) = self.orders.get(&number) else { return };
        for branch in &progress.missing {
            let msg = Msg::Call { call: progress.call(), order: progress.order };
            cx.send(self.node(*branch), msg);
        }
        cx.set_timer(self.config.resend, Timer::Answers(number));
    }

    fn node(&self, branch: Role) -> NodeId {
        match branch {
            Role::Stock => Step::Reserve.at(&self.config),
            Role::Payment => Step::Charge.at(&self.config),
            _ => Step::Ship.at(&self.config),
        }
    }

    /// Handles a response to the current call, and ignores any other.
    pub(super) fn on_called(
        &mut self,
        call: Call,
        branch: Role,
        number: u32,
        done: bool,
        cx: &mut Context,
    ) {
        let Some(progress) = self.orders.get_mut(&number) else { return };
        if progress.call() != call || !progress.missing.contains(&branch) {
            return;
        }
        if !done {
            let cause = if branch == Role::Stock { Cause::SoldOut } else { Cause::Declined };
            return self.cancel(number, cause, cx);
        }
        progress.missing.remove(&branch);
        match (progress.missing.is_empty(), progress.decided) {
            (false, _) => {}
            (true, None) => self.decide(number, Ret::Completed, cx),
            (true, Some(_)) => {
                cx.cancel_timer(Timer::Answers(number));
                cx.persist(Record::Ended { number });
            }
        }
    }

    /// Cancels an order, unless it is decided.
    pub(super) fn cancel(&mut self, number: u32, cause: Cause, cx: &mut Context) {
        match self.orders.get(&number).map(|progress| progress.decided) {
            Some(None) => {}
            Some(Some(Ret::Completed)) => return cx.mark("it was too late to give an order up"),
            _ => return,
        }
        cx.mark(match cause {
            Cause::SoldOut => "an order was sold out",
            Cause::Declined => "an order could not be paid",
            Cause::Cancelled => "an order was called off",
            Cause::Late => "an order was given up for lack of answers",
        });
        self.decide(number, Ret::Compensated { cause }, cx);
    }

    /// Forces the outcome, which clients may then be told.
    fn decide(&mut self, number: u32, ret: Ret, cx: &mut Context) {
        self.force(Record::Decided { number, ret }, cx);
        cx.cancel_timer(Timer::Patience(number));
        if let Some(progress) = self.orders.get_mut(&number) {
            let asked = std::mem::take(&mut progress.asked);
            asked.into_iter().for_each(|request| cx.reply(request, ret));
        }
        self.call(number, cx);
    }

    /// Returns the orders that some branch has not yet finished.
    fn open(&self) -> impl Iterator<Item = u32> {
        let open = self.orders.iter().filter(|(_, progress)| !progress.missing.is_empty());
        open.map(|(number, _)| *number)
    }

    pub(super) fn view(&self) -> View {
        View { open: self.open().collect(), ..View::default() }
    }
}
