//! Try, confirm, cancel: every service first sets aside what it will need, and all is then taken,
//! or all is given back.
//!
//! Pardon and Pautasso, *Towards Distributed Atomic Transactions over RESTful Services* (2011), and
//! what Seata calls TCC. Clients ask the *coordinator*; the *branches* (stock, payment, shipping)
//! are asked all at once, and not one after the other as in a saga. It is two-phase commit whose
//! locks are business: others see what is set aside, and go on with the rest.
//!
//! # Coordinator
//!
//! - Upon an order: force `Started`, **then** send `Try` to every branch: a restarted coordinator
//!   knows whom it may have asked.
//! - When all have `Tried` with success: force `Decided`, then reply, and `Confirm` every branch.
//! - When one has refused, a client calls the order off, or patience has run out: force `Decided`,
//!   then reply, and `Cancel` every branch, **also those that have not answered**.
//! - Whatever is not answered is sent again, a `Confirm` or `Cancel` for ever.
//!
//! # Branch
//!
//! One row for each order is in the same record as the effect (**11.9**), and says what came last.
//!
//! - **11.6** Upon `Try`: set aside what is needed, and answer whether there was enough. A refusal
//!   needs no row: a copy that succeeds later is cancelled like any other.
//! - **11.6** Upon `Confirm`: take what is set aside. One that comes twice finds that done.
//! - **11.7** Upon a `Cancel` whose `Try` was never seen (*empty rollback*): write the row, and
//!   succeed.
//! - **11.8** Upon a `Try` after its `Cancel` (*hanging*): refuse, by the row.
//!
//! # Costs
//!
//! Of an order that is completed: 12 messages, 2 forces at the coordinator and 2 at each of the 3
//! branches; it is answered after 6 messages and 5 forces, three of them one after the other. Of
//! one that a branch refuses: 12 messages, and one force less.
//!
//! # Deviations
//!
//! - A restarted coordinator that has not decided tries again. It could as well cancel.
//! - Rows are kept for ever; nobody knows when the last copy of a `Try` has come.
//! - What is placed again under an order's number is taken for a copy of it, whatever it is.
//!
//! # Promises
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: an order is completed or
//! cancelled, and everybody is told the same; what is completed is paid, sold and shipped, once; of
//! what is cancelled nothing stays set aside; no account is overdrawn. When faults have ended,
//! every order ends.
//!
//! **Cannot**: isolate: others are refused for what is given back later; do without a `Try` and a
//! `Cancel` in every service; end while a branch stays down.

mod branch;
mod coordinator;
#[cfg(test)]
mod tests;

use super::orders::{Cause, Config, Durable, End, Move, Op, Order, Ret, Role, Step, View};
use branch::Branch;
use coordinator::Coordinator;
use macros::Deserialize;
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::Serialize;

/// Who is asked for every order.
pub(crate) const BRANCHES: [Role; 3] = [Role::Stock, Role::Payment, Role::Shipping];

/// What a branch is told.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Call {
    /// Set aside what the order needs.
    Try,
    /// Take it.
    Confirm,
    /// Give it back, or never set it aside.
    Cancel,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator to branch: do that.
    Call { call: Call, order: Order },
    /// Branch to coordinator: it is done; only a `Try` is ever refused.
    Called { call: Call, branch: Role, number: u32, done: bool },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Coordinator: an order, which branches may have heard of.
    Started { order: Order },
    /// Coordinator: how it ends, whatever comes.
    Decided { number: u32, ret: Ret },
    /// Coordinator: every branch has heard.
    Ended { number: u32 },
    /// Branch: the row of an order, and its effect; `empty` if there was nothing to cancel.
    Called { call: Call, branch: Role, order: Order, empty: bool },
}

/// What the coordinator waits for.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// An answer of every branch.
    Answers(u32),
    /// A decision.
    Patience(u32),
}

/// One node of an order service.
#[derive(Debug)]
pub enum TryConfirmCancel {
    /// Takes orders.
    Coordinator(Coordinator),
    /// Has a part in each.
    Branch(Branch),
}

type Context = Cx<TryConfirmCancel>;

/// What a call changes at a branch: shipping has nothing to set aside, and coins that are set aside
/// are gone from their account already.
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
            (_, _) => {} // for another role: the cluster is set up wrong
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
