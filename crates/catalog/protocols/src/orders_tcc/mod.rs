//! Try-confirm-cancel: every service first reserves what it needs, and then all reservations are
//! confirmed or all are cancelled.
//!
//! This follows Pardon and Pautasso, *Towards Distributed Atomic Transactions over RESTful
//! Services* (2011), and Seata's TCC mode. The *coordinator* calls the *branches* (stock, payment,
//! shipping) in parallel. The protocol is two-phase commit with reservations in place of locks.
//!
//! # Coordinator
//!
//! - On an order: force (log and sync) `Started`, **then** send `Try` to every branch.
//! - If all succeed: force `Decided`, reply, and `Confirm` every branch.
//! - On a refusal, a cancellation or a timeout: force `Decided`, reply, and `Cancel` every branch,
//!   **including those that have not answered**.
//! - Every call is resent until it is answered.
//!
//! # Branch
//!
//! - **11.9** One row per order holds the last call applied. The row and the call's effect are
//!   logged in the same record.
//! - **11.6** On `Try`: reserve, and report whether there was enough. A refusal needs no row, since
//!   a duplicate `Try` that succeeds later will be cancelled anyway.
//! - **11.6** On `Confirm`: consume the reservation, once.
//! - **11.7** On a `Cancel` without a `Try` (*empty rollback*): write the row and succeed.
//! - **11.8** On a `Try` after its `Cancel` (*hanging*): refuse it.
//!
//! # Costs
//!
//! A completed order takes 12 messages, and 2 forces at the coordinator and at each of the 3
//! branches. The client waits for 6 messages and 5 forces. The branches force in parallel, so the
//! wait is only 3 forces long. A refusal saves one force.
//!
//! # Deviations
//!
//! - A restarted coordinator retries undecided orders. Cancelling them would also be correct.
//! - Rows are kept forever, since a duplicate `Try` can arrive at any time.
//! - An order whose number has been seen before counts as a duplicate, whatever its contents.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: every client sees the same
//! outcome. A completed order is paid, sold and shipped once, and a cancelled one holds no
//! reservation. No account is overdrawn. Once faults heal, every order ends.
//!
//! The protocol does not isolate concurrent orders from each other, requires every service to offer
//! `Try` and `Cancel`, and cannot finish while a branch is down.

mod branch;
mod coordinator;
#[cfg(test)]
mod tests;

use super::orders::{Cause, Config, Durable, End, Move, Op, Order, Ret, Role, Step, View};
use branch::Branch;
use coordinator::Coordinator;
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};

/// The services that take part in every order.
pub(crate) const BRANCHES: [Role; 3] = [Role::Stock, Role::Payment, Role::Shipping];

/// A call to a branch.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Call {
    /// Reserves what the order needs.
    Try,
    /// Consumes the reservation.
    Confirm,
    /// Releases the reservation, or prevents it.
    Cancel,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator to branch.
    Call { call: Call, order: Order },
    /// Branch to coordinator: whether the call succeeded. Only a `Try` can be refused.
    Called { call: Call, branch: Role, number: u32, done: bool },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Coordinator: an order was placed, so branches may have received its `Try`.
    Started { order: Order },
    /// Coordinator: the order's final outcome.
    Decided { number: u32, ret: Ret },
    /// Coordinator: every branch has acknowledged the outcome.
    Ended { number: u32 },
    /// Branch: a call was applied. `empty` is set for a `Cancel` that had nothing to release.
    Called { call: Call, branch: Role, order: Order, empty: bool },
}

/// A coordinator's timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Some branch has not answered.
    Answers(u32),
    /// The order has not been decided in time.
    Patience(u32),
}

/// One node of an order service.
#[derive(Debug)]
pub enum TryConfirmCancel {
    Coordinator(Coordinator),
    Branch(Branch),
}

type Context = Cx<TryConfirmCancel>;

/// Returns the step that a call performs at a branch. Returns `None` where there is nothing to do:
/// shipping has nothing to reserve or release, and payment has nothing to confirm because it debits
/// on `Try`.
pub(crate) fn step(call: Call, branch: Role) -> Option<Step> {
    match (call, branch) {
        (Call::Try | Call::Cancel, Role::Stock) => Some(Step::Reserve),
        (Call::Try | Call::Cancel, Role::Payment) => Some(Step::Charge),
        (Call::Confirm, Role::Stock) => Some(Step::Sell),
        (Call::Confirm, Role::Shipping) => Some(Step::Ship),
        (_, _) => None,
    }
}

impl Node for TryConfirmCancel {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Orchestrator => Self::Coordinator(Coordinator::new(config)),
            _ => Self::Branch(Branch::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_start(log, cx),
            Self::Branch(branch) => branch.on_start(log),
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_request(request, op, cx),
            Self::Branch(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Branch(branch), Msg::Call { call, order }) => {
                branch.on_call(from, call, order, cx);
            }
            (Self::Coordinator(coordinator), Msg::Called { call, branch, number, done }) => {
                coordinator.on_called(call, branch, number, done, cx);
            }
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Coordinator(coordinator), Timer::Answers(number)) => {
                coordinator.call(number, cx);
            }
            (Self::Coordinator(coordinator), Timer::Patience(number)) => {
                coordinator.cancel(number, Cause::Late, cx);
            }
            (Self::Branch(_), _) => {} // it sets none
        }
    }
}

impl Observe for TryConfirmCancel {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = Durable::default();
        for record in log {
            match *record {
                Record::Called { call, branch, order, empty: false } => {
                    let change = |step| Move { step, back: call == Call::Cancel, order };
                    durable.moves.extend(step(call, branch).map(change));
                }
                Record::Decided { number, ret: Ret::Completed } => {
                    durable.ends.push((number, End::Completed));
                }
                Record::Decided { number, .. } => durable.ends.push((number, End::Compensated)),
                Record::Started { .. } | Record::Ended { .. } | Record::Called { .. } => {}
            }
        }
        durable
    }

    fn view(&self) -> View {
        match self {
            Self::Coordinator(coordinator) => coordinator.view(),
            Self::Branch(branch) => branch.view(),
        }
    }
}
